//! Finds the bodies of a snapshot that this replica already stores, so that they are not written a second time.
//!
//! An equal name proves too little: the local copy may be corrupted, or belong to a history that has diverged. So the
//! local copy is read from the disk and compared with the sender's bytes.

use crate::checkpoint::live_bodies::LiveSet;
use crate::log::shared::Shared;
use crate::read::copies::Copy;
use crate::read::reader::body_of;
use crate::reclaim::compact::Policy;
use crate::reclaim::{Floor, policy};
use crate::types::{BodyName, GroupId, LogId};

/// The bodies of a group that an install may rely on.
pub(super) struct LocalBodies {
    group: GroupId,
    /// What reclaim has had to keep since the install began. A running compaction may drop anything else.
    kept: Policy,
    /// The entry that was looked up last.
    entry: Option<LogId>,
    /// The copies of that entry.
    copies: Vec<Copy>,
}

impl LocalBodies {
    /// `floor` is the group's floor when the install began. Blocks.
    pub(super) fn new(shared: &Shared, group: GroupId, floor: Floor) -> Self {
        Self {
            group,
            kept: kept_since(shared, group, floor),
            entry: None,
            copies: Vec::new(),
        }
    }

    /// Whether a read of this name returns exactly `body`, now and after the install. Blocks.
    pub(super) fn contains(
        &mut self,
        shared: &Shared,
        (entry, ordinal): BodyName,
        body: &[u8],
    ) -> bool {
        if !self.kept.keeps_body(entry, ordinal) {
            return false;
        }
        if self.entry != Some(entry) {
            self.entry = Some(entry);
            self.copies = shared.copies(self.group, entry).unwrap_or_default();
            // The install may truncate the log, which removes entries from the active segment.
            self.copies.retain(|copy| copy.segment.is_some());
        }
        body_of(&self.copies, ordinal).is_ok_and(|stored| stored == body)
    }
}

/// What every compaction keeps that has used `floor`, or a later floor of the group. Blocks.
///
/// Newer checkpoints may have replaced the checkpoint of `floor`. A later floor then serves as well, because a body that
/// is live in a newer checkpoint was live in the older checkpoint too.
fn kept_since(shared: &Shared, group: GroupId, mut floor: Floor) -> Policy {
    while let Some((index, checkpoint)) = floor {
        let kept = policy(shared, group, Some(floor));
        if !matches!(kept, Policy::Keep) {
            return kept;
        }
        floor = current_floor(shared, group).filter(|(current_index, current_checkpoint)| {
            *current_index >= index && current_checkpoint.index > checkpoint.index
        });
        if floor.is_none() {
            // No checkpoint is readable, so only the entries above the floor are certain to stay.
            return Policy::KeepLive {
                floor: index,
                live: LiveSet::default(),
                leaders: Vec::new(),
            };
        }
    }
    Policy::Keep
}

fn current_floor(shared: &Shared, group: GroupId) -> Floor {
    shared.state().groups.get(&group)?.checkpointed_floor()
}
