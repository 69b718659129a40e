//! Finds the wrapped data keys that the cluster needs to decrypt some bodies, and does not have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use hikyaku_metadata::{RecordChange, TenantId, TenantRecord, Update};
use hikyaku_proto::admin as wire;

use crate::catalogue;

/// A stored body begins with its time of sending. If it is encrypted, this version, the tenant and the key's id follow.
const SENT_AT_BYTES: usize = 8;
const CIPHERTEXT_VERSION: u8 = 0xE1;

/// The records of each tenant whose keys the cluster may lack. They differ in how the keys are wrapped.
pub(super) struct BodyKeys<'a>(BTreeMap<TenantId, Vec<&'a TenantRecord>>);

impl<'a> BodyKeys<'a> {
    pub fn new(owners: impl Iterator<Item = &'a TenantRecord>) -> Self {
        let mut by_tenant = BTreeMap::<_, Vec<_>>::new();
        for owner in owners {
            by_tenant.entry(owner.tenant).or_default().push(owner);
        }
        Self(by_tenant)
    }

    /// Stops supplying the keys of tenants that the cluster now has.
    pub fn omit(&mut self, restored: &[TenantRecord]) {
        for owner in restored.iter().filter(|owner| !owner.state.is_gone()) {
            self.0.remove(&owner.tenant);
        }
    }

    /// A tenant record with nothing but one key, for each wrapping of each key that the bodies name.
    pub fn needed_for<'b>(
        &self,
        bodies: impl Iterator<Item = &'b Bytes>,
    ) -> Vec<wire::SavedRecord> {
        let named: BTreeSet<_> = bodies.filter_map(|body| key_of(body)).collect();
        let mut records = Vec::new();
        for (tenant, id) in named {
            let owners = self.0.get(&tenant).into_iter().flatten();
            records.extend(owners.filter_map(|owner| with_only_key(owner, id)));
        }
        records.dedup();
        records
    }
}

fn key_of(body: &[u8]) -> Option<(TenantId, u64)> {
    let header = body
        .get(SENT_AT_BYTES..)?
        .strip_prefix(&[CIPHERTEXT_VERSION])?;
    let (tenant, rest) = header.split_first_chunk()?;
    let tenant = TenantId::from_number(u64::from_be_bytes(*tenant))?;
    Some((tenant, u64::from_be_bytes(*rest.first_chunk()?)))
}

fn with_only_key(owner: &TenantRecord, id: u64) -> Option<wire::SavedRecord> {
    let mut record = TenantRecord::new(owner.tenant, owner.name.clone(), 0);
    record
        .ring
        .keys
        .insert(id, owner.ring.keys.get(&id)?.clone());
    (record.ring.current, record.ring.hashing) = (Some(id), Some(id));
    let record = RecordChange::Tenant(Update::Put(Arc::new(record)));
    Some(catalogue::saved(&record))
}
