//! The catalogue: the records that every node and router has a copy of.
//!
//! A row of the table below is all that a kind of record needs to be checkpointed, paged, sent, digested and cached.
//! Between processes and in a node's cache, a record is a kind, a key and bytes.
//!
//! A process is sent only the kinds that its format level supports, and a digest of only those. So an older router
//! keeps working, and an unknown kind is an error, never skipped.

#[cfg(test)]
mod note;
pub(crate) mod record;
pub(crate) mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_queue::{Feature, FormatLevel};

use crate::codec::DecodeError;
use crate::grant::{Grant, Parent};
use crate::record::certificate::CertificateRecord;
use crate::record::cluster::ClusterRecord;
use crate::record::fingerprint::placement_fingerprint;
use crate::record::grant::{GrantKey, GrantRecord};
use crate::record::iam_role::IamRoleRecord;
use crate::record::issuer::IssuerRecord;
use crate::record::limits::Limits;
use crate::record::plan::{DEFAULT_PLAN_NAME, PlanRecord};
use crate::record::provenance::ProvenanceRecord;
use crate::record::queue::QueueRecord;
use crate::record::replicas::{GroupKey, Replicas};
use crate::record::rule::RuleRecord;
use crate::record::subscription::SubscriptionRecord;
use crate::record::tenant::TenantRecord;
use crate::record::tenant_id::TenantId;
use crate::record::token::TokenRecord;
use record::{Kind, RecordKey, Update};
use table::{AnyTable, Table};

/// Declares the kinds. A row is the kind's byte, which is never reused, its name and type, its field of [`Records`],
/// the format level that introduced it, its [`RestorePolicy`], and a function that lists the [`Grant`]s in a record. Rows
/// are checkpointed in this order, so a new one goes last.
///
/// The cluster and the replicas of its groups have no rows: they are few, never removed, and share revisions.
macro_rules! kinds {
    ($($(#[$only:meta])? $byte:literal $kind:ident($record:ty) in $table:ident since $level:expr, restored $policy:ident, grants $grants:expr,)+) => {
        /// A kind of record. The value is its byte.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[repr(u8)]
        pub enum RecordKind {
            /// The [`ClusterRecord`].
            Cluster = b'c',
            /// The [`Replicas`] of a group.
            Replicas = b'g',
            $($(#[$only])? #[doc = concat!("A [`", stringify!($record), "`].")] $kind = $byte,)+
        }

        /// A change of one record of any kind.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum RecordChange {
            /// The cluster with its nodes.
            Cluster(ClusterRecord),
            /// The replicas of a group.
            Replicas(GroupKey, Replicas),
            $($(#[$only])? #[doc = concat!("A [`", stringify!($record), "`].")] $kind(Update<$record>),)+
        }

        /// The records of all kinds, in the state machine or in a copy.
        #[derive(Debug, Clone, Default, PartialEq, Eq)]
        pub struct Records {
            /// The cluster, once it is bootstrapped.
            pub cluster: Option<ClusterRecord>,
            /// Every group of a bootstrapped cluster.
            pub groups: BTreeMap<GroupKey, Replicas>,
            $($(#[$only])? #[doc = concat!("Every [`", stringify!($record), "`].")] pub $table: Table<$record>,)+
        }

        impl RecordKind {
            /// Every kind, in the order of the rows.
            pub const ALL: &[Self] = &[Self::Cluster, Self::Replicas, $($(#[$only])? Self::$kind),+];

            /// Whether backups contain this kind, and when a restore writes it.
            pub fn restore_policy(self) -> RestorePolicy {
                match self {
                    Self::Cluster | Self::Replicas => RestorePolicy::Never,
                    $($(#[$only])? Self::$kind => RestorePolicy::$policy,)+
                }
            }
        }

        impl TryFrom<u32> for RecordKind {
            type Error = DecodeError;

            fn try_from(byte: u32) -> Result<Self, DecodeError> {
                let unknown = DecodeError::Unknown { what: "record kind", value: byte.into() };
                Self::ALL.iter().copied().find(|kind| *kind as u32 == byte).ok_or(unknown)
            }
        }

        impl RecordChange {
            /// Encodes the change for another process or a cache.
            pub fn encode(&self) -> EncodedChange {
                let (kind, (key, value)) = match self {
                    Self::Cluster(cluster) => (RecordKind::Cluster, (Vec::new(), Some(cluster.encode()))),
                    Self::Replicas(group, it) => (RecordKind::Replicas, (group.to_bytes(), Some(it.encode()))),
                    $($(#[$only])? Self::$kind(update) => (RecordKind::$kind, update.encode(<$record>::encode)),)+
                };
                EncodedChange { kind, key, value }
            }

            /// Decodes the parts of an [`EncodedChange`]. A record that contains its key needs no `key`.
            pub fn decode(kind: RecordKind, key: &[u8], value: Option<&[u8]>) -> Result<Self, DecodeError> {
                let present = || value.ok_or(DecodeError::Impossible("the cluster and its groups are never removed"));
                Ok(match kind {
                    RecordKind::Cluster => Self::Cluster(ClusterRecord::decode(present()?)?),
                    RecordKind::Replicas => Self::Replicas(GroupKey::decode(key)?, Replicas::decode(present()?)?),
                    $($(#[$only])? RecordKind::$kind => Self::$kind(Update::decode(key, value, <$record>::decode)?),)+
                })
            }

            /// The change as a process of this level can read it; `None` if it does not know the kind.
            pub fn downgrade(self, level: FormatLevel) -> Option<Self> {
                match self {
                    Self::Cluster(_) | Self::Replicas(..) => Some(self),
                    $($(#[$only])? Self::$kind(update) => update.downgrade(level).map(Self::$kind),)+
                }
            }
        }

        impl Records {
            /// Applies a change to a copy.
            pub fn apply(&mut self, change: RecordChange) {
                match change {
                    RecordChange::Cluster(cluster) => self.cluster = Some(cluster),
                    RecordChange::Replicas(group, replicas) => _ = self.groups.insert(group, replicas),
                    $($(#[$only])? RecordChange::$kind(update) => self.$table.apply(update),)+
                }
            }

            /// Every grant.
            pub fn all_grants(&self) -> Vec<Grant> {
                let mut all = Vec::new();
                $($(#[$only])? all.extend(self.$table.by_key().values().flat_map($grants));)+
                all
            }

            /// The grants in the records that commands have changed since the last call, before and after that.
            pub(crate) fn take_changed_grants(&mut self) -> (Vec<Grant>, Vec<Grant>) {
                let (mut before, mut after) = (Vec::new(), Vec::new());
                $($(#[$only])? for (old, new) in self.$table.take_changes() {
                    before.extend(old.iter().flat_map($grants));
                    after.extend(new.into_iter().flat_map($grants));
                })+
                (before, after)
            }

            pub(crate) fn tables(&self) -> impl Iterator<Item = &dyn AnyTable<RecordChange>> {
                [$($(#[$only])? { &self.$table as &dyn AnyTable<RecordChange> }),+].into_iter()
            }

            pub(crate) fn tables_mut(&mut self) -> impl Iterator<Item = &mut dyn AnyTable<RecordChange>> {
                [$($(#[$only])? { &mut self.$table as &mut dyn AnyTable<RecordChange> }),+].into_iter()
            }
        }

        $($(#[$only])? impl Kind for $record {
            type Change = RecordChange;

            const LEVEL: FormatLevel = $level;

            fn change(update: Update<Self>) -> RecordChange {
                RecordChange::$kind(update)
            }

            fn encoded_len(&self) -> usize {
                self.encode().len()
            }
        })+
    };
}

kinds! {
    b't' Tenant(TenantRecord) in tenants since FormatLevel::FIRST, restored WithTenants, grants Grant::of_tenant,
    b'q' Queue(QueueRecord) in queues since FormatLevel::FIRST, restored WithQueues, grants Grant::of_queue,
    b'l' Plan(PlanRecord) in plans since Feature::TenantLimits.level(), restored BeforeTenants, grants none,
    b'k' Token(TokenRecord) in tokens since Feature::AdminTokens.level(), restored WithTenants, grants one(Grant::Token),
    b's' Subscription(SubscriptionRecord) in subscriptions since Feature::Topics.level(), restored WithQueues, grants one(Grant::Subscription),
    b'x' Certificate(CertificateRecord) in certificates since Feature::Topics.level(), restored WithTenants, grants none,
    b'r' Rule(RuleRecord) in rules since Feature::Events.level(), restored WithQueues, grants Grant::of_rule,
    b'i' Issuer(IssuerRecord) in issuers since Feature::WebIdentity.level(), restored WithTenants, grants one(Grant::Issuer),
    b'a' IamRole(IamRoleRecord) in iam_roles since Feature::WebIdentity.level(), restored WithTenants, grants one(Grant::IamRole),
    b'o' Provenance(ProvenanceRecord) in provenance since Feature::WebIdentity.level(), restored WithTenants, grants none,
    b'v' Grant(GrantRecord) in grants since Feature::GrantRecords.level(), restored WithQueues, grants none,
    #[cfg(test)]
    b'~' Note(note::Note) in notes since FormatLevel::LATEST, restored Never, grants none,
}

/// For a kind whose records let nobody in and send nothing out.
fn none<R>(_: &Arc<R>) -> Option<Grant> {
    None
}

/// For a kind of which each record is one grant.
fn one<R>(grant: fn(Arc<R>) -> Grant) -> impl Fn(&Arc<R>) -> Option<Grant> {
    move |record| Some(grant(Arc::clone(record)))
}

/// When a restore writes a kind of record: in the order of these variants, and then in that of [`RecordKind::ALL`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RestorePolicy {
    /// The records describe the cluster itself, so backups omit them.
    Never,
    /// Tenants refer to the records.
    BeforeTenants,
    /// The records may refer to tenants, but not to queues.
    WithTenants,
    /// The records may refer to queues, which a restore gives new ids.
    WithQueues,
}

/// A change of one record, as it is sent and cached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedChange {
    /// The record's kind.
    pub kind: RecordKind,
    /// Its key.
    pub key: Vec<u8>,
    /// The record; `None` if it is removed.
    pub value: Option<Vec<u8>>,
}

impl Records {
    /// The changes that turn an empty copy into this one.
    pub fn all(&self) -> Vec<RecordChange> {
        let cluster = self.cluster.clone().map(RecordChange::Cluster);
        let groups = self.groups.iter();
        let groups = groups.map(|(group, it)| RecordChange::Replicas(*group, it.clone()));
        let mut all = cluster.into_iter().chain(groups).collect();
        self.tables().for_each(|table| table.all(&mut all));
        all
    }

    /// The limits in effect for a tenant: its own, and otherwise those of its plan or of the default plan.
    pub fn limits_of(&self, tenant: TenantId) -> Limits {
        if tenant == TenantId::SYSTEM {
            return Limits::default();
        }
        let settings = self.tenants.get(&tenant).map(|it| &it.settings);
        let plan = settings.and_then(|it| it.plan.as_deref());
        let plan = self.plans.by_key().get(plan.unwrap_or(DEFAULT_PLAN_NAME));
        let own = settings.map(|it| it.limits).unwrap_or_default();
        plan.map_or(own, |plan| own.or(plan.limits))
    }

    /// Whether the parent of a grant exists, and its tenant is not deleted.
    pub fn has_parent(&self, parent: Parent) -> bool {
        let owner = match parent {
            Parent::Tenant(tenant) => Some(tenant),
            Parent::Queue(queue) => self.queues.get(&queue).map(|record| record.tenant),
        };
        owner.is_some_and(|owner| {
            self.tenants
                .get(&owner)
                .is_none_or(|record| !record.state.is_gone())
        })
    }

    /// The time of the latest change of a tenant's grants whose record was dropped, in ms since the epoch.
    pub fn forgotten_until_ms(&self, owner: TenantId) -> Option<u64> {
        self.grants
            .get(&GrantKey::of_forgotten(owner))?
            .version
            .changed_at_ms()
    }

    /// The time of day of the last recorded repetition of a subscription's `Subscribe`, in ms.
    pub fn repeated_at_ms(&self, subscription: &SubscriptionRecord) -> Option<u64> {
        self.grants
            .get(&subscription.repetition_key())?
            .version
            .changed_at_ms()
    }

    /// The digest of the kinds that a format level supports. Equal catalogues have equal digests.
    pub fn digest(&self, level: FormatLevel) -> u64 {
        let placement = placement_fingerprint(self.cluster.as_ref(), &self.groups);
        let known = self.tables().filter(|table| table.level() <= level);
        known.fold(placement, |digest, table| {
            digest ^ table.fingerprints(level)
        })
    }
}

#[cfg(test)]
mod tests;
