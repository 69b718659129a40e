//! Finds the message groups that cannot deliver, and what waits in each group.

use super::Fifo;
use super::group::Group;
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

    /// Each group's key, its messages that are not in flight at `now`, and those that are.
    pub fn backlogs(&self, now: u64) -> impl Iterator<Item = (&str, u64, u64)> {
        self.groups.iter().flatten().map(move |group| {
            let in_flight = self.in_flight_of(group, now);
            (&*group.key, group.messages() - in_flight, in_flight)
        })
    }

    fn in_flight_of(&self, group: &Group, now: u64) -> u64 {
        let received = group
            .received
            .iter()
            .filter_map(|name| self.tracked.get(*name));
        received.filter(|tracked| tracked.is_in_flight(now)).count() as u64
    }

    fn if_blocked(
        &self,
        slot: u32,
        is_queue_paused: bool,
        now: u64,
    ) -> Option<(Found, BlockedGroup)> {
        let group = self.group(slot);
        let paused = is_queue_paused || self.is_paused(slot);
        let head = group.received.front().and_then(|it| self.tracked.get(*it));
        if !paused && head.is_none_or(|it| it.visible_at <= now) {
            return None;
        }
        let (head, waiting) = self.waiting_in_slot(slot, None, now).next()?;
        let in_flight = self.in_flight_of(group, now);
        let blocked = BlockedGroup {
            id: group.key.to_string(),
            paused,
            in_flight,
            waiting: group.messages() - in_flight,
        };
        Some(((head, head, waiting), blocked))
    }
}
