//! The unwrapped data keys of one tenant, as of one attempt to unwrap them.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::{KeyRing, TenantId, TenantRecord};

use super::cipher::DataKey;
use super::error::KeyError;

/// The result of unwrapping a ring.
#[derive(Clone)]
pub struct TenantKeys {
    pub tenant: TenantId,
    /// The record that has the ring.
    pub record: Option<Arc<TenantRecord>>,
    pub keys: BTreeMap<u64, Arc<DataKey>>,
    /// The last failure of each key. One that was unwrapped earlier stays usable while its service is unreachable.
    pub failures: BTreeMap<u64, KeyError>,
    /// Why the tenant's first key could not be created.
    pub creation_failure: Option<KeyError>,
}

impl TenantKeys {
    pub fn new(tenant: TenantId) -> Self {
        Self {
            tenant,
            record: None,
            keys: BTreeMap::new(),
            failures: BTreeMap::new(),
            creation_failure: None,
        }
    }

    /// Whether it was made from this very record.
    pub fn is_of(&self, record: Option<&Arc<TenantRecord>>) -> bool {
        self.record.as_ref().map(Arc::as_ptr) == record.map(Arc::as_ptr)
    }

    pub fn ring(&self) -> Option<&KeyRing> {
        self.record.as_ref().map(|it| &it.ring)
    }

    /// The key with this id; `None` stands for the first key of a tenant that has none.
    pub fn get(&self, id: Option<u64>) -> Result<&Arc<DataKey>, KeyError> {
        if let Some(key) = id.and_then(|id| self.keys.get(&id)) {
            return Ok(key);
        }
        let (tenant, failure) = (
            self.tenant,
            match id {
                Some(id) => self.failures.get(&id),
                None => self.creation_failure.as_ref(),
            },
        );
        let unknown =
            || KeyError::Missing(format!("the catalogue lacks a data key of tenant {tenant}"));
        Err(failure.cloned().unwrap_or_else(unknown))
    }

    /// Fails unless every key that is not abandoned is usable.
    pub fn check_all(&self) -> Result<(), KeyError> {
        let mut failures = self.failures.iter();
        let unusable =
            failures.find(|(id, error)| error.is_temporary() && !self.keys.contains_key(id));
        unusable.map_or(Ok(()), |(_, error)| Err(error.clone()))
    }

    /// The failures that an operator has to know of, and that are retried.
    pub fn problems(&self) -> impl Iterator<Item = &KeyError> {
        let all = self.failures.values().chain(&self.creation_failure);
        all.filter(|it| it.is_temporary())
    }

    /// Records the result of unwrapping a key.
    pub fn record_result(&mut self, id: u64, is_abandoned: bool, result: Result<&[u8], KeyError>) {
        match result {
            Ok(secret) => {
                self.failures.remove(&id);
                let key = || Arc::new(DataKey::new(self.tenant, id, secret));
                self.keys.entry(id).or_insert_with(key);
            }
            // An outage must not make receives wait for a key that is known to be lost.
            Err(KeyError::Unreachable(_))
                if matches!(self.failures.get(&id), Some(KeyError::Erased(_))) => {}
            Err(error @ KeyError::Unreachable(_)) => drop(self.failures.insert(id, error)),
            Err(error) => {
                self.keys.remove(&id);
                let error = if is_abandoned {
                    KeyError::Erased(self.tenant)
                } else {
                    error
                };
                self.failures.insert(id, error);
            }
        }
    }
}
