//! Keeps each message group of a standard queue in the orders by which it is found.

use super::group::{Due, IndexKeys};
use super::{FairGroups, LAST_TIME, TIME_BITS};
use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;
use crate::messages::untouched::NameRange;

impl FairGroups {
    /// The groups by their oldest untouched message. Each is in one of these orders.
    pub(super) fn untouched_orders(&self) -> [&ChunkedMap<PackedName, u32>; 3] {
        [
            &self.quiet_untouched,
            &self.noisy_untouched,
            &self.held_untouched,
        ]
    }

    fn untouched_order_mut(&mut self, index_keys: IndexKeys) -> &mut ChunkedMap<PackedName, u32> {
        match (index_keys.noisy, index_keys.is_held) {
            (Some(_), _) => &mut self.noisy_untouched,
            (None, true) => &mut self.held_untouched,
            (None, false) => &mut self.quiet_untouched,
        }
    }

    /// Updates a group's keys in the orders after a change, and forgets the group if it is empty.
    pub(super) fn reindex(&mut self, slot: u32) {
        let tracked = self.first_tracked(slot);
        let (is_held, held) = self.hold(slot);
        let group = self.group_mut(slot);
        if group.backlog() == 0 {
            group.noisy_since = None;
        }
        let index_keys = IndexKeys {
            untouched: group.untouched.front().map(NameRange::first),
            tracked,
            noisy: group.noisy(),
            is_held,
        };
        let before = std::mem::replace(&mut group.index_keys, index_keys);
        let held_before = std::mem::replace(&mut group.held, held);
        self.held_messages = self.held_messages + held - held_before;
        self.move_in_orders(slot, before, index_keys);
        self.update_place(slot, None);
        if self.group(slot).messages() == 0 {
            self.forget(slot);
        }
    }

    /// Moves a group in those orders in which its key differs.
    fn move_in_orders(&mut self, slot: u32, before: IndexKeys, after: IndexKeys) {
        if before.noisy != after.noisy {
            if let Some((in_flight, until)) = before.noisy {
                self.noisy.remove(&(in_flight, self.key(slot), slot));
                self.noisy_until.remove(&(until, slot));
            }
            if let Some((in_flight, until)) = after.noisy {
                self.noisy.insert((in_flight, self.key(slot), slot));
                self.noisy_until.insert((until, slot));
            }
        }
        let untouched_key = |keys: IndexKeys| (keys.untouched, keys.noisy.is_some(), keys.is_held);
        if untouched_key(before) != untouched_key(after) {
            if let Some(name) = before.untouched {
                self.untouched_order_mut(before).remove(name);
            }
            if let Some(name) = after.untouched {
                self.untouched_order_mut(after).insert(name, slot);
            }
        }
        if before.quiet_tracked() != after.quiet_tracked() {
            if let Some(due) = before.quiet_tracked() {
                self.quiet_tracked.remove(due);
            }
            if let Some(due) = after.quiet_tracked() {
                self.quiet_tracked.insert(due, ());
            }
        }
    }

    /// The tracked message of a group that is visible first.
    pub(super) fn first_tracked(&self, slot: u32) -> Option<Due> {
        let from = u64::from(slot) << TIME_BITS;
        let first = PackedName::new(0, 0);
        let ((at, name), ()) = self.tracked.range_from((from, first)).next()?;
        (at >> TIME_BITS == u64::from(slot)).then_some((at & LAST_TIME, name))
    }

    /// Forgets a group without messages, which is in no order.
    fn forget(&mut self, slot: u32) {
        if let Some(group) = self.groups[slot as usize].take() {
            self.key_bytes -= group.key.len();
            self.by_key.remove(&group.key);
            self.throttled.set(slot, None);
            self.free_slots.push_back(slot);
        }
    }
}
