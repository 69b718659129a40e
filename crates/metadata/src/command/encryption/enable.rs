//! EnableEncryption and BootstrapEncrypted: from now on, every tenant encrypts.

use hikyaku_queue::QueueId;

use super::error::{EncryptionError, ring_owner};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};
use crate::command::cluster::raise_formats::RaiseFormats;
use crate::record::key_ring::Activation;
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;

/// Enables encryption for all tenants. Idempotent, and never undone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EnableEncryption;

/// Raises the format level of a new cluster and enables encryption, so that no queue can be created in between.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootstrapEncrypted(pub RaiseFormats);

impl EnableEncryption {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), EncryptionError> {
        let mut record = ring_owner(state, TenantId::DEFAULT)?;
        if record.ring.activation.is_none() {
            record.ring.activation = Some(Activation {
                at_ms: state.time_of_day(),
                first_queue: QueueId(state.next_queue),
            });
            state.put_tenant(record);
        }
        Ok(())
    }
}

impl BootstrapEncrypted {
    pub(crate) fn apply(self, state: &mut ClusterState) {
        self.0.apply(state);
        // It fails if the level was not raised, and the proposer then tries again.
        EnableEncryption.apply(state).ok();
    }
}

impl Coded for EnableEncryption {
    fn write(&self, _: &mut Writer) {}

    fn read(_: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self)
    }
}

fields! { BootstrapEncrypted { 0 } }
