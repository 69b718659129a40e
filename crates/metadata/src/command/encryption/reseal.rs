//! Reseal: the same data keys and secrets under another wrapping key.

use std::collections::BTreeMap;

use hikyaku_queue::Feature;

use super::error::EncryptionError;
use crate::coded::fields;
use crate::record::key_ring::WrappedKey;
use crate::record::sealed_secret::SealedSecret;
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// Replaces wrappings of one tenant. Keys that it no longer has are skipped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reseal {
    /// The tenant.
    pub tenant: TenantId,
    /// New wrappings by the id of the data key.
    pub data_keys: BTreeMap<u64, WrappedKey>,
    /// The old and the new sealed secret by the id of the access key. An id may have been reused meanwhile.
    pub secrets: BTreeMap<String, (SealedSecret, SealedSecret)>,
}

impl Reseal {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), EncryptionError> {
        if !state.formats.supports(Feature::Encryption) {
            return Err(EncryptionError::NotFinalized);
        }
        let Some(mut record) = state.tenant(self.tenant).cloned() else {
            return Ok(());
        };
        for (id, wrapped) in self.data_keys {
            // Also if the tenant was just deleted: this command is in the log.
            record.ring.wrappers.insert(wrapped.wrapper.clone());
            if let Some(key) = record.ring.keys.get_mut(&id) {
                key.wrapped = wrapped;
                key.wrapped_at_ms = state.time_of_day().max(key.wrapped_at_ms.saturating_add(1));
            }
        }
        for (id, (old, new)) in self.secrets {
            if let Some(key) = record.keys.get_mut(&id).filter(|it| it.sealed == old) {
                key.sealed = new;
            }
        }
        state.put_tenant(record);
        Ok(())
    }
}

fields! { Reseal { tenant, data_keys, secrets } }
