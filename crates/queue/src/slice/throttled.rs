//! The message groups that have messages but no token, as of the last advance.
//!
//! It follows from the token buckets, and is not stored. Without a rate per group it is empty, so groups cost no more memory.

use crate::messages::chunked_map::ChunkedMap;

/// See the module. Groups are given by slot.
#[derive(Debug, Default, Clone)]
pub(crate) struct ThrottledGroups {
    by_slot: ChunkedMap<u32, u64>,
    by_time: ChunkedMap<(u64, u32), ()>,
}

impl ThrottledGroups {
    /// Log time of a throttled group's next token.
    pub fn until(&self, slot: u32) -> Option<u64> {
        self.by_slot.get(slot)
    }

    /// Whether a group has a token at `now`, which may be ahead of the last advance.
    pub fn has_token(&self, slot: u32, now: u64) -> bool {
        self.until(slot).is_none_or(|until| until <= now)
    }

    /// Throttles a group until a log time, or releases it.
    pub fn set(&mut self, slot: u32, until: Option<u64>) {
        if let Some(before) = self.until(slot) {
            self.by_slot.remove(slot);
            self.by_time.remove((before, slot));
        }
        if let Some(until) = until {
            self.by_slot.insert(slot, until);
            self.by_time.insert((until, slot), ());
        }
    }

    /// The groups that have a token again at `now`, and since when.
    pub fn due(&self, now: u64) -> impl Iterator<Item = (u64, u32)> {
        let all = self.by_time.iter().map(|(entry, ())| entry);
        all.take_while(move |(until, _)| *until <= now)
    }

    /// The next token after `now`.
    pub fn next_deadline(&self, now: u64) -> Option<u64> {
        let mut ahead = self.by_time.range_from((now.saturating_add(1), 0));
        ahead.next().map(|((until, _), ())| until)
    }
}

impl FromIterator<(u32, u64)> for ThrottledGroups {
    /// From distinct slots, each with the log time of its next token.
    fn from_iter<I: IntoIterator<Item = (u32, u64)>>(groups: I) -> Self {
        let mut by_slot = Vec::from_iter(groups);
        by_slot.sort_unstable();
        let mut by_time: Vec<_> = by_slot
            .iter()
            .map(|&(slot, until)| ((until, slot), ()))
            .collect();
        by_time.sort_unstable();
        Self {
            by_slot: ChunkedMap::from_sorted(by_slot),
            by_time: ChunkedMap::from_sorted(by_time),
        }
    }
}
