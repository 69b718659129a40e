//! Installing a snapshot that another replica sends.
//!
//! In this order, so that a crash at any point leaves a group that is as before or as after:
//! bodies durable as cold segments, entries that conflict truncated, the checkpoint durable, the log
//! purged up to it. Recovery does the last step if the crash came before it.

use crate::disk::is_full;
use crate::error::CheckpointError;
use crate::log::engine::Engine;
use crate::log::shared::dropped_error;
use crate::log::state::Change;
use crate::segment::cold::{ColdWriter, FRAME};
use crate::segment::files::Purpose;
use crate::segment::markers::Markers;
use crate::segment::record::Tag;
use crate::types::{Checkpoint, GroupId, LogId};
use bytes::Bytes;
use std::io;
use std::sync::Arc;

/// A snapshot being installed. Dropping it unfinished leaves the group as it was.
pub struct Install {
    engine: Arc<Engine>,
    group: GroupId,
    incarnation: u64,
    cold: Option<ColdWriter>,
    /// Bodies of one entry, written together.
    entry: Option<(LogId, Vec<(u32, Bytes)>)>,
}

impl Install {
    pub(crate) fn new(engine: Arc<Engine>, group: GroupId, incarnation: u64) -> Install {
        let mut state = engine.shared.state();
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
        }
    }

    /// Adds a live body. Bodies come in order of their names. Blocks.
    pub fn add(&mut self, entry: LogId, ordinal: u32, body: Bytes) -> Result<(), CheckpointError> {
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
        let Some((id, bodies)) = self.entry.take() else {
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
                let full = || {
                    io::Error::new(
                        io::ErrorKind::StorageFull,
                        "no disk space for the message bodies of a snapshot",
                    )
                };
                let tag = self.mint()?;
                // The head of a segment is a few sectors.
                let room = (Purpose::Install, cost + 2 * FRAME);
                let started = ColdWriter::start(&self.engine.shared.files, room, tag, Vec::new())?;
                self.cold.insert(started.ok_or_else(full)?)
            }
        };
        let written = cold.push_bodies(self.group, id, &bodies);
        self.engine
            .shared
            .counters
            .bytes_compacted
            .add(self.check(written)?);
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
        Ok(())
    }

    /// A failed write or sync is fatal, unless the disk is only full.
    fn check<T>(&self, outcome: io::Result<T>) -> Result<T, CheckpointError> {
        outcome.map_err(|error| {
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

    /// Makes the snapshot the group's state. Blocks.
    pub fn finish(mut self, checkpoint: Checkpoint) -> Result<(), CheckpointError> {
        self.write_entry()?;
        self.finish_segment()?;
        tracing::trace!(target: "crash_point", "snapshot_bodies_durable");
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
            .write_checkpoint(group, incarnation, &checkpoint, true)?;
        tracing::trace!(target: "crash_point", "snapshot_checkpoint_durable");
        engine.submit_and_wait(group, incarnation, Change::Purge(checkpoint.id))?;
        Ok(())
    }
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
        let mut state = self.engine.shared.state();
        let current = state.incarnation(self.group) == self.incarnation;
        let group = state.groups.get_mut(&self.group).filter(|_| current);
        if let Some(group) = group {
            group.installs = group.installs.saturating_sub(1);
        }
        drop(state);
        self.engine.shared.reclaim_signal.raise();
    }
}
