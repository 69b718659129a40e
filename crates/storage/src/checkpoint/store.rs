//! Keeping checkpoints: writing, loading, holding, and removing what nothing holds.

use crate::checkpoint::{self, KEPT_CHECKPOINTS, Staged, WriteError};
use crate::error::CheckpointError;
use crate::integrity::damage::{Grade, Place};
use crate::log::shared::{Shared, dead_error, dropped_error, lock};
use crate::log::state::Group;
use crate::types::{Checkpoint, GroupId, LogId};
use std::io;
use std::sync::TryLockError;

/// How many obsolete files may accumulate while checkpoints are written without a break.
const OBSOLETE_MAX: usize = 4;

/// About the encoded size of one run of live bodies.
const LIVE_RUN_BYTES: usize = 8;

impl Shared {
    /// Writes the file of a snapshot's checkpoint, which has no effect until it is passed to `write_checkpoint`.
    pub(crate) fn stage_checkpoint(
        &self,
        group: GroupId,
        incarnation: u64,
        checkpoint: &Checkpoint,
    ) -> io::Result<Staged> {
        let _one_at_a_time = lock(&self.checkpointing);
        if self.is_dead() {
            return Err(dead_error());
        }
        if self.state().incarnation(group) != incarnation {
            return Err(dropped_error());
        }
        // The name is unique, because a second snapshot can arrive before the first is installed.
        let stem = format!("{:016x}", self.files.mint().epoch);
        let staged = checkpoint::stage(self.disk(), group, checkpoint, &stem);
        staged.map_err(|error| self.stop_if_broken(error))
    }

    fn stop_if_broken(&self, error: WriteError) -> io::Error {
        match error {
            WriteError::Refused(error) => error,
            WriteError::Broken(error) => {
                self.die("cannot sync a checkpoint", &error);
                error
            }
        }
    }

    /// Writes a checkpoint durably and counts it as kept. The checkpoint of a snapshot comes with its file, as
    /// `installed`. It replaces all others, because the log between them and it does not exist.
    pub(crate) fn write_checkpoint(
        &self,
        group: GroupId,
        incarnation: u64,
        checkpoint: &Checkpoint,
        installed: Option<&Staged>,
    ) -> Result<(), CheckpointError> {
        let one_at_a_time = lock(&self.checkpointing);
        if self.is_dead() {
            return Err(dead_error().into());
        }
        let newest = {
            let state = self.state();
            if state.incarnation(group) != incarnation {
                return Err(dropped_error().into());
            }
            let known = state.groups.get(&group);
            known.and_then(|group| group.kept.last().copied())
        };
        if newest.is_some_and(|newest| newest.index > checkpoint.id.index) {
            let text = format!("checkpoint {} is older than the latest one", checkpoint.id);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text).into());
        }
        let written = match installed {
            Some(staged) => staged.publish(self.disk(), group, checkpoint.id),
            None => checkpoint::write(self.disk(), group, checkpoint),
        };
        self.note_checkpoint_size(group, checkpoint);
        written.map_err(|error| self.stop_if_broken(error))?;
        tracing::trace!(target: "crash_point", "checkpoint_durable");
        self.counters.checkpoints.add(1);
        self.keep(group, incarnation, checkpoint.id, installed.is_some())?;
        self.remove_release_markers(group);
        self.damage.checkpointed(group);
        drop(one_at_a_time);
        self.reclaim_signal.raise();
        Ok(())
    }

    /// Lets the reserve of the disk follow the size of a group's checkpoints.
    fn note_checkpoint_size(&self, group: GroupId, checkpoint: &Checkpoint) {
        let bytes = checkpoint.state.len() + checkpoint.live.len() * LIVE_RUN_BYTES;
        if let Some(known) = self.state().groups.get_mut(&group) {
            known.checkpoint_bytes = bytes as u64;
        }
    }

    fn keep(
        &self,
        id: GroupId,
        incarnation: u64,
        checkpoint: LogId,
        installed: bool,
    ) -> io::Result<()> {
        let mut state = self.state();
        if state.incarnation(id) != incarnation {
            // The drop of the replica removes the file when the lock is free.
            return Err(dropped_error());
        }
        let group = state.groups.entry(id).or_default();
        group.kept.retain(|kept| *kept != checkpoint);
        group.kept.push(checkpoint);
        let keep = if installed { 1 } else { KEPT_CHECKPOINTS };
        let surplus = group.kept.len().saturating_sub(keep);
        let mut dropped: Vec<LogId> = group.kept.drain(..surplus).collect();
        // One that is whole is there now.
        dropped.append(&mut group.damaged);
        let held = group.held();
        let unheld = dropped.into_iter().filter(|old| !held.contains(old));
        state.obsolete.extend(unheld.map(|old| (id, old)));
        Ok(())
    }

    /// Reads the newest kept checkpoint that is whole. A damaged one is no longer counted as kept.
    pub(crate) fn load_checkpoint(
        &self,
        group: GroupId,
    ) -> Result<Option<Checkpoint>, CheckpointError> {
        loop {
            let (newest, purged) = {
                let state = self.state();
                let Some(known) = state.groups.get(&group) else {
                    return Ok(None);
                };
                (known.kept.last().copied(), known.markers.purged)
            };
            let Some(newest) = newest else {
                let Some(purged) = purged else {
                    return Ok(None);
                };
                let what = format!("the log is purged up to {purged} and no checkpoint is intact");
                let place = Place::Checkpoint(group, purged);
                self.damage.lost(group, Grade::Checkpoint, place, &what);
                return Err(CheckpointError::Damaged { group, what });
            };
            match checkpoint::read(self.disk(), group, newest)? {
                Some(checkpoint) => {
                    self.note_checkpoint_size(group, &checkpoint);
                    return Ok(Some(checkpoint));
                }
                None => self.drop_damaged(group, newest),
            }
        }
    }

    /// A kept checkpoint is damaged: it is kept no longer. Its file stays until there is a new one.
    pub(crate) fn drop_damaged(&self, group: GroupId, id: LogId) {
        let mut state = self.state();
        let Some(known) = state.groups.get_mut(&group) else {
            return;
        };
        let before = known.kept.len();
        known.kept.retain(|kept| *kept != id);
        if known.kept.len() == before {
            return;
        }
        tracing::trace!(target: "rare_path", "corrupted_checkpoint_dropped");
        known.damaged.push(id);
        let lost = known.kept.is_empty() && known.markers.purged.is_some();
        drop(state);
        self.damage.checkpoint(group, id);
        if lost {
            // What is in memory of the machine is whole: a new checkpoint may still save the replica.
            tracing::error!(%group, "no intact checkpoint remains until a new one is written");
        }
    }

    /// Keeps one checkpoint of each group, the newest: an older one holds the bodies of messages that were
    /// deleted since. Where the newest is damaged, the older one stays.
    pub(crate) fn drop_older_checkpoints(&self) -> io::Result<()> {
        let newest_of_several = |(id, group): (&GroupId, &Group)| match group.kept.as_slice() {
            [_, .., newest] => Some((*id, *newest)),
            _ => None,
        };
        let groups: Vec<_> = {
            let state = self.state();
            state.groups.iter().filter_map(newest_of_several).collect()
        };
        for (group, newest) in groups {
            if checkpoint::read(self.disk(), group, newest)?.is_none() {
                self.drop_damaged(group, newest);
                continue;
            }
            let mut state = self.state();
            let Some(known) = state.groups.get_mut(&group) else {
                continue;
            };
            let Some(older) = known.kept.iter().position(|kept| *kept == newest) else {
                continue;
            };
            tracing::trace!(target: "rare_path", "older_checkpoint_dropped_for_space");
            let older: Vec<LogId> = known.kept.drain(..older).collect();
            let older = older.into_iter().map(|id| (group, id));
            state.obsolete.extend(older);
        }
        Ok(())
    }

    /// Holds a group's newest checkpoint. Every `pin` is undone by one `unpin`.
    pub(crate) fn pin(&self, group: GroupId, incarnation: u64) -> Option<LogId> {
        let mut state = self.state();
        if state.incarnation(group) != incarnation {
            return None;
        }
        let group = state.groups.get_mut(&group)?;
        let newest = *group.kept.last()?;
        group.pins.entry(newest.index).or_insert((newest, 0)).1 += 1;
        Some(newest)
    }

    pub(crate) fn unpin(&self, id: GroupId, incarnation: u64, checkpoint: LogId) {
        let mut state = self.state();
        if state.incarnation(id) != incarnation {
            return;
        }
        let Some(group) = state.groups.get_mut(&id) else {
            return;
        };
        if let Some((_, count)) = group.pins.get_mut(&checkpoint.index) {
            *count -= 1;
            if *count == 0 {
                group.pins.remove(&checkpoint.index);
            }
        }
        if !group.held().contains(&checkpoint) {
            state.obsolete.push((id, checkpoint));
        }
        drop(state);
        self.reclaim_signal.raise();
    }

    /// Removes checkpoint files that nothing holds.
    pub(crate) fn remove_obsolete(&self) -> io::Result<()> {
        if self.state().obsolete.is_empty() {
            return Ok(());
        }
        // A replica that comes after a dropped one may write a checkpoint of the same name.
        let _one_at_a_time = match self.checkpointing.try_lock() {
            Ok(guard) => guard,
            // The reclaimer also prepares the writer's segments, so it waits for a checkpoint only if it must free space.
            Err(_) if self.has_room() && self.state().obsolete.len() < OBSOLETE_MAX => {
                return Ok(());
            }
            Err(TryLockError::WouldBlock) => lock(&self.checkpointing),
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
        };
        let mut state = self.state();
        let mut obsolete = std::mem::take(&mut state.obsolete);
        obsolete.retain(|(group, id)| {
            let known = state.groups.get(group);
            !known.is_some_and(|known| known.held().contains(id))
        });
        drop(state);
        for (group, id) in obsolete {
            self.remove_checkpoint(group, id)?;
            tracing::trace!(target: "crash_point", "checkpoint_obsolete_removed");
        }
        Ok(())
    }

    /// Removes a checkpoint's file, if it exists. A large one is freed in steps.
    pub(crate) fn remove_checkpoint(&self, group: GroupId, id: LogId) -> io::Result<()> {
        let (dir, path) = (checkpoint::group_dir(group), checkpoint::path(group, id));
        match self.files.free_queue.unlink(self.disk(), &dir, &path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}
