//! Installing a snapshot that another replica sends.
//!
//! In this order, so that a crash at any point leaves a group that is as before or as after:
//! bodies durable as cold segments, the checkpoint written under a temporary name, entries that conflict truncated,
//! the checkpoint renamed, the log purged up to it. Recovery does the last step if the crash came before it.
//!
//! Only the first two steps allocate space. A caller that runs them with [`Install::prepare`] can still decline the
//! snapshot. The volume never needs room for two backlogs: bodies that the replica has are not written again
//! (`local_bodies`), and its obsolete bodies can be freed first (`release`).

use crate::checkpoint::local_bodies::LocalBodies;
use crate::checkpoint::{Names, Staged};
use crate::disk::is_full;
use crate::error::CheckpointError;
use crate::log::engine::Engine;
use crate::log::shared::dropped_error;
use crate::log::state::{Change, Release};
use crate::read::reader::{DISK_ERROR, body_of};
use crate::reclaim::Floor;
use crate::segment::cold::{ColdWriter, FRAME};
use crate::segment::files::Purpose;
use crate::segment::markers::Markers;
use crate::segment::record::Tag;
use crate::types::{Checkpoint, GroupId, LogId};
use bytes::Bytes;
use std::io;
use std::sync::Arc;

/// A snapshot being installed. Dropping it unfinished leaves the group's state as it was, and frees what was written.
///
/// A call that fails because the disk is full may be repeated.
pub struct Install {
    engine: Arc<Engine>,
    group: GroupId,
    incarnation: u64,
    cold: Option<ColdWriter>,
    /// Bodies of one entry, written together.
    entry: Option<(LogId, Vec<(u32, Bytes)>)>,
    /// The group's floor when the install began.
    floor: Floor,
    /// Loaded for the first body.
    local_bodies: Option<LocalBodies>,
    has_sealed_segment: bool,
    /// A write failed and lost bodies that were added, so the install can never finish.
    has_lost_bodies: bool,
    staged: Option<Staged>,
    has_released: bool,
}

impl Install {
    pub(crate) fn new(engine: Arc<Engine>, group: GroupId, incarnation: u64) -> Install {
        let mut state = engine.shared.state();
        let known = state.groups.get(&group);
        let floor = known.and_then(|known| known.checkpointed_floor());
        // What is installed for a replica that was dropped is refused when it is added.
        if state.incarnation(group) == incarnation {
            state.groups.entry(group).or_default().installs += 1;
        }
        drop(state);
        Install {
            engine,
            group,
            incarnation,
            cold: None,
            entry: None,
            floor,
            local_bodies: None,
            has_sealed_segment: false,
            has_lost_bodies: false,
            staged: None,
            has_released: false,
        }
    }

    /// Adds a live body, unless the replica stores the same bytes under its name. Bodies come in order of their names. Blocks.
    pub fn add(&mut self, entry: LogId, ordinal: u32, body: Bytes) -> Result<(), CheckpointError> {
        let shared = &self.engine.shared;
        // The sender leaves a body empty if it cannot repair it. That must not hide the last intact copy.
        let body = if body.is_empty() {
            let copies = match shared.copies(self.group, entry) {
                Err(error) if error.may_be_transient() => return Err(unreadable_last_copy()),
                copies => copies.unwrap_or_default(),
            };
            match body_of(&copies, ordinal) {
                Err(Some((_, _, DISK_ERROR))) => return Err(unreadable_last_copy()),
                local => local.unwrap_or_default(),
            }
        } else {
            body
        };
        let local_bodies = self
            .local_bodies
            .get_or_insert_with(|| LocalBodies::new(self.group, self.floor));
        if local_bodies.contains(shared, (entry, ordinal), &body) {
            return Ok(());
        }
        self.add_copy(entry, ordinal, body)
    }

    /// Adds a body, whether or not the replica stores it. Blocks.
    pub(crate) fn add_copy(
        &mut self,
        entry: LogId,
        ordinal: u32,
        body: Bytes,
    ) -> Result<(), CheckpointError> {
        match &mut self.entry {
            Some((id, bodies)) if *id == entry && room_for(bodies, &body, &self.engine) => {
                bodies.push((ordinal, body));
            }
            _ => {
                self.write_entry()?;
                self.entry = Some((entry, vec![(ordinal, body)]));
            }
        }
        Ok(())
    }

    fn write_entry(&mut self) -> Result<(), CheckpointError> {
        if self.has_lost_bodies {
            return Err(no_space());
        }
        // The entry stays until it is written, for a caller that waits for space.
        let Some((id, bodies)) = self.entry.clone() else {
            return Ok(());
        };
        let cost: u64 = bodies
            .iter()
            .map(|(_, body)| body.len() as u64 + 16)
            .sum::<u64>()
            + 64;
        if self.cold.as_ref().is_some_and(|cold| !cold.fits(cost)) {
            self.finish_segment()?;
        }
        let cold = match &mut self.cold {
            Some(cold) => cold,
            None => {
                // A small snapshot may use the reserve: it can bring the deletions that free a full disk.
                if self.has_sealed_segment && self.engine.shared.has_only_reserve(self.group) {
                    return Err(no_space());
                }
                let tag = self.mint()?;
                // The head of a segment is a few sectors.
                let room = (Purpose::Install, cost + 2 * FRAME);
                let started = ColdWriter::start(&self.engine.shared.files, room, tag, Vec::new())?;
                self.cold.insert(started.ok_or_else(no_space)?)
            }
        };
        let written = cold.push_bodies(self.group, id, &bodies);
        let bytes = self.check(written)?;
        self.engine.shared.counters.bytes_compacted.add(bytes);
        self.entry = None;
        Ok(())
    }

    /// A tag that separates the bodies of this replica from those of a later one.
    fn mint(&self) -> io::Result<Tag> {
        let state = self.engine.shared.state();
        if state.incarnation(self.group) == self.incarnation {
            Ok(self.engine.shared.files.mint())
        } else {
            Err(dropped_error())
        }
    }

    fn finish_segment(&mut self) -> Result<(), CheckpointError> {
        let Some(cold) = self.cold.take() else {
            return Ok(());
        };
        let finished = cold.finish(&self.engine.shared.files);
        let segment = self.check(finished)?;
        self.engine.shared.state().seal(segment);
        self.has_sealed_segment = true;
        // The reclaimer replaces the spare, and notices a disk that is filling up.
        self.engine.shared.reclaim_signal.raise();
        Ok(())
    }

    /// A failed write or sync is fatal, unless the disk is only full.
    fn check<T>(&mut self, outcome: io::Result<T>) -> Result<T, CheckpointError> {
        outcome.map_err(|error| {
            self.has_lost_bodies = true;
            if !is_full(&error) {
                self.engine
                    .shared
                    .die("cannot write the message bodies of a snapshot", &error);
            }
            error.into()
        })
    }

    /// Makes the bodies durable beside what the group has, whose state stays. Blocks.
    pub(crate) fn finish_bodies(mut self) -> Result<(), CheckpointError> {
        self.write_entry()?;
        self.finish_segment()
    }

    /// Lets reclaim free the bodies that `snapshot` does not name, although the group's checkpoints do. Only the first
    /// call has an effect, and it ignores the state of `snapshot`. Blocks.
    ///
    /// This cannot be undone. The caller must have checked that the snapshot continues the replica's history.
    pub fn release_obsolete_bodies(&mut self, snapshot: &Checkpoint) {
        if std::mem::replace(&mut self.has_released, true) {
            return;
        }
        let shared = &self.engine.shared;
        let marked = shared.write_release_marker(self.group, self.incarnation, snapshot.id.index);
        if let Err(error) = marked {
            // The marker only prevents a false alarm, so a disk that cannot take it still gets its space back.
            tracing::warn!(group = %self.group, %error, "failed to record the release of deleted message bodies");
        }
        let names = Names {
            leaders: snapshot.leaders.clone(),
            live: snapshot.live.clone(),
        };
        let mut state = shared.state();
        let is_current = state.incarnation(self.group) == self.incarnation;
        if let Some(group) = state.groups.get_mut(&self.group).filter(|_| is_current) {
            group.release = Some(Arc::new(Release {
                id: snapshot.id,
                names,
            }));
        }
        drop(state);
        shared.reclaim_signal.raise();
    }

    /// Writes all that needs disk space, without changing the group's state. A full disk then cannot fail `finish` with
    /// the same checkpoint. Blocks.
    pub fn prepare(&mut self, checkpoint: &Checkpoint) -> Result<(), CheckpointError> {
        if self.staged.is_some() {
            return Ok(());
        }
        self.local_bodies = None;
        self.write_entry()?;
        self.finish_segment()?;
        tracing::trace!(target: "crash_point", "snapshot_bodies_durable");
        let shared = &self.engine.shared;
        // A write that has to fail would take the last free bytes from the log.
        let state_bytes = checkpoint.state.len() as u64;
        if shared
            .disk()
            .free_bytes()
            .is_ok_and(|free| free < state_bytes)
        {
            return Err(no_space());
        }
        self.staged = Some(shared.stage_checkpoint(self.group, self.incarnation, checkpoint)?);
        Ok(())
    }

    /// Makes the snapshot the group's state. Blocks.
    pub fn finish(mut self, checkpoint: Checkpoint) -> Result<(), CheckpointError> {
        self.prepare(&checkpoint)?;
        let conflict = {
            let state = self.engine.shared.state();
            let markers = state.groups.get(&self.group).map(|group| &group.markers);
            markers.and_then(|markers| conflict_before(markers, checkpoint.id))
        };
        let (engine, group, incarnation) = (&self.engine, self.group, self.incarnation);
        if let Some(last_kept) = conflict {
            engine.submit_and_wait(group, incarnation, Change::Truncate(last_kept))?;
        }
        engine
            .shared
            .write_checkpoint(group, incarnation, &checkpoint, self.staged.as_ref())?;
        self.staged = None;
        tracing::trace!(target: "crash_point", "snapshot_checkpoint_durable");
        match engine.submit_and_wait(group, incarnation, Change::Purge(checkpoint.id)) {
            // A log in task mode cannot wait for space. The purge stays in its queue.
            Err(error) if is_full(&error) => Ok(()),
            purged => Ok(purged?),
        }
    }
}

fn no_space() -> CheckpointError {
    io::Error::new(io::ErrorKind::StorageFull, "no disk space for a snapshot").into()
}

fn unreadable_last_copy() -> CheckpointError {
    io::Error::other("the disk returned a read error for the last copy of a message").into()
}

/// Where the log must end before a checkpoint may be written, if it has another entry in its place: that
/// one and what follows was never committed. The entries before it stay until the checkpoint is durable,
/// and so do those of a log that does not reach so far: the replica has acknowledged them.
fn conflict_before(markers: &Markers, checkpoint: LogId) -> Option<Option<LogId>> {
    let leader = markers.leader_of(checkpoint.index)?;
    let before = checkpoint.index.checked_sub(1);
    let last_kept = before.and_then(|index| {
        let leader = markers.leader_of(index)?;
        Some(LogId { leader, index })
    });
    (leader != checkpoint.leader).then_some(last_kept)
}

fn room_for(bodies: &[(u32, Bytes)], body: &Bytes, engine: &Engine) -> bool {
    let bytes: usize = bodies.iter().map(|(_, body)| body.len()).sum();
    ((bytes + body.len()) as u64) < engine.shared.config.max_entry_bytes
}

impl Drop for Install {
    fn drop(&mut self) {
        if let Some(cold) = self.cold.take() {
            cold.abandon(&self.engine.shared.files);
        }
        if let Some(Staged { path, file }) = self.staged.take() {
            // The length 0 prevents a truncation, which would destroy a file that a failed `finish` has renamed.
            self.engine.shared.files.free_queue.push(path, file, 0);
        }
        let mut state = self.engine.shared.state();
        let current = state.incarnation(self.group) == self.incarnation;
        let group = state.groups.get_mut(&self.group).filter(|_| current);
        if let Some(group) = group {
            group.installs = group.installs.saturating_sub(1);
            if self.has_released {
                group.release = None;
            }
        }
        drop(state);
        self.engine.shared.reclaim_signal.raise();
    }
}
