//! The network between nodes: with mutual TLS if configured, otherwise plain TCP within one machine.

use crate::config::Config;
use crate::credentials::reload::Reloader;
use crate::credentials::tls::{CertificateMetrics, PeerCredentials, TlsError};
use hikyaku_cluster::Clock;
use hikyaku_raft::{Net, SecureNet};
use std::sync::Arc;

/// The network between nodes, with the metrics of its certificate.
pub(crate) struct PeerNetwork {
    net: Arc<dyn Net>,
    metrics: Option<Arc<CertificateMetrics>>,
}

impl PeerNetwork {
    /// Reads the credentials, which have to be valid now, and adds them to the files that are read again.
    pub(crate) fn open(
        plain: Arc<dyn Net>,
        config: &Config,
        clock: &Arc<dyn Clock>,
        reloader: &mut Reloader,
    ) -> Result<Self, TlsError> {
        let tls = &config.cluster.tls;
        let (Some(files), Some(name)) = (tls.files(), &tls.name) else {
            return Ok(Self {
                net: plain,
                metrics: None,
            });
        };
        let names = [Some(name.clone()), config.certificate_name()];
        let names = names.into_iter().flatten().collect();
        let credentials = PeerCredentials::open(files, names, Arc::clone(clock))?;
        let net = SecureNet::new(plain, name, credentials.subscribe())?;
        let metrics = Some(credentials.metrics());
        reloader.add(credentials);
        Ok(Self {
            net: Arc::new(net),
            metrics,
        })
    }

    /// Metrics of the certificate; `None` without TLS.
    pub(crate) fn metrics(&self) -> Option<Arc<CertificateMetrics>> {
        self.metrics.clone()
    }

    /// The network.
    pub(crate) fn net(&self) -> Arc<dyn Net> {
        Arc::clone(&self.net)
    }
}
