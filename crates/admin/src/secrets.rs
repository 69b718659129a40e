//! Generates the ids and secrets of access keys and tokens.

use std::fmt::Write as _;

use base64::display::Base64Display;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hikyaku_cluster::Entropy;
use hikyaku_metadata::TenantId;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// Random bytes in a secret: 240 bits in 40 characters, the length of AWS's secrets.
const SECRET_BYTES: usize = 30;

/// The prefix of access key ids, and the number of characters after it.
const KEY_PREFIX: &str = "HIKY";
const KEY_CHARACTERS: usize = 16;

/// The characters of access key ids: 32, so that each has five bits.
const KEY_ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// Whether an access key id has the form that the cluster gives to stored keys.
#[must_use]
pub fn is_stored_key_id(id: &str) -> bool {
    id.strip_prefix(KEY_PREFIX)
        .is_some_and(|rest| rest.len() == KEY_CHARACTERS)
}

pub(crate) fn generate_key_id(entropy: &dyn Entropy) -> String {
    let mut random = [0; KEY_CHARACTERS];
    entropy.fill(&mut random);
    key_id(&random)
}

/// The id for an idempotency key. A repeated request collides with the key that the first one created.
pub(crate) fn derive_key_id(tenant: TenantId, idempotency_key: &str) -> String {
    key_id(&Sha256::digest(format!("{tenant}{idempotency_key}"))[..KEY_CHARACTERS])
}

fn key_id(bytes: &[u8]) -> String {
    let characters = bytes
        .iter()
        .map(|byte| KEY_ALPHABET[usize::from(byte % 32)]);
    KEY_PREFIX
        .chars()
        .chain(characters.map(char::from))
        .collect()
}

pub(crate) fn generate_secret(entropy: &dyn Entropy) -> Zeroizing<String> {
    let mut random = Zeroizing::new([0; SECRET_BYTES]);
    entropy.fill(&mut *random);
    let mut secret = Zeroizing::new(String::with_capacity(SECRET_BYTES / 3 * 4));
    let text = Base64Display::new(&*random, &URL_SAFE_NO_PAD);
    write!(secret, "{text}").expect("a String takes every character");
    secret
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn random_ids_and_secrets_are_unique_and_as_long_as_those_of_aws() {
        let mut seen = BTreeSet::new();
        for _ in 0..100 {
            let tenant = TenantId::from_random(seeded::fill_bytes.draw_nonzero_u64());
            assert!(!tenant.to_string().starts_with('0'), "{tenant}");
            for key in [
                generate_key_id(&seeded::fill_bytes),
                derive_key_id(tenant, "same"),
            ] {
                assert_eq!(key.len(), 20);
                assert!(is_stored_key_id(&key) && !is_stored_key_id(&key[1..]));
                assert!(
                    key.bytes().all(|byte| byte.is_ascii_alphanumeric()),
                    "{key}"
                );
                assert!(seen.insert(key));
            }
            let secret = generate_secret(&seeded::fill_bytes);
            assert_eq!(secret.len(), 40);
            assert!(seen.insert(secret.to_string()));
        }
    }
}
