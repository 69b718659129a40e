//! The statistics of one queue.

use std::collections::BTreeSet;

use crate::shapes::shapes;

shapes! {
    /// A queue with its message counts.
    ///
    /// The CLI also builds it from the attributes of any SQS endpoint. Fields that SQS or older releases do not report are
    /// optional, and omitted from the JSON. The schema requires those that a node always sends.
    #[derive(PartialEq)]
    #[serde(default)]
    response QueueStats {
        /// The queue's name.
        #[schema(required)]
        name: String,
        /// Whether it is a FIFO queue.
        #[schema(required)]
        fifo: bool,
        /// Messages that are neither in flight nor delayed.
        #[schema(required)]
        visible: u64,
        /// The visible messages that a cap or rate holds.
        held: Option<u64>,
        /// Messages that were received and not yet deleted.
        #[schema(required)]
        in_flight: u64,
        /// Messages whose delay has not expired.
        #[schema(required)]
        delayed: u64,
        /// The age of the oldest message.
        #[schema(required, nullable = false)]
        oldest_seconds: Option<f64>,
        /// Stored bytes of bodies and attributes.
        #[schema(required, nullable = false)]
        bytes: Option<u64>,
        /// How much of `Hikyaku.MaxMessages` or `Hikyaku.MaxBytes` its fullest partition uses. Absent without a limit.
        limit_used_percent: Option<u64>,
        /// The send rate, averaged over a few seconds.
        #[schema(required, nullable = false)]
        sent_per_second: Option<f64>,
        /// The delete rate, averaged over a few seconds.
        #[schema(required, nullable = false)]
        deleted_per_second: Option<f64>,
        /// Whether messages wait, and in the last few seconds more were sent or came as dead letters than were deleted or
        /// dead-lettered. Redrives, moves and expiry are not counted.
        #[schema(required, nullable = false)]
        growing: Option<bool>,
        /// The name of its dead-letter queue; `null` if it has none.
        dead_letter_queue: std::option::Option<String>,
        /// Whether delivery from the whole queue is paused.
        #[schema(required, nullable = false)]
        paused: Option<bool>,
        /// The message groups whose delivery is paused.
        #[schema(required, nullable = false)]
        paused_message_groups: Option<BTreeSet<String>>,
        /// The id of a backup, while the queue's restore from it is unfinished.
        restoring_from: Option<String>,
        /// The number of partitions that it uses.
        #[schema(required, nullable = false)]
        partitions: Option<usize>,
        /// The changes of a FIFO queue's partitions that are in progress, oldest first. Absent if there is none.
        handovers: Option<Vec<Handover>>,
        /// Why a FIFO queue cannot widen, for people. Absent if it can, or if its owner has not asked for more than one partition.
        keeps_width: Option<String>,
        /// Whether its new messages are encrypted at rest.
        encrypted: Option<bool>,
        /// Whether it may have messages that were stored without encryption, also as dead letters of other queues.
        may_have_plaintext: Option<bool>,
    }

    /// A change of a FIFO queue's partitions that is in progress.
    #[derive(PartialEq)]
    response Handover {
        /// The number of partitions before the change.
        from_partitions: usize,
        /// The number after it.
        to_partitions: usize,
        /// The moved message groups that still have messages in their former partitions. Absent while they are not counted.
        message_groups: Option<u64>,
        /// What the change waits for, for people.
        waits_for: String,
    }
}

impl QueueStats {
    /// The number of messages in any state.
    pub fn messages(&self) -> u64 {
        self.visible + self.in_flight + self.delayed
    }
}
