//! Applies the throttle for receives while the disks are full.

use hikyaku_metadata::TenantId;
use hikyaku_queue::{Command, Operation};
use tokio::time::Instant;

use super::LeaderTask;
use crate::partition::full_disk_throttle::{Allowances, FullDiskThrottle, Receive};

impl LeaderTask {
    /// Whether this node, or every majority of the replicas, has no space for new messages.
    pub(super) fn is_disk_full(&self) -> bool {
        !self.raft.has_room() || self.group.refuses_messages()
    }

    /// Ends the throttling once the disks have room.
    pub(super) fn forget_full_disk(&mut self) {
        if self.full_disk_throttle.is_some() && !self.is_disk_full() {
            self.full_disk_throttle = None;
        }
    }

    /// Whether the disks have room for a receive that would take messages. May reduce the size of the receive's batch.
    pub(super) fn fit_receive_to_disk(&mut self, command: &mut Command) -> bool {
        if !self.is_disk_full() {
            return true;
        }
        let queue = command.queue;
        let owner = self.owner_of(queue);
        if owner == TenantId::SYSTEM {
            return true;
        }
        let receive = self.group.with_machine(|machine| Receive {
            owner,
            queue,
            queue_bytes: machine.0.state_bytes_with_dead_letters(queue),
            partition_bytes: machine.0.state_bytes() - machine.0.response_bytes(),
            response_bytes: machine.0.response_bytes(),
            has_many_responses: machine.0.has_many_responses(queue),
        });
        let allowances =
            Allowances::new(self.raft.min_free_bytes(), self.view.router.routes().len());
        let throttle = self
            .full_disk_throttle
            .get_or_insert_with(|| FullDiskThrottle::new(receive, allowances));
        let had_throttled = throttle.has_throttled();
        let batch_size_max = throttle.admit(receive, Instant::now());
        if throttle.has_throttled() && !had_throttled {
            tracing::warn!(
                partition = self.partition.0,
                tenant = %owner,
                "the disks are full: throttling the receives that enlarge the next checkpoint"
            );
        }
        if let (Some(batch_size_max), Operation::Receive { max, .. }) =
            (batch_size_max, &mut command.operation)
        {
            *max = batch_size_max.min(*max);
        }
        batch_size_max.is_some()
    }
}
