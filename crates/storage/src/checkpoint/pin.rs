//! A checkpoint held for a snapshot that is being sent.

use crate::checkpoint;
use crate::checkpoint::live_bodies::LiveSet;
use crate::error::{CheckpointError, ReadError};
use crate::log::engine::Engine;
use crate::segment::markers::leader_at;
use crate::types::{Checkpoint, GroupId, LogId};
use bytes::Bytes;
use std::sync::Arc;

/// Holds a checkpoint, the bodies that it names and the log after it, until it is dropped.
///
/// While it is held, `GroupLog::checkpoint_ids` lists the checkpoint, so that the log after it is
/// not purged either.
pub struct CheckpointPin {
    engine: Arc<Engine>,
    group: GroupId,
    incarnation: u64,
    id: LogId,
    meta: Bytes,
}

/// A [`CheckpointPin`] whose checkpoint is in memory.
pub struct SnapshotPin {
    pin: CheckpointPin,
    checkpoint: Checkpoint,
    live: LiveSet,
}

impl CheckpointPin {
    pub(crate) fn new(
        engine: &Arc<Engine>,
        group: GroupId,
        incarnation: u64,
    ) -> Result<Self, CheckpointError> {
        let shared = &engine.shared;
        loop {
            let id = shared
                .pin(group, incarnation)
                .ok_or(CheckpointError::None(group))?;
            let mut pin = Self {
                engine: Arc::clone(engine),
                group,
                incarnation,
                id,
                meta: Bytes::new(),
            };
            if let Some(meta) = checkpoint::read_meta(shared.disk(), group, id)? {
                pin.meta = meta;
                return Ok(pin);
            }
            // The older one is as good, with the log after it.
            shared.drop_damaged(group, id);
        }
    }

    /// See [`Checkpoint::id`].
    pub fn id(&self) -> LogId {
        self.id
    }

    /// See [`Checkpoint::meta`].
    pub fn meta(&self) -> &[u8] {
        &self.meta
    }

    /// Reads the whole checkpoint. If it is corrupted, the next pin holds the one before it. Blocks.
    pub fn load(self) -> Result<SnapshotPin, CheckpointError> {
        let (shared, group) = (&self.engine.shared, self.group);
        let Some(checkpoint) = checkpoint::read(shared.disk(), group, self.id)? else {
            shared.drop_damaged(group, self.id);
            let what = format!("checkpoint {} is corrupted", self.id);
            return Err(CheckpointError::Damaged { group, what });
        };
        Ok(SnapshotPin {
            pin: self,
            live: LiveSet::new(&checkpoint.live),
            checkpoint,
        })
    }
}

impl SnapshotPin {
    /// The checkpoint that is held.
    pub fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    /// The live bodies in order, from a name on: a transfer that broke off goes on where it was.
    /// A body that is beyond repair is empty.
    pub fn bodies(
        &self,
        from_index: u64,
        from_ordinal: u32,
    ) -> impl Iterator<Item = Result<(LogId, u32, Bytes), ReadError>> + '_ {
        self.live
            .names_from(from_index, from_ordinal)
            .map(|(index, ordinal)| {
                let leader = leader_at(&self.checkpoint.leaders, index).unwrap_or_default();
                let id = LogId { leader, index };
                let shared = &self.pin.engine.shared;
                let group = self.pin.group;
                let body = match shared.read_body(group, id, ordinal) {
                    Err(ReadError::Damaged { .. })
                        if shared.damage.is_beyond_repair(group, (id, ordinal)) =>
                    {
                        Bytes::new()
                    }
                    body => body?,
                };
                Ok((id, ordinal, body))
            })
    }
}

impl Drop for CheckpointPin {
    fn drop(&mut self) {
        self.engine
            .shared
            .unpin(self.group, self.incarnation, self.id);
    }
}
