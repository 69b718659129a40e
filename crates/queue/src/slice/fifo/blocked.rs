//! Finds the message groups that cannot deliver.

use super::Fifo;
use crate::ids::PackedName;
use crate::slice::peek::{BlockedGroup, Found};

impl Fifo {
    /// The message groups whose oldest message is after a name, by that message. Each comes with its oldest message
    /// and its state if it is blocked at `now`: it is paused, or that message is in flight or in backoff.
    pub fn blocked(
        &self,
        after: PackedName,
        is_queue_paused: bool,
        now: u64,
    ) -> impl Iterator<Item = (PackedName, Option<(Found, BlockedGroup)>)> {
        let heads = self.oldest.range_from(after);
        let heads = heads.skip_while(move |(head, _)| *head <= after);
        heads.map(move |(head, slot)| (head, self.if_blocked(slot, is_queue_paused, now)))
    }

    fn if_blocked(
        &self,
        slot: u32,
        is_queue_paused: bool,
        now: u64,
    ) -> Option<(Found, BlockedGroup)> {
        let group = self.group(slot);
        let is_in_flight = |name: &&PackedName| {
            let tracked = self.tracked.get(**name);
            tracked.is_some_and(|it| it.is_in_flight(now))
        };
        let paused = is_queue_paused || self.is_paused(slot);
        let head = group.received.front().and_then(|it| self.tracked.get(*it));
        if !paused && head.is_none_or(|it| it.visible_at <= now) {
            return None;
        }
        let (head, waiting) = self.waiting_in_slot(slot, None, now).next()?;
        let in_flight = group.received.iter().filter(is_in_flight).count() as u64;
        let blocked = BlockedGroup {
            id: group.key.to_string(),
            paused,
            in_flight,
            waiting: group.received.len() as u64 + group.untouched.messages() - in_flight,
        };
        Some(((head, head, waiting), blocked))
    }
}
