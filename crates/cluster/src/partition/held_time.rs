//! Reads and logs the jump or outage that the leader of a partition holds.

use hikyaku_queue::{Command, Feature, Operation, QueueId, RequestId, STEP_MS_MAX};

use super::handle::PartitionHandle;
use crate::ports::Entropy;

/// How long the entry that logs a held time may be under way, in log time.
const BUDGET_MS: u64 = 20_000;

impl PartitionHandle {
    /// The time of day including a held outage, in ms since the epoch; 0 while log time is unknown.
    pub fn effective_time_ms(&self) -> u64 {
        let Some(now_ms) = self.now_ms() else {
            return 0;
        };
        let reading = self.clock.day_reading();
        let day_ms = now_ms.saturating_add_signed(reading.offset_ms);
        let level = self.group.with_machine(|machine| machine.0.format_level());
        if level.supports(Feature::EffectiveTime) {
            day_ms + reading.held.outage_ms()
        } else {
            day_ms
        }
    }

    /// If clocks that are now corrected have written this future date, the real time of that writing.
    ///
    /// The result is the present if no recent correction explains the date.
    /// It is `None` if the date is not in the future, or if this replica does not lead with a certain time.
    /// It is also `None` while the log still has the held outage, because the state machine then corrects the timers itself.
    pub fn corrected_date_ms(&self, date_ms: u64) -> Option<u64> {
        let present_ms = self.effective_time_ms();
        let is_certain = self.clock.leading_for().is_some() && self.clock.doubt().is_none();
        if !is_certain || date_ms <= present_ms + STEP_MS_MAX {
            return None;
        }
        self.group.with_machine(|machine| {
            let is_logged = machine.0.held_outage().is_none();
            let real_ms = machine.0.date_before_correction(date_ms);
            is_logged.then(|| real_ms.map_or(present_ms, |real_ms| real_ms.min(present_ms)))
        })
    }

    /// Writes an entry if this replica leads, and the log lacks what it holds.
    pub(crate) async fn log_held_time(&self, entropy: &dyn Entropy) {
        let Some(now_ms) = self.clock.leading_for().and(self.now_ms()) else {
            return;
        };
        let logged = self.group.with_machine(|machine| machine.0.held_time());
        if !self.clock.day_reading().differs_from(logged) {
            return;
        }
        let command = Command {
            request_id: RequestId(entropy.draw_u128()),
            not_after: now_ms + BUDGET_MS,
            queue: QueueId(0),
            descriptor_version: 0,
            operation: Operation::Housekeep,
        };
        if let Err(error) = self.submit(command, Vec::new(), None, None, false).await {
            tracing::debug!(?error, "failed to log a jump of the clocks");
        }
    }
}
