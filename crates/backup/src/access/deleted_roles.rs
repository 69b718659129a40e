//! Ends what the policies of a backup grant to IAM roles that were deleted since, so that no namesake inherits it.
//!
//! The deletion of a role does the same, but only for the queues and topics that exist at that time.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::{
    Grant, IamRoleKey, IamRoleRecord, QueueRecord, RecordChange, Records, Update,
};

use super::choice::LaterChanges;
use super::update::Access;

impl Access {
    /// Changes both the backup's `original` catalogue, and the `latest` state of its grants.
    pub(super) fn end_grants_to_deleted_roles(
        &mut self,
        original: &mut Records,
        latest: &mut Records,
        target: &Records,
        is_same_cluster: bool,
    ) {
        finish_deletions(original);
        finish_deletions(latest);
        let is_same = |records: &Records, role: &IamRoleRecord| {
            records
                .iam_roles
                .get(&role.key)
                .map(|other| other.created_at_ms == role.created_at_ms)
        };
        let deleted = original.iam_roles.by_key().values().filter(|role| {
            let owner = target.tenants.get(&role.key.tenant);
            let keeps_its_roles =
                is_same_cluster && owner.is_some_and(|record| !record.state.is_gone());
            let returns = self.changes == LaterChanges::Ignored
                && is_same(target, role).unwrap_or(!keeps_its_roles);
            is_same(latest, role) != Some(true) && !returns
        });
        let deleted_at_ms: BTreeMap<_, _> = deleted
            .map(|role| {
                (
                    role.key.clone(),
                    self.changed_at_ms(&Grant::IamRole(role.clone())),
                )
            })
            .collect();
        if deleted_at_ms.is_empty() {
            return;
        }
        for (id, queue) in latest.queues.by_key().clone() {
            let earlier = original.queues.by_key()[&id].clone();
            let grant = Grant::Policy(queue.clone());
            if end_grants(original, &earlier, |role| deleted_at_ms.contains_key(role))
                && self.changes != LaterChanges::Ignored
            {
                self.rulings
                    .warn(&grant, "names an IAM role that was deleted since; check it");
            }
            // A policy that was set after the deletion means the new role.
            let changed_at_ms = self.changed_at_ms(&grant);
            end_grants(latest, &queue, |role| {
                deleted_at_ms
                    .get(role)
                    .is_some_and(|at_ms| *at_ms >= changed_at_ms)
            });
        }
    }

    fn changed_at_ms(&self, grant: &Grant) -> Option<u64> {
        let (record, _) = self.rulings.records.get(&grant.key())?;
        record.version.changed_at_ms()
    }
}

/// Finishes the deletions of roles that were under way when the backup was taken.
fn finish_deletions(records: &mut Records) {
    let unfinished = records.clone();
    for queue in unfinished.queues.values() {
        end_grants(records, queue, |role| unfinished.is_deleting_role(role));
    }
}

/// Returns whether the policy has changed.
fn end_grants(
    records: &mut Records,
    queue: &QueueRecord,
    is_deleted: impl Fn(&IamRoleKey) -> bool,
) -> bool {
    let Some(policy) = queue.policy_without_roles(is_deleted) else {
        return false;
    };
    let mut queue = queue.clone();
    queue.settings.policy = policy;
    records.apply(RecordChange::Queue(Update::Put(Arc::new(queue))));
    true
}

#[cfg(test)]
mod tests {
    use hikyaku_metadata::{GrantKey, GrantRecord, GrantVersion, Settings, Standing, TenantId};
    use hikyaku_queue::{Descriptor, QueueId};

    use super::*;
    use crate::access::cluster_history::ClusterHistory;
    use crate::access::evidence::judge;

    fn queue_for(role: &str) -> Arc<QueueRecord> {
        let policy = format!(
            r#"{{"Statement":[{{"Effect":"Allow","Principal":{{"AWS":"arn:aws:iam::000000000000:role/{role}"}}}}]}}"#
        );
        Arc::new(QueueRecord {
            tenant: TenantId::DEFAULT,
            name: "q".to_owned(),
            descriptor: Descriptor::of_a_gone_queue(QueueId(1)),
            settings: Settings {
                policy,
                ..Settings::default()
            },
            tags: BTreeMap::new(),
            created_at_ms: 0,
            modified_at_ms: 0,
            purged_at_ms: None,
            revision: 1,
            moves: Vec::new(),
        })
    }

    fn record(key: GrantKey, standing: Standing) -> Arc<GrantRecord> {
        Arc::new(GrantRecord {
            key,
            version: GrantVersion::at(0, 1),
            base: 0,
            standing,
            revision: 2,
        })
    }

    /// A catalogue in which the deletion of the role `app` has yet to visit the queue.
    fn during_deletion() -> Records {
        let key = GrantKey::of_role_deletion(&IamRoleKey::new(TenantId::DEFAULT, "app"));
        let mut records = Records::default();
        records.apply(RecordChange::Queue(Update::Put(queue_for("app"))));
        records.apply(RecordChange::Grant(Update::Put(record(
            key,
            Standing::Held,
        ))));
        records
    }

    #[test]
    fn a_restore_finishes_the_deletion_that_its_backup_caught() {
        let mut original = during_deletion();
        let mut latest = during_deletion();
        Access::default().end_grants_to_deleted_roles(
            &mut original,
            &mut latest,
            &Records::default(),
            false,
        );
        for records in [original, latest] {
            assert_eq!(records.queues[&QueueId(1)], *queue_for("app (deleted)"));
        }
    }

    #[test]
    fn the_rest_of_that_deletion_is_no_unknown_change_of_a_deleted_queue() {
        let marked = Grant::Policy(queue_for("app (deleted)"));
        let mut cluster = ClusterHistory::default();
        cluster.add_part(&during_deletion(), false, 0);
        cluster.records.insert(
            marked.key(),
            record(marked.key(), Standing::Orphaned(marked.terms())),
        );

        let ruling = judge(&Grant::Policy(queue_for("app")), &[&cluster], |_| false).unwrap();
        assert!(!ruling.is_doubtful);
        assert_eq!(ruling.grant, marked);
    }
}
