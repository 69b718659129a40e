//! The model's exact limits: leases of removed messages, the delivery turn, and the round robin of groups. Usage fits on one page.

use std::collections::BTreeMap;

use hikyaku_queue::{LimitUsage, ReceiptHandle, Reply, TurnCommand};

use super::exact_state::Lease;
use super::{DEFAULT_PRIORITY, Message, Queue};

impl Queue {
    fn is_exact(&self) -> bool {
        self.descriptor.has_exact_limits() && self.options().limits.is_any()
    }

    pub(super) fn has_cap(&self) -> bool {
        let limits = self.options().limits;
        limits
            .max_in_flight
            .or(limits.max_in_flight_per_group)
            .is_some()
    }

    pub(super) fn lacks_turn(&self) -> bool {
        self.descriptor.takes_turns() && !self.exact.is_holder
    }

    pub fn has_ended_lease(&self, now: u64) -> bool {
        self.exact.leases.iter().any(|lease| lease.deadline <= now)
    }

    pub fn fence(&self) -> u64 {
        self.exact.fence
    }

    /// The slots of a group, or of the queue, that no message here occupies.
    pub(super) fn occupied(&self, group: Option<&str>) -> usize {
        let leases = self
            .exact
            .leases
            .iter()
            .filter(|lease| group.is_none() || lease.group.as_deref() == group);
        leases.count()
            + self
                .exact
                .elsewhere
                .get(&group.map(str::to_owned))
                .unwrap_or(&0)
    }

    /// The leases that operators see as messages in flight.
    pub(super) fn lasting_leases(&self, now: u64) -> impl Iterator<Item = &Lease> {
        self.exact
            .leases
            .iter()
            .filter(move |lease| lease.deadline > now)
    }

    /// The leases of those messages that are in flight.
    pub(super) fn leases_of<'a>(
        &self,
        messages: impl Iterator<Item = &'a Message>,
        now: u64,
    ) -> Vec<Lease> {
        let held = messages.filter(|message| self.is_in_flight(message, now));
        let leases = held.map(|message| Lease {
            name: message.name,
            number: message.number,
            deadline: self.visible_at(message),
            group: Some(message.message_group.clone())
                .filter(|group| !group.is_empty() && !self.is_fifo()),
        });
        leases.collect()
    }

    pub(super) fn keep_leases(&mut self, leases: Vec<Lease>) {
        if self.is_exact() && self.has_cap() {
            self.exact.leases.extend(leases);
        }
    }

    /// Returns whether the handle has a lease.
    pub(super) fn change_lease(&mut self, handle: &ReceiptHandle, deadline: u64, now: u64) -> bool {
        let mut leases = self.exact.leases.iter_mut();
        let lease =
            leases.find(|lease| (lease.name, lease.number) == (handle.name, handle.receive_number));
        let is_found = lease.map(|lease| lease.deadline = deadline).is_some();
        self.exact.leases.retain(|lease| lease.deadline > now);
        self.watch(now);
        is_found
    }

    /// A new descriptor, which came with the entry `index`, ends the turn.
    pub(super) fn reset_turn(&mut self, index: u64) {
        (self.exact.fence, self.exact.is_holder, self.exact.number) = (index << 16, false, 0);
        if !self.is_exact() {
            self.exact.leases.clear();
        }
    }

    pub(super) fn pass_turn(&mut self, command: &TurnCommand, index: u64, now: u64) -> Reply {
        let fence = (self.exact.fence + 1).max(index << 16);
        match command {
            _ if !self.descriptor.takes_turns() => Reply::Outdated,
            TurnCommand::Revoke { buckets_from, .. } => {
                (self.exact.fence, self.exact.is_holder) = (fence, false);
                let number = self.exact.number;
                Reply::Revoked {
                    number,
                    usage: self.usage(number >= *buckets_from, now),
                    next: None,
                }
            }
            TurnCommand::Grant {
                fence: known,
                is_first,
                number,
                usage,
            } if *known == self.exact.fence => {
                (self.exact.fence, self.exact.is_holder) = (fence, number.is_some());
                self.exact.number = number.unwrap_or(self.exact.number);
                self.exact.elsewhere.retain(|_, _| !is_first);
                *self.exact.elsewhere.entry(None).or_default() += usage.slots as usize;
                for (group, slots) in &usage.group_slots {
                    *self
                        .exact
                        .elsewhere
                        .entry(Some(group.to_string()))
                        .or_default() += *slots as usize;
                }
                self.drain_bucket(None, usage.missing_ticks, now);
                for (group, missing_ticks) in &usage.group_missing_ticks {
                    self.drain_bucket(Some(group), *missing_ticks, now);
                    self.file(group, now);
                }
                self.watch(now);
                Reply::Granted { fence }
            }
            TurnCommand::Grant { .. } | TurnCommand::Ask | TurnCommand::Read => Reply::Outdated,
        }
    }

    fn usage(&self, has_buckets: bool, now: u64) -> LimitUsage {
        let mut usage = LimitUsage::default();
        if self.has_cap() {
            usage.slots = (self.in_flight(now) + self.exact.leases.len()) as u32;
        }
        if let Some(cap) = self.options().limits.max_in_flight_per_group {
            for leases in [
                self.leases_of(self.of_priority(DEFAULT_PRIORITY), now),
                self.exact.leases.clone(),
            ] {
                let mut slots = BTreeMap::new();
                for group in leases.into_iter().filter_map(|lease| lease.group) {
                    *slots.entry(group.into()).or_default() += 1;
                }
                usage.group_slots.extend(slots);
            }
            for (group, slots) in &self.exact.elsewhere {
                let Some(group) = group.as_deref() else {
                    continue;
                };
                let has_visible = self.messages.iter().any(|message| {
                    message.limited_group() == Some(group) && self.visible_at(message) <= now
                });
                if (cap as usize..u32::MAX as usize).contains(slots)
                    && has_visible
                    && !self.is_fifo()
                    && !self.descriptor.paused.queue
                {
                    usage.group_slots.push((group.into(), u32::MAX.into()));
                }
            }
        }
        let width = self.descriptor.spread.len();
        let splits_groups = !self.is_fifo()
            || self.descriptor.visited().count() > width
            || (width > 1 && !self.descriptor.keeps_groups_whole());
        for bucket in self.buckets.iter().filter(|_| has_buckets) {
            match &bucket.group {
                None => usage.missing_ticks = bucket.missing_parts(now),
                Some(group) if splits_groups => usage
                    .group_missing_ticks
                    .push((group.as_str().into(), bucket.missing_parts(now))),
                Some(_) => (),
            }
        }
        usage.group_missing_ticks.sort();
        usage
    }

    fn is_round_robin(&self) -> bool {
        self.is_exact()
            && self.options().limits.is_per_group()
            && !self.fair[DEFAULT_PRIORITY].groups.is_empty()
    }

    /// Notes which groups have become ready.
    pub(super) fn watch_round_robin(&mut self, now: u64) {
        let before = std::mem::take(&mut self.exact.waiting);
        if !self.is_round_robin() {
            return;
        }
        let visible = self
            .messages
            .iter()
            .filter(|message| self.visible_at(message) <= now);
        let ready = visible
            .filter_map(Message::limited_group)
            .filter(|group| self.allowance(Some(group), now, &[]) > 0);
        let groups = ready.map(|group| Some(group.to_owned())).chain([None]);
        self.exact.waiting = groups
            .map(|group| (group.clone(), *before.get(&group).unwrap_or(&now)))
            .collect();
    }

    /// The visible messages of the group whose turn it is; `None` unless groups take turns.
    pub(super) fn next_in_round<'a>(
        &self,
        priority: usize,
        visible: &[&'a Message],
        now: u64,
    ) -> Option<Vec<&'a Message>> {
        (priority == DEFAULT_PRIORITY && self.is_round_robin()).then_some(())?;
        let noisy = self.noisy_groups(priority, now);
        let places = self.exact.waiting.iter().filter_map(|(group, since)| {
            let of_group: Vec<_> = visible
                .iter()
                .copied()
                .filter(|message| message.limited_group() == group.as_deref())
                .collect();
            let first = of_group
                .iter()
                .map(|message| (message.own_time, message.name))
                .min()?
                .1;
            Some((
                (
                    group.as_deref().is_some_and(|group| noisy.contains(&group)),
                    *since,
                    first,
                ),
                of_group,
            ))
        });
        Some(
            places
                .min_by_key(|(place, _)| *place)
                .map(|(_, messages)| messages)
                .unwrap_or_default(),
        )
    }
}
