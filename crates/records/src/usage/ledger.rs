//! Sums reports by hour. Pure: the same entries give the same hours on every process.

use std::sync::Arc;

use super::counts::{HOUR_MS, Rows};
use super::entry::{Checkpoint, Report};
use crate::journal::position::JournalPosition;

/// How long a process is remembered after its last report, in hours. It stops repeating a report after half of that.
pub const SENDER_HOURS: u64 = 48;

/// The most processes in a checkpoint, about 200 KiB. Those that reported last are kept.
const SENDERS_MAX: usize = 10_000;

/// The sums of the open hour, and what identifies repeated reports.
#[derive(Debug, Default)]
pub struct Ledger {
    /// The open hour. All earlier ones are closed.
    pub hour: u64,
    /// Shared with the queries in progress.
    pub rows: Arc<Rows>,
    pub checkpoint: Checkpoint,
}

/// An hour with usage that no longer changes.
#[derive(Clone, Debug)]
pub struct ClosedHour {
    pub hour: u64,
    pub rows: Arc<Rows>,
    pub checkpoint: Checkpoint,
}

impl Ledger {
    /// Continues after a closed hour.
    pub fn after(hour: u64, checkpoint: Checkpoint) -> Self {
        Self {
            hour: hour + 1,
            rows: Arc::default(),
            checkpoint,
        }
    }

    /// Applies the next entry of the journal, which was appended at `at_ms`. Returns the hour that it closes.
    pub fn apply(
        &mut self,
        position: JournalPosition,
        at_ms: u64,
        report: Report,
    ) -> Option<ClosedHour> {
        let hour = self.hour.max(at_ms / HOUR_MS);
        let closed = (hour > self.hour && !self.rows.is_empty()).then(|| self.close());
        self.hour = hour;
        self.checkpoint.position = position;
        if !report.rows.is_empty() && self.admit(&report) {
            let rows = Arc::make_mut(&mut self.rows);
            for (key, usage) in report.rows {
                rows.entry(key).or_default().add(&usage);
            }
        }
        closed
    }

    /// Whether a report counts. A process appends a report only after its earlier ones were acknowledged, so a sequence
    /// number that is not its highest belongs to a repetition.
    fn admit(&mut self, report: &Report) -> bool {
        let last = self.checkpoint.senders.entry(report.incarnation);
        let last = last.or_default();
        if report.sequence <= last.1 {
            return false;
        }
        *last = (self.hour, report.sequence);
        let Some((partition, interval)) = report.sample else {
            return true;
        };
        // Two leaders may sample the same interval. The first counts, with all parts of its sample.
        let sample = (interval, report.incarnation);
        let counted = self.checkpoint.samples.entry(partition).or_insert(sample);
        if interval > counted.0 {
            *counted = sample;
        }
        *counted == sample
    }

    fn close(&mut self) -> ClosedHour {
        let Checkpoint {
            senders, samples, ..
        } = &mut self.checkpoint;
        let mut recent: Vec<_> = std::mem::take(senders).into_iter().collect();
        recent.retain(|(_, (hour, _))| hour + SENDER_HOURS >= self.hour);
        recent.sort_by_key(|(_, (hour, _))| *hour);
        senders.extend(recent.into_iter().rev().take(SENDERS_MAX));
        samples.retain(|_, (_, incarnation)| senders.contains_key(incarnation));
        ClosedHour {
            hour: self.hour,
            rows: std::mem::take(&mut self.rows),
            checkpoint: self.checkpoint.clone(),
        }
    }
}
