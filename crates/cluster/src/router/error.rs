//! Why a command has no result.

/// A command that got no response, or was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// No leader responded before the deadline. The command may have had its effect, unless `no_effect` is
    /// set.
    #[error("timed out waiting for the partition leader")]
    Unavailable {
        /// Whether certainly no attempt had an effect.
        no_effect: bool,
    },
    /// The partition has more to do than it can. Try again later. No effect.
    #[error("the partition is overloaded")]
    Overloaded,
    /// There is no space for new messages, or for the records of further received messages. Try again later. No effect.
    #[error("the disk is full")]
    DiskFull,
    /// The tenant has used its share of the memory for queue state. Try again later. No effect.
    #[error("the tenant's share of limits.memory_bytes is exhausted")]
    MemoryFull,
    /// There is no memory for the response of a receive. Its messages stay in their queue, or return to it uncounted.
    #[error("not enough memory for a message of {bytes} bytes")]
    NoRoom {
        /// What the message needs.
        bytes: usize,
    },
    /// A restore is adding the queue's messages. Try again later. No effect.
    #[error("the queue or topic is being restored from a backup")]
    Restoring,
    /// An encryption key is missing, or its service is unreachable. Try again later. No effect: the messages of a receive
    /// returned to their queue, uncounted.
    #[error("an encryption key is unavailable")]
    KeyUnavailable,
    /// The queue was deleted.
    #[error("the queue was deleted")]
    QueueGone,
}
