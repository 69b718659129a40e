//! AddDataKey: a tenant's first data key, or a rotation.

use std::collections::BTreeSet;

use super::error::{EncryptionError, ring_owner};
use crate::coded::fields;
use crate::record::key_ring::{DATA_KEYS_MAX, DataKeyRecord, WrappedKey};
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// Adds a data key and makes it the current one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddDataKey {
    /// Its owner.
    pub tenant: TenantId,
    /// Its random id.
    pub id: u64,
    /// The key.
    pub wrapped: WrappedKey,
    /// If not set, it has no effect on a tenant that has a key: several nodes may propose the first one.
    pub is_rotation: bool,
    /// Keys whose loss an operator accepts.
    pub abandoned: BTreeSet<u64>,
}

impl AddDataKey {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), EncryptionError> {
        let mut record = ring_owner(state, self.tenant)?;
        let (ring, now_ms) = (&mut record.ring, state.time_of_day());
        if ring.keys.contains_key(&self.id) || !(ring.is_empty() || self.is_rotation) {
            return Ok(());
        }
        if ring.keys.len() >= DATA_KEYS_MAX {
            return Err(EncryptionError::TooManyKeys);
        }
        if ring.is_empty() {
            let default = state.tenant(TenantId::DEFAULT);
            let before_activation = match default.and_then(|it| it.ring.activation) {
                Some(activation) if activation.is_from_start() => None,
                Some(activation) => Some(activation.at_ms),
                None => Some(now_ms),
            };
            ring.plaintext_until_ms = ring.plaintext_until_ms.max(before_activation);
        }
        for (id, key) in &mut ring.keys {
            key.is_abandoned |= self.abandoned.contains(id);
        }
        let hashing = ring.hashing.filter(|it| !self.abandoned.contains(it));
        (ring.current, ring.hashing) = (Some(self.id), hashing.or(Some(self.id)));
        ring.wrappers.insert(self.wrapped.wrapper.clone());
        let key = DataKeyRecord {
            wrapped: self.wrapped,
            wrapped_at_ms: now_ms,
            is_abandoned: false,
        };
        ring.keys.insert(self.id, key);
        state.put_tenant(record);
        Ok(())
    }
}

fields! { AddDataKey { tenant, id, wrapped, is_rotation, abandoned } }
