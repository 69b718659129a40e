//! The configuration of one node: its sections and their defaults.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use hikyaku_aws::network::Network;
use hikyaku_raft::{RaftConfig, certificate_name};
use hikyaku_storage::LogConfig;

use super::admin::AdminConfig;
use super::auth::AuthConfig;
use super::clients::{PageOrigin, PublicUrl};
use super::cluster::{ClusterConfig, Roles};
use super::encryption::EncryptionConfig;
use super::limits::Limits;
use super::log::LogOutput;
use super::metrics::MetricsConfig;
use super::tls::TlsConfig;
use super::topics::TopicsConfig;
use super::traces::TracesConfig;

/// The configuration of one node, whole.
#[derive(Clone, Debug)]
pub struct Config {
    /// The version and the commit of the program, which operators see. No key sets it.
    pub release: String,
    /// Where clients connect.
    pub listen: SocketAddr,
    /// Scheme, host and port that queue URLs begin with; `None`: those of the request.
    pub public_url: Option<PublicUrl>,
    /// Networks of proxies whose headers about the client are trusted.
    pub trusted_proxies: Vec<Network>,
    /// Origins of web pages that may send requests.
    pub cors_origins: Vec<PageOrigin>,
    /// The region in the ARNs of queues.
    pub region: String,
    /// The directory of the node's volume.
    pub data_dir: PathBuf,
    /// The roles of the node.
    pub roles: Roles,
    /// This node's place in the cluster.
    pub cluster: ClusterConfig,
    /// Access keys and rules of authentication.
    pub auth: AuthConfig,
    /// Encryption at rest.
    pub encryption: EncryptionConfig,
    /// The port of operators.
    pub admin: AdminConfig,
    /// TLS on the port of clients.
    pub tls: TlsConfig,
    /// Limits for clients, tenants and stops.
    pub limits: Limits,
    /// Topics and their deliveries.
    pub topics: TopicsConfig,
    /// Timing of the Raft groups.
    pub raft: RaftConfig,
    /// The shared log.
    pub storage: LogConfig,
    /// Log output.
    pub log: LogOutput,
    /// Queues with metrics of their own.
    pub metrics: MetricsConfig,
    /// Traces of requests.
    pub traces: TracesConfig,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            release: env!("CARGO_PKG_VERSION").to_owned(),
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 9324)),
            public_url: None,
            trusted_proxies: Vec::new(),
            cors_origins: Vec::new(),
            region: "us-east-1".to_owned(),
            data_dir: PathBuf::from("/var/lib/hikyaku"),
            roles: Roles { storage: true },
            cluster: ClusterConfig::default(),
            auth: AuthConfig::default(),
            encryption: EncryptionConfig::default(),
            admin: AdminConfig::default(),
            tls: TlsConfig::default(),
            limits: Limits::default(),
            topics: TopicsConfig::default(),
            raft: RaftConfig::default(),
            storage: LogConfig::default(),
            log: LogOutput::default(),
            metrics: MetricsConfig::default(),
            traces: TracesConfig::default(),
        }
    }
}

impl Config {
    /// The scheme of the port of clients: `https` with a certificate, otherwise `http`.
    #[must_use]
    pub fn scheme(&self) -> &'static str {
        match self.tls.files() {
            Some(_) => "https",
            None => "http",
        }
    }

    /// The scheme of the port of operators, which has the certificate of the port of clients if it has none of its own.
    #[must_use]
    pub fn admin_scheme(&self) -> &'static str {
        match self.admin.files() {
            Some(_) => "https",
            None => self.scheme(),
        }
    }

    /// The name that this node's certificate must have for other nodes: the host of its address. `None` for a node without storage,
    /// which no other node connects to, and without TLS among nodes.
    #[must_use]
    pub fn certificate_name(&self) -> Option<String> {
        self.cluster.tls.files().filter(|_| self.roles.storage)?;
        let address = self.cluster.address()?;
        certificate_name(&address.0).map(str::to_owned)
    }
}
