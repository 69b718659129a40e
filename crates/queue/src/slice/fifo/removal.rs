//! Removes single messages, wherever they are in their message group.

use super::Fifo;
use crate::ids::PackedName;
use crate::messages::tracked::TrackedMessage;
use crate::slice::dead_lettering::{DeadLettering, RemovedMessage};

impl Fifo {
    /// Removes a message of the message group `key`. The group goes on with its next message.
    pub fn remove(&mut self, name: PackedName, key: &str, now: u64) -> Option<RemovedMessage> {
        let slot = self.find_slot(key)?;
        let removed = self.take_out_of(slot, name, now)?;
        self.reindex(slot, now, false);
        Some(removed)
    }

    /// Removes expired messages while there is room. One in flight stays until its visibility timeout ends. One that was
    /// never received stays until it is next in its group: a removal from the middle of a backlog is expensive.
    pub fn expire(&mut self, now: u64, dead_lettering: &mut DeadLettering) {
        while dead_lettering.has_room(0)
            && let Some(name) = self.expiries.due(now)
        {
            let tracked = self.tracked.get(name);
            let slot = tracked.map(|it| it.group).or_else(|| self.oldest.get(name));
            let slot = slot.filter(|slot| tracked.is_some() || !self.is_held(*slot, name));
            if let Some(held) = tracked.filter(|it| it.is_in_flight(now)) {
                self.expiries.check_at(name, held.visible_at);
                dead_lettering.pass();
            } else if let Some(slot) = slot {
                let removed = self.take_out_of(slot, name, now);
                dead_lettering.expire(removed.expect("the message is in this group"));
                self.reindex(slot, now, false);
            } else {
                self.expiries.suspend(name);
                dead_lettering.pass();
            }
        }
    }

    /// Removes a message of a group, which the caller has to reindex.
    pub(super) fn take_out_of(
        &mut self,
        slot: u32,
        name: PackedName,
        now: u64,
    ) -> Option<RemovedMessage> {
        match self.tracked.get(name) {
            Some(tracked) if tracked.group == slot => Some(self.take_out_received(slot, name)),
            Some(_) => None,
            None => self.take_out_untouched(slot, name, now),
        }
    }

    fn take_out_untouched(
        &mut self,
        slot: u32,
        name: PackedName,
        now: u64,
    ) -> Option<RemovedMessage> {
        let sent_at = self.change_untouched(slot, |group| group.untouched.remove(name))?;
        self.forget_delay(slot, name, sent_at);
        Some(self.forget(slot, name, TrackedMessage::unread(sent_at, now)))
    }

    /// Removes an untouched message, which its group no longer has, from the delayed ones, if it is one.
    fn forget_delay(&mut self, slot: u32, name: PackedName, sent_at: u64) {
        let from = self.delayed.partition_point(|it| it.sent_at < sent_at);
        let sent_then = self.delayed.iter_from(from);
        let sent_then = sent_then.take_while(|it| it.sent_at == sent_at);
        let with_it = (from..)
            .zip(sent_then)
            .filter(|(_, it)| it.group == slot && it.first <= name);
        let Some((at, mut delayed)) = with_it.last().map(|(at, it)| (at, *it)) else {
            return;
        };
        self.delayed_messages -= 1;
        delayed.messages -= 1;
        if delayed.messages == 0 {
            self.delayed.remove(at);
            return;
        }
        if delayed.first == name {
            let next = self.group(slot).untouched.names_after(name).next();
            let (next, _) = next.expect("the other messages of the send are untouched too");
            delayed.first = next;
        }
        self.delayed[at] = delayed;
    }
}
