//! The HTTP client that fetches discovery documents and keys from OpenID Connect issuers.
//!
//! It follows no redirect. The service account's token goes only to the API server that the environment names, and never
//! through a proxy. Content types are ignored, since issuers disagree on them. A URL's query may be a credential, so no
//! error has one.

#[cfg(test)]
mod tests;

use hikyaku_tasks::blocking;
use std::env;
use std::error::Error;
use std::io::Read;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flate2::read::GzDecoder;
use futures_util::future::BoxFuture;
use hikyaku_cluster::IssuerClient;
use hikyaku_identity::{KeySet, KeySetError, Token};
use hikyaku_metadata::{IssuerRecord, KeySource};
use hikyaku_net::tls::{client_config, system_roots};
use hikyaku_net::{HttpConnection, HttpsProxy, ServerVerifier, Stream, tcp};
use hikyaku_text::{read_text, read_text_from};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_ENCODING, HOST, LOCATION, USER_AGENT};
use http::{Request, StatusCode, Uri};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use serde_json::Value;
use tokio::net::lookup_host;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use zeroize::Zeroizing;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Room for a hundred keys with their certificate chains.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Shorter than the timeout of the whole fetch, so that the error can say what to set.
const PUBLIC_KEYS_TIMEOUT: Duration = Duration::from_secs(6);

type Cause = Box<dyn Error + Send + Sync>;

/// Reaches issuers over the network.
pub(crate) struct HttpIssuers {
    /// The URL of the Kubernetes API; `None` outside a pod.
    api_server: Option<String>,
    service_account: PathBuf,
    proxy: HttpsProxy,
    /// The CAs for the public URL of the cluster's issuer; `None` for those of the system.
    public_ca: Option<Arc<str>>,
}

/// The trust and the credentials for the requests of one fetch.
struct Client<'a> {
    tls: TlsConnector,
    proxy: Option<&'a HttpsProxy>,
    token: Option<Zeroizing<String>>,
}

/// The fields of a discovery document that are used.
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

impl HttpIssuers {
    pub(crate) fn from_environment() -> Self {
        for variable in HttpsProxy::malformed_variables() {
            tracing::warn!(
                %variable,
                "a proxy variable is malformed, so requests to issuers bypass that proxy or fail; \
                 expected http://[USER:PASSWORD@]HOST[:PORT]"
            );
        }
        let host = env::var("KUBERNETES_SERVICE_HOST").ok();
        let port = env::var("KUBERNETES_SERVICE_PORT").ok();
        Self {
            api_server: host.zip(port).map(|(host, port)| match host.contains(':') {
                true => format!("https://[{host}]:{port}"),
                false => format!("https://{host}:{port}"),
            }),
            service_account: SERVICE_ACCOUNT.into(),
            proxy: HttpsProxy::from_environment(),
            public_ca: None,
        }
    }

    async fn fetch(&self, issuer: &str, source: &KeySource) -> Result<String, String> {
        match source {
            KeySource::Static { keys } => Ok(keys.to_string()),
            KeySource::JwksUrl { url, ca } => {
                let client = Client::new(ca.clone(), Some(&self.proxy)).await?;
                client.keys(url).await.map(normalised)
            }
            KeySource::Discovery { ca } => {
                self.discover_keys(issuer, ca.clone()).await.map(normalised)
            }
            KeySource::Kubernetes => self.kubernetes_keys(issuer).await.map(normalised),
        }
    }

    async fn discover_keys(
        &self,
        issuer: &str,
        ca: Option<Arc<str>>,
    ) -> Result<Option<KeySet>, String> {
        let client = Client::new(ca, Some(&self.proxy)).await?;
        let discovery = client.discover(issuer).await?;
        discovery.check_issuer(issuer)?;
        let jwks_uri = discovery.jwks_uri;
        if !issuer.starts_with("http://") && !jwks_uri.starts_with("https://") {
            let shown = without_query(&jwks_uri);
            return Err(format!(
                "the discovery document's jwks_uri must use https: {shown:?}"
            ));
        }
        client.keys(&jwks_uri).await
    }

    /// The keys of the API server, or else those at the issuer's URL: on EKS only that has the key that signs pods'
    /// tokens. This pod's own token shows which key that is.
    async fn kubernetes_keys(&self, issuer: &str) -> Result<Option<KeySet>, String> {
        let (client, server) = self.kubernetes().await?;
        client.discover(server).await?.check_issuer(issuer)?;
        // Pods often cannot reach the document's `jwks_uri`, and it must not get the token.
        let keys = client.keys(&format!("{server}/openid/v1/jwks")).await?;
        let own_token = client
            .token
            .as_ref()
            .and_then(|token| Token::parse(token).ok());
        let own_key = own_token.as_ref().and_then(Token::key_id);
        if own_key.is_none_or(|own_key| {
            keys.iter()
                .flat_map(KeySet::key_ids)
                .any(|id| id == own_key)
        }) {
            return Ok(keys);
        }
        let public = timeout(
            PUBLIC_KEYS_TIMEOUT,
            self.discover_keys(issuer, self.public_ca.clone()),
        )
        .await;
        public.unwrap_or_else(|_| Err("timed out".to_owned())).map_err(|cause| {
            format!(
                "the API server lacks the key of pods' tokens, as on EKS: let the nodes reach the issuer's URL \
                 (networkPolicy.issuers, or HTTPS_PROXY in extraEnv). {cause}"
            )
        })
    }

    /// The client and URL of the API server. Reads the files each time, because the kubelet rotates them.
    async fn kubernetes(&self) -> Result<(Client<'_>, &str), String> {
        let server = self.api_server.as_deref().ok_or(
            "the server does not run in Kubernetes: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set",
        )?;
        let ca = self.read_mounted("ca.crt").await?;
        let mut client = Client::new(Some(ca.as_str().into()), None).await?;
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
        if self.issuer != expected {
            let (found, expected) = (without_query(&self.issuer), without_query(expected));
            return Err(format!(
                "the discovery document names the issuer {found:?}, not {expected:?}; the URL must match exactly"
            ));
        }
        Ok(())
    }
}

impl<'a> Client<'a> {
    /// Trusts the certificates in this PEM text, or else those of the system.
    async fn new(ca: Option<Arc<str>>, proxy: Option<&'a HttpsProxy>) -> Result<Self, String> {
        let config = blocking(move || {
            let Some(pem) = ca else {
                return Ok(client_config(system_roots()));
            };
            let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok);
            match ServerVerifier::trusting(certificates.collect(), true) {
                Some(verifier) => Ok(verifier.into_builder().with_no_client_auth()),
                None => Err("the CA file contains no valid certificate"),
            }
        });
        let tls = Arc::new(config.await?).into();
        Ok(Self {
            tls,
            proxy,
            token: None,
        })
    }

    async fn discover(&self, base: &str) -> Result<Discovery, String> {
        let url = format!(
            "{}/.well-known/openid-configuration",
            base.trim_end_matches('/')
        );
        let (text, url) = (self.get(&url).await?, without_query(&url));
        let document: Value = serde_json::from_str(&text)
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

    /// `None` if the set has no supported signing key.
    async fn keys(&self, url: &str) -> Result<Option<KeySet>, String> {
        let (text, url) = (self.get(url).await?, without_query(url));
        match KeySet::parse(text.as_bytes()) {
            Ok(keys) => {
                if let Err(error) = keys.check_intact() {
                    tracing::warn!(url, %error, "skipping a key of an issuer");
                }
                Ok(Some(keys))
            }
            Err(KeySetError::NoSigningKey) => Ok(None),
            Err(error) => Err(format!("cannot use the response of {url}: {error}")),
        }
    }

    async fn get(&self, url: &str) -> Result<Zeroizing<String>, String> {
        self.request(url)
            .await
            .map_err(|cause| format!("GET {}: {cause}", without_query(url)))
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
                let target = without_query(target.to_str().unwrap_or_default());
                return Err(
                    format!("HTTP {status}; the redirect to {target:?} is not followed").into(),
                );
            }
            (status, None) => return Err(format!("HTTP {status}").into()),
        }
        // Object stores send a file in the encoding that it was uploaded with, whatever the request accepts.
        let is_gzip = head
            .headers
            .get(CONTENT_ENCODING)
            .is_some_and(|name| name.as_bytes().eq_ignore_ascii_case(b"gzip"));
        match connection
            .drive(Limited::new(body, RESPONSE_BYTES_MAX).collect())
            .await
        {
            Ok(body) if is_gzip => Ok(read_text_from(&decompress(&body.to_bytes())?[..])?),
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
        let literal = host.parse::<IpAddr>().ok();
        if let Some(address) = literal {
            allowed_addresses(vec![(address, port).into()], is_tls)?;
        }
        let is_local =
            !is_tls || host == "localhost" || literal.is_some_and(|address| address.is_loopback());
        let tunnel = match self.proxy.filter(|_| !is_local) {
            Some(proxy) => proxy.connect(uri).await?,
            None => None,
        };
        let stream = match tunnel {
            Some(stream) => stream,
            None => {
                let addresses = lookup_host((host, port)).await?.collect();
                tcp::connect_any(allowed_addresses(addresses, is_tls)?).await?
            }
        };
        if !is_tls {
            return Ok(Box::new(stream));
        }
        let name = ServerName::try_from(host.to_owned())?;
        Ok(Box::new(self.tls.connect(name, stream).await?))
    }
}

/// The text that is stored; empty without a signing key.
fn normalised(keys: Option<KeySet>) -> String {
    keys.as_ref().map(KeySet::to_json).unwrap_or_default()
}

fn without_query(url: &str) -> &str {
    url.split_once('?').map_or(url, |(start, _)| start)
}

fn decompress(body: &[u8]) -> Result<Vec<u8>, Cause> {
    let mut text = Vec::new();
    let read = GzDecoder::new(body)
        .take(RESPONSE_BYTES_MAX as u64 + 1)
        .read_to_end(&mut text);
    match read.map_err(|error| format!("the response is not valid gzip: {error}"))? {
        length if length > RESPONSE_BYTES_MAX => {
            Err(format!("the response exceeds {RESPONSE_BYTES_MAX} bytes").into())
        }
        _ => Ok(text),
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
