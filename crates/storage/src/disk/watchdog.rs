//! Detects a disk that does not complete its calls.
//!
//! The watchdog follows the calls that requests wait for: the writer's, and reads of entries and bodies. It ignores
//! checkpoints and compaction, whose large flushes can take seconds on a healthy disk.
//!
//! The watchdog never touches the disk, and its locks are never held during I/O. It counts ticks instead of reading a
//! clock, so a process that was frozen does not blame its disk.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// The age from which a call is a stall. Flushes of two seconds are merely slow.
const STALL: Duration = Duration::from_secs(3);

/// The age from which a repeated stall is a hang. A disk whose calls all take a few seconds therefore keeps working.
const REPEATED_HANG: Duration = Duration::from_secs(6);

/// A stall is a repeated one if an earlier stall ended within this time.
const REPEAT_WINDOW: Duration = Duration::from_secs(600);

/// The age from which a call is a hang even on a disk whose previous calls took nearly as long. Receives can be
/// returned for only 20 s.
const HANG_MAX: Duration = Duration::from_secs(15);

/// How long a completed call shows what to expect of the next ones.
const EXPECTATION_WINDOW: Duration = Duration::from_secs(30);

/// Concurrent reads of bodies: a quarter of the runtime's blocking threads, since each hung read keeps its thread.
const READERS_MAX: usize = 128;

/// How promptly a disk completes its calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskState {
    /// No call has been pending for a whole tick.
    #[default]
    Responsive,
    /// A call has been pending for a whole tick.
    Slow,
    /// A call has been pending for seconds, as others were recently.
    Stalled,
    /// The node's replicas count as failed until the call returns.
    Hung,
}

/// Follows the pending calls of one disk.
pub struct DiskWatchdog {
    calls: Mutex<Calls>,
    state: watch::Sender<DiskState>,
    /// Spares the requests of a healthy node the lock of `state`.
    is_responsive: AtomicBool,
    readers: Arc<Semaphore>,
}

/// Held for the duration of a call. The calls of one tick share an allocation.
pub(crate) type PendingCall = Arc<()>;

#[derive(Default)]
struct Calls {
    /// The sum of all ticks.
    now: Duration,
    current: PendingCall,
    /// The calls of earlier ticks with the end of their tick, oldest first.
    earlier: VecDeque<(Duration, Weak<()>)>,
    writer: Option<PendingCall>,
    write_began: Duration,
    last_stall_end: Option<Duration>,
    /// The age of the oldest call at the last tick.
    age: Duration,
    /// The end and the duration of the last call that took between [`REPEATED_HANG`] and [`HANG_MAX`].
    last_long_call: Option<(Duration, Duration)>,
}

impl DiskWatchdog {
    /// How often [`Self::tick`] has to be called.
    pub const TICK: Duration = Duration::from_millis(200);

    pub(crate) fn new() -> Self {
        Self {
            calls: Mutex::default(),
            state: watch::Sender::default(),
            is_responsive: AtomicBool::new(true),
            readers: Arc::new(Semaphore::new(READERS_MAX)),
        }
    }

    /// The state as of the last tick.
    pub fn state(&self) -> DiskState {
        if self.is_responsive.load(Ordering::Relaxed) {
            return DiskState::Responsive;
        }
        *self.state.borrow()
    }

    /// Whether the state is [`DiskState::Hung`].
    pub fn is_hung(&self) -> bool {
        self.state() == DiskState::Hung
    }

    /// Whether the disk is hung, and not only in reads.
    pub fn writes_hang(&self) -> bool {
        if !self.is_hung() {
            return false;
        }
        let calls = self.calls();
        calls.writer.is_some() && calls.now >= calls.write_began + STALL
    }

    /// Waits until the state is at least as bad as `state`.
    pub async fn reaches(&self, state: DiskState) {
        let mut states = self.state.subscribe();
        states.wait_for(|current| *current >= state).await.ok();
    }

    /// Waits until the disk is not hung.
    pub async fn recovers(&self) {
        let mut states = self.state.subscribe();
        states
            .wait_for(|state| *state != DiskState::Hung)
            .await
            .ok();
    }

    /// Waits for a permit to block one more thread in reads.
    pub async fn admit_reader(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.readers).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Ages the pending calls, and updates the state.
    pub fn tick(&self) {
        let before = self.state();
        let after = self.calls().tick(before);
        if after != before {
            self.is_responsive
                .store(after == DiskState::Responsive, Ordering::Relaxed);
            self.state.send_replace(after);
        }
    }

    fn calls(&self) -> MutexGuard<'_, Calls> {
        // Each field is valid by itself.
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin_read(&self) -> PendingCall {
        Arc::clone(&self.calls().current)
    }

    /// Notes that the writer begins a call, and so has completed its previous one.
    pub(crate) fn begin_write(&self) {
        let mut calls = self.calls();
        calls.writer = Some(Arc::clone(&calls.current));
        calls.write_began = calls.now;
    }

    /// Notes that the writer does not wait for the disk.
    pub(crate) fn end_write(&self) {
        self.calls().writer = None;
    }
}

impl Calls {
    fn tick(&mut self, before: DiskState) -> DiskState {
        self.now += DiskWatchdog::TICK;
        let now = self.now;
        let latest = Arc::downgrade(&std::mem::take(&mut self.current));
        self.earlier.push_back((now, latest));
        self.earlier.retain(|(_, calls)| calls.strong_count() > 0);
        let oldest = self.earlier.front();
        let age = oldest.map_or(Duration::ZERO, |(began, _)| now - *began);
        if before >= DiskState::Stalled && age < STALL {
            self.last_stall_end = Some(now);
        }
        if age <= self.age && (REPEATED_HANG..HANG_MAX).contains(&self.age) {
            self.last_long_call = Some((now, self.age));
        }
        self.age = age;
        let is_expected = self.last_long_call.is_some_and(|(end, duration)| {
            now < end + EXPECTATION_WINDOW && age < HANG_MAX.min(duration + STALL)
        });
        let is_repeated = self
            .last_stall_end
            .is_some_and(|end| now - end < REPEAT_WINDOW);
        if age.is_zero() {
            DiskState::Responsive
        } else if age < STALL {
            DiskState::Slow
        } else if is_expected || (is_repeated && age < REPEATED_HANG) {
            DiskState::Stalled
        } else {
            DiskState::Hung
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state_after(watchdog: &DiskWatchdog, seconds: u128) -> DiskState {
        for _ in 0..seconds * 1_000 / DiskWatchdog::TICK.as_millis() {
            watchdog.tick();
        }
        watchdog.state()
    }

    #[test]
    fn a_writer_that_makes_progress_is_only_slow_and_hides_no_hung_read() {
        let watchdog = DiskWatchdog::new();
        let flush_twice = || {
            [(); 2].map(|()| {
                watchdog.begin_write();
                state_after(&watchdog, 2)
            })
        };
        assert_eq!(flush_twice(), [DiskState::Slow; 2]);
        let _read = watchdog.begin_read();
        assert_eq!(flush_twice(), [DiskState::Slow, DiskState::Hung]);
        assert!(!watchdog.writes_hang());
        state_after(&watchdog, 2);
        assert!(watchdog.writes_hang());
    }

    #[test]
    fn a_disk_whose_calls_all_take_eight_seconds_keeps_working() {
        let watchdog = DiskWatchdog::new();
        for expected in [DiskState::Hung, DiskState::Stalled, DiskState::Stalled] {
            watchdog.begin_write();
            assert_eq!(state_after(&watchdog, 8), expected);
        }
        assert_eq!(state_after(&watchdog, 4), DiskState::Hung);
    }

    #[test]
    fn a_repeated_stall_takes_longer_to_count_as_a_hang() {
        let watchdog = DiskWatchdog::new();
        for (idle_seconds, expected) in [
            (1, DiskState::Hung),
            (500, DiskState::Stalled),
            (601, DiskState::Hung),
        ] {
            assert_eq!(state_after(&watchdog, idle_seconds), DiskState::Responsive);
            watchdog.begin_write();
            assert_eq!(state_after(&watchdog, 4), expected);
            assert_eq!(state_after(&watchdog, 3), DiskState::Hung);
            watchdog.end_write();
        }
    }
}
