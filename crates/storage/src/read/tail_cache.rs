//! The hot tail: the newest entries of every group, in memory.
//!
//! It serves replication, apply and most receives, and it is where entries are read from before
//! they are written: an entry is never evicted before its batch is published. Bounded in bytes for
//! the whole node; the oldest entry goes first, whatever its group. A group's cached entries are
//! always consecutive and reach up to its last.

use crate::types::{Entry, GroupId, LeaderId};
use std::collections::{BTreeMap, VecDeque};

/// Entries are numbered in the order in which they were submitted.
pub(crate) type Sequence = u64;

/// Fewer places of released entries are not worth a pass over the ring.
const RELEASED_PLACES_MIN: usize = 256;

struct CachedAt {
    sequence: Sequence,
    group: GroupId,
}

/// The hot tail cache of a node.
pub(crate) struct TailCache {
    limit: usize,
    bytes: usize,
    tails: BTreeMap<GroupId, VecDeque<(Sequence, Entry)>>,
    /// In the order of submission; may name entries that were truncated since.
    ring: VecDeque<CachedAt>,
    /// How many entries were released since the ring was last cleared of them.
    released: usize,
    next: Sequence,
    /// Entries before this one are on disk.
    published: Sequence,
}

impl TailCache {
    pub(crate) fn new(limit: usize) -> TailCache {
        TailCache {
            limit,
            bytes: 0,
            tails: BTreeMap::new(),
            ring: VecDeque::new(),
            released: 0,
            next: 0,
            published: 0,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number after the last entry pushed.
    pub(crate) fn next_sequence(&self) -> Sequence {
        self.next
    }

    pub(crate) fn push(&mut self, group: GroupId, entry: Entry) {
        let tail = self.tails.entry(group).or_default();
        if tail
            .back()
            .is_some_and(|(_, last)| last.id.index + 1 != entry.id.index)
        {
            self.bytes -= tail.drain(..).map(|(_, old)| old.weight()).sum::<usize>();
        }
        self.bytes += entry.weight();
        self.ring.push_back(CachedAt {
            sequence: self.next,
            group,
        });
        tail.push_back((self.next, entry));
        self.next += 1;
    }

    /// Forgets a group's entries from an index on.
    pub(crate) fn truncate(&mut self, group: GroupId, from: u64) {
        let Some(tail) = self.tails.get_mut(&group) else {
            return;
        };
        while let Some((_, entry)) = tail.pop_back_if(|(_, entry)| entry.id.index >= from) {
            self.bytes -= entry.weight();
        }
    }

    /// Evicts a group's entries before an index, as far as they are on disk.
    pub(crate) fn release(&mut self, group: GroupId, before: u64) {
        let Some(tail) = self.tails.get_mut(&group) else {
            return;
        };
        while let Some((_, entry)) = tail
            .pop_front_if(|(sequence, entry)| *sequence < self.published && entry.id.index < before)
        {
            self.bytes -= entry.weight();
            self.released += 1;
        }
        // Their places would pile up behind an entry of another group.
        if self.released > RELEASED_PLACES_MIN.max(self.ring.len() / 2) {
            self.released = 0;
            self.ring.retain(|place| {
                let first = self.tails.get(&place.group).and_then(VecDeque::front);
                first.is_some_and(|(sequence, _)| *sequence <= place.sequence)
            });
        }
    }

    pub(crate) fn forget(&mut self, group: GroupId) {
        self.truncate(group, 0);
        self.tails.remove(&group);
    }

    /// Entries before `sequence` are on disk now: evicts what is over the limit.
    pub(crate) fn publish(&mut self, sequence: Sequence) {
        self.published = self.published.max(sequence);
        while let Some(place) = self.ring.front() {
            let stale = !self.holds(place);
            if place.sequence >= self.published || (self.bytes <= self.limit && !stale) {
                return;
            }
            if let Some(place) = self.ring.pop_front().filter(|_| !stale) {
                let tail = self.tails.entry(place.group).or_default();
                if let Some((_, entry)) = tail.pop_front() {
                    self.bytes -= entry.weight();
                }
            }
        }
    }

    /// Evicts and returns up to `max` published entries from before `sequence`.
    pub(crate) fn evict_before(&mut self, sequence: Sequence, max: usize) -> Vec<Entry> {
        let end = sequence.min(self.published);
        let mut evicted = Vec::new();
        while evicted.len() < max
            && let Some(place) = self.ring.pop_front_if(|place| place.sequence < end)
        {
            if let Some(tail) = self.tails.get_mut(&place.group)
                && let Some((_, entry)) = tail.pop_front_if(|(first, _)| *first == place.sequence)
            {
                self.bytes -= entry.weight();
                evicted.push(entry);
            }
        }
        if evicted.len() < max {
            self.ring.shrink_to(self.ring.len() * 4);
            for tail in self.tails.values_mut() {
                tail.shrink_to(tail.len() * 4);
            }
        }
        evicted
    }

    /// Whether the entry is the first of its group's tail (older ones went before it).
    fn holds(&self, place: &CachedAt) -> bool {
        let first = self.tails.get(&place.group).and_then(VecDeque::front);
        first.is_some_and(|(sequence, _)| *sequence == place.sequence)
    }

    pub(crate) fn get(&self, group: GroupId, index: u64) -> Option<&Entry> {
        let tail = self.tails.get(&group)?;
        let first = tail.front()?.1.id.index;
        let at = usize::try_from(index.checked_sub(first)?).ok()?;
        Some(&tail.get(at)?.1)
    }

    /// An entry, only if that leader wrote it.
    pub(crate) fn get_by(&self, group: GroupId, index: u64, leader: LeaderId) -> Option<&Entry> {
        self.get(group, index)
            .filter(|entry| entry.id.leader == leader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogId;
    use bytes::Bytes;

    const GROUP: GroupId = GroupId(1);

    fn entry(term: u64, index: u64, size: usize) -> Entry {
        let id = LogId {
            leader: LeaderId { term, node: 1 },
            index,
        };
        Entry {
            id,
            head: Bytes::new(),
            bodies: vec![Bytes::from(vec![0; size])],
        }
    }

    #[test]
    fn evicts_the_oldest_but_nothing_unpublished() {
        let mut cache = TailCache::new(3000);
        for index in 0..5 {
            cache.push(GROUP, entry(1, index, 1000));
        }
        cache.publish(0);
        assert!(cache.get(GROUP, 0).is_some(), "nothing is on disk yet");
        cache.publish(4);
        assert!(cache.get(GROUP, 2).is_none());
        assert!(cache.get(GROUP, 3).is_some() && cache.get(GROUP, 4).is_some());
        assert!(cache.bytes() <= 3000);
    }

    #[test]
    fn truncated_entries_are_gone_and_their_bytes_with_them() {
        let mut cache = TailCache::new(10_000);
        for index in 0..4 {
            cache.push(GROUP, entry(1, index, 1000));
        }
        cache.truncate(GROUP, 2);
        cache.push(GROUP, entry(2, 2, 10));
        assert_eq!(cache.get(GROUP, 2).unwrap().id.leader.term, 2);
        assert!(
            cache
                .get_by(GROUP, 2, LeaderId { term: 1, node: 1 })
                .is_none()
        );
        assert!(cache.get(GROUP, 3).is_none());
        cache.forget(GROUP);
        assert_eq!(cache.bytes(), 0);
        cache.publish(cache.next_sequence());
        assert!(cache.ring.is_empty(), "stale places leave the ring");
    }

    #[test]
    fn an_unpublished_entry_does_not_expire() {
        let mut cache = TailCache::new(10_000);
        (0..4).for_each(|index| cache.push(GROUP, entry(1, index, 10)));
        cache.publish(3);
        assert_eq!(cache.evict_before(4, 2).len(), 2);
        assert_eq!(cache.evict_before(4, 2).len(), 1);
        assert!(cache.get(GROUP, 3).is_some());
    }

    #[test]
    fn releases_only_what_is_on_disk_and_keeps_the_ring_short() {
        let mut cache = TailCache::new(10_000);
        cache.push(GroupId(2), entry(1, 0, 10));
        for index in 0..1_000 {
            cache.push(GROUP, entry(1, index, 10));
            cache.release(GROUP, index + 1);
            assert!(cache.get(GROUP, index).is_some());
            cache.publish(cache.next_sequence());
            cache.release(GROUP, index + 1);
            assert!(cache.get(GROUP, index).is_none());
        }
        assert_eq!(cache.bytes(), entry(1, 0, 10).weight());
        assert!(cache.ring.len() <= RELEASED_PLACES_MIN + 1);
    }

    #[test]
    fn a_gap_starts_the_tail_anew() {
        let mut cache = TailCache::new(10_000);
        cache.push(GROUP, entry(1, 0, 10));
        cache.push(GROUP, entry(1, 50, 10));
        assert!(cache.get(GROUP, 0).is_none());
        assert!(cache.get(GROUP, 50).is_some());
    }
}
