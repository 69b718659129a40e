//! Web identity tokens, session tokens and key sets.
//!
//! Mutations rarely survive a signature or an encryption. So each kind of token has a second target, which signs or
//! encrypts its input.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hikyaku_identity::{KeySet, MAX_KEY_SET_BYTES, Rejection, Session, Token};
use hikyaku_metadata::{SealingKey, SealingKeys};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

const NOW_S: u64 = 1_000;
const AUDIENCE: &str = "hikyaku";
const ACCESS_KEY_ID: &str = "ASIA0123456789ABCDEF";

/// A header, a line break and claims.
const DOCUMENTS: [&str; 2] = [
    concat!(
        r#"{"alg":"EdDSA","kid":"ed"}"#,
        "\n",
        r#"{"iss":"i","sub":"a:b","aud":"hikyaku","exp":1001}"#
    ),
    concat!(
        r#"{"alg":"EdDSA","typ":"JWT"}"#,
        "\n",
        r#"{"iss":"i","sub":"é","aud":["x","hikyaku"],"exp":2e3,"nbf":1060,"iat":0.5,"pod":{"a":[]}}"#
    ),
];

#[rustfmt::skip] // a table
const WORDS: &[&str] = &[
    "\"alg\":\"RS256\",", "\"crit\":[],", "\"kid\":", "\"aud\":", "\"exp\":", "\"nbf\":", "\"use\":\"enc\",", "\"d\":\"\",",
    "none", "HS256", "PS512", "ES256", "ES384", "P-384", "null", "1e308", "-1", "\\n", "\\u0000", "\"\"", "{}", "[]", "[",
    "]", ",", ".", "=", "AAAA", "\n", "\u{feff}", "é",
];

/// Nested JSON objects take a tree node each.
const MEMORY: Bound = Bound {
    fixed: 64 << 10,
    per_byte: 256,
};

pub const TOKENS: Target = Target {
    name: "identity_tokens",
    seeds: || signed_tokens().map(String::into_bytes).into(),
    words: WORDS,
    memory: MEMORY,
    judge: || {
        let (keys, signed) = (key_set(), signed_tokens());
        Box::new(move |input| {
            let text = String::from_utf8_lossy(input);
            if let Err(rejection) = verify(&text, &keys) {
                return Seen::refused(&rejection.to_string());
            }
            let trimmed = text.trim_start_matches('\u{feff}').trim();
            assert!(
                signed.iter().any(|token| token == trimmed),
                "no altered token is accepted"
            );
            Seen::accepted(trimmed.len())
        })
    },
};

pub const CLAIMS: Target = Target {
    name: "identity_claims",
    seeds: || DOCUMENTS.map(Vec::from).into(),
    words: WORDS,
    memory: MEMORY,
    judge: || {
        let (keys, pair) = (key_set(), key_pair());
        Box::new(move |input| match verify(&sign(&pair, input), &keys) {
            Ok(subject) => {
                // Unknown members are skipped, even where they exceed what a `Value` can hold.
                if let [Ok(header), Ok(claims)] = split(input).map(serde_json::from_slice::<Value>)
                {
                    check_accepted(&header, &claims, &subject);
                }
                Seen::accepted((magnitude(subject.len()), magnitude(input.len())))
            }
            Err(rejection) => {
                assert!(
                    !rejection.to_string().contains(char::is_control),
                    "a reason is safe to print"
                );
                Seen::refused(rejection.reason())
            }
        })
    },
};

pub const KEY_SETS: Target = Target {
    name: "identity_key_sets",
    seeds: || vec![key_set_json().into_bytes()],
    words: WORDS,
    memory: MEMORY,
    judge: || {
        let forged = ["RS256", "ES256", "ES384"].map(|algorithm| {
            sign(
                &key_pair(),
                DOCUMENTS[1].replace("EdDSA", algorithm).as_bytes(),
            )
        });
        Box::new(move |input| match KeySet::parse(input) {
            Ok(keys) => {
                let json = keys.to_json();
                assert!(json.len() <= MAX_KEY_SET_BYTES);
                assert_eq!(KeySet::parse(json.as_bytes()).as_ref(), Ok(&keys));
                assert!(forged.iter().all(|token| verify(token, &keys).is_err()));
                Seen::accepted((keys.key_ids().count(), magnitude(json.len())))
            }
            Err(error) => Seen::refused(&error.to_string()),
        })
    },
};

pub const SESSION_TOKENS: Target = Target {
    name: "identity_session_tokens",
    seeds: || vec![seal(&sealing_keys(), &session_state()).into_bytes()],
    words: WORDS,
    memory: MEMORY,
    judge: || {
        let keys = sealing_keys();
        let issued = seal(&keys, &session_state());
        Box::new(move |input| {
            let seen = open(&String::from_utf8_lossy(input), &keys);
            assert_eq!(seen.accepted, input == issued.as_bytes());
            seen
        })
    },
};

pub const SESSION_STATES: Target = Target {
    name: "identity_session_states",
    seeds: || vec![session_state()],
    words: WORDS,
    memory: MEMORY,
    judge: || {
        let keys = sealing_keys();
        Box::new(move |input| open(&seal(&keys, input), &keys))
    },
};

/// Returns the subject.
fn verify(text: &str, keys: &KeySet) -> Result<String, Rejection> {
    let token = Token::parse(text)?;
    token.verify(keys, &[AUDIENCE.to_owned()], NOW_S * 1_000)?;
    Ok(token.subject().to_owned())
}

fn check_accepted(header: &Value, claims: &Value, subject: &str) {
    assert!(header["alg"] == "EdDSA" && header["crit"].is_null());
    assert!(claims["sub"] == subject && !subject.contains(char::is_control));
    let mut audiences = claims["aud"].as_array().into_iter().flatten();
    assert!(claims["aud"] == AUDIENCE || audiences.any(|audience| *audience == AUDIENCE));
    assert!(claims["exp"].as_f64() > Some(NOW_S as f64));
    assert!(claims["nbf"].as_f64() < Some(NOW_S as f64 + 61.0));
}

fn key_pair() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[1; 32]).expect("a seed has 32 bytes")
}

/// Only the first key has a private key.
fn key_set_json() -> String {
    let x = URL_SAFE_NO_PAD.encode(key_pair().public_key());
    let keys = [
        json!({ "kid": "ed", "kty": "OKP", "crv": "Ed25519", "x": x, "use": "sig" }),
        json!({ "kid": "ec", "kty": "EC", "crv": "P-256", "x": x, "y": x, "key_ops": ["verify"] }),
        json!({ "kty": "RSA", "alg": "RS256", "n": URL_SAFE_NO_PAD.encode([0xc5_u8; 256]), "e": "AQAB" }),
    ];
    json!({ "keys": keys }).to_string()
}

fn key_set() -> KeySet {
    KeySet::parse(key_set_json().as_bytes()).expect("the keys are well-formed")
}

fn split(document: &[u8]) -> [&[u8]; 2] {
    let mut lines = document.splitn(2, |byte| *byte == b'\n');
    std::array::from_fn(|_| lines.next().unwrap_or_default())
}

fn sign(pair: &Ed25519KeyPair, document: &[u8]) -> String {
    let signed = split(document)
        .map(|part| URL_SAFE_NO_PAD.encode(part))
        .join(".");
    format!(
        "{signed}.{}",
        URL_SAFE_NO_PAD.encode(pair.sign(signed.as_bytes()))
    )
}

fn signed_tokens() -> [String; 2] {
    DOCUMENTS.map(|document| sign(&key_pair(), document.as_bytes()))
}

fn sealing_keys() -> SealingKeys {
    SealingKeys::new(SealingKey::new([7_u8; 64].into()), None)
}

/// Three ids, the generation, two times, the tenant and four texts.
fn session_state() -> Vec<u8> {
    let mut state = vec![1_u8; 48];
    state.extend(
        [1, NOW_S, NOW_S + 900, 111_111_111_111]
            .map(u64::to_be_bytes)
            .concat(),
    );
    state.extend(b"orders\npod-1\nsecret\nsystem:serviceaccount:shop:orders");
    state
}

fn seal(keys: &SealingKeys, state: &[u8]) -> String {
    let sealed = keys.seal_session(ACCESS_KEY_ID, state);
    URL_SAFE_NO_PAD.encode([&sealed.key.to_be_bytes()[..], &sealed.bytes[..]].concat())
}

fn open(token: &str, keys: &SealingKeys) -> Seen {
    match Session::open(token, ACCESS_KEY_ID, keys) {
        Ok(session) => {
            assert_eq!(
                session.seal(keys, ACCESS_KEY_ID),
                token,
                "a session has one encoding"
            );
            Seen::accepted((
                magnitude(session.name.len()),
                magnitude(session.subject.len()),
            ))
        }
        Err(error) => Seen::refused(&error.to_string()),
    }
}
