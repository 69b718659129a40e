//! Chooses and takes the messages of a receive.

use super::Fifo;
use crate::batch::ReceiveBudget;
use crate::ids::PackedName;
use crate::messages::tracked::TrackedMessage;
use crate::slice::dead_lettering::DeadLettering;

/// What one message group contributes to a receive.
struct Pick {
    slot: u32,
    /// Those that have expired or were received too often.
    removed: Vec<PackedName>,
    received: Vec<PackedName>,
    untouched: usize,
}

impl Pick {
    fn deliveries(&self) -> usize {
        self.received.len() + self.untouched
    }
}

impl Fifo {
    /// Hands out messages until `visible_at`: as many as possible from one message
    /// group, then from the next. Messages that have expired or were received too often are removed.
    pub fn receive(
        &mut self,
        budget: &mut ReceiveBudget,
        now: u64,
        visible_at: u64,
        dead_lettering: &mut DeadLettering,
    ) -> Vec<(PackedName, TrackedMessage)> {
        let mut picks = Vec::new();
        let mut removed = 0;
        for (_, slot) in self.turns.iter() {
            if !budget.has_room() || !dead_lettering.has_room(removed) {
                break;
            }
            let pick = self.pick(slot, budget, now, dead_lettering, removed);
            // A group whose first message does not fit keeps its place in the order.
            if budget.rejected_bytes.is_some() && pick.deliveries() == 0 && pick.removed.is_empty()
            {
                break;
            }
            removed += pick.removed.len();
            picks.push(pick);
        }
        // After the loop: with a timeout of zero a group could be visited twice.
        let mut taken = Vec::new();
        for pick in picks {
            self.take_tokens(pick.slot, pick.deliveries(), now);
            for name in pick.removed {
                let has_expired = self.expiries.has_expired(name, now);
                let message = self.take_out_of(pick.slot, name, now);
                let message = message.expect("a picked message is in its group");
                match has_expired {
                    true => dead_lettering.expire(message),
                    false => dead_lettering.removed.push(message),
                }
            }
            self.take_received(&pick.received, now, visible_at, &mut taken);
            self.take_untouched(pick.slot, pick.untouched, now, visible_at, &mut taken);
            self.reindex(pick.slot, now, true);
        }
        taken
    }

    /// The messages that a receive of `max` is likely to take.
    pub fn upcoming(&self, max: usize, now: u64) -> Vec<PackedName> {
        let ready = self.turns.iter().map(|(_, slot)| slot);
        let mut visited = Vec::new();
        let mut names = Vec::new();
        for slot in ready.chain(self.became_ready(now)) {
            let missing = max - names.len();
            if missing == 0 {
                break;
            }
            if visited.contains(&slot) {
                continue;
            }
            visited.push(slot);
            let group = self.group(slot);
            let untouched = group.untouched.names().map(|(name, _)| name);
            names.extend(
                group
                    .received
                    .iter()
                    .copied()
                    .chain(untouched)
                    .take(missing),
            );
        }
        names
    }

    /// What a group contributes: received messages that are visible again, then untouched ones. Dead
    /// letters do not block the messages after them.
    fn pick(
        &self,
        slot: u32,
        budget: &mut ReceiveBudget,
        now: u64,
        dead_lettering: &DeadLettering,
        picked: usize,
    ) -> Pick {
        let group = self.group(slot);
        let rates = self.group_rates.as_ref();
        let tokens = rates.map_or(u64::MAX, |rates| rates.tokens(&group.key, now));
        let is_complete = |pick: &Pick, budget: &ReceiveBudget| {
            !budget.has_room() || pick.deliveries() as u64 >= tokens
        };
        let mut pick = Pick {
            slot,
            removed: Vec::new(),
            received: Vec::new(),
            untouched: 0,
        };
        let held_from = self.held_from(slot);
        let is_released = |name: PackedName| held_from.is_none_or(|first| name < first);
        for name in &group.received {
            let tracked = self
                .tracked
                .get(*name)
                .expect("a received message is tracked");
            let leaves = self.expiries.has_expired(*name, now)
                || dead_lettering.takes(self.receives_here(*name, tracked));
            let room = dead_lettering.has_room(picked + pick.removed.len());
            if tracked.visible_at > now
                || !is_released(*name)
                || is_complete(&pick, budget)
                || (leaves && !room)
            {
                return pick;
            }
            if leaves {
                pick.removed.push(*name);
            } else if budget.try_take(self.sizes.estimate(*name)) {
                pick.received.push(*name);
            } else {
                return pick;
            }
        }
        let due = |sent_at: u64| sent_at.saturating_add(self.delay_ms) <= now;
        for (name, _) in group.untouched.names().take_while(|(_, at)| due(*at)) {
            if is_complete(&pick, budget) || !is_released(name) {
                break;
            }
            if !self.expiries.has_expired(name, now) {
                if !budget.try_take(self.sizes.estimate(name)) {
                    break;
                }
                pick.untouched += 1;
            } else if dead_lettering.has_room(picked + pick.removed.len()) {
                pick.removed.push(name);
            } else {
                break;
            }
        }
        pick
    }

    fn take_received(
        &mut self,
        names: &[PackedName],
        now: u64,
        visible_at: u64,
        taken: &mut Vec<(PackedName, TrackedMessage)>,
    ) {
        for name in names {
            let before = self
                .tracked
                .remove(*name)
                .expect("a received message is tracked");
            let tracked = before.received(now, visible_at);
            self.tracked.insert(*name, tracked);
            taken.push((*name, tracked));
        }
    }

    fn take_untouched(
        &mut self,
        slot: u32,
        count: usize,
        now: u64,
        visible_at: u64,
        taken: &mut Vec<(PackedName, TrackedMessage)>,
    ) {
        for _ in 0..count {
            let popped = self.change_untouched(slot, |group| group.untouched.pop());
            let (name, sent_at) =
                popped.expect("the group has as many untouched messages as were picked");
            let before = self.transferred.get(name).map_or(0, |it| it.receive_count);
            let unread = TrackedMessage::unread(sent_at, now).in_group(slot);
            let tracked = unread.received_before(before).received(now, visible_at);
            self.tracked.insert(name, tracked);
            self.group_mut(slot).received.push_back(name);
            taken.push((name, tracked));
        }
    }
}
