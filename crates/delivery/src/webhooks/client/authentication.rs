//! Responses to Basic (RFC 7617) and Digest (RFC 7616) challenges.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::WWW_AUTHENTICATE;
use http::{HeaderMap, HeaderValue};
use md5::Md5;
use sha2::{Digest, Sha256};

use crate::webhooks::endpoint::{Credentials, Endpoint};

/// One challenge. The scheme and the names of parameters are in lower case.
struct Challenge {
    scheme: String,
    parameters: Vec<(String, String)>,
}

/// Each server nonce is used once.
const NONCE_COUNT: &str = "00000001";

/// The `Authorization` header for a 401, preferring Digest. `None` without credentials or a supported challenge.
pub(super) fn respond(endpoint: &Endpoint, headers: &HeaderMap) -> Option<HeaderValue> {
    let credentials = endpoint.credentials.as_ref()?;
    let values = headers.get_all(WWW_AUTHENTICATE).iter();
    let challenges: Vec<Challenge> = values
        .flat_map(|value| parse(&String::from_utf8_lossy(value.as_bytes())))
        .collect();
    let target = endpoint.target.to_string();
    let client_nonce = hex::encode(rand::random::<u128>().to_be_bytes());
    let mut digests = challenges.iter().filter(|it| it.scheme == "digest");
    let has_basic = challenges.iter().any(|it| it.scheme == "basic");
    let text = digests
        .find_map(|it| digest(it, credentials, &target, &client_nonce))
        .or_else(|| has_basic.then(|| basic(credentials)))?;
    let mut value = HeaderValue::from_bytes(text.as_bytes()).ok()?;
    value.set_sensitive(true);
    Some(value)
}

fn basic(credentials: &Credentials) -> String {
    let pair = [&credentials.user[..], &credentials.password[..]].join(&b':');
    format!("Basic {}", STANDARD.encode(pair))
}

/// `None` if the challenge is incomplete, or needs an unsupported algorithm or quality of protection.
fn digest(
    challenge: &Challenge,
    credentials: &Credentials,
    target: &str,
    client_nonce: &str,
) -> Option<String> {
    let (realm, nonce) = (challenge.get("realm")?, challenge.get("nonce")?);
    let algorithm = challenge.get("algorithm").unwrap_or("MD5");
    let (hash, is_session): (fn(&[u8]) -> String, bool) =
        match algorithm.to_ascii_lowercase().as_str() {
            "md5" => (hex_hash::<Md5>, false),
            "md5-sess" => (hex_hash::<Md5>, true),
            "sha-256" => (hex_hash::<Sha256>, false),
            "sha-256-sess" => (hex_hash::<Sha256>, true),
            _ => return None,
        };
    let (user, password) = (&credentials.user[..], &credentials.password[..]);
    let mut secret = hash(&[user, realm.as_bytes(), password].join(&b':'));
    if is_session {
        secret = hash(format!("{secret}:{nonce}:{client_nonce}").as_bytes());
    }
    let mut header = format!(
        "Digest username={}, realm={}, nonce={}, uri={}, algorithm={algorithm}",
        quote(&String::from_utf8_lossy(user)),
        quote(realm),
        quote(nonce),
        quote(target),
    );
    let nonces = match challenge.get("qop") {
        None => nonce.to_owned(),
        Some(offered) if offered.split(',').any(|it| it.trim() == "auth") => {
            header += &format!(", qop=auth, nc={NONCE_COUNT}, cnonce=\"{client_nonce}\"");
            format!("{nonce}:{NONCE_COUNT}:{client_nonce}:auth")
        }
        Some(_) => return None,
    };
    if let Some(opaque) = challenge.get("opaque") {
        header += &format!(", opaque={}", quote(opaque));
    }
    let request = hash(format!("POST:{target}").as_bytes());
    let response = hash(format!("{secret}:{nonces}:{request}").as_bytes());
    Some(format!("{header}, response=\"{response}\""))
}

fn hex_hash<D: Digest>(bytes: &[u8]) -> String {
    hex::encode(D::digest(bytes))
}

fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

impl Challenge {
    fn get(&self, name: &str) -> Option<&str> {
        let found = self.parameters.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }
}

/// Parses a `WWW-Authenticate` header, in which commas separate both challenges and their parameters.
fn parse(header: &str) -> Vec<Challenge> {
    let mut challenges = Vec::new();
    for item in split_unquoted(header) {
        let (words, value) = match item.split_once('=') {
            Some((words, value)) => (words, Some(value.trim())),
            None => (item.as_str(), None),
        };
        let mut words = words.split_whitespace().map(str::to_ascii_lowercase);
        let parameter = value.and_then(|value| Some((words.next_back()?, value.to_owned())));
        if let Some(scheme) = words.next() {
            let parameters = Vec::new();
            challenges.push(Challenge { scheme, parameters });
        }
        if let Some(challenge) = challenges.last_mut() {
            challenge.parameters.extend(parameter);
        }
    }
    challenges
}

/// Splits at commas outside of quoted strings, and removes the quoting.
fn split_unquoted(header: &str) -> Vec<String> {
    let (mut items, mut item) = (Vec::new(), String::new());
    let mut is_quoted = false;
    let mut characters = header.chars();
    while let Some(character) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted => item.extend(characters.next()),
            ',' if !is_quoted => items.push(std::mem::take(&mut item)),
            other => item.push(other),
        }
    }
    items.push(item);
    items
}

#[cfg(test)]
mod tests {
    use super::{Credentials, digest, parse};

    #[test]
    fn a_header_can_hold_several_challenges() {
        let challenges =
            parse(r#"Negotiate, Basic realm="a, \"b\"", DIGEST Realm = c,nonce="d==""#);
        let schemes: Vec<_> = challenges.iter().map(|it| it.scheme.as_str()).collect();
        assert_eq!(schemes, ["negotiate", "basic", "digest"]);
        assert_eq!(challenges[1].get("realm"), Some(r#"a, "b""#));
        assert_eq!(challenges[2].get("realm"), Some("c"));
        assert_eq!(challenges[2].get("nonce"), Some("d=="));
    }

    /// The expected values are from Python's `hashlib`.
    #[test]
    fn digests_follow_the_algorithm_and_the_quality_of_protection() {
        let credentials = Credentials {
            user: b"u".to_vec(),
            password: b"p".to_vec(),
        };
        for (parameters, expected) in [
            ("", Some("139814492151ee87186484f1284b391d")),
            (
                r#"qop="auth-int, auth""#,
                Some("a68bc6b86429ec9678a3914826fb265f"),
            ),
            (
                "qop=auth, algorithm=MD5-sess",
                Some("cc1660342f7bc8e4aabe895a2a95317c"),
            ),
            (
                "qop=auth, algorithm=SHA-256",
                Some("c708e9f6f76d774743358faead79fe125a1966bad78b91abe14118a293571a0c"),
            ),
            ("qop=auth-int", None),
            ("algorithm=SHA-1", None),
        ] {
            let challenges = parse(&format!("Digest realm=r, nonce=n, {parameters}"));
            let header = digest(&challenges[0], &credentials, "/a?b", "c");
            let sent = header.map(|header| parse(&header).remove(0));
            assert_eq!(sent.as_ref().and_then(|it| it.get("response")), expected);
        }
    }
}
