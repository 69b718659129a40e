//! Indexes of the tenants that have a record.

use crate::codec::DecodeError;
use crate::record::tenant::{DEFAULT_TENANT_NAME, TenantRecord, TenantState};
use crate::record::tenant_id::TenantId;
use crate::record::token::{TokenRecord, TokenRole};
use std::collections::{BTreeMap, BTreeSet};

/// Finds tenants by name, access key and state, and their tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Tenants {
    /// Tenants that are not deleted, by name.
    pub(super) names: BTreeMap<String, TenantId>,
    /// Owners of access keys.
    pub(super) owners: BTreeMap<String, TenantId>,
    pub(super) deleting: BTreeSet<TenantId>,
    /// The names of the tokens that belong to a tenant.
    pub(super) tokens: BTreeSet<(TenantId, String)>,
}

impl Tenants {
    pub(crate) fn key_count(&self) -> usize {
        self.owners.len()
    }

    /// The number of tenants that are not deleted, without the default tenant.
    pub(crate) fn living_count(&self) -> usize {
        self.names.len() - usize::from(self.names.contains_key(DEFAULT_TENANT_NAME))
    }

    /// The tenant with this name.
    pub(crate) fn named(&self, name: &str) -> Option<TenantId> {
        let default = (name == DEFAULT_TENANT_NAME).then_some(TenantId::DEFAULT);
        default.or_else(|| self.names.get(name).copied())
    }

    pub(crate) fn is_deleting(&self) -> bool {
        !self.deleting.is_empty()
    }

    /// Indexes a record, which replaces `before`.
    pub(super) fn index(&mut self, before: Option<&TenantRecord>, record: &TenantRecord) {
        let tenant = record.tenant;
        if let Some(before) = before {
            if before.state != TenantState::Deleted {
                self.names.remove(&before.name);
            }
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
        let keys = record.keys.keys();
        self.owners.extend(keys.map(|key| (key.clone(), tenant)));
    }

    /// Adds a token to the index, or removes it.
    pub(super) fn index_token(&mut self, token: &TokenRecord, exists: bool) {
        if let TokenRole::Tenant(tenant) = token.role {
            let entry = (tenant, token.name.clone());
            match exists {
                true => self.tokens.insert(entry),
                false => self.tokens.remove(&entry),
            };
        }
    }

    /// Indexes a record from a checkpoint.
    pub(super) fn restore(&mut self, record: &TenantRecord) -> Result<(), DecodeError> {
        if self.names.contains_key(&record.name) && record.state != TenantState::Deleted {
            return Err(DecodeError::Repeated("tenant name"));
        }
        if record.keys.keys().any(|it| self.owners.contains_key(it)) {
            return Err(DecodeError::Repeated("access key"));
        }
        self.index(None, record);
        Ok(())
    }
}
