//! Checks of a request before anything is done for it.
//!
//! A browser sends requests of any web page to any address, loopback included. The page cannot read the answer, and needs
//! the server's consent to send JSON. It gets around both if its own host name is made to lead to 127.0.0.1 (DNS
//! rebinding). So the API accepts:
//!
//! - on a port without a token, only names and addresses of the loopback interface as `Host`;
//! - requests that the console's own page sent, or a program that is no browser.

use hikyaku_admin_api::Role;
use tonic::codegen::http::header::{AUTHORIZATION, HOST, HeaderName, ORIGIN};
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::uri::Authority;
use tonic::codegen::http::{HeaderMap, StatusCode};

use crate::authentication::{AuthenticationError, Authenticator};
use crate::caller::Caller;
use crate::http_error::HttpError;

/// Browsers say here which page sends a request, on loopback addresses and with TLS.
const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    #[error(
        "without a token, the admin port accepts only localhost and loopback addresses as Host, not {0:?}: set \
         admin.token_file, or forward the port to localhost"
    )]
    ForeignHost(String),
    #[error("cross-origin requests are rejected")]
    ForeignPage,
    #[error(transparent)]
    Token(#[from] AuthenticationError),
}

impl From<Refused> for HttpError {
    fn from(refused: Refused) -> Self {
        let (status, code) = match refused {
            Refused::ForeignHost(_) => (StatusCode::MISDIRECTED_REQUEST, "ForeignHost"),
            Refused::ForeignPage => (StatusCode::FORBIDDEN, "ForeignPage"),
            Refused::Token(AuthenticationError::NoToken) => (StatusCode::UNAUTHORIZED, "NoToken"),
            Refused::Token(AuthenticationError::WrongToken | AuthenticationError::Expired) => {
                (StatusCode::UNAUTHORIZED, "WrongToken")
            }
            Refused::Token(AuthenticationError::Unverifiable) => {
                (StatusCode::SERVICE_UNAVAILABLE, "Unavailable")
            }
        };
        Self::new(status, code, refused.to_string())
    }
}

/// The host that the client means, with its port. HTTP/2 has it in the URI.
fn host(head: &Parts) -> Option<&str> {
    let authority = head.uri.authority().map(Authority::as_str);
    authority.or_else(|| text(&head.headers, &HOST))
}

/// Checks the host. With a token a page of another host has nothing to gain: it does not know the token.
pub(crate) fn check_host(head: &Parts, has_token: bool) -> Result<(), Refused> {
    let host = host(head).unwrap_or_default();
    if has_token || is_loopback(host) {
        Ok(())
    } else {
        Err(Refused::ForeignHost(host.to_owned()))
    }
}

/// Authenticates a request to the API.
pub(crate) fn check_caller(head: &Parts, authenticator: &Authenticator) -> Result<Caller, Refused> {
    let headers = &head.headers;
    let is_own_page = match headers.get(ORIGIN).map(|origin| origin.to_str()) {
        None => true,
        // The scheme may differ: a proxy in between may end the TLS connection.
        Some(Ok(origin)) => {
            let sender = origin.split_once("://").map(|(_, host)| host);
            sender.is_some() && sender == host(head)
        }
        Some(Err(_)) => false,
    };
    let site = headers.get(FETCH_SITE).map(|site| site.as_bytes());
    let is_same_site = site.is_none_or(|site| site == b"same-origin" || site == b"none");
    if !is_own_page || !is_same_site {
        tracing::warn!("rejected a cross-origin request to the admin port");
        return Err(Refused::ForeignPage);
    }
    let header = headers.get(AUTHORIZATION).map(|it| it.as_bytes());
    match authenticator.authenticate(header, &head.extensions) {
        Ok(caller) if caller.role != Role::Metrics => Ok(caller),
        Ok(_) | Err(AuthenticationError::WrongToken) => {
            tracing::warn!("rejected an HTTP request with an invalid token");
            Err(AuthenticationError::WrongToken.into())
        }
        // A missing token is not logged: the console tries without one first.
        Err(error) => Err(error.into()),
    }
}

fn text<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<&'h str> {
    headers.get(name)?.to_str().ok()
}

/// Whether a host, with or without a port, is this machine by its name or address alone.
fn is_loopback(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else {
        return false;
    };
    let name = authority.host().to_ascii_lowercase();
    let address = name.trim_start_matches('[').trim_end_matches(']');
    let address = address.parse::<std::net::IpAddr>();
    address.is_ok_and(|address| address.is_loopback())
        || name == "localhost"
        || name.ends_with(".localhost")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::token::Token;
    use tonic::codegen::http::Request;
    use zeroize::Zeroizing;

    const TOKEN: &str = "cGxhbnRlZC10b2tlbi1vZi10aGUtdGVzdHM";

    fn head(headers: &[(&str, &str)]) -> Parts {
        let mut request = Request::builder().uri("/console/api/cluster");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request
            .body(())
            .expect("the headers are valid")
            .into_parts()
            .0
    }

    #[test]
    fn without_a_token_only_names_of_this_machine_are_answered() {
        let own = [
            "localhost",
            "LOCALHOST:9326",
            "127.0.0.1:9326",
            "127.9.9.9",
            "[::1]:9326",
            "a.localhost:1",
        ];
        for host in own {
            assert_eq!(
                check_host(&head(&[("host", host)]), false),
                Ok(()),
                "{host}"
            );
        }
        let foreign = [
            "",
            "rebound.example:9326",
            "127.0.0.1.example",
            "localhost.example",
            "notlocalhost",
            "0.0.0.0:9326",
            "10.0.0.1:9326",
            "[::]:9326",
            "user@rebound.example",
        ];
        for host in foreign {
            let refused = Refused::ForeignHost(host.to_owned());
            assert_eq!(check_host(&head(&[("host", host)]), false), Err(refused));
            assert_eq!(check_host(&head(&[("host", host)]), true), Ok(()));
        }
        assert!(check_host(&head(&[]), false).is_err(), "no host at all");
    }

    #[test]
    fn pages_of_other_origins_are_refused() {
        let anyone = Authenticator::new(None);
        let check = |origin: &str, site: &str| {
            let head = head(&[
                ("host", "localhost:9326"),
                ("origin", origin),
                ("sec-fetch-site", site),
            ]);
            check_caller(&head, &anyone).map(|it| it.role)
        };
        assert_eq!(
            check("http://localhost:9326", "same-origin"),
            Ok(Role::Admin)
        );
        assert_eq!(check("https://localhost:9326", "none"), Ok(Role::Admin));
        for origin in [
            "null",
            "",
            "http://localhost",
            "http://localhost:9324",
            "http://other.example:9326",
        ] {
            assert_eq!(
                check(origin, "same-origin"),
                Err(Refused::ForeignPage),
                "{origin:?}"
            );
        }
        for site in ["cross-site", "same-site", ""] {
            let refused = Err(Refused::ForeignPage);
            assert_eq!(check("http://localhost:9326", site), refused, "{site:?}");
        }
        let program = head(&[("host", "localhost:9326")]);
        assert_eq!(
            check_caller(&program, &anyone).map(|it| it.role),
            Ok(Role::Admin)
        );
    }

    #[test]
    fn a_configured_token_is_wanted() {
        let token = Token::new(Zeroizing::new(TOKEN.to_owned())).expect("long enough");
        let operators = Authenticator::new(Some(token));
        let check =
            |headers: &[(&str, &str)]| check_caller(&head(headers), &operators).map(|it| it.role);
        assert_eq!(check(&[]), Err(AuthenticationError::NoToken.into()));
        let wrong = format!("Bearer {TOKEN}x");
        assert_eq!(
            check(&[("authorization", &wrong)]),
            Err(AuthenticationError::WrongToken.into())
        );
        let right = format!("Bearer {TOKEN}");
        assert_eq!(check(&[("authorization", &right)]), Ok(Role::Admin));
        let foreign = [
            ("authorization", &*right),
            ("origin", "http://other.example"),
        ];
        assert_eq!(check(&foreign), Err(Refused::ForeignPage));
    }
}
