//! Keeps a slow or hung disk from turning messages that no consumer has seen into dead letters.
//!
//! A receive counts as soon as it is applied, before its bodies are read. If its visibility timeout ends during the read,
//! the next receive counts again. So the receives of that queue wait for the read.
//!
//! Once the disk hangs, all unanswered receives are taken back, and no others are proposed. Sends and deletes continue
//! if only reads hang.

use std::collections::BTreeSet;

use hikyaku_queue::{Command, Operation, QueueId};

use super::LeaderTask;
use crate::partition::call::{Call, SubmitError, own_call};

/// Makes the router retry, here or at the next leader, until its time is over.
pub(super) const DISK_BUSY: SubmitError = SubmitError::NotLeader {
    leader_node: None,
    no_effect: true,
};

/// The same for a call that was already proposed.
const RETRACTED: SubmitError = SubmitError::NotLeader {
    leader_node: None,
    no_effect: false,
};

/// Covers the time between the check of a receive and its entry, in ms.
const OVERDUE_MARGIN_MS: u64 = 100;

impl LeaderTask {
    /// Rejects the calls that a hung disk cannot serve.
    pub(super) fn reject_calls_for_hung_disk(&mut self) {
        let can_write = self.serving && !self.group.disk().writes_hang();
        self.retain_waiting(|task, call| {
            !call.forced && ((can_write && !is_receive(call)) || task.has_taken(call))
        });
        self.retract_proposed_receives();
    }

    /// Whether the return of a receive waits to be proposed.
    pub(super) fn has_waiting_return(&self) -> bool {
        self.waiting.iter().any(|call| {
            matches!(
                call.command.operation,
                Operation::ReturnUnread { .. } | Operation::UndoReceive { .. }
            )
        })
    }

    /// Rejects the waiting receives of queues with an overdue read. Returns whether there were any.
    pub(super) fn reject_receives_behind_reads(&mut self) -> bool {
        let at_ms = self.now_ms() + OVERDUE_MARGIN_MS;
        let receives = self.waiting.iter().filter(|call| is_receive(call));
        let mut queues: BTreeSet<QueueId> = receives.map(|call| call.command.queue).collect();
        queues.retain(|queue| self.pending_deliveries.has_overdue(*queue, at_ms));
        if queues.is_empty() {
            return false;
        }
        self.retain_waiting(|_, call| !(is_receive(call) && queues.contains(&call.command.queue)));
        true
    }

    fn retain_waiting(&mut self, keeps: impl Fn(&Self, &Call) -> bool) {
        let calls: Vec<Call> = self.waiting.drain().collect();
        for call in calls {
            if keeps(self, &call) {
                self.enqueue(call);
                continue;
            }
            if call.granted {
                self.long_polls.granted(call.command.queue, false);
            }
            call.refuse(DISK_BUSY);
        }
    }

    /// Follows each receive that is not applied yet with its return. The disk may come back after the consumer has gone.
    fn retract_proposed_receives(&mut self) {
        let mut retracted = Vec::new();
        let calls = self
            .proposals
            .iter_mut()
            .flat_map(|proposal| &mut proposal.calls);
        for call in calls.filter(|call| is_receive(call)) {
            if let Some(answer) = call.answer.take() {
                drop(answer.send(Err(RETRACTED)));
                retracted.push(call.command.clone());
            }
        }
        for receive in retracted {
            let operation = self.retraction_of(&receive);
            self.enqueue(own_call(self.own_command(receive.queue, operation)));
        }
    }

    /// An undo takes back all attempts of a receive. If an attempt has been applied, a consumer may have its messages.
    /// A plain return leaves those messages in flight.
    fn retraction_of(&self, command: &Command) -> Operation {
        let receive = command.request_id;
        let deliveries = Vec::new();
        if self
            .group
            .with_machine(|machine| machine.0.has_answer(receive))
        {
            Operation::ReturnUnread {
                receive,
                deliveries,
            }
        } else {
            Operation::undo(command.operation.required_level(), receive, deliveries)
        }
    }
}

fn is_receive(call: &Call) -> bool {
    matches!(call.command.operation, Operation::Receive { .. })
}
