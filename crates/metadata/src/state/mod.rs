//! What the cluster knows: the records, with indexes to find them.
//!
//! Commands (in `command/`) decide what to change. The operations that they share are here, with a
//! file for each kind of record. Each change or removal of a record raises the revision by one.

pub(crate) mod changes;
mod checkpoint;
mod deliveries;
mod events;
pub(crate) mod fifo_spread;
pub(crate) mod former_grants;
mod grants;
mod groups;
pub(crate) mod idempotency_keys;
mod identities;
pub(crate) mod invariants;
mod move_tasks;
mod nodes;
mod occupancy;
mod queues;
pub(crate) mod redrive;
mod removals;
pub(crate) mod role_deletions;
mod role_principals;
pub(crate) mod rule_totals;
pub(crate) mod subscription_index;
mod subscriptions;
mod tenant_index;
mod tenants;

use crate::catalogue::Records;
use crate::record::cluster::{ClusterRecord, ClusterSettings};
use crate::record::grant::GrantKey;
use crate::record::tenant_id::TenantId;
use former_grants::FormerGrants;
use hikyaku_queue::{Descriptor, FormatLevel, HeldTime, PartitionId, QueueId};
use idempotency_keys::IdempotencyKeys;
use occupancy::Occupancy;
use redrive::sources::Sources;
use role_principals::RolePrincipals;
use rule_totals::RuleTotals;
use std::collections::{BTreeMap, BTreeSet};
use subscription_index::SubscriptionIndex;
use tenant_index::Tenants;

/// How long a removal is remembered, in ms: as long as partitions keep the tombstone of a queue. A
/// catalogue copy that missed more has to start again.
pub const REMOVAL_MEMORY_MS: u64 = 600_000;

/// The low bits of a revision count changes, the high bits forced recoveries.
const INCARNATION_SHIFT: u32 = 40;

/// What the cluster knows of its nodes, groups, tenants and queues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterState {
    /// The group's time: the highest one in the applied entries, in ms since the epoch.
    pub(crate) now: u64,
    /// The index of the last applied entry.
    pub(crate) applied: u64,
    pub(crate) revision: u64,
    pub(crate) next_queue: u64,
    /// The catalogue.
    pub(crate) records: Records,
    /// The revision at which the cluster's record was last written.
    pub(crate) cluster_revision: u64,
    pub(crate) settings: ClusterSettings,
    /// See `formats.rs`.
    pub(crate) formats: FormatLevel,
    /// The time of day minus `now`, in ms; 0 up to the first entry that says it.
    pub(crate) day_offset_ms: i64,
    pub(crate) held_time: HeldTime,
    /// The latest date that a change of a grant has got, in ms since the epoch; 0 below the level of the effective time.
    pub(crate) latest_change_ms: u64,
    pub(crate) tenants: Tenants,
    pub(crate) subscription_index: SubscriptionIndex,
    pub(crate) rule_totals: RuleTotals,
    pub(crate) former_grants: FormerGrants,
    /// The charged size of all IAM roles.
    pub(crate) iam_role_bytes: usize,
    /// How many live topics there are, by owner and by whether they are FIFO.
    pub(crate) topic_counts: BTreeMap<(TenantId, bool), u32>,
    /// Live queues by owner and name.
    pub(crate) names: BTreeMap<TenantId, BTreeMap<String, QueueId>>,
    /// Live queues with a redrive policy.
    pub(crate) sources: Sources,
    /// How many live queues each partition has.
    pub(crate) occupancy: Occupancy,
    /// Live queues and topics by the IAM roles that their policies grant to.
    pub(crate) role_principals: RolePrincipals,
    /// The records of unfinished deletions of IAM roles.
    pub(crate) role_deletions: BTreeSet<GrantKey>,
    /// Removals up to this revision are forgotten.
    pub(crate) forgotten_revision: u64,
    /// The latest remembered removal of each name that no live queue has.
    pub(crate) freed_names: BTreeMap<(TenantId, String), u64>,
    /// Removed queues whose removal is remembered, or not yet delivered everywhere.
    pub(crate) deleted: BTreeMap<QueueId, DeletedQueue>,
    /// Partitions that have not confirmed the current descriptor, and the version they have
    /// confirmed.
    pub(crate) pending: BTreeMap<QueueId, BTreeMap<PartitionId, u64>>,
    pub(crate) idempotency_keys: IdempotencyKeys,
    /// Live queues with draining partitions, or with a handover in progress.
    pub(crate) draining: BTreeSet<QueueId>,
    /// Live queues whose descriptors have to be updated; see `redrive/`.
    pub(crate) outdated: BTreeSet<QueueId>,
    /// Live queues with an active move task, by owner.
    pub(crate) moving: BTreeSet<(TenantId, QueueId)>,
}

/// The descriptor that tells partitions of a removed queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeletedQueue {
    pub(crate) descriptor: Descriptor,
    /// The revision of the removal.
    pub(crate) revision: u64,
}

impl ClusterState {
    /// An empty state: no cluster, no queue.
    pub(crate) fn new() -> Self {
        Self {
            now: 0,
            applied: 0,
            revision: 0,
            next_queue: 1,
            records: Records::default(),
            cluster_revision: 0,
            settings: ClusterSettings::default(),
            formats: FormatLevel::FIRST,
            day_offset_ms: 0,
            held_time: HeldTime::default(),
            latest_change_ms: 0,
            tenants: Tenants::default(),
            subscription_index: SubscriptionIndex::default(),
            rule_totals: RuleTotals::default(),
            former_grants: FormerGrants::default(),
            iam_role_bytes: 0,
            topic_counts: BTreeMap::new(),
            names: BTreeMap::new(),
            sources: Sources::default(),
            occupancy: Occupancy::default(),
            role_principals: RolePrincipals::default(),
            role_deletions: BTreeSet::new(),
            forgotten_revision: 0,
            freed_names: BTreeMap::new(),
            deleted: BTreeMap::new(),
            pending: BTreeMap::new(),
            idempotency_keys: IdempotencyKeys::default(),
            draining: BTreeSet::new(),
            outdated: BTreeSet::new(),
            moving: BTreeSet::new(),
        }
    }

    /// The group's time, in ms since the epoch: the highest one in the applied entries.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Rises by one with each record changed or removed.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// How many forced recoveries the metadata has been through.
    pub fn incarnation(&self) -> u64 {
        self.revision >> INCARNATION_SHIFT
    }

    /// Skips all revisions that lost entries may have used. Every catalogue copy has to reload.
    pub(crate) fn begin_incarnation(&mut self) {
        self.revision = (self.incarnation() + 1) << INCARNATION_SHIFT;
        self.forget_removals();
    }

    /// The cluster, once it is founded.
    pub fn cluster(&self) -> Option<&ClusterRecord> {
        self.records.cluster.as_ref()
    }

    /// How many partitions there are; none before the cluster is founded.
    pub(crate) fn partitions(&self) -> u32 {
        self.records
            .cluster
            .as_ref()
            .map_or(0, |cluster| cluster.partitions)
    }

    /// The settings of the whole cluster.
    pub fn settings(&self) -> ClusterSettings {
        self.settings
    }

    pub(crate) fn next_revision(&mut self) -> u64 {
        self.revision += 1;
        self.revision
    }

    pub(crate) fn put_cluster(&mut self, cluster: ClusterRecord) {
        self.cluster_revision = self.next_revision();
        self.records.cluster = Some(cluster);
    }

    pub(crate) fn put_settings(&mut self, settings: ClusterSettings) {
        self.settings = settings;
    }

    /// The format level in force.
    pub fn formats(&self) -> FormatLevel {
        self.formats
    }

    /// How far the time of day is ahead of the group's time, in ms, as of the last entry that set
    /// it.
    pub fn day_offset_ms(&self) -> i64 {
        self.day_offset_ms
    }

    /// The time of day of the current entry, in ms since the epoch: for dates that clients read.
    /// Everything else uses the group's time.
    pub(crate) fn time_of_day(&self) -> u64 {
        self.now.saturating_add_signed(self.day_offset_ms)
    }

    /// What the leader held at the last entry.
    pub fn held_time(&self) -> HeldTime {
        self.held_time
    }

    /// The time of day including a held outage, in ms since the epoch: for the date from which a change counts.
    pub(crate) fn effective_time(&self) -> u64 {
        self.time_of_day()
            .saturating_add(self.held_time.outage_ms())
    }

    /// Sets the index and the time of the entry that is about to be applied.
    ///
    /// # Panics
    /// When an entry is applied twice or out of order.
    pub(crate) fn begin_entry(&mut self, index: u64, now: u64) {
        assert!(
            index > self.applied,
            "entry {index} comes after entry {}",
            self.applied
        );
        self.applied = index;
        self.now = self.now.max(now);
    }

    /// Whether a housekeeping entry at `now` would find something to do in this state.
    pub(crate) fn housekeeping_due(&self, now: u64) -> bool {
        self.removal_due(now)
            || self.tenants.is_deleting()
            || !self.outdated.is_empty()
            || !self.role_deletions.is_empty()
            || self.expired_subscription(now).is_some()
    }
}
