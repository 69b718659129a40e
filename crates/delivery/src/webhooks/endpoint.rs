//! The URL of an HTTP or HTTPS subscription. The types here do not implement `Debug`, since a URL can hold a password.

use std::net::Ipv6Addr;

use http::{HeaderValue, Uri};
use percent_encoding::percent_decode_str;

/// A valid URL of a subscription.
#[derive(Clone)]
pub struct Endpoint {
    pub(super) origin: Origin,
    /// The `Host` header.
    pub(super) authority: HeaderValue,
    /// The path and the query.
    pub(super) target: Uri,
    /// Always `None` without TLS, so that no password is sent in the clear.
    pub(super) credentials: Option<Credentials>,
}

/// The server of an endpoint. Endpoints with the same origin share connections.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Origin {
    pub(super) is_tls: bool,
    /// A lower-case name, or an address without brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

/// The percent-decoded user information of a URL.
#[derive(Clone)]
pub(super) struct Credentials {
    pub(super) user: Vec<u8>,
    pub(super) password: Vec<u8>,
}

/// The parts of `SCHEME://[USER_INFO@]AUTHORITY[REST]`.
struct UrlParts<'a> {
    scheme: &'a str,
    user_info: Option<&'a str>,
    authority: &'a str,
    rest: &'a str,
}

impl Endpoint {
    /// Parses an `http` or `https` URL with a host.
    pub fn parse(url: &str) -> Option<Self> {
        if !url.bytes().all(|byte| byte.is_ascii_graphic()) {
            return None;
        }
        let parts = UrlParts::split(url)?;
        let (is_tls, default_port) = match parts.scheme.to_ascii_lowercase().as_str() {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        let (host, after_host) = split_host(parts.authority)?;
        let port = match after_host {
            "" => default_port,
            text => parse_port(text.strip_prefix(':')?)?,
        };
        let host = host.to_ascii_lowercase();
        // `Uri` drops the fragment.
        let target = format!("/{}", parts.rest.strip_prefix('/').unwrap_or(parts.rest));
        Some(Self {
            origin: Origin { is_tls, host, port },
            authority: HeaderValue::from_str(parts.authority).ok()?,
            target: target.parse().ok()?,
            credentials: parts.user_info.filter(|_| is_tls).map(Credentials::decode),
        })
    }
}

/// The URL with `****` in place of its password.
pub(crate) fn redacted(url: &str) -> String {
    let redact = |parts: UrlParts<'_>| {
        let (user, _) = parts.user_info?.split_once(':')?;
        let (scheme, authority, rest) = (parts.scheme, parts.authority, parts.rest);
        Some(format!("{scheme}://{user}:****@{authority}{rest}"))
    };
    let redacted = UrlParts::split(url).and_then(redact);
    redacted.unwrap_or_else(|| url.to_owned())
}

impl<'a> UrlParts<'a> {
    fn split(url: &'a str) -> Option<Self> {
        let (scheme, rest) = url.split_once("://")?;
        let (authority, rest) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (user_info, authority) = match authority.rsplit_once('@') {
            Some((user_info, authority)) => (Some(user_info), authority),
            None => (None, authority),
        };
        Some(Self {
            scheme,
            user_info,
            authority,
            rest,
        })
    }
}

impl Credentials {
    fn decode(user_info: &str) -> Self {
        let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
        Self {
            user: percent_decode_str(user).collect(),
            password: percent_decode_str(password).collect(),
        }
    }
}

/// Returns a valid host and the text after it.
fn split_host(authority: &str) -> Option<(&str, &str)> {
    if let Some(bracketed) = authority.strip_prefix('[') {
        let parts = bracketed.split_once(']');
        return parts.filter(|(host, _)| host.parse::<Ipv6Addr>().is_ok());
    }
    let (host, rest) = authority.split_at(authority.find(':').unwrap_or(authority.len()));
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    (!host.is_empty() && host.bytes().all(is_valid)).then_some((host, rest))
}

fn parse_port(text: &str) -> Option<u16> {
    let port = text.parse::<u16>().ok()?;
    (port != 0 && !text.starts_with('+')).then_some(port)
}

#[cfg(test)]
mod tests {
    use super::{Endpoint, redacted};

    #[test]
    fn a_url_gives_the_host_the_port_and_the_target() {
        for (url, host, port, target) in [
            ("http://Hooks.test", "hooks.test", 80, "/"),
            ("https://hooks.test?a=b@c#d", "hooks.test", 443, "/?a=b@c"),
            ("https://u:p@hooks.test:8443//a", "hooks.test", 8443, "//a"),
            ("http://[::1]:81/a%20b", "::1", 81, "/a%20b"),
        ] {
            let endpoint = Endpoint::parse(url).unwrap();
            assert_eq!(endpoint.origin.host, host);
            assert_eq!(endpoint.origin.port, port);
            assert_eq!(endpoint.target.to_string(), target);
            assert!(!endpoint.authority.as_bytes().contains(&b'@'));
        }
    }

    #[test]
    fn invalid_urls_are_rejected() {
        for url in [
            "hooks.test",
            "ftp://hooks.test",
            "http://",
            "http://user@/a",
            "http://hooks.test:0",
            "http://hooks.test:65536",
            "http://hooks.test/a b",
            "http://hooks.test/\r\nx:y",
            "http://hooks.test\\a",
            "http://[hooks.test]",
            "http://[::1]80",
        ] {
            assert!(Endpoint::parse(url).is_none(), "{url}");
        }
    }

    #[test]
    fn credentials_are_decoded_and_require_tls() {
        let endpoint = Endpoint::parse("https://a%40b:c:%2F+@%zz%@hooks.test").unwrap();
        let credentials = endpoint.credentials.unwrap();
        assert_eq!(credentials.user, b"a@b");
        assert_eq!(credentials.password, b"c:/+@%zz%");
        let plain = Endpoint::parse("http://a:b@hooks.test").unwrap();
        assert!(plain.credentials.is_none());
    }

    #[test]
    fn only_the_password_is_redacted() {
        let url = "https://user:a:b@c@hooks.test:1/x";
        assert_eq!(redacted(url), "https://user:****@hooks.test:1/x");
        for url in ["https://hooks.test:1/a:b@c", "arn:aws:sqs:us-east-1:1:q"] {
            assert_eq!(redacted(url), url);
        }
    }
}
