//! Lets a pusher receive messages while all its requests are in progress, so that a fast endpoint need not wait for commits.
//!
//! A prefetched message holds a slot of its tenant's budget. It stays invisible for as long as it waits.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use hikyaku_cluster::Received;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

use super::{Pusher, REQUESTS_MAX, VISIBILITY_TIMEOUT_MS};

/// The most messages that a pusher holds for each of its concurrent requests.
const PREFETCH_FACTOR_MAX: usize = 4;

/// How often a waiting message gets a new visibility timeout. The rest of that timeout suffices for its attempt.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

impl Pusher {
    /// How many messages a pusher with a backlog may hold, including those of its requests in progress.
    pub(super) fn backlog_permits_max(&self) -> usize {
        if !self.is_fast.load(Ordering::Relaxed) || self.rate().is_some() {
            return REQUESTS_MAX;
        }
        let tenant = self.buffer.tenant;
        REQUESTS_MAX * self.node.cap_by_share(tenant, PREFETCH_FACTOR_MAX)
    }

    /// Waits until the endpoint may get another request; `None` if the tenant was suspended during the wait.
    pub(super) async fn wait_for_endpoint(
        &self,
        message: &Received,
    ) -> Option<SemaphorePermit<'_>> {
        if let Ok(request) = self.free_requests.try_acquire() {
            return Some(request);
        }
        let renewal = [(message.receipt_handle.as_str(), VISIBILITY_TIMEOUT_MS)];
        let mut acquiring = pin!(self.free_requests.acquire());
        loop {
            if let Ok(request) = timeout(RENEWAL_INTERVAL, acquiring.as_mut()).await {
                return request.ok().filter(|_| self.is_active());
            }
            // If the renewals keep failing, the endpoint may get the message twice.
            drop(self.node.change_visibility(&self.buffer, &renewal).await);
        }
    }
}
