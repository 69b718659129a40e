//! Reads the keyed timers of a partition where it is led.

use hikyaku_queue::{QueueId, Reply, STEP_MS_MAX, TimerQuery};
use hikyaku_raft::ProposeError;

use super::call::{Answered, SubmitError};
use super::handle::PartitionHandle;
use super::pending_deliveries::Contention;

impl PartitionHandle {
    /// Responds behind a read barrier, without a log entry.
    pub(super) async fn read_timers(
        &self,
        queue: QueueId,
        query: &TimerQuery,
    ) -> Result<Answered, SubmitError> {
        self.group.read_barrier().await.map_err(|error| {
            let (ProposeError::NotLeader { leader_node } | ProposeError::Unknown { leader_node }) =
                error;
            SubmitError::NotLeader {
                leader_node,
                no_effect: true,
            }
        })?;
        let (mut page, logged_offset_ms) = self.group.with_machine(|machine| {
            let offset_ms = machine.0.day_offset_ms(u64::MAX);
            let outage = machine.0.held_outage();
            let effective =
                outage.map(|outage| offset_ms.saturating_add_unsigned(outage.length_ms));
            (machine.0.timers(queue, query), effective)
        });
        // Until a correction of the clocks is logged, the ticks are those of the wrong time. A page without a time makes
        // the request fail as unavailable.
        let reading = self.clock.day_reading();
        let offset_ms_max = reading
            .offset_ms
            .saturating_add_unsigned(reading.held.outage_ms() + STEP_MS_MAX);
        if logged_offset_ms.is_none_or(|offset_ms| offset_ms <= offset_ms_max) {
            page.day_ms = self.effective_time_ms();
        }
        Ok(Answered {
            receivable: None,
            reply: Reply::Timers(page),
            unconfirmed: None,
            contention: Contention::default(),
            now_ms: self.now_ms().unwrap_or(0),
        })
    }

    /// The time of day up to which ticks are due, in ms since the epoch; `None` unless this replica leads.
    pub fn ticks_due_until_ms(&self) -> Option<u64> {
        self.clock
            .passed_time_of_day_ms()
            .filter(|_| self.leadership().serving)
    }
}
