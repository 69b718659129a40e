//! The latest state of every tenant and grant in the backups of one cluster.
//!
//! Backups are added latest first, in two passes. The first takes the parts of their catalogues one by one. The second
//! takes a few whole catalogues, because only those show which grants a tenant, topic or bus no longer had.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::NaiveDateTime;
use hikyaku_metadata::{
    Grant, GrantKey, GrantKind, GrantRecord, IamRoleKey, IssuerRecord, Parent, ProvenanceRecord,
    QueueRecord, QueueRole, Records, SubscriptionKey, SubscriptionRecord, TenantId, TenantRecord,
};

/// What the backups of one cluster show.
#[derive(Default)]
pub(super) struct ClusterHistory {
    pub id: u128,
    /// The position of its latest backup.
    pub position: usize,
    /// When that ended, in ms since the epoch.
    pub finished_at_ms: u64,
    /// Each tenant as it last was before any deletion.
    pub living: BTreeMap<TenantId, Arc<TenantRecord>>,
    pub deleted: BTreeMap<TenantId, Arc<TenantRecord>>,
    /// Its tenants now, if it is the target of the restore.
    pub current: BTreeMap<TenantId, Arc<TenantRecord>>,
    /// Each grant that the last backup with its parent has, and when that ended.
    pub held: BTreeMap<GrantKey, (Grant, u64)>,
    /// Some earlier states of those grants, by their terms.
    pub superseded: BTreeMap<(GrantKey, u64), Grant>,
    /// The states that a restore has withheld from the cluster. They count in place of the states that it got.
    pub withheld: BTreeMap<GrantKey, Grant>,
    pub records: BTreeMap<GrantKey, Arc<GrantRecord>>,
    /// When the last backup with each of those ended.
    pub records_seen_at_ms: BTreeMap<GrantKey, u64>,
    /// The records that gave way to those of an earlier backup, with the grant's terms if the running cluster has it.
    pub outranked: BTreeMap<GrantKey, (Arc<GrantRecord>, Option<u64>)>,
    /// The issuer that each held role had then, if it had one.
    pub trusted: BTreeMap<GrantKey, Arc<IssuerRecord>>,
    pub provenance: BTreeMap<String, Arc<ProvenanceRecord>>,
    /// The parents whose grants are all known, and when the backup with them ended.
    pub listed: BTreeMap<ParentIdentity, u64>,
    /// The grants of the roles with each name, in any backup.
    pub roles: BTreeMap<IamRoleKey, BTreeSet<GrantKey>>,
    /// The latest queue record with each owner and name.
    pub queues: BTreeMap<(TenantId, String), Arc<QueueRecord>>,
    /// The subscriptions of the topics among those.
    pub subscriptions: BTreeMap<(TenantId, String), Vec<Arc<SubscriptionRecord>>>,
    /// The topics and buses in any backup.
    containers: BTreeSet<ParentIdentity>,
    /// The names of its internal queues, with their times of creation.
    journals: BTreeMap<String, u64>,
    /// The id of the earliest backup that queues of each tenant were restored from.
    restored_from: BTreeMap<TenantId, String>,
}

/// What a restore keeps of a [`Parent`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ParentIdentity {
    Tenant(TenantId),
    /// The owner, the name and the time of creation.
    Queue(TenantId, String, u64),
}

/// What a part of a catalogue adds to the later backups.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum News {
    None,
    Records,
    /// The last state of a tenant, topic or bus, so the second pass needs the backup.
    Parents,
}

impl ParentIdentity {
    fn of_queue(queue: &QueueRecord) -> Self {
        Self::Queue(queue.tenant, queue.name.clone(), queue.created_at_ms)
    }

    /// `None` if the catalogue lacks the parent, or is deleting it.
    pub fn of(parent: Parent, records: &Records) -> Option<Self> {
        match parent {
            _ if !records.has_parent(parent) => None,
            Parent::Tenant(tenant) => Some(Self::Tenant(tenant)),
            Parent::Queue(queue) => records.queues.get(&queue).map(Self::of_queue),
        }
    }
}

/// Whether grants of a kind are in records other than that of their parent.
pub(super) fn is_listed(kind: GrantKind) -> bool {
    match kind {
        GrantKind::Tenant
        | GrantKind::TenantState
        | GrantKind::AccessKey
        | GrantKind::KeyState
        | GrantKind::Policy
        | GrantKind::Tags => false,
        GrantKind::Token | GrantKind::Issuer | GrantKind::IamRole => true,
        GrantKind::Subscription | GrantKind::Rule | GrantKind::RuleTarget | GrantKind::RuleTags => {
            true
        }
    }
}

/// The issuer of each role that has one.
fn trusted_issuers(records: &Records) -> impl Iterator<Item = (GrantKey, Arc<IssuerRecord>)> {
    records.iam_roles.by_key().values().filter_map(|role| {
        let issuer = records.issuers.by_key().get(&role.settings.issuer)?;
        Some((Grant::IamRole(role.clone()).key(), issuer.clone()))
    })
}

/// The subscriptions of each topic, with the topic's owner and name.
fn subscriptions_by_topic(
    records: &Records,
) -> impl Iterator<Item = ((TenantId, String), Vec<Arc<SubscriptionRecord>>)> {
    let topics = records
        .queues
        .values()
        .filter(|queue| queue.role() == QueueRole::Topic);
    topics.map(|topic| {
        let subscriptions = records
            .subscriptions
            .by_key()
            .range(SubscriptionKey::of_topic(topic.descriptor.id));
        (
            (topic.tenant, topic.name.clone()),
            subscriptions.map(|(_, record)| record.clone()).collect(),
        )
    })
}

fn is_container(queue: &QueueRecord) -> bool {
    matches!(queue.role(), QueueRole::Topic | QueueRole::Bus)
}

impl ClusterHistory {
    /// The first pass: adds the records that no later backup has. A backup that `overlaps` the next may have read the
    /// catalogue after it. Revisions do not decide otherwise, because a forced recovery can lower them.
    pub fn add_part(&mut self, records: &Records, overlaps: bool, finished_at_ms: u64) -> News {
        let is_newer = |revision: u64, known: Option<u64>| {
            known.is_none_or(|known| overlaps && revision > known)
        };
        let mut news = News::None;
        for (id, tenant) in records.tenants.by_key() {
            let is_latest = is_newer(
                tenant.revision,
                self.tenant(*id).map(|known| known.revision),
            );
            if is_latest {
                self.deleted.remove(id);
            }
            if tenant.state.is_gone() && is_latest {
                self.deleted.insert(*id, tenant.clone());
                news = news.max(News::Records);
            } else if !tenant.state.is_gone()
                && is_newer(
                    tenant.revision,
                    self.living.get(id).map(|known| known.revision),
                )
            {
                self.living.insert(*id, tenant.clone());
                news = News::Parents;
            }
        }
        for queue in records.queues.by_key().values() {
            for grant in Grant::of_queue(queue) {
                let key = grant.key();
                if is_newer(
                    queue.revision,
                    self.held.get(&key).map(|(known, _)| known.revision()),
                ) {
                    self.held.insert(key, (grant, finished_at_ms));
                    news = news.max(News::Records);
                } else if self.held[&key].0.revision() != queue.revision {
                    self.superseded.insert((key, grant.terms()), grant);
                }
            }
            let name = (queue.tenant, queue.name.clone());
            if is_newer(
                queue.revision,
                self.queues.get(&name).map(|known| known.revision),
            ) {
                self.queues.insert(name, queue.clone());
            }
            if is_container(queue) && self.containers.insert(ParentIdentity::of_queue(queue)) {
                news = News::Parents;
            }
            self.note_origin(queue);
        }
        for (name, role) in records.iam_roles.by_key() {
            self.roles
                .entry(name.clone())
                .or_default()
                .insert(Grant::IamRole(role.clone()).key());
        }
        for record in records.grants.by_key().values() {
            if self
                .records
                .get(&record.key)
                .is_none_or(|later| !later.version.covers(&record.version))
            {
                if let Some(later) = self.records.insert(record.key, record.clone()) {
                    self.outranked.entry(record.key).or_insert((later, None));
                }
                self.records_seen_at_ms.insert(record.key, finished_at_ms);
                news = news.max(News::Records);
            }
        }
        news
    }

    fn note_origin(&mut self, queue: &QueueRecord) {
        if queue.tenant == TenantId::SYSTEM {
            self.journals
                .insert(queue.name.clone(), queue.created_at_ms);
        } else if let Some(origin) = queue.restore_origin()
            && self
                .restored_from
                .get(&queue.tenant)
                .is_none_or(|earliest| origin.backup < *earliest)
        {
            self.restored_from.insert(queue.tenant, origin.backup);
        }
    }

    /// The second pass: adds the grants of the parents that no later backup has.
    pub fn add_catalogue(&mut self, records: &Records, finished_at_ms: u64) {
        for (topic, subscriptions) in subscriptions_by_topic(records) {
            self.subscriptions.entry(topic).or_insert(subscriptions);
        }
        let is_new = |parent| {
            ParentIdentity::of(parent, records)
                .is_some_and(|parent| !self.listed.contains_key(&parent))
        };
        let grants = records
            .all_grants()
            .into_iter()
            .filter(|grant| is_listed(grant.kind()) && is_new(grant.parent()));
        self.held
            .extend(grants.map(|grant| (grant.key(), (grant, finished_at_ms))));
        self.trusted
            .extend(trusted_issuers(records).filter(|(key, _)| is_new(Parent::Tenant(key.owner))));
        let provenance = records.provenance.by_key().iter();
        let provenance = provenance.filter(|(_, record)| {
            is_new(Parent::Tenant(record.owner().unwrap_or(TenantId::SYSTEM)))
        });
        self.provenance
            .extend(provenance.map(|(key, record)| (key.clone(), record.clone())));

        let tenants = records
            .tenants
            .by_key()
            .keys()
            .copied()
            .chain([TenantId::SYSTEM, TenantId::DEFAULT]);
        let containers = records.queues.values().filter(|queue| is_container(queue));
        let parents = tenants
            .map(Parent::Tenant)
            .chain(containers.map(|queue| Parent::Queue(queue.descriptor.id)));
        for parent in parents.filter_map(|parent| ParentIdentity::of(parent, records)) {
            self.listed.entry(parent).or_insert(finished_at_ms);
        }
    }

    /// Ends the second pass.
    pub fn add_grants_of_tenants(&mut self) {
        for record in self.living.values().chain(self.deleted.values()) {
            let seen_at_ms = self
                .listed
                .get(&ParentIdentity::Tenant(record.tenant))
                .copied()
                .unwrap_or(0);
            let grants = Grant::of_tenant(record).into_iter();
            self.held
                .extend(grants.map(|grant| (grant.key(), (grant, seen_at_ms))));
        }
    }

    /// Adds the changes that the running cluster has recorded. What it merely lacks, an interrupted restore may have yet to add.
    pub fn add_current(&mut self, records: &Records) {
        self.current = records.tenants.by_key().clone();
        let queues = records.queues.by_key().values();
        self.queues
            .extend(queues.map(|queue| ((queue.tenant, queue.name.clone()), queue.clone())));
        self.subscriptions.extend(subscriptions_by_topic(records));
        let mut latest = records.grants.by_key().clone();
        latest.retain(|key, record| {
            self.records
                .get(key)
                .is_none_or(|saved| record.version.covers(&saved.version))
        });
        self.note_outranked(records, &latest);
        if !latest.is_empty() {
            let grants = records
                .all_grants()
                .into_iter()
                .map(|grant| (grant.key(), (grant, u64::MAX)));
            for (key, held) in grants.filter(|(key, _)| latest.contains_key(key)) {
                if let Some((earlier, _)) = self.held.insert(key, held) {
                    self.superseded.insert((key, earlier.terms()), earlier);
                }
            }
        }
        self.records_seen_at_ms
            .extend(latest.keys().map(|key| (*key, u64::MAX)));
        self.trusted
            .extend(trusted_issuers(records).filter(|(key, _)| latest.contains_key(key)));
        self.records.extend(latest);
    }

    /// Notes the records of the running cluster that are not among the `latest`.
    fn note_outranked(&mut self, records: &Records, latest: &BTreeMap<GrantKey, Arc<GrantRecord>>) {
        for (key, record) in records.grants.by_key() {
            if latest.contains_key(key) {
                self.outranked.remove(key);
            } else {
                self.outranked.insert(*key, (record.clone(), None));
            }
        }
        if self.outranked.is_empty() {
            return;
        }
        for grant in records.all_grants() {
            if let Some((_, terms)) = self.outranked.get_mut(&grant.key()) {
                *terms = Some(grant.terms());
            }
        }
    }

    /// The latest record of a tenant in the backups.
    pub fn tenant(&self, id: TenantId) -> Option<&TenantRecord> {
        self.deleted
            .get(&id)
            .or(self.living.get(&id))
            .map(Arc::as_ref)
    }

    /// When it got the journals of another cluster, which come with a restore of everything.
    pub fn journals_restored_at_ms(&self, source: u128) -> Option<u64> {
        let source = format!("{source:032x}");
        let found = self
            .journals
            .iter()
            .find(|(name, _)| name.contains(&source));
        found.map(|(_, created_at_ms)| *created_at_ms)
    }

    /// For a tenant that was restored without a lineage: about when the copy of it was taken, in ms since the epoch.
    pub fn copied_at_ms(&self, tenant: TenantId, source: u128) -> Option<u64> {
        let end_of_second = |id: &String| {
            let (time, _) = NaiveDateTime::parse_and_remainder(id, "%Y%m%dT%H%M%S").ok()?;
            u64::try_from(time.and_utc().timestamp_millis() + 999).ok()
        };
        let of_backup = self.restored_from.get(&tenant).and_then(end_of_second);
        of_backup.or_else(|| self.journals_restored_at_ms(source))
    }
}
