//! The configured roles of a node and its place in the cluster.

use super::value::Value;
use crate::credentials::tls::{PairFiles, PeerFiles};
use hikyaku_metadata::{DEFAULT_REPLICATION, FormatLevel, PlacementLimits};
use hikyaku_raft::certificate_name;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The roles of a node. Every node accepts requests and forwards them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles {
    /// It has replicas, on a volume of its own.
    pub storage: bool,
}

/// This node's place in the cluster. Without peers it is a cluster of its own.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// Partitions that a new cluster is founded with; ignored once there is one.
    pub partitions: u32,
    /// Whether standard queues get more partitions under load. `false`: a queue keeps the partitions of its creation, or has as
    /// many as its attributes say.
    pub grow_queues: bool,
    /// Whether an upgrade is finalized as soon as all members run it. The metadata leader's value counts.
    pub auto_finalize: bool,
    /// The format level that a new cluster takes. No key sets it; the simulation lowers it to finalize later.
    pub bootstrap_level: FormatLevel,
    /// How long the name of a deleted queue cannot be used again, and how long after a purge the next one is refused, in ms; 0
    /// for test suites. The value belongs to the cluster: a node with another value changes it at its start, so the last node to
    /// start decides. `None`: the cluster keeps its value, which is SQS's 60 s at first.
    pub cooldown_ms: Option<u64>,
    /// Where other nodes connect.
    pub peer_listen: Option<SocketAddr>,
    /// Where other nodes reach this one; without it, at `peer_listen`.
    pub advertise: Option<PeerAddress>,
    /// Replicas of each group that a new cluster is founded with, where it has nodes for as many.
    pub replication: u8,
    /// How long a node may not answer before its replicas are placed on other nodes, in ms.
    pub replace_after_ms: u64,
    /// What this node would fail together with, such as a rack or a zone; `None`: unknown.
    pub zone: Option<String>,
    /// The zone whose nodes lead the partitions while they can. The metadata leader's value counts.
    pub leader_zone: Option<String>,
    /// The nodes that found the cluster; the list is the same on all of them. A node with a new volume asks them for a cluster to
    /// join.
    pub peers: Vec<PeerAddress>,
    /// The credentials for other nodes; without them all nodes are on one machine.
    pub tls: PeerTlsConfig,
}

/// A node's credentials for other nodes: all values or none.
#[derive(Clone, Debug, Default)]
pub struct PeerTlsConfig {
    /// The cluster's name: a DNS name that is in every node's certificate beside the node's own.
    pub name: Option<String>,
    /// The certificate of this node and its chain, in PEM.
    pub cert_file: Option<PathBuf>,
    /// The certificate's private key, in PEM.
    pub key_file: Option<PathBuf>,
    /// The trusted authorities, in PEM.
    pub ca_file: Option<PathBuf>,
}

impl PeerTlsConfig {
    /// The files, if they are configured.
    #[must_use]
    pub fn files(&self) -> Option<PeerFiles> {
        let cert = self.cert_file.clone()?;
        let key = self.key_file.clone()?;
        let pair = PairFiles { cert, key };
        let ca = self.ca_file.clone()?;
        Some(PeerFiles { pair, ca })
    }
}

impl ClusterConfig {
    /// This node's address for other nodes, as in the list of peers; `None` if it has none.
    #[must_use]
    pub fn address(&self) -> Option<PeerAddress> {
        let listen = || {
            self.peer_listen
                .map(|listen| PeerAddress(listen.to_string()))
        };
        self.advertise.clone().or_else(listen)
    }
}

impl Default for ClusterConfig {
    fn default() -> Self {
        Self {
            partitions: 32,
            grow_queues: true,
            auto_finalize: false,
            bootstrap_level: FormatLevel::LATEST,
            cooldown_ms: None,
            peer_listen: None,
            advertise: None,
            replication: DEFAULT_REPLICATION,
            replace_after_ms: PlacementLimits::default().replace_after_ms,
            zone: None,
            leader_zone: None,
            peers: Vec::new(),
            tls: PeerTlsConfig::default(),
        }
    }
}

/// The address of a node for other nodes: `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerAddress(pub String);

impl PeerAddress {
    /// Whether it is a loopback address.
    pub(crate) fn is_loopback(&self) -> bool {
        let host = certificate_name(&self.0).unwrap_or_default();
        let address: Result<IpAddr, _> = host.parse();
        host == "localhost" || address.is_ok_and(|address| address.is_loopback())
    }
}

impl Value for Roles {
    fn parse(text: &str) -> Result<Self, String> {
        let mut roles: Vec<&str> = text.split(',').map(str::trim).collect();
        roles.sort_unstable();
        match *roles {
            ["router", "storage"] => Ok(Self { storage: true }),
            ["router"] => Ok(Self { storage: false }),
            // There is no node that accepts no requests.
            _ => Err("expected storage,router or router".to_owned()),
        }
    }

    fn show(&self) -> String {
        let storage = if self.storage { "storage," } else { "" };
        format!("{storage}router")
    }
}

impl Value for PeerAddress {
    fn parse(text: &str) -> Result<Self, String> {
        let expected = "expected HOST:PORT, such as hikyaku-0.hikyaku:9325";
        let (host, port) = text.rsplit_once(':').ok_or(expected)?;
        let plain = !host.contains(|c: char| c.is_whitespace() || matches!(c, '=' | '/' | '@'));
        if host.is_empty() || !plain || port.parse::<u16>().is_err() {
            return Err(expected.to_owned());
        }
        Ok(Self(text.to_ascii_lowercase()))
    }

    fn show(&self) -> String {
        self.0.clone()
    }
}
