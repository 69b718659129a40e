//! The controller's commands to partitions, which may outlast one round of its duties.
//!
//! A partition without a leader must not hold up the others, so a round waits only briefly. On a slow disk no command
//! finishes that soon, so the next round resumes the call instead of starting over.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_queue::{PartitionId, QueueId, Reply};
use hikyaku_tasks::Mutex;
use tokio::time::{Instant, timeout};

use crate::router::{CallError, Request, Router};

/// How long one call may delay a round.
const WAIT_PER_ROUND: Duration = Duration::from_secs(1);

/// A call that no round has resumed for this long is no longer needed.
const ABANDONED_AFTER: Duration = Duration::from_secs(60);

/// Partition, queue and descriptor version.
type Key = (PartitionId, QueueId, u64);
type Call = BoxFuture<'static, Result<Reply, CallError>>;

/// Unfinished calls of one operation, and when each was suspended.
#[derive(Default)]
pub struct PendingCalls(Mutex<BTreeMap<Key, (Call, Instant)>>);

impl PendingCalls {
    /// Starts or resumes a call. `None` while it is unfinished.
    pub async fn advance(
        &self,
        router: &Arc<Router>,
        request: Request,
    ) -> Option<Result<Reply, CallError>> {
        let key = (request.partition, request.queue, request.descriptor_version);
        let suspended = self.lock().remove(&key);
        let mut call: Call = match suspended {
            Some((call, _)) => call,
            None => {
                let router = Arc::clone(router);
                Box::pin(async move { Ok(router.call(&request).await?.reply) })
            }
        };
        let result = timeout(WAIT_PER_ROUND, &mut call).await.ok();
        if result.is_none() {
            self.lock().insert(key, (call, Instant::now()));
        }
        result
    }

    /// Cancels the calls that are no longer resumed.
    pub fn drop_abandoned(&self) {
        self.lock()
            .retain(|_, (_, since)| since.elapsed() < ABANDONED_AFTER);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, (Call, Instant)>> {
        // Entries are independent of each other.
        self.0.lock()
    }
}
