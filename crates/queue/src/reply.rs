//! The answers of a partition.
//!
//! Errors are typed and carry no text: the gateway words them as AWS does.

use smallvec::SmallVec;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, variants};
use crate::descriptor::Descriptor;
use crate::handle::ReceiptHandle;
use crate::handover::query::Remainders;
use crate::ids::{MessageId, Name, QueueId, SubscriptionId};
use crate::length_limit::LengthBound;
use crate::outbox::emit::EmitError;
use crate::outbox::split_marks::SplitMarks;
use crate::outbox::statistics::StatisticsPage;
use crate::replay::ReplayProgress;
use crate::timer::{TimerError, TimerPage};
use crate::turn::{LimitUsage, TurnStatus};
use std::sync::Arc;

const VERSION: u8 = 1;

/// A command's reply, and what the leader has to do about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The answer to the command.
    pub reply: Reply,
    /// What only the leader does after applying.
    pub effects: Effects,
}

/// Some queues; most commands concern one.
pub type QueueIds = SmallVec<QueueId, 1>;

/// Which queues the leader has to look at again after a command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Effects {
    /// Queues in which a receive may find something now: the leader wakes their long polls.
    pub receivable: QueueIds,
    /// Queues whose next deadline may have changed: the leader asks
    /// [`crate::Partition::next_deadline`] again.
    pub deadline_changed: QueueIds,
    /// Queues whose partitions take turns, and which deliver nothing here: the leader asks for a handover.
    pub stalled_turns: QueueIds,
    /// How many messages have expired in which queues: the leader counts them.
    pub expired: Vec<(QueueId, ExpiryReason, u64)>,
    /// The messages that moved from the command's queue to its dead-letter queue: the leader counts them.
    pub dead_letters: Vec<DeadLetterMove>,
    /// What the command shows of its queue's consumers: the leader counts it.
    pub processing: Processing,
    /// How many copies were skipped for full subscribers: the leader counts them.
    pub skipped: u64,
    /// The queue of each, unless the router has skipped it.
    pub skipped_for: Vec<QueueId>,
    /// Queues whose new descriptor may have visited all their message groups: the leader delays the next one.
    pub regrouped: Vec<QueueId>,
    /// Whether a message has entered an outbox on its way to another queue: the leader wakes the relay.
    pub has_forwarded: bool,
}

/// The move of a message to a dead-letter queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeadLetterMove {
    /// Its name in the source queue.
    pub former_name: Name,
    /// The number of its last receive there.
    pub receive_number: u32,
    /// The dead-letter queue.
    pub target: QueueId,
    /// Its name in that queue.
    pub name: Name,
}

/// What a receive or a delete shows of the work of consumers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Processing {
    /// How many of the delivered messages had been received from this queue before.
    pub redelivered: u64,
    /// One for each receipt handle of this queue, whether or not its delete succeeded.
    pub deletions: SmallVec<Deletion, 1>,
}

/// A consumer's attempt to delete a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deletion {
    /// The time since its receive.
    pub processing_ms: u64,
    /// The visibility timeout of that receive.
    pub timeout_ms: u64,
    /// Whether the timeout and all its extensions had ended.
    pub is_late: bool,
}

/// Why a message expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpiryReason {
    /// The retention period of its queue ended.
    Retention,
    /// Its time to live ended. It may have become a dead letter.
    TimeToLive,
}

impl Effects {
    /// Adds the effects of another change.
    pub(crate) fn add(&mut self, more: Effects) {
        let add = |to: &mut QueueIds, from: QueueIds| {
            for queue in from {
                if !to.contains(&queue) {
                    to.push(queue);
                }
            }
        };
        add(&mut self.receivable, more.receivable);
        add(&mut self.deadline_changed, more.deadline_changed);
        add(&mut self.stalled_turns, more.stalled_turns);
        self.expired.extend(more.expired);
        self.dead_letters.extend(more.dead_letters);
        self.processing.redelivered += more.processing.redelivered;
        self.processing.deletions.extend(more.processing.deletions);
        self.skipped += more.skipped;
        self.skipped_for.extend(more.skipped_for);
        self.regrouped.extend(more.regrouped);
        self.has_forwarded |= more.has_forwarded;
    }
}

/// The answer to one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// One result per message, in the order sent.
    Sent(Vec<Result<Sent, SendError>>),
    /// The messages handed out; empty when none was visible, which changes no state.
    Received(Vec<Delivery>),
    /// One result per handle.
    Deleted(Vec<Result<(), DeleteError>>),
    /// One result per change.
    VisibilityChanged(Vec<Result<(), ChangeVisibilityError>>),
    /// The messages that could be taken back are visible again.
    Returned,
    /// The slice's descriptor is at least as new as the one brought.
    DescriptorPut,
    /// A housekeeping command is done; [`crate::Partition::housekeeping_due`] says whether another
    /// is needed.
    Housekept,
    /// `not_after` has passed: no effect.
    Late,
    /// The queue was deleted: no effect.
    QueueGone,
    /// The slice is missing or older than the command: no effect. Put the descriptor, then retry.
    DescriptorNeeded {
        /// The version in place, if any.
        have: Option<u64>,
    },
    /// A standard slice has reached its limit of messages in flight: no effect.
    OverInFlightLimit,
    /// The partition is not, or no longer, in the queue's spread: no effect. Send elsewhere.
    TakesNoSends,
    /// Whether the slice holds no message.
    Emptiness {
        /// It holds none.
        empty: bool,
    },
    /// The partition has no descriptor of the queue's dead-letter queue, or an outdated one: no effect. Put its
    /// descriptor, then retry.
    TargetNeeded {
        /// The dead-letter queue.
        target: QueueId,
    },
    /// The progress of a move task in this partition, this command included.
    MovedBack {
        /// How many messages this command moved.
        now: u8,
        /// How many the task has moved here in total.
        total: u64,
        /// Whether nothing is left to move, or the task has been halted.
        done: bool,
    },
    /// The first message to move has no queue to go to: no effect. From [`crate::Feature::CompleteRedrives`] on,
    /// [`MoveObstacle::NoSource`] means that none of the remaining messages has one.
    MoveBlocked(MoveObstacle),
    /// The slice does not have this move task: no effect.
    NoMoveTask,
    /// A message of the receive attempt was deleted, or given another visibility timeout: no effect.
    AttemptSpent,
    /// The byte limit of a receive is too low, so it took no message.
    TooLarge {
        /// The limit that the receive needs.
        bytes: u64,
    },
    /// Which of the chosen messages were there, and are gone now.
    Removed(Vec<bool>),
    /// Which of the chosen messages were moved; the others are in flight, or gone.
    Moved(Vec<bool>),
    /// The command was matched against older subscriptions or rules, or the replay or the turn is elsewhere: no effect. Read them again.
    Outdated,
    /// A subscription has no room for the publish, or a replay for its step: no effect.
    BacklogFull(SubscriptionId),
    /// The queue has all messages of the restore.
    Restored {
        /// The highest number that it has taken.
        mark: u64,
    },
    /// The queue has all items of the delivery.
    Delivered {
        /// How many of them it did not have before.
        inserted: u32,
    },
    /// The queue is at the capacity that the delivery names, or has no room for a new message group: no effect.
    AtCapacity,
    /// The queue has reached its length limit, and has only the items of the delivery before one.
    QueueFull {
        /// The limit.
        bound: LengthBound,
        /// The number of the first item that it does not have.
        first_waiting: u64,
        /// How many of the earlier items it did not have before.
        inserted: u32,
    },
    /// Items for a deleted queue were given up.
    Abandoned {
        /// How many deliveries failed.
        failed: u32,
        /// How many items had no dead-letter queue to go to.
        dropped: u32,
    },
    /// A trim, a report or a step of a replay is applied.
    Recorded,
    /// A page of a topic's statistics.
    Statistics(StatisticsPage),
    /// What was due is done, within the limit of one command.
    TimersRun {
        /// Whether more is due.
        has_more: bool,
    },
    /// The progress of the replays that the descriptor orders.
    Replays(Vec<ReplayProgress>),
    /// One result per timer that was put or deleted.
    TimersChanged(Vec<Result<(), TimerError>>),
    /// The timers that a query selects.
    Timers(TimerPage),
    /// One result per event.
    Emitted(Vec<Result<(), EmitError>>),
    /// The partition's part in the delivery turn.
    Turn(TurnStatus),
    /// The partition does not have the turn.
    Revoked {
        /// The number of its latest turn.
        number: u64,
        /// A page of its usage.
        usage: LimitUsage,
        /// The last message group of the page, if another page follows.
        next: Option<Arc<str>>,
    },
    /// A page of a grant is applied.
    Granted {
        /// What the next page must name.
        fence: u64,
    },
    /// The send was routed by an earlier generation of a FIFO queue: no effect. Route it by this descriptor.
    StaleRoute(Box<Descriptor>),
    /// For each message of the query: its first send, if the partition remembers one.
    KnownIds(Vec<Option<Sent>>),
    /// What remains of the former generations.
    Remainders(Remainders),
    /// What the partition has taken of an outbox.
    Marks(SplitMarks),
}

/// Why a dead letter cannot move back yet, or ever.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MoveObstacle {
    /// The queue to move it to is deleted, is not known here by its name, or does not accept
    /// messages in this partition.
    NoPlace {
        /// The name of the queue whose dead letter it is; `None` for the task's destination.
        source: Option<Arc<str>>,
    },
    /// It is not a dead letter of any queue: it was sent to the dead-letter queue, or moved there by
    /// a task.
    NoSource,
}

/// A message accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sent {
    /// The message's id; for a duplicate, the first one's.
    pub id: MessageId,
    /// `SequenceNumber`, on FIFO queues; for a duplicate, the first one's.
    pub sequence: Option<u128>,
    /// Whether the message was dropped as a duplicate.
    pub duplicate: bool,
}

/// A message handed out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    /// Which message.
    pub name: Name,
    /// `ApproximateReceiveCount`, this receive included.
    pub receive_count: u32,
    /// `ApproximateFirstReceiveTimestamp`: log time of the first receive.
    pub first_received_at: u64,
    /// Log time at which the message becomes visible again.
    pub deadline: u64,
    /// `SequenceNumber`, on FIFO queues.
    pub sequence: Option<u128>,
    /// The handle to seal for the client.
    pub receipt: ReceiptHandle,
    /// For a message that came from another queue: where it differs from one that was sent to this
    /// queue.
    pub origin: Option<Box<Origin>>,
}

/// Where a transferred message came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// The name under which the log has its body.
    pub body: Name,
    /// `SentTimestamp`, where it differs from the one stored with the body.
    pub sent_at: Option<u64>,
    /// The name of the queue whose dead letter it is, if it is one.
    pub source: Option<Arc<str>>,
    /// The name that the latest redrive gave it, in this queue or an earlier one; the message's id
    /// follows from it, see [`MessageId::redriven`].
    pub redriven: Option<Name>,
    /// Whether it is a dead letter because its time to live had ended. Releases before 0.8.0 cannot read a reply with it.
    pub is_expired: bool,
}

impl Delivery {
    /// Whether it is a dead letter because its time to live had ended.
    pub fn is_expired(&self) -> bool {
        self.origin.as_ref().is_some_and(|it| it.is_expired)
    }

    /// The name under which the log has the message's body.
    pub fn body(&self) -> Name {
        self.origin.as_ref().map_or(self.name, |origin| origin.body)
    }
}

/// Why a message was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// A FIFO queue needs a message group.
    #[error("missing message group id")]
    NoMessageGroup,
    /// A FIFO queue needs a deduplication id.
    #[error("missing deduplication id")]
    NoDeduplicationId,
    /// A FIFO queue without a maximum delay knows only its own.
    #[error("FIFO queues do not support per-message delays")]
    DelayOnFifo,
    /// Its message group is new, and the queue has [`crate::LIMITED_GROUPS_MAX`] of them.
    #[error("too many message groups")]
    TooManyGroups,
    /// An earlier message of its FIFO group in the command was not accepted. Requires [`crate::Feature::ExactLimits`].
    #[error("an earlier message of its group failed")]
    EarlierMessageFailed,
    /// The queue has no room for it, or for an earlier message of its FIFO group in the command.
    #[error("the queue is at its limit {0}")]
    QueueFull(LengthBound),
}

/// Why a message was not deleted. Deleting a missing message succeeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DeleteError {
    /// The handle belongs to another queue or partition.
    #[error("receipt handle belongs to another queue")]
    ForeignHandle,
    /// On FIFO: the visibility timeout has passed, or the message was received again.
    #[error("receipt handle has expired")]
    HandleExpired,
}

/// Why a visibility timeout was not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChangeVisibilityError {
    /// The handle belongs to another queue or partition.
    #[error("receipt handle belongs to another queue")]
    ForeignHandle,
    /// On FIFO: the visibility timeout has passed, or the message was received again.
    #[error("receipt handle has expired")]
    HandleExpired,
    /// The message was deleted, has expired, or was never received.
    #[error("message does not exist or is not in flight")]
    NotAvailable,
    /// The message would be invisible for more than 12 hours since it was received.
    #[error("total visibility timeout exceeds 12 hours")]
    TotalTimeoutTooLong,
    /// The message is no longer in flight, and hiding it again would exceed a cap.
    #[error("message is not in flight")]
    NotInFlight,
}

impl Reply {
    /// The form in which nodes forward a reply and the request table keeps it, version 1.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::versioned(VERSION);
        self.write(&mut writer);
        writer.finish()
    }

    /// Like [`Self::encode`], in an allocation of the exact size. The reply is written to `buffer` first, which is left empty.
    pub(crate) fn encode_exactly(&self, buffer: &mut Writer) -> Box<[u8]> {
        buffer.byte(VERSION);
        self.write(buffer);
        buffer.take_copy()
    }

    /// Reads what [`Reply::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::versioned(bytes, VERSION)?;
        let reply = Self::read(&mut reader, "reply")?;
        reader.finish()?;
        Ok(reply)
    }

    /// Writes what has other numbers than its variant: deliveries by what earlier releases can read of them.
    fn write_form(&self, writer: &mut Writer) {
        match self {
            Self::Received(deliveries) if deliveries.iter().any(Delivery::is_expired) => {
                writer.byte(33);
                writer.length(deliveries.len());
                for delivery in deliveries {
                    delivery.write(writer);
                    writer.flag(delivery.origin.is_some());
                    if let Some(origin) = &delivery.origin {
                        origin.write(writer);
                        writer.flag(origin.is_expired);
                    }
                }
            }
            Self::Received(deliveries) if deliveries.iter().any(|it| it.origin.is_some()) => {
                let origins = deliveries.iter().filter_map(|it| it.origin.as_ref());
                let all_letters = origins.into_iter().all(|it| it.is_plain_letter());
                writer.byte(if all_letters { 14 } else { 19 });
                writer.length(deliveries.len());
                for delivery in deliveries {
                    delivery.write(writer);
                    writer.flag(delivery.origin.is_some());
                    match &delivery.origin {
                        Some(origin) if all_letters => origin.write_letter(writer),
                        Some(origin) => origin.write(writer),
                        None => (),
                    }
                }
            }
            Self::Received(deliveries) => {
                writer.byte(2);
                deliveries.write(writer);
            }
            Self::MoveBlocked(MoveObstacle::NoPlace { source }) => {
                writer.byte(17);
                source.write(writer);
            }
            Self::MoveBlocked(MoveObstacle::NoSource) => writer.byte(18),
            _ => unreachable!("the other replies have one form"),
        }
    }

    fn read_form(number: u8, reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match number {
            2 => Self::Received(Vec::read(reader, "delivery")?),
            14 => Self::Received(reader.list("delivery", |reader| {
                read_delivery(reader, Origin::read_letter)
            })?),
            17 => Self::MoveBlocked(MoveObstacle::NoPlace {
                source: Coded::read(reader, "source")?,
            }),
            18 => Self::MoveBlocked(MoveObstacle::NoSource),
            19 => Self::Received(reader.list("delivery", |reader| {
                read_delivery(reader, |reader| Origin::read(reader, "origin"))
            })?),
            33 => Self::Received(reader.list("delivery", |reader| {
                read_delivery(reader, |reader| {
                    let (origin, is_expired) = Coded::read(reader, "origin")?;
                    Ok(Origin {
                        is_expired,
                        ..origin
                    })
                })
            })?),
            other => return Err(DecodeError::UnknownTag("reply", other)),
        })
    }
}

variants!(Reply {
    1 => Sent(results),
    3 => Deleted(results),
    4 => VisibilityChanged(results),
    5 => Returned,
    6 => DescriptorPut,
    7 => Housekept,
    8 => Late,
    9 => QueueGone,
    10 => DescriptorNeeded { have },
    11 => OverInFlightLimit,
    12 => TakesNoSends,
    13 => Emptiness { empty },
    15 => TargetNeeded { target },
    16 => MovedBack { now, total, done },
    20 => NoMoveTask,
    21 => AttemptSpent,
    22 => Removed(found),
    23 => Moved(found),
    24 => Outdated,
    25 => BacklogFull(subscription),
    26 => Delivered { inserted },
    27 => AtCapacity,
    28 => Abandoned { failed, dropped },
    29 => Recorded,
    30 => Statistics(page),
    31 => TimersRun { has_more },
    32 => Replays(progress),
    34 => Restored { mark },
    35 => TimersChanged(results),
    36 => Timers(page),
    37 => Emitted(results),
    38 => Turn(status),
    39 => Revoked { number, usage, next },
    40 => Granted { fence },
    41 => TooLarge { bytes },
    42 => StaleRoute(descriptor),
    43 => KnownIds(known),
    44 => Remainders(remainders),
    45 => Marks(marks),
    46 => QueueFull { bound, first_waiting, inserted },
    else Received, MoveBlocked
});

fn read_delivery<'a>(
    reader: &mut Reader<'a>,
    origin: impl FnOnce(&mut Reader<'a>) -> Result<Origin, DecodeError>,
) -> Result<Delivery, DecodeError> {
    let mut delivery = Delivery::read(reader, "delivery")?;
    if reader.flag("origin")? {
        delivery.origin = Some(Box::new(origin(reader)?));
    }
    Ok(delivery)
}

impl Origin {
    /// Whether releases that know no redrive can read it.
    fn is_plain_letter(&self) -> bool {
        self.source.is_some() && self.redriven.is_none()
    }

    fn write_letter(&self, writer: &mut Writer) {
        writer.name(self.body);
        writer.optional_number(self.sent_at);
        writer.text(self.source.as_deref().unwrap_or_default());
    }

    fn read_letter(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            body: reader.name()?,
            sent_at: reader.optional_number("sent at")?,
            source: Some(reader.text("source")?.into()),
            redriven: None,
            is_expired: false,
        })
    }
}

fields! { Origin { body, sent_at, source, redriven; is_expired } }
fields! { Delivery { name, receive_count, first_received_at, deadline, sequence, receipt; origin } }
fields! { Sent { id, sequence, duplicate } }

variants!(SendError { 1 => NoMessageGroup, 2 => NoDeduplicationId, 3 => DelayOnFifo, 4 => TooManyGroups, 5 => EarlierMessageFailed, 6 => QueueFull(bound), });
variants!(DeleteError { 1 => ForeignHandle, 2 => HandleExpired, });
variants!(ChangeVisibilityError {
    1 => ForeignHandle,
    2 => HandleExpired,
    3 => NotAvailable,
    4 => TotalTimeoutTooLong,
    5 => NotInFlight,
});
