//! The queue of token exchanges, which anyone can send and which each cost a signature verification.
//!
//! They start at a fixed rate, so a flood takes a fixed share of the CPU. The excess waits instead of being rejected:
//! that slows a flood, and still serves the pods that share its address. One address holds a bounded part of the queue.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;
use std::time::Duration;

use hikyaku_aws::error::AwsError;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep_until, timeout};

use super::connections::ClientAddress;

/// 500 exchanges per second take less than a tenth of a core.
const INTERVAL: Duration = Duration::from_millis(2);

/// So much time's worth of exchanges may start at once.
const BURST: Duration = Duration::from_millis(20);

/// Well below the read timeouts of the AWS SDKs.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Addresses are hashed into so many buckets, which bounds the state.
const BUCKETS: u64 = 256;

/// The places of one bucket in the queue. Its other exchanges wait for a place.
const PLACES_PER_BUCKET: usize = 128;

/// The exchanges that wait on this node.
pub(crate) struct ExchangeQueue {
    places: Box<[Semaphore]>,
    /// When the exchanges so far would end at the fixed rate. The waiters for this fair lock are the queue.
    busy_until: Mutex<Instant>,
}

impl ExchangeQueue {
    pub(super) fn new() -> Self {
        Self {
            places: (0..BUCKETS)
                .map(|_| Semaphore::new(PLACES_PER_BUCKET))
                .collect(),
            busy_until: Mutex::new(Instant::now()),
        }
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
            let mut busy_until = self.busy_until.lock().await;
            let now = Instant::now();
            if *busy_until > now + BURST {
                sleep_until(*busy_until - BURST).await;
            }
            *busy_until = now.max(*busy_until) + INTERVAL;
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

    #[tokio::test(start_paused = true)]
    async fn a_flood_gets_the_fixed_rate_and_does_not_lock_out_another_address() {
        let queue = Arc::new(ExchangeQueue::new());
        let flood = start(&queue, 1, 6_000);
        assert_eq!(start(&queue, 2, 500).join_all().await, [true; 500]);
        assert!(queue.admit([10, 0, 0, 1].into(), true).await.is_err());
        assert!(queue.admit([10, 0, 0, 2].into(), true).await.is_ok());
        let mut admitted = flood.join_all().await;
        admitted.retain(|is_admitted| *is_admitted);
        assert!(
            (4_450..4_550).contains(&admitted.len()),
            "{}",
            admitted.len()
        );
    }
}
