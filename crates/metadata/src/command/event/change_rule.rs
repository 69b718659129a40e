//! ChangeRule and EditRule: create, change or remove a rule of an event bus.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_queue::{Feature, SubscriptionId};

use super::error::EventError;
use super::limits;
use crate::coded::{fields, variants};
use crate::record::rule::{RuleKey, RuleRecord, RuleSchedule};
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// Changes a rule. A change names only the parts that it sets, so concurrent ones do not undo each other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeRule {
    /// The rule.
    pub key: RuleKey,
    /// The change.
    pub change: RuleChange,
}

/// A change of a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuleChange {
    /// Creates it, or replaces everything but its targets and tags.
    Put {
        /// See [`RuleRecord::definition`].
        definition: String,
        /// Its schedule expression.
        schedule: Option<String>,
        /// Whether it matches events and fires.
        is_enabled: bool,
        /// Its tags, if it is new.
        tags: BTreeMap<String, String>,
    },
    /// Enables or disables it.
    SetEnabled(bool),
    /// Adds or replaces targets by their ids.
    PutTargets(BTreeMap<String, String>),
    /// Removes the targets with these ids.
    RemoveTargets(BTreeSet<String>),
    /// Adds or replaces tags.
    Tag(BTreeMap<String, String>),
    /// Removes the tags with these keys.
    Untag(BTreeSet<String>),
    /// Removes it, unless it has targets.
    Remove,
}

/// Makes all changes or none, if the rule is still as its editor has read it. Requires [`Feature::ConditionalEdits`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EditRule {
    /// The rule.
    pub key: RuleKey,
    /// The revision that was read; `None` if the rule did not exist.
    pub revision: Option<u64>,
    /// The changes, in order.
    pub changes: Vec<RuleChange>,
}

impl ChangeRule {
    /// Returns the version of the bus's descriptor.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, EventError> {
        apply_changes(self.key, vec![self.change], state)
    }
}

impl EditRule {
    /// Returns the version of the bus's descriptor.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<u64, EventError> {
        if !state.formats.supports(Feature::ConditionalEdits) {
            return Err(EventError::NotFinalized);
        }
        if state.rule(&self.key).map(|rule| rule.revision) != self.revision {
            return Err(EventError::Changed);
        }
        apply_changes(self.key, self.changes, state)
    }
}

fn apply_changes(
    key: RuleKey,
    changes: Vec<RuleChange>,
    state: &mut ClusterState,
) -> Result<u64, EventError> {
    let bus = state.bus(key.bus).ok_or(EventError::NoSuchSource)?;
    let mut rule = match (state.rule(&key), changes.first()) {
        (Some(rule), _) => rule.clone(),
        (None, Some(RuleChange::Put { tags, .. })) => {
            new_rule(key, bus.tenant, tags.clone(), state)?
        }
        (None, _) => return Err(EventError::NoSuchRule),
    };
    let since_ms = state.effective_time();
    for change in changes {
        match change {
            RuleChange::Put {
                definition,
                schedule,
                is_enabled,
                ..
            } => {
                rule.definition = definition;
                // A restart would drop a tick that is due and has not fired yet. Below the level, a rate counts from each put.
                let continues = rule.is_enabled
                    && rule.schedule.as_ref().is_some_and(|old| {
                        (old.expression.starts_with("cron(")
                            || state.formats.supports(Feature::RuleTicks))
                            && schedule.as_ref() == Some(&old.expression)
                    });
                if !continues {
                    rule.schedule = schedule.map(|expression| RuleSchedule {
                        expression,
                        since_ms,
                    });
                }
                rule.is_enabled = is_enabled;
            }
            RuleChange::SetEnabled(is_enabled) => {
                if let Some(schedule) = &mut rule.schedule
                    && is_enabled
                    && !rule.is_enabled
                {
                    schedule.since_ms = since_ms;
                }
                rule.is_enabled = is_enabled;
            }
            RuleChange::PutTargets(targets) => rule.targets.extend(targets),
            RuleChange::RemoveTargets(ids) => rule.targets.retain(|id, _| !ids.contains(id)),
            RuleChange::Tag(tags) => rule.tags.extend(tags),
            RuleChange::Untag(keys) => rule.tags.retain(|key, _| !keys.contains(key)),
            RuleChange::Remove if rule.targets.is_empty() => {
                return Ok(state.remove_rule(&rule.key));
            }
            RuleChange::Remove => return Err(EventError::HasTargets),
        }
    }
    limits::check_rule(state, &rule)?;
    Ok(state.put_rule(rule))
}

fn new_rule(
    key: RuleKey,
    tenant: TenantId,
    tags: BTreeMap<String, String>,
    state: &ClusterState,
) -> Result<RuleRecord, EventError> {
    if !state.takes_queues(tenant) {
        return Err(EventError::TenantNotActive);
    }
    // A restored rule keeps its id, so the revision alone could repeat one.
    let id = (u128::from(state.time_of_day()) << 64) | u128::from(state.revision());
    Ok(RuleRecord {
        key,
        tenant,
        id: SubscriptionId(id.to_be_bytes()),
        definition: String::new(),
        schedule: None,
        is_enabled: false,
        targets: BTreeMap::new(),
        tags,
        revision: 0,
    })
}

fields! { ChangeRule { key, change } }
fields! { EditRule { key, revision, changes } }

variants!(RuleChange, "change of a rule", {
    1 => Put { definition, schedule, is_enabled, tags },
    2 => SetEnabled(is_enabled),
    3 => PutTargets(targets),
    4 => RemoveTargets(ids),
    5 => Tag(tags),
    6 => Untag(keys),
    7 => Remove,
});
