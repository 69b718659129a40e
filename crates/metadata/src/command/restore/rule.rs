//! RestoreRule: adds a rule of a backup to its restored bus.

use super::error::RestoreError;
use crate::coded::fields;
use crate::record::rule::RuleRecord;
use crate::state::ClusterState;

/// Adds a rule, unless the bus has one of its name. No limit applies. Its schedule starts anew: its last tick is unknown,
/// and must not fire again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreRule {
    /// The rule, with the id that its bus has now.
    pub record: RuleRecord,
}

impl RestoreRule {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), RestoreError> {
        let mut rule = self.record;
        rule.tenant = state.bus(rule.key.bus).ok_or(RestoreError::Gone)?.tenant;
        if let Some(schedule) = &mut rule.schedule {
            schedule.since_ms = state.effective_time();
        }
        if state.rule(&rule.key).is_none() {
            state.put_rule(rule);
        }
        Ok(())
    }
}

fields! { RestoreRule { record } }
