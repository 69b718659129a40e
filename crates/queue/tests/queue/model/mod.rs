//! The machine again, as plainly as it can be said: vectors and linear searches, no counters, no
//! indexes, nothing kept that can be found by looking.

mod exact;
mod exact_state;
mod fair;
mod flights;
mod generations;
mod history;
mod length;
mod limits;
mod moves;
mod numbers;
mod operations;
mod options;
mod time;
mod topics;

use hikyaku_queue::{
    Command, DeduplicationScope, Delivery, Descriptor, Feature, FormatLevel, MessageId, MoveTaskId,
    Name, Operation, PartitionId, QueueId, QueueState, Rate, ReplayOrder, Reply, RequestId,
};

use flights::{Fair, MINUTE};

const SECOND: u64 = 1_000;
const HOUR: u64 = 60 * MINUTE;
/// The size of the messages in scripts where all are equally large.
pub const ONE_SIZE_BYTES: u32 = 70_333;
const WINDOW: u64 = 5 * MINUTE;
const IDLE: u64 = 10 * MINUTE;
const PRIORITIES: usize = 4;
const DEFAULT_PRIORITY: usize = 1;

#[derive(Debug, Clone)]
struct Message {
    name: Name,
    generation: u64,
    sent_at: u64,
    message_group: String,
    /// Log time from which it is visible, once it is on its own: received before, or sent with a delay.
    own_time: Option<u64>,
    count: u32,
    number: u32,
    first_received_at: u64,
    letter: Option<Letter>,
    bytes: u32,
    /// Its priority in this queue.
    priority: usize,
    expires_at: Option<u64>,
    /// Timers that found it expired and could not remove it pass over it until then.
    passed_over_until: u64,
    /// Whether `own_time` is the end of a backoff.
    is_backing_off: bool,
    /// Whether it has become the oldest of its FIFO group.
    is_head: bool,
    /// Whether it is leaving because it has expired.
    has_expired: bool,
}

/// A message that enters its queue when it is due.
#[derive(Debug, Clone)]
struct Scheduled {
    message: Message,
    is_by_day: bool,
    due: u64,
    ttl_seconds: Option<u32>,
}

/// A message of a history.
#[derive(Debug, Clone)]
struct Kept {
    name: Name,
    stamp: u64,
    bytes: u32,
}

#[derive(Debug, Clone)]
struct Replay {
    order: ReplayOrder,
    is_running: bool,
    is_completed: bool,
    cursor: Name,
    end: Option<Name>,
}

/// What is known of a message that came from another queue.
#[derive(Debug, Clone)]
struct Letter {
    body: Name,
    sent_at: Option<u64>,
    moved_at: u64,
    /// None once it was moved back.
    source: Option<String>,
    /// Receives before it came here.
    count: u32,
    /// The name that the last move back gave it.
    redriven: Option<Name>,
    /// The priority that it was sent with.
    priority: usize,
    is_expired: bool,
}

/// A message that left a queue in the entry at hand.
#[derive(Debug)]
struct Arriving {
    target: QueueId,
    purge_epoch: u64,
    cause: Cause,
    message: Message,
}

#[derive(Debug)]
enum Cause {
    DeadLetter { from: QueueId, source: String },
    MovedBack { is_chosen: bool },
    Due { at: u64, ttl_seconds: Option<u32> },
}

#[derive(Debug, Clone)]
struct Remembered {
    message_group: String,
    deduplication_id: String,
    sent_at: u64,
    id: MessageId,
    sequence: Option<u128>,
    /// That of its send, at levels at which the id outlasts a change of scope.
    scope: Option<DeduplicationScope>,
    /// Whether the id outlasted the scope `queue` without a recorded group.
    matches_every_group: bool,
}

/// The deliveries that count against a rate, since its bucket was last full or the rate changed.
#[derive(Debug, Clone)]
struct Bucket {
    /// `None` for the queue's own.
    group: Option<String>,
    rate: Rate,
    since: u64,
    spent: u64,
    /// The part of a token that it had at `since`, of [`Self::period_ms`] parts.
    parts: u64,
}

#[derive(Debug, Clone)]
struct Attempt {
    id: String,
    made_at: u64,
    deliveries: Vec<Delivery>,
}

#[derive(Debug, Clone)]
pub struct Queue {
    /// Of the model.
    partition: PartitionId,
    pub descriptor: Descriptor,
    messages: Vec<Message>,
    scheduled: Vec<Scheduled>,
    history: Vec<Kept>,
    replays: Vec<Replay>,
    /// Log time up to which time has passed here.
    passed_to: u64,
    day_offset_ms: i64,
    remembered: Vec<Remembered>,
    attempts: Vec<Attempt>,
    buckets: Vec<Bucket>,
    /// Groups that are ready, in turn.
    turns: Vec<String>,
    own_is_next: [bool; PRIORITIES],
    /// Whether the rules hold that the first release does not have.
    later: bool,
    fair: [Fair; PRIORITIES],
    used_at: u64,
    /// Of the receive at hand: after how many receives messages leave, and those that did.
    limit: Option<u32>,
    leaving: Vec<Message>,
    /// Expired messages that the command at hand has dropped or passed over.
    passed: usize,
    /// The bodies that it has removed for an operator.
    removed: Vec<Name>,
    /// The move task, the entry that brought it, and how many messages it moved.
    moving: Option<(MoveTaskId, u64, u64)>,
    exact: exact_state::Exact,
    /// Of the model.
    level: FormatLevel,
}

/// The queue, source and address of split batches.
type SplitLane = (QueueId, PartitionId, PartitionId);

#[derive(Debug)]
pub struct Model {
    partition: PartitionId,
    later: bool,
    pub now: u64,
    /// How far the time of day is ahead of log time in the next entry.
    pub day_offset_ms: i64,
    /// If the next entry accepts a held outage: the index of the first entry after that outage, and its length in ms.
    pub accepted_outage: Option<(u64, u64)>,
    pub queues: Vec<Queue>,
    tombstones: Vec<(QueueId, u64, u64)>,
    answered: Vec<Answered>,
    /// Everything that was ever handed out, once for each time.
    handed_out: Vec<Grant>,
    /// What was taken back of it.
    taken_back: Vec<Grant>,
    /// What was handed out to retries of receives with a byte limit.
    retried: Vec<Grant>,
    arriving: Vec<Arriving>,
    /// The last item number of each delivery, by queue and source partition.
    taken: Vec<((QueueId, PartitionId), u64)>,
    /// For split batches: the floor, and the numbers of the items.
    split: Vec<(SplitLane, u64, Vec<u64>)>,
    /// Queues at which messages arrived with the last entry.
    pub arrived: Vec<QueueId>,
    /// The level of the next entry.
    pub level: FormatLevel,
}

#[derive(Debug, Clone)]
struct Answered {
    id: RequestId,
    not_after: u64,
    reply: Reply,
}

/// One receive of one message.
type Grant = (QueueId, Name, u32);

fn grant(delivery: &Delivery) -> Grant {
    let number = delivery.receipt.receive_number;
    (delivery.receipt.queue, delivery.name, number)
}

impl Model {
    /// A partition that obeys the first release's rules alone.
    pub fn new(partition: PartitionId) -> Self {
        Self {
            partition,
            later: false,
            now: 0,
            day_offset_ms: 0,
            accepted_outage: None,
            queues: vec![],
            tombstones: vec![],
            answered: vec![],
            handed_out: vec![],
            taken_back: vec![],
            retried: vec![],
            arriving: vec![],
            taken: vec![],
            split: vec![],
            arrived: vec![],
            level: FormatLevel::FIRST,
        }
    }

    /// From a dated entry on the rules hold that the first release does not have.
    pub fn obey_later_rules(&mut self) {
        for queue in self.queues.iter_mut().filter(|queue| !queue.later) {
            queue.later = true;
            // Whose turn is not is the same.
            queue.own_is_next = queue.own_is_next.map(|it| !it);
        }
        self.later = true;
    }

    pub fn queue(&self, id: QueueId) -> Option<&Queue> {
        self.queues.iter().find(|queue| queue.descriptor.id == id)
    }

    fn queue_mut(&mut self, id: QueueId) -> &mut Queue {
        let found = self.queues.iter_mut().find(|it| it.descriptor.id == id);
        let queue = found.expect("the queue was looked for");
        queue.day_offset_ms = self.day_offset_ms;
        queue.level = self.level;
        queue
    }

    pub fn has_answered(&self, id: RequestId) -> bool {
        self.answered.iter().any(|answered| answered.id == id)
    }

    pub fn apply_entry(&mut self, index: u64, now: u64, commands: &[Command]) -> Vec<Reply> {
        self.skip_outage();
        self.now = self.now.max(now);
        let mut name = Name { index, ordinal: 0 };
        let mut replies = Vec::new();
        for command in commands {
            let reply = self.apply(name, command);
            self.hand_out(&reply);
            replies.push(reply);
            name.ordinal += command.message_count() as u32;
        }
        self.arrive(name);
        replies
    }

    /// What left in the entry arrives, named behind all that the entry sent.
    fn arrive(&mut self, mut name: Name) {
        let now = self.now;
        self.arrived.clear();
        for arriving in std::mem::take(&mut self.arriving) {
            let stays = !self.is_forwarded(&arriving);
            let mut found = self.queues.iter_mut().filter(|_| stays);
            let found = found.find(|queue| queue.descriptor.id == arriving.target);
            if let Some(queue) = found
                && queue.descriptor.purge_epoch == arriving.purge_epoch
            {
                queue.take_in(name, now, arriving);
                self.arrived.push(queue.descriptor.id);
            }
            name.ordinal += 1;
        }
    }

    /// Where the messages of a queue go that leave it: nowhere, or to be asked for.
    fn target(&self, source: QueueId) -> Result<Option<QueueId>, QueueId> {
        let source = self.queue(source).expect("the command has met its queue");
        let Some(redrive) = &source.descriptor.redrive else {
            return Ok(None);
        };
        let target = redrive.target;
        if self.tombstones.iter().any(|(id, ..)| *id == target) {
            return Ok(None);
        }
        let queue = self.queue(target).ok_or(target)?;
        let descriptor = &queue.descriptor;
        let mut takes = descriptor.spread.iter().chain(&descriptor.guests);
        let is_here = takes.any(|partition| *partition == self.partition);
        let fits = queue.is_fifo() == source.is_fifo() && target != source.descriptor.id;
        let waits = self.level.supports(Feature::AwaitedDeadLetterQueue)
            && source
                .descriptor
                .visited()
                .any(|partition| partition == self.partition);
        if fits && !is_here && (waits || source.keeps_expired()) {
            return Err(target);
        }
        Ok((fits && is_here).then_some(target))
    }

    /// What was taken back is nobody's under its old receive number.
    fn hand_out(&mut self, reply: &Reply) {
        let Reply::Received(deliveries) = reply else {
            return;
        };
        for grant in deliveries.iter().map(grant) {
            assert!(!self.taken_back.contains(&grant), "two hold {grant:?}");
            self.handed_out.push(grant);
        }
    }

    fn apply(&mut self, name: Name, command: &Command) -> Reply {
        match &command.operation {
            Operation::PutDescriptor(descriptor) => return self.put(descriptor, name.index),
            Operation::Housekeep => return self.housekeep(),
            Operation::Trim { .. } => return Reply::Recorded,
            _ => (),
        }
        if command.not_after < self.now {
            return Reply::Late;
        }
        let same = |answered: &&Answered| answered.id == command.request_id;
        if let Some(answered) = self.answered.iter().find(same) {
            if let Reply::Received(deliveries) = &answered.reply
                && command.operation.byte_limit().is_some()
            {
                self.retried.extend(deliveries.iter().map(grant));
            }
            return answered.reply.clone();
        }
        if self.tombstones.iter().any(|(id, ..)| *id == command.queue) {
            return Reply::QueueGone;
        }
        let now = self.now;
        let have = self.queue(command.queue).map(|it| it.descriptor.version);
        if have.is_none() || have < Some(command.descriptor_version) {
            return Reply::DescriptorNeeded { have };
        }
        if command.operation.is_for_topics() {
            return self.apply_for_topics(name, command);
        }
        match &command.operation {
            Operation::Send { .. } if let Some(reply) = self.stale_route(command) => return reply,
            // The responses depend on outboxes.
            Operation::QueryHandover(_) => return Reply::Outdated,
            Operation::Replay(step) => return self.queue_mut(command.queue).replay(now, step),
            // Progress depends on outboxes, which the model does not have.
            Operation::ReadReplays => return Reply::Replays(vec![]),
            Operation::Turn(_) if have != Some(command.descriptor_version) => {
                return Reply::Outdated;
            }
            Operation::Turn(turn) => {
                let queue = self.queue_mut(command.queue);
                queue.pass_time(now);
                queue.used_at = now;
                return queue.pass_turn(turn, name.index, now);
            }
            _ => (),
        }
        if let Operation::MoveBack { task, max } = command.operation {
            let reply = self.move_back(command.queue, task, usize::from(max));
            if matches!(reply, Reply::MovedBack { now: 1.., .. }) {
                self.answered.push(Answered {
                    id: command.request_id,
                    not_after: command.not_after,
                    reply: reply.clone(),
                });
            }
            return reply;
        }
        if let Operation::Move { messages, target } = &command.operation {
            let reply = self.move_chosen(command.queue, messages, *target);
            if matches!(&reply, Reply::Moved(moved) if moved.contains(&true)) {
                self.answered.push(Answered {
                    id: command.request_id,
                    not_after: command.not_after,
                    reply: reply.clone(),
                });
            }
            return reply;
        }
        let runs_timers = command.operation == Operation::RunTimers;
        let receives = matches!(command.operation, Operation::Receive { .. })
            || (runs_timers && self.queue_mut(command.queue).keeps_expired());
        let target = match self.target(command.queue) {
            Ok(target) => target.filter(|_| receives),
            Err(target) if receives => return Reply::TargetNeeded { target },
            Err(_) => None,
        };
        let queue = self.queue_mut(command.queue);
        queue.pass_time(now);
        queue.used_at = now;
        let redrive = queue.descriptor.redrive.clone();
        let redrive = redrive.filter(|_| target.is_some());
        queue.limit = redrive.as_ref().map(|redrive| redrive.max_receive_count);
        queue.passed = 0;
        let mut reply = match &command.operation {
            Operation::ReturnUnread {
                receive,
                deliveries,
            }
            | Operation::UndoReceive {
                receive,
                deliveries,
            } => self.return_unread(command, *receive, deliveries),
            operation => queue.operate(now, name, operation),
        };
        let on_its_way = |it: &Arriving| it.target == command.queue;
        if let Reply::Emptiness { empty } = &mut reply {
            *empty &= !self.arriving.iter().any(on_its_way);
        }
        let removed = std::mem::take(&mut self.queue_mut(command.queue).removed);
        for queue in self.queues.iter_mut().filter(|_| !removed.is_empty()) {
            queue.history.retain(|it| !removed.contains(&it.name));
        }
        let leaving = std::mem::take(&mut self.queue_mut(command.queue).leaving);
        if let Some(redrive) = redrive.filter(|_| !leaving.is_empty()) {
            let queue = self.queue_mut(redrive.target);
            queue.pass_time(now);
            queue.used_at = now;
            let purge_epoch = queue.descriptor.purge_epoch;
            self.arriving
                .extend(leaving.into_iter().map(|message| Arriving {
                    target: redrive.target,
                    purge_epoch,
                    cause: Cause::DeadLetter {
                        from: command.queue,
                        source: redrive.source.clone(),
                    },
                    message,
                }));
        }
        if runs_timers {
            return self.admit_due(command.queue);
        }
        let without_effect = match &reply {
            Reply::Received(deliveries) => deliveries.is_empty(),
            Reply::OverInFlightLimit | Reply::TakesNoSends | Reply::Emptiness { .. } => true,
            Reply::AttemptSpent | Reply::TooLarge { .. } => true,
            Reply::Removed(found) => !found.contains(&true),
            _ => false,
        };
        if !without_effect {
            self.answered.push(Answered {
                id: command.request_id,
                not_after: command.not_after,
                reply: reply.clone(),
            });
        }
        reply
    }

    /// A receive is taken back if it can still be retried and nobody else was handed the same.
    fn return_unread(
        &mut self,
        command: &Command,
        receive: RequestId,
        named: &[(Name, u32)],
    ) -> Reply {
        let id = command.queue;
        let is_undo = matches!(command.operation, Operation::UndoReceive { .. });
        let now = self.now;
        let answered = self.answered.iter().find(|answered| answered.id == receive);
        let Some(Reply::Received(received)) = answered
            .filter(|answered| answered.not_after >= now)
            .map(|answered| answered.reply.clone())
        else {
            return Reply::Returned;
        };
        let times = |grant: Grant| self.handed_out.iter().filter(|out| **out == grant).count();
        let is_by_caller = is_undo && named.is_empty();
        let own_retries = |grant: Grant| {
            self.retried
                .iter()
                .filter(|out| is_by_caller && **out == grant)
                .count()
        };
        let shared = received
            .iter()
            .map(grant)
            .any(|grant| times(grant) > 1 + own_retries(grant));
        let is_named = |delivery: &&Delivery| {
            let number = delivery.receipt.receive_number;
            let named = named.is_empty() || named.contains(&(delivery.name, number));
            delivery.receipt.queue == id && named
        };
        let unread: Vec<&Delivery> = received.iter().filter(is_named).collect();
        if shared || unread.is_empty() {
            return Reply::Returned;
        }
        self.answered.retain(|answered| answered.id != receive);
        let queue = self.queues.iter_mut().find(|q| q.descriptor.id == id);
        let queue = queue.expect("the command has met its queue");
        for delivery in &unread {
            self.taken_back.push(grant(delivery));
            queue.take_back(now, delivery);
        }
        if is_undo {
            queue.refund(&unread, now);
        }
        Reply::Returned
    }

    fn put(&mut self, newer: &Descriptor, index: u64) -> Reply {
        let now = self.now;
        if let Some(queue) = self.queues.iter_mut().find(|q| q.descriptor.id == newer.id) {
            if newer.version > queue.descriptor.version {
                if newer.state == QueueState::Deleted {
                    self.queues.retain(|queue| queue.descriptor.id != newer.id);
                    self.tombstones.push((newer.id, newer.version, now + IDLE));
                } else {
                    queue.pass_time(now);
                    queue.take(newer.clone(), now);
                    queue.take_order(index);
                    queue.follow_options();
                    queue.reset_turn(index);
                    queue.follow_limits(now);
                }
            }
        } else if let Some(tomb) = self.tombstones.iter_mut().find(|(id, ..)| *id == newer.id) {
            if newer.state == QueueState::Deleted && newer.version > tomb.1 {
                *tomb = (newer.id, newer.version, now + IDLE);
            }
        } else if newer.state == QueueState::Deleted {
            self.tombstones.push((newer.id, newer.version, now + IDLE));
        } else {
            let mut queue = Queue::new(self.partition, self.later, newer.clone(), now);
            queue.take_order(index);
            queue.follow_options();
            queue.reset_turn(index);
            self.queues.push(queue);
        }
        Reply::DescriptorPut
    }

    fn housekeep(&mut self) -> Reply {
        let now = self.now;
        self.tombstones.retain(|(_, _, until)| *until > now);
        for queue in &mut self.queues {
            if queue.has_chores(now) {
                queue.pass_time(now);
            }
        }
        self.queues
            .retain(|queue| !queue.is_empty() || queue.used_at + IDLE > now);
        Reply::Housekept
    }
}
