//! Limits the rate of a command and reports its progress.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// What a body costs the cluster besides its size, in bytes.
const BODY_OVERHEAD: u64 = 256;

/// How far a command is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// What it is doing.
    pub stage: &'static str,
    /// The finished steps of the stage.
    pub done: u64,
    /// All steps of the stage.
    pub total: u64,
    /// The bytes that it has transferred.
    pub bytes: u64,
}

/// The pace of one command.
pub struct Pace<'a> {
    bytes_per_second: Option<u64>,
    /// When the bytes so far are paid for.
    paid_at: Instant,
    progress: Progress,
    report: &'a mut dyn FnMut(Progress),
}

impl<'a> Pace<'a> {
    /// `None` or zero sets no limit.
    pub fn new(bytes_per_second: Option<u64>, report: &'a mut dyn FnMut(Progress)) -> Self {
        Self {
            bytes_per_second: bytes_per_second.filter(|it| *it > 0),
            paid_at: Instant::now(),
            progress: Progress::default(),
            report,
        }
    }

    pub(crate) fn step(&mut self, stage: &'static str, done: usize, total: usize) {
        (self.progress.stage, self.progress.done, self.progress.total) =
            (stage, done as u64, total as u64);
        (self.report)(self.progress);
    }

    /// Counts a transfer, and waits as long as the rate requires. A pause earns no credit for a burst.
    pub(crate) async fn transferred(&mut self, bytes: usize, bodies: usize) {
        self.progress.bytes += bytes as u64;
        (self.report)(self.progress);
        if let Some(rate) = self.bytes_per_second {
            let cost = bytes as u64 + bodies as u64 * BODY_OVERHEAD;
            let due = self.paid_at + Duration::from_micros(cost * 1_000_000 / rate);
            self.paid_at = due.max(Instant::now());
            sleep_until(self.paid_at).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn the_rate_holds_after_a_pause() {
        let mut report = |_| ();
        let mut pace = Pace::new(Some(1_000), &mut report);
        tokio::time::sleep(Duration::from_secs(60)).await;
        let start = Instant::now();
        for _ in 0..5 {
            pace.transferred(2_000, 0).await;
        }
        assert_eq!(start.elapsed().as_secs(), 8);
    }
}
