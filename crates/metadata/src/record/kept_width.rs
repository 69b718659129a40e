//! Why a FIFO queue keeps its number of partitions.

use hikyaku_queue::DeduplicationScope;

use crate::coded::variants;
use crate::record::queue::QueueRecord;

/// The most handovers in progress before a further change has to wait. Narrowing for the scope `queue` never waits.
pub const HANDOVERS_MAX: usize = 7;

/// See the module. Only a change to the scope `queue` overrides it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeptWidth {
    /// Ids are compared across message groups.
    #[error("its DeduplicationScope is queue, which needs one partition")]
    QueueScope,
    /// Token buckets and occupied slots would stay behind.
    #[error("it has a cap or a rate, whose state cannot move to another partition")]
    Limits,
    /// A replay reads all partitions at once.
    #[error("it has a history, which would lose the order of each message group")]
    History,
    /// A restore repeats a message only to the same partition.
    #[error("it is being restored")]
    Restoring,
    /// It has [`HANDOVERS_MAX`] handovers.
    #[error("{HANDOVERS_MAX} earlier changes are still in progress")]
    Handovers,
    /// A former partition would keep its messages, while the added partitions got shares of their own.
    #[error("it has a limit on its messages or bytes, which is divided among its partitions")]
    LengthLimit,
}

impl QueueRecord {
    /// Why this FIFO queue cannot change its spread now.
    pub fn kept_width(&self) -> Option<KeptWidth> {
        let options = self.options();
        if self.settings.deduplication_scope == DeduplicationScope::Queue {
            Some(KeptWidth::QueueScope)
        } else if options.limits.is_any() {
            Some(KeptWidth::Limits)
        } else if options.history_seconds.is_some() {
            Some(KeptWidth::History)
        } else if options.length.is_any() {
            Some(KeptWidth::LengthLimit)
        } else if self.is_restoring() {
            Some(KeptWidth::Restoring)
        } else {
            let handovers = self.descriptor.former_spreads().len();
            (handovers >= HANDOVERS_MAX).then_some(KeptWidth::Handovers)
        }
    }
}

variants!(KeptWidth, "reason for a kept width", {
    1 => QueueScope,
    2 => Limits,
    3 => History,
    4 => Restoring,
    5 => Handovers,
    6 => LengthLimit,
});
