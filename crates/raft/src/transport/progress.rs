//! Deadlines that count from the last progress of a connection.

use std::pin::pin;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_tasks::Mutex;
use tokio::time::Instant;

/// When a connection last made progress. Clones share the time.
#[derive(Clone, Default)]
pub struct Progress(Arc<Mutex<Option<Instant>>>);

impl Progress {
    pub fn record(&self, now: Instant) {
        *self.lock() = Some(now);
    }

    /// Waits for `work`. Returns `None` once `timeout` has passed both since `began` and since the last progress.
    pub async fn unless_stalled<T>(
        &self,
        began: Instant,
        timeout: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = pin!(work);
        let mut since = began;
        loop {
            if let Ok(done) = tokio::time::timeout_at(since + timeout, &mut work).await {
                return Some(done);
            }
            since = self.lock().filter(|at| *at > since)?;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock()
    }
}
