//! The changes that a catalogue copy has missed.
//!
//! A node keeps a copy of the catalogue with its revision; after a restart it asks only for later
//! changes.

use super::ClusterState;
use crate::catalogue::RecordChange;
use hikyaku_queue::FormatLevel;
use std::ops::{Bound, RangeBounds};

/// The answer to a copy at a given revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Changes {
    /// These changes bring the copy up to date.
    Since(Difference),
    /// Removals since that revision are forgotten: the copy must start again from revision 0.
    FullResync,
    /// The copy is ahead of this replica, which has not applied all entries yet.
    Ahead,
}

/// The records that were changed or removed after some revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The revision of the copy after these changes.
    pub revision: u64,
    /// The changes, to be applied in this order.
    pub records: Vec<RecordChange>,
}

impl ClusterState {
    /// The changes after `revision`; an empty copy has revision 0.
    pub fn changes_since(&self, revision: u64) -> Changes {
        self.changes_between(revision, self.revision, 0)
    }

    /// One page of changes: those after revision `after`, up to `end`. For the later pages of a full reload, `base`
    /// is the revision at which the first page was read; earlier removals do not matter to it.
    pub fn changes_between(&self, after: u64, end: u64, base: u64) -> Changes {
        if after > end {
            return Changes::Ahead;
        }
        let empty = after == 0;
        if !empty && after.max(base) < self.forgotten_revision {
            return Changes::FullResync;
        }
        let range = (Bound::Excluded(after), Bound::Included(end));
        let cluster = self
            .cluster()
            .filter(|_| range.contains(&self.cluster_revision));
        let mut records = Vec::from_iter(cluster.cloned().map(RecordChange::Cluster));
        let moved = self.records.groups.iter();
        let moved = moved.filter(|(_, replicas)| range.contains(&replicas.revision));
        records.extend(moved.map(|(group, it)| RecordChange::Replicas(*group, it.clone())));
        for table in self.records.tables() {
            // Removals come first, because a key may have been reused.
            if !empty {
                table.removed(range, &mut records);
            }
            table.changed(range, &mut records);
        }
        Changes::Since(Difference {
            revision: end,
            records,
        })
    }

    /// The revision at which the records and removals after revision `after` reach `bytes` when encoded; the current
    /// one if they never do.
    pub fn page_end(&self, after: u64, bytes: usize) -> u64 {
        let (mut end, mut total) = (after, 0);
        while total < bytes {
            let tables = self.records.tables();
            let Some(next) = tables.filter_map(|table| table.next_revision(end)).min() else {
                return self.revision;
            };
            end = next;
            total += self
                .records
                .tables()
                .map(|table| table.bytes_at(end))
                .sum::<usize>();
        }
        end
    }

    /// The digest of a complete copy at the current revision, in a process that supports this format level.
    pub fn digest(&self, level: FormatLevel) -> u64 {
        self.records.digest(level)
    }
}
