//! All tenants that have a record, with indexes to find them.

use crate::codec::{DecodeError, Reader, Writer};
use crate::record::tenant::{DEFAULT_TENANT_NAME, TenantRecord, TenantState};
use crate::record::tenant_id::TenantId;
use hikyaku_queue::{Feature, FormatLevel};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// All tenants that have a record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Tenants {
    pub(super) records: BTreeMap<TenantId, TenantRecord>,
    /// Tenants that are not deleted, by name.
    pub(super) names: BTreeMap<String, TenantId>,
    /// Owners of access keys.
    pub(super) owners: BTreeMap<String, TenantId>,
    /// Tenants by the revision of their record.
    pub(super) revisions: BTreeMap<u64, TenantId>,
    pub(super) deleting: BTreeSet<TenantId>,
    /// The XOR of the fingerprints of `records`.
    pub(super) fingerprints: u64,
}

impl Tenants {
    pub(crate) fn get(&self, tenant: TenantId) -> Option<&TenantRecord> {
        self.records.get(&tenant)
    }

    pub(crate) fn count(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn key_count(&self) -> usize {
        self.owners.len()
    }

    /// The tenant with this name.
    pub(crate) fn named(&self, name: &str) -> Option<TenantId> {
        let default = (name == DEFAULT_TENANT_NAME).then_some(TenantId::DEFAULT);
        default.or_else(|| self.names.get(name).copied())
    }

    pub(crate) fn owner(&self, key: &str) -> Option<&TenantRecord> {
        self.records.get(self.owners.get(key)?)
    }

    pub(crate) fn changed_after(&self, revision: u64) -> impl Iterator<Item = &TenantRecord> {
        let after = (Bound::Excluded(revision), Bound::Unbounded);
        let changed = self.revisions.range(after);
        changed.filter_map(|(_, tenant)| self.records.get(tenant))
    }

    pub(crate) fn is_deleting(&self) -> bool {
        !self.deleting.is_empty()
    }

    /// Adds or replaces the record of a tenant.
    pub(super) fn put(&mut self, record: TenantRecord) {
        let tenant = record.tenant;
        self.fingerprints ^= record.fingerprint();
        if let Some(before) = self.records.remove(&tenant) {
            self.fingerprints ^= before.fingerprint();
            if before.state != TenantState::Deleted {
                self.names.remove(&before.name);
            }
            self.revisions.remove(&before.revision);
            for key in before.keys.keys() {
                self.owners.remove(key);
            }
        }
        if record.state != TenantState::Deleted {
            self.names.insert(record.name.clone(), tenant);
        }
        match record.state {
            TenantState::Deleting => self.deleting.insert(tenant),
            _ => self.deleting.remove(&tenant),
        };
        self.revisions.insert(record.revision, tenant);
        let keys = record.keys.keys();
        self.owners.extend(keys.map(|key| (key.clone(), tenant)));
        self.records.insert(tenant, record);
    }

    pub(crate) fn write(&self, writer: &mut Writer, level: FormatLevel) {
        writer.count(self.records.len());
        for record in self.records.values() {
            record.write(writer, level.supports(Feature::Extensions));
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>, level: FormatLevel) -> Result<Self, DecodeError> {
        let mut tenants = Self::default();
        for _ in 0..reader.count()? {
            let record = TenantRecord::read(reader, level.supports(Feature::Extensions))?;
            if tenants.records.contains_key(&record.tenant) {
                return Err(DecodeError::Repeated("tenant"));
            }
            let named = tenants.names.contains_key(&record.name);
            if named && record.state != TenantState::Deleted {
                return Err(DecodeError::Repeated("name of a tenant"));
            }
            if tenants.revisions.contains_key(&record.revision) {
                return Err(DecodeError::Repeated("revision"));
            }
            if record.keys.keys().any(|it| tenants.owners.contains_key(it)) {
                return Err(DecodeError::Repeated("access key"));
            }
            tenants.put(record);
        }
        Ok(tenants)
    }
}
