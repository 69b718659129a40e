//! A queue or topic that was deleted and created again is restored without the access that its namesake did not give.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::{
    Grant, GrantKey, GrantRecord, Namesake, QueueRecord, QueueRole, Records, Standing,
    SubscriptionKey,
};

use super::cluster_history::ClusterHistory;
use super::evidence::CLOCK_TOLERANCE_MS;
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

/// The date by which a namesake ranks, if it was created after `queue`. The backup with `queue` ended at `saved_at_ms`.
///
/// A queue with a date after its backup was dated by clocks that were ahead. Older disk images lack that date, so
/// their namesakes can have earlier dates. All dates since the backup then move forward by the same amount.
fn later_date(queue: &QueueRecord, saved_at_ms: u64, created_at_ms: u64) -> Option<u64> {
    let ahead_ms = queue.created_at_ms.saturating_sub(saved_at_ms);
    let date_ms = if ahead_ms > CLOCK_TOLERANCE_MS && created_at_ms != queue.created_at_ms {
        created_at_ms.saturating_add(ahead_ms)
    } else {
        created_at_ms
    };
    (date_ms > queue.created_at_ms).then_some(date_ms)
}

/// The latest namesake that was created after `queue`, with its [`later_date`].
fn later_namesake(
    queue: &QueueRecord,
    saved_at_ms: u64,
    cluster: &ClusterHistory,
) -> Option<Arc<QueueRecord>> {
    let other = cluster.queues.get(&(queue.tenant, queue.name.clone()))?;
    let created_at_ms = later_date(queue, saved_at_ms, other.created_at_ms)?;
    Some(Arc::new(QueueRecord {
        created_at_ms,
        ..QueueRecord::clone(other)
    }))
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
        saved_at_ms: u64,
        cluster: &ClusterHistory,
        saved: &mut Records,
        target: &Records,
    ) {
        let name = (queue.tenant, queue.name.clone());
        let namesake = later_namesake(queue, saved_at_ms, cluster);
        let namesake = namesake.as_ref();
        let reason = || {
            format!(
                "because {} was created again in cluster {:032x}",
                queue.own_name(),
                cluster.id
            )
        };
        let later_record = |key: GrantKey, saved: &Records| {
            let record: &GrantRecord = cluster.records.get(&key)?;
            let base = later_date(queue, saved_at_ms, record.base)?;
            let known = saved.grants.get(&key);
            let is_new = known.is_none_or(|known| !known.version.covers(&record.version));
            is_new.then(|| GrantRecord {
                base,
                ..record.clone()
            })
        };
        let tags_key = Grant::Tags(queue.clone()).name_key();
        let deleted_tags = tags_key.and_then(|key| later_record(key, saved));
        let deleted_tags = deleted_tags.as_ref();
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
                    deleted: deleted.as_ref(),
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
        let deleted_policy = policy_key.and_then(|key| later_record(key, saved));
        let evidence = Namesake {
            queue: namesake,
            deleted: deleted_policy.as_ref(),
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

#[cfg(test)]
mod tests {
    use hikyaku_metadata::{GrantVersion, RecordChange, Settings, TenantId, Update};
    use hikyaku_queue::{Descriptor, QueueId};

    use super::*;

    const HOUR: u64 = 3_600_000;
    const PARTNER: &str = "222222222222";

    fn shared_with(account: &str, created_at_ms: u64) -> Arc<QueueRecord> {
        let policy = format!(
            r#"{{"Statement":[{{"Effect":"Allow","Principal":{{"AWS":"{account}"}},"Action":"sqs:*","Resource":"*"}}]}}"#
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
            created_at_ms,
            modified_at_ms: created_at_ms,
            purged_at_ms: None,
            revision: 1,
            moves: Vec::new(),
        })
    }

    #[test]
    fn a_namesake_since_the_backup_restricts_a_queue_with_a_future_date() {
        let queue = shared_with(PARTNER, 9 * HOUR);
        for (hour, is_later) in [(1, false), (3, true), (9, false), (10, true)] {
            let namesake = shared_with("333333333333", hour * HOUR);
            let grant = Grant::Policy(namesake.clone());
            let record = GrantRecord {
                key: grant.name_key().unwrap(),
                version: GrantVersion::at(0, hour * HOUR),
                base: hour * HOUR,
                standing: Standing::Orphaned(grant.terms()),
                revision: 2,
            };
            let mut deleted = ClusterHistory::default();
            deleted.records.insert(record.key, Arc::new(record));
            let mut existing = ClusterHistory::default();
            existing
                .queues
                .insert((queue.tenant, queue.name.clone()), namesake);
            for cluster in [deleted, existing] {
                let mut saved = Records::default();
                saved.apply(RecordChange::Queue(Update::Put(queue.clone())));
                let target = Records::default();
                Access::default().apply_namesakes(&queue, 2 * HOUR, &cluster, &mut saved, &target);
                let policy = &saved.queues[&QueueId(1)].settings.policy;
                assert_eq!(policy.contains(PARTNER), !is_later, "hour {hour}: {policy}");
            }
        }
    }
}
