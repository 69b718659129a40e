//! The certificates of this node's ports, which are replaced without a restart.
//!
//! The files are read when the node starts, and then at an interval, and compared by content: a mounted secret changes
//! through symbolic links, so its modification times mean nothing. New connections use the newest valid certificate;
//! open connections keep theirs. Files that are invalid, half written or expired cause a warning and a metric, and the
//! certificate in use stays.
//!
//! The crypto provider AWS-LC is named explicitly, because rustls has no default when a second one is linked into the
//! process. No message contains a part of a key, not even of a line that could not be parsed.

mod metrics;
mod peers;

pub(crate) use metrics::CertificateMetrics;
pub(crate) use peers::PeerCredentials;
pub use peers::PeerFiles;

use crate::credentials::reload::Reload;
use hikyaku_cluster::Clock;
use hikyaku_net::{Moment, Validity};
use hikyaku_raft::CredentialsError;
use hikyaku_tasks::RwLock;
use hikyaku_text::read_pem;
use rustls::InconsistentKeys;
use rustls::ServerConfig;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zeroize::Zeroizing;

/// ALPN names of the protocols that clients and operators use.
const HTTP_1_1: &[u8] = b"http/1.1";
const HTTP_2: &[u8] = b"h2";

/// The files of a certificate with its chain, and of its private key; both in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PairFiles {
    /// The certificate, then the rest of its chain.
    pub cert: PathBuf,
    /// The private key of the first certificate.
    pub key: PathBuf,
}

/// Why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// A file is not PEM, or ends too early.
    #[error("{} is not valid PEM, or is truncated", .0.display())]
    NotPem(PathBuf),
    /// A file is PEM, of something else.
    #[error("{} contains no {what}", path.display())]
    Absent {
        /// The file.
        path: PathBuf,
        /// What is missing.
        what: &'static str,
    },
    /// The type of the key is not supported, or the certificate cannot be parsed.
    #[error("cannot use private key {} with certificate {}: {reason}", files.key.display(), files.cert.display())]
    Unusable {
        /// The certificate and its key.
        files: PairFiles,
        /// Why; without anything of the key.
        reason: String,
    },
    /// The key belongs to another certificate.
    #[error("private key {} does not match certificate {}", .0.key.display(), .0.cert.display())]
    Mismatch(PairFiles),
    /// A new certificate is expired or not valid yet, and the one in use is valid.
    #[error("certificate {} is only valid from {from} to {until}", path.display())]
    NotNow {
        /// The file.
        path: PathBuf,
        /// The start of its validity.
        from: Moment,
        /// The end of its validity.
        until: Moment,
    },
    /// A certificate is not for this node or this cluster.
    #[error("certificate {} is not valid for the name {name}", path.display())]
    NotFor {
        /// The file.
        path: PathBuf,
        /// The name that it lacks.
        name: String,
    },
    /// A certificate of an authority cannot be used.
    #[error("invalid CA certificates in {}: {reason}", path.display())]
    NoAuthority {
        /// The file.
        path: PathBuf,
        /// Why.
        reason: String,
    },
    /// Nodes cannot authenticate each other with these credentials.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// There are no random numbers for session tickets, or no common TLS version.
    #[error("cannot initialize TLS: {0}")]
    Provider(rustls::Error),
}

/// The certificate and key for new connections.
struct CurrentPair(RwLock<Arc<CertifiedKey>>);

/// The contents of the files of a certificate and its key.
#[derive(PartialEq, Eq)]
struct PairContents {
    cert: Zeroizing<Vec<u8>>,
    key: Zeroizing<Vec<u8>>,
}

/// A certificate with its key, which follows changes of their files.
pub(crate) struct Certificate {
    files: PairFiles,
    clock: Arc<dyn Clock>,
    /// The contents that were last checked; `None` if they have to be checked again although they are unchanged.
    checked: Option<PairContents>,
    current: Arc<CurrentPair>,
    metrics: Arc<CertificateMetrics>,
}

impl Certificate {
    /// Reads the certificate of the clients' port, which has to be valid now.
    pub(crate) fn of_clients_port(
        files: PairFiles,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, TlsError> {
        Self::open(files, clock, "hikyaku_tls_certificate")
    }

    /// The same for the operators' port, if it has a certificate of its own.
    pub(crate) fn of_admin_port(files: PairFiles, clock: Arc<dyn Clock>) -> Result<Self, TlsError> {
        Self::open(files, clock, "hikyaku_admin_certificate")
    }

    fn open(
        files: PairFiles,
        clock: Arc<dyn Clock>,
        metrics_prefix: &'static str,
    ) -> Result<Self, TlsError> {
        let contents = PairContents::read(&files)?;
        let pair = contents.parse(&files)?;
        let metrics = CertificateMetrics::new(metrics_prefix, validity(&pair));
        Ok(Self {
            files,
            clock,
            checked: Some(contents),
            current: Arc::new(CurrentPair(RwLock::new(Arc::new(pair)))),
            metrics: Arc::new(metrics),
        })
    }

    /// The TLS configuration of the clients' port: TLS 1.2 or 1.3, with HTTP/1.1.
    pub(crate) fn client_port(&self) -> Result<ServerConfig, TlsError> {
        self.port(&[HTTP_1_1])
    }

    /// The TLS configuration of the operators' port: with HTTP/2 for gRPC, or HTTP/1.1 for metrics.
    pub(crate) fn admin_port(&self) -> Result<ServerConfig, TlsError> {
        self.port(&[HTTP_2, HTTP_1_1])
    }

    fn port(&self, protocols: &[&[u8]]) -> Result<ServerConfig, TlsError> {
        let builder = ServerConfig::builder_with_provider(Arc::new(provider()));
        let builder = builder.with_protocol_versions(rustls::ALL_VERSIONS);
        let builder = builder.map_err(TlsError::Provider)?;
        let current: Arc<dyn ResolvesServerCert> = Arc::clone(&self.current) as _;
        let mut config = builder.with_no_client_auth().with_cert_resolver(current);
        config.alpn_protocols = protocols.iter().map(|it| it.to_vec()).collect();
        // With tickets clients keep the state of their sessions, so the server needs no cache for it.
        config.ticketer = aws_lc_rs::Ticketer::new().map_err(TlsError::Provider)?;
        Ok(config)
    }

    /// Checks that clients accept its dates now.
    pub(crate) fn check_valid_now(&self) -> Result<(), TlsError> {
        let validity = validity(&self.current.get());
        check_replacement(validity, None, self.clock.wall_ms(), &self.files.cert)
    }

    /// Its metrics.
    pub(crate) fn metrics(&self) -> Arc<CertificateMetrics> {
        Arc::clone(&self.metrics)
    }

    /// Reads the files, and uses the certificate for new connections if it is new and valid.
    fn reload(&mut self) {
        let contents = match PairContents::read(&self.files) {
            Ok(contents) => contents,
            Err(error) => return self.refuse_once(&error),
        };
        if self.checked.as_ref() == Some(&contents) {
            return;
        }
        let parsed = contents.parse(&self.files);
        match parsed.and_then(|it| self.check_validity(it)) {
            Ok(pair) => self.replace(pair),
            Err(error @ TlsError::NotNow { .. }) => return self.refuse_once(&error),
            Err(error) => self.refuse(&error),
        }
        self.checked = Some(contents);
    }

    fn check_validity(&self, pair: CertifiedKey) -> Result<CertifiedKey, TlsError> {
        let (new, old) = (validity(&pair), validity(&self.current.get()));
        check_replacement(new, old, self.clock.wall_ms(), &self.files.cert)?;
        Ok(pair)
    }

    fn replace(&self, pair: CertifiedKey) {
        self.metrics.in_use(validity(&pair));
        let before = self.current.replace(pair);
        if before.cert == self.current.get().cert {
            return; // The files hold the certificate in use again, or only white space changed.
        }
        self.metrics.renewed();
        tracing::info!(cert_file = %self.files.cert.display(), "reloaded the certificate");
    }

    /// Refuses for a reason that may pass without a change of the files: they are checked each time, but only the first
    /// refusal is logged and counted.
    fn refuse_once(&mut self, error: &TlsError) {
        if self.checked.take().is_some() || !self.metrics.is_refused() {
            self.refuse(error);
        }
    }

    fn refuse(&self, error: &TlsError) {
        self.metrics.refused();
        tracing::warn!(%error, "failed to reload the certificate; keeping the previous one");
    }
}

impl Reload for Certificate {
    fn reload(&mut self, _forced: bool) {
        Self::reload(self);
    }
}

impl PairContents {
    fn read(files: &PairFiles) -> Result<Self, TlsError> {
        Ok(Self {
            cert: read(&files.cert)?,
            key: read(&files.key)?,
        })
    }

    /// Parses the certificate and its key, and checks that they belong together.
    fn parse(&self, files: &PairFiles) -> Result<CertifiedKey, TlsError> {
        let chain = certificates(&self.cert, &files.cert)?;
        let key = PrivateKeyDer::from_pem_slice(&self.key);
        let key = key.map_err(|error| not_pem(&error, &files.key, "private key"))?;
        CertifiedKey::from_der(chain, key, &provider()).map_err(|error| match error {
            rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
                TlsError::Mismatch(files.clone())
            }
            other => TlsError::Unusable {
                files: files.clone(),
                reason: other.to_string(),
            },
        })
    }
}

impl CurrentPair {
    // A panic cannot leave the pair half changed, so a poisoned lock is used as it is.
    fn get(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.0.read_ignoring_poison())
    }

    /// Gives the pair that was in use before.
    fn replace(&self, pair: CertifiedKey) -> Arc<CertifiedKey> {
        let mut current = self.0.write_ignoring_poison();
        std::mem::replace(&mut *current, Arc::new(pair))
    }
}

impl ResolvesServerCert for CurrentPair {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.get())
    }
}

impl fmt::Debug for CurrentPair {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("CurrentPair")
            .finish_non_exhaustive()
    }
}

/// Refuses a new certificate that is expired or not valid yet, if the one in use is valid.
fn check_replacement(
    new: Option<Validity>,
    old: Option<Validity>,
    now_ms: u64,
    path: &Path,
) -> Result<(), TlsError> {
    let now = now_ms / 1_000;
    let is_valid =
        |it: &Validity| (it.from.unix_seconds()..=it.until.unix_seconds()).contains(&now);
    match new.filter(|it| !is_valid(it)) {
        Some(Validity { from, until }) if old.is_none_or(|it| is_valid(&it)) => {
            let path = path.to_owned();
            Err(TlsError::NotNow { path, from, until })
        }
        Some(_) | None => Ok(()),
    }
}

fn validity(pair: &CertifiedKey) -> Option<Validity> {
    Validity::of(pair.cert.first()?)
}

fn provider() -> CryptoProvider {
    aws_lc_rs::default_provider()
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, TlsError> {
    read_pem(path).map_err(|source| TlsError::Read {
        path: path.to_owned(),
        source,
    })
}

/// Parses the certificates of a file, which must have at least one.
fn certificates(contents: &[u8], path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    match CertificateDer::pem_slice_iter(contents).collect::<Result<Vec<_>, _>>() {
        Ok(found) if found.is_empty() => Err(pem::Error::NoItemsFound),
        parsed => parsed,
    }
    .map_err(|error| not_pem(&error, path, "certificate"))
}

/// The error for a file that could not be parsed. It has nothing of the contents, which may be a part of a key.
fn not_pem(error: &pem::Error, path: &Path, what: &'static str) -> TlsError {
    let path = path.to_owned();
    match error {
        pem::Error::NoItemsFound => TlsError::Absent { path, what },
        _ => TlsError::NotPem(path),
    }
}

#[cfg(test)]
mod tests;
