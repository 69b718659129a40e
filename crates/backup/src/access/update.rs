//! Applies the history of a location to the catalogue of one backup.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_metadata::{
    Feature, Grant, GrantKey, GrantKind, GrantRecord, Inheritable, Origin, Parent,
    ProvenanceRecord, RecordChange, Records, Standing, TenantId, TenantRecord, Update,
};
use hikyaku_queue::QueueId;

use super::choice::{Baseline, Difference, LaterChanges};
use super::cluster_history::{ClusterHistory, ParentIdentity, is_listed};
use super::evidence::{Ruling, has_encrypted_input, judge};
use super::history::{History, cluster_number};
use super::relatives::Relatives;
use super::replacement::replace;
use super::rulings::Rulings;
use super::tenant::TenantAccess;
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
    /// That of the issuers and IAM roles in the updated catalogue, and of former ones. Those are passed on too, because the
    /// backups that show their deletion may be elsewhere.
    pub provenance: BTreeMap<String, ProvenanceRecord>,
    pub rulings: Rulings,
    pub changes: LaterChanges,
    /// The later access or, with [`LaterChanges::Ignored`], the revoked access.
    pub differences: BTreeMap<GrantKey, Difference>,
    /// The latest terms of the grants that are restored with less access.
    pub withheld: BTreeMap<GrantKey, u64>,
    pub warnings: Vec<String>,
}

/// The clusters of a location, as one backup relates to them.
struct Clusters<'a> {
    own: &'a ClusterHistory,
    /// Latest first.
    others: Vec<&'a ClusterHistory>,
    /// Those that any tenant of `own` descends from.
    ancestors: BTreeSet<u128>,
    /// The position of the backup.
    position: usize,
    target: Option<u128>,
    /// The catalogue of the target; empty without one.
    target_records: &'a Records,
}

impl Access {
    /// Updates `saved`, the catalogue of a backup, for a restore into `target`.
    pub async fn for_restore(
        repository: &Repository,
        backup: &Backup,
        saved: &mut Records,
        target: &Catalogue,
        changes: LaterChanges,
    ) -> Result<Self> {
        let (all, corrupted) = repository.backups().await?;
        let position = all.iter().position(|other| other.id == backup.id);
        let (earlier, later) = all.split_at(position.unwrap_or(0));
        let earlier = earlier.iter().filter(|other| {
            other.manifest.cluster != backup.manifest.cluster
                || other.manifest.finished_at_ms > backup.manifest.started_at_ms
        });
        let backups: Vec<_> = earlier.chain([backup]).chain(later).collect();
        let mut history = History::read(repository, &backups).await?;
        history.add_target(cluster_number(&target.cluster), &target.records);
        history.find_withheld(saved);
        let mut original = saved.clone();
        let mut access = Self {
            changes,
            ..Self::new(&history, backup, saved, Some(target))
        };
        access.end_grants_to_deleted_roles(
            &mut original,
            saved,
            &target.records,
            target.cluster == backup.manifest.cluster,
        );
        let baseline = Baseline {
            original: &original,
            cluster: cluster_number(&backup.manifest.cluster),
            target: &target.records,
        };
        access.choose(saved, &baseline);
        let lacks_records =
            |other: &Backup| other.manifest.format_level < Feature::GrantRecords.level().0;
        if later
            .iter()
            .any(|other| other.id != backup.id && lacks_records(other))
        {
            access.warnings.push(
                "later backups below format level 16 have no records of revocations, so check for access that was revoked \
                 just before its tenant, topic or bus was deleted, or only in a restored cluster"
                    .to_owned(),
            );
        }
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

    /// Gives `saved`, the catalogue of a backup in the history, the latest state of each grant. Its tenants' lineages move to the result.
    pub fn new(
        history: &History,
        backup: &Backup,
        saved: &mut Records,
        target: Option<&Catalogue>,
    ) -> Self {
        let no_records = Records::default();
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
            ancestors: own
                .living
                .values()
                .flat_map(|record| record.lineage.clusters.keys().copied())
                .collect(),
            position,
            target: target.map(|target| cluster_number(&target.cluster)),
            target_records: target.map_or(&no_records, |target| &target.records),
        };

        let mut access = Self::default();
        let former = own
            .records
            .values()
            .filter(|record| record.standing != Standing::Held);
        access
            .rulings
            .records
            .extend(former.map(|record| (record.key, (GrantRecord::clone(record), None))));
        access.provenance.extend(
            own.provenance
                .iter()
                .map(|(key, record)| (key.clone(), ProvenanceRecord::clone(record))),
        );
        for queue in saved
            .queues
            .values()
            .filter(|queue| queue.tenant != TenantId::SYSTEM)
        {
            access.tenants.entry(queue.tenant).or_default();
        }
        for tenant in saved.tenants.by_key().clone().into_values() {
            let record = access.update_tenant(&tenant, &clusters);
            saved.apply(RecordChange::Tenant(Update::Put(Arc::new(record))));
        }
        for grant in clusters.candidates(saved) {
            access.update_grant(&grant, saved, &clusters);
        }
        access.distrust_namesakes(saved, &clusters);
        for id in Vec::from_iter(saved.queues.by_key().keys().copied()) {
            for cluster in clusters.with_later_state(saved.queues[&id].tenant) {
                let queue = saved.queues.by_key()[&id].clone();
                access.apply_namesakes(
                    &queue,
                    backup.manifest.finished_at_ms,
                    cluster,
                    saved,
                    clusters.target_records,
                );
            }
        }
        for (id, (cluster, error)) in &history.unreadable {
            let is_ancestor = |tenant: &TenantAccess| tenant.lineage.clusters.contains_key(cluster);
            if history.positions[id] > position || access.tenants.values().any(is_ancestor) {
                access.warn(id, error);
            }
        }
        access
    }

    /// Replaces a grant outside the records of tenants by what is in force.
    fn update_grant(&mut self, grant: &Grant, saved: &mut Records, clusters: &Clusters<'_>) {
        let (own, Some(parent)) = (clusters.own, ParentIdentity::of(grant.parent(), saved)) else {
            return;
        };
        let (ParentIdentity::Tenant(tenant) | ParentIdentity::Queue(tenant, ..)) = parent;
        if matches!(grant, Grant::RuleTags(rule) if saved.rules.get(&rule.key).is_none()) {
            return;
        }
        let mut counted = vec![own];
        counted.extend(
            clusters
                .counted(tenant)
                .into_iter()
                .filter(|other| may_have_copy(other, grant)),
        );
        let origin = match grant {
            Grant::Issuer(issuer) => Some((own.provenance_of(&**issuer), issuer.created_at_ms())),
            Grant::IamRole(role) => Some((own.provenance_of(&**role), role.created_at_ms())),
            _ => None,
        };
        let has_removed = |cluster: &ClusterHistory| match &origin {
            _ if cluster.id == own.id => own.listed.contains_key(&parent),
            Some((origin, created_at_ms)) => cluster.has_had(origin, *created_at_ms),
            None => false,
        };
        let ruling = judge(grant, &counted, has_removed);
        self.provenance
            .extend(origin.map(|(origin, _)| (origin.key.clone(), origin)));
        let Some(mut ruling) = ruling else {
            return;
        };
        // A restored subscription can keep an outdated record. A backup that has both is later than that record.
        if grant.kind() == GrantKind::Subscription
            && saved.grants.get(&grant.key()).is_some_and(|known| {
                known.standing != Standing::Held && known.version.covers(&ruling.record.version)
            })
        {
            return;
        }
        if ruling.terms.is_some_and(|terms| terms != grant.terms())
            && lacks_data_key(saved, &ruling, &counted)
        {
            (ruling.grant, ruling.is_doubtful) = (grant.clone(), true);
        }
        self.rulings.add(grant, &ruling, own.id);
        self.note_in_lineage(grant, &ruling, &counted);
        if let (Grant::Policy(queue), false) = (
            grant,
            ruling.is_doubtful || ruling.terms == Some(grant.terms()),
        ) {
            self.policies.insert(queue.descriptor.id);
        }
        replace(saved, grant, &ruling, clusters.target_records);
    }

    /// A role that was deleted with its tenant has not seen that another issuer has taken the name of its own.
    fn distrust_namesakes(&mut self, saved: &mut Records, clusters: &Clusters<'_>) {
        for role in saved.iam_roles.by_key().clone().into_values() {
            let Some(issuer) = saved.issuers.get(&role.settings.issuer) else {
                continue;
            };
            let grant = Grant::IamRole(role);
            let counted = clusters
                .counted(grant.owner())
                .into_iter()
                .chain([clusters.own]);
            let mut trusted = counted.filter_map(|cluster| cluster.trusted.get(&grant.key()));
            if !trusted.any(|trusted| trusted.is_same_as(issuer)) {
                self.rulings.warn(&grant, "is restored without trusting its issuer, whose name now belongs to another; check it");
                if let Some(Grant::IamRole(role)) = grant.disabled() {
                    saved.apply(RecordChange::IamRole(Update::Put(role)));
                }
            }
        }
    }

    fn note_in_lineage(&mut self, grant: &Grant, ruling: &Ruling, clusters: &[&ClusterHistory]) {
        let (own, Some(access)) = (clusters[0].id, self.tenants.get_mut(&grant.owner())) else {
            return;
        };
        access.note_value(ruling);
        for cluster in clusters {
            // A queue that was restored alone does not relate its tenants.
            let descends = cluster
                .tenant(grant.owner())
                .is_some_and(|record| record.lineage.clusters.contains_key(&own));
            let is_related = grant.kind() == GrantKind::Policy
                && (descends || access.lineage.clusters.contains_key(&cluster.id));
            if let Some((held, at_ms)) = cluster.held.get(&ruling.record.key)
                && (cluster.id == own || is_related)
                && *at_ms < u64::MAX
            {
                access.note_applied(Origin {
                    cluster: cluster.id,
                    revision: held.revision(),
                });
            }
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
            let deletion = judge(&Grant::Tenant(saved.clone()), &[clusters.own], |_| false);
            deletion.inspect(|ruling| access.note_value(ruling));
        } else if let Some(relatives) = Relatives::find(id, clusters.own, &clusters.counted(id)) {
            relatives.update(&mut record, access, &mut self.rulings);
        }
        // A wrapping gives no access, and is found by its key, so any cluster may supply one.
        let copies = clusters
            .others
            .iter()
            .filter_map(|other| other.living.get(&id));
        access.wrappings.copies = copies.chain([saved]).cloned().collect();
        record
    }
}

/// Whether the input of a later target may be encrypted with a key that the restored tenant does not get.
fn lacks_data_key(saved: &Records, ruling: &Ruling, clusters: &[&ClusterHistory]) -> bool {
    let owner = ruling.grant.owner();
    let is_restored = |id: &u64| {
        saved
            .tenants
            .get(&owner)
            .is_some_and(|record| record.ring.keys.contains_key(id))
    };
    let holders = clusters
        .iter()
        .filter(|cluster| cluster.id == ruling.cluster);
    let mut tenants = holders.flat_map(|cluster| {
        cluster
            .living
            .get(&owner)
            .into_iter()
            .chain(cluster.current.get(&owner))
    });
    has_encrypted_input(&ruling.grant)
        && !tenants
            .any(|record| !record.ring.is_empty() && record.ring.keys.keys().all(is_restored))
}

/// Queues of unrelated clusters may have the same name and time of creation.
fn may_have_copy(cluster: &ClusterHistory, grant: &Grant) -> bool {
    let (Grant::Policy(saved) | Grant::Tags(saved)) = grant else {
        return true;
    };
    match cluster.held.get(&grant.key()) {
        Some((Grant::Policy(other) | Grant::Tags(other), _)) => {
            saved.restore_origin().or(other.restore_origin()).is_some()
        }
        _ => true,
    }
}

impl<'a> Clusters<'a> {
    /// The grants of a backup outside its tenants' records, followed by the tokens, issuers and roles that its cluster has
    /// added since.
    fn candidates(&self, saved: &Records) -> Vec<Grant> {
        let mut grants = saved.all_grants();
        grants.retain(|grant| {
            matches!(grant, Grant::Policy(_) | Grant::Tags(_)) || is_listed(grant.kind())
        });
        let known: BTreeSet<_> = grants.iter().map(Grant::key).collect();
        let is_saved = |owner| {
            [TenantId::SYSTEM, TenantId::DEFAULT].contains(&owner)
                || saved.tenants.get(&owner).is_some()
        };
        for (key, (grant, _)) in &self.own.held {
            if is_listed(grant.kind())
                && matches!(grant.parent(), Parent::Tenant(owner) if is_saved(owner))
                && !known.contains(key)
            {
                grants.push(grant.clone());
            }
        }
        grants
    }

    /// The backup's cluster, and the tenant's related clusters whose state is known from after the backup.
    fn with_later_state(&self, tenant: TenantId) -> Vec<&'a ClusterHistory> {
        let descends_from = |cluster: &ClusterHistory, source: u128| {
            let record = cluster
                .current
                .get(&tenant)
                .map(Arc::as_ref)
                .or(cluster.tenant(tenant));
            record.is_some_and(|record| record.lineage.clusters.contains_key(&source))
        };
        let others = self.others.iter().copied().filter(|other| {
            (other.position > self.position || Some(other.id) == self.target)
                && (descends_from(other, self.own.id) || descends_from(self.own, other.id))
        });
        others.chain([self.own]).collect()
    }

    /// The other clusters whose copies of a tenant count, if they are related. What no tenant owns may have come with any.
    fn counted(&self, tenant: TenantId) -> Vec<&'a ClusterHistory> {
        let descends_from =
            |record: &TenantRecord, other: u128| record.lineage.clusters.contains_key(&other);
        let mut counted = self.others.clone();
        counted.retain(|other| {
            other.position > self.position
                || Some(other.id) == self.target
                || self.own.journals_restored_at_ms(other.id).is_some()
                || match tenant {
                    TenantId::SYSTEM => self.ancestors.contains(&other.id),
                    _ => self
                        .own
                        .tenant(tenant)
                        .is_some_and(|record| descends_from(record, other.id)),
                }
        });
        counted
    }
}
