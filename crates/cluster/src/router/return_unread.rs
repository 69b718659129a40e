//! Returns messages that a receive handed out and no client will see to their queue, uncounted.
//!
//! A receive may be cancelled while its answer is on the way: its client has gone, another partition answered
//! first, or its time is over. The partition is told, and takes back whatever the receive handed out, if it
//! handed out anything. What does not get through returns after its visibility timeout.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use hikyaku_queue::{Operation, PartitionId};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::Instant;

use super::{BACKOFF, CallError, Request, Router};
use crate::receive_guard::{UNREAD_RECEIVES_MAX, UnreadReceive, UnreadReceives};

/// Returns under way at once for each partition, so that an unreachable leader delays no other partition.
const RETURNS_AT_ONCE: usize = 64;

/// How long a stop waits for the last returns: those of the polls that it ended. Longer than a leader
/// takes to answer, shorter than most visibility timeouts, after which the messages return anyway.
const LAST_RETURNS_LIMIT: Duration = Duration::from_secs(2);

/// Decides when each return starts.
struct Backlog {
    returns: UnreadReceives,
    partitions: BTreeMap<PartitionId, PartitionBacklog>,
    /// The number of waiting returns of all partitions.
    waiting: usize,
}

#[derive(Default)]
struct PartitionBacklog {
    under_way: usize,
    waiting: VecDeque<UnreadReceive>,
}

impl Backlog {
    fn new(returns: UnreadReceives) -> Self {
        Self {
            returns,
            partitions: BTreeMap::new(),
            waiting: 0,
        }
    }

    /// Yields the return if it may start now. A full backlog drops the oldest return of the partition that has the most.
    fn admit(&mut self, receive: UnreadReceive) -> Option<UnreadReceive> {
        let backlog = self.partitions.entry(receive.partition).or_default();
        if backlog.under_way < RETURNS_AT_ONCE {
            backlog.under_way += 1;
            return Some(receive);
        }
        backlog.waiting.push_back(receive);
        if self.waiting < UNREAD_RECEIVES_MAX {
            self.waiting += 1;
        } else {
            let longest = self
                .partitions
                .values_mut()
                .max_by_key(|backlog| backlog.waiting.len())?;
            let unread = longest.waiting.pop_front()?;
            self.returns
                .warn_of_failure(&unread, &"too many receives wait to be undone");
        }
        None
    }

    /// Records the end of a return, and yields the return that starts in its place.
    fn finish(&mut self, partition: PartitionId) -> Option<UnreadReceive> {
        let backlog = self.partitions.get_mut(&partition)?;
        let next = backlog.waiting.pop_front();
        if next.is_some() {
            self.waiting -= 1;
        } else {
            backlog.under_way -= 1;
            backlog.waiting.shrink_to_fit();
        }
        next
    }
}

/// Returns the messages of unread receives until `stop` is true, and then those that are left.
pub(crate) async fn return_unread(
    router: Arc<Router>,
    unread: Arc<Mutex<mpsc::Receiver<UnreadReceive>>>,
    mut stop: watch::Receiver<bool>,
) {
    let mut unread = unread.lock().await;
    let mut under_way = FuturesUnordered::new();
    let mut backlog = Backlog::new(router.unread.clone());
    let router = &*router;
    let start = move |receive: UnreadReceive| {
        let partition = receive.partition;
        return_or_warn(router, receive).map(move |()| partition)
    };
    loop {
        // Losing a branch loses nothing: both streams keep what was not taken.
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => break,
            Some(receive) = unread.recv() => under_way.extend(backlog.admit(receive).map(start)),
            Some(partition) = under_way.next() => under_way.extend(backlog.finish(partition).map(start)),
        }
    }
    // Clients are served no more, so no receive is added.
    unread.close();
    let last = async {
        loop {
            tokio::select! {
                Some(receive) = unread.recv() => under_way.extend(backlog.admit(receive).map(start)),
                Some(partition) = under_way.next() => under_way.extend(backlog.finish(partition).map(start)),
                else => return,
            }
        }
    };
    if tokio::time::timeout(LAST_RETURNS_LIMIT, last)
        .await
        .is_err()
    {
        tracing::warn!("failed to requeue undelivered messages before shutdown");
    }
}

/// Whether the partition has confirmed the return while it could still take the messages back. It may be repeated.
pub(crate) async fn return_one(router: &Router, unread: UnreadReceive) -> bool {
    request_return(router, &unread).await.is_ok() && Instant::now() < unread.returnable_until
}

async fn return_or_warn(router: &Router, unread: UnreadReceive) {
    match request_return(router, &unread).await {
        Ok(()) if Instant::now() >= unread.returnable_until => {
            router
                .unread
                .warn_of_failure(&unread, &"the receive has expired");
        }
        Ok(()) | Err(CallError::QueueGone) => {}
        Err(error) => router.unread.warn_of_failure(&unread, &error),
    }
}

/// Retries for as long as the partition can take the messages back, because no client repeats a rejected return.
async fn request_return(router: &Router, unread: &UnreadReceive) -> Result<(), CallError> {
    let operation = Operation::undo(unread.level, unread.receive, unread.deliveries.clone());
    let request = Request::new(unread.partition, unread.queue, operation);
    let mut backoff = BACKOFF;
    loop {
        let result = router.call(&request).await.map(drop);
        let is_transient = matches!(
            result,
            Err(CallError::Overloaded | CallError::Unavailable { .. })
        );
        let retry_at = Instant::now() + backoff.next_pause();
        if !is_transient || retry_at >= unread.returnable_until {
            return result;
        }
        tokio::time::sleep_until(retry_at).await;
    }
}

#[cfg(test)]
mod tests {
    use hikyaku_queue::{FormatLevel, QueueId, RequestId};

    use super::*;

    fn unread(partition: PartitionId) -> UnreadReceive {
        UnreadReceive {
            partition,
            queue: QueueId(1),
            receive: RequestId(1),
            deliveries: Vec::new(),
            level: FormatLevel::LATEST,
            returnable_until: Instant::now(),
        }
    }

    #[test]
    fn an_unreachable_leader_delays_no_return_of_another_partition() {
        let unreachable = PartitionId(1);
        let healthy = PartitionId(2);
        let mut backlog = Backlog::new(UnreadReceives::new().0);
        for (partition, excess) in [(unreachable, UNREAD_RECEIVES_MAX), (healthy, 1)] {
            let started =
                (0..RETURNS_AT_ONCE + excess).filter_map(|_| backlog.admit(unread(partition)));
            assert_eq!(started.count(), RETURNS_AT_ONCE);
        }
        assert_eq!(
            backlog.partitions[&unreachable].waiting.len(),
            UNREAD_RECEIVES_MAX - 1
        );
        assert_eq!(backlog.finish(healthy).unwrap().partition, healthy);
        assert!(backlog.finish(healthy).is_none());
        assert!(backlog.admit(unread(healthy)).is_some());
    }
}
