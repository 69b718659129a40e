//! Returns messages that a receive handed out and no client will see to their queue, uncounted.
//!
//! A receive may be cancelled while its answer is on the way: its client has gone, another partition answered
//! first, or its time is over. The partition is told, and takes back whatever the receive handed out, if it
//! handed out anything. What does not get through returns after its visibility timeout.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hikyaku_queue::Operation;
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::Instant;

use super::{Request, Router};
use crate::receive_guard::UnreadReceive;

/// Returns under way at once.
const RETURNS_AT_ONCE: usize = 64;

/// How long a stop waits for the last returns: those of the polls that it ended. Longer than a leader
/// takes to answer, shorter than most visibility timeouts, after which the messages return anyway.
const LAST_RETURNS_LIMIT: Duration = Duration::from_secs(2);

/// Returns the messages of unread receives until `stop` is true, and then those that are left.
pub(crate) async fn return_unread(
    router: Arc<Router>,
    unread: Arc<Mutex<mpsc::Receiver<UnreadReceive>>>,
    mut stop: watch::Receiver<bool>,
) {
    let mut unread = unread.lock().await;
    let mut under_way = FuturesUnordered::new();
    loop {
        // Losing a branch loses nothing: both streams keep what was not taken.
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => break,
            Some(receive) = unread.recv(), if under_way.len() < RETURNS_AT_ONCE => {
                under_way.push(return_one(&router, receive));
            }
            Some(_) = under_way.next() => {}
        }
    }
    // Clients are served no more, so no receive is added.
    unread.close();
    let last = async {
        loop {
            tokio::select! {
                Some(receive) = unread.recv(), if under_way.len() < RETURNS_AT_ONCE => {
                    under_way.push(return_one(&router, receive));
                }
                Some(_) = under_way.next() => {}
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
    let operation = Operation::undo(unread.level, unread.receive, unread.deliveries.clone());
    let request = Request::new(unread.partition, unread.queue, operation);
    let returned = router.call(&request).await;
    if let Err(error) = &returned {
        tracing::debug!(?unread, %error, "failed to requeue undelivered messages");
    }
    returned.is_ok() && Instant::now() < unread.returnable_until
}
