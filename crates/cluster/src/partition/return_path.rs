//! Returns unread deliveries to the leader's task that handed them out.

use std::sync::Arc;

use hikyaku_queue::{Command, Delivery, Operation, QueueId, RequestId, VisibilityChange};
use tokio::sync::mpsc;

use super::call::{Call, own_call};
use super::unconfirmed_deliveries::ReturnPath;
use crate::clock::LogClock;
use crate::ports::Entropy;

/// How long a return may be under way, in log time.
const RETURN_BUDGET_MS: u64 = 20_000;

/// Sends a return into the task's channel.
pub struct ToLeader {
    /// Weak, so that deliveries do not keep the channel of a stopped task open.
    pub calls: mpsc::WeakSender<Call>,
    pub clock: Arc<LogClock>,
    pub entropy: Arc<dyn Entropy>,
}

impl ReturnPath for ToLeader {
    fn return_unread(&self, receive: RequestId, deliveries: &[Delivery]) {
        let Some(first) = deliveries.first() else {
            return;
        };
        let names = deliveries
            .iter()
            .map(|delivery| (delivery.name, delivery.receipt.receive_number));
        let operation = Operation::ReturnUnread {
            receive,
            deliveries: names.collect(),
        };
        self.send(first.receipt.queue, operation);
    }

    fn hide(&self, changes: Vec<VisibilityChange>) {
        if let Some(queue) = changes.first().map(|change| change.handle.queue) {
            self.send(queue, Operation::ChangeVisibility { changes });
        }
    }
}

impl ToLeader {
    fn send(&self, queue: QueueId, operation: Operation) {
        let (Some(now_ms), Some(calls)) = (self.clock.now_ms(), self.calls.upgrade()) else {
            return;
        };
        let command = Command {
            request_id: RequestId(self.entropy.draw_u128()),
            not_after: now_ms + RETURN_BUDGET_MS,
            queue,
            descriptor_version: 0,
            operation,
        };
        if calls.try_send(own_call(command)).is_err() {
            tracing::debug!("failed to requeue undelivered messages");
        }
    }
}
