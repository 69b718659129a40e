//! CreateTenant: a new owner of queues and access keys.

use crate::coded::{fields, variants};
use crate::record::tenant::{TENANT_NAME_BYTES_MAX, TENANTS_MAX, TenantRecord};
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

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
    /// The cluster has had [`TENANTS_MAX`] tenants.
    #[error("the cluster has reached its limit of {TENANTS_MAX} tenants, including deleted ones")]
    TooMany,
}

impl CreateTenant {
    /// Returns whether the tenant existed before.
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<bool, CreateTenantError> {
        if !is_name(&self.name) {
            return Err(CreateTenantError::InvalidName);
        }
        match state.tenants.named(&self.name) {
            Some(owner) if owner == self.tenant => return Ok(true),
            Some(owner) => return Err(CreateTenantError::NameTaken(owner)),
            None => {}
        }
        if self.tenant == TenantId::DEFAULT || state.tenant(self.tenant).is_some() {
            return Err(CreateTenantError::IdTaken);
        }
        if state.records.tenants.by_key().len() >= TENANTS_MAX {
            return Err(CreateTenantError::TooMany);
        }
        let record = TenantRecord::new(self.tenant, self.name, state.time_of_day());
        state.put_tenant(record);
        Ok(false)
    }
}

fields! { CreateTenant { tenant, name } }

/// A name is never twelve digits, so that operators may use a tenant's name or its id.
fn is_name(name: &str) -> bool {
    let of_name = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=TENANT_NAME_BYTES_MAX).contains(&name.len())
        && name.as_bytes()[0].is_ascii_lowercase()
        && name.bytes().all(of_name)
}

variants!(CreateTenantError, "error of creating a tenant", {
    1 => IdTaken,
    2 => NameTaken(tenant),
    3 => InvalidName,
    4 => TooMany,
});
