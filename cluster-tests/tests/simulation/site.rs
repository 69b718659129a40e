//! The topology of a simulated cluster, and what its machines share.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use hikyaku_cluster_tests::applied_entries::AppliedEntries;
use hikyaku_metadata::Feature;
use hikyaku_server::config::{Config, PeerAddress};
use hikyaku_storage::LogConfig;
use tempfile::NamedTempFile;
use turmoil::Sim;

use super::access_keys;
use super::backlog::Backlog;
use super::endpoints::{DESCRIPTORS, Endpoints};
use super::idle_polls::IdlePolls;
use super::issuer::Issuer;
use super::links::Links;
use super::operator::Operator;
use super::queues::PORT;
use super::router_polls::RouterPolls;
use super::shape::{Shape, zone_name};
use super::spread_changes::SpreadChanges;
use super::tenants::Tenants;

/// Of the scenarios. Runs with random faults draw their number.
pub const PARTITIONS: u32 = 3;
const PEER_PORT: u16 = 9325;

/// The hosts of machines 1 to 41.
pub static HOSTS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let names = (1..=41).map(|number| &*format!("node-{number}").leak());
    names.collect()
});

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
    /// How long a request is retried inside the cluster, unless the seed draws less.
    pub request_budget: Duration,
    /// Whether requests need an access key. Otherwise all are the default tenant's.
    pub requires_signatures: bool,
    /// Whether nodes have a sealing key, and so encrypt messages.
    pub encrypts: bool,
    /// Whether tasks may fail. Otherwise that fails the run.
    pub injects_panics: bool,
    /// The file descriptors that each node has for HTTP subscriptions.
    pub webhook_descriptors: usize,
}

/// Shared by all machines of a run.
pub struct Site {
    pub topology: Topology,
    pub shape: Shape,
    /// What the configurations of all nodes have in common.
    pub config: Config,
    pub links: Links,
    pub endpoints: Endpoints,
    pub issuer: Arc<Issuer>,
    pub tenants: Tenants,
    pub backlog: Backlog,
    pub idle_polls: IdlePolls,
    /// Set if a tenant cancels receives on the first router.
    pub router_polls: Option<RouterPolls>,
    pub operator: Operator,
    pub spread_changes: SpreadChanges,
    /// What replicas have applied.
    pub applied: AppliedEntries,
    /// The node that is to leave the cluster.
    pub leaver: OnceLock<u64>,
    /// When the operator begins to finalize; `None` if the cluster starts at the latest format level.
    pub finalize_at: Option<Duration>,
    /// Set once that has succeeded.
    pub finalized: OnceLock<()>,
    _sealing_key: NamedTempFile,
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
        injects_panics: false,
        webhook_descriptors: DESCRIPTORS,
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

    /// The first machine without a volume.
    pub fn router(self) -> u64 {
        self.founders + 2
    }
}

impl Site {
    pub fn new(topology: Topology) -> Self {
        // Processes with one seed draw the same names, and a search for a free one would use the run's random numbers.
        let prefix = format!("hikyaku-sealing-key-{}-", std::process::id());
        let sealing_key =
            NamedTempFile::with_prefix(prefix).expect("there is a temporary directory");
        std::fs::write(&sealing_key, "0123456789abcdef".repeat(8)).expect("it has room");
        Self {
            topology,
            shape: Shape::default(),
            config: shared_config(topology, sealing_key.path()),
            links: Links::default(),
            endpoints: Endpoints::default(),
            issuer: Arc::default(),
            tenants: Tenants::default(),
            backlog: Backlog::default(),
            idle_polls: IdlePolls::default(),
            router_polls: None,
            operator: Operator::new(),
            spread_changes: SpreadChanges::default(),
            applied: AppliedEntries::default(),
            leaver: OnceLock::new(),
            finalize_at: None,
            finalized: OnceLock::new(),
            _sealing_key: sealing_key,
        }
    }

    /// The configuration of a machine's node.
    pub fn config_of(&self, number: u64) -> Config {
        let mut config = self.config.clone();
        config.roles.storage = number < self.topology.router();
        if config.roles.storage {
            config.cluster.peer_listen = Some((Ipv4Addr::UNSPECIFIED, PEER_PORT).into());
            config.cluster.advertise = Some(peer_address(number));
            config.cluster.zone = self.shape.zone_of(number).map(zone_name);
        } else if self.router_polls.is_some() {
            // The smallest budget that the server accepts.
            config.limits.bodies_bytes = 3 * config.limits.request_bytes;
        }
        config
    }

    /// The machines of a run with random faults: the founders, the spare and the routers.
    pub fn servers(&self) -> &'static [&'static str] {
        &HOSTS[..(self.topology.spare() + self.shape.routers) as usize]
    }

    /// The hosts of the founders and the spare in each zone.
    pub fn nodes_by_zone(&self) -> Vec<Vec<&'static str>> {
        let mut zones = vec![Vec::new(); self.shape.zones as usize];
        for number in 1..=self.topology.spare() {
            if let Some(zone) = self.shape.zone_of(number) {
                zones[zone as usize].push(host(number));
            }
        }
        zones
    }

    /// The capacity of each volume in a run with random faults.
    pub fn volume_bytes(&self) -> u64 {
        self.backlog.volume_bytes(self.config.storage.segment_bytes)
    }

    /// Waits for the finalization, if the cluster started without this feature.
    pub async fn wait_for(&self, feature: Feature) {
        let first_level = self.config.cluster.bootstrap_level;
        while !first_level.supports(feature) && self.finalized.get().is_none() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

fn peer_address(number: u64) -> PeerAddress {
    PeerAddress(format!("{}:{PEER_PORT}", host(number)))
}

fn shared_config(topology: Topology, sealing_key: &Path) -> Config {
    let mut config = Config::default();
    config.listen.set_port(PORT);
    config.cluster.peers = (1..=topology.founders).map(peer_address).collect();
    config.cluster.partitions = PARTITIONS;
    config.cluster.replication = topology.replication;
    // A queue is purged and made again within one storm.
    config.cluster.cooldown_ms = Some(500);
    config.limits.memory_bytes = 64 << 20;
    config.limits.request_budget_ms = topology.request_budget.as_millis() as u64;
    config.limits.stop_timeout_ms = 4_000;
    config.raft.checkpoint_every_entries = 150;
    config.raft.message_bytes_max = topology
        .message_bytes
        .unwrap_or(config.raft.message_bytes_max);
    config.storage = LogConfig {
        segment_bytes: 4 * topology.entry_bytes,
        max_entry_bytes: topology.entry_bytes,
        purge_budget_bytes: topology.purge_budget_bytes,
        // The scrub reads all there is every few seconds.
        scrub_bytes_per_second: 64 << 20,
        scrub_pause_ms: 3_000,
        ..LogConfig::small()
    };
    config.auth.accept_any_credentials = !topology.requires_signatures;
    if topology.requires_signatures {
        config.auth.keys = access_keys::keys();
    }
    config.auth.sealing_key_file = topology.encrypts.then(|| sealing_key.to_owned());
    config.topics.allowed_networks = vec!["127.0.0.0/8".parse().expect("a valid network")];
    config.topics.webhook_descriptors = topology.webhook_descriptors;
    config
}

/// The host of a machine.
pub fn host(number: u64) -> &'static str {
    HOSTS[number as usize - 1]
}

/// A simulation without hosts, which fails after `longest_run`. Its wall clocks begin at `wall_start` since the epoch.
pub fn simulation(seed: u64, longest_run: Duration, wall_start: Duration) -> Sim<'static> {
    turmoil::Builder::new()
        .epoch(std::time::UNIX_EPOCH + wall_start)
        .rng_seed(seed)
        .simulation_duration(longest_run)
        .tick_duration(Duration::from_millis(1))
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(15))
        .tcp_capacity(1 << 16)
        .build()
}
