//! One server of the product: its machine, and the processes that run on it one after the other.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use anyhow::Context;
use futures_util::future::BoxFuture;
use hikyaku_cluster::{
    Clock, MemoryCopy, Node, NodeParts, NodeSettings, PartitionLimits, PeerWallClock, SystemEntropy,
};
use hikyaku_cluster_tests::applied_entries::AppliedEntries;
use hikyaku_gateway::{Access, Gateway, GatewayConfig, GatewayLimits};
use hikyaku_metadata::{
    Command, JoinNode, JoinNodeError, NodeState, PlacementLimits, SetNodeState,
};
use hikyaku_proto::founding;
use hikyaku_raft::{FoundingCalls, Identity, Peers, RaftConfig, RaftNode};
use hikyaku_storage::{CrashKind, Log, LogConfig, OpenError, SimDisk, Work, quarantine};
use tokio::sync::watch;
use turmoil::net::TcpListener;

use super::ports::{ClientListener, MachineClocks, NodeClock, Notes, SimulatedNet};
use super::queues::PORT;

/// How many nodes found the cluster; their numbers begin with 1.
pub const FOUNDERS: u64 = 3;

const PEER_PORT: u16 = 9325;
const CLUSTER: u128 = 0x5eed;
const PARTITIONS: u32 = 3;
const MEMORY_BYTES: usize = 64 << 20;

/// Longer than a request's budget in the cluster, so that most outcomes are known.
const REQUEST_BUDGET: Duration = Duration::from_secs(4);

/// A queue is purged and made again within one storm.
const COOLDOWN_MS: u64 = 500;

/// How long a server that stops waits for its clients.
const DRAIN: Duration = Duration::from_secs(2);

/// Between two looks whether a node is to leave.
const LOOK: Duration = Duration::from_millis(500);

/// Entries between two checkpoints: few, so that there are many.
const CHECKPOINT_EVERY: u64 = 150;

/// What a node of this size has of its log: little, so that followers fall behind it.
const PURGE_BUDGET: u64 = 192 << 10;

/// The scrub reads all there is every few seconds.
const SCRUB_PAUSE_MS: u64 = 3_000;

/// How a process ended that was not killed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ended {
    /// It stopped in order, as requested.
    Stopped,
    /// It was removed from the cluster.
    Left,
    /// It could not go on.
    Failed(String),
}

/// A server's machine and what its processes have in common. The process is a host of the simulation.
pub struct Machine {
    number: u64,
    /// The disk as the present process sees it; a crash replaces it.
    disk: Mutex<Arc<SimDisk>>,
    /// An earlier state of the disk, to be put back.
    image: Mutex<Option<SimDisk>>,
    clocks: Arc<MachineClocks>,
    notes: Arc<Notes>,
    stop: watch::Sender<bool>,
    /// Whether the node may start; a machine that joins later waits for it.
    admitted: watch::Sender<bool>,
    founded: AtomicBool,
    ended: Mutex<Option<Ended>>,
    running: Mutex<Option<Running>>,
    /// The node that is to leave the cluster, as every machine knows it.
    leaves: Arc<Mutex<Option<u64>>>,
    /// What replicas of all machines have applied.
    applied: AppliedEntries,
}

struct Running {
    log: Log,
    node: Weak<Node>,
}

/// These nodes were founded before the run begins.
struct Settled;

impl FoundingCalls for Settled {
    fn look(&self) -> BoxFuture<'_, founding::Standing> {
        Box::pin(std::future::ready(founding::Standing::default()))
    }

    fn promise(&self, _: founding::PromiseRequest) -> BoxFuture<'_, founding::PromiseResponse> {
        Box::pin(std::future::ready(founding::PromiseResponse::default()))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn address(number: u64) -> String {
    format!("node-{number}:{PEER_PORT}")
}

fn log_config() -> LogConfig {
    LogConfig {
        purge_budget_bytes: PURGE_BUDGET,
        scrub_bytes_per_second: 64 << 20,
        scrub_pause_ms: SCRUB_PAUSE_MS,
        ..LogConfig::small()
    }
}

impl Machine {
    /// A machine with an empty disk.
    pub fn new(
        number: u64,
        disk: SimDisk,
        clocks: MachineClocks,
        leaves: &Arc<Mutex<Option<u64>>>,
        applied: AppliedEntries,
    ) -> Arc<Self> {
        let is_founder = number <= FOUNDERS;
        Arc::new(Self {
            number,
            disk: Mutex::new(Arc::new(disk)),
            image: Mutex::default(),
            clocks: Arc::new(clocks),
            notes: Arc::default(),
            stop: watch::Sender::new(false),
            admitted: watch::Sender::new(is_founder),
            founded: AtomicBool::new(!is_founder),
            ended: Mutex::default(),
            running: Mutex::default(),
            leaves: Arc::clone(leaves),
            applied,
        })
    }

    /// The number that its node has.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// The disk of the present process.
    pub fn disk(&self) -> Arc<SimDisk> {
        Arc::clone(&lock(&self.disk))
    }

    /// The clocks.
    pub fn clocks(&self) -> &MachineClocks {
        &self.clocks
    }

    /// The node, while it runs.
    pub fn node(&self) -> Option<Arc<Node>> {
        lock(&self.running)
            .as_ref()
            .and_then(|running| running.node.upgrade())
    }

    /// Damage on the disk that is not repaired yet; `None` while no node runs.
    pub fn open_damage(&self) -> Option<u64> {
        self.node()?;
        let running = lock(&self.running);
        running
            .as_ref()
            .map(|running| running.log.stats().damage.open)
    }

    /// Lets a machine join the cluster that was not among the first.
    pub fn admit(&self) {
        self.admitted.send_replace(true);
    }

    /// Lets the process stop in order.
    pub fn tell_to_stop(&self) {
        self.stop.send_replace(true);
    }

    /// Takes an image of the disk.
    pub fn take_image(&self) {
        *lock(&self.image) = Some(self.disk().image());
    }

    /// Puts the image in the place of the disk; the process that runs is to be killed.
    pub fn put_back_image(&self) {
        if let Some(image) = lock(&self.image).take() {
            // It may have been full at that time.
            image.set_capacity(None);
            *lock(&self.disk) = Arc::new(image);
        }
    }

    /// The process has ended in a crash; the next one finds what the crash left on the disk.
    pub fn died(&self, crash: CrashKind) {
        let mut disk = lock(&self.disk);
        *disk = Arc::new(disk.crash(crash));
        self.stop.send_replace(false);
        *lock(&self.running) = None;
    }

    /// How the last process ended by itself; `None` when it did not, or when this was asked before.
    pub fn take_end(&self) -> Option<Ended> {
        lock(&self.ended).take()
    }

    /// Runs the process. When it has ended, [`Machine::take_end`] says so, and the host is to be
    /// crashed: only that closes what the process left open.
    pub async fn live(self: Arc<Self>) {
        let ended = match self.serve().await {
            Ok(ended) => ended,
            Err(error) => Ended::Failed(format!("{error:#}")),
        };
        *lock(&self.ended) = Some(ended);
        std::future::pending().await
    }

    async fn serve(&self) -> anyhow::Result<Ended> {
        let mut admitted = self.admitted.subscribe();
        // The sender is this machine's.
        admitted.wait_for(|admitted| *admitted).await.ok();
        let founds_groups = !self.founded.load(Ordering::Relaxed);
        let log = self.open_log(founds_groups).context("the log")?;
        let founders: Vec<(u64, String)> = (1..=FOUNDERS).map(|n| (n, address(n))).collect();
        let identity = Identity::new(self.number);
        let peers = Peers::new(Arc::new(SimulatedNet), identity, founders.clone());
        let clock: Arc<dyn Clock> = Arc::new(NodeClock::new(&self.clocks));
        let told = Arc::new(PeerWallClock(Arc::clone(&clock)));
        let config = RaftConfig {
            checkpoint_every_entries: CHECKPOINT_EVERY,
            ..RaftConfig::default()
        };
        let raft = Arc::new(RaftNode::new(config, log.clone(), peers, told, Work::Task)?);
        let settings = self.settings(founders, founds_groups);
        let settled = Arc::new(Settled);
        raft.serve(address(self.number), settled).await?;
        let parts = NodeParts {
            peers: raft.peers().clone(),
            replicas: Some(raft),
            clock,
            entropy: Arc::new(SystemEntropy),
            catalogue: Arc::new(MemoryCopy::default()),
            time_notes: Some(Arc::clone(&self.notes) as _),
            observer: Some(Arc::new(self.applied.clone())),
        };
        let node = Node::start(settings, parts).await.context("the node")?;
        self.founded.store(true, Ordering::Relaxed);
        *lock(&self.running) = Some(Running {
            log: log.clone(),
            node: Arc::downgrade(&node),
        });
        let ended = self.run(&node).await?;
        node.stop().await;
        log.close().await;
        Ok(ended)
    }

    /// As the daemon does: a damaged log is set aside, if others have replicas of all that was in it.
    fn open_log(&self, founds_groups: bool) -> anyhow::Result<Log> {
        let disk = self.disk();
        let open = || Log::open(Arc::clone(&disk) as _, log_config(), Work::Task);
        match open() {
            Err(OpenError::Damaged { .. }) if !founds_groups => {
                quarantine(&*disk)?;
                Ok(open()?)
            }
            opened => Ok(opened?),
        }
    }

    fn settings(&self, founders: Vec<(u64, String)>, founds_groups: bool) -> NodeSettings {
        NodeSettings {
            node: self.number,
            release: String::new(),
            cluster_id: CLUSTER,
            copy_of: None,
            founders,
            contacts: Vec::new(),
            founds_groups,
            announces: Some(JoinNode {
                node: self.number,
                address: address(self.number),
                zone: String::new(),
                certificate_name: None,
                storage: true,
            }),
            replication: 3,
            placement: PlacementLimits::default(),
            partitions: PARTITIONS,
            limits: PartitionLimits::default(),
            memory_bytes: MEMORY_BYTES,
            request_budget: REQUEST_BUDGET,
            grow_spreads: true,
            auto_finalize: false,
            cooldown_ms: Some(COOLDOWN_MS),
        }
    }

    /// Serves clients until the process is to stop or the cluster refuses it.
    async fn run(&self, node: &Arc<Node>) -> anyhow::Result<Ended> {
        let listener = ClientListener(TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?);
        let config = GatewayConfig {
            limits: GatewayLimits {
                drain_timeout: DRAIN,
                ..GatewayLimits::default()
            },
            ..GatewayConfig::default()
        };
        let gateway = Arc::new(Gateway::new(Arc::clone(node), config, Access::anyone()));
        let (close, closed) = watch::channel(false);
        let serving = gateway.serve(listener, closed);
        let mut stop = self.stop.subscribe();
        let told = async {
            tokio::select! {
                // The sender is this machine's.
                _ = stop.wait_for(|stop| *stop) => Ended::Stopped,
                refusal = node.refused() => {
                    assert_eq!(refusal, JoinNodeError::Decommissioned(self.number));
                    Ended::Left
                }
                () = self.dismiss(node) => Ended::Stopped,
            }
        };
        let ended = async {
            let ended = told.await;
            close.send_replace(true);
            ended
        };
        let ((), ended) = tokio::join!(serving, ended);
        Ok(ended)
    }

    /// Decommissions the node that is to leave, whenever there is one; never ends.
    async fn dismiss(&self, node: &Node) {
        loop {
            tokio::time::sleep(LOOK).await;
            let leaver = *lock(&self.leaves);
            let cluster = node.catalogue().cluster();
            let record = cluster.as_ref().zip(leaver);
            let record = record.and_then(|(cluster, leaver)| cluster.node(leaver));
            let Some(record) = record.filter(|record| record.state == NodeState::Active) else {
                continue;
            };
            let dismissal = SetNodeState {
                node: record.node,
                state: NodeState::Decommissioned,
            };
            // Every node tries, and tries again after a failure.
            let told = node.control().execute(Command::SetNodeState(dismissal));
            told.await.ok();
        }
    }
}
