//! What the load and the fault schedule of a run share: its clock, its signals and its progress output.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::meter::Meter;
use crate::plan::Plan;

/// How long a cluster may make no progress before the run ends. Kubernetes delays the restart of a container by up to
/// five minutes.
pub const OUTAGE_LIMIT: Duration = Duration::from_mins(6);

/// Progress of a run, for people.
#[derive(Clone, Debug)]
pub enum Event {
    /// Something happened.
    Note(String),
    /// The current state, once per second.
    Status(String),
}

/// One run.
pub struct Session<'a> {
    pub plan: &'a Plan,
    /// All times in the report count from here.
    pub epoch: Instant,
    pub meter: Arc<Meter>,
    /// True once producers and faults are to stop.
    pub halt: watch::Sender<bool>,
    /// How often the user has interrupted the run.
    pub interrupts: watch::Receiver<u32>,
    pub output: &'a dyn Fn(Event),
}

impl Session<'_> {
    /// Milliseconds since the epoch.
    pub fn now_ms(&self) -> u64 {
        millis(self.epoch.elapsed())
    }

    /// Reports an event with its time.
    pub fn note(&self, text: &str) {
        let seconds = self.epoch.elapsed().as_secs_f64();
        (self.output)(Event::Note(format!("{seconds:7.1} s  {text}")));
    }

    /// Whether the user has interrupted the run so many times.
    pub fn is_interrupted(&self, times: u32) -> bool {
        *self.interrupts.borrow() >= times
    }

    /// Completes when the user has interrupted the run so many times.
    pub async fn interrupted(&self, times: u32) {
        if self
            .interrupts
            .clone()
            .wait_for(|it| *it >= times)
            .await
            .is_err()
        {
            std::future::pending().await
        }
    }

    /// Runs `work`, unless the user interrupts the run or the run is halted first.
    pub async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut halt = self.halt.subscribe();
        tokio::select! {
            biased;
            () = self.interrupted(1) => None,
            _ = halt.wait_for(|halt| *halt) => None,
            done = work => Some(done),
        }
    }
}

/// Whole milliseconds.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
