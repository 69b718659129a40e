//! Tunnels through an HTTP proxy.

use std::error::Error;
use std::io;

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use tokio::net::TcpStream;
use tower::ServiceExt;

/// The proxy for HTTPS, if any, and its exceptions.
#[derive(Debug)]
pub struct HttpsProxy(Matcher);

impl HttpsProxy {
    /// From `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`, in upper or lower case.
    pub fn from_environment() -> Self {
        Self(Matcher::from_env())
    }

    /// From values such as those variables have. An empty `url` names no proxy.
    pub fn new(url: &str, exceptions: &str) -> Self {
        Self(Matcher::builder().https(url).no(exceptions).build())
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
