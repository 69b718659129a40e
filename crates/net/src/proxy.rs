//! Tunnels through an HTTP proxy.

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
        Self(builder.all(escape_credentials(&all)).no(exceptions).build())
    }

    /// From values such as those variables have. An empty `url` names no proxy.
    pub fn new(url: &str, exceptions: &str) -> Self {
        let builder = Matcher::builder().https(escape_credentials(url));
        Self(builder.no(exceptions).build())
    }

    /// Opens a tunnel to the host of an `https` URL; `None` if that is reached directly.
    pub async fn connect(&self, destination: &Uri) -> io::Result<Option<TcpStream>> {
        let Some(proxy) = self.0.intercept(destination) else {
            return Ok(None);
        };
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
}
