//! Opening a group for one replica, and dropping what is here of it.

use crate::checkpoint;
use crate::error::ClaimError;
use crate::log::engine::Engine;
use crate::log::shared::{dead_error, lock};
use crate::log::state::{Change, State};
use crate::segment::files::Files;
use crate::segment::markers::Markers;
use crate::segment::owner::{Owner, Since};
use crate::types::GroupId;
use std::io;

/// Which replica the records of a group belong to, as seen by one that is to be opened.
enum Ownership {
    /// To this replica.
    Own,
    /// To another replica.
    Other(u64),
    /// Records without an owner: the volume is older than owner records.
    Unclaimed,
    /// There are none.
    Empty,
}

impl State {
    fn ownership(&self, group: GroupId, replica: u64) -> Ownership {
        let Some(known) = self.groups.get(&group) else {
            return Ownership::Empty;
        };
        match known.markers.owner {
            Some(owner) if owner.replica == replica => Ownership::Own,
            Some(owner) => Ownership::Other(owner.replica),
            None if known.markers == Markers::default() && known.kept.is_empty() => {
                Ownership::Empty
            }
            None => Ownership::Unclaimed,
        }
    }

    /// Where the records begin of a replica that begins now.
    fn since_now(&self, files: &Files) -> Since {
        Since {
            hot: self.active.tag.epoch,
            cold: files.mint().epoch,
        }
    }
}

impl Engine {
    /// Gives a group that belongs to no replica to this one. Returns the incarnation for its handles.
    pub(crate) fn claim(&self, group: GroupId, replica: u64) -> Result<u64, ClaimError> {
        if self.shared.is_dead() {
            return Err(dead_error().into());
        }
        self.sweep(group, replica)?;
        let state = self.shared.state();
        let since = match state.ownership(group, replica) {
            Ownership::Own => return Ok(state.incarnation(group)),
            Ownership::Other(here) => {
                let asked = replica;
                return Err(ClaimError::OtherReplica { group, here, asked });
            }
            Ownership::Unclaimed => Since::default(),
            Ownership::Empty => state.since_now(&self.shared.files),
        };
        let incarnation = state.incarnation(group);
        let change = Change::Own(Owner { replica, since });
        self.and_wait(|done| self.shared.enqueue(state, group, change, Some(done)))?;
        Ok(incarnation)
    }

    /// Removes the checkpoints that a dropped replica left, if its drop could not.
    fn sweep(&self, group: GroupId, replica: u64) -> io::Result<()> {
        let _one_at_a_time = lock(&self.shared.checkpointing);
        let ownership = self.shared.state().ownership(group, replica);
        if matches!(ownership, Ownership::Empty) {
            self.remove_checkpoints(group)?;
        }
        Ok(())
    }

    fn remove_checkpoints(&self, group: GroupId) -> io::Result<()> {
        let disk = self.shared.disk();
        let removed = checkpoint::list(disk, group).and_then(|ids| {
            for id in ids {
                self.shared.remove_checkpoint(group, id)?;
            }
            checkpoint::remove_group(disk, group)
        });
        // A name whose removal may not be durable would bring back a dropped replica's state.
        removed.inspect_err(|error| {
            self.shared
                .die("cannot remove a replica's checkpoints", error)
        })
    }

    /// Drops a group. The record comes first: a crash in between leaves files that the next start
    /// removes, never a group without its vote.
    pub(crate) fn forget(&self, group: GroupId, incarnation: u64) -> io::Result<()> {
        self.submit_and_wait(group, incarnation, Change::Forget)?;
        tracing::trace!(target: "crash_point", "membership_replica_forgotten");
        {
            let _one_at_a_time = lock(&self.shared.checkpointing);
            self.remove_checkpoints(group)?;
        }
        self.shared
            .submit(group, incarnation + 1, Change::Forgotten, None);
        self.shared.reclaim_signal.raise();
        Ok(())
    }
}
