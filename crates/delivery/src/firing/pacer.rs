//! Spreads a tenant's ticks evenly over time while another tenant is active.
//!
//! Nothing else limits a burst: no request waits for a tick, and all partitions begin at the same moment. Turns order the
//! work of one node, but would still let it saturate every replica.

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// The most ticks in a batch at the smallest share, which other tenants' commands may have to wait for.
pub(super) const PACED_BATCH_MAX: usize = 32;

/// The ticks per second, runtime thread and unit of weight, at the smallest share.
const TICKS_PER_THREAD: u32 = 1_000;

/// The pace of one tenant on this node.
pub(super) struct Pacer {
    next_batch_at: Mutex<Instant>,
}

impl Default for Pacer {
    fn default() -> Self {
        Self {
            next_batch_at: Mutex::new(Instant::now()),
        }
    }
}

impl Pacer {
    /// Waits until a batch of so many ticks may begin. Batches begin in the order of their calls.
    /// `speed` is the tenant's weight times its share. Returns whether the batch had to wait.
    pub async fn wait(&self, ticks: usize, speed: f64) -> bool {
        let threads = Handle::current().metrics().num_workers() as u32;
        let length = Duration::from_secs(ticks as u64) / (TICKS_PER_THREAD * threads);
        let begin_at = {
            let mut next_batch_at = self.next_batch_at.lock().await;
            let begin_at = Instant::now().max(*next_batch_at);
            *next_batch_at = begin_at + length.div_f64(speed);
            begin_at
        };
        let has_to_wait = begin_at > Instant::now();
        sleep_until(begin_at).await;
        has_to_wait
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn simultaneous_batches_are_spread_by_size_and_weight_even_after_idle_time() {
        let pacer = &Pacer::default();
        tokio::time::sleep(Duration::from_secs(60)).await;

        let start = Instant::now();
        let batches =
            [(32, 1.0), (2, 1.0), (32, 4.0), (1, 1.0)].map(|(ticks, weight)| async move {
                pacer.wait(ticks, weight).await;
                start.elapsed().as_millis()
            });

        assert_eq!(join_all(batches).await, [0, 32, 34, 42]);
    }
}
