//! Returns unread deliveries to the leader's task that handed them out.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_queue::{Command, Delivery, Name, Operation, QueueId, RequestId, VisibilityChange};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::call::{Call, own_call};
use super::unconfirmed_deliveries::ReturnPath;
use crate::clock::LogClock;
use crate::metadata::cluster_view::ClusterView;
use crate::receive_guard::UnreadReceive;

/// How long a return may be under way.
const RETURN_BUDGET_MS: u64 = 20_000;

/// Sends a return into the task's channel.
pub struct ToLeader {
    /// Weak, so that deliveries do not keep the channel of a stopped task open.
    pub calls: mpsc::WeakSender<Call>,
    pub clock: Arc<LogClock>,
    pub view: Arc<ClusterView>,
}

impl ReturnPath for ToLeader {
    fn return_unread(&self, receive: RequestId, deliveries: &[Delivery]) {
        let Some(first) = deliveries.first() else {
            return;
        };
        let operation = Operation::undo(self.view.catalogue.formats(), receive, names(deliveries));
        if !self.send(first.receipt.queue, operation) {
            self.return_through_router(receive, deliveries);
        }
    }

    fn return_through_router(&self, receive: RequestId, deliveries: &[Delivery]) {
        let Some(first) = deliveries.first() else {
            return;
        };
        self.view.router.unread.add(UnreadReceive {
            partition: first.receipt.partition,
            queue: first.receipt.queue,
            receive,
            deliveries: names(deliveries),
            level: self.view.catalogue.formats(),
            returnable_until: Instant::now() + Duration::from_millis(RETURN_BUDGET_MS),
        });
    }

    fn hide(&self, changes: Vec<VisibilityChange>) {
        if let Some(queue) = changes.first().map(|change| change.handle.queue)
            && !self.send(queue, Operation::ChangeVisibility { changes })
        {
            tracing::debug!(queue = queue.0, "failed to hide unreadable messages");
        }
    }
}

impl ToLeader {
    /// Returns whether the channel has accepted the command.
    fn send(&self, queue: QueueId, operation: Operation) -> bool {
        let (Some(now_ms), Some(calls)) = (self.clock.now_ms(), self.calls.upgrade()) else {
            return false;
        };
        let command = Command {
            request_id: RequestId(self.view.entropy.draw_u128()),
            not_after: now_ms + RETURN_BUDGET_MS,
            queue,
            descriptor_version: 0,
            operation,
        };
        calls.try_send(own_call(command)).is_ok()
    }
}

fn names(deliveries: &[Delivery]) -> Vec<(Name, u32)> {
    deliveries
        .iter()
        .map(|delivery| (delivery.name, delivery.receipt.receive_number))
        .collect()
}
