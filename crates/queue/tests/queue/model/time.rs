//! What time and new descriptors do to a queue of the model.

use hikyaku_queue::{Descriptor, Name, PartitionId, QueueKind};

use super::{DEFAULT_PRIORITY, Message, PRIORITIES, Queue, SECOND, WINDOW};

impl Queue {
    pub(super) fn new(
        partition: PartitionId,
        later: bool,
        descriptor: Descriptor,
        now: u64,
    ) -> Self {
        Self {
            partition,
            descriptor,
            messages: vec![],
            scheduled: vec![],
            history: vec![],
            replays: vec![],
            passed_to: now,
            day_offset_ms: 0,
            remembered: vec![],
            attempts: vec![],
            buckets: vec![],
            turns: vec![],
            own_is_next: [later; PRIORITIES],
            later,
            fair: Default::default(),
            used_at: now,
            limit: None,
            leaving: vec![],
            passed: 0,
            removed: vec![],
            moving: None,
            exact: Default::default(),
            level: hikyaku_queue::FormatLevel::FIRST,
        }
    }

    pub(super) fn take_order(&mut self, index: u64) {
        let ordered = self.descriptor.move_order.as_ref().map(|it| it.task);
        if ordered != self.moving.map(|(task, ..)| task) {
            self.moving = ordered.map(|task| (task, index, 0));
        }
    }

    pub fn is_fifo(&self) -> bool {
        self.descriptor.kind != QueueKind::Standard
    }

    pub(super) fn is_empty(&self) -> bool {
        let empty = self.messages.is_empty() && self.remembered.is_empty();
        let empty = empty
            && self.scheduled.is_empty()
            && self.exact.leases.is_empty()
            && self.history.is_empty();
        empty && self.buckets.is_empty() && self.attempts.is_empty() && self.moving.is_none()
    }

    pub(super) fn is_expired(&self, message: &Message, now: u64) -> bool {
        self.stamp(message) + self.descriptor.retention_ms <= now
    }

    pub(super) fn stamp(&self, message: &Message) -> u64 {
        let rounded = message.sent_at.div_ceil(4 * SECOND) * 4 * SECOND;
        if self.is_fifo() {
            message.sent_at
        } else {
            rounded
        }
    }

    /// `None` for a message that is not asked for its age.
    pub(super) fn waits_since(&self, message: &Message) -> Option<u64> {
        let letter = message.letter.as_ref();
        let receives = message.count - letter.map_or(0, |letter| letter.count);
        let moved = letter.filter(|it| it.source.is_some() && !self.is_fifo());
        let moved = moved.map(|letter| letter.moved_at.div_ceil(4 * SECOND) * 4 * SECOND);
        (receives < 3).then(|| moved.unwrap_or(self.stamp(message)))
    }

    pub(super) fn has_chores(&self, now: u64) -> bool {
        let window_ms = self.deduplication_ms();
        self.messages
            .iter()
            .any(|message| self.is_expired(message, now))
            || self
                .remembered
                .iter()
                .any(|remembered| remembered.sent_at + window_ms <= now)
            || self.buckets.iter().any(|bucket| bucket.is_full(now))
            || self.has_ended_lease(now)
            || self
                .attempts
                .iter()
                .any(|attempt| attempt.made_at + WINDOW <= now)
    }

    pub(super) fn visible_at(&self, message: &Message) -> u64 {
        let delay = if self.is_fifo() {
            self.descriptor.delay_ms
        } else {
            0
        };
        message.own_time.unwrap_or(message.sent_at + delay)
    }

    pub(super) fn pass_time(&mut self, now: u64) {
        for priority in (0..PRIORITIES).filter(|it| *it != DEFAULT_PRIORITY) {
            if self.messages.iter().all(|it| it.priority != priority) {
                self.own_is_next[priority] = true;
            }
        }
        let before = self.passed_to;
        let window_ms = self.deduplication_ms();
        let timed_out = self
            .messages
            .iter()
            .filter(|it| self.is_in_flight(it, before));
        let timed_out = timed_out.filter(|it| !self.is_in_flight(it, now));
        let timed_out: Vec<Name> = timed_out.map(|it| it.name).collect();
        self.remembered
            .retain(|remembered| remembered.sent_at + window_ms > now);
        self.attempts
            .retain(|attempt| attempt.made_at + WINDOW > now);
        self.pass_fair_time(now);
        self.exact.leases.retain(|lease| lease.deadline > now);
        while let Some(first) = self.messages.iter().find(|m| self.is_expired(m, now)) {
            let message_group = first.message_group.clone();
            let of_this_group = |m: &&Message| m.message_group == message_group;
            let group = self.messages.iter().filter(of_this_group);
            let expired = group.filter(|message| self.is_expired(message, now));
            let leases = self.leases_of(expired.clone(), now);
            let expired: Vec<Name> = expired.map(|message| message.name).collect();
            self.keep_leases(leases);
            self.messages
                .retain(|message| !expired.contains(&message.name));
            self.file(&message_group, now);
        }
        self.passed_to = now;
        self.file_all(now, |queue, head| {
            let token_at = queue.next_token(&head.message_group, before);
            (queue.visible_at(head).max(token_at.unwrap_or(0)), head.name)
        });
        self.buckets.retain(|bucket| !bucket.is_full(now));
        for name in timed_out {
            self.back_off(now, name);
        }
    }

    pub(super) fn head(&self, message_group: &str) -> Option<Message> {
        self.messages
            .iter()
            .find(|message| message.message_group == message_group)
            .cloned()
    }

    /// Whether a FIFO group can deliver, given a token.
    pub(super) fn is_ready(&self, message_group: &str, now: u64) -> bool {
        let (head, paused) = (
            self.head(message_group),
            &self.descriptor.paused.message_groups,
        );
        !paused.contains(message_group)
            && head.is_some_and(|head| self.visible_at(&head) <= now && !self.is_held(&head))
    }

    /// Puts a group in its place among the turns.
    pub(super) fn file(&mut self, message_group: &str, now: u64) {
        self.watch(now);
        let mut group = self.messages.iter_mut();
        if self.descriptor.kind != QueueKind::Standard
            && let Some(head) = group.find(|it| it.message_group == message_group)
            && !head.is_head
        {
            (head.is_head, head.passed_over_until) = (true, 0);
        }
        let has_token = self.next_token(message_group, self.passed_to).is_none();
        let ready = has_token && self.is_ready(message_group, now);
        let has_turn = self.turns.iter().any(|turn| turn == message_group);
        if self.is_fifo() && ready && !has_turn {
            self.turns.push(message_group.to_owned());
        }
        if !ready {
            self.turns.retain(|turn| turn != message_group);
        }
    }

    /// Files all groups, in the order of what `order` says of their heads.
    pub(super) fn file_all<K: Ord>(&mut self, now: u64, order: impl Fn(&Self, &Message) -> K) {
        let mut heads: Vec<Message> = vec![];
        for message in &self.messages {
            if !heads
                .iter()
                .any(|head| head.message_group == message.message_group)
            {
                heads.push(message.clone());
            }
        }
        heads.sort_by_key(|head| order(self, head));
        for head in heads {
            self.file(&head.message_group, now);
        }
    }

    pub(super) fn take(&mut self, newer: Descriptor, now: u64) {
        self.exact.elsewhere.clear();
        if newer.purge_epoch > self.descriptor.purge_epoch {
            self.stop_replays();
            let leases = self.leases_of(self.messages.iter(), now);
            self.exact.waiting.clear();
            *self = Self {
                used_at: self.used_at,
                moving: self.moving,
                exact: std::mem::take(&mut self.exact),
                buckets: std::mem::take(&mut self.buckets),
                replays: std::mem::take(&mut self.replays),
                ..Self::new(self.partition, self.later, newer, now)
            };
            self.keep_leases(leases);
        } else {
            self.follow_generations(&newer);
            self.descriptor = newer;
            self.file_all(now, |_, head| head.name);
        }
    }

    /// Where the messages' bodies lie.
    pub fn bodies(&self) -> impl Iterator<Item = Name> {
        let of_messages = self.all_messages().map(Message::body);
        of_messages.chain(self.history.iter().map(|it| it.name))
    }

    pub(super) fn is_delayed(&self, message: &Message, now: u64) -> bool {
        let untouched = message.number == 0 || message.own_time.is_none();
        (untouched || message.is_backing_off) && self.visible_at(message) > now
    }

    pub(super) fn is_in_flight(&self, message: &Message, now: u64) -> bool {
        let received = message.number > 0 && message.own_time.is_some();
        received && !message.is_backing_off && self.visible_at(message) > now
    }
}

impl Message {
    pub(super) fn body(&self) -> Name {
        self.letter.as_ref().map_or(self.name, |letter| letter.body)
    }
}
