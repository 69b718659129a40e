//! A command as callers give it to the router.

use std::time::Duration;

use bytes::Bytes;
use hikyaku_queue::{Operation, PartitionId, QueueId};

use crate::consumer::Consumer;
use crate::limits::response_room::ResponseRoom;

/// A command to a partition.
pub struct Request {
    /// The partition.
    pub partition: PartitionId,
    /// The queue.
    pub queue: QueueId,
    /// The version of the queue's descriptor that the caller knows.
    pub descriptor_version: u64,
    /// The operation.
    pub operation: Operation,
    /// One per message of a send.
    pub bodies: Vec<Bytes>,
    /// How long a receive may wait for a message.
    pub wait: Duration,
    /// The memory for the messages of a receive.
    pub room: ResponseRoom,
    /// The client of a receive, for operators.
    pub consumer: Option<Consumer>,
    /// Whether it is a release or a forced move.
    pub forced: bool,
}

impl Request {
    /// A command without bodies, for any version of the queue's descriptor.
    pub fn new(partition: PartitionId, queue: QueueId, operation: Operation) -> Self {
        Self {
            partition,
            queue,
            descriptor_version: 0,
            operation,
            bodies: Vec::new(),
            wait: Duration::ZERO,
            room: ResponseRoom::default(),
            consumer: None,
            forced: false,
        }
    }

    /// A receive that takes no message, and returns when the partition has one or `wait` is over.
    pub(crate) fn probe(partition: PartitionId, queue: QueueId, wait: Duration) -> Self {
        let operation = Operation::Receive {
            max: 0,
            visibility_timeout_ms: None,
            attempt_id: None,
            limit: None,
        };
        Self {
            wait,
            ..Self::new(partition, queue, operation)
        }
    }
}
