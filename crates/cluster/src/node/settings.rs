//! The settings and parts of a node, and why it may not start.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{FormatLevel, JoinNode, PlacementLimits};
use hikyaku_raft::{OpenGroupError, OtherCluster, Peers, ProposeError, RaftNode};

use crate::encryption::wrapping::WrappingKeys;
use crate::metadata::catalogue_store::CatalogueCopy;
use crate::node::log_time_notes::TimeNotes;
use crate::partition::PartitionLimits;
use crate::ports::{ApplyObserver, Clock, Entropy, Processor};

/// The identity of a node and how it behaves.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    /// This node's id, minted into its volume.
    pub node: u64,
    /// The version and the commit of the program, for operators.
    pub release: String,
    /// The cluster it belongs to.
    pub cluster_id: u128,
    /// The id in its metadata, if its volumes were copied from those of another cluster.
    pub copy_of: Option<u128>,
    /// The founding nodes and their peer addresses, this one included.
    pub founders: Vec<(u64, String)>,
    /// Where to look for members when no node answers at the addresses in the metadata.
    pub contacts: Vec<String>,
    /// Whether the founding is still going on. The node then opens the replicas that the founding places on
    /// it, and gives groups their first members where it comes first, or where the nodes before it do not.
    /// May be repeated without harm.
    pub founds_groups: bool,
    /// Whether this node bootstrapped the cluster with this release's format level, before or since its last restart.
    pub bootstrapped_at_latest_level: bool,
    /// The format level that a new cluster takes unless it encrypts. Only the simulation has another than the latest.
    pub bootstrap_level: FormatLevel,
    /// The address and the certificate that this node announces at each start; `None` for a node that others
    /// do not reach.
    pub announces: Option<JoinNode>,
    /// How many replicas each group gets at the founding, if there are as many nodes.
    pub replication: u8,
    /// How the metadata leader places replicas.
    pub placement: PlacementLimits,
    /// How many partitions the cluster has. Decided at the founding.
    pub partitions: u32,
    /// Limits of each hosted partition.
    pub limits: PartitionLimits,
    /// Memory of all state machines, in bytes, beyond which sends are refused.
    pub memory_bytes: usize,
    /// How long a request waits for a leader before the caller sees an error.
    pub request_budget: Duration,
    /// The longest election timeout. For so long after it last heard the metadata leader, the node stays ready.
    pub election_timeout: Duration,
    /// Whether this node, as metadata leader, widens, moves and narrows queues by their load.
    pub grow_spreads: bool,
    /// Whether this node, as metadata leader, finalizes an upgrade as soon as all members run it.
    pub auto_finalize: bool,
    /// Whether the wall clocks are accepted at once after a long outage, as on a development server.
    pub accepts_outages: bool,
    /// For the whole cluster, in ms: how long the name of a deleted queue cannot be used again, and how long
    /// after a purge the next one is refused. Replaces what other nodes have set; `None` keeps it.
    pub cooldown_ms: Option<u64>,
}

/// The parts that a node is made of.
pub struct NodeParts {
    /// The other nodes.
    pub peers: Peers,
    /// The replicas on this node's volume; `None` for a router.
    pub replicas: Option<Arc<RaftNode>>,
    /// The machine's clocks.
    pub clock: Arc<dyn Clock>,
    /// The source of randomness.
    pub entropy: Arc<dyn Entropy>,
    /// The CPUs of the process; `None` if their use is unknown.
    pub processor: Option<Arc<dyn Processor>>,
    /// Where the copy of the catalogue is stored.
    pub catalogue: Arc<dyn CatalogueCopy>,
    /// Where log time is noted for the next start; `None` for a router, which has no volume.
    pub time_notes: Option<Arc<dyn TimeNotes>>,
    /// The keys that wrap data keys.
    pub wrapping: WrappingKeys,
    /// Observes what the partitions apply. For simulations; otherwise `None`.
    pub observer: Option<Arc<dyn ApplyObserver>>,
}

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A group cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenGroupError),
    /// A group cannot be given its first members.
    #[error("cannot bootstrap Raft group {group}: {source}")]
    Found {
        /// The group.
        group: u64,
        /// Why.
        source: ProposeError,
    },
    /// The node runs already with another volume. One of the two volumes is a copy.
    #[error("node {node:016x} is already running at {address}: its volume was copied")]
    Copied {
        /// The node.
        node: u64,
        /// Where it runs.
        address: String,
    },
    /// The node, or what its volume holds, belongs to another cluster.
    #[error(transparent)]
    OtherCluster(#[from] OtherCluster),
    /// The records of this node were lost during the founding. What its first replicas had promised is
    /// unknown.
    #[error(
        "the log was corrupted during cluster bootstrap: bootstrap the cluster again on empty volumes"
    )]
    LostAtFounding,
    /// The metadata name a partition that the cluster does not have.
    #[error("partition {0} does not exist")]
    NoSuchPartition(u32),
    /// The cluster was founded with another number of partitions, which never changes.
    #[error("the cluster has {founded} partitions, but cluster.partitions is {configured}")]
    Partitions {
        /// The number at the founding.
        founded: u32,
        /// The configured number.
        configured: u32,
    },
}
