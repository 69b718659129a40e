//! Puts, deletes and reads keyed timers. `emit.rs` fires them.

use super::Partition;
use crate::ids::{Name, QueueId};
use crate::messages::keyed_timers::KeyedTimers;
use crate::reply::Reply;
use crate::timer::{
    PutTimer, PutTimers, Tick, Timer, TimerCondition, TimerError, TimerPage, TimerQuery,
};

impl Partition {
    /// The queues that have a tick to fire, by the wall-clock time at which their first one is due. A queue that a restore has
    /// not opened yet has none.
    pub fn next_ticks(&self) -> impl Iterator<Item = (u64, QueueId)> {
        self.agenda.ticks.iter().copied()
    }

    /// The timers of a queue that are due at a wall-clock time, the earliest first.
    pub fn due_ticks(&self, queue: QueueId, day_ms: u64) -> impl Iterator<Item = Timer> {
        self.keyed_timers(queue)
            .into_iter()
            .flat_map(move |timers| timers.due(day_ms))
    }

    /// The timer with a key.
    pub fn timer(&self, queue: QueueId, key: &str) -> Option<Timer> {
        self.keyed_timers(queue)?.get(key)
    }

    /// The timers that a query selects.
    pub fn timers(&self, queue: QueueId, query: &TimerQuery) -> TimerPage {
        self.keyed_timers(queue)
            .map(|timers| timers.query(query))
            .unwrap_or_default()
    }

    /// How many timers a slice has, in any state.
    pub fn timer_count(&self, queue: QueueId) -> u64 {
        self.keyed_timers(queue).map_or(0, KeyedTimers::len)
    }

    fn keyed_timers(&self, queue: QueueId) -> Option<&KeyedTimers> {
        self.slice(queue)?.keyed_timers()
    }

    /// The caller reindexes the slice.
    pub(super) fn keyed_timers_mut(&mut self, queue: QueueId) -> &mut KeyedTimers {
        &mut self
            .use_slice(queue)
            .option_state
            .get_or_insert_default()
            .timers
    }

    pub(super) fn put_timers(
        &mut self,
        queue: QueueId,
        puts: &PutTimers,
        first_ordinal: u32,
    ) -> Reply {
        let (partition, index) = (self.id, self.applied.index);
        if !self.use_slice(queue).descriptor.spread.contains(&partition) {
            return Reply::TakesNoSends;
        }
        let correction = self.late_correction();
        let timers = self.keyed_timers_mut(queue);
        let results = (first_ordinal..).zip(&puts.timers).map(|(ordinal, put)| {
            put_timer(
                timers,
                put,
                Name { index, ordinal },
                puts.timers_max,
                correction,
            )
        });
        Reply::TimersChanged(results.collect())
    }

    pub(super) fn delete_timer(
        &mut self,
        queue: QueueId,
        key: &str,
        condition: TimerCondition,
    ) -> Result<(), TimerError> {
        let timer = self.timer(queue, key).filter(|timer| !timer.is_tombstone());
        let timer = timer.ok_or(TimerError::NotFound)?;
        condition.check(Some(timer.version))?;
        self.keyed_timers_mut(queue).remove(&timer.key);
        Ok(())
    }
}

fn put_timer(
    timers: &mut KeyedTimers,
    put: &PutTimer,
    version: Name,
    timers_max: Option<u64>,
    correction: Option<Tick>,
) -> Result<(), TimerError> {
    let existing = timers.get(&put.key);
    let occupant = existing
        .as_ref()
        .filter(|timer| !timer.is_tombstone() || put.condition != TimerCondition::Vacant);
    put.condition.check(occupant.map(|timer| timer.version))?;
    let (key, last_tick_ms, skipped) = match existing {
        Some(timer) if timer.is_tombstone() => (timer.key, None, 0),
        Some(timer) => (timer.key, timer.last_tick_ms, timer.skipped),
        None if timers_max.is_some_and(|max| timers.len() >= max) => {
            return Err(TimerError::TooMany);
        }
        None => (put.key.as_str().into(), None, 0),
    };
    timers.insert(Timer {
        key,
        version,
        size_bytes: put.size_bytes,
        is_enabled: put.is_enabled,
        next: match correction {
            Some(correction) if put.is_enabled => Some(correction.applied_to(put.next)),
            _ => put.next,
        },
        last_tick_ms: last_tick_ms.max(put.last_tick_ms),
        skipped,
    });
    Ok(())
}
