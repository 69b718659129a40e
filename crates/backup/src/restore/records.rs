//! Creates the records of a plan in the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_metadata::{
    DEFAULT_PLAN_NAME, Feature, Grant, RecordChange, RecordKind, TenantRecord, TokenRecord,
    TokenRole, Update,
};
use hikyaku_proto::admin as wire;
use hikyaku_queue::QueueId;

use super::finish::progress_of;
use super::identities;
use super::messages::Target;
use super::plan::{Plan, Sides, describe};
use crate::access::LaterChanges;
use crate::catalogue::{self, send_records};
use crate::cluster::Cluster;
use crate::error::{BackupError, Result, some_of};
use crate::pace::Pace;

/// Writes records to a cluster.
pub(super) struct RecordWriter<'a, C> {
    pub cluster: &'a mut C,
    /// A request without records.
    pub request: wire::RestoreRecordsRequest,
}

impl<C: Cluster> RecordWriter<'_, C> {
    /// Restores records, each given with its description. Returns the ids of queues.
    async fn write(&mut self, records: Vec<(String, RecordChange)>) -> Result<Vec<u64>> {
        let (names, records): (Vec<_>, Vec<_>) = records.into_iter().unzip();
        let results = send_records(self.cluster, &self.request, records.into_iter()).await?;
        let failed = names
            .iter()
            .zip(&results)
            .filter(|(_, it)| !it.error.is_empty());
        let failed: Vec<_> = failed
            .map(|(name, it)| format!("{name}: {}", it.error))
            .collect();
        match failed.is_empty() {
            true => Ok(results.into_iter().map(|it| it.queue).collect()),
            false => Err(BackupError::Cluster(format!(
                "cannot restore {}",
                some_of(&failed)
            ))),
        }
    }

    /// Tells later restores which access this one has withheld. It follows [`Self::write_all`], because the cluster
    /// chooses the versions of the restored grants.
    pub async fn write_withheld(
        &mut self,
        plan: &Plan,
        sides: &Sides<'_>,
        pace: &mut Pace<'_>,
    ) -> Result<()> {
        if sides.access.withheld.is_empty() {
            return Ok(());
        }
        let current = catalogue::of_cluster(self.cluster, pace).await?;
        if current.format_level >= Feature::TagRecords.level().0 {
            let records = plan.withheld_records(sides, &current.records);
            let changes = records
                .iter()
                .map(|record| {
                    (
                        "the record of withheld access".to_owned(),
                        RecordChange::Grant(put(record)),
                    )
                })
                .collect();
            self.write(changes).await?;
        }
        Ok(())
    }

    /// Restores the records of every kind. Returns the target of each queue of the backup.
    pub async fn write_all(
        &mut self,
        plan: &Plan,
        sides: &Sides<'_>,
    ) -> Result<BTreeMap<u64, Target>> {
        let mut ids = BTreeMap::new();
        for kind in restore_order() {
            let written = self.write(select(kind, plan, sides, &ids)).await?;
            if kind == RecordKind::Queue {
                let old_ids = plan.queues.iter().map(|queue| queue.descriptor.id);
                ids = old_ids.zip(written).collect();
            }
        }

        let resumed = plan.resumed.iter().filter_map(|old| ids.get(old).copied());
        let progress = progress_of(self.cluster, resumed.collect()).await?;
        let target = |id| Target::Queue {
            id,
            mark: progress.get(&id).map_or(0, |progress| progress.mark),
        };
        Ok(ids
            .into_iter()
            .map(|(old, id)| (old.0, target(id)))
            .collect())
    }
}

fn restore_order() -> Vec<RecordKind> {
    let mut kinds = RecordKind::ALL.to_vec();
    kinds.sort_by_key(|kind| kind.restore_policy());
    kinds
}

/// The records of one kind to restore, each with its description. `ids` has the new id of each restored queue.
///
/// The match has no wildcard, so that a new kind of record does not compile until it is handled.
pub(super) fn select(
    kind: RecordKind,
    plan: &Plan,
    sides: &Sides<'_>,
    ids: &BTreeMap<QueueId, u64>,
) -> Vec<(String, RecordChange)> {
    let mut selected = Vec::new();
    let mut add = |description, record| selected.push((description, record));
    match kind {
        RecordKind::Cluster | RecordKind::Replicas => {}
        RecordKind::Plan => {
            let used = plan.used_plans();
            for (name, saved) in sides.saved.plans.by_key() {
                // A plan named `default` would change the limits of the cluster's other tenants.
                if plan.is_whole || (used.contains(name) && name != DEFAULT_PLAN_NAME) {
                    add(format!("plan {name}"), RecordChange::Plan(put(saved)));
                }
            }
        }
        RecordKind::Tenant => {
            for saved in plan.tenants.iter().chain(&plan.lineage_holders) {
                add(format!("tenant {}", saved.name), tenant(saved));
            }
        }
        RecordKind::Token => {
            for saved in tokens(plan, sides) {
                let name = &saved.name;
                add(format!("token {name}"), RecordChange::Token(put(saved)));
            }
        }
        RecordKind::Certificate => {
            for (id, saved) in sides.saved.certificates.by_key() {
                if sides.target.certificates.get(id).is_none() {
                    let record = RecordChange::Certificate(put(saved));
                    add(format!("certificate {id}"), record);
                }
            }
        }
        RecordKind::Issuer => {
            for saved in &plan.issuers {
                add(
                    identities::describe(saved),
                    RecordChange::Issuer(put(saved)),
                );
            }
        }
        RecordKind::IamRole => {
            for saved in &plan.iam_roles {
                add(
                    identities::describe(saved),
                    RecordChange::IamRole(put(saved)),
                );
            }
        }
        RecordKind::Provenance => {
            for saved in &plan.provenance {
                add(
                    format!("the provenance of {}", saved.key),
                    RecordChange::Provenance(put(saved)),
                );
            }
        }
        RecordKind::Queue => {
            for saved in &plan.queues {
                add(describe(saved), RecordChange::Queue(put(saved)));
            }
        }
        RecordKind::Subscription => {
            for mut saved in plan.subscriptions.iter().cloned() {
                saved.key.topic = QueueId(ids[&saved.key.topic]);
                let record = RecordChange::Subscription(put(&saved));
                add(format!("subscription {}", saved.key.id), record);
            }
        }
        RecordKind::Grant => {
            for record in &plan.grant_records {
                add(
                    "the record of a grant".to_owned(),
                    RecordChange::Grant(put(record)),
                );
            }
        }
        RecordKind::Rule => {
            for mut saved in plan.rules(sides.saved) {
                saved.key.bus = QueueId(ids[&saved.key.bus]);
                let record = RecordChange::Rule(put(&saved));
                add(format!("rule {}", saved.key.name), record);
            }
        }
    }
    selected
}

/// The tokens to restore.
fn tokens<'a>(plan: &Plan, sides: &Sides<'a>) -> Vec<&'a TokenRecord> {
    let is_new = |it: &&TenantRecord| {
        sides
            .target
            .tenants
            .get(&it.tenant)
            .is_none_or(|it| it.state.is_gone())
    };
    // Tokens precede queues and journals. Where an earlier restore got that far, a missing token was deleted since.
    let queues = || sides.target.queues.values();
    let is_repeated = sides.is_repeated();
    let earlier: BTreeSet<_> = queues()
        .filter(|it| it.restore_origin().is_some())
        .map(|it| it.tenant)
        .collect();
    // A single tenant may have neither, but its tokens follow its record at once.
    let is_repeated_alone = |saved: &TenantRecord| {
        let existing = sides.target.tenants.get(&saved.tenant);
        !plan.is_whole
            && existing
                .is_some_and(|it| sides.has_restored(&sides.saved.tenants[&saved.tenant], it))
    };
    let is_first =
        |it: &TenantRecord| !is_repeated && !earlier.contains(&it.tenant) && !is_repeated_alone(it);
    let owners = plan.tenants.iter().filter(|it| !it.state.is_gone());
    let owners = owners.filter(|it| is_new(it) || (plan.merges && is_first(it)));
    let owners: BTreeSet<_> = owners.map(|it| it.tenant).collect();
    // An earlier restore without the flag has left such a token out.
    let is_later = |token: &TokenRecord| {
        let key = Grant::Token(Arc::new(token.clone())).key();
        let has_owner = plan
            .tenants
            .iter()
            .any(|record| record.tenant == key.owner && !record.state.is_gone());
        sides.access.changes == LaterChanges::All
            && sides.access.differences.contains_key(&key)
            && ((plan.merges && has_owner)
                || (plan.is_whole && sides.saved.tenants.get(&key.owner).is_none()))
    };
    let is_wanted = |token: &&TokenRecord| match token.role {
        _ if is_later(token) => true,
        TokenRole::Tenant(owner) if sides.saved.tenants.get(&owner).is_some() => {
            owners.contains(&owner)
        }
        _ => plan.is_whole && !is_repeated,
    };
    sides.saved.tokens.values().filter(is_wanted).collect()
}

pub(super) fn put<R: hikyaku_metadata::Record>(record: &R) -> Update<R> {
    Update::Put(Arc::new(record.clone()))
}

fn tenant(record: &TenantRecord) -> RecordChange {
    RecordChange::Tenant(put(record))
}

#[cfg(test)]
mod tests {
    use super::RecordKind::{
        Certificate, Grant, IamRole, Issuer, Plan, Provenance, Queue, Rule, Subscription, Tenant,
        Token,
    };

    #[test]
    fn a_record_is_restored_after_those_that_it_refers_to() {
        let expected = [
            Plan,
            Tenant,
            Token,
            Certificate,
            Issuer,
            IamRole,
            Provenance,
            Queue,
            Subscription,
            Rule,
            Grant,
        ];
        assert!(super::restore_order().ends_with(&expected));
    }
}
