//! What became of a queue's messages.

use hikyaku_queue::Processing;

use super::durations::Durations;

/// What became of a queue's messages in some period.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// Deliveries of messages that had been received from the queue before.
    pub redelivered: u64,
    /// Deletes that came after the visibility timeout had ended.
    pub late_deletes: u64,
    /// Messages that moved to the dead-letter queue.
    pub dead_lettered: u64,
    /// Dead letters that arrived in the queue.
    pub dead_letters_received: u64,
    /// Messages whose retention or time to live ended.
    pub expired: u64,
    /// The times from receive to delete.
    pub processing: Durations,
    /// The visibility timeouts of those receives.
    pub timeouts: Durations,
    /// The timeouts of the late ones.
    pub missed_timeouts: Durations,
    /// The latest receive whose delete was late.
    pub late_receive: Option<LateReceive>,
}

/// A receive whose delete came after its visibility timeout. Ordered by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LateReceive {
    /// Its time of day, in ms since the epoch.
    pub received_at_ms: u64,
    /// Its visibility timeout, without extensions.
    pub timeout_ms: u64,
}

impl Outcomes {
    /// Counts a command that was just applied. `wall_ms` reads the time of day.
    pub(crate) fn record(&mut self, processing: &Processing, wall_ms: impl Fn() -> u64) {
        self.redelivered += processing.redelivered;
        for equal in processing.deletions.chunk_by(PartialEq::eq) {
            let (deletion, count) = (equal[0], equal.len() as u64);
            self.processing.record(deletion.processing_ms, count);
            let timeout_ms = deletion.timeout_ms;
            self.timeouts.record(timeout_ms, count);
            if deletion.is_late {
                self.missed_timeouts.record(timeout_ms, count);
                let received_at_ms = wall_ms().saturating_sub(deletion.processing_ms);
                self.late_deletes += count;
                self.late_receive = self.late_receive.max(Some(LateReceive {
                    received_at_ms,
                    timeout_ms,
                }));
            }
        }
    }

    pub(crate) fn add(&mut self, more: &Self) {
        self.redelivered += more.redelivered;
        self.late_deletes += more.late_deletes;
        self.dead_lettered += more.dead_lettered;
        self.expired += more.expired;
        self.dead_letters_received += more.dead_letters_received;
        self.processing.add(&more.processing);
        self.timeouts.add(&more.timeouts);
        self.missed_timeouts.add(&more.missed_timeouts);
        self.late_receive = self.late_receive.max(more.late_receive);
    }
}
