//! Writes what is in force for a grant into the catalogue of a backup.

use std::sync::Arc;

use hikyaku_metadata::{
    Grant, QueueRecord, QueueRole, RecordChange, Records, RuleRecord, SubscriptionRecord, Update,
};

use super::evidence::Ruling;

/// Replaces a grant outside the records of tenants. `grant` has the ids of the backup, and the ruling's may have others.
pub(super) fn replace(saved: &mut Records, grant: &Grant, ruling: &Ruling) {
    let current = match (ruling.terms, grant) {
        (None, _) => None,
        (Some(_), Grant::Subscription(subscription)) if ruling.is_doubtful => {
            pause(saved, subscription).then(|| ruling.grant.clone())
        }
        (Some(_), _) if ruling.is_doubtful => ruling.grant.clone().disabled(),
        (Some(_), _) => Some(ruling.grant.clone()),
    };
    let change = match (grant, current) {
        (_, Some(Grant::Token(token))) => RecordChange::Token(Update::Put(token)),
        (_, Some(Grant::Issuer(issuer))) => RecordChange::Issuer(Update::Put(issuer)),
        (_, Some(Grant::IamRole(role))) => RecordChange::IamRole(Update::Put(role)),
        // A namesake may be in force.
        (Grant::Token(token), _) if saved.tokens.get(&token.name) == Some(token) => {
            RecordChange::Token(Update::Remove(token.name.clone()))
        }
        (Grant::Issuer(issuer), _) if saved.issuers.get(&issuer.name) == Some(issuer) => {
            RecordChange::Issuer(Update::Remove(issuer.name.clone()))
        }
        (Grant::IamRole(role), _) if saved.iam_roles.get(&role.key) == Some(role) => {
            RecordChange::IamRole(Update::Remove(role.key.clone()))
        }
        (Grant::Policy(queue), Some(Grant::Policy(current)))
            if queue.settings.policy != current.settings.policy =>
        {
            let mut queue = QueueRecord::clone(queue);
            queue.settings.policy.clone_from(&current.settings.policy);
            queue.modified_at_ms = queue.modified_at_ms.max(current.modified_at_ms);
            RecordChange::Queue(Update::Put(Arc::new(queue)))
        }
        (Grant::Subscription(subscription), Some(Grant::Subscription(current))) => {
            RecordChange::Subscription(Update::Put(Arc::new(SubscriptionRecord {
                key: subscription.key,
                ..Arc::unwrap_or_clone(current)
            })))
        }
        (Grant::Subscription(subscription), _) => {
            RecordChange::Subscription(Update::Remove(subscription.key))
        }
        (Grant::Rule(rule), None) => RecordChange::Rule(Update::Remove(rule.key.clone())),
        (Grant::Rule(rule) | Grant::RuleTarget(rule, _), current)
            if let Some(rule) = saved.rules.get(&rule.key) =>
        {
            let mut rule = rule.clone();
            replace_in_rule(&mut rule, grant, current);
            rule.is_enabled &= !ruling.is_doubtful;
            RecordChange::Rule(Update::Put(Arc::new(rule)))
        }
        _ => return,
    };
    saved.apply(change);
}

fn replace_in_rule(rule: &mut RuleRecord, grant: &Grant, current: Option<Grant>) {
    match (grant, current) {
        (_, Some(Grant::Rule(current))) => {
            rule.definition.clone_from(&current.definition);
            rule.schedule.clone_from(&current.schedule);
            rule.is_enabled = current.is_enabled;
        }
        (_, Some(Grant::RuleTarget(current, id))) => {
            _ = rule
                .targets
                .insert(id.clone(), current.targets[&id].clone())
        }
        (Grant::RuleTarget(_, id), _) => _ = rule.targets.remove(id),
        _ => {}
    }
}

/// Pauses the buffer of a subscription. Returns `false` if it has none, as that of a queue.
fn pause(saved: &mut Records, subscription: &SubscriptionRecord) -> bool {
    let name = QueueRole::Buffer.record_name(subscription.key.id);
    let Some(mut buffer) = saved
        .queues
        .values()
        .find(|queue| queue.name == name)
        .cloned()
    else {
        return false;
    };
    buffer.descriptor.set_own_pause(true);
    saved.apply(RecordChange::Queue(Update::Put(Arc::new(buffer))));
    true
}
