//! The URLs of what a process connects to: endpoints, HTTP handlers, subscriptions, proxies and backup locations.

use hikyaku_backup::Location;
use hikyaku_client::endpoints::beside;
use hikyaku_net::{Endpoint, EndpointError, HttpsProxy};
use hikyaku_sns::endpoint::Protocol;
use hikyaku_sns::redaction::redacted;
use hikyaku_worker::split_url;
use rustls::RootCertStore;

use crate::memory::Bound;
use crate::target::{Seen, Target};

/// Marks a password. No seed or word contains it.
const SECRET: &str = "Zq7SecretXv";

const SEEDS: [&str; 8] = [
    "http://127.0.0.1:9324",
    "https://sqs.eu-north-1.amazonaws.com/",
    "HTTP://[::1]:80/jobs/a%20b?c=d#e",
    "https://user:p%40ss@hooks.test:8443//a?token=b",
    "socks5h://proxy.test:1080",
    "localhost, .svc,10.0.0.0/8,::1,*",
    "s3://bucket.name/daily/é/",
    "/var/backups",
];

#[rustfmt::skip] // a table
const WORDS: &[&str] = &[
    "http://", "https://", "s3://", "://", "sqs-fips.", ".api.aws", ".amazonaws.com.cn", "[::1]", "[fe80::1%25eth0]",
    ":443", ":80", ":0", ":+1", "..", ".", "@", ":", "/", "?", "#", "%", "[", "]", ",", "*", "\\", " ", "\r\n", "é",
];

/// The text as each kind of URL, as `NO_PROXY`, and as a password.
pub const URLS: Target = Target {
    name: "service_urls",
    seeds: || SEEDS.map(|seed| seed.as_bytes().to_vec()).to_vec(),
    words: WORDS,
    // An endpoint with TLS has a cache of sessions.
    memory: Bound {
        fixed: 256 << 10,
        per_byte: 256,
    },
    judge: || Box::new(judge),
};

fn judge(input: &[u8]) -> Seen {
    let Ok(text) = std::str::from_utf8(input) else {
        return Seen::refused("not UTF-8");
    };
    check_password(text);
    // Neither of these rejects a text.
    drop(HttpsProxy::new(text, text));
    assert_eq!(beside("sqs", text), text);
    let kinds = [
        is_endpoint(text),
        is_handler(text),
        is_subscription(text),
        is_backup_location(text),
    ];
    if kinds.contains(&true) {
        return Seen::accepted(kinds);
    }
    Seen::refused(&text.parse::<Location>().expect_err("it is no location"))
}

/// A password is not shown, whatever is in it and whatever follows it.
fn check_password(text: &str) {
    let (password, rest) = text.rsplit_once('@').unwrap_or((text, "host.test"));
    let url = |scheme: &str| format!("{scheme}://user:{SECRET}{password}{SECRET}@{rest}");
    let http = url("http");
    for shown in [
        format!("{:?}", endpoint(&http).err()),
        format!("{:?}", HttpsProxy::new(&http, "")),
        format!("{:?}", url("s3").parse::<Location>()),
        redacted(&http),
    ] {
        assert!(!shown.contains(SECRET), "{http:?} shows as {shown}");
    }
}

fn endpoint(url: &str) -> Result<Endpoint, EndpointError> {
    Endpoint::with_roots(url, || Ok(RootCertStore::empty()))
}

fn is_endpoint(text: &str) -> bool {
    let Ok(parsed) = endpoint(text) else {
        return false;
    };
    let authority = parsed.authority();
    let fits_header = authority.bytes().all(|byte| byte.is_ascii_graphic());
    assert!(fits_header, "{authority:?}");
    let (scheme, _) = text.split_once("://").expect("an endpoint has a scheme");
    let again = endpoint(&format!("{scheme}://{authority}")).expect("a Host header is valid");
    assert_eq!(again.authority(), authority);
    true
}

fn is_handler(text: &str) -> bool {
    let Some((server, target)) = split_url(text) else {
        return false;
    };
    let again = split_url(&format!("{server}{target}"));
    assert_eq!(again, Some((server, target)));
    true
}

/// The parser that delivers agrees with those that choose the protocol and that redact.
fn is_subscription(text: &str) -> bool {
    let shown = redacted(text);
    assert_eq!(redacted(&shown), shown);
    let is_valid = hikyaku_delivery::Endpoint::parse(text).is_some();
    if is_valid {
        assert_ne!(Protocol::of_endpoint(text), Protocol::Sqs);
        assert!(
            hikyaku_delivery::Endpoint::parse(&shown).is_some(),
            "{shown}"
        );
    }
    is_valid
}

fn is_backup_location(text: &str) -> bool {
    let Ok(location) = text.parse::<Location>() else {
        return false;
    };
    let again = location.to_string().parse::<Location>();
    assert_eq!(again, Ok(location));
    true
}
