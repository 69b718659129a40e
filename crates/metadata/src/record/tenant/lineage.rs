//! Where a tenant was restored from, and what it was given. A later restore compares that with what the tenant has, and
//! so tells what this cluster has revoked or changed from what it merely copied or never had.

use std::collections::{BTreeMap, BTreeSet};

use crate::coded::fields;
use crate::record::key_ring::Wrapper;

/// The origin of a tenant. Empty unless a restore at [`hikyaku_queue::Feature::TenantLineage`] wrote it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The clusters whose backups it was restored from, directly or not, each with the metadata revision up to which
    /// that cluster's changes were applied.
    pub clusters: BTreeMap<u128, u64>,
    /// The access keys that restores gave it, by id and time of creation. One that it lacks was deleted.
    pub keys: BTreeMap<(String, u64), Origin>,
    /// The suspension, key restrictions and policies that restores gave it, by a digest of what they apply to.
    pub values: BTreeMap<u64, InheritedValue>,
    /// The wrapping keys that came with the backups of other clusters, which may still use them.
    pub wrappers: BTreeSet<Wrapper>,
}

/// Where a key was created or a value was set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// The id of the cluster.
    pub cluster: u128,
    /// A revision of its metadata that had the key or value.
    pub revision: u64,
}

/// A value as a restore wrote it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InheritedValue {
    /// Where it was set.
    pub origin: Origin,
    /// Its digest.
    pub digest: u64,
}

impl Lineage {
    /// The most values, which then take 40 kB of a record that is sent whole with every change.
    pub const VALUES_MAX: usize = 1_000;

    /// Whether the tenant is not recorded as a copy. It may still have been given data keys, and so have `wrappers`.
    pub fn is_empty(&self) -> bool {
        self.clusters.is_empty()
    }

    /// Whether both descend from one cluster.
    pub fn is_related_to(&self, other: &Self) -> bool {
        let mut clusters = self.clusters.keys();
        clusters.any(|cluster| other.clusters.contains_key(cluster))
    }

    /// Adds what a further restore gave the tenant.
    pub(crate) fn merge(&mut self, later: Self) {
        self.wrappers.extend(later.wrappers);
        for (cluster, revision) in later.clusters {
            let applied = self.clusters.entry(cluster).or_default();
            *applied = revision.max(*applied);
        }
        for (key, origin) in later.keys {
            self.keys.entry(key).or_insert(origin);
        }
        for (subject, value) in later.values {
            if self.values.len() < Self::VALUES_MAX || self.values.contains_key(&subject) {
                self.values.insert(subject, value);
            }
        }
    }
}

fields! { Lineage { clusters, keys, values, wrappers } }
fields! { Origin { cluster, revision } }
fields! { InheritedValue { origin, digest } }
