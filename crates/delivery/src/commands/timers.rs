//! Keyed timers, which are the schedules of a group or the scheduled rules of a bus. A timer's definition is its body.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::try_join_all;
use hikyaku_cluster::extension::{Request, unexpected, unstamp};
use hikyaku_cluster::{CallError, Node};
use hikyaku_metadata::QueueRecord;
use hikyaku_proto::node as wire;
use hikyaku_queue::{
    Operation, PartitionId, PutTimer, PutTimers, Reply, Timer, TimerCondition, TimerError,
    TimerPage, TimerQuery,
};

use crate::Delivery;

/// A list ends once its definitions have so many bytes.
const LIST_BYTES: usize = 4 << 20;

/// How often a read starts, if definitions are replaced and freed while it runs.
const READ_ATTEMPTS: usize = 5;

const UNAVAILABLE: CallError = CallError::Unavailable { no_effect: true };

/// A timer with its definition.
#[derive(Clone, Debug)]
pub struct StoredTimer {
    /// Its key, version and ticks.
    pub timer: Timer,
    /// Decrypted. Empty for a tombstone, or if it is corrupt or its encryption key is lost for good.
    pub definition: Bytes,
}

/// Consecutive timers of a source.
#[derive(Clone, Debug, Default)]
pub struct TimerList {
    /// By key.
    pub timers: Vec<StoredTimer>,
    /// Whether more may follow the last one.
    pub has_more: bool,
    /// The time of day in the first partition.
    pub day_ms: u64,
}

impl Delivery {
    /// Creates or replaces a timer, and sets its size. The caller checks the tenant's limits.
    pub async fn put_timer(
        &self,
        source: &QueueRecord,
        mut put: PutTimer,
        definition: Bytes,
    ) -> Result<Result<(), TimerError>, CallError> {
        put.size_bytes = u32::try_from(put.key.len() + definition.len()).unwrap_or(u32::MAX);
        let partition = source.timer_partition(&put.key);
        let operation = Operation::PutTimers(PutTimers {
            timers: vec![put],
            timers_max: None,
        });
        let request = Request {
            bodies: vec![self.node.seal(source.tenant, definition).await?],
            ..self.node.request(source, partition, operation)
        };
        self.change_timer(source, &request).await
    }

    /// Deletes a timer. It fires no tick afterwards.
    pub async fn delete_timer(
        &self,
        source: &QueueRecord,
        key: &str,
        condition: TimerCondition,
    ) -> Result<Result<(), TimerError>, CallError> {
        let operation = Operation::DeleteTimer {
            key: key.to_owned(),
            condition,
        };
        let request = self
            .node
            .request(source, source.timer_partition(key), operation);
        self.change_timer(source, &request).await
    }

    /// The timer with this key, after every acknowledged change, unless it is a tombstone.
    pub async fn timer(
        &self,
        source: &QueueRecord,
        key: &str,
    ) -> Result<Option<StoredTimer>, CallError> {
        let (stored, _) = self.timer_with_time(source, key).await?;
        Ok(stored.filter(|stored| !stored.timer.is_tombstone()))
    }

    /// The same or its tombstone, with the effective time of its partition, in ms. One wrong clock, such as this node's, does not affect that.
    pub async fn timer_with_time(
        &self,
        source: &QueueRecord,
        key: &str,
    ) -> Result<(Option<StoredTimer>, u64), CallError> {
        let partitions = [source.timer_partition(key)];
        let query = TimerQuery::Key(key.to_owned());
        let mut list = self.read_timers(source, &partitions, &query, 1).await?;
        Ok((list.timers.pop(), list.day_ms))
    }

    /// Up to `max` timers whose keys start with `prefix` and follow `after`; fewer if their definitions are large.
    pub async fn list_timers(
        &self,
        source: &QueueRecord,
        prefix: &str,
        after: Option<&str>,
        is_enabled: Option<bool>,
        max: u32,
    ) -> Result<TimerList, CallError> {
        let query = TimerQuery::Page {
            prefix: prefix.to_owned(),
            after: after.map(str::to_owned),
            is_enabled,
            max,
        };
        let _memory = self.event_memory.enter(source.tenant, 2 * LIST_BYTES).await;
        self.read_timers(source, &source.descriptor.spread, &query, max as usize)
            .await
    }

    async fn change_timer(
        &self,
        source: &QueueRecord,
        request: &Request,
    ) -> Result<Result<(), TimerError>, CallError> {
        if source.is_restoring() {
            return Err(CallError::Restoring);
        }
        match self.node.router().call(request).await?.reply {
            Reply::TimersChanged(mut results) if results.len() == 1 => Ok(results.remove(0)),
            reply => Err(unexpected(&reply)),
        }
    }

    pub(super) async fn read_timers(
        &self,
        source: &QueueRecord,
        partitions: &[PartitionId],
        query: &TimerQuery,
        max: usize,
    ) -> Result<TimerList, CallError> {
        let read_page = |partition| read_timer_page(&self.node, source, partition, query);
        for _ in 0..READ_ATTEMPTS {
            let pages = try_join_all(partitions.iter().copied().map(read_page)).await?;
            let day_ms = pages.first().map_or(0, |page| page.day_ms);
            let (timers, has_more) = merge(pages, max);
            let count = timers.len();
            let mut parts = BTreeMap::<PartitionId, Vec<Timer>>::new();
            for timer in timers {
                parts
                    .entry(source.timer_partition(&timer.key))
                    .or_default()
                    .push(timer);
            }
            let reads = parts
                .into_iter()
                .map(|(partition, timers)| self.with_definitions(partition, timers));
            let mut timers: Vec<_> = try_join_all(reads).await?.into_iter().flatten().collect();
            if timers.len() == count {
                timers.sort_by(|one, other| one.timer.key.cmp(&other.timer.key));
                return Ok(TimerList {
                    timers,
                    has_more,
                    day_ms,
                });
            }
        }
        Err(UNAVAILABLE)
    }

    /// Reads the definitions of timers from their partition's leader. Omits those that have been freed since.
    pub(super) async fn with_definitions(
        &self,
        partition: PartitionId,
        timers: Vec<Timer>,
    ) -> Result<Vec<StoredTimer>, CallError> {
        let (tombstones, timers): (Vec<_>, Vec<_>) =
            timers.into_iter().partition(Timer::is_tombstone);
        let mut stored: Vec<_> = tombstones
            .into_iter()
            .map(|timer| StoredTimer {
                timer,
                definition: Bytes::new(),
            })
            .collect();
        let mut unread = timers.into_iter();
        while let Some(request) = bodies_request(partition, unread.as_slice()) {
            let response = self.node.read_bodies(&request).await.ok();
            let response = response
                .filter(|response| !response.bodies.is_empty())
                .ok_or(UNAVAILABLE)?;
            for ((position, body), timer) in (0..).zip(response.bodies).zip(&mut unread) {
                let definition = match unstamp(body) {
                    Some((_, body)) => match self.node.open(body).await {
                        Err(error) if error.is_temporary() => return Err(error.into()),
                        opened => opened.unwrap_or_default(),
                    },
                    None if response.corrupted.contains(&position) => Bytes::new(),
                    None => continue,
                };
                stored.push(StoredTimer { timer, definition });
            }
        }
        Ok(stored)
    }
}

/// The timers of one partition that a query selects, with the partition's effective time.
pub(crate) async fn read_timer_page(
    node: &Node,
    source: &QueueRecord,
    partition: PartitionId,
    query: &TimerQuery,
) -> Result<TimerPage, CallError> {
    let request = node.request(source, partition, Operation::ReadTimers(query.clone()));
    match node.router().call(&request).await?.reply {
        Reply::Timers(page) if page.day_ms == 0 => Err(UNAVAILABLE),
        Reply::Timers(page) => Ok(page),
        reply => Err(unexpected(&reply)),
    }
}

/// `None` without timers.
fn bodies_request(partition: PartitionId, timers: &[Timer]) -> Option<wire::BackupBodiesRequest> {
    let names = timers.iter().map(|timer| timer.version);
    Some(wire::BackupBodiesRequest {
        partition: partition.0,
        applied_index: names.clone().map(|name| name.index).max()?,
        names: names
            .map(|name| (name.index << 16) | u64::from(name.ordinal))
            .collect(),
    })
}

/// The first timers of the pages of several partitions, and whether more may follow.
fn merge(pages: Vec<TimerPage>, max: usize) -> (Vec<Timer>, bool) {
    // Beyond the end of an incomplete page, keys of its partition would be skipped.
    let incomplete = pages.iter().filter(|page| page.has_more);
    let end = incomplete
        .filter_map(|page| Some(page.timers.last()?.key.clone()))
        .min();
    let mut all: Vec<Timer> = pages.into_iter().flat_map(|page| page.timers).collect();
    all.retain(|timer| end.as_ref().is_none_or(|end| timer.key <= *end));
    all.sort_by(|one, other| one.key.cmp(&other.key));
    let count = all.len();
    let first = up_to_bytes(all.into_iter().take(max), LIST_BYTES);
    let has_more = end.is_some() || first.len() < count;
    (first, has_more)
}

/// Takes timers until their definitions have so many bytes.
pub(super) fn up_to_bytes(timers: impl Iterator<Item = Timer>, bytes_max: usize) -> Vec<Timer> {
    let mut bytes = 0;
    let first = timers.take_while(|timer| {
        let has_room = bytes < bytes_max;
        bytes += timer.size_bytes as usize;
        has_room
    });
    first.collect()
}

#[cfg(test)]
mod tests {
    use hikyaku_queue::Name;

    use super::*;

    /// Each letter is a key.
    fn page(keys: &str, size_bytes: u32, has_more: bool) -> TimerPage {
        let timer = |key: char| Timer {
            key: key.to_string().into(),
            version: Name {
                index: 1,
                ordinal: 0,
            },
            size_bytes,
            is_enabled: true,
            next: None,
            last_tick_ms: None,
            skipped: 0,
        };
        TimerPage {
            timers: keys.chars().map(timer).collect(),
            has_more,
            ..TimerPage::default()
        }
    }

    #[test]
    fn a_merged_list_skips_no_key_and_is_bounded() {
        for (first, max, keys, has_more) in [
            (page("ac", 1, false), 4, "abcd", false),
            (page("ac", 1, false), 3, "abc", true),
            (page("ac", 1, true), 4, "abc", true),
            (page("ac", 4 << 20, false), 4, "a", true),
        ] {
            let (timers, more) = merge(vec![first, page("bd", 1, false)], max);
            let merged: String = timers.iter().map(|timer| &*timer.key).collect();
            assert_eq!((&*merged, more), (keys, has_more));
        }
    }
}
