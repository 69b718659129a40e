//! Data keys that a restore supplies with a request, and that are never stored.
//!
//! An undelivered publish is encrypted for the owner of its topic, who need not be restored with its subscriber. And a dry
//! run stores no tenant at all.

use std::collections::BTreeMap;

use bytes::Bytes;
use hikyaku_metadata::{TenantId, TenantRecord};

use super::cipher::{DataKey, Header};
use super::data_keys::DataKeys;
use super::error::KeyError;

/// The results of unwrapping the keys of one request, by tenant and id.
#[derive(Default)]
pub struct SuppliedKeys(BTreeMap<(TenantId, u64), Result<DataKey, KeyError>>);

impl SuppliedKeys {
    /// Adds the keys of a record. Several records may have the same key in different wrappings. Only an outage is an error.
    pub(crate) async fn add(
        &mut self,
        owner: &TenantRecord,
        keys: &DataKeys,
    ) -> Result<(), KeyError> {
        let tenant = owner.tenant;
        for (id, key) in &owner.ring.keys {
            if self.0.get(&(tenant, *id)).is_some_and(Result::is_ok) {
                continue;
            }
            let unwrapped = match keys.wrapping.unwrap(tenant, *id, &key.wrapped).await {
                Err(outage @ KeyError::Unreachable(_)) => return Err(outage),
                secret => secret.map(|secret| DataKey::new(tenant, *id, &secret[..])),
            };
            self.0.insert((tenant, *id), unwrapped);
        }
        Ok(())
    }

    /// Whether one of them could be unwrapped.
    pub fn has_usable(&self) -> bool {
        self.0.values().any(Result::is_ok)
    }

    /// Decrypts a body with these keys, or else with those of the catalogue. Returns plaintext unchanged.
    pub async fn open(&self, mut body: Bytes, keys: &DataKeys) -> Result<Bytes, KeyError> {
        let is_stored = |header: Header| {
            let owner = keys.catalogue.tenant(header.tenant);
            owner.is_some_and(|owner| owner.ring.keys.contains_key(&header.key))
        };
        let supplied = Header::of(&body)
            .and_then(|header| Some((header, self.0.get(&(header.tenant, header.key))?)));
        match supplied {
            Some((header, Ok(key))) => Ok(key.open(header, &body).ok_or(KeyError::Corrupt)?.into()),
            Some((header, Err(error))) if !is_stored(header) => Err(error.clone()),
            Some((_, Err(_))) | None => {
                keys.open(&mut body).await?;
                Ok(body)
            }
        }
    }
}
