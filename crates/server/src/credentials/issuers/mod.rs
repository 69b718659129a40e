//! The HTTP client that fetches discovery documents and keys from OpenID Connect issuers.
//!
//! It follows no redirect and uses no proxy. The service account's token goes only to the API server that the environment
//! names. Content types are ignored, since issuers disagree on them.

#[cfg(test)]
mod tests;

use std::env;
use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_cluster::IssuerClient;
use hikyaku_identity::{KeySet, KeySetError};
use hikyaku_metadata::{IssuerRecord, KeySource};
use hikyaku_net::tls::{client_config, system_roots};
use hikyaku_net::{HttpConnection, Stream, tcp};
use hikyaku_text::{read_text, read_text_from};
use http::header::{ACCEPT, AUTHORIZATION, HOST, LOCATION, USER_AGENT};
use http::{Request, StatusCode, Uri};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use serde_json::Value;
use tokio::net::lookup_host;
use tokio_rustls::TlsConnector;
use zeroize::Zeroizing;

use crate::blocking::blocking;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Room for a hundred keys with their certificate chains.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

type Cause = Box<dyn Error + Send + Sync>;

/// Reaches issuers over the network.
pub(crate) struct HttpIssuers {
    /// The URL of the Kubernetes API; `None` outside a pod.
    api_server: Option<String>,
    service_account: PathBuf,
}

/// The trust and the credentials for the requests of one fetch.
struct Client {
    tls: TlsConnector,
    token: Option<Zeroizing<String>>,
}

/// The fields of a discovery document that are used.
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl HttpIssuers {
    pub(crate) fn from_environment() -> Self {
        let host = env::var("KUBERNETES_SERVICE_HOST").ok();
        let port = env::var("KUBERNETES_SERVICE_PORT").ok();
        Self {
            api_server: host.zip(port).map(|(host, port)| match host.contains(':') {
                true => format!("https://[{host}]:{port}"),
                false => format!("https://{host}:{port}"),
            }),
            service_account: SERVICE_ACCOUNT.into(),
        }
    }

    async fn fetch(&self, issuer: &str, source: &KeySource) -> Result<String, String> {
        match source {
            KeySource::Static { keys } => Ok(keys.to_string()),
            KeySource::JwksUrl { url, ca } => Client::new(ca.clone()).await?.keys(url).await,
            KeySource::Discovery { ca } => {
                let client = Client::new(ca.clone()).await?;
                let discovery = client.discover(issuer).await?;
                discovery.check_issuer(issuer)?;
                let jwks_uri = discovery.jwks_uri;
                if !issuer.starts_with("http://") && !jwks_uri.starts_with("https://") {
                    return Err(format!(
                        "the discovery document's jwks_uri must use https: {jwks_uri:?}"
                    ));
                }
                client.keys(&jwks_uri).await
            }
            KeySource::Kubernetes => {
                let (client, server) = self.kubernetes().await?;
                client.discover(server).await?.check_issuer(issuer)?;
                // Pods often cannot reach the document's `jwks_uri`, and it must not get the token.
                client.keys(&format!("{server}/openid/v1/jwks")).await
            }
        }
    }

    /// The client and URL of the API server. Reads the files each time, because the kubelet rotates them.
    async fn kubernetes(&self) -> Result<(Client, &str), String> {
        let server = self.api_server.as_deref().ok_or(
            "the server does not run in Kubernetes: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set",
        )?;
        let ca = self.read_mounted("ca.crt").await?;
        let mut client = Client::new(Some(ca.as_str().into())).await?;
        client.token = Some(self.read_mounted("token").await?);
        Ok((client, server))
    }

    async fn read_mounted(&self, file: &str) -> Result<Zeroizing<String>, String> {
        let path = self.service_account.join(file);
        blocking(move || {
            read_text(&path).map_err(|error| {
                format!(
                    "cannot read the pod's service account from {}: {error}",
                    path.display()
                )
            })
        })
        .await
    }
}

impl IssuerClient for HttpIssuers {
    fn fetch_keys<'a>(&'a self, issuer: &'a IssuerRecord) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(self.fetch(&issuer.settings.url, &issuer.settings.source))
    }

    fn kubernetes_issuer_url(&self) -> BoxFuture<'_, Result<String, String>> {
        Box::pin(async move {
            let (client, server) = self.kubernetes().await?;
            Ok(client.discover(server).await?.issuer)
        })
    }
}

impl Discovery {
    fn check_issuer(&self, expected: &str) -> Result<(), String> {
        let found = &self.issuer;
        if found != expected {
            return Err(format!(
                "the discovery document names the issuer {found:?}, not {expected:?}; the URL must match exactly"
            ));
        }
        Ok(())
    }
}

impl Client {
    /// Trusts the certificates in this PEM text, or else those of the system.
    async fn new(ca: Option<Arc<str>>) -> Result<Self, String> {
        let roots = blocking(move || {
            let Some(pem) = ca else {
                return Ok(system_roots());
            };
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(
                CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok),
            );
            match roots.is_empty() {
                true => Err("the CA file contains no valid certificate"),
                false => Ok(roots),
            }
        });
        let tls = Arc::new(client_config(roots.await?)).into();
        Ok(Self { tls, token: None })
    }

    async fn discover(&self, base: &str) -> Result<Discovery, String> {
        let url = format!(
            "{}/.well-known/openid-configuration",
            base.trim_end_matches('/')
        );
        let document: Value = serde_json::from_str(&self.get(&url).await?)
            .map_err(|error| format!("the response of {url} is not JSON: {error}"))?;
        let field = |name: &str| match document[name].as_str() {
            Some(value) => Ok(value.to_owned()),
            None => Err(format!("the response of {url} has no {name}")),
        };
        Ok(Discovery {
            issuer: field("issuer")?,
            jwks_uri: field("jwks_uri")?,
        })
    }

    async fn keys(&self, url: &str) -> Result<String, String> {
        match KeySet::parse(self.get(url).await?.as_bytes()) {
            Ok(keys) => Ok(keys.to_json()),
            Err(KeySetError::NoSigningKey) => Ok(String::new()),
            Err(error) => Err(format!("cannot use the response of {url}: {error}")),
        }
    }

    async fn get(&self, url: &str) -> Result<Zeroizing<String>, String> {
        self.request(url)
            .await
            .map_err(|cause| format!("GET {url}: {cause}"))
    }

    async fn request(&self, url: &str) -> Result<Zeroizing<String>, Cause> {
        let uri: Uri = url.parse()?;
        let mut connection = HttpConnection::open(self.connect(&uri).await?).await?;
        let query = uri
            .query()
            .map(|query| format!("?{query}"))
            .unwrap_or_default();
        let mut request = Request::get(format!("{}{query}", uri.path()))
            .header(
                HOST,
                uri.authority().map_or("", |authority| authority.as_str()),
            )
            .header(ACCEPT, "application/json, application/jwk-set+json, */*")
            .header(USER_AGENT, concat!("hikyaku/", env!("CARGO_PKG_VERSION")));
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token.trim()));
        }
        let request = request.body(Full::default())?;
        let (head, body) = connection.send(request).await?.into_parts();
        match (head.status, head.headers.get(LOCATION)) {
            (StatusCode::OK, _) => {}
            (status, Some(target)) => {
                return Err(
                    format!("HTTP {status}; the redirect to {target:?} is not followed").into(),
                );
            }
            (status, None) => return Err(format!("HTTP {status}").into()),
        }
        match connection
            .drive(Limited::new(body, RESPONSE_BYTES_MAX).collect())
            .await
        {
            Ok(body) => Ok(read_text_from(&body.to_bytes()[..])?),
            Err(error) if error.is::<LengthLimitError>() => {
                Err(format!("the response exceeds {RESPONSE_BYTES_MAX} bytes").into())
            }
            Err(error) => Err(error),
        }
    }

    async fn connect(&self, uri: &Uri) -> Result<Box<dyn Stream>, Cause> {
        let (is_tls, default_port) = match uri.scheme_str() {
            Some("https") => (true, 443),
            Some("http") => (false, 80),
            _ => return Err("the URL must begin with https://".into()),
        };
        let host = uri.host().unwrap_or_default();
        let port = uri.port_u16().unwrap_or(default_port);
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        if authority != host && authority != format!("{host}:{port}") {
            return Err("the URL has a user name or an invalid port".into());
        }
        let host = host.trim_matches(['[', ']']);
        let addresses: Vec<SocketAddr> = lookup_host((host, port)).await?.collect();
        let addresses = allowed_addresses(addresses, is_tls)?;
        let stream = tcp::connect_any(addresses).await?;
        if !is_tls {
            return Ok(Box::new(stream));
        }
        let name = ServerName::try_from(host.to_owned())?;
        Ok(Box::new(self.tls.connect(name, stream).await?))
    }
}

/// Filters a host's addresses after the lookup, so that a name cannot hide one. Clouds serve credentials on link-local ones.
fn allowed_addresses(
    mut addresses: Vec<SocketAddr>,
    is_tls: bool,
) -> Result<Vec<SocketAddr>, &'static str> {
    addresses.retain(|address| match address.ip().to_canonical() {
        ip if !is_tls => ip.is_loopback(),
        IpAddr::V4(ip) => !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_unicast_link_local(),
    });
    match (addresses.is_empty(), is_tls) {
        (false, _) => Ok(addresses),
        (true, true) => Err("link-local addresses are not allowed"),
        (true, false) => Err("plain http is allowed only on loopback"),
    }
}
