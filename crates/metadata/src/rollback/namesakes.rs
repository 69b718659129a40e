//! A rollback can bring back a queue that was deleted and created again. That queue loses the access that its
//! namesake did not give.
//!
//! A record says up to which lost revision that was done, so a process that returns late undoes no later change.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::steps::{is_lost, replace_subscription, retag};
use crate::catalogue::Records;
use crate::command::Command;
use crate::command::queue::replace_policy::ReplacePolicy;
use crate::command::restore::grant::{GrantChange, MergeGrant};
use crate::grant::Grant;
use crate::grant::restricted::Namesake;
use crate::record::grant::{GrantKey, GrantRecord, GrantVersion, Standing};
use crate::record::iam_role::IamRoleKey;
use crate::record::queue::QueueRecord;
use crate::record::subscription::{SubscriptionKey, SubscriptionRecord, SubscriptionState};

/// A queue of the catalogue `now`, and the later queue that has its name in the copy `before`.
struct Repair<'a> {
    before: &'a Records,
    now: &'a Records,
    queue: &'a Arc<QueueRecord>,
    namesake: Option<&'a Arc<QueueRecord>>,
}

/// See [`super::plan_revocations`].
pub(super) fn plan(before: &Records, now: &Records) -> Vec<(String, Command)> {
    // Without any record, the format level may lack `MergeGrant`.
    if before.grants.by_key().is_empty() {
        return Vec::new();
    }
    let by_name: BTreeMap<_, _> = before
        .queues
        .by_key()
        .values()
        .map(|queue| ((queue.tenant, &queue.name), queue))
        .collect();
    let mut commands = Vec::new();
    for (id, queue) in now.queues.by_key() {
        let namesake = by_name.get(&(queue.tenant, &queue.name)).copied();
        // The copy has the same queue, or is merely behind.
        if namesake.is_some_and(|other| {
            other.descriptor.id <= *id || other.created_at_ms < queue.created_at_ms
        }) {
            continue;
        }
        let repair = Repair {
            before,
            now,
            queue,
            namesake,
        };
        let describe = |command| {
            (
                format!(
                    "the access to {} of tenant {}",
                    queue.own_name(),
                    queue.tenant
                ),
                command,
            )
        };
        commands.extend(repair.commands().into_iter().map(describe));
    }
    commands
}

impl Repair<'_> {
    fn commands(&self) -> Vec<Command> {
        let grants = Grant::of_queue(self.queue);
        let subscriptions =
            subscriptions_of(self.now, self.queue).map(|record| record.name_key(self.queue));
        let keys = grants
            .iter()
            .filter_map(Grant::name_key)
            .chain(subscriptions);
        let revisions = keys.filter_map(|key| Some(self.lost_record(key)?.revision));
        let Some(revision) = revisions
            .chain(self.namesake.map(|namesake| namesake.revision))
            .max()
        else {
            return Vec::new();
        };
        let cluster = self
            .now
            .cluster
            .as_ref()
            .map_or(0, |cluster| cluster.cluster_id);
        let text = format!("namesakes {} {}", self.queue.created_at_ms, self.queue.name);
        let record = GrantRecord {
            key: GrantKey::new(self.queue.tenant, &text),
            version: GrantVersion::of_revisions([(cluster, revision)]),
            base: 0,
            standing: Standing::Held,
            revision: 0,
        };
        if self
            .now
            .grants
            .get(&record.key)
            .is_some_and(|done| done.version.covers(&record.version))
        {
            return Vec::new();
        }
        let mut commands: Vec<Command> = Vec::new();
        let is_first = self.now.grants.get(&record.key).is_none();
        let mut changes = self.subscription_changes(is_first);
        let tags_key = Grant::Tags(self.queue.clone()).name_key();
        for grant in grants {
            if is_first && self.has_changed_since_rollback(&grant) {
                continue;
            }
            let namesake = Namesake {
                queue: self.namesake,
                deleted: grant.name_key().and_then(|key| self.lost_record(key)),
                deleted_tags: tags_key.and_then(|key| self.lost_record(key)),
            };
            match self.restricted(&grant, namesake) {
                Some(Grant::Policy(wanted)) => changes.push(GrantChange::Policy(ReplacePolicy {
                    queue: self.queue.descriptor.id,
                    current: self.queue.settings.policy.clone(),
                    policy: wanted.settings.policy.clone(),
                })),
                // Below level 19, `MergeGrant` cannot change tags.
                Some(Grant::Tags(wanted)) => {
                    let (untag, tag) = retag(self.queue, &wanted.tags);
                    commands.extend([Command::from(untag), Command::from(tag)]);
                }
                _ => {}
            }
        }
        commands.push(
            MergeGrant {
                record,
                changes,
                planned_for: None,
            }
            .into(),
        );
        commands
    }

    /// `None` if the grant stays as it is. Tags that cannot be combined give way to the namesake's tags.
    fn restricted(&self, grant: &Grant, namesake: Namesake<'_>) -> Option<Grant> {
        let catalogues = [self.now, self.before];
        if let Some(later) = namesake.queue
            && grant.conflicts_with_tags(&later.tags, &catalogues)
        {
            let replaced = grant.with_tags(&later.tags);
            return replaced
                .restricted_by_namesake(namesake, &catalogues)
                .or(Some(replaced));
        }
        grant.restricted_by_namesake(namesake, &catalogues)
    }

    /// The record under a name, if it is of a namesake and the rollback has lost it.
    fn lost_record(&self, key: GrantKey) -> Option<&GrantRecord> {
        let record = self.before.grants.get(&key);
        record.filter(|record| record.base > self.queue.created_at_ms && is_lost(record, self.now))
    }

    fn has_changed_since_rollback(&self, grant: &Grant) -> bool {
        let current = self.now.grants.get(&grant.key());
        current.is_some_and(|current| is_lost(current, self.before))
    }

    /// Whether the copy has recorded that a grant was deleted with the topic. If it has for the topic's policy, it has
    /// for every subscription that predates the rollback.
    fn was_deleted_with_topic(&self, grant: &Grant) -> bool {
        let key = grant.key().of_deletion_with_topic();
        self.before.grants.get(&key).is_some()
    }

    /// Whether the owner has repeated `Subscribe` since the rollback. After an earlier repair, that request would have
    /// created the subscription again.
    fn was_subscribed_again(&self, subscription: &Arc<SubscriptionRecord>) -> bool {
        let key = Grant::Subscription(subscription.clone())
            .key()
            .of_deletion_with_topic();
        self.before.grants.get(&key).is_some_and(|deletion| {
            self.now.repeated_at_ms(subscription) > deletion.version.changed_at_ms()
        })
    }

    /// Whether the namesake would have let the owner subscribe. The topic may have been recreated to exclude another tenant.
    fn admits_owner(&self, subscription: &SubscriptionRecord) -> bool {
        subscription.owner == self.queue.tenant
            || self.namesake.is_some_and(|namesake| {
                namesake.settings.policy == self.queue.settings.policy
                    && namesake.tags == self.queue.tags
            })
    }

    fn subscription_changes(&self, is_first: bool) -> Vec<GrantChange> {
        let later = self
            .namesake
            .into_iter()
            .flat_map(|topic| subscriptions_of(self.before, topic));
        let later: BTreeMap<_, _> = later
            .map(|record| (record.name_key(self.queue), record))
            .collect();
        let is_deletion_recorded = self.was_deleted_with_topic(&Grant::Policy(self.queue.clone()));
        let last_record = |grant: Grant| self.lost_record(grant.name_key()?);
        let namesake = Namesake {
            queue: self.namesake,
            deleted: last_record(Grant::Policy(self.queue.clone())),
            deleted_tags: last_record(Grant::Tags(self.queue.clone())),
        };
        let mut changes = Vec::new();
        for subscription in subscriptions_of(self.now, self.queue) {
            let key = subscription.name_key(self.queue);
            let grant = Grant::Subscription(subscription.clone());
            let is_unsubscribed = self.lost_record(key).is_some();
            let is_affected = if is_deletion_recorded {
                self.was_deleted_with_topic(&grant)
                    && (self.namesake.is_some()
                        || is_unsubscribed
                        || namesake.may_exclude(self.queue, subscription))
            } else {
                // A subscription that the namesake merely lacks may have been added since the rollback.
                later.contains_key(&key) || is_unsubscribed
            };
            if !is_affected {
                continue;
            }
            // An edit replaces the namesake's settings, but does not undo an unsubscription.
            let is_edited = is_first && self.has_changed_since_rollback(&grant);
            let is_kept = match later.get(&key) {
                Some(record) => is_edited && record.state == SubscriptionState::Confirmed,
                None => {
                    self.admits_owner(subscription)
                        && (self.was_subscribed_again(subscription)
                            || (is_edited && !is_unsubscribed))
                }
            };
            if is_kept {
                continue;
            }
            let wanted = later
                .get(&key)
                .and_then(|&record| grant.restricted_by(&Grant::Subscription(record.clone()), &[]));
            if wanted.as_ref().map(Grant::terms) != Some(grant.terms()) {
                changes.push(GrantChange::Subscription(replace_subscription(
                    subscription,
                    wanted.as_ref(),
                )));
            }
        }
        changes
    }
}

fn subscriptions_of<'a>(
    records: &'a Records,
    topic: &QueueRecord,
) -> impl Iterator<Item = &'a Arc<SubscriptionRecord>> {
    let range = SubscriptionKey::of_topic(topic.descriptor.id);
    records
        .subscriptions
        .by_key()
        .range(range)
        .map(|(_, record)| record)
}

/// A queue that was deleted before a role has missed that deletion, so a new role of that name would inherit its grants.
/// So has a queue that an unfinished deletion had yet to visit.
pub(super) fn plan_deleted_roles(before: &Records, now: &Records) -> Vec<(String, Command)> {
    let is_deleted = |key: &IamRoleKey| {
        let role = now.iam_roles.by_key().get(key);
        let record = role.and_then(|role| before.grants.get(&Grant::IamRole(role.clone()).key()));
        record.is_some_and(|record| record.standing == Standing::Revoked && is_lost(record, now))
    };
    let returned = now
        .queues
        .by_key()
        .iter()
        .filter(|(id, _)| before.queues.get(id).is_none());
    let commands = returned.filter_map(|(id, queue)| {
        let policy = queue.policy_without_roles(is_deleted)?;
        let replace = ReplacePolicy {
            queue: *id,
            current: queue.settings.policy.clone(),
            policy,
        };
        Some((Grant::Policy(queue.clone()).to_string(), replace.into()))
    });
    let unfinished = now
        .iam_roles
        .by_key()
        .values()
        .filter(|role| before.is_deleting_role(&role.key) && is_deleted(&role.key));
    let restarts = unfinished.map(|role| {
        let restart = MergeGrant {
            record: GrantRecord::of_role_deletion(&role.key),
            changes: Vec::new(),
            planned_for: None,
        };
        (
            format!("grants to {}", Grant::IamRole(role.clone())),
            Command::from(restart),
        )
    });
    commands.chain(restarts).collect()
}
