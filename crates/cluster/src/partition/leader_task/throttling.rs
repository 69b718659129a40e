//! Throttles the receives that would enlarge the state while memory or disk space is short.

use hikyaku_metadata::TenantId;
use hikyaku_queue::{Operation, Partition, QueueId};
use tokio::time::Instant;

use super::LeaderTask;
use crate::limits::refusals::Shortage;
use crate::partition::call::{Call, SubmitError};
use crate::partition::receive_throttle::{
    Admitted, Measure, RECORD_BYTES, Receive, ReceiveThrottle, StateBytes,
};

/// The allowances for the records of all partitions together are this part of `storage.min_free_bytes`.
const DISK_RECORDS_DIVISOR: usize = 4;

/// Each partition's allowance for responses is this part of `storage.min_free_bytes`. The partitions share the node's
/// throughput, so few of them can use that much at once.
const DISK_RESPONSES_DIVISOR: usize = 8;

const DISK_ALLOWANCE_BYTES_MIN: usize = 1_024 * RECORD_BYTES;

/// The allowances for the records of all partitions together are this part of `limits.memory_bytes`. That is half of the
/// distance from the share of a single tenant to the reserve of the small tenants.
const MEMORY_RECORDS_DIVISOR: usize = 32;

/// Each partition's allowance for responses is this part of `limits.memory_bytes`.
const MEMORY_RESPONSES_DIVISOR: usize = 32;

const MEMORY_RECORD_BYTES_MIN: usize = 100 * RECORD_BYTES;
const MEMORY_RESPONSE_BYTES_MIN: usize = 1 << 20;

/// A batch renews the allowance of a queue only while receives hold at most this part of the allowance in the queue.
const RENEWAL_DIVISOR: usize = 4;

impl LeaderTask {
    /// Whether this node has no space for new messages, or no majority of the replicas has.
    pub(super) fn is_disk_full(&self) -> bool {
        !self.raft.has_room() || self.group.refuses_messages()
    }

    /// Ends each throttle whose shortage is over.
    pub(super) fn forget_ended_shortages(&mut self) {
        if self.throttles.memory.is_some() && !self.has_memory_pressure() {
            self.throttles.memory = None;
        }
        if self.throttles.disk.is_some() && !self.is_disk_full() {
            self.throttles.disk = None;
            self.throttles.has_logged_full_disk = false;
        }
    }

    /// Lets the owner of a queue count from zero if the owner is within its share of the memory. Sends and timers can
    /// add records too, and that growth must not count against the owner's receives.
    pub(super) fn forget_growth_within_share(&mut self, queue: QueueId) {
        if self.throttles.memory.is_none() || self.is_out_of_memory_for(queue) {
            return;
        }
        let owner = self.owner_of(queue);
        if let Some(throttle) = &mut self.throttles.memory {
            throttle.forget(owner);
        }
    }

    /// Lets a queue that gets a batch count from zero, unless its growth is the work of receives. Those are the messages that
    /// are received and not deleted, and the dead letters that wait in an outbox.
    pub(super) fn renew_receive_allowances(&mut self, owner: TenantId, queue: QueueId) {
        let (received, forwarded) = self.group.with_machine(|machine| {
            (
                machine.0.received_records(queue),
                machine.0.forwarded_records(queue),
            )
        });
        let may_be_dead_letters = forwarded > 0 && self.is_dead_letter_queue(queue);
        let held_records = received + if may_be_dead_letters { forwarded } else { 0 };
        for shortage in [Shortage::Memory, Shortage::Disk] {
            let held_bytes_max = self.allowance(shortage).records / RENEWAL_DIVISOR;
            if held_records * RECORD_BYTES <= held_bytes_max
                && let Some(throttle) = self.throttles.of(shortage)
            {
                throttle.forget_queue(owner, queue);
            }
        }
    }

    fn is_dead_letter_queue(&self, queue: QueueId) -> bool {
        let catalogue = &self.view.catalogue;
        catalogue
            .get(queue)
            .is_some_and(|record| !catalogue.dead_letter_sources(&record, None, 1).is_empty())
    }

    /// Fails if memory or disk space is too short for the messages that a receive would take. May reduce the size of
    /// the receive's batch.
    pub(super) fn throttle_receive(&mut self, call: &mut Call) -> Result<(), SubmitError> {
        let queue = call.command.queue;
        if self.is_out_of_memory_for(queue) && !self.fit_into_memory(call) {
            return Err(SubmitError::MemoryFull);
        }
        if self.is_disk_full() && !self.fit_receive(call, Shortage::Disk) {
            if !std::mem::replace(&mut self.throttles.has_logged_full_disk, true) {
                tracing::warn!(
                    partition = self.partition.0,
                    tenant = %self.owner_of(queue),
                    "the disks are full: throttling the receives that enlarge the next checkpoint"
                );
            }
            return Err(SubmitError::DiskFull);
        }
        Ok(())
    }

    /// A receive with an attempt id is also paced, because a queue keeps many attempts before they count as its growth.
    fn fit_into_memory(&mut self, call: &mut Call) -> bool {
        let Operation::Receive {
            attempt_id: Some(_),
            ..
        } = call.command.operation
        else {
            return self.fit_receive(call, Shortage::Memory);
        };
        let owner = self.owner_of(call.command.queue);
        let now = Instant::now();
        let is_admitted =
            !self.growth.pauses_attempts(owner, now) && self.fit_receive(call, Shortage::Memory);
        if is_admitted {
            self.growth.note_attempt(owner, now);
        }
        is_admitted
    }

    /// Whether the throttle for a shortage admits a receive.
    fn fit_receive(&mut self, call: &mut Call, shortage: Shortage) -> bool {
        let owner = self.owner_of(call.command.queue);
        let Operation::Receive { max, .. } = &mut call.command.operation else {
            return true;
        };
        if owner == TenantId::SYSTEM {
            return true;
        }
        let receive = Receive {
            owner,
            queue: call.command.queue,
            batch_size: *max,
            at: Instant::now(),
        };
        let allowance = self.allowance(shortage);
        let throttle = self.throttles.of(shortage);
        let admitted = self.group.with_machine(|machine| {
            let state = State {
                partition: &machine.0,
                shortage,
            };
            throttle
                .get_or_insert_with(|| ReceiveThrottle::new(&state, allowance))
                .admit(receive, &state)
        });
        let Some(Admitted {
            batch_size,
            reservations,
        }) = admitted
        else {
            return false;
        };
        *max = batch_size;
        call.reservations.extend(reservations);
        true
    }

    /// By how much the partition may grow during a shortage.
    pub(super) fn allowance(&self, shortage: Shortage) -> StateBytes {
        let partitions = self.view.router.routes().len().max(1);
        match shortage {
            Shortage::Memory => {
                let budget = self.memory.budget().budget_bytes();
                let total = budget / MEMORY_RECORDS_DIVISOR;
                StateBytes {
                    records: MEMORY_RECORD_BYTES_MIN.max(total / partitions),
                    responses: MEMORY_RESPONSE_BYTES_MIN.max(budget / MEMORY_RESPONSES_DIVISOR),
                }
            }
            Shortage::Disk => {
                let min_free = usize::try_from(self.raft.min_free_bytes()).unwrap_or(usize::MAX);
                let total = min_free / DISK_RECORDS_DIVISOR;
                StateBytes {
                    records: DISK_ALLOWANCE_BYTES_MIN.max(total / partitions),
                    responses: DISK_ALLOWANCE_BYTES_MIN.max(min_free / DISK_RESPONSES_DIVISOR),
                }
            }
        }
    }
}

/// A partition's state, as the throttle for a shortage measures it.
struct State<'a> {
    partition: &'a Partition,
    shortage: Shortage,
}

impl Measure for State<'_> {
    fn partition(&self) -> StateBytes {
        let responses = self.partition.response_bytes();
        StateBytes {
            records: self.partition.state_bytes() - responses,
            responses,
        }
    }

    fn dead_letter_queue(&self, source: QueueId) -> Option<QueueId> {
        Some(self.partition.descriptor(source)?.redrive.as_ref()?.target)
    }

    fn queue(&self, queue: QueueId) -> StateBytes {
        let records = match self.shortage {
            // The allowance can be smaller than what a busy FIFO queue keeps of its receive attempts.
            Shortage::Memory => self.partition.receive_records(queue) * RECORD_BYTES,
            Shortage::Disk => self.partition.state_bytes_of(queue),
        };
        StateBytes {
            records,
            responses: self.partition.response_bytes_of(queue),
        }
    }
}
