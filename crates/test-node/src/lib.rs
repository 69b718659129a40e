//! Nodes for the tests of crates, on simulated disks, a network in memory and a paused clock.
//!
//! They skip the bootstrap protocol and the volume's files. The simulation and the process tests run the whole server.

mod clock;
mod network;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_cluster::{
    CatalogueCopy, Clock, MemoryCopy, Node, NodeParts, NodeSettings, PartitionLimits,
    PeerWallClock, Processor, StartError, TimeNotes, WrappingKeys,
};
use hikyaku_delivery::policies::PolicyCache;
use hikyaku_delivery::{Delivery, TopicConfig};
use hikyaku_metadata::{FormatLevel, JoinNode, PlacementLimits};
use hikyaku_proto::founding;
use hikyaku_raft::{FoundingCalls, Identity, Net, Peers, RaftConfig, RaftNode};
use hikyaku_records::Records;
use hikyaku_storage::{Log, LogConfig, SimDisk, Work};

pub use clock::PausedClock;
pub use network::{LinkState, Wires, address};

/// The commands of topics, timers and replays on a node, without their background work.
pub fn delivery_of(node: &Arc<Node>) -> Delivery {
    let (records, policies) = (Records::start(Arc::clone(node)), PolicyCache::new(None));
    Delivery::new(
        records,
        &TopicConfig::default(),
        Arc::new(policies),
        "us-east-1",
        false,
        None,
    )
}

/// A node to be started. A test may change any field first.
#[expect(missing_docs, reason = "`NodeSettings` and `NodeParts` describe them")]
pub struct NodeBuilder {
    pub settings: NodeSettings,
    raft: RaftConfig,
    pub log: LogConfig,
    pub clock: Arc<dyn Clock>,
    pub processor: Option<Arc<dyn Processor>>,
    pub catalogue: Arc<dyn CatalogueCopy>,
    pub time_notes: Option<Arc<dyn TimeNotes>>,
    pub wrapping: WrappingKeys,
    pub peers: Peers,
    /// `None` for a router.
    disk: Option<Arc<SimDisk>>,
}

/// Responds to nodes that look for a cluster as if it knew none.
pub struct NoBootstrap;

impl NodeBuilder {
    /// A router of the cluster of nodes 1 to 3.
    pub fn router(net: Arc<dyn Net>, node: u64) -> Self {
        let founders: Vec<_> = (1..=3).map(|node| (node, address(node))).collect();
        Self {
            peers: Peers::new(net, Identity::new(node), founders.clone()),
            settings: NodeSettings {
                node,
                release: String::new(),
                cluster_id: 9,
                copy_of: None,
                founders,
                contacts: Vec::new(),
                founds_groups: true,
                bootstrapped_at_latest_level: true,
                bootstrap_level: FormatLevel::LATEST,
                announces: None,
                replication: 3,
                placement: PlacementLimits::default(),
                partitions: 2,
                limits: PartitionLimits::default(),
                memory_bytes: 1 << 30,
                request_budget: Duration::from_secs(20),
                election_timeout: RaftConfig::default().election_timeout(),
                grow_spreads: true,
                auto_finalize: false,
                // Without time notes, idle time before a restart looks like an outage.
                accepts_outages: true,
                cooldown_ms: None,
            },
            raft: RaftConfig::default(),
            log: LogConfig::small(),
            clock: PausedClock::start(),
            processor: None,
            catalogue: Arc::new(MemoryCopy::default()),
            time_notes: None,
            wrapping: WrappingKeys::default(),
            disk: None,
        }
    }

    /// One of the nodes 1 to 3, while they bootstrap their cluster.
    pub fn founder(wires: &Wires, node: u64, disk: &Arc<SimDisk>) -> Self {
        Self {
            disk: Some(Arc::clone(disk)),
            ..Self::router(Arc::new(wires.clone()), node)
        }
    }

    /// A node of that cluster after its bootstrap.
    pub fn member(wires: &Wires, node: u64, disk: &Arc<SimDisk>) -> Self {
        let mut builder = Self::founder(wires, node, disk);
        builder.settings.founds_groups = false;
        builder
    }

    /// Node 7, which is a cluster of its own.
    pub fn standalone(disk: &Arc<SimDisk>) -> Self {
        let wires = Wires::default();
        let mut builder = Self::founder(&wires, 7, disk);
        builder.settings.founders = vec![(7, String::new())];
        builder.peers = Peers::new(Arc::new(wires), Identity::new(7), []);
        builder
    }

    /// The node listens at this address, and tells the cluster.
    pub fn announcing(mut self, address: &str) -> Self {
        self.settings.announces = Some(JoinNode {
            node: self.settings.node,
            address: address.to_owned(),
            zone: String::new(),
            certificate_name: None,
            storage: true,
        });
        self
    }

    /// Replaces the settings of Raft.
    pub fn with_raft(mut self, raft: RaftConfig) -> Self {
        self.settings.election_timeout = raft.election_timeout();
        self.peers.set_message_bytes_max(raft.message_bytes_max);
        Self { raft, ..self }
    }

    /// Starts the node. It is not ready yet.
    pub async fn start(self) -> Arc<Node> {
        let announced = self.settings.announces.as_ref();
        let own_address =
            announced.map_or_else(|| address(self.settings.node), |join| join.address.clone());
        let replicas = self.open_replicas();
        let node = self.start_on(replicas.clone()).await.expect("starts");
        if let Some(raft) = replicas {
            let listening = raft.serve(own_address, Arc::new(NoBootstrap));
            listening.await.expect("listens");
        }
        node
    }

    /// The first half of [`Self::start`], for a test that bootstraps in between.
    pub fn open_replicas(&self) -> Option<Arc<RaftNode>> {
        let log = Log::open(self.disk.clone()?, self.log.clone(), Work::Task).expect("opens");
        let wall_clock = Arc::new(PeerWallClock(Arc::clone(&self.clock)));
        let (config, peers) = (self.raft.clone(), self.peers.clone());
        let raft = RaftNode::new(config, log, peers, wall_clock, Work::Task);
        Some(Arc::new(raft.expect("valid")))
    }

    /// The second half. It does not listen for peers.
    pub async fn start_on(self, replicas: Option<Arc<RaftNode>>) -> Result<Arc<Node>, StartError> {
        let parts = NodeParts {
            peers: self.peers,
            replicas,
            clock: self.clock,
            entropy: Arc::new(seeded::fill_bytes),
            processor: self.processor,
            catalogue: self.catalogue,
            time_notes: self.time_notes,
            wrapping: self.wrapping,
            observer: None,
        };
        Node::start(self.settings, parts).await
    }
}

impl FoundingCalls for NoBootstrap {
    fn look(&self) -> BoxFuture<'_, founding::Standing> {
        Box::pin(std::future::ready(founding::Standing::default()))
    }

    fn promise(&self, _: founding::PromiseRequest) -> BoxFuture<'_, founding::PromiseResponse> {
        Box::pin(std::future::ready(founding::PromiseResponse::default()))
    }
}
