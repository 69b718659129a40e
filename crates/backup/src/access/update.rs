//! Applies the history of a location to the catalogue of one backup.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_metadata::{
    Lineage, Origin, QueueRecord, RecordChange, Records, TenantId, TenantRecord, Update,
};
use hikyaku_queue::QueueId;

use super::history::{ClusterHistory, History, cluster_number, identity};
use super::identities::Identities;
use super::relatives::Relatives;
use super::tenant::TenantAccess;
use super::version::{Subject, Version, value_in_force};
use crate::catalogue::Catalogue;
use crate::error::Result;
use crate::manifest::Backup;
use crate::repository::Repository;

/// What the other backups of a location show about one.
#[derive(Default)]
pub(crate) struct Access {
    /// Every tenant of the backup that has a record or a queue.
    pub tenants: BTreeMap<TenantId, TenantAccess>,
    /// The queues and topics whose policies were replaced.
    pub policies: BTreeSet<QueueId>,
    /// The issuers and IAM roles by owner, which replace those of the backup.
    pub identities: BTreeMap<Option<TenantId>, Identities>,
    pub warnings: Vec<String>,
}

/// The clusters of a location, as one backup relates to them.
struct Clusters<'a> {
    own: &'a ClusterHistory,
    /// Latest first.
    others: Vec<&'a ClusterHistory>,
    /// The position of the backup.
    position: usize,
    target: Option<u128>,
}

impl Access {
    /// Updates `saved`, the catalogue of a backup, for a restore into `target`.
    pub async fn for_restore(
        repository: &Repository,
        backup: &Backup,
        saved: &mut Records,
        target: &Catalogue,
    ) -> Result<Self> {
        let (all, corrupted) = repository.backups().await?;
        let position = all.iter().position(|other| other.id == backup.id);
        let (earlier, later) = all.split_at(position.unwrap_or(0));
        let earlier = earlier.iter().filter(|other| {
            other.manifest.cluster != backup.manifest.cluster
                || other.manifest.finished_at_ms > backup.manifest.started_at_ms
        });
        let backups: Vec<_> = earlier.chain([backup]).chain(later).collect();
        let history = History::read(repository, &backups).await?;
        let mut access = Self::new(
            &history,
            backup,
            saved,
            Some(cluster_number(&target.cluster)),
        );
        for (id, corruption) in corrupted {
            if position.map_or(backup, |at| &all[at]).may_precede(&id) {
                access.warn(&id, &corruption.to_string());
            }
        }
        for (id, tenant) in &mut access.tenants {
            tenant
                .wrappings
                .copies
                .extend(target.records.tenants.by_key().get(id).cloned());
        }
        Ok(access)
    }

    /// Updates `saved`, the catalogue of a backup in the history. Its tenants' lineages move to the result.
    pub fn new(
        history: &History,
        backup: &Backup,
        saved: &mut Records,
        target: Option<u128>,
    ) -> Self {
        let own = &history.clusters[&cluster_number(&backup.manifest.cluster)];
        let mut others: Vec<_> = history
            .clusters
            .values()
            .filter(|other| other.id != own.id)
            .collect();
        others.sort_by_key(|other| Reverse(other.position));
        let position = history.positions[&backup.id];
        let clusters = Clusters {
            own,
            others,
            position,
            target,
        };

        let (mut access, mut changes) = (Self::default(), Vec::new());
        for tenant in saved.tenants.by_key().values() {
            let record = access.update_tenant(tenant, &clusters);
            changes.push(RecordChange::Tenant(Update::Put(Arc::new(record))));
        }
        for queue in saved
            .queues
            .values()
            .filter(|queue| queue.tenant != TenantId::SYSTEM)
        {
            let record = access.update_policy(queue, &clusters);
            changes.extend(record.map(|record| RecordChange::Queue(Update::Put(Arc::new(record)))));
        }
        changes.into_iter().for_each(|change| saved.apply(change));
        access.add_identities(&clusters);
        for (id, (cluster, error)) in &history.unreadable {
            let is_ancestor = |tenant: &TenantAccess| tenant.lineage.clusters.contains_key(cluster);
            if history.positions[id] > position || access.tenants.values().any(is_ancestor) {
                access.warn(id, error);
            }
        }
        access
    }

    fn add_identities(&mut self, clusters: &Clusters<'_>) {
        for (owner, own) in &clusters.own.identities {
            if let Some(tenant) = owner {
                let Some(access) = self.tenants.get_mut(tenant) else {
                    continue;
                };
                let issuers = own.issuers.values().map(|issuer| issuer.revision);
                for revision in issuers.chain(own.roles.values().map(|role| role.revision)) {
                    access.note_applied(Origin {
                        cluster: own.cluster,
                        revision,
                    });
                }
            }
            // A shared issuer may have come with any tenant.
            let tenants = match owner {
                Some(tenant) => vec![tenant],
                None => clusters
                    .own
                    .living
                    .keys()
                    .chain([&TenantId::SYSTEM])
                    .collect(),
            };
            let counted = tenants
                .into_iter()
                .flat_map(|tenant| clusters.counted(*tenant));
            let counted: BTreeMap<_, _> = counted.map(|other| (other.id, other)).collect();
            let others: Vec<_> = counted
                .values()
                .filter_map(|other| other.identities.get(owner))
                .collect();
            self.identities
                .insert(*owner, Identities::new(own, &others));
        }
    }

    fn warn(&mut self, backup: &str, error: &str) {
        self.warnings.push(format!(
            "keys, tenants and permissions that were revoked before backup {backup} may be valid again: {error}"
        ));
    }

    fn update_tenant(
        &mut self,
        saved: &Arc<TenantRecord>,
        clusters: &Clusters<'_>,
    ) -> TenantRecord {
        let (id, mut record) = (saved.tenant, TenantRecord::clone(saved));
        let access = self.tenants.entry(id).or_default();
        access.lineage.clusters = std::mem::take(&mut record.lineage).clusters;
        let recorded = Origin {
            cluster: clusters.own.id,
            revision: saved.revision,
        };
        access.note_applied(recorded);
        if saved.state.is_gone() {
            let deletion = Version::of_flag(Subject::Deletion, true, recorded, &saved.lineage);
            access.note_value(Subject::Deletion, Some(deletion));
        } else if let Some(relatives) = Relatives::find(id, clusters.own, &clusters.counted(id)) {
            relatives.update(&mut record, access);
        }
        // A wrapping gives no access, and is found by its key, so any cluster may supply one.
        let copies = clusters
            .others
            .iter()
            .filter_map(|other| other.living.get(&id));
        access.wrappings.copies = copies.chain([saved]).cloned().collect();
        record
    }

    /// Returns the queue if another policy is in force.
    fn update_policy(
        &mut self,
        saved: &QueueRecord,
        clusters: &Clusters<'_>,
    ) -> Option<QueueRecord> {
        let access = self.tenants.entry(saved.tenant).or_default();
        let (subject, identity, no_lineage) =
            (Subject::Policy(saved), identity(saved), Lineage::default());
        let mut versions = Vec::new();
        for cluster in clusters
            .counted(saved.tenant)
            .into_iter()
            .chain([clusters.own])
        {
            if let Some(queue) = cluster.queues.get(&identity)
                && (cluster.id == clusters.own.id
                    || queue.restore_origin().is_some()
                    || saved.restore_origin().is_some())
            {
                let recorded = Origin {
                    cluster: cluster.id,
                    revision: queue.revision,
                };
                let lineage = cluster
                    .tenant(saved.tenant)
                    .map_or(&no_lineage, |tenant| &tenant.lineage);
                // A queue that was restored alone does not relate its tenants.
                if cluster.id == clusters.own.id
                    || access.lineage.clusters.contains_key(&cluster.id)
                    || lineage.clusters.contains_key(&clusters.own.id)
                {
                    access.note_applied(recorded);
                }
                versions.push((
                    Version::new(subject, &queue.settings.policy, recorded, lineage),
                    queue,
                ));
            }
        }
        versions.sort_by_key(|(_, queue)| queue.modified_at_ms);
        let (version, current, is_conflict) = value_in_force(&versions)?;
        access.note_value(subject, Some(version));
        if is_conflict {
            let name = saved.topic_name().unwrap_or(&saved.name);
            access.note_conflict(
                &format!("the policy of {name} of tenant {}", saved.tenant),
                version,
            );
        }
        if current.settings.policy == saved.settings.policy {
            return None;
        }
        self.policies.insert(saved.descriptor.id);
        let mut record = saved.clone();
        record.settings.policy.clone_from(&current.settings.policy);
        record.modified_at_ms = record.modified_at_ms.max(current.modified_at_ms);
        Some(record)
    }
}

impl<'a> Clusters<'a> {
    /// The other clusters whose copies of a tenant count, if they are related.
    fn counted(&self, tenant: TenantId) -> Vec<&'a ClusterHistory> {
        let lineage = self.own.tenant(tenant).map(|record| &record.lineage);
        let mut counted = self.others.clone();
        counted.retain(|other| {
            other.position > self.position
                || Some(other.id) == self.target
                || lineage.is_some_and(|lineage| lineage.clusters.contains_key(&other.id))
                || self.own.journals_restored_at_ms(other.id).is_some()
        });
        counted
    }
}
