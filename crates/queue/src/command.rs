//! What a partition is asked to do.

mod encoding;
pub(crate) mod head;

use crate::backup::Restore;
use crate::batch::ByteLimit;
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};
use crate::descriptor::Descriptor;
use crate::format::{Feature, FormatLevel};
use crate::handle::ReceiptHandle;
use crate::handover::query::HandoverQuery;
use crate::ids::{MoveTaskId, Name, QueueId, RequestId, SubscriptionId};
use crate::outbox::commands::{Deliver, Destination, Publish, Redirect, Report};
use crate::outbox::emit::{Emission, Emit};
use crate::replay::ReplayStep;
use crate::send_message::SendMessage;
use crate::timer::Tick;
use crate::timer::{PutTimers, TimerCondition, TimerQuery};
use crate::turn::TurnCommand;

const COMMAND_VERSION: u8 = 1;

/// The latest log time an entry may carry, in the 25th century: a message's stamp has 44 bits.
pub const LATEST_LOG_TIME: u64 = (1 << 44) - (1 << 40);

/// One client's operation on one queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// Makes retries exact: a second command with this id is answered as the first was.
    pub request_id: RequestId,
    /// The last log time at which the command may take effect.
    pub not_after: u64,
    /// The queue.
    pub queue: QueueId,
    /// The descriptor version the caller knows; an older slice asks for the newer one first.
    pub descriptor_version: u64,
    /// What to do.
    pub operation: Operation,
}

/// A [`Command`] that borrows its operation, so that a router need not copy the operation to forward it.
#[derive(Debug, Clone, Copy)]
pub struct CommandRef<'a> {
    /// See [`Command::request_id`].
    pub request_id: RequestId,
    /// See [`Command::not_after`].
    pub not_after: u64,
    /// The queue.
    pub queue: QueueId,
    /// See [`Command::descriptor_version`].
    pub descriptor_version: u64,
    /// What to do.
    pub operation: &'a Operation,
}

/// The operations of the data plane.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Adds messages, in order.
    Send {
        /// At least one message.
        messages: Vec<SendMessage>,
    },
    /// Hands out visible messages.
    Receive {
        /// The most messages to hand out: 1 to the queue's batch size. With 0 only a repeated receive attempt
        /// hands out messages. Releases before [`Feature::LargeBatches`] read one byte, which is the same up to 127.
        max: u16,
        /// Overrides the queue's visibility timeout for these messages, in milliseconds.
        visibility_timeout_ms: Option<u64>,
        /// `ReceiveRequestAttemptId`; standard queues ignore it.
        attempt_id: Option<String>,
        /// Limits the size of the messages, from [`Feature::ByteLimits`] on.
        limit: Option<ByteLimit>,
    },
    /// Removes messages.
    Delete {
        /// At least one opened handle.
        handles: Vec<ReceiptHandle>,
    },
    /// Sets new visibility timeouts, counted from now.
    ChangeVisibility {
        /// At least one change.
        changes: Vec<VisibilityChange>,
    },
    /// Takes back messages that a receive handed out to a client that had disconnected: they are
    /// visible again and the receive does not count. A retry of that receive is applied as a new
    /// one. If a retry came before this command, nothing is taken back.
    ReturnUnread {
        /// The request that received them.
        receive: RequestId,
        /// Name and receive number of each delivery; a message that was received again since then is
        /// left alone. Empty: everything the request handed out, for a caller that never got the
        /// answer.
        deliveries: Vec<(Name, u32)>,
    },
    /// Like [`Operation::ReturnUnread`], and refunds the tokens of rates.
    UndoReceive {
        /// The request that received the messages.
        receive: RequestId,
        /// The deliveries of one attempt, which a leader could not pass on. Empty: the caller of the receive has abandoned
        /// all attempts, so its retries do not prevent the return.
        deliveries: Vec<(Name, u32)>,
    },
    /// Brings a queue's configuration; a version older than the one in place changes nothing.
    PutDescriptor(Descriptor),
    /// Drops a bounded number of expired things.
    Housekeep,
    /// Asks whether the slice is empty, with everything applied that was committed before.
    AskEmpty,
    /// Moves messages of a dead-letter queue back, oldest first: visible ones that were in the queue
    /// when the partition learned of the task. A task that the slice does not know moves nothing.
    MoveBack {
        /// The task.
        task: MoveTaskId,
        /// The most messages to move; one command moves at most 100. With 0 it only reports the
        /// progress.
        max: u8,
    },
    /// Removes messages that an operator has chosen, whatever they wait for.
    Remove {
        /// The messages.
        messages: Vec<ChosenMessage>,
    },
    /// Moves messages that an operator has chosen to another queue, but for those in flight: a consumer has
    /// them.
    Move {
        /// The messages; one command moves at most 100.
        messages: Vec<ChosenMessage>,
        /// The other queue, of the same kind.
        target: QueueId,
    },
    /// Appends messages of a topic to the outboxes of its subscribers.
    Publish(Publish),
    /// Inserts outbox items into the queue, each at most once.
    Deliver(Deliver),
    /// Removes outbox items that their destinations have taken.
    Trim {
        /// Outboxes with the highest number taken.
        taken: Vec<(Destination, u64)>,
    },
    /// Gives up a bounded number of the items for a deleted queue.
    Abandon {
        /// The outbox.
        destination: Destination,
        /// The highest number that the queue had taken.
        taken: u64,
    },
    /// Adds to the statistics of one of the topic's subscriptions.
    Report(Report),
    /// Reads a page of the topic's statistics. A leader responds without a log entry.
    ReadStatistics {
        /// The last subscription of the previous page.
        after: Option<SubscriptionId>,
    },
    /// Does a bounded amount of what is due in a queue: adds scheduled messages, removes expired ones, and trims the
    /// history.
    RunTimers,
    /// Appends the next messages of a history to outboxes.
    Replay(ReplayStep),
    /// Reads the progress of a queue's replays. A leader with a current descriptor responds without a log entry.
    ReadReplays,
    /// Adds messages of a backup.
    Restore(Restore),
    /// Gives up outbox items as if their queue had been deleted. Only releases before 0.15.0 propose it.
    Discard {
        /// The outbox.
        destination: Destination,
        /// The numbers of the items, in ascending order.
        items: Vec<u64>,
    },
    /// Replaces [`Operation::Abandon`] from [`Feature::OrderedDeadLetters`] on.
    Redirect(Redirect),
    /// Creates or replaces keyed timers.
    PutTimers(PutTimers),
    /// Cancels a keyed timer.
    DeleteTimer {
        /// The timer.
        key: String,
        /// What it requires of the timer, besides that it exists.
        condition: TimerCondition,
    },
    /// Reads keyed timers. A leader responds without a log entry.
    ReadTimers(TimerQuery),
    /// Appends events and ticks to the outboxes of their targets.
    Emit(Emit),
    /// Reads or passes the delivery turn of a queue with limits on several partitions.
    Turn(TurnCommand),
    /// Asks about the former generations of a FIFO queue. A leader with a current descriptor responds without a log entry.
    QueryHandover(HandoverQuery),
}

impl Operation {
    /// The byte limit of a receive.
    pub fn byte_limit(&self) -> Option<ByteLimit> {
        match self {
            Self::Receive { limit, .. } => *limit,
            _ => None,
        }
    }

    /// The operation that takes deliveries of a receive back at a format level.
    pub fn undo(level: FormatLevel, receive: RequestId, deliveries: Vec<(Name, u32)>) -> Self {
        if level.supports(Feature::UndoReceive) {
            Self::UndoReceive {
                receive,
                deliveries,
            }
        } else {
            Self::ReturnUnread {
                receive,
                deliveries,
            }
        }
    }

    /// Whether it requires [`Feature::Topics`].
    pub fn is_for_topics(&self) -> bool {
        matches!(
            self,
            Self::Publish(_)
                | Self::Deliver(_)
                | Self::Redirect(_)
                | Self::Discard { .. }
                | Self::Trim { .. }
                | Self::Abandon { .. }
                | Self::Report(_)
                | Self::ReadStatistics { .. }
        )
    }

    /// The lowest level at which a partition may apply it. Levels below that of topics are not checked.
    pub fn required_level(&self) -> FormatLevel {
        let of_options = Feature::QueueOptions.level();
        let is_exempt = |message: &SendMessage| message.options.ignores_length_limit;
        match self {
            Self::Send { messages } if messages.iter().any(is_exempt) => {
                Feature::LengthLimits.level()
            }
            Self::Deliver(deliver)
                if deliver
                    .messages
                    .iter()
                    .any(|(_, message)| is_exempt(message)) =>
            {
                Feature::LengthLimits.level()
            }
            Self::Receive { limit: Some(_), .. } => Feature::ByteLimits.level(),
            Self::UndoReceive { .. } => Feature::UndoReceive.level(),
            Self::QueryHandover(_) => Feature::FifoHandover.level(),
            Self::Deliver(deliver) if deliver.follows_a_change() => Feature::FifoHandover.level(),
            Self::Deliver(Deliver { after: Some(_), .. }) => Feature::PipelinedDeliveries.level(),
            Self::Redirect(_) => Feature::OrderedDeadLetters.level(),
            Self::RunTimers | Self::Replay(_) | Self::ReadReplays => of_options,
            Self::Discard { .. } => Feature::DiscardBacklog.level(),
            Self::Turn(_) => Feature::ExactLimits.level(),
            Self::Publish(publish) => publish.required_level(),
            Self::Emit(emit) => emit.required_level(),
            Self::PutTimers(puts)
                if puts.timers.iter().any(|put| {
                    put.condition == TimerCondition::Vacant
                        || put.next.is_some_and(Tick::is_removal)
                }) =>
            {
                Feature::TimerEndings.level()
            }
            Self::PutTimers(_) | Self::DeleteTimer { .. } | Self::ReadTimers(_) => {
                Feature::Events.level()
            }
            Self::Restore(_) => Feature::Restore.level(),
            Self::Send { messages } if messages.iter().any(SendMessage::has_options) => of_options,
            Self::Deliver(it) if it.messages.iter().any(|(_, it)| it.has_options()) => of_options,
            Self::PutDescriptor(it) if it.extensions.required_level() >= of_options => {
                it.extensions.required_level()
            }
            _ if self.is_for_topics() => Feature::Topics.level(),
            _ => FormatLevel::FIRST,
        }
    }

    /// How many messages of a client's request it affects at most.
    pub fn batch_size(&self) -> usize {
        match self {
            Self::Send { messages } => messages.len(),
            Self::Receive { max, .. } => usize::from(*max),
            Self::Delete { handles } => handles.len(),
            Self::ChangeVisibility { changes } => changes.len(),
            Self::ReturnUnread { deliveries, .. } | Self::UndoReceive { deliveries, .. } => {
                deliveries.len()
            }
            _ => 0,
        }
    }

    /// An upper bound for the encoded size of its lists, in bytes, except those that [`Self::batch_size`] counts.
    pub fn list_bytes(&self) -> usize {
        match self {
            Self::Publish(publish) => {
                let subscribers = publish.subscribers.iter();
                subscribers.map(|it| 20 + 96 * it.routes.len()).sum()
            }
            Self::Deliver(deliver) => {
                let ids = deliver
                    .messages
                    .iter()
                    .flat_map(|(_, message)| [&message.message_group, &message.deduplication_id]);
                let id_bytes = ids.map(|text| 20 + text.as_ref().map_or(0, String::len));
                id_bytes.sum::<usize>() + 160 * deliver.pasts.len()
            }
            Self::QueryHandover(HandoverQuery::Ids(messages)) => messages
                .iter()
                .map(|(group, id)| 4 + group.len() + id.len())
                .sum(),
            Self::Restore(restore) => 320 * restore.messages.len(),
            Self::Redirect(redirect) => 24 * redirect.dead_letters.len(),
            Self::Discard { items, .. } => 10 * items.len(),
            Self::PutTimers(puts) => puts.timers.iter().map(|put| 64 + put.key.len()).sum(),
            Self::Emit(emit) => emit.events.iter().map(Emission::encoded_bytes).sum(),
            Self::Trim { taken } => 24 * taken.len(),
            Self::Replay(step) => 64 * step.items.len(),
            Self::Turn(TurnCommand::Grant { usage, .. }) => 140 * usage.groups(),
            _ => 0,
        }
    }
}

/// A message that an operator has chosen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChosenMessage {
    /// The message.
    pub name: Name,
    /// The message group that it was sent with. No message of another group has this name.
    pub message_group: Option<String>,
}

/// One entry of a `ChangeMessageVisibility`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VisibilityChange {
    /// The delivery whose timeout changes.
    pub handle: ReceiptHandle,
    /// The new visibility timeout, counted from now, in milliseconds.
    pub timeout_ms: u64,
}

impl CommandRef<'_> {
    /// See [`Command::encode`].
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::versioned(COMMAND_VERSION);
        self.request_id.write(&mut writer);
        self.not_after.write(&mut writer);
        self.queue.write(&mut writer);
        self.descriptor_version.write(&mut writer);
        self.operation.write(&mut writer);
        writer.finish()
    }

    /// The command with a copy of the operation.
    pub fn to_command(&self) -> Command {
        Command {
            request_id: self.request_id,
            not_after: self.not_after,
            queue: self.queue,
            descriptor_version: self.descriptor_version,
            operation: self.operation.clone(),
        }
    }
}

impl Command {
    /// The form in which nodes forward a command, version 1.
    pub fn encode(&self) -> Vec<u8> {
        let borrowed = CommandRef {
            request_id: self.request_id,
            not_after: self.not_after,
            queue: self.queue,
            descriptor_version: self.descriptor_version,
            operation: &self.operation,
        };
        borrowed.encode()
    }

    /// Reads what [`Command::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::versioned(bytes, COMMAND_VERSION)?;
        let command = Self::read(&mut reader, "command")?;
        reader.finish()?;
        Ok(command)
    }

    /// How many message bodies travel with the command.
    pub fn message_count(&self) -> usize {
        match &self.operation {
            Operation::Send { messages } | Operation::Publish(Publish { messages, .. }) => {
                messages.len()
            }
            Operation::Deliver(deliver) => deliver.messages.len(),
            Operation::Restore(restore) => restore.messages.len(),
            Operation::PutTimers(puts) => puts.timers.len(),
            Operation::Emit(emit) => emit.body_count(),
            _ => 0,
        }
    }
}

fields! { Command { request_id, not_after, queue, descriptor_version, operation } }

fields! { ByteLimit { bytes, least_bytes } }
fields! { ChosenMessage { name, message_group } }
fields! { VisibilityChange { handle, timeout_ms } }
