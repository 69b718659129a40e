//! The state machine of the data plane: what a partition does with the messages of its queues.
//!
//! A [`Partition`] is the replicated state of one Raft group. It applies log entries with commands
//! and answers them; all replicas that apply the same entries have the same state and give the same
//! answers. It is pure and synchronous: no clock but the log time in the entries, no randomness, no
//! hash order, no floating point, no I/O. It never sees a message body: it says by [`Name`] which
//! message to deliver, and its caller reads the body from the log.
//!
//! Start with [`Partition::apply_entry`]. `partition/` has the state machine, `operation/` one file
//! per operation, `slice/` the state of one queue with its two kinds `standard.rs` and `fifo/`, and
//! `messages/` the compact tables of messages that both kinds use. `outbox/` carries the messages of
//! topics, buses, timers and replays to other partitions. `shared/` has the copy-on-write collections that hold it all.

mod applied;
mod backup;
mod batch;
mod codec;
mod coded;
mod command;
mod descriptor;
mod exact_limits;
mod extensions;
mod format;
mod handle;
mod handover;
mod held_time;
mod holds;
mod ids;
mod length_limit;
mod limits;
mod message_groups;
mod messages;
mod operation;
mod options;
mod outbox;
mod partition;
mod replay;
mod reply;
mod requests;
mod send_message;
mod shared;
mod slice;
mod timer;
mod turn;

pub use applied::Applied;
pub use backup::{ExportedMessage, MessageState, Restore, RestoredAs, RestoredMessage};
pub use batch::{
    BATCH_SIZE_MAX, ByteLimit, MESSAGE_OVERHEAD_BYTES, RECEIVE_BYTES, SQS_BATCH_SIZE, batch_weight,
};
pub use codec::DecodeError;
pub use command::head::{
    Commands, HoldHead, decode_head, encode_dated_head, encode_head, encode_head_with_level,
    encode_hold_head, encode_step_head, is_dated_head,
};
pub use command::{
    ChosenMessage, Command, CommandRef, LATEST_LOG_TIME, Operation, VisibilityChange,
};
pub use descriptor::{
    DeduplicationScope, Descriptor, MoveOrder, Paused, QueueKind, QueueState, Redrive,
};
pub use extensions::{ExtensionTag, Extensions};
pub use format::{Feature, FormatLevel};
pub use handle::{HandleKey, HandleSealer, InvalidHandle, ReceiptHandle};
pub use handover::query::{HandoverQuery, Remainders};
pub use handover::remainder::{GroupFilter, Remainder};
pub use handover::{FormerSpread, Generation};
pub use held_time::{HeldOutage, HeldTime, STEP_MS_MAX, shortest_outage_ms};
pub use ids::{MessageId, MoveTaskId, Name, PartitionId, QueueId, RequestId, SubscriptionId, mix};
pub use length_limit::{LengthBound, LengthLimit};
pub use limits::{DeliveryLimits, LIMITED_GROUPS_MAX, Limit, Rate};
pub use message_groups::{
    MESSAGE_GROUP_SLOTS, message_group_partition, message_group_slot, queue_score,
};
pub use messages::live_run::LiveRun;
pub use options::{
    Backoff, Debounce, MessageOptions, OnExpiry, Priority, QueueOptions, SHORT_DELAY_MAX_MS,
};
pub use outbox::backlog_limit::{SKIPPED_COPIES, is_skipped};
pub use outbox::commands::{
    Deliver, Destination, Failure, Overflow, Publish, Purpose, Redirect, Report, Route, Split,
    Subscriber, Target,
};
pub use outbox::emit::{Emission, Emit, EmitError, EmitRoute};
pub use outbox::flows::Flow;
pub use outbox::forwarded::{Forwarded, Past, QUEUE_MESSAGE};
pub use outbox::split_marks::SplitMarks;
pub use outbox::statistics::{DeliveryCounts, StatisticsPage, SubscriptionStatus};
pub use outbox::{Item, Outboxes};
pub use partition::Partition;
pub use partition::timers::{DueTimers, DueTransfer};
pub use partition::unreadable::BodyUse;
pub use partition::waiting_copies::WaitingCopies;
pub use replay::{ReplayItem, ReplayOrder, ReplayPage, ReplayProgress, ReplayState, ReplayStep};
pub use reply::{
    ChangeVisibilityError, DeadLetterMove, DeleteError, Deletion, Delivery, Effects, ExpiryReason,
    MoveObstacle, Origin, Outcome, Processing, Reply, SendError, Sent,
};
pub use send_message::SendMessage;
pub use slice::backlogs::GroupBacklog;
pub use slice::counts::{Counts, QuietCounts};
pub use slice::peek::{BlockedGroup, Look, PeekFilter, PeekPage, Peeked, Place, WaitsFor};
pub use timer::{
    AfterTick, PutTimer, PutTimers, RestoredTimes, Tick, TickGuard, Timer, TimerCondition,
    TimerError, TimerPage, TimerQuery,
};
pub use turn::{LimitUsage, TURN_MS, TurnCommand, TurnStatus};
