//! The tenants that take part in a replay, and what their state means for it.

use std::sync::Arc;

use crate::{HistoryPage, RunningReplay};
use hikyaku_cluster::Node;
use hikyaku_metadata::{QueueRecord, TenantId, TenantState};
use hikyaku_sqs::arn::QueueArn;

/// How long another tenant's replay may keep an archive beyond its retention period, in seconds. The archive's owner is
/// charged meanwhile.
const OVERDUE_SECONDS_MAX: u64 = 24 * 3_600;

/// See the module. They differ only for the subscription to another tenant's topic.
pub(super) struct Parties {
    /// The queue or topic with the history.
    pub source: Arc<QueueRecord>,
    /// The tenant that ordered the replay.
    pub requester: TenantId,
    /// The owner of the queue that gets the copies.
    recipient: TenantId,
}

impl Parties {
    /// As of this node's catalogue; `None` if that lacks the source.
    pub fn of(node: &Node, replay: RunningReplay) -> Option<Self> {
        let source = node.catalogue().get(replay.source)?;
        let subscription = node.catalogue().subscription(replay.id);
        let requester = subscription
            .as_ref()
            .map_or(source.tenant, |record| record.owner);
        let queue = subscription.and_then(|record| QueueArn::try_parse(record.endpoint.as_str()));
        let recipient = queue.and_then(|arn| TenantId::parse(arn.account.as_str()).ok());
        Some(Self {
            source,
            requester,
            recipient: recipient.unwrap_or(requester),
        })
    }

    /// Whether one of them is suspended.
    pub fn has_suspended(&self, node: &Node) -> bool {
        let tenants = [self.source.tenant, self.requester, self.recipient].into_iter();
        let mut records = tenants.filter_map(|tenant| node.catalogue().tenant(tenant));
        records.any(|record| record.state == TenantState::Suspended)
    }

    /// Whether the replay of another tenant has to end, so that the archive can age out.
    pub fn is_overdue(&self, page: &HistoryPage) -> bool {
        let is_foreign = [self.requester, self.recipient] != [self.source.tenant; 2];
        let retention = self.source.options().history_seconds.map(u64::from);
        let age_max_ms =
            retention.map(|seconds| (seconds + seconds.min(OVERDUE_SECONDS_MAX)) * 1_000);
        let ends = page.oldest_ms.zip(age_max_ms);
        is_foreign
            && ends.is_some_and(|(oldest_ms, age_max_ms)| page.now_ms > oldest_ms + age_max_ms)
    }
}
