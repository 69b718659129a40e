//! How much of the metadata each tenant's rules use.

use std::collections::BTreeMap;

use crate::record::rule::RuleRecord;
use crate::record::tenant_id::TenantId;

/// About what a rule takes in memory besides its encoding, in bytes.
const RULE_OVERHEAD_BYTES: u64 = 512;

/// The sums of the tenants that have rules.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RuleTotals(BTreeMap<TenantId, RuleUsage>);

/// Sums over one tenant's rules.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RuleUsage {
    pub(crate) rules: u64,
    pub(crate) bytes: u64,
}

impl RuleTotals {
    pub(crate) fn of<'a>(rules: impl Iterator<Item = &'a RuleRecord>) -> Self {
        let mut totals = Self::default();
        rules.for_each(|rule| totals.add(rule));
        totals
    }

    pub(crate) fn get(&self, tenant: TenantId) -> RuleUsage {
        self.0.get(&tenant).copied().unwrap_or_default()
    }

    pub(crate) fn add(&mut self, rule: &RuleRecord) {
        let usage = self.0.entry(rule.tenant).or_default();
        usage.rules += 1;
        usage.bytes += charged_bytes(rule);
    }

    pub(crate) fn subtract(&mut self, rule: &RuleRecord) {
        let usage = self.0.get_mut(&rule.tenant).expect("every rule is counted");
        usage.rules -= 1;
        usage.bytes -= charged_bytes(rule);
        if usage.rules == 0 {
            self.0.remove(&rule.tenant);
        }
    }
}

/// What a rule adds to [`RuleUsage::bytes`]. Replicas must agree on it.
pub(crate) fn charged_bytes(rule: &RuleRecord) -> u64 {
    RULE_OVERHEAD_BYTES + rule.encode().len() as u64
}
