//! Reads the keyed timers of a partition where it is led.

use hikyaku_queue::{QueueId, Reply, TimerQuery};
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
        let mut page = self
            .group
            .with_machine(|machine| machine.0.timers(queue, query));
        page.day_ms = self.effective_time_ms();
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
