//! The idempotency keys of the changes that have taken effect.
//!
//! Invariants: `by_scope` has no empty map, and `by_expiry` has the same keys.

use std::collections::{BTreeMap, BTreeSet};

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};
use crate::record::tenant_id::TenantId;

/// How long a key is kept while its scope has room, in ms of log time.
pub const IDEMPOTENCY_WINDOW_MS: u64 = 24 * 60 * 60 * 1_000;

/// The most keys of one tenant's tokens: eight changes for each access key that it may have.
pub const IDEMPOTENCY_KEYS_PER_TENANT_MAX: usize = 256;

/// The most keys of all operators: enough to create the most tenants with an access key each, in about 10 MB.
const OPERATOR_KEYS_MAX: usize = 200_000;

/// The most expired keys that one command drops, so that no entry takes long to apply.
const DROPPED_MAX: usize = 1_000;

/// Identifies a request across its retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IdempotencyKey {
    /// The tenant of the caller's token; `None` for operators. Each has its own keys.
    pub scope: Option<TenantId>,
    /// A digest of the key that the client chose.
    pub key: u128,
    /// A digest of the request.
    pub request: u128,
}

/// The ids that a change was applied to, and that a retry cannot derive from its request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Affected {
    /// The tenant, whose name may since have passed to another.
    pub tenant: Option<TenantId>,
    /// The new data key.
    pub data_key: Option<u64>,
}

/// The request that has used a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FirstUse {
    pub(crate) request: u128,
    pub(crate) affected: Affected,
    expires_at_ms: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct IdempotencyKeys {
    by_scope: BTreeMap<Option<TenantId>, BTreeMap<u128, FirstUse>>,
    by_expiry: BTreeSet<(u64, Option<TenantId>, u128)>,
}

impl IdempotencyKeys {
    pub(crate) fn first_use(&self, key: IdempotencyKey) -> Option<&FirstUse> {
        self.by_scope.get(&key.scope)?.get(&key.key)
    }

    /// Drops the oldest key of a full scope. Retries follow their request closely, so it is the least useful.
    fn make_room(&mut self, scope: Option<TenantId>) {
        let limit = scope.map_or(OPERATOR_KEYS_MAX, |_| IDEMPOTENCY_KEYS_PER_TENANT_MAX);
        let Some(keys) = self
            .by_scope
            .get_mut(&scope)
            .filter(|keys| keys.len() >= limit)
        else {
            return;
        };
        let expiries = keys.iter().map(|(key, first)| (first.expires_at_ms, *key));
        let (at_ms, key) = expiries.min().expect("a full scope has keys");
        keys.remove(&key);
        self.by_expiry.remove(&(at_ms, scope, key));
    }

    /// Stores a key that has no first use.
    pub(crate) fn store(&mut self, key: IdempotencyKey, affected: Affected, now_ms: u64) {
        let first = FirstUse {
            request: key.request,
            affected,
            expires_at_ms: now_ms.saturating_add(IDEMPOTENCY_WINDOW_MS),
        };
        self.make_room(key.scope);
        self.insert(key.scope, key.key, first);
    }

    pub(crate) fn drop_expired(&mut self, now_ms: u64) {
        for _ in 0..DROPPED_MAX {
            let expired = self.by_expiry.first().filter(|(at_ms, ..)| *at_ms < now_ms);
            let Some(&(_, scope, key)) = expired else {
                return;
            };
            self.by_expiry.pop_first();
            let keys = self.by_scope.get_mut(&scope).expect("a key has its scope");
            keys.remove(&key);
            if keys.is_empty() {
                self.by_scope.remove(&scope);
            }
        }
    }

    fn insert(&mut self, scope: Option<TenantId>, key: u128, first: FirstUse) {
        self.by_expiry.insert((first.expires_at_ms, scope, key));
        self.by_scope.entry(scope).or_default().insert(key, first);
    }
}

impl Coded for IdempotencyKeys {
    fn write(&self, writer: &mut Writer) {
        self.by_scope.write(writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut all = Self::default();
        for (scope, keys) in BTreeMap::<Option<TenantId>, BTreeMap<u128, FirstUse>>::read(reader)? {
            for (key, first) in keys {
                all.insert(scope, key, first);
            }
        }
        Ok(all)
    }
}

fields! { IdempotencyKey { scope, key, request } }
fields! { Affected { tenant, data_key } }
fields! { FirstUse { request, affected, expires_at_ms } }
