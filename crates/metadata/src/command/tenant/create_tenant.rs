//! CreateTenant: a new owner of queues and access keys.

use crate::coded::{fields, variants};
use crate::record::tenant::{
    TENANT_NAME_BYTES_MAX, TENANTS_MAX, TENANTS_MAX_BEFORE_LEVEL_6, TenantRecord, is_name,
};
use crate::record::tenant_id::TenantId;
use crate::record::tenant_settings::TenantSettings;
use crate::state::ClusterState;
use hikyaku_queue::Feature;

/// Creates a tenant under an id that the caller chose or drew. If the configuration of nodes already
/// has a tenant of this id, its queues belong to the new one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTenant {
    /// The id.
    pub tenant: TenantId,
    /// The name: a letter, then letters, digits and hyphens, all in lower case.
    pub name: String,
}

/// Why the tenant was not created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CreateTenantError {
    /// Another tenant has or had this id.
    #[error("this id belongs to another tenant or a deleted one; ids are never reused")]
    IdTaken,
    /// Another tenant has this name.
    #[error("tenant {0} already has this name")]
    NameTaken(TenantId),
    /// The name is not valid.
    #[error(
        "a tenant name must have 1 to {TENANT_NAME_BYTES_MAX} lower-case letters, digits and hyphens, and \
         begin with a letter"
    )]
    InvalidName,
    /// The cluster has [`TENANTS_MAX`] tenants.
    #[error(
        "the cluster has reached its limit of {TENANTS_MAX} tenants, or of {TENANTS_MAX_BEFORE_LEVEL_6} including \
         deleted ones before `hikyaku cluster finalize`"
    )]
    TooMany,
}

impl CreateTenant {
    /// Returns whether the tenant existed before.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<bool, CreateTenantError> {
        self.apply_with(TenantSettings::default(), state)
    }

    pub(super) fn apply_with(
        self,
        settings: TenantSettings,
        state: &mut ClusterState,
    ) -> Result<bool, CreateTenantError> {
        if !is_name(&self.name) {
            return Err(CreateTenantError::InvalidName);
        }
        match state.tenants.named(&self.name) {
            Some(owner) if owner == self.tenant => return Ok(true),
            Some(owner) => return Err(CreateTenantError::NameTaken(owner)),
            None => {}
        }
        let known = state.tenant(self.tenant);
        if let Some(unnamed) = known.filter(|it| it.is_unnamed() && !it.state.is_gone()) {
            let mut record = unnamed.clone();
            record.name = self.name;
            if settings != TenantSettings::default() {
                record.settings = settings;
            }
            state.put_tenant(record);
            return Ok(false);
        }
        let is_system =
            self.tenant == TenantId::SYSTEM && state.formats.supports(Feature::Journals);
        if is_system || self.tenant == TenantId::DEFAULT || state.tenant(self.tenant).is_some() {
            return Err(CreateTenantError::IdTaken);
        }
        let is_full = match state.formats.supports(Feature::TenantLimits) {
            true => state.tenants.living_count() >= TENANTS_MAX,
            false => state.records.tenants.by_key().len() >= TENANTS_MAX_BEFORE_LEVEL_6,
        };
        if is_full {
            return Err(CreateTenantError::TooMany);
        }
        let mut record = TenantRecord::new(self.tenant, self.name, state.time_of_day());
        record.settings = settings;
        state.put_tenant(record);
        Ok(false)
    }
}

fields! { CreateTenant { tenant, name } }

variants!(CreateTenantError, "error of creating a tenant", {
    1 => IdTaken,
    2 => NameTaken(tenant),
    3 => InvalidName,
    4 => TooMany,
});
