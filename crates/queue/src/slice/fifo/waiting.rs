//! What messages wait for.

use super::Fifo;
use crate::ids::PackedName;
use crate::limits::Limit;
use crate::slice::peek::{Found, Waiting, WaitsFor};

/// The head of a message group, and one of its messages.
type After = Option<(PackedName, PackedName)>;

impl Fifo {
    /// The messages after a place, at most `max`, as they are at `now`: group after group, the one with the oldest
    /// message first.
    pub fn waiting(&self, after: After, max: usize, now: u64) -> Vec<Found> {
        let mut found = Vec::new();
        // No entry has the index 0.
        let from = after.map_or(PackedName::new(0, 0), |(head, _)| head);
        for (head, slot) in self.oldest.range_from(from) {
            if found.len() == max {
                break;
            }
            let waiting = self.waiting_in_slot(slot, after, now);
            let waiting = waiting.map(|(name, waiting)| (head, name, waiting));
            found.extend(waiting.take(max - found.len()));
        }
        found
    }

    /// The same of one message group.
    pub fn waiting_in(&self, key: &str, after: After, max: usize, now: u64) -> Vec<Found> {
        let Some(slot) = self.find_slot(key) else {
            return Vec::new();
        };
        let head = self.group(slot).indexed_head;
        let waiting = self.waiting_in_slot(slot, after, now).take(max);
        waiting
            .map(|(name, waiting)| (head, name, waiting))
            .collect()
    }

    /// The messages of a group. If its head is that of `after`, those up to there are left out.
    pub(super) fn waiting_in_slot(
        &self,
        slot: u32,
        after: After,
        now: u64,
    ) -> impl Iterator<Item = (PackedName, Waiting)> {
        let group = self.group(slot);
        let is_paused = self.is_paused(slot);
        let held_from = self.held_from(slot);
        let has_token = self.throttled.has_token(slot, now);
        let after = after.filter(|(head, _)| *head == group.indexed_head);
        let after = after.map_or(PackedName::new(0, 0), |(_, name)| name);
        let received = group.received.iter().filter_map(|name| {
            let tracked = self.tracked.get(*name)?;
            let waits_for = match tracked.is_backing_off() {
                true => WaitsFor::Backoff,
                false => WaitsFor::Deletion,
            };
            Some((*name, waits_for, tracked.visible_at))
        });
        let untouched = group.untouched.names_after(after);
        let untouched = untouched.map(|(name, sent_at)| {
            let visible_at = sent_at.saturating_add(self.delay_ms);
            (name, WaitsFor::Delay, visible_at)
        });
        let mut is_blocked = false;
        let waiting = received
            .chain(untouched)
            .map(move |(name, waits_for, visible_at)| {
                let waits_for = match (visible_at > now, is_blocked) {
                    (true, _) => {
                        is_blocked = true;
                        waits_for
                    }
                    (false, true) => WaitsFor::Group,
                    (false, false) if is_paused => WaitsFor::Resume,
                    (false, false) if held_from.is_some_and(|first| first <= name) => {
                        WaitsFor::Group
                    }
                    (false, false) if !has_token => WaitsFor::Limit(Limit::RatePerGroup),
                    (false, false) => WaitsFor::Receive,
                };
                (name, (waits_for, visible_at))
            });
        waiting.skip_while(move |(name, _)| *name <= after)
    }
}
