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
    /// What reclaim had to keep when the install began. A running compaction may drop anything else.
    kept: Policy,
    /// The entry that was looked up last.
    entry: Option<LogId>,
    /// The copies of that entry.
    copies: Vec<Copy>,
}

impl LocalBodies {
    /// `floor` is the group's floor when the install began. Blocks.
    pub(super) fn new(shared: &Shared, group: GroupId, floor: Floor) -> Self {
        let kept = match (policy(shared, group, Some(floor)), floor) {
            // The checkpoint is unreadable, so only the entries above the floor are certain to stay.
            (Policy::Keep, Some((floor, _))) => Policy::KeepLive {
                floor,
                live: LiveSet::default(),
                leaders: Vec::new(),
            },
            (kept, _) => kept,
        };
        Self {
            group,
            kept,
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
