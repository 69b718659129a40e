//! The entries that were read ahead.
//!
//! Bounded in bytes for the whole node; what was read first goes first.

use crate::types::{Entry, GroupId};
use std::collections::{BTreeMap, VecDeque};

/// A miss at most so many indexes behind the last one of its group continues it.
const NEAR: u64 = 64;

/// For how many entries of a group misses are counted. Concurrent receives read different entries.
const COUNTED_ENTRIES_MAX: usize = 16;

/// The entries read ahead.
pub(crate) struct ReadAheadCache {
    limit: usize,
    bytes: usize,
    entries: BTreeMap<(GroupId, u64), Entry>,
    /// In the order in which they were read; may name entries of forgotten groups.
    order: VecDeque<(GroupId, u64)>,
    /// Where each group missed last.
    missed: BTreeMap<GroupId, u64>,
    /// Indexes with their numbers of misses, the most recent first.
    miss_counts: BTreeMap<GroupId, VecDeque<(u64, usize)>>,
}

impl ReadAheadCache {
    pub(crate) fn new(limit: usize) -> ReadAheadCache {
        ReadAheadCache {
            limit,
            bytes: 0,
            entries: BTreeMap::new(),
            order: VecDeque::new(),
            missed: BTreeMap::new(),
            miss_counts: BTreeMap::new(),
        }
    }

    pub(crate) fn get(&self, group: GroupId, index: u64) -> Option<&Entry> {
        self.entries.get(&(group, index))
    }

    /// Notes that a body was not in memory. Whether the group is being read in order.
    pub(crate) fn miss(&mut self, group: GroupId, index: u64) -> bool {
        let last = self.missed.insert(group, index);
        last.is_some_and(|last| (last..=last.saturating_add(NEAR)).contains(&index))
    }

    /// Counts a miss in an entry. Returns whether it has reached `threshold` misses, which resets its count.
    pub(crate) fn count_miss(&mut self, group: GroupId, index: u64, threshold: usize) -> bool {
        let counts = self.miss_counts.entry(group).or_default();
        let position = counts.iter().position(|(other, _)| *other == index);
        let earlier = position.and_then(|position| counts.remove(position));
        let count = earlier.map_or(1, |(_, count)| count + 1);
        if count < threshold {
            counts.push_front((index, count));
            counts.truncate(COUNTED_ENTRIES_MAX);
        }
        count >= threshold
    }

    pub(crate) fn put(&mut self, group: GroupId, entries: Vec<Entry>) {
        for entry in entries {
            let key = (group, entry.id.index);
            self.bytes += entry.weight();
            match self.entries.insert(key, entry) {
                Some(old) => self.bytes -= old.weight(),
                None => self.order.push_back(key),
            }
        }
        while self.bytes > self.limit {
            let Some(key) = self.order.pop_front() else {
                return;
            };
            if let Some(entry) = self.entries.remove(&key) {
                self.bytes -= entry.weight();
            }
        }
    }

    pub(crate) fn forget(&mut self, group: GroupId) {
        self.missed.remove(&group);
        self.miss_counts.remove(&group);
        let gone: Vec<_> = self
            .entries
            .range((group, 0)..=(group, u64::MAX))
            .map(|(key, _)| *key)
            .collect();
        for key in gone {
            if let Some(entry) = self.entries.remove(&key) {
                self.bytes -= entry.weight();
            }
        }
        self.order.retain(|(other, _)| *other != group);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderId, LogId};
    use bytes::Bytes;

    const ONE: GroupId = GroupId(1);
    const TWO: GroupId = GroupId(2);

    fn entry(index: u64) -> Entry {
        let leader = LeaderId { term: 1, node: 1 };
        Entry {
            id: LogId { leader, index },
            head: Bytes::new(),
            bodies: vec![Bytes::from(vec![0; 100])],
        }
    }

    #[test]
    fn only_a_miss_close_behind_the_last_one_is_read_ahead() {
        let mut cache = ReadAheadCache::new(1000);
        assert!(!cache.miss(ONE, 100), "the first says nothing");
        assert!(cache.miss(ONE, 100), "another body of the same entry");
        assert!(cache.miss(ONE, 100 + NEAR));
        assert!(!cache.miss(ONE, 101 + 2 * NEAR), "too far ahead");
        assert!(!cache.miss(ONE, 5), "backwards");
        assert!(!cache.miss(TWO, 6), "another group's");
    }

    #[test]
    fn what_was_read_first_goes_first_and_a_forgotten_group_at_once() {
        let mut cache = ReadAheadCache::new(3 * entry(0).weight());
        cache.put(ONE, vec![entry(1), entry(2)]);
        cache.put(TWO, vec![entry(1), entry(2)]);
        assert!(cache.get(ONE, 1).is_none());
        assert!(cache.get(ONE, 2).is_some() && cache.get(TWO, 1).is_some());
        cache.put(TWO, vec![entry(2)]);
        assert_eq!(cache.bytes, 3 * entry(0).weight(), "read twice, held once");
        cache.forget(TWO);
        assert_eq!(cache.bytes, entry(0).weight());
        assert!(cache.get(TWO, 2).is_none() && cache.get(ONE, 2).is_some());
    }
}
