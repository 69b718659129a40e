//! CreateAccessKey: a key with which requests of a tenant can be signed.

use crate::coded::{fields, variants};
use crate::record::sealed_secret::SealedSecret;
use crate::record::tenant::{
    ACCESS_KEY_ID_BYTES_MAX, ACCESS_KEYS_MAX, ACCESS_KEYS_PER_TENANT_MAX, AccessKeyRecord,
    AccessKeyState, DEFAULT_TENANT_NAME, DESCRIPTION_BYTES_MAX, SEALED_BYTES_MAX, TenantRecord,
};
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// Adds an active access key. The caller drew its id and secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateAccessKey {
    /// The owner; a suspended one may be given keys.
    pub tenant: TenantId,
    /// The id.
    pub key: String,
    /// The secret.
    pub sealed: SealedSecret,
    /// Its purpose.
    pub description: String,
}

/// Why the key was not created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CreateAccessKeyError {
    /// The cluster has no such tenant, or only in the configuration of nodes.
    #[error("tenant {0} does not exist")]
    NoSuchTenant(TenantId),
    /// The tenant is deleted.
    #[error("tenant {0} is deleted")]
    Deleted(TenantId),
    /// Another key has this id.
    #[error("an access key with this id already exists")]
    IdTaken,
    /// The tenant has [`ACCESS_KEYS_PER_TENANT_MAX`] keys.
    #[error(
        "the tenant has reached its limit of {ACCESS_KEYS_PER_TENANT_MAX} access keys; delete one first"
    )]
    TooMany,
    /// The cluster has [`ACCESS_KEYS_MAX`] keys.
    #[error("the cluster has reached its limit of {ACCESS_KEYS_MAX} access keys")]
    TooManyInAll,
    /// The id, the secret or the description is empty or too long.
    #[error("the description of an access key must not exceed {DESCRIPTION_BYTES_MAX} bytes")]
    TooLong,
}

impl CreateAccessKey {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), CreateAccessKeyError> {
        let fits = (1..=ACCESS_KEY_ID_BYTES_MAX).contains(&self.key.len())
            && self.sealed.bytes.len() <= SEALED_BYTES_MAX
            && self.description.len() <= DESCRIPTION_BYTES_MAX;
        if !fits {
            return Err(CreateAccessKeyError::TooLong);
        }
        let mut record = self.owner(state)?;
        if state.owner_of_key(&self.key).is_some() {
            return Err(CreateAccessKeyError::IdTaken);
        }
        if record.keys.len() >= ACCESS_KEYS_PER_TENANT_MAX {
            return Err(CreateAccessKeyError::TooMany);
        }
        if state.tenants.key_count() >= ACCESS_KEYS_MAX {
            return Err(CreateAccessKeyError::TooManyInAll);
        }
        let key = AccessKeyRecord {
            sealed: self.sealed,
            state: AccessKeyState::Active,
            description: self.description,
            created_at_ms: state.time_of_day(),
        };
        record.keys.insert(self.key, key);
        state.put_tenant(record);
        Ok(())
    }

    /// The owner's record; the default tenant gets one with its first key.
    fn owner(&self, state: &ClusterState) -> Result<TenantRecord, CreateAccessKeyError> {
        match state.tenant(self.tenant) {
            Some(record) if record.state.is_gone() => {
                Err(CreateAccessKeyError::Deleted(self.tenant))
            }
            Some(record) => Ok(record.clone()),
            None if self.tenant == TenantId::DEFAULT => {
                let name = DEFAULT_TENANT_NAME.to_owned();
                Ok(TenantRecord::new(self.tenant, name, state.time_of_day()))
            }
            None => Err(CreateAccessKeyError::NoSuchTenant(self.tenant)),
        }
    }
}

fields! { CreateAccessKey { tenant, key, sealed, description } }

variants!(CreateAccessKeyError, "error of creating an access key", {
    1 => NoSuchTenant(tenant),
    2 => Deleted(tenant),
    3 => IdTaken,
    4 => TooMany,
    5 => TooManyInAll,
    6 => TooLong,
});
