//! The ids under which outboxes know the targets of rules.

use hikyaku_queue::SubscriptionId;
use ring::digest::{SHA256, digest};

/// The id of the target whose `Id` is `name`. It is stored.
pub fn rule_target_id(rule: SubscriptionId, name: &str) -> SubscriptionId {
    let hash = digest(&SHA256, &[&rule.0, name.as_bytes()].concat());
    let mut id = rule;
    id.0[..8].copy_from_slice(&hash.as_ref()[..8]);
    id
}
