//! Ends the parked receives of a silent peer, which would take messages that no consumer gets.
//!
//! A stream is not polled while its socket is full. A separate task therefore drops the receives.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_proto::node::peer_answer::Answer;
use hikyaku_tasks::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The silence after which a peer is suspected to have failed. A peer probes every second while its requests wait.
const SUSPECTED_AFTER: Duration = Duration::from_secs(3);

/// The parked receives of one stream.
pub(super) struct ParkedReceives {
    state: Arc<Mutex<State>>,
    /// Runs [`evict_when_silent`], from the first receive until the stream ends.
    watchdog: JoinSet<()>,
}

struct State {
    heard_at: Instant,
    by_sequence: BTreeMap<u64, Parked>,
}

struct Parked {
    receive: BoxFuture<'static, Answer>,
    waker: Waker,
}

impl ParkedReceives {
    pub fn new() -> Self {
        let state = State {
            heard_at: Instant::now(),
            by_sequence: BTreeMap::new(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            watchdog: JoinSet::new(),
        }
    }

    /// Records that the peer has sent something.
    pub fn record_sign_of_life(&self) {
        self.state.lock().heard_at = Instant::now();
    }

    /// Parks a receive. The returned future runs the receive, and yields `None` after an eviction.
    #[allow(clippy::disallowed_methods, reason = "the task belongs to one stream")]
    pub fn park(
        &mut self,
        sequence: u64,
        receive: BoxFuture<'static, Answer>,
    ) -> impl Future<Output = Option<Answer>> + use<> {
        if self.watchdog.is_empty() {
            self.watchdog
                .spawn(evict_when_silent(Arc::downgrade(&self.state)));
        }
        let waker = Waker::noop().clone();
        let state = Arc::clone(&self.state);
        state
            .lock()
            .by_sequence
            .insert(sequence, Parked { receive, waker });
        poll_fn(move |context| {
            // The receive is polled outside the lock, so that a panic closes only its connection.
            let Some(mut parked) = state.lock().by_sequence.remove(&sequence) else {
                return Poll::Ready(None);
            };
            let response = parked.receive.as_mut().poll(context);
            if response.is_pending() {
                parked.waker.clone_from(context.waker());
                state.lock().by_sequence.insert(sequence, parked);
            }
            response.map(Some)
        })
    }

    /// Drops a receive if it is still parked.
    pub fn remove(&self, sequence: u64) {
        let removed = self.state.lock().by_sequence.remove(&sequence);
        drop(removed);
    }
}

async fn evict_when_silent(state: Weak<Mutex<State>>) {
    loop {
        let Some(next_check) = state.upgrade().as_deref().map(check_silence) else {
            return;
        };
        tokio::time::sleep_until(next_check).await;
    }
}

/// Drops all receives if the peer is silent. Returns the time of the next check.
fn check_silence(state: &Mutex<State>) -> Instant {
    let now = Instant::now();
    let mut state = state.lock();
    let suspected_at = state.heard_at + SUSPECTED_AFTER;
    if now < suspected_at {
        return suspected_at;
    }
    let evicted = std::mem::take(&mut state.by_sequence);
    drop(state);
    for parked in evicted.into_values() {
        parked.waker.wake();
    }
    now + SUSPECTED_AFTER
}

#[cfg(test)]
mod tests {
    use futures_util::stream::FuturesUnordered;
    use futures_util::{FutureExt, StreamExt};
    use tokio::sync::oneshot;
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn silence_ends_a_receive_whose_stream_is_not_polled() {
        let mut receives = ParkedReceives::new();
        let (leader, response) = oneshot::channel::<Answer>();
        let mut stream = FuturesUnordered::new();
        stream.push(receives.park(1, response.map(Result::unwrap).boxed()));
        assert!(stream.next().now_or_never().is_none());
        for _ in 0..3 {
            receives.record_sign_of_life();
            sleep(SUSPECTED_AFTER * 9 / 10).await;
            assert!(!leader.is_closed());
        }
        sleep(SUSPECTED_AFTER / 5).await;
        assert!(leader.is_closed());
        assert_eq!(
            timeout(SUSPECTED_AFTER, stream.next()).await,
            Ok(Some(None))
        );
    }
}
