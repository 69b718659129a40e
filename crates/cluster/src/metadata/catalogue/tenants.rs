//! Reads tenants, plans and tokens from the catalogue, and the records of any table in pages.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use hikyaku_metadata::{
    Activation, DEFAULT_TENANT_NAME, Limits, PlanRecord, QueueRecord, Record, Records, Table,
    TenantId, TenantRecord, TokenRecord,
};

use super::Catalogue;

impl Catalogue {
    /// A tenant that has a record, or the default tenant, which exists without one.
    pub fn tenant_or_default(&self, tenant: TenantId) -> Option<Arc<TenantRecord>> {
        let unchanged = || Arc::new(TenantRecord::new(tenant, DEFAULT_TENANT_NAME.to_owned(), 0));
        self.tenant(tenant)
            .or_else(|| (tenant == TenantId::DEFAULT).then(unchanged))
    }

    /// The tenant of this name that is not deleted.
    pub fn tenant_named(&self, name: &str) -> Option<TenantId> {
        match name {
            DEFAULT_TENANT_NAME => Some(TenantId::DEFAULT),
            _ => self.read().tenant_names.get(name).copied(),
        }
    }

    /// Up to `limit` of the wanted tenants by id, including the default tenant. `is_wanted` runs under the catalogue's lock.
    pub fn tenants_after(
        &self,
        after: Option<TenantId>,
        limit: usize,
        is_wanted: impl Fn(&TenantRecord) -> bool,
    ) -> Vec<Arc<TenantRecord>> {
        let default = self
            .tenant_or_default(TenantId::DEFAULT)
            .filter(|_| after.is_none());
        let state = self.read();
        let others = values_after(
            state.records.tenants.by_key(),
            after.or(Some(TenantId::DEFAULT)),
        );
        let wanted = default.iter().chain(others).filter(|it| is_wanted(it));
        wanted.take(limit).cloned().collect()
    }

    /// The wrapper of the first tenant that has a data key, which a reseal changes first.
    pub(crate) fn wrapper_in_use(&self) -> Option<hikyaku_metadata::Wrapper> {
        let first = self
            .tenants_after(None, 1, |it| !it.ring.is_empty())
            .pop()?;
        let current = first.ring.keys.get(&first.ring.current?)?;
        Some(current.wrapped.wrapper.clone())
    }

    /// The default tenant, and all others that have a name or queues. Those of the configuration have no record.
    pub fn tenant_ids(&self) -> BTreeSet<TenantId> {
        let state = self.read();
        let ids = state
            .tenant_names
            .values()
            .chain(state.names.keys())
            .chain(state.hidden_names.keys())
            .chain(state.source_names.keys());
        ids.copied().chain([TenantId::DEFAULT]).collect()
    }

    /// The limits in effect for a tenant: its own, and otherwise its plan's.
    pub fn limits_of(&self, tenant: TenantId) -> Limits {
        self.read().records.limits_of(tenant)
    }

    /// When the cluster began to encrypt; `None` if it does not.
    pub fn activation(&self) -> Option<Activation> {
        self.read()
            .records
            .tenants
            .get(&TenantId::DEFAULT)?
            .ring
            .activation
    }

    /// Whether a tenant's new messages are encrypted: all are after the activation, and before it those of a tenant that
    /// was restored with data keys.
    pub fn encrypts(&self, tenant: TenantId) -> bool {
        let state = self.read();
        let ring = |tenant| state.records.tenants.get(&tenant).map(|it| &it.ring);
        let is_active = ring(TenantId::DEFAULT).is_some_and(|it| it.activation.is_some());
        tenant != TenantId::SYSTEM
            && (is_active || ring(tenant).is_some_and(|it| !it.wrappers.is_empty()))
    }

    /// The number of a tenant's queues.
    pub fn queue_count_of(&self, tenant: TenantId) -> usize {
        self.read().names.get(&tenant).map_or(0, BTreeMap::len)
    }

    /// Up to `limit` queues whose names start with `prefix`, by tenant and name, of one tenant or of all. Internal queues
    /// are left out.
    pub fn queues_after(
        &self,
        only: Option<TenantId>,
        prefix: &str,
        after: Option<(TenantId, &str)>,
        limit: usize,
    ) -> Vec<Arc<QueueRecord>> {
        let state = self.read();
        let first = only.max(after.map(|(tenant, _)| tenant));
        let first = first.map_or(Bound::Unbounded, Bound::Included);
        let tenants = state.names.range((first, Bound::Unbounded));
        let tenants = tenants
            .take_while(|(tenant, _)| only.is_none_or(|only| only == **tenant))
            .filter(|(tenant, _)| **tenant != TenantId::SYSTEM);
        let queues = tenants.flat_map(|(tenant, names)| {
            let start = match after {
                Some((last, name)) if last == *tenant && name >= prefix => Bound::Excluded(name),
                Some(_) | None => Bound::Included(prefix),
            };
            let names = names.range::<str, _>((start, Bound::Unbounded));
            names.take_while(move |(name, _)| name.starts_with(prefix))
        });
        let records = queues.filter_map(|(_, queue)| state.records.queues.by_key().get(queue));
        records.take(limit).cloned().collect()
    }

    /// The plan of this name.
    pub fn plan(&self, name: &str) -> Option<Arc<PlanRecord>> {
        self.read().records.plans.by_key().get(name).cloned()
    }

    /// The token of this name.
    pub fn token(&self, name: &str) -> Option<Arc<TokenRecord>> {
        self.read().records.tokens.by_key().get(name).cloned()
    }

    /// Up to `limit` records of a table, by key.
    pub fn records_after<R: Record>(
        &self,
        table: fn(&Records) -> &Table<R>,
        after: Option<R::Key>,
        limit: usize,
    ) -> Vec<Arc<R>> {
        let state = self.read();
        let records = values_after(table(&state.records).by_key(), after);
        records.take(limit).cloned().collect()
    }
}

fn values_after<K: Ord, V>(map: &BTreeMap<K, V>, after: Option<K>) -> impl Iterator<Item = &V> {
    let start = after.map_or(Bound::Unbounded, Bound::Excluded);
    map.range((start, Bound::Unbounded)).map(|(_, value)| value)
}
