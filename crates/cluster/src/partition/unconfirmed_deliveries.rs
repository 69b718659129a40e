//! Deliveries that their client has not confirmed yet.
//!
//! Wherever they are dropped before the client's side has them (in a channel, in a cancelled future, while
//! their bodies are read), they return to their queue, uncounted. If that fails, the messages return after
//! their visibility timeout.

use std::sync::Arc;

use hikyaku_queue::{Delivery, RequestId, VisibilityChange};

use super::pending_deliveries::DeliveryGuard;
use super::unreadable::Withheld;

/// Takes back deliveries that their client has not seen.
pub trait ReturnPath: Send + Sync {
    /// Makes the deliveries receivable again, uncounted. Never waits, and may fail silently.
    fn return_unread(&self, receive: RequestId, deliveries: &[Delivery]);

    /// Repeats a return through whichever node leads. Never waits.
    fn return_through_router(&self, receive: RequestId, deliveries: &[Delivery]);

    /// Sets timeouts that outlast the return of their deliveries. Never waits, and may fail silently.
    fn hide(&self, changes: Vec<VisibilityChange>);
}

/// The deliveries of one receive. Dropped, they return to their queue.
pub struct UnconfirmedDeliveries {
    receive: RequestId,
    deliveries: Vec<Delivery>,
    return_path: Arc<dyn ReturnPath>,
    guard: DeliveryGuard,
}

impl UnconfirmedDeliveries {
    /// What `receive` handed out.
    pub(super) fn new(
        receive: RequestId,
        deliveries: Vec<Delivery>,
        return_path: Arc<dyn ReturnPath>,
        guard: DeliveryGuard,
    ) -> Self {
        Self {
            receive,
            deliveries,
            return_path,
            guard,
        }
    }

    /// The deliveries.
    pub fn deliveries(&self) -> &[Delivery] {
        &self.deliveries
    }

    /// The client's side has the first `count` of them, except those that are withheld. The later ones found no memory.
    pub(super) fn confirm(mut self, count: usize, withheld: Withheld) {
        if count < self.deliveries.len() {
            self.guard.report_lack_of_memory();
        }
        self.return_path.hide(withheld.hidden);
        let without_memory = self.deliveries.split_off(count);
        self.deliveries
            .retain(|delivery| withheld.returned.contains(&delivery.name));
        self.deliveries.extend(without_memory);
        // The caller's guard will not return these, and this node may lose its leadership first.
        self.return_path
            .return_through_router(self.receive, &self.deliveries);
    }
}

impl Drop for UnconfirmedDeliveries {
    fn drop(&mut self) {
        if !self.deliveries.is_empty() {
            tracing::trace!(target: "rare_path", "unread_deliveries_returned");
            self.return_path
                .return_unread(self.receive, &self.deliveries);
        }
    }
}
