//! What an operation needs to know of its command and of the entry that carries it.

use crate::applied::Applied;
use crate::format::FormatLevel;
use crate::handle::ReceiptHandle;
use crate::ids::{PackedName, PartitionId, QueueId, RequestId};
use crate::messages::scheduled::Moment;

/// Where and when a command is applied.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Context {
    pub partition: PartitionId,
    /// The partition's epoch of sequence numbers.
    pub epoch: u8,
    pub queue: QueueId,
    pub request: RequestId,
    pub applied: Applied,
    /// The entry's log time and time of day.
    pub moment: Moment,
    /// Ordinal of the command's first message.
    pub first_ordinal: u32,
    pub level: FormatLevel,
    /// Whether the entry follows lost ones, so that the slice may still hold messages that were deleted.
    pub is_after_loss: bool,
}

impl Context {
    /// The name in a handle, if this slice issued the handle.
    pub fn name(&self, handle: &ReceiptHandle) -> Option<PackedName> {
        let ours = handle.partition == self.partition && handle.queue == self.queue;
        if ours {
            PackedName::from_name(handle.name)
        } else {
            None
        }
    }
}
