//! Returns unread deliveries to the leader's task that handed them out.

use std::sync::Arc;

use hikyaku_queue::{Command, Delivery, Operation, RequestId};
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
        let (Some(first), Some(now_ms), Some(calls)) = (
            deliveries.first(),
            self.clock.now_ms(),
            self.calls.upgrade(),
        ) else {
            return;
        };
        let names = deliveries
            .iter()
            .map(|delivery| (delivery.name, delivery.receipt.receive_number));
        let command = Command {
            request_id: RequestId(self.entropy.draw_u128()),
            not_after: now_ms + RETURN_BUDGET_MS,
            queue: first.receipt.queue,
            descriptor_version: 0,
            operation: Operation::ReturnUnread {
                receive,
                deliveries: names.collect(),
            },
        };
        if calls.try_send(own_call(command)).is_err() {
            tracing::debug!("failed to requeue undelivered messages");
        }
    }
}
