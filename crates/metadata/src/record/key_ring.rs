//! The data keys of a tenant, each wrapped by a key that is never part of the metadata.
//!
//! Invariants: a key stays in the ring until its tenant is deleted; `current` and `hashing` are set if the ring has keys,
//! and name two of them or the same one; `wrappers` never shrinks.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use hikyaku_queue::QueueId;

use crate::coded::{fields, variants};

/// The most data keys of one tenant: decades of weekly rotations. A process unwraps them all.
pub const DATA_KEYS_MAX: usize = 1_000;

/// The encryption state of one tenant.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyRing {
    /// The data keys by their random ids.
    pub keys: BTreeMap<u64, DataKeyRecord>,
    /// The key that encrypts new messages.
    pub current: Option<u64>,
    /// The key that hashes deduplication ids. A rotation keeps it, or duplicates would go undetected.
    pub hashing: Option<u64>,
    /// Every key that has ever wrapped one of the data keys. Logs and backups keep old wrappings, so an erasure has to
    /// destroy them all.
    pub wrappers: BTreeSet<Wrapper>,
    /// Until when the tenant may have stored plaintext, in ms since the epoch; `None` if it never did.
    pub plaintext_until_ms: Option<u64>,
    /// Only in the default tenant's ring: set if the whole cluster encrypts.
    pub activation: Option<Activation>,
}

/// When a cluster began to encrypt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Activation {
    /// The wall-clock time, in ms since the epoch.
    pub at_ms: u64,
    /// The id of the first queue that was created afterwards.
    pub first_queue: QueueId,
}

/// One data key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataKeyRecord {
    /// The key, encrypted.
    pub wrapped: WrappedKey,
    /// When it was last wrapped, in ms since the epoch. Rises with each wrapping.
    pub wrapped_at_ms: u64,
    /// Whether an operator has accepted its loss.
    pub is_abandoned: bool,
}

/// A data key that only its wrapper can decrypt.
#[derive(Clone, PartialEq, Eq)]
pub struct WrappedKey {
    /// The key that wrapped it.
    pub wrapper: Wrapper,
    /// The wrapper's output.
    pub bytes: Vec<u8>,
}

/// A key that wraps data keys.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wrapper {
    /// The sealing key with this number.
    Sealing(u32),
    /// The key with this name in the Transit API of Vault or OpenBao.
    Transit(String),
}

impl KeyRing {
    /// Whether it has no data keys.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Adds the keys of another ring of the same tenant that this one lacks. Keeps its current key, if it has one, and
    /// its activation.
    pub fn merge(&mut self, other: &Self) {
        for (id, key) in &other.keys {
            self.keys.entry(*id).or_insert_with(|| key.clone());
        }
        self.current = self.current.or(other.current);
        self.hashing = self.hashing.or(other.hashing);
        self.wrappers.extend(other.wrappers.iter().cloned());
        self.plaintext_until_ms = self.plaintext_until_ms.max(other.plaintext_until_ms);
    }

    /// For each key that both rings have, takes the other's wrapping if it is newer.
    pub fn take_newer_wrappings(&mut self, other: &Self) {
        for (id, key) in &mut self.keys {
            let Some(theirs) = other.keys.get(id) else {
                continue;
            };
            key.is_abandoned |= theirs.is_abandoned;
            if theirs.wrapped_at_ms > key.wrapped_at_ms {
                (key.wrapped, key.wrapped_at_ms) = (theirs.wrapped.clone(), theirs.wrapped_at_ms);
                self.wrappers.extend(other.wrappers.iter().cloned());
            }
        }
    }

    /// Drops the keys, and keeps what an erasure has to report.
    pub(crate) fn drop_keys(&mut self) {
        self.keys.clear();
        (self.current, self.hashing) = (None, None);
    }
}

impl Activation {
    /// Whether the cluster had no queue before, and so has never stored plaintext.
    pub fn is_from_start(self) -> bool {
        self.first_queue == QueueId(1)
    }
}

impl fmt::Debug for WrappedKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "WrappedKey(by {})", self.wrapper)
    }
}

impl fmt::Display for Wrapper {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sealing(number) => write!(formatter, "sealing key {number:08x}"),
            Self::Transit(name) => write!(formatter, "Transit key {name}"),
        }
    }
}

fields! { KeyRing { keys, current, hashing, wrappers, plaintext_until_ms, activation } }
fields! { Activation { at_ms, first_queue } }
fields! { DataKeyRecord { wrapped, wrapped_at_ms, is_abandoned } }
fields! { WrappedKey { wrapper, bytes } }

variants!(Wrapper, "wrapping key", {
    1 => Sealing(number),
    2 => Transit(name),
});
