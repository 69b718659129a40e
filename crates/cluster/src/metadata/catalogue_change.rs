//! The difference between a catalogue copy and a replica of the metadata.

use std::collections::BTreeSet;

use hikyaku_metadata::{
    Changes, ClusterRecord, Difference, GroupKey, Metadata, QueueRecord, Replicas, TenantRecord,
};
use hikyaku_queue::QueueId;

use super::catalogue_state::CatalogueState;

/// What brings a copy up to date.
#[derive(Default)]
pub struct Change {
    /// The revision of the copy that it is for; 0 replaces the whole copy.
    pub since: u64,
    /// The copy's revision afterwards.
    pub revision: u64,
    /// The cluster, if it changed.
    pub cluster: Option<ClusterRecord>,
    /// Groups whose replicas changed.
    pub replicas: Vec<(GroupKey, Replicas)>,
    /// Tenants that changed, with their access keys.
    pub tenants: Vec<TenantRecord>,
    /// Queues that changed, oldest change first.
    pub changed: Vec<QueueRecord>,
    /// Queues that were removed.
    pub removed: BTreeSet<QueueId>,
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

    /// Copies the records that changed after revision `since`.
    pub fn of(since: u64, difference: Difference<'_>) -> Self {
        let replicas = difference.replicas.into_iter();
        Self {
            since,
            revision: difference.revision,
            cluster: difference.cluster.cloned(),
            replicas: replicas.map(|(group, it)| (group, it.clone())).collect(),
            tenants: difference.tenants.into_iter().cloned().collect(),
            changed: difference.changed.into_iter().cloned().collect(),
            removed: difference.removed.into_iter().collect(),
        }
    }

    /// Appends the page that follows this change.
    pub fn extend(&mut self, next: Self) {
        self.revision = next.revision;
        self.cluster = next.cluster.or(self.cluster.take());
        self.replicas.extend(next.replicas);
        self.tenants.extend(next.tenants);
        self.changed.extend(next.changed);
        self.removed.extend(next.removed);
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
