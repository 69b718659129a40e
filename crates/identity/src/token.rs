//! A signed JSON Web Token (RFC 7519).
//!
//! Keys come only from the issuer's record: the header parameters `jwk`, `jku` and `x5u` are ignored.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::algorithm::Algorithm;
use crate::key_set::KeySet;
use crate::rejection::Rejection;

/// The longest token, as in AWS.
const TOKEN_BYTES_MAX: usize = 20_000;

/// Every request of a session carries the subject. That of a service account has up to 339 bytes.
const SUBJECT_BYTES_MAX: usize = 1024;

/// How far the issuer's clock may be ahead of ours.
const CLOCK_SKEW_MS: u64 = 60_000;

/// The most keys that are tried for a token without a key id. It bounds the cost of a forged token.
const CANDIDATES_MAX: usize = 4;

/// A well-formed token. Its claims are untrusted until [`Self::verify`] succeeds.
pub struct Token<'a> {
    signed: &'a str,
    signature: &'a str,
    algorithm: Algorithm,
    key_id: Option<String>,
    claims: Claims,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Claims {
    iss: String,
    sub: String,
    aud: Audiences,
    exp: f64,
    nbf: Option<f64>,
    iat: Option<f64>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Audiences {
    One(String),
    Many(Vec<String>),
}

impl<'a> Token<'a> {
    /// Parses a token. SDKs send a token file as it is, so white space around it and a byte order mark are ignored.
    pub fn parse(text: &'a str) -> Result<Self, Rejection> {
        let malformed = Rejection::MalformedToken;
        if text.len() > TOKEN_BYTES_MAX {
            return Err(malformed("it is longer than 20000 bytes"));
        }
        let text = text.trim_start_matches('\u{feff}').trim();
        let [header, claims, signature] = text.splitn(4, '.').collect::<Vec<_>>()[..] else {
            return Err(malformed("it is not a JSON Web Token of three parts"));
        };
        let header: Header = decode(header).ok_or(malformed("its header is invalid"))?;
        if header.crit.is_some() {
            return Err(malformed("its header has critical extensions"));
        }
        let algorithm =
            Algorithm::from_name(&header.alg).ok_or(Rejection::Algorithm(header.alg))?;
        let claims: Claims = decode(claims).ok_or(malformed(
            "its claims are invalid, or lack iss, sub, aud or exp",
        ))?;
        if !(1..=SUBJECT_BYTES_MAX).contains(&claims.sub.len())
            || claims.sub.contains(char::is_control)
        {
            return Err(malformed(
                "its subject is not 1 to 1024 bytes of printable text",
            ));
        }
        Ok(Self {
            signed: &text[..text.len() - signature.len() - 1],
            signature,
            algorithm,
            key_id: header.kid,
            claims,
        })
    }

    /// The claim `iss`.
    pub fn issuer(&self) -> &str {
        &self.claims.iss
    }

    /// The claim `sub`.
    pub fn subject(&self) -> &str {
        &self.claims.sub
    }

    /// The header parameter `kid`.
    pub fn key_id(&self) -> Option<&str> {
        self.key_id.as_deref()
    }

    /// The claim `aud`.
    pub fn audiences(&self) -> &[String] {
        match &self.claims.aud {
            Audiences::One(audience) => std::slice::from_ref(audience),
            Audiences::Many(audiences) => audiences,
        }
    }

    /// The claim `exp`, in ms since the epoch.
    pub fn expires_at_ms(&self) -> u64 {
        to_ms(self.claims.exp)
    }

    /// Checks the signature, and only then the audience and the times. Returns the audience that matched.
    pub fn verify(
        &self,
        keys: &KeySet,
        audiences: &[String],
        now_ms: u64,
    ) -> Result<&str, Rejection> {
        self.verify_signature(keys)?;
        let Some(audience) = self.audiences().iter().find(|own| audiences.contains(own)) else {
            return Err(Rejection::Audience {
                found: self.audiences().to_vec(),
                expected: audiences.to_vec(),
            });
        };
        if let Some(late_ms) = now_ms.checked_sub(self.expires_at_ms()) {
            return Err(Rejection::Expired(late_ms / 1000));
        }
        let valid_from_ms = self
            .claims
            .nbf
            .map_or(0, to_ms)
            .max(self.claims.iat.map_or(0, to_ms));
        let early_ms = valid_from_ms.saturating_sub(now_ms);
        if early_ms > CLOCK_SKEW_MS {
            return Err(Rejection::NotYetValid(early_ms / 1000));
        }
        Ok(audience)
    }

    fn verify_signature(&self, keys: &KeySet) -> Result<(), Rejection> {
        let id = self.key_id().unwrap_or_default();
        let mut candidates = keys
            .candidates(self.key_id(), self.algorithm)
            .take(CANDIDATES_MAX);
        let signature = URL_SAFE_NO_PAD.decode(self.signature).unwrap_or_default();
        if candidates.any(|key| key.verifies(self.algorithm, self.signed.as_bytes(), &signature)) {
            Ok(())
        } else if !id.is_empty() && keys.key_ids().any(|known| known == id) {
            Err(Rejection::Signature)
        } else {
            Err(Rejection::UnknownKey(id.to_owned()))
        }
    }
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    let json = URL_SAFE_NO_PAD.decode(part).ok()?;
    // Serde would also read a struct from an array.
    let is_object = json.trim_ascii_start().starts_with(b"{");
    serde_json::from_slice(&json).ok().filter(|_| is_object)
}

/// Times may have a fraction. The cast saturates.
fn to_ms(seconds: f64) -> u64 {
    (seconds * 1000.0) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_on_each_curve_is_verified() {
        use aws_lc_rs::signature::{self, EcdsaKeyPair, KeyPair};
        let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        for (name, curve, signer) in [
            (
                "ES256",
                "P-256",
                &signature::ECDSA_P256_SHA256_FIXED_SIGNING,
            ),
            (
                "ES384",
                "P-384",
                &signature::ECDSA_P384_SHA384_FIXED_SIGNING,
            ),
            (
                "ES512",
                "P-521",
                &signature::ECDSA_P521_SHA512_FIXED_SIGNING,
            ),
        ] {
            let pair = EcdsaKeyPair::generate(signer).unwrap();
            let point = &pair.public_key().as_ref()[1..];
            let (x, y) = point.split_at(point.len() / 2);
            let key = serde_json::json!({ "kty": "EC", "kid": "k", "crv": curve, "x": encode(x), "y": encode(y) });
            let keys = KeySet::parse(format!(r#"{{"keys":[{key}]}}"#).as_bytes()).unwrap();
            let header = encode(format!(r#"{{"alg":"{name}","kid":"k"}}"#).as_bytes());
            let [signed, forged] = ["me", "you"].map(|subject| {
                let claims = format!(r#"{{"iss":"i","sub":"{subject}","aud":"a","exp":9}}"#);
                format!("{header}.{}", encode(claims.as_bytes()))
            });
            let signature = pair
                .sign(&aws_lc_rs::rand::SystemRandom::new(), signed.as_bytes())
                .unwrap();
            let verify = |signed: &str| {
                let token = format!("{signed}.{}", encode(signature.as_ref()));
                Token::parse(&token)?
                    .verify(&keys, &["a".to_owned()], 0)
                    .map(drop)
            };
            assert_eq!(
                (verify(&signed), verify(&forged)),
                (Ok(()), Err(Rejection::Signature)),
                "{name}"
            );
        }
    }

    #[test]
    fn a_part_is_an_object_with_distinct_members() {
        for (json, is_valid) in [
            (r#" {"alg":"RS256"}"#, true),
            (r#"["RS256",null,null]"#, false),
            (r#"{"alg":"none","alg":"RS256"}"#, false),
        ] {
            assert_eq!(
                decode::<Header>(&URL_SAFE_NO_PAD.encode(json)).is_some(),
                is_valid,
                "{json}"
            );
        }
    }
}
