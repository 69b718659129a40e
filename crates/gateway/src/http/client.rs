//! The address, scheme and host of a client, also behind proxies that the configuration trusts.
//!
//! A proxy writes the client's address into `X-Forwarded-For`, and the scheme and host of its request into
//! `X-Forwarded-Proto` and `X-Forwarded-Host`. Each of several proxies either sets such a header or appends to it on
//! the right. What a client writes there itself is further left than what the first trusted proxy appends, and
//! is ignored. The `Forwarded` header is not read: a proxy that writes one of the two forms passes on what clients
//! wrote in the other.

use std::net::{IpAddr, SocketAddr};

use hikyaku_aws::network::Network;
use http::header::HeaderMap;

/// The address that a request came from, and whether it was encrypted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestSource {
    /// The client's address.
    pub(crate) address: IpAddr,
    /// A trusted proxy gave an invalid client address, and `address` is that proxy's.
    pub(crate) client_unknown: bool,
    /// Whether the client's connection is encrypted.
    pub(crate) encrypted: bool,
}

/// The client of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Client<'r> {
    /// Its address and encryption.
    pub(crate) source: RequestSource,
    /// The host that the client asked a proxy for, if the request has another.
    pub(crate) outer_host: Option<&'r str>,
}

impl<'r> Client<'r> {
    /// The client of a request that came over a connection from `direct`.
    pub(crate) fn of(headers: &'r HeaderMap, direct: RequestSource, trusted: &[Network]) -> Self {
        let is_trusted = |address: IpAddr| {
            let address = address.to_canonical();
            trusted.iter().any(|network| network.contains(address))
        };
        let mut address = direct.address;
        if !is_trusted(address) {
            return Self {
                source: direct,
                outer_host: None,
            };
        }
        let (mut hops, mut client_unknown) = (0, false);
        for hop in list(headers, "x-forwarded-for").iter().rev() {
            hops += 1;
            let Some(client) = ascii(hop).and_then(address_of) else {
                client_unknown = true;
                break;
            };
            address = client;
            if !is_trusted(address) {
                break;
            }
        }
        // The value of the proxy that the client connected to is as many places from the right in every list. In a
        // list that not all proxies appended to it is the first.
        let outermost = |name| {
            let values = list(headers, name);
            let place = values.len().saturating_sub(hops.max(1));
            values.get(place).copied().filter(|value| !value.is_empty())
        };
        let encrypted = match outermost("x-forwarded-proto") {
            Some(scheme) => scheme.eq_ignore_ascii_case(b"https"),
            None => direct.encrypted,
        };
        Self {
            source: RequestSource {
                address,
                client_unknown,
                encrypted,
            },
            outer_host: outermost("x-forwarded-host").and_then(ascii),
        }
    }
}

/// The values of a header that holds a list, in order, from all of its lines. They are split as bytes, so that
/// nothing a client writes can hide what a proxy appends to the same line.
fn list<'r>(headers: &'r HeaderMap, name: &str) -> Vec<&'r [u8]> {
    let lines = headers.get_all(name).iter();
    let values = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
    values.map(<[u8]>::trim_ascii).collect()
}

fn ascii(value: &[u8]) -> Option<&str> {
    std::str::from_utf8(value).ok().filter(|it| it.is_ascii())
}

/// The address of a hop; some proxies add the port.
fn address_of(hop: &str) -> Option<IpAddr> {
    let with_port = || hop.parse().ok().map(|it: SocketAddr| it.ip());
    hop.parse().ok().or_else(with_port)
}

#[cfg(test)]
mod tests {
    use http::header::{HeaderMap, HeaderValue};

    use super::*;

    /// Address, encryption and host of a client whose request came from 10.0.0.1 without TLS.
    fn seen(headers: &[(&'static str, &'static str)]) -> (String, bool, Option<String>) {
        let trusted = ["10.0.0.0/8".parse().unwrap(), "fd00::/8".parse().unwrap()];
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, HeaderValue::from_static(value));
        }
        let direct = RequestSource {
            address: "::ffff:10.0.0.1".parse().unwrap(),
            client_unknown: false,
            encrypted: false,
        };
        let client = Client::of(&map, direct, &trusted);
        let host = client.outer_host.map(str::to_owned);
        let address = client.source.address.to_canonical();
        (address.to_string(), client.source.encrypted, host)
    }

    const FOR: &str = "x-forwarded-for";
    const PROTO: &str = "x-forwarded-proto";
    const HOST: &str = "x-forwarded-host";

    #[test]
    fn the_client_is_the_last_address_that_is_no_proxy() {
        for (headers, client) in [
            (&[][..], "10.0.0.1"),
            (&[(FOR, "192.0.2.7")], "192.0.2.7"),
            (&[(FOR, "192.0.2.7:4711")], "192.0.2.7"),
            (&[(FOR, "[2001:db8::7]:4711")], "2001:db8::7"),
            (&[(FOR, "198.51.100.1, 192.0.2.7")], "192.0.2.7"),
            (&[(FOR, "198.51.100.1, 192.0.2.7, 10.0.0.9")], "192.0.2.7"),
            (
                &[(FOR, "192.0.2.7"), (FOR, "10.0.0.9,fd00::9")],
                "192.0.2.7",
            ),
            (&[(FOR, "10.0.0.8, 10.0.0.9")], "10.0.0.8"),
            (&[(FOR, "192.0.2.7, unknown, 10.0.0.9")], "10.0.0.9"),
        ] {
            assert_eq!(seen(headers).0, client, "{headers:?}");
        }
    }

    #[test]
    fn scheme_and_host_are_those_of_the_outermost_trusted_proxy() {
        for (headers, encrypted, host) in [
            (&[][..], false, None),
            (
                &[(PROTO, "https"), (HOST, "q.example")],
                true,
                Some("q.example"),
            ),
            (&[(FOR, "192.0.2.7"), (PROTO, "HTTPS")], true, None),
            // What the client wrote itself is further left.
            (
                &[(FOR, "192.0.2.7"), (PROTO, "https, http"), (HOST, "a, b")],
                false,
                Some("b"),
            ),
            (
                &[(FOR, "192.0.2.7, 10.0.0.9"), (PROTO, "https, http")],
                true,
                None,
            ),
            (
                &[(FOR, "192.0.2.7, 10.0.0.9"), (PROTO, "https")],
                true,
                None,
            ),
            (
                &[(FOR, "unknown, 10.0.0.9"), (PROTO, "http, https")],
                false,
                None,
            ),
            (&[(PROTO, ""), (HOST, "")], false, None),
        ] {
            let (_, found, found_host) = seen(headers);
            let found = (found, found_host.as_deref());
            assert_eq!(found, (encrypted, host), "{headers:?}");
        }
    }

    #[test]
    fn headers_of_a_client_that_is_not_trusted_are_ignored() {
        let mut headers = HeaderMap::new();
        headers.insert(FOR, HeaderValue::from_static("192.0.2.7"));
        headers.insert(HOST, HeaderValue::from_static("q.example"));
        let direct = RequestSource {
            address: "198.51.100.1".parse().unwrap(),
            client_unknown: false,
            encrypted: true,
        };
        for trusted in [&[][..], &["10.0.0.0/8".parse().unwrap()]] {
            let client = Client::of(&headers, direct, trusted);
            assert_eq!(client.source.address, direct.address);
            assert!(client.source.encrypted && client.outer_host.is_none());
        }
    }
}
