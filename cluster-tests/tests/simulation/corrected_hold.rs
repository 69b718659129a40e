//! Finds out whether wrong boot clocks were corrected during a second outage.
//!
//! The clocks then cannot show how the time divides between the two outages. According to the manual, a schedule that was
//! written during the hold counts as written later, by the length of the second outage.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

/// How long after their correction a new leader may still act on the wrong clocks.
pub const READS_CLOCKS_WITHIN: Duration = Duration::from_secs(2);

/// How long a stopped group may need for a new leader after its last fault has ended.
pub const SECOND_OUTAGE_ENDS_WITHIN: Duration = Duration::from_secs(4);

/// The time of the wrong clocks, and the outages around their correction.
#[derive(Default)]
pub struct CorrectedHold {
    /// From the boot with wrong clocks to their correction.
    wrong_clocks: Option<Range<Duration>>,
    stopped: BTreeSet<&'static str>,
    /// Since when so many nodes are stopped that a group may have no majority.
    outage_since: Option<Duration>,
    ended_outages: Vec<Range<Duration>>,
}

/// A node's process ends or starts.
pub struct ProcessChange {
    pub server: &'static str,
    pub is_stopped: bool,
    pub now: Duration,
    /// The number of replicas of a group.
    pub replication: u8,
}

impl CorrectedHold {
    pub fn set_wrong_clocks(&mut self, period: Range<Duration>) {
        self.wrong_clocks = Some(period);
    }

    pub fn record(&mut self, change: ProcessChange) {
        if change.is_stopped {
            self.stopped.insert(change.server);
        } else {
            self.stopped.remove(change.server);
        }
        if 2 * self.stopped.len() >= usize::from(change.replication) {
            self.outage_since.get_or_insert(change.now);
        } else if let Some(since) = self.outage_since.take() {
            self.ended_outages.push(since..change.now);
        }
    }

    /// How much later a write of this period may count. An outage that has not ended counts until `now`.
    pub fn delay_of(&self, write: &Range<Duration>, now: Duration) -> Duration {
        let Some(wrong_clocks) = &self.wrong_clocks else {
            return Duration::ZERO;
        };
        let correction = wrong_clocks.end..wrong_clocks.end + READS_CLOCKS_WITHIN;
        if !overlap(write, &(wrong_clocks.start..correction.end)) {
            return Duration::ZERO;
        }
        let current = self.outage_since.map(|since| since..now);
        let outages = self.ended_outages.iter().chain(&current);
        outages
            .filter(|outage| overlap(outage, &correction))
            .map(|outage| outage.end.saturating_sub(outage.start) + SECOND_OUTAGE_ENDS_WITHIN)
            .sum()
    }
}

fn overlap(first: &Range<Duration>, second: &Range<Duration>) -> bool {
    first.start < second.end && second.start < first.end
}
