//! The latest issuers and IAM roles in the backups of a cluster.
//!
//! A deletion leaves no record, so all those of one owner come from one whole catalogue.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::{
    IamRoleRecord, Inheritable, IssuerRecord, ProvenanceRecord, Records, TenantId,
};

/// By how much the end of a backup and the times in its records may disagree.
const CLOCK_TOLERANCE_MS: u64 = 60_000;

/// What each tenant last had before any deletion. Shared issuers have no owner.
pub(super) type IdentityHistory = BTreeMap<Option<TenantId>, Snapshot>;

/// Records by their labels.
pub(super) type ByLabel<R> = BTreeMap<String, Arc<R>>;

/// What one owner had in one backup.
#[derive(Default)]
pub(super) struct Snapshot {
    pub cluster: u128,
    finished_at_ms: u64,
    pub issuers: ByLabel<IssuerRecord>,
    pub roles: ByLabel<IamRoleRecord>,
    pub provenance: BTreeMap<String, ProvenanceRecord>,
}

/// The snapshot of every owner in the catalogue of a backup.
pub(super) fn snapshots(records: &Records, cluster: u128, finished_at_ms: u64) -> IdentityHistory {
    let living = records
        .tenants
        .values()
        .filter(|record| !record.state.is_gone());
    let owners = living.map(|record| Some(record.tenant)).chain([None]);
    let empty = || Snapshot {
        cluster,
        finished_at_ms,
        ..Snapshot::default()
    };
    let mut all: IdentityHistory = owners.map(|owner| (owner, empty())).collect();
    for issuer in records.issuers.by_key().values() {
        let snapshot = all.entry(issuer.owner()).or_insert_with(empty);
        snapshot.issuers.insert(issuer.label(), issuer.clone());
    }
    for role in records.iam_roles.by_key().values() {
        let snapshot = all.entry(role.owner()).or_insert_with(empty);
        snapshot.roles.insert(role.label(), role.clone());
    }
    for record in records.provenance.values() {
        let snapshot = all.entry(record.owner()).or_insert_with(empty);
        snapshot
            .provenance
            .insert(record.key.clone(), record.clone());
    }
    all
}

impl Snapshot {
    /// The provenance that a copy of one of its records gets.
    pub fn provenance_of(&self, record: &impl Inheritable) -> ProvenanceRecord {
        let key = record.provenance_key();
        let creator = self
            .provenance
            .get(&key)
            .map_or(self.cluster, |inherited| inherited.creator);
        ProvenanceRecord {
            key,
            creator,
            revision: 0,
        }
    }

    /// Whether its cluster had created a record by then, or was given it by a restore.
    pub fn has_had(&self, provenance: &ProvenanceRecord, created_at_ms: u64) -> bool {
        self.provenance.contains_key(&provenance.key)
            || (provenance.creator == self.cluster
                && created_at_ms.saturating_sub(CLOCK_TOLERANCE_MS) <= self.finished_at_ms)
    }
}
