//! Tunnels through an HTTP proxy, and checks the variables that name one.

use std::error::Error;
use std::{env, io};

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::net::TcpStream;
use tower::ServiceExt;

/// What is escaped in `USER:PASSWORD`. Existing escapes remain.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'%').remove(b':');

/// The proxy for HTTPS, if any, and its exceptions.
#[derive(Debug)]
pub struct HttpsProxy(Matcher);

impl HttpsProxy {
    /// From `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`, in upper or lower case.
    pub fn from_environment() -> Self {
        let [https, all, exceptions] = ["HTTPS_PROXY", "ALL_PROXY", "NO_PROXY"].map(|name| {
            let value = env::var(name).or_else(|_| env::var(name.to_lowercase()));
            value.unwrap_or_default()
        });
        let builder = Matcher::builder().https(escape_credentials(&https));
        Self(
            builder
                .all(escape_credentials(&all))
                .no(exceptions)
                .build_lossy(),
        )
    }

    /// The names of the variables whose URL [`Self::from_environment`] cannot use.
    pub fn malformed_variables() -> Vec<String> {
        malformed_variables(&["HTTPS_PROXY", "ALL_PROXY"], |url| {
            proxy_address(&escape_credentials(url)).is_some()
        })
    }

    /// From values such as those variables have. An empty `url` names no proxy.
    pub fn new(url: &str, exceptions: &str) -> Self {
        let builder = Matcher::builder().https(escape_credentials(url));
        Self(builder.no(exceptions).build_lossy())
    }

    /// Opens a tunnel to the host of an `https` URL; `None` if that is reached directly.
    pub async fn connect(&self, destination: &Uri) -> io::Result<Option<TcpStream>> {
        let Some(proxy) = self.0.intercept(destination) else {
            return Ok(None);
        };
        if !has_valid_authority(proxy.uri()) {
            // Not shown: in a URL without a host, the password takes the place of the port.
            return Err(io::Error::other(
                "the proxy in HTTPS_PROXY or ALL_PROXY has an invalid host or port",
            ));
        }
        // This URI has no credentials.
        let failed = |cause: String| io::Error::other(format!("proxy {}: {cause}", proxy.uri()));
        if proxy.uri().scheme_str() != Some("http") {
            return Err(failed(
                "only a proxy with an http:// URL is supported".to_owned(),
            ));
        }
        let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
        if let Some(credentials) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        match tunnel.oneshot(destination.clone()).await {
            Ok(stream) => Ok(Some(stream.into_inner())),
            Err(error) => {
                let causes =
                    std::iter::successors(Some(&error as &dyn Error), |cause| (*cause).source());
                Err(failed(
                    causes
                        .map(ToString::to_string)
                        .collect::<Vec<_>>()
                        .join(": "),
                ))
            }
        }
    }
}

/// Those of these variables, in upper or lower case, whose URL `reqwest` would ignore or misread.
pub fn malformed_proxy_variables(names: &[&str]) -> Vec<String> {
    malformed_variables(names, |url| {
        let address = proxy_address(url);
        address.is_some() && address == proxy_address(&escape_credentials(url))
    })
}

fn malformed_variables(names: &[&str], is_valid: fn(&str) -> bool) -> Vec<String> {
    let is_malformed = |name: &String| {
        let value = env::var_os(name).unwrap_or_default();
        !value.is_empty() && !value.to_str().is_some_and(is_valid)
    };
    let both_cases = names
        .iter()
        .flat_map(|name| [name.to_uppercase(), name.to_lowercase()]);
    both_cases.filter(is_malformed).collect()
}

/// A proxy's URL without its credentials, if it is valid. The library takes one that it cannot parse for no proxy.
fn proxy_address(url: &str) -> Option<Uri> {
    let matcher = Matcher::builder().https(url).build_lossy();
    let proxy = matcher.intercept(&Uri::from_static("https://localhost"))?;
    has_valid_authority(proxy.uri()).then(|| proxy.uri().clone())
}

/// A `Uri` may have an empty host, and treats an invalid port as absent.
fn has_valid_authority(uri: &Uri) -> bool {
    uri.authority().is_some_and(|authority| {
        let host = authority.host();
        let omits_port = authority.as_str().trim_end_matches(':') == host;
        !host.is_empty() && (omits_port || authority.port().is_some())
    })
}

/// The library ends a password at its first `@`, `/`, `?` or `#`, and takes a part of it for the host, which errors show.
fn escape_credentials(url: &str) -> String {
    let Some((start, host)) = url.rsplit_once('@') else {
        return url.to_owned();
    };
    let (scheme, credentials) = start.split_once("://").unwrap_or(("http", start));
    let credentials = utf8_percent_encode(credentials, ESCAPED);
    format!("{scheme}://{credentials}@{host}")
}

#[cfg(test)]
mod tests {
    use http::Uri;

    use super::HttpsProxy;

    #[test]
    fn a_password_may_contain_delimiters() {
        let destination = Uri::from_static("https://issuer.test");
        for url in [
            "http://u:a%40b%2Fc%23@proxy.test:3128",
            "http://u:a@b/c#@proxy.test:3128",
            "u:a@b/c#@proxy.test:3128",
        ] {
            let proxy = HttpsProxy::new(url, "").0.intercept(&destination).unwrap();
            assert_eq!(proxy.uri().to_string(), "http://proxy.test:3128/");
            assert_eq!(proxy.basic_auth().unwrap(), "Basic dTphQGIvYyM=");
        }
    }

    #[tokio::test(crate = "seeded")]
    async fn a_password_in_place_of_the_port_is_not_shown() {
        let proxy = HttpsProxy::new("http://127.0.0.1:hunter2", "");
        let destination = Uri::from_static("https://issuer.test");
        let error = proxy.connect(&destination).await.unwrap_err().to_string();
        assert!(
            error.contains("HTTPS_PROXY") && !error.contains("hunter2"),
            "{error}"
        );
    }
}
