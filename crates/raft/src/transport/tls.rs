//! Mutual TLS between nodes: a connection whose far end has no certificate of the cluster is refused.
//!
//! A [`SecureNet`] stands before another [`Net`] and hands out connections on which both ends have
//! shown a certificate of the cluster's authority that carries the cluster's name, and the end that
//! was dialled one that carries the name it was dialled by. That a node uses only node ids whose certificate
//! name is its own is checked with the head of each request ([`Peers::pin`]).
//!
//! TLS 1.3 alone, and nothing is resumed. When a CA is no longer trusted, the connections that relied on it are closed.
//!
//! [`Peers::pin`]: super::peers::Peers::pin

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt};
use hikyaku_tasks::when_woken;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, DnsName, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::sync::{oneshot, watch};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::certificate::{PeerCertificate, certificate_name};
use super::net::{BoxedStream, Net};
use super::trust::{Mismatches, Trust};

/// What is spoken inside, as TLS names it.
const HTTP_2: &[u8] = b"h2";

/// How long a handshake may take.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(2);

/// Handshakes that peers may be in at one time; a further one evicts the oldest, so that idle connections cannot
/// block the port.
const HANDSHAKES: usize = 128;

/// Why credentials cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// There is no authority to verify certificates with, or the provider lacks a function.
    #[error("cannot prepare mutual TLS: {0}")]
    Unusable(String),
    /// The cluster's name is none that a certificate can carry.
    #[error("the cluster name {0:?} is not a DNS name")]
    ClusterName(String),
}

/// This node's certificate and key, and the authorities whose certificates it trusts.
#[derive(Clone)]
pub struct Credentials {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    client_verifier: Arc<dyn ClientCertVerifier>,
    server_verifier: Arc<WebPkiServerVerifier>,
    shown: Option<PeerCertificate>,
}

impl Credentials {
    /// Prepares both ends.
    ///
    /// # Errors
    /// When `authorities` is empty.
    pub fn new(
        authorities: RootCertStore,
        own: Arc<CertifiedKey>,
    ) -> Result<Self, CredentialsError> {
        let unusable =
            |error: &dyn std::error::Error| CredentialsError::Unusable(error.to_string());
        let provider: Arc<CryptoProvider> = Arc::new(aws_lc_rs::default_provider());
        let versions = &[&rustls::version::TLS13];
        let authorities = Arc::new(authorities);
        let shown = own.cert.first().cloned().map(PeerCertificate);
        let own = Arc::new(SingleCertAndKey::from(own));

        let trusted = Arc::clone(&authorities);
        let verifier = WebPkiClientVerifier::builder_with_provider(trusted, Arc::clone(&provider));
        let client_verifier = verifier.build().map_err(|error| unusable(&error))?;
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let server = server.with_protocol_versions(versions);
        let server = server.map_err(|error| unusable(&error))?;
        let server = server.with_client_cert_verifier(Arc::clone(&client_verifier));
        let mut server = server.with_cert_resolver(Arc::clone(&own) as _);
        server.alpn_protocols = vec![HTTP_2.to_vec()];
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;

        let verifier =
            WebPkiServerVerifier::builder_with_provider(authorities, Arc::clone(&provider));
        let server_verifier = verifier.build().map_err(|error| unusable(&error))?;
        let client = ClientConfig::builder_with_provider(provider);
        let client = client.with_protocol_versions(versions);
        let client = client.map_err(|error| unusable(&error))?;
        let client = client.with_webpki_verifier(Arc::clone(&server_verifier));
        let mut client = client.with_client_cert_resolver(own);
        client.alpn_protocols = vec![HTTP_2.to_vec()];
        client.resumption = Resumption::disabled();
        Ok(Self {
            server: Arc::new(server),
            client: Arc::new(client),
            client_verifier,
            server_verifier,
            shown,
        })
    }

    /// Whether a handshake at this time would accept `chain`: from the server of this name, or else from a client.
    fn accept(
        &self,
        chain: &[CertificateDer<'_>],
        server: Option<&ServerName<'_>>,
        time: UnixTime,
    ) -> bool {
        chain
            .split_first()
            .is_some_and(|(leaf, rest)| match server {
                Some(name) => self
                    .server_verifier
                    .verify_server_cert(leaf, rest, name, &[], time)
                    .is_ok(),
                None => self
                    .client_verifier
                    .verify_client_cert(leaf, rest, time)
                    .is_ok(),
            })
    }

    /// Whether the certificate that is shown names `name` (a DNS name or an IP address).
    pub fn are_for(&self, name: &str) -> bool {
        self.shown
            .as_ref()
            .is_some_and(|certificate| certificate.is_for(name))
    }
}

/// A network on which every connection is encrypted and both ends are of one cluster.
pub struct SecureNet {
    inner: Arc<dyn Net>,
    handshakes: Handshakes,
}

/// Makes the TLS handshakes, and checks the certificates that are shown.
#[derive(Clone)]
struct Handshakes {
    cluster_name: Arc<str>,
    credentials: watch::Receiver<Credentials>,
    mismatches: Mismatches,
}

impl SecureNet {
    /// Secures `inner`. Each new connection uses the newest credentials; an open one lasts while they trust its peer.
    ///
    /// # Errors
    /// When no certificate can carry `cluster_name`.
    pub fn new(
        inner: Arc<dyn Net>,
        cluster_name: &str,
        credentials: watch::Receiver<Credentials>,
    ) -> Result<Self, CredentialsError> {
        DnsName::try_from(cluster_name)
            .map_err(|_| CredentialsError::ClusterName(cluster_name.to_owned()))?;
        let handshakes = Handshakes {
            cluster_name: cluster_name.into(),
            credentials,
            mismatches: Mismatches::default(),
        };
        Ok(Self { inner, handshakes })
    }
}

impl Handshakes {
    async fn connect(mut self, stream: BoxedStream, address: String) -> io::Result<BoxedStream> {
        let host = certificate_name(&address).ok_or_else(|| {
            let text = format!("{address:?} has no port");
            io::Error::new(io::ErrorKind::InvalidInput, text)
        })?;
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let client = Arc::clone(&self.credentials.borrow_and_update().client);
        let stream =
            limited(TlsConnector::from(client).connect(name.clone(), stream.buffered())).await;
        let stream = stream.inspect_err(|error| self.mismatches.record(&address, error))?;
        let shown = stream.get_ref().1.peer_certificates();
        let certificate = self.check(shown)?;
        let revoked = revocation(
            self.credentials,
            shown.unwrap_or_default().to_vec(),
            Some(name),
        );
        let trust = Trust::new(revoked, Some((self.mismatches, address)));
        Ok(BoxedStream::proven(stream, certificate, trust))
    }

    async fn accept(mut self, stream: BoxedStream) -> io::Result<BoxedStream> {
        let server = Arc::clone(&self.credentials.borrow_and_update().server);
        let stream = limited(TlsAcceptor::from(server).accept(stream.buffered())).await?;
        let shown = stream.get_ref().1.peer_certificates();
        let certificate = self.check(shown)?;
        let revoked = revocation(self.credentials, shown.unwrap_or_default().to_vec(), None);
        let trust = Trust::new(revoked, None);
        Ok(BoxedStream::proven(stream, certificate, trust))
    }

    /// The far end's certificate is one of the authority's; here it must be one of the cluster's.
    fn check(&self, shown: Option<&[CertificateDer<'_>]>) -> io::Result<PeerCertificate> {
        let refused = |what: String| io::Error::new(io::ErrorKind::PermissionDenied, what);
        let first = shown.and_then(|chain| chain.first());
        let first = first.ok_or_else(|| refused("the peer presented no certificate".to_owned()))?;
        let certificate = PeerCertificate(first.clone().into_owned());
        if certificate.is_for(&self.cluster_name) {
            Ok(certificate)
        } else {
            let name = &self.cluster_name;
            Err(refused(format!(
                "the certificate is not valid for cluster {name}"
            )))
        }
    }
}

/// Completes when new credentials no longer accept a chain that was just verified. Its expiry alone does not count.
fn revocation(
    mut credentials: watch::Receiver<Credentials>,
    chain: Vec<CertificateDer<'static>>,
    server: Option<ServerName<'static>>,
) -> BoxFuture<'static, ()> {
    let verified_at = UnixTime::now();
    // Every read of the connection polls it.
    Box::pin(when_woken(async move {
        while credentials.changed().await.is_ok() {
            if !credentials
                .borrow()
                .accept(&chain, server.as_ref(), verified_at)
            {
                return;
            }
        }
        std::future::pending().await
    }))
}

async fn limited<T>(handshake: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::time::timeout(HANDSHAKE_LIMIT, handshake)
        .await
        .unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut)))
}

impl Net for SecureNet {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        let handshakes = self.handshakes.clone();
        let connecting = self.inner.connect(address.clone());
        Box::pin(async move { handshakes.connect(connecting.await?, address).await })
    }

    fn connect_unsecured(&self, address: String) -> BoxFuture<'static, io::Result<BoxedStream>> {
        self.inner.connect(address)
    }

    fn secure_outbound(
        &self,
        stream: BoxedStream,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxedStream>> {
        Box::pin(self.handshakes.clone().connect(stream, address))
    }

    fn secure_inbound(&self, stream: BoxedStream) -> BoxFuture<'static, io::Result<BoxedStream>> {
        Box::pin(self.handshakes.clone().accept(stream))
    }

    fn certificate_mismatches(&self) -> Vec<String> {
        self.handshakes.mismatches.describe()
    }

    fn listen(
        &self,
        address: String,
    ) -> BoxFuture<'static, io::Result<BoxStream<'static, io::Result<BoxedStream>>>> {
        let handshakes = self.handshakes.clone();
        let listening = self.inner.listen(address);
        Box::pin(async move {
            let mut in_progress = VecDeque::<oneshot::Sender<()>>::new();
            let proven = listening.await?.map(move |stream| {
                let handshakes = handshakes.clone();
                in_progress.retain(|slot| !slot.is_closed());
                if in_progress.len() >= HANDSHAKES {
                    in_progress.pop_front();
                }
                let (slot, evicted) = oneshot::channel();
                in_progress.push_back(slot);
                async move {
                    let stream = stream?;
                    let proven = tokio::select! {
                        biased;
                        proven = handshakes.accept(stream) => proven,
                        _ = evicted => Err(io::Error::other("too many TLS handshakes in progress")),
                    };
                    // A failed handshake concerns one connection, not the port.
                    Ok(proven
                        .inspect_err(|error| tracing::warn!(%error, "rejected a peer connection"))
                        .ok())
                }
            });
            let proven = proven.buffer_unordered(HANDSHAKES + 1);
            let proven = proven.filter_map(|result| async move { result.transpose() });
            Ok(proven.boxed())
        })
    }
}
