//! Messages of a queue, for the gateway: send, receive, delete, change visibility, count.

mod empty_receive;
mod long_poll;
mod partition_receive;
mod pending_receive;
mod prefetch;
mod receipt_handles;
mod receive;
mod receive_attempts;
mod send;
mod send_fifo;

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{
    Counts, Feature, MessageId, MessageOptions, Name, Operation, PartitionId, Reply, SendError,
};

use crate::consumer::Consumer;
use crate::limits::body_memory::BodyPermit;
use crate::node::Node;
use crate::receive_guard::ReceiveGuard;
use crate::router::{CallError, PartReply, Request};

pub use prefetch::Prefetched;

/// A message to send.
#[derive(Clone, Debug)]
pub struct Outgoing {
    /// The id that the client is told, unless the message is a duplicate.
    pub id: MessageId,
    /// The stored bytes: body, attributes and all else that a receive returns, optionally after a [`Node::digest_prefix`].
    pub body: Bytes,
    /// The size that counts for the owner's storage quota: body and attributes, as SQS measures a message.
    pub size_bytes: u32,
    /// Overrides the queue's delay, in milliseconds.
    pub delay_ms: Option<u64>,
    /// `MessageGroupId`.
    pub message_group: Option<String>,
    /// `MessageDeduplicationId`, or the content's hash.
    pub deduplication_id: Option<String>,
    /// Its priority and time to live.
    pub options: MessageOptions,
}

/// Why a message was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendFailure {
    /// The partition refused the message.
    #[error(transparent)]
    Refused(#[from] SendError),
    /// The partition did not answer.
    #[error(transparent)]
    Call(CallError),
}

/// The parameters of a receive.
#[derive(Clone, Debug)]
pub struct ReceiveRequest {
    /// The most messages: one to the queue's batch size.
    pub max: u16,
    /// Overrides the queue's visibility timeout, in milliseconds.
    pub visibility_timeout_ms: Option<u64>,
    /// `ReceiveRequestAttemptId`.
    pub attempt_id: Option<String>,
    /// How long to wait for a message.
    pub wait: Duration,
    /// The client, for operators.
    pub consumer: Option<Consumer>,
}

/// A received message.
#[derive(Clone, Debug)]
pub struct Received {
    /// The sealed receipt handle.
    pub receipt_handle: String,
    /// The bytes of [`Outgoing::body`], without a digest prefix.
    pub body: Bytes,
    /// The digest that was given to [`Node::digest_prefix`], if it was stored.
    pub digest: Option<[u8; 16]>,
    /// The memory that the body takes. To be kept until the client has the body.
    pub permit: BodyPermit,
    /// The time of day of the send, in milliseconds since the epoch.
    pub sent_at_ms: u64,
    /// How often it was received, this time included.
    pub receive_count: u32,
    /// The time of day of the first receive, in milliseconds since the epoch.
    pub first_received_at_ms: u64,
    /// `SequenceNumber`, on FIFO queues.
    pub sequence: Option<u128>,
    /// For a dead letter: the name of its source queue.
    pub dead_letter_source: Option<String>,
    /// Whether it is a dead letter because its time to live had ended.
    pub is_expired: bool,
    /// The latest redrive of the message. A redriven message has a new id.
    pub redriven: Option<Redriven>,
}

/// Received messages that return to their queue, uncounted, unless their guards are confirmed.
#[derive(Debug, Default)]
pub struct GuardedMessages {
    /// The messages.
    pub messages: Vec<Received>,
    /// One for each partition that the messages came from.
    pub guards: Vec<ReceiveGuard>,
}

impl GuardedMessages {
    /// Confirms all guards, for a consumer in this process.
    pub fn confirm(self) -> Vec<Received> {
        self.guards.into_iter().for_each(ReceiveGuard::confirm);
        self.messages
    }
}

/// A redrive of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Redriven {
    pub(super) partition: PartitionId,
    pub(super) name: Name,
}

impl Redriven {
    /// The new id of a message that was sent with the id `sent`.
    #[must_use]
    pub fn id(self, sent: MessageId) -> MessageId {
        sent.redriven(self.partition, self.name)
    }
}

/// Why a receive failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiveError {
    /// The partition did not answer.
    #[error(transparent)]
    Call(#[from] CallError),
    /// A standard queue has as many messages in flight as it may.
    #[error("too many messages are in flight")]
    OverInFlightLimit,
    /// A message of the receive attempt was deleted meanwhile, or given another visibility timeout.
    #[error("the receive attempt cannot be repeated")]
    AttemptSpent,
}

/// Why a receipt handle could not be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandleError<E: std::error::Error> {
    /// It is not a handle of this queue.
    #[error("the receipt handle is not valid")]
    Invalid,
    /// The partition refused the operation.
    #[error(transparent)]
    Refused(E),
    /// The partition did not answer.
    #[error(transparent)]
    Call(CallError),
}

impl Node {
    /// Runs the command of a batch for one partition. If the batch is split over partitions, other batches may share the command.
    async fn call_for_batch(
        &self,
        request: Request,
        is_split: bool,
    ) -> Result<PartReply, CallError> {
        if is_split && self.catalogue().formats().supports(Feature::LargeBatches) {
            // Boxed, because it would enlarge the future of every send and delete.
            return Box::pin(self.view().router.call_with_others(request)).await;
        }
        let reply = self.router().call(&request).await?.reply;
        Ok(PartReply::of(reply, request))
    }

    /// Counts a queue's messages over its partitions.
    pub async fn counts(&self, queue: &QueueRecord) -> Result<Counts, CallError> {
        let partitions = queue.descriptor.visited();
        let counts = partitions.map(|at| self.router().counts(at, queue.descriptor.id));
        let mut total = Counts::default();
        for counts in try_join_all(counts).await? {
            total.add(counts);
        }
        total.share_limits(&queue.descriptor);
        Ok(total)
    }

    /// A command for a queue, under the version of its descriptor.
    pub fn request(
        &self,
        queue: &QueueRecord,
        partition: PartitionId,
        operation: Operation,
    ) -> Request {
        Request {
            descriptor_version: queue.descriptor.version,
            ..Request::new(partition, queue.descriptor.id, operation)
        }
    }
}

/// The error of a node that does not know its cluster yet.
const UNFOUNDED: CallError = CallError::Unavailable { no_effect: true };

/// Logs a reply that does not fit its command, and returns the error for the caller.
pub fn unexpected(reply: &Reply) -> CallError {
    tracing::error!(?reply, "unexpected reply from a partition");
    CallError::Unavailable { no_effect: false }
}
