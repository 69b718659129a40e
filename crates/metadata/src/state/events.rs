//! Event sources and rules: finding, changing and removing their records.
//!
//! Each change of a rule raises the version of its bus's descriptor, so that partitions can reject an event that was
//! matched against earlier rules.

use hikyaku_queue::QueueId;

use super::ClusterState;
use super::rule_totals::RuleTotals;
use crate::catalogue::table::Removal;
use crate::ensure::{Checked, ensure};
use crate::record::event_source::SourceKind;
use crate::record::hidden::QueueRole;
use crate::record::queue::QueueRecord;
use crate::record::rule::{RuleKey, RuleRecord};
use crate::record::tenant_id::TenantId;

impl ClusterState {
    /// A live bus by id.
    pub(crate) fn bus(&self, bus: QueueId) -> Option<&QueueRecord> {
        self.queue(bus)
            .filter(|record| record.role() == QueueRole::Bus)
    }

    /// A tenant's live sources of one kind, by name.
    pub(crate) fn event_sources(&self, kind: SourceKind, tenant: TenantId) -> Vec<&QueueRecord> {
        self.list(tenant, &kind.role().record_name(""), None, usize::MAX)
    }

    /// What counts towards a tenant's limit on queues.
    pub(crate) fn limited_queues(&self, tenant: TenantId) -> usize {
        let sources = SourceKind::ALL.map(|kind| self.event_sources(kind, tenant).len());
        self.names
            .get(&tenant)
            .map_or(0, |names| names.len() - sources.iter().sum::<usize>())
    }

    /// A rule by its bus and name.
    pub fn rule(&self, key: &RuleKey) -> Option<&RuleRecord> {
        self.records.rules.get(key)
    }

    /// Adds or replaces a rule of a live bus. Returns the version of the bus's descriptor.
    pub(crate) fn put_rule(&mut self, mut rule: RuleRecord) -> u64 {
        let bus = rule.key.bus;
        if self.rule(&rule.key) == Some(&rule) {
            return self.records.queues[&bus].descriptor.version;
        }
        rule.revision = self.next_revision();
        self.rule_totals.add(&rule);
        if let Some(replaced) = self.records.rules.put(rule) {
            self.rule_totals.subtract(&replaced);
        }
        self.touch_topic(bus)
    }

    /// Removes a rule of a live bus. Returns the version of the bus's descriptor.
    pub(crate) fn remove_rule(&mut self, key: &RuleKey) -> u64 {
        self.remove_rule_record(key);
        self.touch_topic(key.bus)
    }

    /// Removes the rules of a bus that is being removed.
    pub(super) fn remove_rules_of(&mut self, bus: QueueId) {
        let rules: Vec<_> = self.records.rules.of_bus(bus).cloned().collect();
        for rule in rules {
            self.remove_rule_record(&rule.key);
        }
    }

    fn remove_rule_record(&mut self, key: &RuleKey) {
        if let Some(rule) = self.records.rules.remove(key) {
            self.rule_totals.subtract(&rule);
            let (revision, removal) = (self.next_revision(), Removal::new(key.clone(), self.now));
            self.records.rules.removals.insert(revision, removal);
        }
    }

    pub(super) fn check_rules(&self) -> Checked {
        for rule in self.records.rules.values() {
            let owner = self.bus(rule.key.bus).map(|bus| bus.tenant);
            ensure(
                owner == Some(rule.tenant),
                "a rule has a live bus of its tenant",
            )?;
        }
        let totals = RuleTotals::of(self.records.rules.values());
        ensure(totals == self.rule_totals, "rules are counted")
    }
}
