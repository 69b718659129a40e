//! The public keys of an issuer: a JSON Web Key Set (RFC 7517), reduced to what verifies signatures.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The most signing keys of an issuer, as in AWS.
pub const MAX_KEYS: usize = 100;

/// The longest normalised key set, in bytes.
pub const MAX_KEY_SET_BYTES: usize = 64 << 10;

/// RSA keys have 2,048 to 8,192 bits.
const MODULUS_BYTES: RangeInclusive<usize> = 256..=1024;

/// The signing keys of an issuer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct KeySet {
    keys: BTreeSet<Key>,
}

/// Why a document is not a usable key set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeySetError {
    /// It is not JSON.
    #[error("the key set is not valid JSON: {0}")]
    Json(String),
    /// It is another kind of document.
    #[error("the document is not a JSON Web Key Set: it has no array \"keys\"")]
    NotKeySet,
    /// It contains a secret.
    #[error("the key set contains a private or symmetric key; only public keys are accepted")]
    Secret,
    /// All its keys were skipped.
    #[error(
        "the key set has no supported signing key: RSA of 2048 to 8192 bits, P-256, P-384 or Ed25519"
    )]
    NoSigningKey,
    /// It exceeds a limit.
    #[error("the key set exceeds {MAX_KEYS} signing keys or {MAX_KEY_SET_BYTES} bytes")]
    TooLarge,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Key {
    #[serde(skip_serializing_if = "Option::is_none")]
    kid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    alg: Option<String>,
    #[serde(flatten)]
    material: Material,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kty", rename_all = "UPPERCASE")]
enum Material {
    Rsa { n: String, e: String },
    Ec { crv: String, x: String, y: String },
    Okp { crv: String, x: String },
}

impl KeySet {
    /// Parses a key set. As the RFC requires, keys of an unsupported type or for another use are skipped.
    pub fn parse(json: &[u8]) -> Result<Self, KeySetError> {
        let document: Value =
            serde_json::from_slice(json).map_err(|error| KeySetError::Json(error.to_string()))?;
        let keys = document["keys"].as_array().ok_or(KeySetError::NotKeySet)?;
        if keys
            .iter()
            .any(|key| key["d"].is_string() || key["k"].is_string())
        {
            return Err(KeySetError::Secret);
        }
        let set = Self {
            keys: keys.iter().filter_map(Key::parse).collect(),
        };
        if set.keys.is_empty() {
            return Err(KeySetError::NoSigningKey);
        }
        if set.keys.len() > MAX_KEYS || set.to_json().len() > MAX_KEY_SET_BYTES {
            return Err(KeySetError::TooLarge);
        }
        Ok(set)
    }

    /// The normalised document: the same keys always give the same text.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a key set consists of strings")
    }

    /// The ids of the keys, sorted; empty for a key without one.
    pub fn key_ids(&self) -> impl Iterator<Item = &str> {
        self.keys
            .iter()
            .map(|key| key.kid.as_deref().unwrap_or_default())
    }

    /// The keys that may have signed a token with this header.
    pub(crate) fn candidates(
        &self,
        id: Option<&str>,
        algorithm: Algorithm,
    ) -> impl Iterator<Item = DecodingKey> {
        self.keys
            .iter()
            .rev() // Keys without an id come last.
            .filter(move |key| id.is_none() || key.kid.is_none() || key.kid.as_deref() == id)
            .filter(move |key| key.algorithms().any(|own| own == algorithm))
            .filter_map(|key| match &key.material {
                Material::Rsa { n, e } => DecodingKey::from_rsa_components(n, e).ok(),
                Material::Ec { x, y, .. } => DecodingKey::from_ec_components(x, y).ok(),
                Material::Okp { x, .. } => DecodingKey::from_ed_components(x).ok(),
            })
    }
}

impl Key {
    fn parse(json: &Value) -> Option<Self> {
        let mut key = Self::deserialize(json).ok()?;
        match &mut key.material {
            Material::Rsa { n, e } => {
                *n = integer(n, MODULUS_BYTES)?;
                *e = integer(e, 1..=4)?;
            }
            Material::Ec { crv, x, y } => {
                let bytes = if crv == "P-384" { 48 } else { 32 };
                (*x, *y) = (coordinate(x, bytes)?, coordinate(y, bytes)?);
            }
            Material::Okp { x, .. } => *x = coordinate(x, 32)?,
        }
        let verifies = json["use"].as_str().is_none_or(|usage| usage == "sig")
            && json["key_ops"]
                .as_array()
                .is_none_or(|operations| operations.contains(&"verify".into()))
            && key.algorithms().next().is_some();
        verifies.then_some(key)
    }

    /// The algorithms of its type, or only the one that it names.
    fn algorithms(&self) -> impl Iterator<Item = Algorithm> {
        let of_type: &[Algorithm] = match &self.material {
            Material::Rsa { .. } => AlgorithmFamily::Rsa.algorithms(),
            Material::Ec { crv, .. } if crv == "P-256" => &[Algorithm::ES256],
            Material::Ec { crv, .. } if crv == "P-384" => &[Algorithm::ES384],
            Material::Okp { crv, .. } if crv == "Ed25519" => &[Algorithm::EdDSA],
            Material::Ec { .. } | Material::Okp { .. } => &[],
        };
        let named = self.alg.as_ref().map(|name| name.parse::<Algorithm>().ok());
        of_type
            .iter()
            .copied()
            .filter(move |algorithm| named.is_none_or(|named| named == Some(*algorithm)))
    }
}

/// Decodes a number without its leading zeros. Some issuers add those, or padding, against the RFC.
fn significant_bytes(encoded: &str) -> Option<Vec<u8>> {
    let bytes = URL_SAFE_NO_PAD.decode(encoded.trim_end_matches('=')).ok()?;
    Some(bytes[bytes.iter().position(|byte| *byte != 0)?..].to_vec())
}

fn integer(encoded: &str, length: RangeInclusive<usize>) -> Option<String> {
    let bytes = significant_bytes(encoded)?;
    length
        .contains(&bytes.len())
        .then(|| URL_SAFE_NO_PAD.encode(bytes))
}

fn coordinate(encoded: &str, length: usize) -> Option<String> {
    let bytes = significant_bytes(encoded)?;
    let zeros = vec![0; length.checked_sub(bytes.len())?];
    Some(URL_SAFE_NO_PAD.encode([zeros, bytes].concat()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn rsa(id: &str, modulus: &[u8]) -> Value {
        json!({ "kty": "RSA", "kid": id, "n": URL_SAFE_NO_PAD.encode(modulus), "e": "AQAB" })
    }

    fn with(name: &str, value: Value) -> Value {
        let mut key = rsa("a", &[255; 256]);
        key[name] = value;
        key
    }

    fn parse(keys: &[Value]) -> Result<KeySet, KeySetError> {
        KeySet::parse(json!({ "keys": keys }).to_string().as_bytes())
    }

    #[test]
    fn the_same_keys_give_the_same_text() {
        let plain = parse(&[rsa("a", &[255; 256]), rsa("b", &[254; 256])]).unwrap();
        let with_sign_byte = rsa("b", &[&[0][..], &[254; 256]].concat());
        let verbose = parse(&[with_sign_byte, json!(7), with("x5c", json!(["MII"]))]);
        assert_eq!(verbose.unwrap().to_json(), plain.to_json());
        assert_eq!(KeySet::parse(plain.to_json().as_bytes()), Ok(plain));
    }

    #[test]
    fn unusable_sets_are_rejected() {
        for key in [
            rsa("short", &[255; 128]),
            with("use", json!("enc")),
            with("key_ops", json!(["encrypt"])),
            with("alg", json!("HS256")),
            with("alg", json!("RSA-OAEP")),
        ] {
            assert_eq!(parse(&[key]), Err(KeySetError::NoSigningKey));
        }
        assert_eq!(parse(&[with("d", json!("AQAB"))]), Err(KeySetError::Secret));
        let many = (0..=MAX_KEYS).map(|id| rsa(&id.to_string(), &[255; 256]));
        assert_eq!(parse(&many.collect::<Vec<_>>()), Err(KeySetError::TooLarge));
        assert_eq!(KeySet::parse(b"[]"), Err(KeySetError::NotKeySet));
    }

    #[test]
    fn a_key_serves_only_its_id_and_algorithm() {
        let set = parse(&[with("alg", json!("RS256"))]).unwrap();
        for (id, algorithm, count) in [
            (Some("a"), Algorithm::RS256, 1),
            (None, Algorithm::RS256, 1),
            (Some("b"), Algorithm::RS256, 0),
            (Some("a"), Algorithm::PS256, 0),
            (Some("a"), Algorithm::HS256, 0),
        ] {
            assert_eq!(
                set.candidates(id, algorithm).count(),
                count,
                "{id:?} {algorithm:?}"
            );
        }
    }
}
