//! One server of the product: its machine, and the processes that run on it one after the other.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use anyhow::Context;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use hikyaku_cluster::{
    Clock, MemoryCopy, Node, NodeParts, NodeSettings, PartitionLimits, PeerWallClock,
    SystemEntropy, WrappingKeys,
};
use hikyaku_gateway::{Access, Gateway, GatewayConfig, GatewayLimits};
use hikyaku_metadata::{
    Command, JoinNode, JoinNodeError, NodeState, PlacementLimits, SealingKey, SealingKeys,
    SetNodeState,
};
use hikyaku_proto::founding;
use hikyaku_raft::{FoundingCalls, Identity, Peers, RaftConfig, RaftNode};
use hikyaku_storage::{CrashKind, Log, LogConfig, OpenError, SimDisk, Work, quarantine};
use tokio::sync::{mpsc, watch};
use turmoil::Sim;
use turmoil::net::TcpListener;

use super::ports::{ClientListener, MachineClocks, NodeClock, Notes, SimulatedNet};
use super::queues::PORT;
use super::site::{Site, Topology, host};
use super::{access_keys, admin_port};

const PEER_PORT: u16 = 9325;
pub const PARTITIONS: u32 = 3;
const MEMORY_BYTES: usize = 64 << 20;

/// A queue is purged and made again within one storm.
const COOLDOWN_MS: u64 = 500;

/// How long a server that stops waits for its clients.
const DRAIN: Duration = Duration::from_secs(2);

/// Between two looks whether a node is to leave.
const LOOK: Duration = Duration::from_millis(500);

/// Entries between two checkpoints: few, so that there are many.
const CHECKPOINT_EVERY: u64 = 150;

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
    /// The stored copy of the catalogue, which a storage node's next process starts from.
    catalogue: Arc<MemoryCopy>,
    stop: watch::Sender<bool>,
    /// Whether the node may start; a machine that joins later waits for it.
    admitted: watch::Sender<bool>,
    founded: AtomicBool,
    ended: Mutex<Option<Ended>>,
    running: Mutex<Option<Running>>,
    site: Arc<Site>,
}

/// Requests that a scenario makes inside a process.
pub type Job = Box<dyn FnOnce(Arc<Node>) -> LocalBoxFuture<'static, ()> + Send>;

struct Running {
    /// `None` on a router.
    log: Option<Log>,
    jobs: mpsc::Sender<Job>,
    node: Weak<Node>,
    records: Weak<hikyaku_records::Records>,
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

fn log_config(topology: Topology) -> LogConfig {
    LogConfig {
        segment_bytes: 4 * topology.entry_bytes,
        max_entry_bytes: topology.entry_bytes,
        purge_budget_bytes: topology.purge_budget_bytes,
        scrub_bytes_per_second: 64 << 20,
        scrub_pause_ms: SCRUB_PAUSE_MS,
        ..LogConfig::small()
    }
}

fn wrapping_keys(topology: Topology) -> WrappingKeys {
    let keys = || SealingKeys::new(SealingKey::new([7_u8; 64].into()), None);
    WrappingKeys {
        sealing: topology.encrypts.then(keys),
        service: None,
        on_bootstrap: true,
    }
}

impl Machine {
    /// Adds a machine with an empty disk to the simulation.
    pub fn add(
        sim: &mut Sim<'_>,
        number: u64,
        disk: SimDisk,
        clocks: MachineClocks,
        site: &Arc<Site>,
    ) -> Arc<Self> {
        let is_founder = number <= site.topology.founders;
        let machine = Arc::new(Self {
            number,
            disk: Mutex::new(Arc::new(disk)),
            image: Mutex::default(),
            clocks: Arc::new(clocks),
            notes: Arc::default(),
            catalogue: Arc::default(),
            stop: watch::Sender::new(false),
            admitted: watch::Sender::new(is_founder),
            founded: AtomicBool::new(!is_founder),
            ended: Mutex::default(),
            running: Mutex::default(),
            site: Arc::clone(site),
        });
        let hosted = Arc::clone(&machine);
        sim.host(host(number), move || {
            let machine = Arc::clone(&hosted);
            async move {
                machine.live().await;
                Ok(())
            }
        });
        machine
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

    /// Its usage and audit log, while it runs.
    pub fn records(&self) -> Option<Arc<hikyaku_records::Records>> {
        lock(&self.running).as_ref()?.records.upgrade()
    }

    /// Damage on the disk that is not repaired yet; `None` while no node runs.
    pub fn open_damage(&self) -> Option<u64> {
        self.node()?;
        Some(self.log()?.stats().damage.open)
    }

    /// Whether this node can bring a new replica up to date only with a snapshot.
    pub fn has_purged_every_group(&self) -> bool {
        self.log().is_some_and(|log| {
            log.groups()
                .into_iter()
                .all(|it| log.group(it).state().last_purged.is_some())
        })
    }

    fn log(&self) -> Option<Log> {
        lock(&self.running).as_ref()?.log.clone()
    }

    /// Runs a job in the process.
    pub fn submit(&self, job: Job) {
        let running = lock(&self.running);
        let jobs = &running.as_ref().expect("the process runs").jobs;
        jobs.try_send(job).expect("one job runs at a time");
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
    async fn live(self: Arc<Self>) {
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
        let topology = self.site.topology;
        let log = (self.number != topology.router()).then(|| self.open_log(founds_groups));
        let log = log.transpose().context("the log")?;
        let founders: Vec<(u64, String)> =
            (1..=topology.founders).map(|n| (n, address(n))).collect();
        let net = SimulatedNet {
            machine: self.number,
            links: self.site.links.clone(),
        };
        let identity = Identity::new(self.number);
        let peers = Peers::new(Arc::new(net), identity, founders.clone());
        let clock: Arc<dyn Clock> = Arc::new(NodeClock::new(&self.clocks));
        let told = Arc::new(PeerWallClock(Arc::clone(&clock)));
        if let Some(bytes) = topology.message_bytes {
            peers.set_message_bytes_max(bytes);
        }
        let config = RaftConfig {
            message_bytes_max: peers.message_bytes_max(),
            checkpoint_every_entries: CHECKPOINT_EVERY,
            ..RaftConfig::default()
        };
        let mut replicas = None;
        if let Some(log) = &log {
            let raft = RaftNode::new(config, log.clone(), peers.clone(), told, Work::Task)?;
            raft.serve(address(self.number), Arc::new(Settled)).await?;
            replicas = Some(Arc::new(raft));
        }
        let settings = self.settings(founders, founds_groups);
        let catalogue = match log {
            Some(_) => Arc::clone(&self.catalogue),
            None => Arc::default(),
        };
        let parts = NodeParts {
            peers,
            replicas,
            clock,
            entropy: Arc::new(SystemEntropy),
            catalogue,
            time_notes: log.is_some().then(|| Arc::clone(&self.notes) as _),
            wrapping: wrapping_keys(topology),
            observer: Some(Arc::new(self.site.applied.clone())),
        };
        let node = Node::start(settings, parts).await.context("the node")?;
        node.start_issuer_fetcher(Arc::clone(&self.site.issuer) as _);
        self.founded.store(true, Ordering::Relaxed);
        let (jobs, submitted) = mpsc::channel(1);
        *lock(&self.running) = Some(Running {
            jobs,
            log: log.clone(),
            node: Arc::downgrade(&node),
            records: Weak::new(),
        });
        let ended = self.run(&node, submitted).await?;
        node.stop().await;
        if let Some(log) = log {
            log.close().await;
        }
        Ok(ended)
    }

    /// As the daemon does: a damaged log is set aside, if others have replicas of all that was in it.
    fn open_log(&self, founds_groups: bool) -> anyhow::Result<Log> {
        let disk = self.disk();
        let open = || {
            Log::open(
                Arc::clone(&disk) as _,
                log_config(self.site.topology),
                Work::Task,
            )
        };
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
            cluster_id: self.site.topology.cluster_id,
            copy_of: None,
            founders,
            contacts: Vec::new(),
            founds_groups,
            bootstrapped_at_latest_level: true,
            announces: Some(JoinNode {
                node: self.number,
                address: address(self.number),
                zone: String::new(),
                certificate_name: None,
                storage: true,
            }),
            replication: self.site.topology.replication,
            placement: PlacementLimits::default(),
            partitions: PARTITIONS,
            limits: PartitionLimits::default(),
            memory_bytes: MEMORY_BYTES,
            request_budget: self.site.topology.request_budget,
            election_timeout: RaftConfig::default().election_timeout(),
            grow_spreads: true,
            auto_finalize: false,
            cooldown_ms: Some(COOLDOWN_MS),
        }
    }

    /// Serves clients until the process is to stop or the cluster refuses it.
    async fn run(&self, node: &Arc<Node>, mut jobs: mpsc::Receiver<Job>) -> anyhow::Result<Ended> {
        let listener = ClientListener(TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?);
        let config = GatewayConfig {
            limits: GatewayLimits {
                drain_timeout: DRAIN,
                ..GatewayLimits::default()
            },
            topics: self.site.endpoints.config(self.number),
            ..GatewayConfig::default()
        };
        let mut access = match self.site.topology.requires_signatures {
            true => access_keys::access(Arc::new(NodeClock::new(&self.clocks))),
            false => Access::anyone(),
        };
        if let Some(sealing) = node.wrapping_keys().sealing.clone() {
            access = access.with_sealing_keys(sealing);
        }
        let gateway = Arc::new(Gateway::without_node(
            watch::channel(String::new()).1,
            config,
            access,
        ));
        let records = hikyaku_records::Records::start(Arc::clone(node));
        let _delivering = hikyaku_delivery::start(&gateway.set_node(&records));
        if let Some(running) = &mut *lock(&self.running) {
            running.records = Arc::downgrade(&records);
        }
        let (close, closed) = watch::channel(false);
        let serving = Arc::clone(&gateway).serve(listener, closed);
        let _admin_port = admin_port::open(&records).await?;
        let mut stop = self.stop.subscribe();
        let run_jobs = async {
            while let Some(job) = jobs.recv().await {
                job(Arc::clone(node)).await;
            }
        };
        let told = async {
            tokio::select! {
                // The sender is this machine's.
                _ = stop.wait_for(|stop| *stop) => Ended::Stopped,
                refusal = node.refused() => {
                    assert_eq!(refusal, JoinNodeError::Decommissioned(self.number));
                    Ended::Left
                }
                () = self.dismiss(node) => Ended::Stopped,
                () = self.site.tenants.run(node) => Ended::Stopped,
                () = self.site.operator.serve(&gateway) => Ended::Stopped,
                () = run_jobs => Ended::Stopped,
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
            let leaver = self.site.leaver.get().copied();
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
