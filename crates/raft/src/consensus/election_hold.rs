//! Keeps a new election from interrupting one that is waiting for disks or slow links.
//!
//! A replica neither requests nor grants pre-votes while it flushes a vote, and for as long again afterwards, since the
//! other voters' disks are probably as slow. The hold scales with the flush, so it costs a fast disk nothing.
//!
//! Two replicas whose pre-votes cross would both become candidates and split the vote. So the one with the higher id yields.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_tasks::Mutex;
use tokio::time::Instant;

use crate::config::FLUSH_TIMEOUT;

/// The longest hold after a flush: a single long stall says little about other disks.
const AFTER_FLUSH_MAX: Duration = Duration::from_secs(4);

/// Until when one replica stays out of new elections. Clones share it.
#[derive(Clone, Default)]
pub struct ElectionHold {
    until: Arc<Mutex<Option<Instant>>>,
    /// How often the replica has yielded.
    yields: Arc<AtomicU64>,
}

impl ElectionHold {
    /// Awaits the flush of a vote under the hold.
    pub async fn during<T>(&self, flush: impl Future<Output = T>) -> T {
        let started = Instant::now();
        *self.lock() = Some(started + FLUSH_TIMEOUT);
        let result = flush.await;
        *self.lock() = Some(Instant::now() + started.elapsed().min(AFTER_FLUSH_MAX));
        result
    }

    /// Whether pre-votes are suspended.
    pub fn is_active(&self) -> bool {
        self.lock().is_some_and(|until| Instant::now() < until)
    }

    /// Abandons the pre-votes that the replica has requested so far.
    pub fn yield_to_rival(&self) {
        self.yields.fetch_add(1, Ordering::Relaxed);
    }

    /// Requests a pre-vote. Returns `None` if they are suspended, or if the replica yields before the response.
    pub async fn pre_vote<T>(&self, request: impl Future<Output = T>) -> Option<T> {
        if self.is_active() {
            return None;
        }
        let before = self.yields.load(Ordering::Relaxed);
        let response = request.await;
        (self.yields.load(Ordering::Relaxed) == before).then_some(response)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.until.lock()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_hold_scales_with_the_flush_up_to_a_limit() {
        for (flush_ms, hold_ms) in [(5, 5), (2_000, 2_000), (60_000, 4_000)] {
            let hold = ElectionHold::default();
            assert!(!hold.is_active());
            let flush = async {
                assert!(hold.is_active());
                sleep(Duration::from_millis(flush_ms)).await;
            };
            hold.during(flush).await;
            sleep(Duration::from_millis(hold_ms - 2)).await;
            assert!(hold.is_active());
            sleep(Duration::from_millis(4)).await;
            assert!(!hold.is_active());
        }
    }
}
