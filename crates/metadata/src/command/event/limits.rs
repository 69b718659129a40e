//! The limits on event sources and rules. A tenant that is above one can still change and remove what it has.

use std::collections::BTreeMap;

use super::error::EventError;
use crate::record::event_source::{DEFAULT_SOURCE_NAME, SourceKind};
use crate::record::limits::{Limit, UNLIMITED};
use crate::record::queue::TAGS_MAX;
use crate::record::rule::RuleRecord;
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;
use crate::state::rule_totals::charged_bytes;

/// As at AWS. Together they bound the routes of one event.
const RULES_PER_BUS: u64 = 300;
/// The most targets of a rule.
pub const TARGETS_PER_RULE: u64 = 5;

/// The size of a tenant's rules, in bytes. Every process holds them in memory.
const BYTES_PER_TENANT: u64 = 32 << 20;

pub(super) fn check_tags(tags: &BTreeMap<String, String>) -> Result<(), EventError> {
    let limit = TAGS_MAX as u64;
    match tags.len() > TAGS_MAX {
        true => Err(EventError::TooManyTags { limit }),
        false => Ok(()),
    }
}

/// Checks that there is room for another source besides the default one.
pub(super) fn check_new_source(
    state: &ClusterState,
    kind: SourceKind,
    tenant: TenantId,
) -> Result<(), EventError> {
    let configured = state.records.limits_of(tenant).configured(kind.limit());
    let limit = configured.unwrap_or(kind.default_limit());
    let sources = state.event_sources(kind, tenant).into_iter();
    let counted = sources.filter(|source| source.own_name() != DEFAULT_SOURCE_NAME);
    match counted.count() as u64 >= limit {
        true => Err(EventError::TooManySources { limit }),
        false => Ok(()),
    }
}

/// Checks that there is room for a new or changed rule.
pub(super) fn check_rule(state: &ClusterState, rule: &RuleRecord) -> Result<(), EventError> {
    check_tags(&rule.tags)?;
    if rule.targets.len() as u64 > TARGETS_PER_RULE {
        return Err(EventError::TooManyTargets {
            limit: TARGETS_PER_RULE,
        });
    }
    let (before, usage) = (state.rule(&rule.key), state.rule_totals.get(rule.tenant));
    if before.is_none() {
        let own_limit = state.records.limits_of(rule.tenant).get(Limit::Rules);
        let on_bus = state.records.rules.of_bus(rule.key.bus).count() as u64;
        for (rules, limit) in [
            (usage.rules, own_limit.unwrap_or(UNLIMITED)),
            (on_bus, RULES_PER_BUS),
        ] {
            if rules >= limit {
                return Err(EventError::TooManyRules { limit });
            }
        }
    }
    let growth = charged_bytes(rule).saturating_sub(before.map_or(0, charged_bytes));
    let limit = BYTES_PER_TENANT;
    match growth > limit.saturating_sub(usage.bytes) {
        true => Err(EventError::TooManyBytes { limit }),
        false => Ok(()),
    }
}
