//! This node's credentials for other nodes: its certificate, its key and the authorities that it trusts. They are replaced
//! without a restart.
//!
//! Each new connection between nodes uses the newest valid credentials. An authority is replaced in three steps, each on
//! every node before the next: trust both authorities, use a certificate of the new one, trust the new one alone.

use super::{CertificateMetrics, PairContents, PairFiles, TlsError, certificates, read};
use super::{Validity, check_replacement, validity};
use crate::credentials::reload::Reload;
use hikyaku_cluster::Clock;
use hikyaku_net::tls::credentials_digest;
use hikyaku_raft::Credentials;
use rustls::RootCertStore;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;
use zeroize::Zeroizing;

/// The files of a node's credentials, in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerFiles {
    /// The node's certificate and its key.
    pub pair: PairFiles,
    /// The authorities that it trusts.
    pub ca: PathBuf,
}

/// Credentials that follow changes of their files.
pub(crate) struct PeerCredentials {
    files: PeerFiles,
    /// The names that the certificate has to have: the cluster's, and the host at which other nodes reach this one.
    names: Vec<String>,
    /// The contents that were last checked; `None` if they have to be checked again although they are unchanged.
    checked: Option<PeerContents>,
    newest: watch::Sender<Credentials>,
    /// The validity of the newest certificate.
    validity: Option<Validity>,
    metrics: Arc<CertificateMetrics>,
    clock: Arc<dyn Clock>,
}

#[derive(PartialEq, Eq)]
struct PeerContents {
    pair: PairContents,
    ca: Zeroizing<Vec<u8>>,
}

impl PeerCredentials {
    /// Reads the files. The certificate has to be valid now, and for all of these names.
    pub(crate) fn open(
        files: PeerFiles,
        names: Vec<String>,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, TlsError> {
        let contents = PeerContents::read(&files)?;
        let (credentials, validity) = contents.credentials(&files, &names)?;
        let metrics = CertificateMetrics::new("hikyaku_peer_certificate", validity);
        metrics.set_digest(contents.digest(&files)?);
        Ok(Self {
            files,
            names,
            checked: Some(contents),
            newest: watch::Sender::new(credentials),
            validity,
            metrics: Arc::new(metrics),
            clock,
        })
    }

    /// Metrics of the certificate.
    pub(crate) fn metrics(&self) -> Arc<CertificateMetrics> {
        Arc::clone(&self.metrics)
    }

    /// The newest credentials, and each later change.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Credentials> {
        self.newest.subscribe()
    }

    /// Reads the files, and uses the credentials for new connections if they are new and valid.
    fn reload(&mut self) {
        let contents = match PeerContents::read(&self.files) {
            Ok(contents) => contents,
            Err(error) => return self.refuse_once(&error),
        };
        if self.checked.as_ref() == Some(&contents) {
            return;
        }
        let parsed = contents.credentials(&self.files, &self.names);
        let checked = parsed.and_then(|(credentials, new)| {
            let now_ms = self.clock.wall_ms();
            check_replacement(new, self.validity, now_ms, &self.files.pair.cert)?;
            Ok((credentials, new, contents.digest(&self.files)?))
        });
        match checked {
            Ok((credentials, validity, digest)) => {
                self.newest.send_replace(credentials);
                self.validity = validity;
                self.metrics.in_use(validity);
                self.metrics.set_digest(digest);
                self.metrics.renewed();
                let cert_file = self.files.pair.cert.display();
                tracing::info!(%cert_file, "reloaded the peer TLS credentials");
            }
            Err(error @ TlsError::NotNow { .. }) => return self.refuse_once(&error),
            Err(error) => self.refuse(&error),
        }
        self.checked = Some(contents);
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
        tracing::warn!(%error, "failed to reload the peer TLS credentials; keeping the previous ones");
    }
}

impl Reload for PeerCredentials {
    fn reload(&mut self, _forced: bool) {
        Self::reload(self);
    }
}

impl PeerContents {
    fn read(files: &PeerFiles) -> Result<Self, TlsError> {
        Ok(Self {
            pair: PairContents::read(&files.pair)?,
            ca: read(&files.ca)?,
        })
    }

    fn credentials(
        &self,
        files: &PeerFiles,
        names: &[String],
    ) -> Result<(Credentials, Option<Validity>), TlsError> {
        let own = Arc::new(self.pair.parse(&files.pair)?);
        let validity = validity(&own);
        let credentials = Credentials::new(self.authorities(files)?, own)?;
        match names.iter().find(|name| !credentials.are_for(name)) {
            None => Ok((credentials, validity)),
            Some(name) => Err(TlsError::NotFor {
                path: files.pair.cert.clone(),
                name: name.clone(),
            }),
        }
    }

    fn digest(&self, files: &PeerFiles) -> Result<String, TlsError> {
        let chain = certificates(&self.pair.cert, &files.pair.cert)?;
        Ok(credentials_digest(
            &chain,
            &certificates(&self.ca, &files.ca)?,
        ))
    }

    fn authorities(&self, files: &PeerFiles) -> Result<RootCertStore, TlsError> {
        let mut authorities = RootCertStore::empty();
        for certificate in certificates(&self.ca, &files.ca)? {
            let added = authorities.add(certificate);
            added.map_err(|error| TlsError::NoAuthority {
                path: files.ca.clone(),
                reason: error.to_string(),
            })?;
        }
        Ok(authorities)
    }
}
