//! What the backups of a location add to one tenant, and the lineage that a restore stores with it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_metadata::{Grant, Lineage, Origin, QueueRecord, TenantRecord};

use super::evidence::{Ruling, lineage_subject};

/// What is known of a tenant beyond its updated record.
#[derive(Default)]
pub(crate) struct TenantAccess {
    /// The origin of everything in the updated catalogue.
    pub lineage: Lineage,
    /// Its last record, if it was deleted since.
    pub deleted: Option<TenantRecord>,
    /// Whether the backup itself has access keys for it.
    pub had_access_keys: bool,
    /// The inherited keys that are gone. They stay in the lineage, because the backups that show it may be elsewhere.
    pub(super) deleted_keys: BTreeMap<(String, u64), Origin>,
    pub(super) wrappings: Wrappings,
}

/// The alternatives to the wrappings in a tenant's record.
#[derive(Default)]
pub(super) struct Wrappings {
    /// Other records of the tenant, in order of preference.
    pub copies: Vec<Arc<TenantRecord>>,
    /// Additional keys from later backups. A restore does not fail for them.
    pub optional_access_keys: BTreeSet<String>,
    pub optional_data_keys: BTreeSet<u64>,
}

impl TenantAccess {
    /// The lineage of a tenant that is given this record and these queues.
    pub fn lineage_of(&self, record: &TenantRecord, queues: &[&QueueRecord]) -> Lineage {
        let mut lineage = Lineage {
            clusters: self.lineage.clusters.clone(),
            keys: self.deleted_keys.clone(),
            ..Lineage::default()
        };
        for (id, key) in &record.keys {
            let identity = (id.clone(), key.created_at_ms);
            if let Some(origin) = self.lineage.keys.get(&identity) {
                lineage.keys.insert(identity, *origin);
            }
        }
        let policies = queues
            .iter()
            .map(|queue| Grant::Policy(Arc::new((*queue).clone())));
        let grants = Grant::of_tenant(&Arc::new(record.clone()))
            .into_iter()
            .chain(policies);
        let subjects = grants
            .filter(|grant| grant.terms() != 0)
            .filter_map(|grant| lineage_subject(&grant));
        let values =
            subjects.filter_map(|subject| Some((subject, *self.lineage.values.get(&subject)?)));
        lineage.values = values.take(Lineage::VALUES_MAX).collect();
        lineage
    }

    pub(super) fn note_applied(&mut self, Origin { cluster, revision }: Origin) {
        let applied = self.lineage.clusters.entry(cluster).or_default();
        *applied = revision.max(*applied);
    }

    pub(super) fn note_value(&mut self, ruling: &Ruling) {
        self.lineage
            .values
            .extend(lineage_subject(&ruling.grant).zip(ruling.to_inherited()));
    }
}
