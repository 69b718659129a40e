//! Access keys: a public id and a secret that leaves this file only as signatures.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};

use ring::hmac;
use zeroize::Zeroizing;

use super::hash::sha256;
use super::refusal::Refusal;
use super::scope::Scope;

/// The longest id, in characters, as IAM has it.
const ID_MAX: usize = 128;

/// The key of one client: shown by its id alone, wiped from memory when dropped.
#[derive(Clone)]
pub struct AccessKey {
    id: String,
    secret: Zeroizing<String>,
    /// Tokens are compared by their hashes, so the time of a comparison reveals nothing about the token.
    session_token: Option<[u8; 32]>,
    /// Of the last valid signature. Clones share it.
    signing_key: Arc<Mutex<Option<SigningKey>>>,
}

/// What a client signs all requests of one day, region and service with. To derive it costs as much as the rest of
/// a check.
struct SigningKey {
    scope: Scope,
    key: Zeroizing<[u8; 32]>,
}

/// An access key id that no client could send.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid access key id {0:?}: expected 1 to 128 letters, digits and underscores")]
pub struct InvalidAccessKeyId(pub String);

impl AccessKey {
    /// A long-term key.
    pub fn new(id: &str, secret: Zeroizing<String>) -> Result<Self, InvalidAccessKeyId> {
        if !is_access_key_id(id) {
            return Err(InvalidAccessKeyId(id.to_owned()));
        }
        Ok(Self {
            id: id.to_owned(),
            secret,
            session_token: None,
            signing_key: Arc::default(),
        })
    }

    /// The key of a session: every request has to carry this token.
    #[must_use]
    pub fn of_session(mut self, token: Zeroizing<String>) -> Self {
        self.session_token = Some(sha256(&[token.as_bytes()]));
        self
    }

    /// The id that requests name the key by.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Whether a request with this token, or with none, may be signed with this key.
    pub(super) fn is_of_session(&self, token: Option<&str>) -> bool {
        self.session_token == token.map(|token| sha256(&[token.as_bytes()]))
    }

    /// Checks a signature, in a time that does not tell where it differs.
    pub(super) fn check(
        &self,
        scope: &Scope,
        string_to_sign: &[u8],
        signature: &[u8; 32],
    ) -> Result<(), Refusal> {
        let kept = self.kept_key(scope);
        let key = match &kept {
            Some(key) => key,
            None => &self.derive_key(scope),
        };
        hmac::verify(&keyed(&**key), string_to_sign, signature).map_err(|_| Refusal::Signature)?;
        // Only now: a client without the secret must not replace the one that is kept.
        if kept.is_none() {
            *self.last_key() = Some(SigningKey {
                scope: scope.clone(),
                key: key.clone(),
            });
        }
        Ok(())
    }

    fn kept_key(&self, scope: &Scope) -> Option<Zeroizing<[u8; 32]>> {
        let last = self.last_key();
        let same = last.as_ref().filter(|last| last.scope == *scope);
        same.map(|last| last.key.clone())
    }

    fn last_key(&self) -> MutexGuard<'_, Option<SigningKey>> {
        let last = self.signing_key.lock();
        // The cached key is replaced in one step, so it is valid after a panic.
        last.unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn derive_key(&self, scope: &Scope) -> Zeroizing<[u8; 32]> {
        derive_key(&self.secret, scope)
    }
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AccessKey").field(&self.id).finish()
    }
}

/// Whether a text can be the id of a key.
pub(super) fn is_access_key_id(text: &str) -> bool {
    let word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    (1..=ID_MAX).contains(&text.len()) && text.bytes().all(word)
}

pub(super) fn derive_key(secret: &str, scope: &Scope) -> Zeroizing<[u8; 32]> {
    let initial = Zeroizing::new([b"AWS4", secret.as_bytes()].concat());
    let mut key = Zeroizing::new(mac(&initial, scope.day.as_bytes()));
    for part in [scope.region.as_str(), &scope.service, "aws4_request"] {
        key = Zeroizing::new(mac(&*key, part.as_bytes()));
    }
    key
}

fn keyed(key: &[u8]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, key)
}

pub(super) fn mac(key: &[u8], text: &[u8]) -> [u8; 32] {
    let tag = hmac::sign(&keyed(key), text);
    tag.as_ref().try_into().expect("SHA-256 has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scope(day: &str, region: &str) -> Scope {
        Scope {
            day: day.into(),
            region: region.into(),
            service: "sqs".into(),
        }
    }

    #[test]
    fn the_key_of_the_last_valid_signature_is_kept() {
        let key = AccessKey::new("AKID", Zeroizing::new("secret".to_owned())).unwrap();
        let signed = |scope: &Scope| mac(&*key.derive_key(scope), b"text");
        let (today, tomorrow) = (scope("20260101", "here"), scope("20260102", "here"));
        let elsewhere = scope("20260101", "there");
        assert_eq!(key.check(&today, b"text", &signed(&today)), Ok(()));
        let refused = key.check(&tomorrow, b"text", &signed(&today));
        assert_eq!(refused, Err(Refusal::Signature));
        let refused = key.check(&elsewhere, b"text", &[0; 32]);
        assert_eq!(refused, Err(Refusal::Signature));
        assert_eq!(key.kept_key(&today), Some(key.derive_key(&today)));
        assert_eq!(key.check(&today, b"text", &signed(&today)), Ok(()));
        assert_eq!(key.check(&tomorrow, b"text", &signed(&tomorrow)), Ok(()));
        assert_eq!(key.kept_key(&today), None);
        let refused = key.check(&today, b"text", &signed(&tomorrow));
        assert_eq!(refused, Err(Refusal::Signature));
    }
}
