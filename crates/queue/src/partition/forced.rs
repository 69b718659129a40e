//! Forced commands: an operator ends deliveries without their receipt handles.
//!
//! The log holds only ordinary commands, so replicas of every release apply them alike. The leader builds them from
//! its state, which is exact only while no other entry is in progress and they come first in their own.
//!
//! - A release is a `ChangeVisibility` to zero. A standard queue accepts the handle of any delivery, so the leader
//!   checks the receive number.
//! - A forced move is a release followed by a `Move` in the same entry, so no receive comes between them.

use super::Partition;
use super::lost_handles::NO_PARTITION;
use crate::command::{ChosenMessage, Command, Operation, VisibilityChange};
use crate::handle::ReceiptHandle;
use crate::ids::{Name, PackedName, PartitionId, QueueId};
use crate::slice::dead_lettering::MOVES_MAX;

/// No entry has the index 0.
pub(super) const NO_MESSAGE: Name = Name {
    index: 0,
    ordinal: 0,
};

impl Operation {
    /// Ends deliveries, each given by message and receive number. After [`Partition::prepare_forced`], one that has
    /// already ended fails with `NotAvailable`. Without that, as on a leader of an older release, all fail with
    /// `ForeignHandle`.
    pub fn release(queue: QueueId, deliveries: &[(Name, u32)]) -> Self {
        let changes = deliveries.iter();
        let changes = changes.map(|delivery| end_delivery(NO_PARTITION, queue, *delivery));
        Self::ChangeVisibility {
            changes: changes.collect(),
        }
    }
}

impl Partition {
    /// Completes a release or a forced move for the next entry, whose log time is `now`. Returns the operation that
    /// must directly precede it, if there is one.
    pub fn prepare_forced(&self, command: &mut Command, now: u64) -> Option<Operation> {
        let now = now.max(self.applied.now);
        if let Operation::ChangeVisibility { changes } = &mut command.operation {
            for VisibilityChange { handle, .. } in changes {
                handle.partition = self.id;
                if !self.is_held(command.queue, handle.name, handle.receive_number, now) {
                    handle.name = NO_MESSAGE;
                }
            }
            return None;
        }
        match &command.operation {
            Operation::Move { messages, target } if self.will_move(command, *target, now) => {
                self.release_all(command.queue, messages, now)
            }
            _ => None,
        }
    }

    /// Whether a move will be applied. One that is rejected must leave its messages in flight.
    fn will_move(&self, command: &Command, target: QueueId, now: u64) -> bool {
        let descriptor = self.descriptor(command.queue);
        now <= command.not_after
            && !self.has_answer(command.request_id)
            && descriptor.is_some_and(|it| it.version >= command.descriptor_version)
            && self.place(command.queue, Some(target), None).is_ok()
    }

    fn release_all(
        &self,
        queue: QueueId,
        messages: &[ChosenMessage],
        now: u64,
    ) -> Option<Operation> {
        let slice = self.slice(queue)?;
        let changes = messages.iter().take(MOVES_MAX).filter_map(|message| {
            let found = slice.tracked(PackedName::from_name(message.name)?)?;
            let delivery = (message.name, found.receive_number());
            let change = end_delivery(self.id, queue, delivery);
            found.is_in_flight(now).then_some(change)
        });
        let changes: Vec<VisibilityChange> = changes.collect();
        (!changes.is_empty()).then_some(Operation::ChangeVisibility { changes })
    }
}

fn end_delivery(
    partition: PartitionId,
    queue: QueueId,
    (name, receive_number): (Name, u32),
) -> VisibilityChange {
    // A change to zero ignores the times in a handle.
    let handle = ReceiptHandle {
        partition,
        queue,
        name,
        receive_number,
        received_at: 0,
        deadline: 0,
    };
    VisibilityChange {
        handle,
        timeout_ms: 0,
    }
}
