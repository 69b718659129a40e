//! Releases a replica's obsolete bodies before a snapshot is installed, when the disk cannot hold both.
//!
//! A snapshot contains only committed entries. If it does not name a body of one of those entries, a quorum has
//! deleted that message. Raft does not let the replica serve before it has applied the deletion, so the body is never
//! needed again, even if the install fails. Entries, votes and checkpoints are not released.
//!
//! The replica's own checkpoints still name the released bodies. The empty file `ckpt/<group>/<index>.released` records
//! that checkpoints before that index may do so. Without the file, a restart reports the bodies as corrupted.

use crate::checkpoint::group_dir;
use crate::log::shared::{Shared, lock};
use crate::types::{GroupId, LogId};
use std::io;

const MARKER_SUFFIX: &str = ".released";

impl Shared {
    /// Records durably that the snapshot at `index` releases bodies.
    pub(crate) fn write_release_marker(
        &self,
        group: GroupId,
        incarnation: u64,
        index: u64,
    ) -> io::Result<()> {
        // A dropped replica's directory is removed under this lock.
        let _one_at_a_time = lock(&self.checkpointing);
        if self.state().incarnation(group) != incarnation {
            return Ok(());
        }
        let earlier = self.release_markers(group).into_iter().max();
        if earlier >= Some(index) {
            return Ok(());
        }
        let dir = group_dir(group);
        let path = marker_path(group, index);
        self.disk().create_dir(&dir)?;
        match earlier {
            Some(earlier) => self.disk().rename(&marker_path(group, earlier), &path)?,
            None => drop(self.disk().create(&path)?),
        }
        self.disk().sync_dir(&dir)
    }

    /// Whether a later snapshot may have released bodies that a checkpoint names.
    pub(crate) fn may_name_released_bodies(&self, group: GroupId, checkpoint: LogId) -> bool {
        let markers = self.release_markers(group);
        markers.iter().any(|index| *index > checkpoint.index)
    }

    /// Removes the markers that all checkpoints of a group have reached.
    pub(crate) fn remove_release_markers(&self, group: GroupId) {
        let oldest = {
            let state = self.state();
            let known = state.groups.get(&group);
            known.and_then(|known| known.held().first().copied())
        };
        for index in self.release_markers(group) {
            if oldest.is_some_and(|oldest| index <= oldest.index) {
                // Such a marker has no effect, and the next checkpoint tries again.
                let _ = self.disk().remove(&marker_path(group, index));
                // The marker has hidden missing bodies, and the checkpoint of a forced recovery still names them.
                lock(&self.missing_bodies).retain(|(checked, _), _| *checked != group);
            }
        }
    }

    fn release_markers(&self, group: GroupId) -> Vec<u64> {
        let names = self.disk().list(&group_dir(group)).unwrap_or_default();
        let index = |name: &String| name.strip_suffix(MARKER_SUFFIX)?.parse().ok();
        names.iter().filter_map(index).collect()
    }
}

fn marker_path(group: GroupId, index: u64) -> String {
    format!("{}/{index:020}{MARKER_SUFFIX}", group_dir(group))
}
