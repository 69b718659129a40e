//! Lists the grants of a plan whose access differs between the backup and their latest known state.

use std::collections::BTreeSet;

use hikyaku_metadata::{Feature, FormatLevel, Grant, GrantKind, Parent, UNKNOWN_TAG_VALUE};

use super::plan::{Plan, Selection, Sides};
use crate::access::LaterChanges;
use crate::error::{BackupError, Result, some_of};

impl Plan {
    /// Fails if a node of an earlier release could take [`UNKNOWN_TAG_VALUE`] for an ordinary value.
    pub fn check_unknown_tags(&self, sides: &Sides<'_>, level: FormatLevel) -> Result<()> {
        if level.supports(Feature::UnknownTags) || sides.access.changes == LaterChanges::Ignored {
            return Ok(());
        }
        let is_marked = |grant: &&Grant| {
            grant
                .tags()
                .is_some_and(|tags| tags.values().any(|value| value == UNKNOWN_TAG_VALUE))
        };
        let marked: Vec<_> = self
            .all_grants(sides)
            .iter()
            .filter(is_marked)
            .map(Grant::to_string)
            .collect();
        if marked.is_empty() {
            return Ok(());
        }
        Err(BackupError::Invalid(format!(
            "nothing was restored, because tags that changed after the backup could return access below format level {}: {}. \
             Upgrade and run `hikyaku cluster finalize`, or see --with-later-access and --ignore-revocations",
            Feature::UnknownTags.level(),
            some_of(&marked)
        )))
    }

    /// Fills [`Self::differences`], and adds them to the warnings. The plan must have all its grants.
    pub fn list_differences(&mut self, sides: &Sides<'_>, selection: &Selection) {
        let access = sides.access;
        if access.differences.is_empty() {
            return;
        }
        let existing: BTreeSet<_> = sides.target.all_grants().iter().map(Grant::key).collect();
        let given: BTreeSet<_> = self.all_grants(sides).iter().map(Grant::key).collect();
        let queues: BTreeSet<_> = self
            .queues
            .iter()
            .map(|queue| queue.descriptor.id)
            .collect();
        let tenants: BTreeSet<_> = self.tenants.iter().map(|record| record.tenant).collect();
        let is_withheld = access.changes == LaterChanges::Revocations;
        let mut lines = BTreeSet::new();
        let mut unchanged = BTreeSet::new();
        for (key, difference) in &access.differences {
            let is_selected = match difference.grant.parent() {
                Parent::Queue(queue) => queues.contains(&queue),
                Parent::Tenant(tenant) => {
                    let is_planned = tenants.contains(&tenant);
                    let arrives = is_planned && sides.is_first_arrival(tenant, self.merges);
                    let gets_grants = self.is_whole || arrives || (is_planned && self.merges);
                    match difference.grant.kind() {
                        GrantKind::TenantState => arrives,
                        _ => {
                            !existing.contains(key)
                                && (given.contains(key) || (is_withheld && gets_grants))
                        }
                    }
                }
            };
            let is_kept_by_cluster = sides.is_same_cluster
                && (existing.contains(key) || access.changes == LaterChanges::Ignored)
                && match (difference.grant.parent(), selection) {
                    (Parent::Tenant(_), Selection::Everything) => true,
                    (Parent::Tenant(tenant), Selection::Tenant(_)) => tenants.contains(&tenant),
                    _ => false,
                };
            let start = format!(
                "{} was {} after the backup",
                describe(&difference.grant, sides),
                difference.event
            );
            if is_selected {
                lines.insert(format!("{start}, and {}", difference.outcome));
            } else if is_kept_by_cluster {
                unchanged.insert(format!(
                    "{start}, which a restore into the same cluster does not undo; check it"
                ));
            }
        }
        self.warnings.extend(unchanged);
        self.differences = lines.into_iter().collect();
        self.warnings.extend_from_slice(&self.differences);
        if is_withheld && !self.differences.is_empty() {
            self.warnings.push("if you trust what was added or changed after the backup, restore with --with-later-access".to_owned());
        }
    }
}

/// Names the topic and the recipient of a subscription too. Of a URL it shows only the host, since the rest may be secret.
fn describe(grant: &Grant, sides: &Sides<'_>) -> String {
    let Grant::Subscription(subscription) = grant else {
        return grant.to_string();
    };
    let endpoint = subscription.endpoint.as_str();
    let recipient = match endpoint.contains("://") {
        true => endpoint
            .parse::<http::Uri>()
            .ok()
            .and_then(|url| url.host().map(str::to_owned)),
        false => Some(endpoint.to_owned()),
    };
    let topic = sides.saved.queues[&subscription.key.topic].own_name();
    format!(
        "{grant} (topic {topic} to {})",
        recipient.as_deref().unwrap_or("a URL")
    )
}
