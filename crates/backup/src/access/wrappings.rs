//! Chooses, for each secret and data key, a wrapping that the cluster can decrypt.
//!
//! Related clusters rotate their sealing keys independently, so the latest wrapping may be the wrong one.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::{DataKeyRecord, RecordChange, SealedSecret, TenantId, TenantRecord, Update};
use hikyaku_proto::admin as wire;

use super::relatives::same_key;
use super::tenant::Wrappings;
use super::update::Access;
use crate::catalogue::send_records;
use crate::cluster::Cluster;
use crate::error::Result;

/// Why keys of a tenant cannot be decrypted in any wrapping.
#[derive(Default)]
pub(crate) struct Unreadable {
    pub data_key: Option<String>,
    pub access_keys: Vec<String>,
    pub optional_access_keys: Vec<String>,
    /// The ids of both kinds of access keys.
    pub access_key_ids: Vec<String>,
}

/// One wrapping of one key.
#[derive(PartialEq)]
pub(super) enum Wrapping {
    Secret(String, SealedSecret),
    DataKey(u64, DataKeyRecord),
}

impl Unreadable {
    /// The first reason that fails a restore.
    pub fn error(&self) -> Option<&String> {
        self.data_key.as_ref().or(self.access_keys.first())
    }
}

impl Access {
    /// The records with other wrappings of the tenants' keys.
    pub fn other_wrappings(&self) -> impl Iterator<Item = &TenantRecord> {
        self.tenants
            .values()
            .flat_map(|tenant| &tenant.wrappings.copies)
            .map(Arc::as_ref)
    }

    /// Gives each key of the tenants a wrapping that the cluster can decrypt, and removes the keys that have none.
    pub async fn choose_wrappings(
        &self,
        cluster: &mut impl Cluster,
        backup: &str,
        tenants: &mut [TenantRecord],
    ) -> Result<BTreeMap<TenantId, Unreadable>> {
        let errors = check(cluster, backup, tenants.to_vec()).await?;
        let (mut failed, mut probes) = (Vec::new(), Vec::new());
        for (record, _) in tenants
            .iter_mut()
            .zip(errors)
            .filter(|(_, error)| !error.is_empty())
        {
            let copies = &self.tenants[&record.tenant].wrappings.copies;
            let keys = wrappings_by_key(record, copies);
            probes.extend(keys.iter().flatten().map(|wrapping| wrapping.alone(record)));
            failed.push((record, keys));
        }
        let mut errors = check(cluster, backup, probes).await?.into_iter();
        let mut unreadable = BTreeMap::<_, Unreadable>::new();
        for (record, keys) in failed {
            for wrappings in keys {
                let mut errors: Vec<_> = errors.by_ref().take(wrappings.len()).collect();
                if let Some(position) = errors.iter().position(String::is_empty) {
                    wrappings[position].put_into(record);
                    continue;
                }
                errors.dedup();
                let known = &self.tenants[&record.tenant].wrappings;
                let found = unreadable.entry(record.tenant).or_default();
                known.remove(&wrappings[0], errors.join(", or "), record, found);
            }
        }
        Ok(unreadable)
    }
}

impl Wrappings {
    fn remove(
        &self,
        key: &Wrapping,
        error: String,
        record: &mut TenantRecord,
        found: &mut Unreadable,
    ) {
        match key {
            Wrapping::Secret(id, _) => {
                record.keys.remove(id);
                found.access_key_ids.push(id.clone());
                match self.optional_access_keys.contains(id) {
                    true => found.optional_access_keys.push(error),
                    false => found.access_keys.push(error),
                }
            }
            Wrapping::DataKey(id, _) if self.optional_data_keys.contains(id) => {
                _ = record.ring.keys.remove(id)
            }
            Wrapping::DataKey(..) => found.data_key = Some(error),
        }
    }
}

impl Wrapping {
    fn put_into(&self, record: &mut TenantRecord) {
        match self {
            Self::Secret(id, sealed) => {
                let key = record
                    .keys
                    .get_mut(id)
                    .expect("the wrapping is of a key of this record");
                key.sealed = sealed.clone();
            }
            Self::DataKey(id, key) => {
                record.ring.wrappers.insert(key.wrapped.wrapper.clone());
                record.ring.keys.insert(*id, key.clone());
            }
        }
    }

    /// A record of the tenant with no other key.
    fn alone(&self, record: &TenantRecord) -> TenantRecord {
        let mut alone = TenantRecord::new(record.tenant, record.name.clone(), record.created_at_ms);
        match self {
            Self::Secret(id, _) => _ = alone.keys.insert(id.clone(), record.keys[id].clone()),
            Self::DataKey(id, _) => {
                (alone.ring.current, alone.ring.hashing) = (Some(*id), Some(*id))
            }
        }
        self.put_into(&mut alone);
        alone
    }
}

/// The distinct wrappings of each key of a record, in order of preference.
pub(super) fn wrappings_by_key(
    record: &TenantRecord,
    copies: &[Arc<TenantRecord>],
) -> Vec<Vec<Wrapping>> {
    let records = || std::iter::once(record).chain(copies.iter().map(Arc::as_ref));
    let mut all = Vec::new();
    for (id, key) in &record.keys {
        let keys = records().filter_map(|copy| same_key(copy, id, key));
        all.push(distinct(
            keys.map(|key| Wrapping::Secret(id.clone(), key.sealed.clone())),
        ));
    }
    for id in record.ring.keys.keys() {
        let mut keys: Vec<_> = records()
            .filter_map(|copy| copy.ring.keys.get(id))
            .collect();
        // An abandoned key passes every check.
        keys.sort_by_key(|key| key.is_abandoned);
        all.push(distinct(
            keys.into_iter()
                .map(|key| Wrapping::DataKey(*id, key.clone())),
        ));
    }
    all
}

fn distinct(wrappings: impl Iterator<Item = Wrapping>) -> Vec<Wrapping> {
    let mut found = Vec::new();
    for wrapping in wrappings {
        if !found.contains(&wrapping) {
            found.push(wrapping);
        }
    }
    found
}

/// For each record, why the cluster cannot decrypt its keys; empty if it can.
async fn check(
    cluster: &mut impl Cluster,
    backup: &str,
    records: Vec<TenantRecord>,
) -> Result<Vec<String>> {
    let request = wire::RestoreRecordsRequest {
        backup: backup.to_owned(),
        dry_run: true,
        ..Default::default()
    };
    let records = records
        .into_iter()
        .map(|record| RecordChange::Tenant(Update::Put(Arc::new(record))));
    let results = send_records(cluster, &request, records).await?;
    Ok(results.into_iter().map(|result| result.error).collect())
}
