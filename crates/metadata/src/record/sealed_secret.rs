//! The secrets of access keys, and data keys, encrypted so that no checkpoint, log or backup reveals them.
//!
//! Verifying a signature needs the secret itself, so it is encrypted and not hashed: with AES-SIV
//! and a sealing key that the operator gives to every node and that is never part of the metadata.
//! The id and the owner of the access key are authenticated with it, so a secret that is copied to
//! another access key cannot be opened. An unencrypted number, derived from the sealing key, names
//! it: during a rotation two keys can open secrets and one of them seals.
//!
//! A secret must be sealed with a key that every node has. So all nodes first learn a new key, and
//! seal with it later, when they are told to.

use crate::coded::fields;
use crate::record::tenant_id::TenantId;
use aes_siv::KeyInit;
use aes_siv::siv::Aes256Siv;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};
use zeroize::Zeroizing;

/// Bytes of a sealing key: AES-256-SIV takes two 256-bit keys.
pub const SEALING_KEY_BYTES: usize = 64;

/// Separates this use of the key from all others.
const SECRET_LABEL: &[u8] = b"hikyaku access key secret 1";
const DATA_KEY_LABEL: &[u8] = b"hikyaku data key 1";
const SESSION_LABEL: &[u8] = b"hikyaku session 1";
const NUMBER_LABEL: &[u8] = b"hikyaku sealing key number 1";

/// A secret that only the holder of its sealing key can read.
#[derive(Clone, PartialEq, Eq)]
pub struct SealedSecret {
    /// The number of the key that sealed it.
    pub key: u32,
    /// The secret, encrypted and authenticated.
    pub bytes: Vec<u8>,
}

/// A key that seals secrets. Its bytes are never shown.
#[derive(Clone)]
pub struct SealingKey {
    number: u32,
    secret: Zeroizing<[u8; SEALING_KEY_BYTES]>,
}

/// The sealing keys of a cluster: one that seals, and during a rotation another that only opens.
/// Clones share the keys: a change in one is a change in all.
#[derive(Debug, Clone)]
pub struct SealingKeys(Arc<RwLock<Pair>>);

#[derive(Debug, Clone)]
struct Pair {
    current: SealingKey,
    previous: Option<SealingKey>,
    /// Whether `previous` is the new key of a rotation, which does not seal yet.
    is_switch_pending: bool,
}

/// Why a secret cannot be opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StaysSealed {
    /// It was sealed with a key that this node does not have.
    #[error("the secret is encrypted with sealing key {0:08x}, which this node does not have")]
    OtherKey(u32),
    /// It was changed, or belongs to another access key.
    #[error("the encrypted secret is corrupt or belongs to another access key")]
    Damaged,
}

impl fmt::Debug for SealedSecret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, .. } = self;
        write!(formatter, "SealedSecret(by {key:08x})")
    }
}

impl fmt::Debug for SealingKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "SealingKey({:08x})", self.number)
    }
}

impl SealingKey {
    /// Takes random bytes as a key.
    pub fn new(secret: Zeroizing<[u8; SEALING_KEY_BYTES]>) -> Self {
        let mut cipher = Aes256Siv::new((&*secret).into());
        let tag = cipher.encrypt([NUMBER_LABEL], b"");
        let tag = tag.expect("one header and no text are within AES-SIV's limits");
        let first = tag[..4].try_into().expect("a tag has sixteen bytes");
        Self {
            number: u32::from_be_bytes(first),
            secret,
        }
    }

    /// The number that names the key.
    pub fn number(&self) -> u32 {
        self.number
    }

    fn cipher(&self) -> Aes256Siv {
        Aes256Siv::new((&*self.secret).into())
    }
}

impl SealingKeys {
    /// Seals with `current`; opens with either.
    pub fn new(current: SealingKey, previous: Option<SealingKey>) -> Self {
        Self(Arc::new(RwLock::new(Pair {
            current,
            previous,
            is_switch_pending: false,
        })))
    }

    /// The number of the key that seals.
    pub fn current(&self) -> u32 {
        self.pair().current.number
    }

    /// The numbers of all keys, the one that seals first.
    pub fn numbers(&self) -> Vec<u32> {
        let pair = self.pair();
        let keys = std::iter::once(&pair.current).chain(&pair.previous);
        keys.map(SealingKey::number).collect()
    }

    /// Whether one of the keys has this number.
    pub fn has(&self, number: u32) -> bool {
        let pair = self.0.read().unwrap_or_else(PoisonError::into_inner);
        std::iter::once(&pair.current)
            .chain(&pair.previous)
            .any(|it| it.number == number)
    }

    /// A copy that seals with the key of this number, if that is one of them.
    pub fn sealing_with(&self, number: u32) -> Option<Self> {
        let Pair {
            current, previous, ..
        } = self.pair();
        let mut keys = std::iter::once(current).chain(previous);
        Some(Self::new(keys.find(|it| it.number == number)?, None))
    }

    /// Replaces the keys, and goes on sealing with the same one if it is among the new ones.
    pub fn learn(&self, others: &Self) {
        let mut pair = others.pair();
        let current = self.current();
        if let Some(previous) = pair.previous.take_if(|it| it.number == current) {
            pair.previous = Some(std::mem::replace(&mut pair.current, previous));
            pair.is_switch_pending = true;
        }
        self.put(pair);
    }

    /// Whether a new key was learned, and the old one still seals.
    pub fn is_switch_pending(&self) -> bool {
        self.pair().is_switch_pending
    }

    /// Replaces the keys, including the one that seals.
    pub fn replace(&self, others: &Self) {
        self.put(others.pair());
    }

    // The pair is replaced in one step, so it is valid even after a panic.
    fn pair(&self) -> Pair {
        let pair = self.0.read().unwrap_or_else(PoisonError::into_inner);
        pair.clone()
    }

    fn put(&self, pair: Pair) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = pair;
    }

    /// Seals the secret of a tenant's access key.
    pub fn seal(&self, tenant: TenantId, key: &str, secret: &str) -> SealedSecret {
        self.seal_as(SECRET_LABEL, tenant, key.as_bytes(), secret.as_bytes())
    }

    /// Wraps a tenant's data key.
    pub fn wrap_data_key(&self, tenant: TenantId, id: u64, key: &[u8]) -> SealedSecret {
        self.seal_as(DATA_KEY_LABEL, tenant, &id.to_be_bytes(), key)
    }

    /// Seals the state of a session, which includes its tenant, for the session's access key id.
    pub fn seal_session(&self, key: &str, state: &[u8]) -> SealedSecret {
        self.seal_as(SESSION_LABEL, TenantId::NONE, key.as_bytes(), state)
    }

    fn seal_as(&self, label: &[u8], tenant: TenantId, id: &[u8], secret: &[u8]) -> SealedSecret {
        let tenant = tenant.number().to_be_bytes();
        let current = self.pair().current;
        let sealed = current.cipher().encrypt([label, &tenant, id], secret);
        SealedSecret {
            key: current.number,
            bytes: sealed.expect("three headers and a line are within AES-SIV's limits"),
        }
    }

    /// Opens the secret of a tenant's access key.
    ///
    /// # Errors
    /// When it was sealed with an unknown key, or is not the secret of this access key.
    pub fn open(
        &self,
        tenant: TenantId,
        key: &str,
        sealed: &SealedSecret,
    ) -> Result<Zeroizing<String>, StaysSealed> {
        let secret = self.open_as(SECRET_LABEL, tenant, key.as_bytes(), sealed)?;
        let secret = str::from_utf8(&secret).map_err(|_| StaysSealed::Damaged)?;
        Ok(Zeroizing::new(secret.to_owned()))
    }

    /// Unwraps a tenant's data key.
    ///
    /// # Errors
    /// When it was wrapped with an unknown key, or is not this data key.
    pub fn unwrap_data_key(
        &self,
        tenant: TenantId,
        id: u64,
        wrapped: &SealedSecret,
    ) -> Result<Zeroizing<Vec<u8>>, StaysSealed> {
        self.open_as(DATA_KEY_LABEL, tenant, &id.to_be_bytes(), wrapped)
    }

    /// Opens the state of a session.
    ///
    /// # Errors
    /// When it was sealed with an unknown key, or is not the session of this access key id.
    pub fn open_session(
        &self,
        key: &str,
        sealed: &SealedSecret,
    ) -> Result<Zeroizing<Vec<u8>>, StaysSealed> {
        self.open_as(SESSION_LABEL, TenantId::NONE, key.as_bytes(), sealed)
    }

    fn open_as(
        &self,
        label: &[u8],
        tenant: TenantId,
        id: &[u8],
        sealed: &SealedSecret,
    ) -> Result<Zeroizing<Vec<u8>>, StaysSealed> {
        let pair = self.pair();
        let mut keys = std::iter::once(&pair.current).chain(&pair.previous);
        let opener = keys.find(|it| it.number == sealed.key);
        let opener = opener.ok_or(StaysSealed::OtherKey(sealed.key))?;
        let tenant = tenant.number().to_be_bytes();
        let secret = opener.cipher().decrypt([label, &tenant, id], &sealed.bytes);
        secret.map(Zeroizing::new).map_err(|_| StaysSealed::Damaged)
    }
}

fields! { SealedSecret { key, bytes } }

#[cfg(test)]
mod tests {
    use super::{SEALING_KEY_BYTES, SealedSecret, SealingKey, SealingKeys, StaysSealed};
    use crate::record::tenant_id::TenantId;
    use zeroize::Zeroizing;

    const SECRET: &str = "cGxhbnRlZC1zZWNyZXQtb2YtdGhlLXRlc3Rz";

    fn key(byte: u8) -> SealingKey {
        SealingKey::new(Zeroizing::new([byte; SEALING_KEY_BYTES]))
    }

    fn seal(keys: &SealingKeys) -> SealedSecret {
        keys.seal(TenantId::DEFAULT, "KEY", SECRET)
    }

    #[test]
    fn a_secret_opens_for_its_own_key_alone() {
        let keys = SealingKeys::new(key(1), None);
        let sealed = seal(&keys);
        let opened = keys.open(TenantId::DEFAULT, "KEY", &sealed).unwrap();
        assert_eq!(*opened, SECRET);
        let other = TenantId::parse("000000000001").unwrap();
        for (tenant, id) in [(other, "KEY"), (TenantId::DEFAULT, "OTHER")] {
            assert_eq!(keys.open(tenant, id, &sealed), Err(StaysSealed::Damaged));
        }
        let mut bent = sealed;
        bent.bytes[20] ^= 1;
        let opened = keys.open(TenantId::DEFAULT, "KEY", &bent);
        assert_eq!(opened, Err(StaysSealed::Damaged));
    }

    #[test]
    fn during_a_rotation_two_keys_open_and_the_first_seals() {
        let old = SealingKeys::new(key(1), None);
        let both = SealingKeys::new(key(2), Some(key(1)));
        let new = SealingKeys::new(key(2), None);
        let (before, after) = (seal(&old), seal(&both));
        assert_ne!(before.key, after.key);
        for (keys, sealed, opens) in [
            (&both, &before, true),
            (&both, &after, true),
            (&new, &after, true),
            (&new, &before, false),
            (&old, &after, false),
        ] {
            let opened = keys.open(TenantId::DEFAULT, "KEY", sealed);
            assert_eq!(opened.is_ok(), opens, "{sealed:?}");
        }
    }

    #[test]
    fn a_key_is_learned_first_and_seals_when_it_is_told_to() {
        // Every node has the old key. The file gets a new one above it, which reaches the nodes one
        // after the other.
        let nodes = [(); 3].map(|()| SealingKeys::new(key(1), None));
        let file = SealingKeys::new(key(2), Some(key(1)));
        let all_open = |sealed: &SealedSecret| {
            let opened = |keys: &SealingKeys| keys.open(TenantId::DEFAULT, "KEY", sealed);
            nodes.iter().all(|keys| opened(keys).is_ok())
        };
        for node in &nodes {
            node.learn(&file);
            assert!(nodes.iter().all(|keys| all_open(&seal(keys))));
        }
        for node in &nodes {
            node.replace(&file);
            assert_eq!(node.numbers(), file.numbers());
            assert!(nodes.iter().all(|keys| all_open(&seal(keys))));
        }
        nodes[0].learn(&SealingKeys::new(key(3), None));
        assert_eq!(nodes[0].numbers(), [key(3).number()], "the file is right");
    }

    #[test]
    fn neither_keys_nor_secrets_are_shown() {
        let keys = SealingKeys::new(key(171), Some(key(172)));
        let sealed = seal(&keys);
        let shown = format!("{keys:?} {sealed:?}");
        assert!(!shown.contains("171") && !shown.contains("172"), "{shown}");
        assert!(shown.contains(&format!("{:08x}", keys.current())));
        let bytes = SECRET.as_bytes();
        let window = sealed.bytes.windows(8);
        assert!(
            window
                .clone()
                .all(|it| !bytes.windows(8).any(|part| part == it))
        );
    }
}
