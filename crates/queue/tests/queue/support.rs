//! A partition with one queue, driven a command at a time.

use hikyaku_queue::{
    Command, Counts, DeduplicationScope, Delivery, Descriptor, Effects, ExtensionTag, Extensions,
    Feature, FormatLevel, MessageId, Name, Operation, Partition, PartitionId, Paused, QueueId,
    QueueKind, QueueState, ReceiptHandle, Reply, RequestId, SendMessage, Sent, VisibilityChange,
    encode_dated_head, encode_head, encode_head_with_level,
};

pub const QUEUE: QueueId = QueueId(7);
pub const SECOND: u64 = 1_000;
pub const MINUTE: u64 = 60 * SECOND;
pub const HOUR: u64 = 60 * MINUTE;
pub const DAY: u64 = 24 * HOUR;
pub const FIFO: QueueKind = QueueKind::Fifo {
    dedup_scope: DeduplicationScope::Queue,
};

/// A descriptor with AWS's defaults.
pub fn descriptor(id: QueueId, kind: QueueKind) -> Descriptor {
    Descriptor {
        id,
        version: 1,
        state: QueueState::Active,
        kind,
        visibility_timeout_ms: 30 * SECOND,
        delay_ms: 0,
        retention_ms: 4 * 24 * HOUR,
        purge_epoch: 0,
        in_flight_limit: 120_000,
        spread: vec![PartitionId(3)],
        draining: vec![],
        guests: Vec::new(),
        redrive: None,
        move_order: None,
        paused: Paused::default(),
        extensions: Extensions::default(),
    }
}

/// A message whose id is made of its text.
pub fn message(text: &str) -> SendMessage {
    let mut id = [0; 16];
    id[..text.len()].copy_from_slice(text.as_bytes());
    SendMessage {
        id: MessageId(id),
        size_bytes: text.len() as u32,
        delay_ms: None,
        message_group: None,
        deduplication_id: None,
        options: Default::default(),
    }
}

/// A FIFO message that is its own deduplication id.
pub fn grouped(message_group: &str, text: &str) -> SendMessage {
    SendMessage {
        message_group: Some(message_group.to_owned()),
        deduplication_id: Some(text.to_owned()),
        ..message(text)
    }
}

/// One partition hosting [`QUEUE`]; messages are told apart by the text they were sent with.
pub struct Queue {
    pub partition: Partition,
    pub descriptor: Descriptor,
    pub effects: Effects,
    texts: Vec<(Name, String)>,
    index: u64,
    requests: u128,
}

impl Queue {
    pub fn new(descriptor: Descriptor) -> Self {
        let partition = Partition::new(PartitionId(3));
        let (effects, texts, index, requests) = (Effects::default(), Vec::new(), 0, 0);
        let mut queue = Self {
            partition,
            descriptor,
            effects,
            texts,
            index,
            requests,
        };
        queue.put(0, |_| ());
        queue
    }

    pub fn standard() -> Self {
        Self::new(descriptor(QUEUE, QueueKind::Standard))
    }

    pub fn fifo() -> Self {
        Self::new(descriptor(QUEUE, FIFO))
    }

    /// A queue with these options, at their level.
    pub fn with_options(kind: QueueKind, options: &[(ExtensionTag, &str)]) -> Self {
        Self::at_level(Feature::QueueOptions.level(), kind, options)
    }

    /// The same at the level of caps and rates.
    pub fn with_limits(kind: QueueKind, options: &[(ExtensionTag, &str)]) -> Self {
        Self::at_level(Feature::FlowControl.level(), kind, options)
    }

    /// The same with exact limits.
    pub fn with_exact_limits(kind: QueueKind, options: &[(ExtensionTag, &str)]) -> Self {
        let mut queue = Self::at_level(Feature::ExactLimits.level(), kind, options);
        queue.put(0, |descriptor| descriptor.set_exact_limits(true));
        queue
    }

    /// The same at any level.
    pub fn at_level(level: FormatLevel, kind: QueueKind, options: &[(ExtensionTag, &str)]) -> Self {
        let mut queue = Self::new(descriptor(QUEUE, kind));
        queue.set_level_and_day(0, level, 0);
        for (tag, value) in options {
            queue.set_option(0, *tag, Some(value));
        }
        queue
    }

    pub fn set_option(&mut self, now: u64, tag: ExtensionTag, value: Option<&str>) {
        self.put(now, |it| it.extensions.set(tag, value.map(Vec::from)));
    }

    /// Logs a format level, and how far the time of day is ahead of log time.
    pub fn set_level_and_day(&mut self, now: u64, level: FormatLevel, day_offset_ms: i64) {
        self.index += 1;
        let head = encode_head_with_level(now, day_offset_ms, level, &[]);
        self.partition.apply_entry(self.index, &head).unwrap();
    }

    /// Logs that the wall clocks have stepped, so that the time of day is this far ahead of log time.
    pub fn step_day(&mut self, now: u64, day_offset_ms: i64) {
        self.index += 1;
        let head = hikyaku_queue::encode_step_head(now, day_offset_ms, FormatLevel::LATEST, &[]);
        self.partition.apply_entry(self.index, &head).unwrap();
    }

    /// Logs what the leader holds, and how far the time of day is ahead of log time.
    pub fn hold(&mut self, now: u64, day_offset_ms: i64, held: hikyaku_queue::HeldTime) {
        self.index += 1;
        let head = hikyaku_queue::HoldHead {
            now,
            day_offset_ms,
            is_step: false,
            level: FormatLevel::LATEST,
            held,
        };
        let head = hikyaku_queue::encode_hold_head(head, &[]);
        self.partition.apply_entry(self.index, &head).unwrap();
    }

    /// Runs timers as a leader does, until nothing is due. Returns how many commands that took.
    pub fn run_timers(&mut self, now: u64) -> usize {
        let offset_ms = self.partition.day_offset_ms(now);
        for commands in 0..1_000 {
            let Some(queue) = self
                .partition
                .due_timers(now, offset_ms, 1)
                .ready
                .pop_last()
            else {
                return commands;
            };
            let reply = self.apply_to(now, queue, Operation::RunTimers);
            assert!(matches!(reply, Reply::TimersRun { .. }), "{reply:?}");
        }
        panic!("timers stay due at {now}");
    }

    /// Applies an operation to any queue of the partition.
    pub fn apply_to(&mut self, now: u64, queue: QueueId, operation: Operation) -> Reply {
        let command = Command {
            queue,
            descriptor_version: 1,
            not_after: now,
            ..self.command(operation)
        };
        self.apply_command(now, command)
    }

    /// Continues from a checkpoint.
    pub fn reopen(&mut self) {
        let checkpoint = self.partition.encode();
        self.partition = Partition::decode(&checkpoint).unwrap();
        assert_eq!(self.partition.encode(), checkpoint);
    }

    /// From here on the rules hold that the first release does not have.
    pub fn date(&mut self, now: u64) {
        self.index += 1;
        let head = encode_dated_head(now, 0, &[]);
        let outcomes = self.partition.apply_entry(self.index, &head).unwrap();
        assert!(outcomes.is_empty());
    }

    /// Goes on with another partition's log from this entry, under ids that no request had before.
    pub fn resume(&mut self, index: u64) {
        (self.index, self.requests) = (index, 1_000);
    }

    pub fn command(&mut self, operation: Operation) -> Command {
        self.requests += 1;
        Command {
            request_id: RequestId(self.requests),
            not_after: u64::MAX,
            queue: self.descriptor.id,
            descriptor_version: self.descriptor.version,
            operation,
        }
    }

    pub fn apply_command(&mut self, now: u64, command: Command) -> Reply {
        self.index += 1;
        let head = encode_head(now, &[command]);
        let outcome = self
            .partition
            .apply_entry(self.index, &head)
            .unwrap()
            .remove(0);
        self.effects = outcome.effects;
        outcome.reply
    }

    /// Applies a command as the leader applies a forced one.
    pub fn apply_forced(&mut self, now: u64, mut command: Command) -> Reply {
        let before = self.partition.prepare_forced(&mut command, now);
        let before = before.map(|operation| self.command(operation));
        let commands: Vec<Command> = before.into_iter().chain([command]).collect();
        self.index += 1;
        let outcomes = self
            .partition
            .apply_entry(self.index, &encode_head(now, &commands));
        let outcome = outcomes.unwrap().pop().unwrap();
        self.effects = outcome.effects;
        outcome.reply
    }

    pub fn apply(&mut self, now: u64, operation: Operation) -> Reply {
        let command = self.command(operation);
        self.apply_command(now, command)
    }

    /// Puts a new version of the descriptor.
    pub fn put(&mut self, now: u64, change: impl FnOnce(&mut Descriptor)) {
        change(&mut self.descriptor);
        if self.index > 0 {
            self.descriptor.version += 1;
        }
        let operation = Operation::PutDescriptor(self.descriptor.clone());
        assert_eq!(self.apply(now, operation), Reply::DescriptorPut);
    }

    pub fn send_messages(&mut self, now: u64, messages: Vec<SendMessage>) -> Reply {
        let first = self.index + 1;
        for (ordinal, message) in (0..).zip(&messages) {
            let end = message
                .id
                .0
                .iter()
                .position(|byte| *byte == 0)
                .unwrap_or(16);
            let text = String::from_utf8(message.id.0[..end].to_vec()).unwrap();
            self.texts.push((
                Name {
                    index: first,
                    ordinal,
                },
                text,
            ));
        }
        self.apply(now, Operation::Send { messages })
    }

    pub fn send(&mut self, now: u64, texts: &[&str]) {
        let messages = texts.iter().map(|text| message(text)).collect();
        self.send_messages(now, messages);
    }

    /// Sends one FIFO message and returns what the sender is told.
    pub fn send_to(&mut self, now: u64, message_group: &str, text: &str) -> Sent {
        match self.send_messages(now, vec![grouped(message_group, text)]) {
            Reply::Sent(results) => results[0].unwrap(),
            other => panic!("{other:?}"),
        }
    }

    pub fn receive_with(
        &mut self,
        now: u64,
        max: u16,
        timeout: Option<u64>,
        attempt: Option<&str>,
    ) -> Vec<Delivery> {
        let attempt_id = attempt.map(str::to_owned);
        let operation = Operation::Receive {
            max,
            visibility_timeout_ms: timeout,
            attempt_id,
            limit: None,
        };
        match self.apply(now, operation) {
            Reply::Received(deliveries) => deliveries,
            other => panic!("{other:?}"),
        }
    }

    pub fn receive(&mut self, now: u64, max: u16) -> Vec<Delivery> {
        self.receive_with(now, max, None, None)
    }

    pub fn receive_texts(&mut self, now: u64, max: u16) -> Vec<String> {
        let deliveries = self.receive(now, max);
        self.texts(&deliveries)
    }

    pub fn texts(&self, deliveries: &[Delivery]) -> Vec<String> {
        let text = |delivery: &Delivery| {
            let found = self.texts.iter().find(|(name, _)| *name == delivery.name);
            found.unwrap().1.clone()
        };
        deliveries.iter().map(text).collect()
    }

    /// The text of a message that may have come from another queue.
    pub fn text_of(&self, delivery: &Delivery) -> String {
        let mut texts = self.texts.iter();
        let found = texts.find(|(name, _)| *name == delivery.body());
        found.unwrap().1.clone()
    }

    pub fn delete(
        &mut self,
        now: u64,
        handle: ReceiptHandle,
    ) -> Result<(), hikyaku_queue::DeleteError> {
        match self.apply(
            now,
            Operation::Delete {
                handles: vec![handle],
            },
        ) {
            Reply::Deleted(results) => results[0],
            other => panic!("{other:?}"),
        }
    }

    pub fn change(
        &mut self,
        now: u64,
        handle: ReceiptHandle,
        timeout_ms: u64,
    ) -> Result<(), hikyaku_queue::ChangeVisibilityError> {
        let changes = vec![VisibilityChange { handle, timeout_ms }];
        match self.apply(now, Operation::ChangeVisibility { changes }) {
            Reply::VisibilityChanged(results) => results[0],
            other => panic!("{other:?}"),
        }
    }

    /// Receives under `command`'s request id; a second time it is a retry.
    pub fn receive_as(&mut self, now: u64, command: &Command) -> Vec<Delivery> {
        match self.apply_command(now, command.clone()) {
            Reply::Received(deliveries) => deliveries,
            other => panic!("{other:?}"),
        }
    }

    /// A receive of up to ten messages that can be retried.
    pub fn receive_command(&mut self, attempt: Option<&str>) -> Command {
        self.command(Operation::Receive {
            max: 10,
            visibility_timeout_ms: None,
            attempt_id: attempt.map(str::to_owned),
            limit: None,
        })
    }

    /// Takes back what `receive` handed out.
    pub fn return_unread(&mut self, now: u64, receive: &Command, deliveries: &[Delivery]) {
        let name_and_number = |delivery: &Delivery| {
            let number = delivery.receipt.receive_number;
            (delivery.name, number)
        };
        let operation = Operation::ReturnUnread {
            receive: receive.request_id,
            deliveries: deliveries.iter().map(name_and_number).collect(),
        };
        assert_eq!(self.apply(now, operation), Reply::Returned);
    }

    /// Visible, in flight, delayed.
    pub fn counts(&self, now: u64) -> (u64, u64, u64) {
        let counts: Counts = self.partition.counts(self.descriptor.id, now).unwrap();
        let for_polls = Counts {
            visible: counts.visible,
            held: counts.held,
            in_flight: counts.in_flight,
            delayed: counts.delayed,
            ..Counts::default()
        };
        assert_eq!(
            self.partition.counts_for_polls(self.descriptor.id, now),
            Some(for_polls)
        );
        (counts.visible, counts.in_flight, counts.delayed)
    }
}
