//! A queue or topic that was deleted and created again is restored without the access that its namesake did not give.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::{
    Grant, GrantKey, GrantRecord, Namesake, QueueRecord, QueueRole, Records, Standing,
    SubscriptionKey,
};

use super::cluster_history::ClusterHistory;
use super::replacement::{put, put_restricted};
use super::rulings::CONFLICTING_TAGS;
use super::update::Access;

/// The key of the record which says that a deleted namesake of a topic may have excluded other tenants.
fn exclusion_key(topic: &QueueRecord) -> GrantKey {
    let text = format!("exclusion {} {}", topic.created_at_ms, topic.name);
    GrantKey::new(topic.tenant, &text)
}

/// The exclusion that an earlier restore has recorded, unless the backup followed the namesake's deletion.
fn exclusion_since_backup<'a>(
    topic: &Arc<QueueRecord>,
    cluster: &'a ClusterHistory,
    saved: &Records,
) -> Option<&'a GrantRecord> {
    let record: &GrantRecord = cluster.records.get(&exclusion_key(topic))?;
    let grants = Grant::of_queue(topic);
    let is_in_backup = grants
        .iter()
        .filter_map(Grant::name_key)
        .chain([record.key])
        .filter_map(|key| saved.grants.get(&key))
        .any(|known| known.version.covers(&record.version));
    (!is_in_backup).then_some(record)
}

impl Access {
    /// Keeps the evidence for later restores, because deleting the restored topic overwrites the namesake's records.
    fn record_exclusion(&mut self, topic: &Arc<QueueRecord>, evidence: Namesake<'_>) {
        if topic.role() == QueueRole::Topic
            && let Some(record) = evidence.record_of_other_permissions(topic)
        {
            let key = exclusion_key(topic);
            let exclusion = GrantRecord {
                key,
                // The namesake's digest would not do, because the restored topic may get the same policy.
                standing: Standing::Revoked,
                ..record.clone()
            };
            self.rulings.records.insert(key, (exclusion, None));
        }
    }

    /// Applies what `cluster` has learnt since the backup about the namesakes of one of the backup's queues.
    pub(super) fn apply_namesakes(
        &mut self,
        queue: &Arc<QueueRecord>,
        cluster: &ClusterHistory,
        saved: &mut Records,
        target: &Records,
    ) {
        let name = (queue.tenant, queue.name.clone());
        let namesake = cluster
            .queues
            .get(&name)
            .filter(|other| other.created_at_ms > queue.created_at_ms);
        let reason = || {
            format!(
                "because {} was created again in cluster {:032x}",
                queue.own_name(),
                cluster.id
            )
        };
        let later_record = |key: GrantKey, saved: &Records| {
            let record = cluster.records.get(&key).map(Arc::as_ref);
            record.filter(|record| {
                record.base > queue.created_at_ms
                    && saved
                        .grants
                        .get(&key)
                        .is_none_or(|known| !known.version.covers(&record.version))
            })
        };
        let tags_key = Grant::Tags(queue.clone()).name_key();
        let deleted_tags = tags_key.and_then(|key| later_record(key, saved));
        for grant in Grant::of_queue(queue) {
            if namesake
                .is_some_and(|later| grant.conflicts_with_tags(&later.tags, &[saved, target]))
            {
                self.rulings.warn(&grant, CONFLICTING_TAGS);
            }
            let deleted = grant.name_key().and_then(|key| later_record(key, saved));
            if let Some(common) = grant.restricted_by_namesake(
                Namesake {
                    queue: namesake,
                    deleted,
                    deleted_tags,
                },
                &[saved, target],
            ) {
                self.rulings.warn(
                    &grant,
                    &format!("is restricted, {}; see --ignore-revocations", reason()),
                );
                put(saved, &grant, Some(common));
            }
        }
        let policy_key = Grant::Policy(queue.clone()).name_key();
        let evidence = Namesake {
            queue: namesake,
            deleted: policy_key.and_then(|key| later_record(key, saved)),
            deleted_tags,
        };
        self.record_exclusion(queue, evidence);
        let earlier_evidence = Namesake {
            queue: namesake,
            deleted: exclusion_since_backup(queue, cluster, saved),
            deleted_tags: None,
        };
        let later = namesake.and_then(|_| cluster.subscriptions.get(&name));
        let successors: BTreeMap<_, _> = later
            .into_iter()
            .flatten()
            .map(|record| (record.name_key(queue), record))
            .collect();
        let subscriptions = saved
            .subscriptions
            .by_key()
            .range(SubscriptionKey::of_topic(queue.descriptor.id));
        for subscription in Vec::from_iter(subscriptions.map(|(_, record)| record.clone())) {
            let grant = Grant::Subscription(subscription.clone());
            let key = subscription.name_key(queue);
            if evidence.may_exclude(queue, &subscription)
                || earlier_evidence.may_exclude(queue, &subscription)
            {
                let outcome = format!(
                    "is not restored, {} with other permissions; see --ignore-revocations",
                    reason()
                );
                self.rulings.warn(&grant, &outcome);
                put(saved, &grant, None);
                continue;
            }
            if later.is_none() && later_record(key, saved).is_none() {
                continue;
            }
            let successor = successors.get(&key).filter(|&&record| {
                let known = cluster
                    .records
                    .get(&Grant::Subscription(record.clone()).key());
                known.is_none_or(|known| known.standing != Standing::Revoked)
            });
            let Some(&successor) = successor else {
                self.rulings.warn(
                    &grant,
                    &format!(
                        "is not restored, {} without it; see --ignore-revocations",
                        reason()
                    ),
                );
                put(saved, &grant, None);
                continue;
            };
            let common = grant.restricted_by(&Grant::Subscription(successor.clone()), &[]);
            if common.as_ref().map(Grant::terms) != Some(grant.terms()) {
                self.rulings.warn(
                    &grant,
                    &format!(
                        "is restricted or left out, {}; see --ignore-revocations",
                        reason()
                    ),
                );
                put_restricted(saved, &grant, common);
            }
        }
    }
}
