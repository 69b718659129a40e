//! Tenants and their access keys.

use super::ClusterState;
use super::tenant_index::Tenants;
use crate::catalogue::table::Removal;
use crate::ensure::ensure;
use crate::record::tenant::{DEFAULT_TENANT_NAME, TenantRecord, TenantState};
use crate::record::tenant_id::TenantId;
use crate::record::token::TokenRecord;
use hikyaku_queue::{Feature, QueueId};
use std::collections::BTreeMap;

impl ClusterState {
    /// A tenant that has a record.
    pub fn tenant(&self, tenant: TenantId) -> Option<&TenantRecord> {
        self.records.tenants.get(&tenant)
    }

    /// Every tenant that has a record, by id.
    pub fn tenants(&self) -> impl Iterator<Item = &TenantRecord> {
        self.records.tenants.values()
    }

    /// The owner of an access key.
    pub fn owner_of_key(&self, key: &str) -> Option<&TenantRecord> {
        self.tenant(*self.tenants.owners.get(key)?)
    }

    /// Whether a tenant may create queues. One that exists only in the configuration of nodes may.
    pub(crate) fn takes_queues(&self, tenant: TenantId) -> bool {
        let record = self.records.tenants.get(&tenant);
        record.is_none_or(|record| record.state == TenantState::Active)
    }

    /// A copy of a tenant's record. The default tenant gets one with its first change.
    pub(crate) fn tenant_to_change(&self, tenant: TenantId) -> Option<TenantRecord> {
        let first =
            || TenantRecord::new(tenant, DEFAULT_TENANT_NAME.to_owned(), self.time_of_day());
        let record = self.tenant(tenant).cloned();
        record.or_else(|| (tenant == TenantId::DEFAULT).then(first))
    }

    pub(crate) fn add_token(&mut self, token: TokenRecord) {
        self.tenants.index_token(&token, true);
        self.records.tokens.put(token);
    }

    /// Returns whether the token existed.
    pub(crate) fn remove_token(&mut self, name: String) -> bool {
        let Some(token) = self.records.tokens.remove(&name) else {
            return false;
        };
        self.tenants.index_token(&token, false);
        let (revision, removal) = (self.next_revision(), Removal::new(name, self.now));
        self.records.tokens.removals.insert(revision, removal);
        true
    }

    pub(crate) fn remove_tokens_of(&mut self, tenant: TenantId) {
        let tokens = self.tenants.tokens.range((tenant, String::new())..);
        let tokens = tokens.take_while(|(owner, _)| *owner == tenant);
        for name in tokens.map(|(_, name)| name.clone()).collect::<Vec<_>>() {
            self.remove_token(name);
        }
    }

    /// Records the current plans. Earlier ones are unknown, and must not be taken for the same.
    pub(crate) fn begin_plan_histories(&mut self) {
        let with_plan = self
            .tenants()
            .filter(|record| !record.state.is_gone() && record.settings.plan.is_some());
        for tenant in Vec::from_iter(with_plan.map(|record| record.tenant)) {
            let record = self.records.tenants[&tenant].clone();
            self.put_tenant(record);
        }
    }

    /// Moves the changes of plans and labels that wrong clocks have dated in the future to the present.
    pub(crate) fn correct_tenant_histories(&mut self) {
        let now_ms = self.effective_time();
        let misdated: Vec<TenantRecord> = self
            .tenants()
            .filter(|record| {
                record.plans.changes_after(now_ms) || record.label_history.changes_after(now_ms)
            })
            .cloned()
            .collect();
        for mut record in misdated {
            record.plans.move_back_to(now_ms);
            record.label_history.move_back_to(now_ms);
            self.put_tenant(record);
        }
    }

    pub(crate) fn put_tenant(&mut self, mut record: TenantRecord) {
        if self.formats.supports(Feature::PlanHistory) {
            let is_billed = !record.state.is_gone();
            let plan = record.settings.plan.as_ref().filter(|_| is_billed);
            record.plans.record(plan, self.effective_time());
        }
        if self.formats.supports(Feature::TenantHistory) {
            let mut history = std::mem::take(&mut record.label_history);
            if history.is_empty()
                && let Some(before) = self.tenant_to_change(record.tenant)
                && before.current_labels() != record.current_labels()
            {
                history = before.labels_over_time().into_owned();
            }
            if !history.is_empty() {
                history.record_hourly(record.current_labels(), self.effective_time());
            }
            record.label_history = history;
        }
        record.revision = self.next_revision();
        self.tenants
            .index(self.records.tenants.get(&record.tenant), &record);
        self.records.tenants.put(record);
    }

    /// Drops up to `limit` queues of a tenant that is being deleted, and marks it as deleted after
    /// the last one.
    pub(crate) fn drop_queues_of_deleted(&mut self, limit: usize) {
        let Some(tenant) = self.tenants.deleting.first().copied() else {
            return;
        };
        // Its subscriptions may be to the topics of others.
        if self.remove_subscriptions_by(tenant, limit) > 0 {
            return;
        }
        let queues = self.names.get(&tenant).into_iter();
        let queues = queues.flat_map(BTreeMap::values).copied();
        let queues: Vec<QueueId> = queues.take(limit).collect();
        for queue in queues {
            self.remove(queue);
        }
        if !self.names.contains_key(&tenant) {
            let mut record = self.records.tenants[&tenant].clone();
            record.state = TenantState::Deleted;
            self.put_tenant(record);
        }
    }

    pub(crate) fn check_tenants(&self) -> Result<(), &'static str> {
        let Tenants {
            names,
            owners,
            deleting,
            ..
        } = &self.tenants;
        let records = &self.records.tenants;
        for record in records.values() {
            let gone = record.state.is_gone();
            ensure(
                !gone || record.keys.is_empty(),
                "a tenant that goes has no access key",
            )?;
            let empty = !self.names.contains_key(&record.tenant);
            let deleted = record.state == TenantState::Deleted;
            ensure(!deleted || empty, "a deleted tenant has no queue")?;
            let named = names.get(&record.name) == Some(&record.tenant);
            ensure(deleted || named, "a tenant is found by its name")?;
            let is_default = record.tenant == TenantId::DEFAULT;
            ensure(
                is_default == (record.name == DEFAULT_TENANT_NAME),
                "the default tenant has its name",
            )?;
            ensure(
                !is_default || record.state == TenantState::Active,
                "the default tenant stays",
            )?;
            ensure(
                deleting.contains(&record.tenant) == (record.state == TenantState::Deleting),
                "tenants that are being deleted are found",
            )?;
        }
        let keys: usize = records.values().map(|record| record.keys.len()).sum();
        ensure(owners.len() == keys, "an access key is of one tenant")
    }
}
