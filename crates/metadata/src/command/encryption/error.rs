//! The error of all commands about encryption.

use hikyaku_queue::Feature;

use crate::coded::variants;
use crate::record::key_ring::DATA_KEYS_MAX;
use crate::record::tenant::TenantRecord;
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// Why a tenant's keys were not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncryptionError {
    /// The format level lacks [`Feature::Encryption`].
    #[error("the cluster is not finalized: upgrade all nodes, then run `hikyaku cluster finalize`")]
    NotFinalized,
    /// The tenant is deleted, or is the owner of the internal queues.
    #[error("tenant {0} is deleted or reserved")]
    Deleted(TenantId),
    /// The tenant has [`DATA_KEYS_MAX`] data keys.
    #[error("the tenant has reached its limit of {DATA_KEYS_MAX} data keys")]
    TooManyKeys,
}

/// A copy of the record that holds a tenant's ring. A tenant that exists only in the configuration gets an unnamed one.
pub(super) fn ring_owner(
    state: &ClusterState,
    tenant: TenantId,
) -> Result<TenantRecord, EncryptionError> {
    if !state.formats.supports(Feature::Encryption) {
        return Err(EncryptionError::NotFinalized);
    }
    let unnamed = || TenantRecord::new(tenant, tenant.to_string(), state.time_of_day());
    let record = state.tenant_to_change(tenant).unwrap_or_else(unnamed);
    match record.state.is_gone() || tenant == TenantId::SYSTEM {
        true => Err(EncryptionError::Deleted(tenant)),
        false => Ok(record),
    }
}

variants!(EncryptionError, "error of changing keys", {
    1 => NotFinalized,
    2 => Deleted(tenant),
    3 => TooManyKeys,
});
