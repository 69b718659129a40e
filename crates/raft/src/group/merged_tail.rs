//! The end of a log as a forced recovery has merged it from all replicas, and how it is applied.

use std::io;

use hikyaku_storage::{Install, LogId};
use openraft::EntryPayload;

use crate::consensus::state_machine::{AnyMachine, apply_or_fail};
use crate::consensus::types::Entry;

/// Replaces the entries that the chosen replica has not applied.
pub struct MergedTail {
    /// The index of the last entry that the replica had applied.
    pub applied_index: u64,
    /// The last entry that any replica lists, intact or not.
    pub last: LogId,
    /// The intact entries without their bodies, ascending.
    pub entries: Vec<Entry>,
    /// Holds the bodies that came from other replicas.
    pub install: Install,
}

impl MergedTail {
    /// Applies the entries below index `end`, as far as the machine accepts gaps. Returns how many it kept. Blocks.
    pub fn apply(&self, machine: &dyn AnyMachine, generation: u64, end: u64) -> io::Result<u64> {
        let applied = machine.applied();
        if applied.borrow().index != self.applied_index {
            return Err(changed_meanwhile());
        }
        let mut count: u64 = 0;
        for entry in &self.entries {
            let previous = *applied.borrow();
            let index = entry.log_id.index();
            // Each term begins with a blank entry. Without it, `previous` may be in the place of a lost entry.
            let has_start_of_term = entry.log_id.committed_leader_id().term == previous.term
                || matches!(entry.payload, EntryPayload::Blank);
            let follows = index == previous.index + 1 && has_start_of_term;
            if index >= end || !(follows || machine.skip_lost_entries()) {
                break;
            }
            apply_or_fail(machine, generation, entry)?;
            count += 1;
        }
        Ok(count.saturating_sub(machine.rejected_entries()))
    }
}

/// The error for a tail that no longer fits its replica.
pub fn changed_meanwhile() -> io::Error {
    io::Error::other("the replica has changed during the recovery; run the command again")
}
