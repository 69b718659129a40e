//! Finds the bodies of a snapshot that this replica already stores, so that they are not written a second time.
//!
//! An equal name proves too little: the local copy may be corrupted, or belong to a history that has diverged. So the
//! local copy is read from the disk and compared with the sender's bytes.

use crate::log::shared::Shared;
use crate::read::copies::Copy;
use crate::read::reader::body_of;
use crate::reclaim::compact::Policy;
use crate::reclaim::{Floor, policy};
use crate::types::{BodyName, GroupId, LogId};

/// The bodies of a group that an install may rely on.
pub(super) struct LocalBodies {
    group: GroupId,
    /// The group's floor when the install began.
    floor: Floor,
    /// What reclaim has had to keep since the install began. A running compaction may drop anything else.
    /// `None` until a checkpoint has been read.
    kept: Option<Policy>,
    /// How many bodies were looked up while `kept` was `None`.
    lookups_without_checkpoint: u64,
    /// The entry that was looked up last.
    entry: Option<LogId>,
    /// The copies of that entry.
    copies: Vec<Copy>,
}

impl LocalBodies {
    /// `floor` is the group's floor when the install began.
    pub(super) fn new(group: GroupId, floor: Floor) -> Self {
        Self {
            group,
            floor,
            kept: None,
            lookups_without_checkpoint: 0,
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
        if !self.is_kept(shared, (entry, ordinal)) {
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

    /// Whether no compaction can drop the body. Blocks.
    fn is_kept(&mut self, shared: &Shared, (entry, ordinal): BodyName) -> bool {
        if self.kept.is_none() {
            // A read error may pass. The reads get rarer, so that a lasting error neither slows the install nor floods the log.
            self.lookups_without_checkpoint += 1;
            if self.lookups_without_checkpoint.is_power_of_two() {
                self.kept = kept_since(shared, self.group, self.floor);
            }
        }
        match &self.kept {
            Some(kept) => kept.keeps_body(entry, ordinal),
            // Only the entries above the floor are certain to stay.
            None => self.floor.is_none_or(|(index, _)| entry.index > index),
        }
    }
}

/// What every compaction keeps that has used `floor`, or a later floor of the group. `None` if no such checkpoint is
/// readable. Blocks.
///
/// The checkpoint of `floor` may be unreadable, or newer checkpoints may have replaced it. A later floor then serves as
/// well, because a body that is live in a newer checkpoint was live in the older checkpoint too.
fn kept_since(shared: &Shared, group: GroupId, floor: Floor) -> Option<Policy> {
    let Some((mut index, mut checkpoint)) = floor else {
        return Some(Policy::Keep);
    };
    loop {
        let kept = policy(shared, group, Some(Some((index, checkpoint))));
        if !matches!(kept, Policy::Keep) {
            return Some(kept);
        }
        let (next_index, next_checkpoint) =
            shared.state().groups.get(&group)?.floor_after(checkpoint)?;
        if next_index < index {
            return None;
        }
        (index, checkpoint) = (next_index, next_checkpoint);
    }
}
