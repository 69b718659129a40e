//! The queue of token exchanges, which anyone can send and which each cost a signature verification.
//!
//! They start one at a time, each after a pause that grows with their cost, so a flood cannot fill the runtime's run queue
//! even on a slow CPU. The excess waits instead of being rejected: that slows a flood, and still serves the pods that
//! share its address. One address holds a bounded part of the queue.

use std::future::{Future, poll_fn};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hikyaku_aws::error::AwsError;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use super::connections::ClientAddress;

/// The timer rounds this up, which gives about 500 exchanges per second.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// Even the slowest node starts 500 pods within [`WAIT_MAX`].
const PAUSE_MAX: Duration = Duration::from_millis(12);

/// A pause is so many times as long as exchanges have run since the last one.
const PAUSE_FACTOR: u32 = 5;

/// Well below the read timeouts of the AWS SDKs.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Addresses are hashed into so many buckets, which bounds the state.
const BUCKETS: u64 = 256;

/// The places of one bucket in the queue. Its other exchanges wait for a place.
const PLACES_PER_BUCKET: usize = 128;

/// The exchanges that wait on this node.
pub(crate) struct ExchangeQueue {
    places: Box<[Semaphore]>,
    /// Held during a pause. The waiters for this fair lock are the queue.
    head: Mutex<()>,
    run_time_us: AtomicU64,
}

impl ExchangeQueue {
    pub(super) fn new() -> Self {
        Self {
            places: (0..BUCKETS)
                .map(|_| Semaphore::new(PLACES_PER_BUCKET))
                .collect(),
            head: Mutex::default(),
            run_time_us: AtomicU64::default(),
        }
    }

    /// Runs an exchange, and counts the time for which it occupies a thread towards the next pause.
    pub(crate) async fn measure<F: Future>(&self, exchange: F) -> F::Output {
        let mut exchange = pin!(exchange);
        poll_fn(|context| {
            let begun = Instant::now();
            let polled = exchange.as_mut().poll(context);
            self.run_time_us
                .fetch_add(begun.elapsed().as_micros() as u64, Ordering::Relaxed);
            polled
        })
        .await
    }

    /// Waits until an exchange may start. While memory is scarce, each address may have only one that waits.
    pub(crate) async fn admit(
        &self,
        address: IpAddr,
        is_memory_scarce: bool,
    ) -> Result<(), AwsError> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(ClientAddress::of(address));
        let places = &self.places[(hash % BUCKETS) as usize];
        if is_memory_scarce && places.available_permits() < PLACES_PER_BUCKET {
            return Err(AwsError::throttled());
        }
        let waiting = async {
            let _place = places.acquire().await;
            let _head = self.head.lock().await;
            let run_time = Duration::from_micros(self.run_time_us.swap(0, Ordering::Relaxed));
            sleep((run_time * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        };
        timeout(WAIT_MAX, waiting)
            .await
            .map_err(|_| AwsError::throttled())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::task::JoinSet;

    use super::*;

    fn start(queue: &Arc<ExchangeQueue>, host: u8, count: usize) -> JoinSet<bool> {
        let exchange = |queue: Arc<ExchangeQueue>| async move {
            queue.admit([10, 0, 0, host].into(), false).await.is_ok()
        };
        (0..count).map(|_| exchange(Arc::clone(queue))).collect()
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_slow_node_pauses_longer_even_if_it_is_below_the_highest_rate() {
        let queue = ExchangeQueue::new();
        for (run_time_us, pause_ms) in [(50, 1), (2_000, 10), (900_000, 12)] {
            sleep(WAIT_MAX).await;
            queue.run_time_us.store(run_time_us, Ordering::Relaxed);
            let begun = Instant::now();
            queue.admit([10, 0, 0, 1].into(), false).await.unwrap();
            assert_eq!(begun.elapsed().as_millis(), pause_ms);
        }
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_flood_is_paced_and_does_not_lock_out_another_address() {
        let queue = Arc::new(ExchangeQueue::new());
        let flood = start(&queue, 1, 11_000);
        assert_eq!(start(&queue, 2, 500).join_all().await, [true; 500]);
        assert!(queue.admit([10, 0, 0, 1].into(), true).await.is_err());
        assert!(queue.admit([10, 0, 0, 2].into(), true).await.is_ok());
        let mut admitted = flood.join_all().await;
        admitted.retain(|is_admitted| *is_admitted);
        assert!(
            (9_450..9_550).contains(&admitted.len()),
            "{}",
            admitted.len()
        );
    }
}
