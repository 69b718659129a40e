//! CreateAccessKey: a key with which requests of a tenant can be signed.

use crate::coded::{fields, variants};
use crate::record::sealed_secret::SealedSecret;
use crate::record::tenant::{
    ACCESS_KEY_ID_BYTES_MAX, ACCESS_KEYS_MAX, ACCESS_KEYS_MAX_BEFORE_LEVEL_6,
    ACCESS_KEYS_PER_TENANT_MAX, AccessKeyRecord, AccessKeyState, DESCRIPTION_BYTES_MAX,
    SEALED_BYTES_MAX,
};
use crate::record::tenant_id::TenantId;
use crate::record::tenant_settings::{KEY_POLICY_BYTES_MAX, KeyRestrictions};
use crate::state::ClusterState;
use hikyaku_queue::Feature;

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

/// Adds an access key together with its restrictions, so that it never has more permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateRestrictedKey {
    /// The key.
    pub create: CreateAccessKey,
    /// Its policy and expiry.
    pub restrictions: KeyRestrictions,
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
    #[error(
        "the cluster has reached its limit of {ACCESS_KEYS_MAX} access keys, or of \
         {ACCESS_KEYS_MAX_BEFORE_LEVEL_6} before `hikyaku cluster finalize`"
    )]
    TooManyInAll,
    /// The id, the secret or the description is empty or too long.
    #[error("the description of an access key must not exceed {DESCRIPTION_BYTES_MAX} bytes")]
    TooLong,
    /// The cluster's format level is too low for restrictions.
    #[error("policies and expiry of access keys require `hikyaku cluster finalize`")]
    NotFinalized,
    /// The policy is too long.
    #[error("the policy of an access key must not exceed {KEY_POLICY_BYTES_MAX} bytes")]
    PolicyTooLong,
}

impl CreateAccessKey {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), CreateAccessKeyError> {
        self.apply_with(KeyRestrictions::default(), state)
    }

    fn apply_with(
        self,
        restrictions: KeyRestrictions,
        state: &mut ClusterState,
    ) -> Result<(), CreateAccessKeyError> {
        let fits = (1..=ACCESS_KEY_ID_BYTES_MAX).contains(&self.key.len())
            && self.sealed.bytes.len() <= SEALED_BYTES_MAX
            && self.description.len() <= DESCRIPTION_BYTES_MAX;
        if !fits {
            return Err(CreateAccessKeyError::TooLong);
        }
        let record = state.tenant_to_change(self.tenant);
        let mut record = record.ok_or(CreateAccessKeyError::NoSuchTenant(self.tenant))?;
        if record.state.is_gone() {
            return Err(CreateAccessKeyError::Deleted(self.tenant));
        }
        if state.owner_of_key(&self.key).is_some() {
            return Err(CreateAccessKeyError::IdTaken);
        }
        if record.keys.len() >= ACCESS_KEYS_PER_TENANT_MAX {
            return Err(CreateAccessKeyError::TooMany);
        }
        let keys_max = match state.formats.supports(Feature::TenantLimits) {
            true => ACCESS_KEYS_MAX,
            false => ACCESS_KEYS_MAX_BEFORE_LEVEL_6,
        };
        if state.tenants.key_count() >= keys_max {
            return Err(CreateAccessKeyError::TooManyInAll);
        }
        let key = AccessKeyRecord {
            sealed: self.sealed,
            state: AccessKeyState::Active,
            description: self.description,
            created_at_ms: state.effective_time(),
            restrictions,
            last_used_at_ms: None,
        };
        record.keys.insert(self.key, key);
        state.put_tenant(record);
        Ok(())
    }
}

impl CreateRestrictedKey {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), CreateAccessKeyError> {
        if !state.formats.supports(Feature::RestrictedKeys) {
            return Err(CreateAccessKeyError::NotFinalized);
        }
        if !self.restrictions.fits() {
            return Err(CreateAccessKeyError::PolicyTooLong);
        }
        self.create.apply_with(self.restrictions, state)
    }
}

fields! { CreateRestrictedKey { create, restrictions } }
fields! { CreateAccessKey { tenant, key, sealed, description } }

variants!(CreateAccessKeyError, "error of creating an access key", {
    1 => NoSuchTenant(tenant),
    2 => Deleted(tenant),
    3 => IdTaken,
    4 => TooMany,
    5 => TooManyInAll,
    6 => TooLong,
    7 => NotFinalized,
    8 => PolicyTooLong,
});
