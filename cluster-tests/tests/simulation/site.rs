//! The topology of a simulated cluster, and what its machines share.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hikyaku_cluster_tests::applied_entries::AppliedEntries;
use turmoil::Sim;

use super::endpoints::Endpoints;
use super::issuer::Issuer;
use super::links::Links;
use super::operator::Operator;
use super::tenants::Tenants;

/// The hosts of machines 1 to 7.
pub const HOSTS: [&str; 7] = [
    "node-1", "node-2", "node-3", "node-4", "node-5", "node-6", "node-7",
];

/// A limit on messages between nodes that simulated state and catalogues can exceed.
pub const SMALL_MESSAGE_BYTES: usize = 64 << 10;

/// The size and the limits of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Topology {
    /// How many nodes bootstrap the cluster; their numbers begin with 1.
    pub founders: u64,
    /// Replicas of each group.
    pub replication: u8,
    /// The limit on messages between nodes; `None` is the product's.
    pub message_bytes: Option<usize>,
    /// The largest log entry, which is a quarter of a segment.
    pub entry_bytes: u64,
    /// How much of its log a node retains.
    pub purge_budget_bytes: u64,
    /// How long a request is retried inside the cluster.
    pub request_budget: Duration,
    /// Whether requests need an access key. Otherwise all are the default tenant's.
    pub requires_signatures: bool,
    /// Whether nodes have a sealing key, and so encrypt messages.
    pub encrypts: bool,
    pub cluster_id: u128,
}

/// Shared by all machines of a run.
pub struct Site {
    pub topology: Topology,
    pub links: Links,
    pub endpoints: Endpoints,
    pub issuer: Arc<Issuer>,
    pub tenants: Tenants,
    pub operator: Operator,
    /// What replicas have applied.
    pub applied: AppliedEntries,
    /// The node that is to leave the cluster.
    pub leaver: OnceLock<u64>,
}

impl Topology {
    pub const THREE_REPLICAS: Self = Self {
        founders: 3,
        replication: 3,
        message_bytes: None,
        entry_bytes: 16 << 10,
        // Little, so that followers fall behind it.
        purge_budget_bytes: 192 << 10,
        // Shorter than the clients' timeout, so that most outcomes are known.
        request_budget: Duration::from_secs(4),
        requires_signatures: false,
        encrypts: false,
        cluster_id: 0x5eed,
    };

    pub const FIVE_REPLICAS: Self = Self {
        founders: 5,
        replication: 5,
        ..Self::THREE_REPLICAS
    };

    pub const fn with_small_messages(self) -> Self {
        Self {
            message_bytes: Some(SMALL_MESSAGE_BYTES),
            ..self
        }
    }

    /// The machine that may join later.
    pub fn spare(self) -> u64 {
        self.founders + 1
    }

    /// The machine without a volume.
    pub fn router(self) -> u64 {
        self.founders + 2
    }
}

impl Site {
    pub fn new(topology: Topology) -> Self {
        Self {
            topology,
            links: Links::default(),
            endpoints: Endpoints::default(),
            issuer: Arc::default(),
            tenants: Tenants::default(),
            operator: Operator::new(),
            applied: AppliedEntries::default(),
            leaver: OnceLock::new(),
        }
    }
}

/// The host of a machine.
pub fn host(number: u64) -> &'static str {
    HOSTS[number as usize - 1]
}

/// A simulation without hosts, which fails after `longest_run`.
pub fn simulation(seed: u64, longest_run: Duration) -> Sim<'static> {
    turmoil::Builder::new()
        .rng_seed(seed)
        .simulation_duration(longest_run)
        .tick_duration(Duration::from_millis(1))
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(15))
        .tcp_capacity(1 << 16)
        .build()
}
