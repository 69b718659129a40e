//! The format of an encrypted body, and the data key that produces it.
//!
//! | what | form, big-endian |
//! |---|---|
//! | version | `u8` = 0xE1, which no plaintext body begins with |
//! | tenant | `u64` |
//! | id of the data key | `u64` |
//! | hour since the epoch | `u32` |
//! | nonce | 12 random bytes |
//! | the plaintext body under AES-256-GCM, with all of the above as associated data | its length and 16 bytes |
//!
//! Random nonces are safe for 2^32 messages per key, so each hour has a key of its own: the HMAC-SHA-256 of the hour
//! under the data key.

use std::sync::Arc;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

/// The size of a data key.
pub const DATA_KEY_BYTES: usize = 32;

const VERSION: u8 = 0xE1;
const HEADER_BYTES: usize = 1 + 8 + 8 + 4 + NONCE_LEN;
const TAG_BYTES: usize = 16;
const HOUR_MS: u64 = 3_600_000;

/// The hours whose key schedules are kept: the present one, and those of a few backlogs.
const HOURS_CACHED: usize = 8;

/// Separate the uses of a data key. Neither is a prefix of the other.
const BODY_LABEL: &[u8] = b"hikyaku body 1";
const HASH_LABEL: &[u8] = b"hikyaku deduplication id 1";

/// The key of one hour.
type HourKey = (u32, Arc<LessSafeKey>);

/// An unwrapped data key.
pub struct DataKey {
    tenant: TenantId,
    id: u64,
    secret: hmac::Key,
    hours: Mutex<[Option<HourKey>; HOURS_CACHED]>,
}

/// The unencrypted start of a ciphertext.
#[derive(Clone, Copy)]
pub struct Header {
    pub tenant: TenantId,
    pub key: u64,
    hour: u32,
    nonce: [u8; NONCE_LEN],
}

/// Whether a stored message, publication or webhook request is encrypted.
pub fn is_ciphertext(body: &[u8]) -> bool {
    body.first() == Some(&VERSION)
}

impl Header {
    /// `None` if the body is no ciphertext.
    pub fn of(body: &[u8]) -> Option<Self> {
        let (tenant, rest) = body.strip_prefix(&[VERSION])?.split_first_chunk()?;
        let (key, rest) = rest.split_first_chunk()?;
        let (hour, rest) = rest.split_first_chunk()?;
        Some(Self {
            tenant: TenantId::from_number(u64::from_be_bytes(*tenant))?,
            key: u64::from_be_bytes(*key),
            hour: u32::from_be_bytes(*hour),
            nonce: *rest.first_chunk()?,
        })
    }
}

impl DataKey {
    pub fn new(tenant: TenantId, id: u64, secret: &[u8]) -> Self {
        Self {
            tenant,
            id,
            secret: hmac::Key::new(hmac::HMAC_SHA256, secret),
            hours: Mutex::default(),
        }
    }

    /// Appends the ciphertext to `body`. The nonce must be random.
    pub fn seal(
        &self,
        mut body: Vec<u8>,
        plaintext: &[u8],
        wall_ms: u64,
        nonce: [u8; NONCE_LEN],
    ) -> Vec<u8> {
        let hour = (wall_ms / HOUR_MS) as u32;
        let start = body.len();
        body.reserve_exact(HEADER_BYTES + plaintext.len() + TAG_BYTES);
        body.push(VERSION);
        body.extend_from_slice(&self.tenant.number().to_be_bytes());
        body.extend_from_slice(&self.id.to_be_bytes());
        body.extend_from_slice(&hour.to_be_bytes());
        body.extend_from_slice(&nonce);
        body.extend_from_slice(plaintext);
        let (header, text) = body[start..].split_at_mut(HEADER_BYTES);
        let (key, nonce) = (self.of_hour(hour), Nonce::assume_unique_for_key(nonce));
        let tag = key.seal_in_place_separate_tag(nonce, Aad::from(&*header), text);
        body.extend_from_slice(tag.expect("a body is far below AES-GCM's limit").as_ref());
        body
    }

    /// Decrypts a body; `None` if it was altered, or is of another key.
    pub fn open(&self, header: Header, body: &[u8]) -> Option<Vec<u8>> {
        let (associated, text) = body.split_at_checked(HEADER_BYTES)?;
        let (key, nonce) = (
            self.of_hour(header.hour),
            Nonce::assume_unique_for_key(header.nonce),
        );
        let mut text = text.to_vec();
        let length = key
            .open_in_place(nonce, Aad::from(associated), &mut text)
            .ok()?
            .len();
        text.truncate(length);
        Some(text)
    }

    /// A keyed hash of a deduplication id, in 32 hexadecimal digits.
    pub fn hash(&self, id: &str) -> String {
        let digest = self.derive(HASH_LABEL, id.as_bytes());
        let half = digest
            .as_ref()
            .first_chunk()
            .expect("a digest has 32 bytes");
        format!("{:032x}", u128::from_be_bytes(*half))
    }

    fn of_hour(&self, hour: u32) -> Arc<LessSafeKey> {
        let mut hours = self.hours.lock();
        let slot = &mut hours[hour as usize % HOURS_CACHED];
        if let Some((_, key)) = slot.as_ref().filter(|(cached, _)| *cached == hour) {
            return Arc::clone(key);
        }
        let secret = self.derive(BODY_LABEL, &hour.to_be_bytes());
        let key = UnboundKey::new(&AES_256_GCM, secret.as_ref()).expect("a digest has 32 bytes");
        Arc::clone(&slot.insert((hour, Arc::new(LessSafeKey::new(key)))).1)
    }

    fn derive(&self, label: &[u8], input: &[u8]) -> hmac::Tag {
        let mut context = hmac::Context::with_key(&self.secret);
        context.update(label);
        context.update(input);
        context.sign()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, proptest};

    use super::*;

    fn key(byte: u8) -> DataKey {
        DataKey::new(
            TenantId::from_number(5).unwrap(),
            7,
            &[byte; DATA_KEY_BYTES],
        )
    }

    fn open(key: &DataKey, body: &[u8]) -> Option<Vec<u8>> {
        key.open(Header::of(body)?, body)
    }

    proptest! {
        #[test]
        fn only_its_own_key_opens_a_body(text in any::<Vec<u8>>(), wall_ms in any::<u64>()) {
            let body = key(1).seal(Vec::new(), &text, wall_ms, [3; NONCE_LEN]);
            assert_eq!(open(&key(1), &body), Some(text));
            assert_eq!(open(&key(2), &body), None);
        }
    }

    #[test]
    fn an_altered_or_truncated_body_does_not_open() {
        let (key, body) = (key(1), key(1).seal(Vec::new(), b"text", 0, [3; NONCE_LEN]));
        for at in 0..body.len() {
            let mut altered = body.clone();
            altered[at] ^= 1;
            assert_eq!(
                (open(&key, &altered), open(&key, &body[..at])),
                (None, None),
                "{at}"
            );
        }
        assert!(open(&key, &body).is_some());
    }

    #[test]
    fn hours_that_share_a_cache_slot_keep_their_own_keys() {
        let writer = key(1);
        for hour in [1, 1 + HOURS_CACHED as u64, 1] {
            let body = writer.seal(Vec::new(), b"text", hour * HOUR_MS, [3; NONCE_LEN]);
            assert_eq!(open(&key(1), &body).unwrap(), b"text");
        }
    }

    #[test]
    fn the_bytes_of_version_0_9_0_stay() {
        let body = key(1).seal(Vec::new(), b"text", 2 * HOUR_MS, [3; NONCE_LEN]);
        let hex: Vec<String> = body.iter().map(|it| format!("{it:02x}")).collect();
        let header = "e10000000000000005000000000000000700000002030303030303030303030303";
        assert_eq!(
            hex.concat(),
            format!("{header}351cc1347fa04b68637ceeceb51b1dcea2f9c700")
        );
        assert_eq!(key(1).hash("id"), "0388e143130a320502efe212482bf558");
    }
}
