//! The ids under which outboxes know the targets of rules.

use hikyaku_metadata::{QueueRecord, RuleRecord, SourceKind};
use hikyaku_queue::SubscriptionId;
use ring::digest::{SHA256, digest};

use crate::metadata::catalogue::Catalogue;

/// The id of the target whose `Id` is `name`. It is stored. It ends like its rule's id, so few rules can have it.
pub fn rule_target_id(rule: SubscriptionId, name: &str) -> SubscriptionId {
    let hash = digest(&SHA256, &[&rule.0, name.as_bytes()].concat());
    let mut id = rule;
    id.0[..8].copy_from_slice(&hash.as_ref()[..8]);
    id
}

/// Whether a target still exists, on this bus or on another that its events may have been forwarded to.
pub fn is_rule_target(id: SubscriptionId, bus: &QueueRecord, catalogue: &Catalogue) -> bool {
    let is_of_rule = |rule: &RuleRecord| {
        rule.id.0[8..] == id.0[8..]
            && rule
                .targets
                .keys()
                .any(|name| rule_target_id(rule.id, name) == id)
    };
    let is_of_bus = |bus: &QueueRecord| {
        let found = catalogue.bus_with_rules(bus.descriptor.id);
        found.is_some_and(|(_, rules)| rules.iter().any(|rule| is_of_rule(rule)))
    };
    let all_buses = || catalogue.sources(SourceKind::Bus, bus.tenant, "", None, usize::MAX);
    is_of_bus(bus) || all_buses().iter().any(|other| is_of_bus(other))
}
