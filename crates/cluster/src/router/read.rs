//! Retries of reads from a partition's leader.

use hikyaku_queue::PartitionId;
use tokio::time::Instant;

use super::{BACKOFF, CallError, Router, wait_for_change};

impl Router {
    /// Repeats an attempt until it returns a value, or the router's time is over.
    pub(super) async fn retry_read<T, F: Future<Output = Option<T>>>(
        &self,
        partition: PartitionId,
        attempt: impl Fn() -> F,
    ) -> Result<T, CallError> {
        let unavailable = CallError::Unavailable { no_effect: true };
        let route = self.route(partition).ok_or(unavailable)?;
        let deadline = Instant::now() + self.budget;
        let mut backoff = BACKOFF;
        loop {
            if let Some(leader) = route.leader().node
                && let Some(Some(value)) = route.unless_replaced(leader, Box::pin(attempt())).await
            {
                return Ok(value);
            }
            let pause = backoff.next_pause();
            if Instant::now() + pause >= deadline {
                return Err(unavailable);
            }
            wait_for_change(route, pause).await;
        }
    }
}
