//! Signs JSON Web Tokens, without the library that verifies them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

/// The subject of [`claims`].
pub const SUBJECT: &str = "system:serviceaccount:shop:orders";

/// An Ed25519 key, which its number determines. The number is also its key id.
#[derive(Clone, Copy, Debug)]
pub struct SigningKey(pub u8);

impl SigningKey {
    /// A token with these claims.
    pub fn sign(self, claims: &Value) -> String {
        self.sign_as(&self.0.to_string(), claims)
    }

    /// A token that names any key id.
    pub fn sign_as(self, key_id: &str, claims: &Value) -> String {
        encode_token("EdDSA", key_id, claims, |signed| self.pair().sign(signed))
    }

    /// The bytes of the public key.
    pub fn public_key(self) -> Vec<u8> {
        self.pair().public_key().as_ref().to_vec()
    }

    fn pair(self) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[self.0; 32]).expect("a seed has 32 bytes")
    }
}

/// The JWKS that publishes these keys.
pub fn key_set(keys: &[SigningKey]) -> String {
    let keys = keys.iter().map(|key| {
        let x = URL_SAFE_NO_PAD.encode(key.public_key());
        json!({ "kid": key.0.to_string(), "kty": "OKP", "crv": "Ed25519", "x": x })
    });
    json!({ "keys": Value::from_iter(keys) }).to_string()
}

/// The claims of a service account's token, which is valid for an hour.
pub fn claims(issuer: &str, issued_at_s: u64) -> Value {
    json!({
        "iss": issuer,
        "sub": SUBJECT,
        "aud": ["hikyaku"],
        "iat": issued_at_s,
        "nbf": issued_at_s,
        "exp": issued_at_s + 3_600,
    })
}

/// A token with any algorithm and signature.
pub fn encode_token<S: AsRef<[u8]>>(
    algorithm: &str,
    key_id: &str,
    claims: &Value,
    sign: impl FnOnce(&[u8]) -> S,
) -> String {
    let header = json!({ "alg": algorithm, "kid": key_id });
    let signed = [&header, claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = URL_SAFE_NO_PAD.encode(sign(signed.as_bytes()));
    format!("{signed}.{signature}")
}
