//! Receipt handles from a history that a restore from disk images undid.
//!
//! A restored log reuses its indexes, so such a handle can name a new message. Its receive number and time give it
//! away. The leader checks them before it proposes a command, which works at every format level.

use super::Partition;
use crate::command::Operation;
use crate::handle::ReceiptHandle;
use crate::ids::{PackedName, PartitionId};

/// No partition has this id, so every release rejects a handle with it as foreign.
pub(super) const NO_PARTITION: PartitionId = PartitionId(u32::MAX);

impl Partition {
    /// Makes the operation fail for each receipt handle that the applied entries cannot have issued.
    pub fn invalidate_lost_handles(&self, operation: &mut Operation) {
        let check = |handle: &mut ReceiptHandle| {
            if !self.may_have_issued(handle) {
                handle.partition = NO_PARTITION;
            }
        };
        match operation {
            Operation::Delete { handles } => handles.iter_mut().for_each(check),
            Operation::ChangeVisibility { changes } => {
                changes.iter_mut().for_each(|it| check(&mut it.handle));
            }
            _ => {}
        }
    }

    fn may_have_issued(&self, handle: &ReceiptHandle) -> bool {
        if handle.received_at > self.applied.now {
            return false;
        }
        let Some(slice) = self.slice(handle.queue) else {
            return true;
        };
        let name = PackedName::from_name(handle.name);
        let Some((name, tracked)) = name.and_then(|it| Some((it, slice.tracked(it)?))) else {
            return true;
        };
        let first_received_at = slice.with(name).first_received_at(name, tracked);
        match handle.receive_number {
            number if number > tracked.receive_number() => false,
            // The time of a receive that was taken back is not stored.
            _ if tracked.receive_count < tracked.receive_number() => true,
            1 => handle.received_at == first_received_at,
            _ => handle.received_at >= first_received_at,
        }
    }
}
