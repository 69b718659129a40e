//! The model's operations on a queue.

use hikyaku_queue::{
    ChangeVisibilityError, ChosenMessage, DeduplicationScope, DeleteError, Delivery, Feature,
    MESSAGE_OVERHEAD_BYTES, Name, Operation, Origin, QueueKind, ReceiptHandle, Reply, SendError,
    SendMessage, Sent, VisibilityChange,
};

use super::{Attempt, HOUR, Message, PRIORITIES, Queue, Remembered};

/// How many more messages fit into the byte limit of a receive.
struct Space {
    messages: usize,
    is_exceeded: bool,
}

fn sequence(name: Name, generation: u64) -> u128 {
    u128::from(139 + generation) * (1 << 56)
        + u128::from(name.index) * (1 << 16)
        + u128::from(name.ordinal)
}

impl Queue {
    pub(super) fn operate(&mut self, now: u64, first: Name, operation: &Operation) -> Reply {
        match operation {
            Operation::Send { .. } if !self.descriptor.spread.contains(&self.partition) => {
                Reply::TakesNoSends
            }
            Operation::Send { messages } => {
                let named = (first.ordinal..).zip(messages);
                let keeps_order = self.is_fifo() && self.level.supports(Feature::ExactLimits);
                let mut failed_groups = vec![];
                let sent = named.map(|(ordinal, message)| {
                    let group = message.message_group.as_ref().filter(|_| keeps_order);
                    match failed_groups
                        .iter()
                        .find(|(failed, _)| Some(*failed) == group)
                    {
                        Some((_, full @ SendError::QueueFull(_))) => return Err(*full),
                        Some(_) => return Err(SendError::EarlierMessageFailed),
                        None => {}
                    }
                    self.send(now, Name { ordinal, ..first }, message)
                        .inspect_err(|error| failed_groups.extend(group.zip(Some(*error))))
                });
                Reply::Sent(sent.collect())
            }
            Operation::Receive {
                max,
                visibility_timeout_ms,
                attempt_id,
                limit,
            } => {
                let timeout =
                    visibility_timeout_ms.unwrap_or(self.descriptor.visibility_timeout_ms);
                let max = self.options().maximum_batch_size.unwrap_or(10).min(*max);
                let fitting = (1_usize << 20).div_ceil(super::ONE_SIZE_BYTES as usize);
                self.receive(
                    now,
                    fitting.min(max.into()),
                    now + timeout,
                    attempt_id.as_deref(),
                    &mut Space {
                        messages: limit.map_or(usize::MAX, |limit| {
                            limit.bytes as usize / self.message_bytes()
                        }),
                        is_exceeded: false,
                    },
                )
            }
            Operation::Delete { handles } => Reply::Deleted(
                handles
                    .iter()
                    .map(|handle| self.delete(now, handle))
                    .collect(),
            ),
            Operation::ChangeVisibility { changes } => Reply::VisibilityChanged(
                changes
                    .iter()
                    .map(|change| self.change(now, change))
                    .collect(),
            ),
            Operation::Remove { messages } => {
                let mut remove = |chosen: &ChosenMessage| {
                    let is_here = self.all_messages().any(|it| it.name == chosen.name);
                    if is_here {
                        let body = self.take_out(chosen.name, now).body();
                        self.removed.push(body);
                    }
                    is_here
                };
                Reply::Removed(messages.iter().map(&mut remove).collect())
            }
            Operation::AskEmpty => Reply::Emptiness {
                empty: self.is_empty(),
            },
            // The partition adds the scheduled messages, and gives the reply.
            Operation::RunTimers => {
                self.remove_expired(now);
                self.trim(now);
                Reply::TimersRun { has_more: false }
            }
            _ => panic!("not a queue's"),
        }
    }

    fn send(&mut self, now: u64, name: Name, message: &SendMessage) -> Result<Sent, SendError> {
        if let Some(bound) = self.bound_against(message)
            && !self.is_duplicate(now, name, message)
        {
            return Err(SendError::QueueFull(bound));
        }
        let takes_delays = self.options().maximum_delay_seconds.is_some();
        let sent = self.accept(now, name, message, takes_delays)?;
        if !sent.duplicate {
            self.insert(now, name, message);
        }
        Ok(sent)
    }

    pub(super) fn insert(&mut self, now: u64, name: Name, sent: &SendMessage) {
        let group = sent.message_group.clone().unwrap_or_default();
        self.keep(now, name, sent);
        let delay = sent.delay_ms.filter(|_| !self.is_fifo());
        let delay = delay.unwrap_or(self.descriptor.delay_ms);
        let expires_at = self.expires_at(now + delay, sent.options.ttl_seconds);
        let is_on_its_own = delay > 0 || expires_at.is_some();
        let message = Message {
            name,
            generation: self.descriptor.generation_number(),
            sent_at: now,
            message_group: group.clone(),
            own_time: (is_on_its_own && !self.is_fifo()).then_some(now + delay),
            count: 0,
            number: 0,
            first_received_at: 0,
            letter: None,
            bytes: sent.size_bytes,
            priority: self.priority_for(sent.options.priority.get().into()),
            expires_at,
            passed_over_until: 0,
            is_backing_off: false,
            is_head: false,
            has_expired: false,
        };
        if self.is_scheduled(sent) {
            self.schedule(now, message, sent);
        } else if self.is_fifo() {
            self.messages.push(message);
            self.file(&group, now);
        } else {
            self.hear_of(message.priority, &group, now);
            self.messages.push(message);
            self.watch_round_robin(now);
        }
    }

    /// Validates and deduplicates a message for a queue or a topic.
    pub(super) fn accept(
        &mut self,
        now: u64,
        name: Name,
        sent: &SendMessage,
        takes_delays: bool,
    ) -> Result<Sent, SendError> {
        let dedup_scope = match self.descriptor.kind {
            QueueKind::Fifo { .. } if sent.message_group.is_none() => {
                return Err(SendError::NoMessageGroup);
            }
            QueueKind::Fifo { dedup_scope } => dedup_scope,
            QueueKind::Standard
                if sent.deduplication_id.is_some()
                    && self.options().deduplication_seconds.is_some() =>
            {
                DeduplicationScope::Queue
            }
            QueueKind::Standard => {
                return Ok(Sent {
                    id: sent.id,
                    sequence: None,
                    duplicate: false,
                });
            }
        };
        let message_group = sent.message_group.clone().unwrap_or_default();
        let deduplication_id = sent
            .deduplication_id
            .clone()
            .ok_or(SendError::NoDeduplicationId)?;
        if self.is_fifo() && !takes_delays && sent.delay_ms.unwrap_or(0) > 0 {
            return Err(SendError::DelayOnFifo);
        }
        let first = self.remembered.iter().find(|remembered| {
            remembered.deduplication_id == deduplication_id
                && ((dedup_scope == DeduplicationScope::Queue
                    && remembered.scope != Some(DeduplicationScope::MessageGroup))
                    || remembered.matches_every_group
                    || remembered.message_group == message_group)
        });
        if let Some(first) = first {
            return Ok(Sent {
                id: first.id,
                sequence: first.sequence,
                duplicate: true,
            });
        }
        let (id, sequence) = (
            sent.id,
            self.is_fifo()
                .then_some(sequence(name, self.descriptor.generation_number())),
        );
        let sent_at = now;
        self.remembered.push(Remembered {
            message_group,
            deduplication_id,
            sent_at,
            id,
            sequence,
            scope: self
                .level
                .supports(Feature::FifoHandover)
                .then_some(dedup_scope),
            matches_every_group: false,
        });
        Ok(Sent {
            id,
            sequence,
            duplicate: false,
        })
    }

    pub(super) fn in_flight(&self, now: u64) -> usize {
        let in_flight = self.messages.iter().filter(|it| self.is_in_flight(it, now));
        in_flight.count()
    }

    /// What each message counts towards a byte limit. The model requires equal sizes wherever a limit is reached.
    fn message_bytes(&self) -> usize {
        let largest = self.messages.iter().map(|message| message.bytes).max();
        largest.unwrap_or(0) as usize + MESSAGE_OVERHEAD_BYTES
    }

    fn too_large(&self, messages: usize) -> Reply {
        Reply::TooLarge {
            bytes: (messages * self.message_bytes()) as u64,
        }
    }

    fn receive(
        &mut self,
        now: u64,
        max: usize,
        until: u64,
        attempt: Option<&str>,
        space: &mut Space,
    ) -> Reply {
        if self.descriptor.paused.queue {
            return Reply::Received(vec![]);
        }
        let room = (self.descriptor.in_flight_limit as usize).saturating_sub(self.in_flight(now));
        if room == 0 && !self.is_fifo() && self.options().limits.max_in_flight.is_none() {
            return Reply::OverInFlightLimit;
        }
        let room = room.min(self.allowance(None, now, &[]));
        if !self.is_fifo() {
            let mut deliveries = vec![];
            for priority in (0..PRIORITIES).rev() {
                let left = max.min(room) - deliveries.len();
                deliveries.extend(self.receive_standard(priority, now, left, until, space));
            }
            if space.is_exceeded && deliveries.is_empty() {
                return self.too_large(1);
            }
            return self.received(now, deliveries);
        }
        if let Some(again) = attempt.and_then(|id| self.clone().repeat(now, until, id))
            && again.len() > space.messages
        {
            return self.too_large(again.len());
        }
        if let Some(again) = attempt.and_then(|id| self.repeat(now, until, id)) {
            return self.received(now, again);
        }
        if self.later && attempt.is_some_and(|id| self.is_spent(id)) {
            return Reply::AttemptSpent;
        }
        let deliveries = self.receive_fifo(now, max.min(room), until, space);
        if space.is_exceeded && deliveries.is_empty() {
            return self.too_large(1);
        }
        if let Some(id) = attempt
            && !deliveries.is_empty()
        {
            self.attempts.retain(|attempt| attempt.id != id);
            let (id, deliveries) = (id.to_owned(), deliveries.clone());
            self.attempts.push(Attempt {
                id,
                made_at: now,
                deliveries,
            });
        }
        self.received(now, deliveries)
    }

    /// A visibility timeout of zero ends at once.
    fn received(&mut self, now: u64, deliveries: Vec<Delivery>) -> Reply {
        deliveries.iter().for_each(|it| self.back_off(now, it.name));
        Reply::Received(deliveries)
    }

    fn receive_standard(
        &mut self,
        priority: usize,
        now: u64,
        max: usize,
        until: u64,
        space: &mut Space,
    ) -> Vec<Delivery> {
        let mut deliveries: Vec<Delivery> = vec![];
        if self.later {
            self.judge_noisy(priority, now);
        }
        while deliveries.len() < max && self.has_room() && !space.is_exceeded {
            let given = |name: Name| deliveries.iter().any(|delivery| delivery.name == name);
            let held = self.held_groups(now, &deliveries);
            let left: Vec<&Message> = self
                .of_priority(priority)
                .filter(|m| !given(m.name) && !held.contains(&m.limited_group()))
                .collect();
            let left = self.fairest(priority, now, left);
            let own = left.iter().filter_map(|m| Some((m.own_time?, m.name)));
            let own = own.filter(|(at, _)| *at <= now).min();
            let own = own.map(|(_, name)| name);
            let untouched = left.iter().filter(|message| message.own_time.is_none());
            let untouched = untouched.map(|message| message.name).min();
            let next = match (own, untouched) {
                (Some(own), Some(untouched)) => {
                    let turn = self.own_is_next[priority];
                    self.own_is_next[priority] ^= space.messages > 0;
                    if turn { own } else { untouched }
                }
                (own, untouched) => {
                    if self.later {
                        self.own_is_next[priority] = true;
                    }
                    match own.or(untouched) {
                        Some(name) => name,
                        None => break,
                    }
                }
            };
            if space.messages == 0 {
                space.is_exceeded = true;
            } else if self.leaves(now, next) {
                self.leave(now, next);
                self.watch(now);
            } else {
                space.messages -= 1;
                deliveries.push(self.hand_out(now, next, until));
                self.watch(now);
                self.judge(priority, now, next);
                let group = self
                    .message(next)
                    .unwrap()
                    .limited_group()
                    .map(str::to_owned);
                if priority == super::DEFAULT_PRIORITY {
                    self.exact
                        .waiting
                        .entry(group)
                        .and_modify(|since| *since = now);
                }
            }
        }
        deliveries
    }

    /// Whether a message has expired, or was received as often as the policy allows.
    fn leaves(&self, now: u64, name: Name) -> bool {
        let message = self.messages.iter().find(|it| it.name == name).unwrap();
        message.is_past_ttl(now)
            || self
                .limit
                .is_some_and(|limit| message.receives_here() >= limit)
    }

    fn receive_fifo(
        &mut self,
        now: u64,
        max: usize,
        until: u64,
        space: &mut Space,
    ) -> Vec<Delivery> {
        let mut deliveries = vec![];
        let has_room = |queue: &Self| {
            let removed = queue.leaving.len() + queue.passed;
            queue.has_room() && (queue.limit.is_none() || removed < 100)
        };
        for message_group in self.turns.clone() {
            let left = max - deliveries.len();
            if left == 0 || !has_room(self) || space.is_exceeded {
                break;
            }
            let left = left.min(self.tokens(Some(&message_group), now));
            let of_this_group = |m: &&Message| m.message_group == message_group;
            let group = self.messages.iter().filter(of_this_group);
            let visible = group
                .take_while(|message| self.visible_at(message) <= now && !self.is_held(message));
            let names: Vec<Name> = visible.map(|message| message.name).collect();
            let mut chosen = vec![];
            let messages_before = self.messages.len();
            for name in names {
                match self.leaves(now, name) {
                    _ if chosen.len() == left => break,
                    false if chosen.len() == space.messages => {
                        space.is_exceeded = true;
                        break;
                    }
                    false => chosen.push(name),
                    true if has_room(self) => self.leave(now, name),
                    true => break,
                }
            }
            if space.is_exceeded && chosen.is_empty() && self.messages.len() == messages_before {
                break;
            }
            space.messages -= chosen.len();
            for name in &chosen {
                deliveries.push(self.hand_out(now, *name, until));
            }
            self.turns.retain(|turn| *turn != message_group);
            self.file(&message_group, now);
        }
        deliveries
    }

    pub(super) fn message(&mut self, name: Name) -> Option<&mut Message> {
        self.messages
            .iter_mut()
            .find(|message| message.name == name)
    }

    fn hand_out(&mut self, now: u64, name: Name, until: u64) -> Delivery {
        let (partition, queue) = (self.partition, self.descriptor.id);
        let is_fifo = self.is_fifo();
        self.spend_token(None, now);
        if let Some(group) = self
            .message(name)
            .unwrap()
            .limited_group()
            .map(str::to_owned)
        {
            self.spend_token(Some(group), now);
        }
        let message = self.message(name).unwrap();
        if message.count == 0 {
            message.first_received_at = now;
        }
        message.count += 1;
        message.number += 1;
        message.is_backing_off = false;
        message.own_time = Some(until);
        Delivery {
            name,
            receive_count: message.count,
            first_received_at: message.first_received_at,
            deadline: until,
            sequence: is_fifo.then_some(sequence(name, message.generation)),
            receipt: ReceiptHandle {
                partition,
                queue,
                name,
                receive_number: message.number,
                received_at: now,
                deadline: until,
            },
            origin: message.letter.as_ref().map(|letter| {
                Box::new(Origin {
                    body: letter.body,
                    sent_at: letter.sent_at,
                    source: letter.source.as_deref().map(Into::into),
                    redriven: letter.redriven,
                    is_expired: letter.is_expired,
                })
            }),
        }
    }

    fn repeat(&mut self, now: u64, until: u64, id: &str) -> Option<Vec<Delivery>> {
        let at = self.attempts.iter().position(|attempt| attempt.id == id)?;
        let mut deliveries = self.attempts[at].deliveries.clone();
        for delivery in &deliveries {
            let message = self.message(delivery.name)?;
            let unchanged = message.number == delivery.receipt.receive_number
                && message.own_time == Some(delivery.deadline)
                && !message.is_backing_off
                && delivery.deadline > now;
            if !unchanged {
                return None;
            }
        }
        for delivery in &mut deliveries {
            delivery.deadline = until;
            self.re_time(now, delivery.name, until, false);
        }
        self.attempts[at].deliveries = deliveries.clone();
        Some(deliveries)
    }

    fn is_spent(&mut self, id: &str) -> bool {
        let attempt = self.attempts.iter().find(|attempt| attempt.id == id);
        let deliveries = attempt.map_or(Vec::new(), |attempt| attempt.deliveries.clone());
        deliveries.iter().any(|delivery| {
            self.message(delivery.name).is_none_or(|message| {
                let latest = (message.number, message.count)
                    == (delivery.receipt.receive_number, delivery.receive_count);
                latest && !message.is_backing_off && message.own_time != Some(delivery.deadline)
            })
        })
    }

    pub(super) fn re_time(&mut self, now: u64, name: Name, until: u64, is_backoff: bool) {
        let message = self.message(name).unwrap();
        (message.is_backing_off, message.passed_over_until) = (is_backoff, 0);
        message.own_time = Some(until);
        let message_group = message.message_group.clone();
        self.file(&message_group, now);
    }

    fn delete(&mut self, now: u64, handle: &ReceiptHandle) -> Result<(), DeleteError> {
        if (handle.partition, handle.queue) != (self.partition, self.descriptor.id) {
            return Err(DeleteError::ForeignHandle);
        }
        let is_fifo = self.is_fifo();
        let Some(message) = self.message(handle.name) else {
            self.change_lease(handle, now, now);
            return Ok(());
        };
        let holds = message.number == handle.receive_number && message.own_time > Some(now);
        if is_fifo && (!holds || message.is_backing_off) {
            return Err(DeleteError::HandleExpired);
        }
        let message_group = message.message_group.clone();
        self.messages.retain(|message| message.name != handle.name);
        self.file(&message_group, now);
        Ok(())
    }

    fn change(&mut self, now: u64, change: &VisibilityChange) -> Result<(), ChangeVisibilityError> {
        let handle = &change.handle;
        if (handle.partition, handle.queue) != (self.partition, self.descriptor.id) {
            return Err(ChangeVisibilityError::ForeignHandle);
        }
        let is_fifo = self.is_fifo();
        let is_too_long =
            change.timeout_ms > 0 && now + change.timeout_ms > handle.received_at + 12 * HOUR;
        if !is_too_long && self.change_lease(handle, now + change.timeout_ms, now) {
            return Ok(());
        }
        let message = self
            .message(handle.name)
            .ok_or(ChangeVisibilityError::NotAvailable)?;
        let holds = message.number == handle.receive_number && message.own_time > Some(now);
        if is_fifo && (!holds || message.is_backing_off) {
            return Err(ChangeVisibilityError::HandleExpired);
        }
        if is_too_long {
            return Err(ChangeVisibilityError::TotalTimeoutTooLong);
        }
        let message = message.clone();
        let is_at_cap = [None, message.limited_group()]
            .into_iter()
            .any(|group| self.slots(group, now, &[]) == 0)
            || (self.lacks_turn() && self.has_cap());
        if change.timeout_ms > 0 && is_at_cap && !self.is_in_flight(&message, now) {
            return Err(ChangeVisibilityError::NotInFlight);
        }
        self.re_time(now, handle.name, now + change.timeout_ms, false);
        self.back_off(now, handle.name);
        Ok(())
    }

    pub(super) fn take_back(&mut self, now: u64, delivery: &Delivery) {
        let (handle, deadline) = (delivery.receipt, delivery.deadline);
        self.change_lease(&handle, now, now);
        if let Some(message) = self.message(delivery.name)
            && message.number == handle.receive_number
        {
            message.count -= 1;
            let until = message.own_time.unwrap();
            let is_of_this_receive = until == deadline || message.is_backing_off;
            let until = if is_of_this_receive {
                until.min(now)
            } else {
                until
            };
            self.re_time(now, delivery.name, until, false);
        }
    }
}
