//! The requests for the delivery turn that a partition's leader has in progress.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use hikyaku_queue::QueueId;

/// The requests of one partition.
#[derive(Default)]
pub(super) struct TurnAsks {
    pub in_progress: FuturesUnordered<BoxFuture<'static, QueueId>>,
    /// For each of their queues, whether another request is to follow.
    pub repeats: BTreeMap<QueueId, bool>,
    pub housekeepings: u64,
}
