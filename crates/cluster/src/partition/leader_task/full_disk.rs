//! Applies the throttle for receives while the disks are full.

use hikyaku_metadata::TenantId;
use hikyaku_queue::{Command, Operation, Partition, QueueId};
use tokio::time::Instant;

use super::LeaderTask;
use crate::partition::full_disk_throttle::{
    FullDiskThrottle, Measure, Receive, StateBytes, allowance,
};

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
        let owner = self.owner_of(command.queue);
        let Operation::Receive { max, .. } = &mut command.operation else {
            return true;
        };
        if owner == TenantId::SYSTEM {
            return true;
        }
        let receive = Receive {
            owner,
            queue: command.queue,
            batch_size: *max,
            at: Instant::now(),
        };
        let allowance = allowance(self.raft.min_free_bytes(), self.view.router.routes().len());
        let had_throttled = self
            .full_disk_throttle
            .as_ref()
            .is_some_and(FullDiskThrottle::has_throttled);
        let batch_size = self.group.with_machine(|machine| {
            let new = || FullDiskThrottle::new(&machine.0, allowance);
            let throttle = self.full_disk_throttle.get_or_insert_with(new);
            throttle.admit(receive, &machine.0)
        });
        match batch_size {
            Some(batch_size) => *max = batch_size,
            None if had_throttled => {}
            None => tracing::warn!(
                partition = self.partition.0,
                tenant = %owner,
                "the disks are full: throttling the receives that enlarge the next checkpoint"
            ),
        }
        batch_size.is_some()
    }
}

impl Measure for Partition {
    fn partition(&self) -> StateBytes {
        StateBytes {
            records: self.state_bytes() - self.response_bytes(),
            responses: self.response_bytes(),
        }
    }

    fn dead_letter_queue(&self, source: QueueId) -> Option<QueueId> {
        Some(self.descriptor(source)?.redrive.as_ref()?.target)
    }

    fn queue(&self, queue: QueueId) -> StateBytes {
        StateBytes {
            records: self.state_bytes_of(queue),
            responses: self.response_bytes_of(queue),
        }
    }
}
