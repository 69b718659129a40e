//! The keyed timers of a slice, by key and by when they are due.
//!
//! Invariant: exactly the timers whose next tick is a removal, or that are enabled and have one, are in `by_due`.

use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::ids::PackedName;
use crate::messages::live_run::{LiveRun, collect_sorted};
use crate::shared::SharedMap;
use crate::timer::{Tick, Timer, TimerPage, TimerQuery, UNKNOWN_TICK_MS};

/// Memory of a timer besides the text of its key: 64 and 24 bytes in maps that are two thirds full, and the key's allocation.
const TIMER_BYTES: usize = (64 + 24) * 3 / 2 + 24;

/// A page ends once its definitions have this many bytes, because they travel in one response.
const PAGE_BYTES: u64 = 4 << 20;

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct KeyedTimers {
    by_key: SharedMap<Arc<str>, PackedTimer>,
    by_due: SharedMap<(u64, Arc<str>), ()>,
    key_bytes: usize,
    stored_bytes: u64,
    tombstones: u64,
}

/// A [`Timer`] without its key, in 48 bytes instead of 72.
#[derive(Debug, Clone, Copy)]
struct PackedTimer {
    version: PackedName,
    next: Tick,
    last_tick_ms: u64,
    size_bytes: u32,
    skipped: u32,
    is_enabled: bool,
    has_next: bool,
    has_fired: bool,
}

impl PackedTimer {
    fn of(timer: &Timer) -> Self {
        Self {
            version: PackedName::new(timer.version.index, timer.version.ordinal),
            next: timer.next.unwrap_or(Tick::at(0)),
            last_tick_ms: timer.last_tick_ms.unwrap_or(0),
            size_bytes: timer.size_bytes,
            skipped: timer.skipped,
            is_enabled: timer.is_enabled,
            has_next: timer.next.is_some(),
            has_fired: timer.last_tick_ms.is_some(),
        }
    }

    fn unpack(&self, key: &Arc<str>) -> Timer {
        Timer {
            key: Arc::clone(key),
            version: self.version.name(),
            size_bytes: self.size_bytes,
            skipped: self.skipped,
            is_enabled: self.is_enabled,
            next: self.has_next.then_some(self.next),
            last_tick_ms: self.has_fired.then_some(self.last_tick_ms),
        }
    }

    fn due_ms(&self) -> Option<u64> {
        ((self.is_enabled || self.next.is_removal()) && self.has_next).then_some(self.next.due_ms)
    }
}

impl KeyedTimers {
    pub fn len(&self) -> u64 {
        self.by_key.len() as u64
    }

    /// How many of them are tombstones.
    pub fn tombstones(&self) -> u64 {
        self.tombstones
    }

    pub fn get(&self, key: &str) -> Option<Timer> {
        let (key, packed) = self.by_key.get_key_value(key)?;
        Some(packed.unpack(key))
    }

    /// Adds or replaces a timer. A replacement should have the key that [`Self::get`] returned, so that both maps share it.
    pub fn insert(&mut self, timer: Timer) {
        let packed = PackedTimer::of(&timer);
        if let Some(replaced) = self.by_key.insert(Arc::clone(&timer.key), packed) {
            self.unindex(&timer.key, replaced);
        }
        self.key_bytes += timer.key.len();
        self.tombstones += u64::from(packed.next.is_tombstone());
        self.stored_bytes += u64::from(timer.size_bytes);
        if let Some(due_ms) = packed.due_ms() {
            self.by_due.insert((due_ms, timer.key), ());
        }
    }

    pub fn remove(&mut self, key: &Arc<str>) {
        if let Some(removed) = self.by_key.remove(key) {
            self.unindex(key, removed);
        }
    }

    fn unindex(&mut self, key: &Arc<str>, packed: PackedTimer) {
        self.key_bytes -= key.len();
        self.tombstones -= u64::from(packed.next.is_tombstone());
        self.stored_bytes -= u64::from(packed.size_bytes);
        if let Some(due_ms) = packed.due_ms() {
            self.by_due.remove(&(due_ms, Arc::clone(key)));
        }
    }

    /// Forgets the ticks that fired after a wall-clock time, and makes all later ticks due at it, for the leader to compute them again.
    pub fn rewind(&mut self, day_ms: u64) {
        for (key, packed) in self.by_key.clone().iter() {
            let mut timer = packed.unpack(key);
            timer.last_tick_ms.take_if(|tick_ms| *tick_ms > day_ms);
            if timer.is_enabled {
                // Its end may not have come after all.
                let tick = timer.next.get_or_insert(Tick::at(UNKNOWN_TICK_MS));
                tick.due_ms = tick.due_ms.min(day_ms);
            }
            self.insert(timer);
        }
    }

    /// Gives a [`Tick::correction`] to the timers that were put from an entry on, unless they are about to fire.
    pub fn correct(&mut self, first_index: u64, correction: Tick) {
        for (key, packed) in self.by_key.clone().iter() {
            if packed.is_enabled && packed.version.index() >= first_index {
                let mut timer = packed.unpack(key);
                timer.next = Some(correction.applied_to(timer.next));
                self.insert(timer);
            }
        }
    }

    pub fn next_due(&self) -> Option<u64> {
        self.by_due.first().map(|((due_ms, _), ())| *due_ms)
    }

    /// The timers that are due at a wall-clock time, the earliest first.
    pub fn due(&self, day_ms: u64) -> impl Iterator<Item = Timer> {
        let due = self
            .by_due
            .iter()
            .take_while(move |((due_ms, _), ())| *due_ms <= day_ms);
        due.map(|((_, key), ())| self.get(key).expect("a due timer exists"))
    }

    pub fn query(&self, query: &TimerQuery) -> TimerPage {
        let mut page = TimerPage {
            total: self.len() - self.tombstones,
            ..TimerPage::default()
        };
        match query {
            TimerQuery::Key(key) => page.timers.extend(self.get(key)),
            TimerQuery::Page {
                prefix,
                after,
                is_enabled,
                max,
            } => {
                let mut bytes = 0;
                for timer in self.matching(prefix, after.as_deref(), *is_enabled) {
                    if page.timers.len() >= *max as usize || bytes >= PAGE_BYTES {
                        page.has_more = true;
                        break;
                    }
                    bytes += u64::from(timer.size_bytes);
                    page.timers.push(timer);
                }
            }
        }
        page
    }

    fn matching(
        &self,
        prefix: &str,
        after: Option<&str>,
        is_enabled: Option<bool>,
    ) -> impl Iterator<Item = Timer> {
        let start: Arc<str> = after.unwrap_or_default().max(prefix).into();
        self.by_key
            .range_from(&start)
            .skip_while(move |(key, _)| Some(&**key) == after)
            // The state comes first, because reading each skipped key would be a cache miss.
            .filter(move |(_, packed)| is_enabled.is_none_or(|wanted| wanted == packed.is_enabled))
            .take_while(move |(key, _)| key.starts_with(prefix))
            .filter(|(_, packed)| !packed.next.is_tombstone())
            .map(|(key, packed)| packed.unpack(key))
    }

    pub fn stored_bytes(&self) -> u64 {
        self.stored_bytes
    }

    /// Estimated memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.by_key.len() * TIMER_BYTES + self.key_bytes
    }

    pub fn collect_live_runs(&self, live: &mut Vec<LiveRun>) {
        let mut names: Vec<PackedName> = self
            .by_key
            .iter()
            .filter(|(_, packed)| !packed.next.is_tombstone())
            .map(|(_, packed)| packed.version)
            .collect();
        names.sort_unstable();
        collect_sorted(names.into_iter(), live);
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.by_key.len());
        for (key, packed) in self.by_key.iter() {
            packed.unpack(key).write(writer);
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut timers = Self::default();
        for _ in 0..reader.length("timers")? {
            let timer = Timer::read(reader, "timer")?;
            let is_in_order = timers
                .by_key
                .last()
                .is_none_or(|(last, _)| *last < timer.key);
            if !is_in_order || PackedName::from_name(timer.version).is_none() {
                return Err(DecodeError::Impossible("key or version of a timer"));
            }
            timers.insert(timer);
        }
        Ok(timers)
    }
}
