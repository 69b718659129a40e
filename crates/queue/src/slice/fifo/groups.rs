//! How a FIFO slice finds its message groups: by key, by oldest message and by turn.

use std::collections::VecDeque;
use std::sync::Arc;

use super::Fifo;
use super::group::Group;
use crate::ids::PackedName;
use crate::messages::untouched::UntouchedMessages;
use crate::shared::{KeyHash, SharedDeque};

impl Fifo {
    pub(super) fn group(&self, slot: u32) -> &Group {
        self.groups[slot as usize]
            .as_ref()
            .expect("a slot in use has its group")
    }

    pub(super) fn group_mut(&mut self, slot: u32) -> &mut Group {
        self.groups[slot as usize]
            .as_mut()
            .expect("a slot in use has its group")
    }

    /// The slot of the message group `key`, if it has messages.
    pub(super) fn find_slot(&self, key: &str) -> Option<u32> {
        let mut candidates = self.by_key.candidates(KeyHash::of(key));
        candidates.find(|slot| *self.group(*slot).key == *key)
    }

    /// The slot of the message group `key`. A new group is added with `head` as its oldest message,
    /// which the caller adds.
    pub(super) fn slot(&mut self, key: &str, head: PackedName) -> u32 {
        if let Some(slot) = self.find_slot(key) {
            return slot;
        }
        let key: Arc<str> = key.into();
        let group = Group {
            key: Arc::clone(&key),
            received: VecDeque::new(),
            untouched: UntouchedMessages::default(),
            indexed_head: head,
            turn: None,
            allowance: 0,
        };
        let slot = match self.free_slots.pop_back() {
            Some(slot) => {
                self.groups[slot as usize] = Some(group);
                slot
            }
            None => {
                self.groups.push_back(Some(group));
                u32::try_from(self.groups.len() - 1).expect("memory ends before 2^32 groups")
            }
        };
        self.oldest.insert(head, slot);
        self.key_bytes += key.len();
        self.by_key.insert(KeyHash::of(&key), slot);
        self.throttled.set(slot, self.empty_until(slot));
        slot
    }

    /// Changes a group's untouched messages and updates the totals of the slice.
    pub(super) fn change_untouched<T>(
        &mut self,
        slot: u32,
        change: impl FnOnce(&mut Group) -> T,
    ) -> T {
        let group = self.group_mut(slot);
        let (messages, ranges) = (group.untouched.messages(), group.untouched.len());
        let result = change(group);
        let (messages_now, ranges_now) = (group.untouched.messages(), group.untouched.len());
        self.untouched_messages = self.untouched_messages + messages_now - messages;
        self.ranges = self.ranges + ranges_now - ranges;
        result
    }

    /// Log time from which a group's oldest message is visible.
    pub(super) fn head_visible_at(&self, slot: u32) -> Option<u64> {
        let group = self.group(slot);
        match group.received.front() {
            Some(name) => self.tracked.get(*name).map(|it| it.visible_at),
            None => {
                let range = group.untouched.front()?;
                Some(range.sent_at().saturating_add(self.delay_ms))
            }
        }
    }

    pub fn group_count(&self) -> usize {
        self.oldest.len()
    }

    /// The slots of the groups by their oldest message, from one on.
    pub fn heads_from(&self, head: PackedName) -> impl Iterator<Item = (PackedName, u32)> {
        self.oldest.range_from(head)
    }

    /// A group's key, and its messages after a name, each with whether it is visible by itself.
    pub fn group_after(
        &self,
        slot: u32,
        after: PackedName,
        now: u64,
    ) -> (&Arc<str>, impl Iterator<Item = (PackedName, bool)>) {
        let group = self.group(slot);
        let received = group
            .received
            .range(group.received.partition_point(|name| *name <= after)..);
        let received = received.map(move |name| {
            (
                *name,
                self.tracked
                    .get(*name)
                    .is_some_and(|tracked| tracked.visible_at <= now),
            )
        });
        let untouched = group.untouched.names_after(after);
        let untouched = untouched
            .map(move |(name, sent_at)| (name, sent_at.saturating_add(self.delay_ms) <= now));
        (&group.key, received.chain(untouched))
    }

    /// Whether a group has something to hand out at `now`, given a token.
    pub(super) fn is_ready(&self, slot: u32, now: u64) -> bool {
        self.head_visible_at(slot).is_some_and(|at| at <= now)
            && !self.is_paused(slot)
            && !self.is_held(slot, self.group(slot).indexed_head)
    }

    /// Whether an operator has paused a group.
    pub(super) fn is_paused(&self, slot: u32) -> bool {
        !self.paused.is_empty() && self.paused.contains(&*self.group(slot).key)
    }

    /// Updates a group's entries in the orders after a change. With `behind` a ready group gets a
    /// new turn at the end.
    pub(super) fn reindex(&mut self, slot: u32, now: u64, behind: bool) {
        let Some(head) = self.group(slot).head() else {
            self.remove_group(slot);
            return;
        };
        let Group {
            indexed_head, turn, ..
        } = *self.group(slot);
        if indexed_head != head {
            self.group_mut(slot).indexed_head = head;
            self.oldest.remove(indexed_head);
            self.oldest.insert(head, slot);
            self.expiries.resume(head);
        }
        let mut ready = self.is_ready(slot, now);
        if self.group_rates.is_some() {
            ready &= self.throttled.until(slot).is_none();
            let allowance = self.allowance_if_ready(slot);
            self.set_allowance(slot, if ready { allowance } else { 0 });
        }
        if turn.is_some() && ready && !behind {
            return;
        }
        if let Some(turn) = turn {
            self.turns.remove(turn);
        }
        self.group_mut(slot).turn = ready.then_some(self.next_turn);
        if ready {
            self.turns.insert(self.next_turn, slot);
            self.next_turn += 1;
        }
    }

    fn remove_group(&mut self, slot: u32) {
        if let Some(group) = self.groups[slot as usize].take() {
            self.oldest.remove(group.indexed_head);
            if let Some(turn) = group.turn {
                self.turns.remove(turn);
            }
            self.throttled.set(slot, None);
            self.allowance -= u64::from(group.allowance);
            self.key_bytes -= group.key.len();
            self.by_key.remove(KeyHash::of(&group.key), slot);
            self.free_slots.push_back(slot);
        }
        if self.by_key.len() == 0 {
            self.groups = SharedDeque::default();
            self.free_slots = SharedDeque::default();
        }
    }
}
