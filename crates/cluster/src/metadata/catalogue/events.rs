//! Reads event buses, schedule groups and rules from the catalogue.

use std::ops::Bound;
use std::sync::Arc;

use hikyaku_metadata::{
    DEFAULT_SOURCE_NAME, QueueRecord, RuleKey, RuleRecord, SourceKind, TenantId,
};
use hikyaku_queue::QueueId;

use super::Catalogue;

impl Catalogue {
    /// The bus or schedule group of that name. A default one has no record before its first write.
    pub fn source(
        &self,
        kind: SourceKind,
        tenant: TenantId,
        name: &str,
    ) -> Option<Arc<QueueRecord>> {
        let (name, state) = (kind.role().record_name(name), self.read());
        let source = state.source_names.get(&tenant)?.get(&name)?;
        state.records.queues.by_key().get(source).cloned()
    }

    /// Up to `limit` of a tenant's sources whose names start with `prefix`, by name, after `after`.
    pub fn sources(
        &self,
        kind: SourceKind,
        tenant: TenantId,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<Arc<QueueRecord>> {
        let (role, state) = (kind.role(), self.read());
        let Some(names) = state.source_names.get(&tenant) else {
            return Vec::new();
        };
        let start = match after {
            Some(after) if after >= prefix => Bound::Excluded(role.record_name(after)),
            Some(_) | None => Bound::Included(role.record_name(prefix)),
        };
        let prefix = role.record_name(prefix);
        let names = names.range((start, Bound::Unbounded));
        let names = names.take_while(|(name, _)| name.starts_with(&prefix));
        let records = names.filter_map(|(_, source)| state.records.queues.by_key().get(source));
        records.take(limit).cloned().collect()
    }

    /// The sources of all tenants.
    pub fn all_sources(&self, kind: SourceKind) -> Vec<Arc<QueueRecord>> {
        let state = self.read();
        let names = state.source_names.values().flatten();
        let records = names.filter_map(|(_, source)| state.records.queues.by_key().get(source));
        records
            .filter(|record| record.role() == kind.role())
            .cloned()
            .collect()
    }

    /// The rule of that name.
    pub fn rule(&self, bus: QueueId, name: &str) -> Option<Arc<RuleRecord>> {
        let key = RuleKey {
            bus,
            name: name.to_owned(),
        };
        self.read().records.rules.by_key().get(&key).cloned()
    }

    /// A bus with its rules by name, as of one revision.
    pub fn bus_with_rules(&self, bus: QueueId) -> Option<(Arc<QueueRecord>, Vec<Arc<RuleRecord>>)> {
        let records = &self.read().records;
        let record = Arc::clone(records.queues.by_key().get(&bus)?);
        Some((record, records.rules.of_bus(bus).cloned().collect()))
    }

    /// What counts towards a tenant's limit on sources of this kind: all but the default one.
    pub fn source_count_of(&self, kind: SourceKind, tenant: TenantId) -> usize {
        let sources = self.sources(kind, tenant, "", None, usize::MAX).into_iter();
        sources
            .filter(|source| source.own_name() != DEFAULT_SOURCE_NAME)
            .count()
    }

    /// The number of a tenant's rules.
    pub fn rule_count_of(&self, tenant: TenantId) -> usize {
        let state = self.read();
        let sources = state.source_names.get(&tenant).into_iter().flatten();
        sources
            .map(|(_, source)| state.records.rules.of_bus(*source).count())
            .sum()
    }
}
