//! The node's sources of time and randomness, and its observers. Simulations replace them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::BoxFuture;
use hikyaku_proto::node as wire;
use hikyaku_queue::{Outcome, PartitionId};
use hikyaku_raft::WallClock;
use rand::Rng;
use tokio::time::Instant;

/// Observes what the replicas of a node apply. For tests that check a cluster against its log.
pub trait ApplyObserver: Send + Sync + 'static {
    /// An entry with commands was applied to a partition: its log index, its encoded commands
    /// ([`hikyaku_queue::decode_head`]) and the outcome of each. After a restart or a snapshot, entries may
    /// come again or be left out, but never out of order. The state machine waits for this call.
    fn applied(&self, partition: PartitionId, index: u64, head: &[u8], outcomes: &[Outcome]);
}

/// Responds to the requests of other processes for the console's time series.
pub trait SampleCollector: Send + Sync {
    /// Stores the samples of a process.
    fn record(
        self: Arc<Self>,
        report: wire::SamplesRequest,
    ) -> BoxFuture<'static, wire::SamplesResponse>;

    /// Reads stored samples.
    fn read(
        self: Arc<Self>,
        request: wire::TimeSeriesRequest,
    ) -> BoxFuture<'static, wire::TimeSeriesResponse>;
}

/// Weak, because a collector holds its node.
pub(crate) type CollectorSlot = OnceLock<Weak<dyn SampleCollector>>;

/// The clocks of this machine.
pub trait Clock: Send + Sync + 'static {
    /// Time since an arbitrary start, the machine's sleep included. Never goes back.
    fn elapsed(&self) -> Duration;

    /// The wall clock, in milliseconds since the epoch. May jump.
    fn wall_ms(&self) -> u64;
}

/// The wall clock that other nodes are told.
pub struct PeerWallClock(pub Arc<dyn Clock>);

impl WallClock for PeerWallClock {
    fn wall_clock_ms(&self) -> u64 {
        self.0.wall_ms()
    }
}

/// The CPUs of this process.
pub trait Processor: Send + Sync + 'static {
    /// The CPU time that the process has used since its start.
    fn time_used(&self) -> Duration;

    /// How many cores the process may use. A quota can make it a fraction.
    fn cores(&self) -> f64;
}

/// The source of randomness, for ids and random choices.
pub trait Entropy: Send + Sync + 'static {
    /// Fills `bytes` with unpredictable bytes.
    fn fill(&self, bytes: &mut [u8]);

    /// A random 128-bit number.
    fn draw_u128(&self) -> u128 {
        let mut bytes = [0; 16];
        self.fill(&mut bytes);
        u128::from_be_bytes(bytes)
    }

    /// A random 64-bit number other than zero.
    fn draw_nonzero_u64(&self) -> u64 {
        let mut bytes = [0; 8];
        self.fill(&mut bytes);
        u64::from_be_bytes(bytes).max(1)
    }
}

impl<F: Fn(&mut [u8]) + Send + Sync + 'static> Entropy for F {
    fn fill(&self, bytes: &mut [u8]) {
        self(bytes);
    }
}

/// The real clocks. The elapsed time is tokio's, which a simulated runtime controls and which stands still
/// while the machine sleeps, plus the sleep since the start.
pub struct SystemClock {
    start: Instant,
    /// How long the machine had slept before the start, in microseconds.
    slept_before_us: u64,
    /// The longest sleep seen, in microseconds.
    slept_us: AtomicU64,
}

impl SystemClock {
    /// Starts counting now.
    pub fn new() -> Self {
        let slept_us = machine_slept_us();
        Self {
            start: Instant::now(),
            slept_before_us: slept_us,
            slept_us: AtomicU64::new(slept_us),
        }
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for SystemClock {
    fn elapsed(&self) -> Duration {
        let seen_us = machine_slept_us();
        let slept_us = self
            .slept_us
            .fetch_max(seen_us, Ordering::Relaxed)
            .max(seen_us)
            - self.slept_before_us;
        self.start.elapsed() + Duration::from_micros(slept_us)
    }

    fn wall_ms(&self) -> u64 {
        let since_epoch = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)
    }
}

/// How long the machine has slept since it was switched on, or a little less. A virtual machine that its host
/// pauses does not sleep.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn machine_slept_us() -> u64 {
    use rustix::time::{ClockId, Timespec, clock_gettime};
    let us = |time: Timespec| time.tv_sec * 1_000_000 + time.tv_nsec / 1_000;
    // Read in this order, a delay between the two readings makes the difference smaller, never larger.
    let with_sleep = us(clock_gettime(ClockId::Boottime));
    let awake = us(clock_gettime(ClockId::Monotonic));
    u64::try_from(with_sleep - awake).unwrap_or(0)
}

/// Other systems have no pair of clocks that shows it.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn machine_slept_us() -> u64 {
    0
}

/// The operating system's randomness.
pub struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn fill(&self, bytes: &mut [u8]) {
        rand::rng().fill_bytes(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elapsed_time_never_goes_back() {
        let clock = SystemClock::new();
        let mut last = clock.elapsed();
        for _ in 0..100_000 {
            let now = clock.elapsed();
            assert!(now >= last, "{now:?} came after {last:?}");
            last = now;
        }
    }
}
