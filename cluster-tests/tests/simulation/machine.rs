//! One server of the product: its machine, and the processes that run on it one after the other.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use hikyaku_cluster::{
    ApplyObserver, CatalogueCopy, Clock, IssuerClient, MemoryCopy, Node, Processor,
};
use hikyaku_delivery::ports::Ports;
use hikyaku_gateway::Gateway;
use hikyaku_metadata::{Command, FormatLevel, JoinNodeError, NodeState, SetNodeState};
use hikyaku_raft::Net;
use hikyaku_records::{Records, Resources};
use hikyaku_server::run::run_on;
use hikyaku_server::{Config, Platform, RunError, ServeClients, ServeOperators};
use hikyaku_storage::{CatalogueError, CrashKind, Disk, Log, SimDisk, Work};
use hikyaku_tasks::Supervisor;
use rustls::ServerConfig;
use tokio::sync::{mpsc, watch};
use turmoil::Sim;
use turmoil::net::TcpListener;

use super::ports::{ClientListener, MachineClocks, NodeClock, SimulatedNet};
use super::site::{Site, host};
use super::{admin_port, rare_paths, reverted_logs, spread_changes};

/// Between two looks whether a node is to leave.
const LOOK: Duration = Duration::from_millis(500);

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
    /// How long a flush takes without a fault, also after a restart.
    usual_flush_time: OnceLock<Duration>,
    clocks: Arc<MachineClocks>,
    /// The stored copy of the catalogue, which a storage node's next process starts from.
    catalogue: Arc<MemoryCopy>,
    stop: watch::Sender<bool>,
    /// Whether the node may start; a machine that joins later waits for it.
    admitted: watch::Sender<bool>,
    supervisor: Mutex<Supervisor>,
    ended: Mutex<Option<Ended>>,
    running: watch::Sender<Option<Running>>,
    jobs: Mutex<Option<mpsc::Sender<Job>>>,
    site: Arc<Site>,
}

/// Requests that a scenario makes inside a process.
pub type Job = Box<dyn FnOnce(Arc<Node>) -> LocalBoxFuture<'static, ()> + Send>;

struct Running {
    /// `None` on a router.
    log: Option<Log>,
    gateway: Weak<Gateway>,
    records: Weak<Records>,
}

/// A simulated process has nothing to measure.
struct NoResources;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
            usual_flush_time: OnceLock::new(),
            clocks: Arc::new(clocks),
            catalogue: Arc::default(),
            stop: watch::Sender::new(false),
            admitted: watch::Sender::new(is_founder),
            supervisor: Mutex::default(),
            ended: Mutex::default(),
            running: watch::Sender::new(None),
            jobs: Mutex::default(),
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

    pub fn is_router(&self) -> bool {
        self.number >= self.site.topology.router()
    }

    /// The disk of the present process.
    pub fn disk(&self) -> Arc<SimDisk> {
        Arc::clone(&lock(&self.disk))
    }

    /// Slows the flushes of this process and of all later ones.
    pub fn set_usual_flush_time(&self, time: Duration) {
        self.usual_flush_time.get_or_init(|| time);
        self.restore_flush_time();
    }

    /// Gives the disk the usual flush time, which a new disk or a fault has changed.
    pub fn restore_flush_time(&self) {
        if let Some(time) = self.usual_flush_time.get() {
            self.disk().set_flush_time(*time);
        }
    }

    /// The clocks.
    pub fn clocks(&self) -> &MachineClocks {
        &self.clocks
    }

    /// The node, while it runs.
    pub fn node(&self) -> Option<Arc<Node>> {
        Some(Arc::clone(self.records()?.node()))
    }

    /// Its usage and audit log, while it runs.
    pub fn records(&self) -> Option<Arc<Records>> {
        self.running.borrow().as_ref()?.records.upgrade()
    }

    /// Damage on the disk that is not repaired yet; `None` while no node runs.
    pub fn open_damage(&self) -> Option<u64> {
        self.node()?;
        Some(self.log()?.stats().damage.open)
    }

    /// The memory that log entries take, including those that wait for the disk.
    pub fn cache_bytes(&self) -> u64 {
        self.log().map_or(0, |log| log.stats().cache_bytes)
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
        self.running.borrow().as_ref()?.log.clone()
    }

    /// Runs a job in the process.
    pub fn submit(&self, job: Job) {
        let jobs = lock(&self.jobs).clone().expect("the process runs");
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

    /// Whether the process was told to stop.
    pub fn is_stopping(&self) -> bool {
        *self.stop.borrow()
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
            self.replace_disk(image);
            reverted_logs::note_restored_image();
        }
    }

    /// Gives the next process another disk; the process that runs is to be killed.
    pub fn replace_disk(&self, disk: SimDisk) {
        *lock(&self.disk) = Arc::new(disk);
        self.restore_flush_time();
    }

    /// The process has ended in a crash; the next one finds what the crash left on the disk.
    pub fn died(&self, crash: CrashKind) {
        self.replace_disk(self.disk().crash(crash));
        self.stop.send_replace(false);
        self.running.send_replace(None);
        *lock(&self.supervisor) = Supervisor::default();
    }

    /// How the last process ended by itself; `None` when it did not, or when this was asked before.
    pub fn take_end(&self) -> Option<Ended> {
        lock(&self.ended).take()
    }

    /// Runs the process. When it has ended, [`Machine::take_end`] says so, and the host is to be
    /// crashed: only that closes what the process left open.
    async fn live(self: Arc<Self>) {
        // The senders are this machine's.
        self.admitted
            .subscribe()
            .wait_for(|admitted| *admitted)
            .await
            .ok();
        let mut stop = self.stop.subscribe();
        let stop_signal = async move { drop(stop.wait_for(|stop| *stop).await) };
        let (config, reloads) = (self.site.config_of(self.number), watch::channel(0).1);
        let (mut restarts, is_strict) = (
            self.supervisor().watch_restarts(),
            !self.site.topology.injects_panics,
        );
        // A Raft core also ends after a disk fault. Its panic would end the simulation.
        let has_failed_task =
            |restarts: &BTreeMap<&str, u64>| restarts.keys().any(|task| *task != "raft_core");
        let ended = tokio::select! {
        ended = run_on(self.clone(), config, stop_signal, reloads, None) => ended,
        () = self.work_in_process() => unreachable!("it has no end"),
        failed = restarts.wait_for(has_failed_task), if is_strict => panic!("tasks have failed: {:?}", failed.as_deref()),
        };
        *lock(&self.ended) = Some(match ended {
            Ok(()) => Ended::Stopped,
            Err(RunError::Refused(JoinNodeError::Decommissioned(_))) => Ended::Left,
            Err(error @ RunError::Task(_)) if is_strict => panic!("{error}"),
            Err(error) => Ended::Failed(error.to_string()),
        });
        std::future::pending().await
    }

    /// Makes the requests of a run that use no port, from the node's start to its shutdown.
    async fn work_in_process(&self) {
        let (sender, mut jobs) = mpsc::channel::<Job>(1);
        *lock(&self.jobs) = Some(sender);
        let mut running = self.running.subscribe();
        let gateway = running
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|running| running.as_ref()?.gateway.upgrade());
        let (gateway, node) = gateway.zip(self.node()).expect("it has started");
        let run_jobs = async {
            while let Some(job) = jobs.recv().await {
                job(Arc::clone(&node)).await;
            }
        };
        let mut stop = self.stop.subscribe();
        tokio::select! {
        _ = stop.wait_for(|stop| *stop) => {}
        _ = node.refused() => {}
        () = self.dismiss(&node) => {}
        () = self.finalize(&node) => {}
        () = self.site.tenants.run(&node, self.site.shape.tenants) => {}
        () = Box::pin(self.site.idle_polls.run(&node, &self.site.tenants, self.site.shape.idle_polls)) => {}
        () = Box::pin(spread_changes::run(&node, &self.site.spread_changes, &self.site.tenants)) => {}
        () = Box::pin(self.site.backlog.run(&node)) => {}
        () = self.site.operator.serve(&gateway) => {}
        () = Box::pin(self.poll_on_router(&node)) => {}
        () = run_jobs => {}
        }
        drop((gateway, node));
        std::future::pending().await
    }

    /// Cancels receives, if this is the first router of a run with random faults; never ends.
    async fn poll_on_router(&self, node: &Node) {
        match &self.site.router_polls {
            Some(polls) if self.number == self.site.topology.router() => {
                polls
                    .run(node, &self.site.tenants, self.clocks.slept())
                    .await;
            }
            Some(_) | None => std::future::pending().await,
        }
    }

    /// Finalizes when it is time, if the cluster started at an older format level; never ends.
    async fn finalize(&self, node: &Node) {
        let site = &self.site;
        while site.finalized.get().is_none() {
            tokio::time::sleep(LOOK).await;
            let is_due = site
                .finalize_at
                .is_some_and(|at| turmoil::sim_elapsed() >= Some(at));
            // Every node tries until one succeeds, which needs a response from every member.
            if is_due
                && let Ok(finalization) = node.finalize(false).await
                && finalization.level == FormatLevel::LATEST
            {
                let now = turmoil::sim_elapsed().unwrap_or_default();
                site.finalized.get_or_init(|| println!("finalized {now:?}"));
            }
        }
        std::future::pending().await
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

impl Platform for Machine {
    fn supervisor(&self) -> Supervisor {
        lock(&self.supervisor).clone()
    }

    fn clock(&self) -> Arc<dyn Clock> {
        Arc::new(NodeClock::new(&self.clocks))
    }

    fn new_node_id(&self) -> u64 {
        self.number
    }

    fn net(&self) -> Arc<dyn Net> {
        let (machine, links) = (self.number, self.site.links.clone());
        Arc::new(SimulatedNet { machine, links })
    }

    fn open_client_port(&self, address: SocketAddr) -> io::Result<(SocketAddr, ServeClients)> {
        let serve: ServeClients = Box::new(move |gateway, stop| {
            Box::pin(async move {
                let port = TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await;
                gateway
                    .serve(ClientListener(port.expect("it is free")), stop)
                    .await;
            })
        });
        Ok((address, serve))
    }

    fn open_admin_port(
        &self,
        _: &Config,
        _: Option<Arc<ServerConfig>>,
        _: Arc<Gateway>,
    ) -> Result<Option<ServeOperators>, RunError> {
        Ok(Some(Box::new(|service, stop| {
            Box::pin(admin_port::serve(service, stop))
        })))
    }

    fn delivery_ports(&self) -> Ports {
        self.site.endpoints.ports(self.number)
    }

    fn issuers(&self) -> Arc<dyn IssuerClient> {
        self.site.issuer.clone()
    }

    fn open_disk(&self, _: &Config) -> io::Result<(Arc<dyn Disk>, Work)> {
        let disk = self.disk();
        rare_paths::register_disk(&disk);
        Ok((disk, Work::Task))
    }

    fn open_catalogue(&self, _: &Config) -> Result<Arc<dyn CatalogueCopy>, CatalogueError> {
        Ok(self.catalogue.clone())
    }

    fn series_file(&self, _: &Config) -> Option<PathBuf> {
        None
    }

    fn resources(&self, _: &Config, _: Arc<Gateway>, _: Option<Log>) -> Box<dyn Resources> {
        Box::new(NoResources)
    }

    fn processor(&self) -> Option<Arc<dyn Processor>> {
        None
    }

    fn observer(&self) -> Option<Arc<dyn ApplyObserver>> {
        Some(Arc::new(self.site.applied.clone()))
    }

    fn started(&self, records: &Arc<Records>, gateway: Arc<Gateway>, log: Option<Log>) {
        let (records, gateway) = (Arc::downgrade(records), Arc::downgrade(&gateway));
        self.running.send_replace(Some(Running {
            log,
            gateway,
            records,
        }));
    }
}

impl Resources for NoResources {
    fn host(&self) -> String {
        String::new()
    }

    fn measure(&mut self) -> Vec<(&'static str, Option<f64>)> {
        Vec::new()
    }
}
