//! The difference between a catalogue copy and a replica of the metadata.

use hikyaku_metadata::{Changes, Difference, Metadata, RecordChange};

use super::catalogue_state::CatalogueState;

/// What brings a copy up to date.
#[derive(Default)]
pub struct Change {
    /// The revision of the copy that it is for; 0 replaces the whole copy.
    pub since: u64,
    /// The copy's revision afterwards.
    pub revision: u64,
    /// The changes of records, to be applied in this order.
    pub records: Vec<RecordChange>,
}

impl Change {
    /// The difference from a copy at `revision`; `None` when the copy is ahead, as it is of a replica that replays
    /// its log.
    pub fn since(metadata: &Metadata, revision: u64) -> Option<Self> {
        match metadata.changes_since(revision) {
            Changes::Since(difference) => Some(Self::of(revision, difference)),
            Changes::FullResync => Self::since(metadata, 0),
            Changes::Ahead => None,
        }
    }

    /// The records that changed after revision `since`.
    pub fn of(since: u64, difference: Difference) -> Self {
        Self {
            since,
            revision: difference.revision,
            records: difference.records,
        }
    }

    /// Appends the page that follows this change.
    pub fn extend(&mut self, next: Self) {
        self.revision = next.revision;
        self.records.extend(next.records);
    }

    /// Whether everything else in the copy is removed first.
    pub fn replaces_all(&self) -> bool {
        self.since == 0
    }

    /// Whether the copy may take the change. It must not bring back an older state.
    pub fn fits(&self, copy: &CatalogueState) -> bool {
        self.revision > copy.revision && self.since <= copy.revision
    }
}
