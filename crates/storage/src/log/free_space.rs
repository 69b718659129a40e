//! Watches the space on the log's disk.

use crate::disk::space::{DiskSpace, Needs, SpaceLevel};
use crate::log::shared::Shared;
use crate::types::GroupId;
use std::sync::atomic::Ordering;

/// Segments of entries that are kept where there are no followers: with fewer, each one that is full would ask for
/// checkpoints.
const SEGMENTS_ALONE: u64 = 2;

impl Shared {
    /// Whether new messages are taken.
    pub(crate) fn has_room(&self) -> bool {
        !self.space.borrow().refuses_sends()
    }

    /// Whether new messages are rejected, or are about to be.
    pub(crate) fn is_short_of_space(&self) -> bool {
        let is_short = |free_bytes| free_bytes < self.needs().for_messages(true);
        !self.has_room() || self.disk().free_bytes().is_ok_and(is_short)
    }

    /// Whether all free space belongs to the reserve for receives, deletes and checkpoints. The group `installing`
    /// needs no room for a checkpoint, because its snapshot replaces that state.
    pub(crate) fn has_only_reserve(&self, installing: GroupId) -> bool {
        let needs = self.needs_without(Some(installing));
        let is_reserved = |free_bytes| free_bytes < needs.reserve_bytes();
        self.disk().free_bytes().is_ok_and(is_reserved)
    }

    /// Updates the level from the free space on the disk.
    pub(crate) fn check_space(&self) {
        let Ok(free_bytes) = self.disk().free_bytes() else {
            return;
        };
        let has_spares = self.files.spare_count() >= self.config.reserve_segments;
        let before = self.space.borrow().level;
        let level = self.needs().level(before, free_bytes, has_spares);
        self.note_space(DiskSpace { free_bytes, level });
    }

    /// A write found no space.
    pub(crate) fn note_full_disk(&self) {
        let free_bytes = self.disk().free_bytes().unwrap_or(0);
        let level = SpaceLevel::Reserve;
        self.note_space(DiskSpace { free_bytes, level });
    }

    /// Bytes of entries that are kept for followers that were away: less than is configured on a small
    /// volume, and none while the space is wanted for messages.
    ///
    /// Without followers as much is kept as makes the checkpoints worth their writing, which grow with the log.
    pub(crate) fn purge_budget(&self) -> u64 {
        let space = *self.space.borrow();
        if space.refuses_sends() {
            return 0;
        }
        let log_bytes = self.state().log_bytes();
        let reserve = (self.config.reserve_segments as u64 + 1) * self.files.usual_bytes();
        let unused = self.files.unused_bytes().saturating_sub(reserve);
        let volume = space.free_bytes.saturating_add(log_bytes + unused);
        let most = self.config.purge_budget_bytes.min(volume / 4);
        if self.has_followers.load(Ordering::Relaxed) {
            return most;
        }
        let least = SEGMENTS_ALONE * self.files.usual_bytes();
        most.min(least.max(log_bytes / 4))
    }

    fn needs(&self) -> Needs {
        self.needs_without(None)
    }

    fn needs_without(&self, excluded: Option<GroupId>) -> Needs {
        let state = self.state();
        let groups = state.groups.iter().filter(|(id, _)| Some(**id) != excluded);
        let checkpoints = groups.map(|(_, group)| group.checkpoint_bytes);
        // Only a new checkpoint frees the bodies of deleted messages. Half of the free space is the reserve, which has to
        // hold that checkpoint.
        let for_checkpoint = 2 * checkpoints.max().unwrap_or(0);
        Needs {
            reclaimable_bytes: state.log_bytes() - state.active.bytes,
            segment_bytes: self.files.usual_bytes(),
            min_free_bytes: self.config.min_free_bytes.max(for_checkpoint),
        }
    }

    fn note_space(&self, now: DiskSpace) {
        let mut before = now.level;
        self.space.send_if_modified(|known| {
            before = std::mem::replace(known, now).level;
            before != now.level
        });
        if before == now.level {
            return;
        }
        let free_bytes = now.free_bytes;
        let needed_bytes = self.needs().for_messages(true);
        match now.level {
            SpaceLevel::Enough => {
                tracing::info!(free_bytes, "the disk has enough free space again")
            }
            SpaceLevel::Low => tracing::warn!(
                free_bytes,
                needed_bytes,
                "the disk is nearly full: sends that need this node for a quorum are rejected"
            ),
            SpaceLevel::Reserve => tracing::warn!(
                free_bytes,
                needed_bytes,
                "the disk is full: the reserve is kept for receives and deletes"
            ),
        }
    }
}
