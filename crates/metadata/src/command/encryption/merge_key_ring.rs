//! MergeKeyRing: brings back data keys that the metadata lacks.

use super::error::{EncryptionError, ring_owner};
use crate::coded::fields;
use crate::record::key_ring::KeyRing;
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// Merges a ring into a tenant's, and takes its newer wrappings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergeKeyRing {
    /// The tenant.
    pub tenant: TenantId,
    /// The ring, as another copy of the catalogue has it.
    pub ring: KeyRing,
}

impl MergeKeyRing {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), EncryptionError> {
        let mut record = ring_owner(state, self.tenant)?;
        record.ring.merge(&self.ring);
        record.ring.take_newer_wrappings(&self.ring);
        state.put_tenant(record);
        Ok(())
    }
}

fields! { MergeKeyRing { tenant, ring } }
