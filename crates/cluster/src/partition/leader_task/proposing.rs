//! Proposes the waiting calls when they are due.

use std::time::Duration;

use bytes::Bytes;
use hikyaku_queue::{Operation, QueueKind};
use hikyaku_raft::DiskState;
use hikyaku_tasks::after_ready_tasks;
use tokio::time::Instant;

use super::{CALLS_AT_ONCE, LeaderTask};
use crate::partition::batch::{BODY_BYTES_MAX, BatchLimits, COMMANDS_MAX, next_batch};
use crate::partition::call::Call;
use crate::partition::pacing::Backlog;
use crate::partition::proposal::Proposal;
use crate::partition::waiting_calls::WaitingCalls;
use crate::state_machines::PartitionMachine;

/// An entry with so many commands, or so many bytes of bodies, is not small.
const SMALL_COMMANDS: usize = COMMANDS_MAX / 4;
const SMALL_BYTES: usize = BODY_BYTES_MAX / 4;

/// How long a delete waits for other commands to share an entry with, while other consumers wait for messages
/// of its queue. Shorter than the work on most messages.
const DELETE_LINGER: Duration = Duration::from_millis(5);

impl LeaderTask {
    pub(super) async fn propose(&mut self) {
        if self.is_due() {
            self.admit_ready_calls().await;
        }
        let disk = self.group.disk().state();
        let is_hung = matches!(disk, DiskState::Hung);
        let is_slow = matches!(disk, DiskState::Slow | DiskState::Stalled);
        if is_hung {
            self.reject_calls_for_hung_disk();
        }
        // A return is valid only until the deadline of its receive, so it cannot wait for a hung disk.
        while self.is_due() || (is_hung && self.has_waiting_return()) {
            if is_slow && self.reject_receives_behind_reads() {
                continue;
            }
            let is_unloaded = self.proposals.is_empty() && is_small(&self.waiting);
            let time = self.entry_time();
            let limits = BatchLimits {
                batch_bytes: self.raft.peers().batch_bytes(),
                entry_bytes: self.group.max_entry_bytes(),
            };
            let batch = match self.is_forced_next() {
                true => self.forced_batch(time),
                false => next_batch(&mut self.waiting, time, limits),
            };
            let Some(batch) = batch else {
                continue;
            };
            let calls = batch.calls;
            self.linger_until = None;
            match self.group.submit(batch.head, batch.bodies).await {
                Ok(submitted) => {
                    let now = Instant::now();
                    if is_unloaded {
                        self.pacing.measure_next(now);
                    }
                    self.work.entry_proposed(now);
                    self.pacing.proposed(calls.len());
                    self.proposals.push(Proposal { submitted, calls });
                }
                Err(error) => self.failed(&error, calls),
            }
        }
    }

    /// When the waiting calls are due even if nothing else happens.
    pub(super) fn propose_at(&self) -> Option<Instant> {
        if self.waiting.is_empty() {
            return None;
        }
        match self.may_propose() {
            true => Some(self.linger_until.unwrap_or_else(Instant::now)),
            false => self.pacing.deadline(),
        }
    }

    /// Lets the tasks that are ready submit their calls, so that one entry takes them all.
    async fn admit_ready_calls(&mut self) {
        after_ready_tasks().await;
        self.finish_applied();
        for _ in 0..CALLS_AT_ONCE.min(self.free_places()) {
            let Ok(call) = self.calls.try_recv() else {
                break;
            };
            self.admit(call);
        }
    }

    fn is_due(&mut self) -> bool {
        self.serving && !self.waiting.is_empty() && self.may_propose() && !self.lingers()
    }

    fn may_propose(&self) -> bool {
        if self.is_forced_next() {
            return self.proposals.is_empty();
        }
        let backlog = Backlog {
            commands: self.waiting.len(),
            is_small: is_small(&self.waiting),
        };
        backlog.commands > 0 && self.pacing.is_due(backlog, Instant::now())
    }

    /// Whether to wait for more commands, since only a few deletes are waiting.
    fn lingers(&mut self) -> bool {
        if !is_small(&self.waiting) || !self.waiting.iter().all(|call| self.may_linger(call)) {
            return false;
        }
        let now = Instant::now();
        now < *self.linger_until.get_or_insert(now + DELETE_LINGER)
    }

    /// Whether a call may wait a little for others. Only a delete of a standard queue may, and only while
    /// consumers wait for the queue's messages: its own consumer would get none at once. A delete of a FIFO
    /// queue also unlocks a message group, and one at a cap releases a held message.
    fn may_linger(&self, call: &Call) -> bool {
        let queue = call.command.queue;
        let releases_nothing = |machine: &PartitionMachine| {
            let descriptor = machine.0.descriptor(queue);
            descriptor.is_some_and(|it| it.kind == QueueKind::Standard)
                && (!machine.0.limits(queue).is_any() || machine.0.held(queue, self.now_ms()) == 0)
        };
        matches!(call.command.operation, Operation::Delete { .. })
            && self.long_polls.has_waiting(queue)
            && self.group.with_machine(releases_nothing)
    }
}

/// Whether the waiting calls would make a small entry.
fn is_small(waiting: &WaitingCalls) -> bool {
    let bodies = waiting.iter().flat_map(|call| &call.bodies);
    waiting.len() < SMALL_COMMANDS
        && waiting.iter().map(|call| call.weight).sum::<usize>() < COMMANDS_MAX
        && bodies.map(Bytes::len).sum::<usize>() < SMALL_BYTES
}
