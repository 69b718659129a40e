//! All groups of a node, the service for peers, and the orderly stop.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use hikyaku_proto::node as wire;
use hikyaku_storage::{DiskSpace, DiskWatchdog, Log, Work};
use hikyaku_tasks::{Mutex, Task};
use tokio::sync::watch;
use tonic::Request;
use tonic::service::interceptor::InterceptedService;

use crate::config::{FLUSH_TIMEOUT, RaftConfig};
use crate::group::Group;
use crate::group::directory::Directory;
use crate::group::election_timer::Elections;
use crate::group::fast_failover::FastFailover;
use crate::group::fetch::BodyFetcher;
use crate::group::heartbeats;
use crate::group::hung_disk;
use crate::group::maintenance;
use crate::group::open::{DropGroupError, GroupSpec, Hosting, OpenGroupError, Opener};
use crate::group::repair;
use crate::machine::Machine;
use crate::members::two_voters;
use crate::old_copy::participation::CopyStatus;
use crate::old_copy::remembered::{Mark, RememberedReplicas};
use crate::old_copy::volume::Volume;
use crate::old_copy::{Checker, divergence};
use crate::recovery::{self, Survivor};
use crate::snapshot::failures::SnapshotFailure;
use crate::snapshot::send::Sender;
use crate::transport::admission::Admission;
use crate::transport::clocks::{Clocks, WallClock};
use crate::transport::founding::{FoundingCalls, FoundingService};
use crate::transport::identity::Identity;
use crate::transport::memory_pressure::MemoryPressure;
use crate::transport::peer_requests::{HandlerSlot, NodeCalls, NodeService};
use crate::transport::peers::Peers;
use crate::transport::plain::server::PlainServer;
use crate::transport::reachability::service::ProbeService;
use crate::transport::service::PeerService;
use crate::transport::sessions::Sessions;
use crate::transport::stats::TransportStats;
use crate::transport::stream_server::RequestServer;

/// How often an idle connection from a peer is probed, and how long the probe may take: a peer that
/// lost its power leaves no reset behind. Nothing waits on this end, so the probes can be rare.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Checkpoints written at once during a stop.
const CHECKPOINTS_AT_ONCE: usize = 4;

/// How long the last checkpoints may take together.
const STOP_LIMIT: Duration = Duration::from_secs(30);

/// How long a stop waits for requests of peers that are under way.
const PEERS_LIMIT: Duration = Duration::from_secs(2);

/// The Raft groups of one node over one shared log.
pub struct RaftNode {
    hosting: Hosting,
    log: Log,
    settings: RaftConfig,
    directory: Directory,
    sessions: Sessions,
    snapshots: Sender,
    fetcher: BodyFetcher,
    /// What other nodes' replicas had confirmed.
    remembered: RememberedReplicas,
    volume: Volume,
    beats: AtomicBool,
    memory_pressure: watch::Sender<MemoryPressure>,
    tasks: Mutex<Vec<Task>>,
    stop: watch::Sender<bool>,
    server: Mutex<Option<Task>>,
    handler: HandlerSlot,
}

impl RaftNode {
    /// Prepares to host groups. Nothing runs before [`RaftNode::open_group`].
    pub fn new(
        settings: RaftConfig,
        log: Log,
        peers: Peers,
        clock: Arc<dyn WallClock>,
        work: Work,
    ) -> Result<Self, OpenGroupError> {
        let config = settings.openraft()?;
        peers.set_message_bytes_max(settings.message_bytes_max);
        let timeout = settings.rpc_timeout();
        let snapshots = Sender::new(peers.clone(), work, &settings);
        let fetcher = BodyFetcher::new(peers.clone(), work, timeout);
        let sessions = Sessions::new(peers, Clocks::new(clock), timeout);
        let opener = Opener {
            config,
            settings: settings.clone(),
            sessions: sessions.clone(),
            snapshots: snapshots.clone(),
            fetcher: fetcher.clone(),
            work,
        };
        let directory = Directory::default();
        let remembered = RememberedReplicas::open(log.clone(), work);
        Ok(Self {
            volume: Volume::new(log.clone(), sessions.peers().identity().node()),
            hosting: Hosting::new(opener, log.clone(), directory.clone()),
            log,
            settings,
            directory,
            sessions,
            snapshots,
            fetcher,
            remembered,
            beats: AtomicBool::new(false),
            memory_pressure: watch::Sender::default(),
            tasks: Mutex::default(),
            stop: watch::Sender::new(false),
            server: Mutex::default(),
            handler: HandlerSlot::default(),
        })
    }

    /// Opens a group: the newest checkpoint, then the log. `make` gives an empty machine.
    ///
    /// The records of a group on this volume are one replica's, from the first opening on; another one
    /// is refused until that one was dropped. A replica that was not founded and that is no member
    /// waits, and never campaigns, until a leader adds it ([`Group::set_voters_while`]).
    pub async fn open_group<M: Machine>(
        &self,
        spec: GroupSpec,
        make: impl Fn() -> M + Send + Sync + 'static,
    ) -> Result<Group<M>, OpenGroupError> {
        let (core, hosted) = self.hosting.open(spec, make).await?;
        self.start_heartbeats();
        Ok(Group::new(core, hosted))
    }

    /// Closes a group: its core stops and requests for it are refused. Its records stay, and it may be
    /// opened again as the same replica. Entries under way are answered with an unknown outcome. False when
    /// the group was not open.
    ///
    /// Handles of the group answer [`ProposeError::NotLeader`] from now on.
    ///
    /// [`ProposeError::NotLeader`]: crate::ProposeError::NotLeader
    pub async fn close_group(&self, group: u64) -> bool {
        self.hosting.close(group).await
    }

    /// Closes a group if it is open and erases this replica of it: votes, entries and checkpoints.
    /// Durable on return, and whole: a crash meanwhile leaves all of the replica or nothing. The group
    /// may then be opened as another replica, which starts empty. The members should no longer count
    /// on this one: with a voter that is still a member, votes and entries that it confirmed are lost.
    ///
    /// Nothing happens when nothing of the group is here; another replica's records are left alone.
    pub async fn drop_group(&self, group: u64, replica: u64) -> Result<(), DropGroupError> {
        self.hosting.drop_replica(group, replica).await
    }

    /// The groups with records on this volume and the replica that they are of, open or not; `None`
    /// for one that was written before volumes said so and has not been opened since.
    pub fn replicas(&self) -> BTreeMap<u64, Option<u64>> {
        self.hosting.replicas()
    }

    /// Starts the heartbeats, the elections and the check for old copies, with the first group.
    fn start_heartbeats(&self) {
        if !self.beats.swap(true, Ordering::Relaxed) {
            let elections = Arc::new(Elections {
                directory: self.directory.clone(),
                sessions: self.sessions.clone(),
                settings: self.settings.clone(),
                clock_is_far_off: Arc::default(),
                draws: 0.into(),
            });
            let run = heartbeats::run(
                self.directory.clone(),
                self.sessions.clone(),
                self.log.watch_space(),
                self.settings.heartbeat(),
                Arc::clone(&elections.clock_is_far_off),
            );
            let supervisor = self.peers().supervisor();
            self.sessions
                .keep(supervisor.spawn_critical("elections", Arc::clone(&elections).run_timers()));
            self.own(supervisor.spawn_critical("fast_failover", FastFailover { elections }.run()));
            // It goes on as long as anything is sent: what still leads during a stop is still heard.
            self.sessions
                .keep(supervisor.spawn_critical("heartbeats", run));
            let watchdog = hung_disk::run(self.directory.clone(), self.log.clone());
            self.own(supervisor.spawn_critical("disk_watchdog", watchdog));
            let checker = Checker {
                directory: self.directory.clone(),
                peers: self.peers().clone(),
                remembered: self.remembered.clone(),
                volume: self.volume.clone(),
                clocks: self.sessions.clocks().clone(),
            };
            self.own(supervisor.spawn_restarting("stale_replica_check", checker, Checker::run));
        }
    }

    /// Starts the checkpoints and purges of all groups.
    pub fn start_maintenance(&self) {
        let (supervisor, groups) = (self.peers().supervisor(), self.directory.clone());
        let state = (
            groups.clone(),
            self.log.clone(),
            self.snapshots.clone(),
            self.settings.clone(),
        );
        self.own(supervisor.spawn_restarting(
            "checkpoints",
            state,
            |(groups, log, snapshots, settings)| maintenance::run(groups, log, snapshots, settings),
        ));
        let state = (groups.clone(), self.log.clone(), self.fetcher.clone());
        self.own(
            supervisor.spawn_restarting("repair", state, |(groups, log, fetcher)| {
                repair::run(groups, log, fetcher)
            }),
        );
        let state = (groups, self.peers().clone());
        self.own(
            supervisor.spawn_restarting("two_voters", state, |(groups, peers)| {
                two_voters::run(groups, peers)
            }),
        );
    }

    /// The groups whose replica here is damaged beyond repair, and what was found. Each is closed for
    /// Raft already, and has to be replaced under another replica id.
    pub fn damaged(&self) -> BTreeMap<u64, String> {
        let lost = self.log.damages().lost.into_iter();
        lost.map(|(group, story)| (group.0, story)).collect()
    }

    /// The groups whose replica here cannot run, and why: the damaged ones, and those that have failed to open.
    pub fn failed_replicas(&self) -> BTreeMap<u64, String> {
        let mut failed = self.directory.failures.open_errors();
        let stale = self.stale_replicas();
        for (group, cause) in self.damaged() {
            // A replica that is merely stale is given up too.
            if failed.contains_key(&group) || !stale.contains(&group) {
                failed.insert(group, cause);
            }
        }
        failed
    }

    /// Follows [`RaftNode::damaged`]: changes when a group was added or dropped, or for less.
    pub fn watch_damages(&self) -> watch::Receiver<u64> {
        self.log.watch_damages()
    }

    /// The groups whose replica here is an old copy of what it had confirmed, and takes no part. One that
    /// can be replaced is among the [damaged](RaftNode::damaged) soon.
    pub fn old_copies(&self) -> Vec<u64> {
        let groups = self.directory.all().into_iter();
        let old = groups.filter(|core| {
            !matches!(
                core.participation.status(),
                CopyStatus::Checking | CopyStatus::Current
            )
        });
        old.map(|core| core.id).collect()
    }

    /// The groups whose local replica is from a stale volume, and has neither been dropped nor caught up.
    pub fn stale_replicas(&self) -> Vec<u64> {
        self.remembered.marked_groups(Mark::Stale)
    }

    /// The groups whose local replica has committed entries that the group does not have.
    pub fn diverged_replicas(&self) -> Vec<u64> {
        self.remembered.marked_groups(Mark::Diverged)
    }

    /// Compares the local replica of a group with the others. If true, it may hold the only copy of committed entries
    /// and must not be dropped.
    pub async fn may_have_diverged(&self, group: u64) -> bool {
        self.diverged_replicas().contains(&group)
            || divergence::may_have_diverged(&self.directory, group).await
    }

    /// Whether the local replica of a group was salvaged, and no other replicas are known to make up for it. It must not
    /// be dropped.
    pub fn may_be_last_copy(&self, group: u64) -> bool {
        self.directory.group(group).is_some_and(|core| {
            self.lost_its_records() && !core.participation.takes_requests() && !core.log.is_lost()
        })
    }

    /// Whether the log was salvaged. Its replicas are stale, and others may have vanished from it.
    pub fn lost_its_records(&self) -> bool {
        self.log.lost_its_records()
    }

    /// The damaged files and directories that were beside the log at the start.
    pub fn quarantined_files(&self) -> &[String] {
        self.log.quarantined_files()
    }

    /// Deletes the quarantined files. Blocks.
    pub fn delete_quarantined_files(&self) -> io::Result<()> {
        self.log.delete_quarantined_files()
    }

    /// Records that no salvaged replica is stale any longer, and that the cluster knows of those that vanished.
    pub fn acknowledge_loss(&self) -> io::Result<()> {
        self.log.acknowledge_loss()
    }

    /// Listens for other nodes on `address` until the node is stopped. Nodes that look for a cluster
    /// are answered at once, the members of this one once [`answer`] was called.
    ///
    /// [`answer`]: RaftNode::answer
    pub fn serve(
        &self,
        address: String,
        founding: Arc<dyn FoundingCalls>,
    ) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(self.listen(address, founding))
    }

    async fn listen(&self, address: String, founding: Arc<dyn FoundingCalls>) -> io::Result<()> {
        let incoming = self.peers().listen(address).await?;
        let request_server = RequestServer {
            directory: self.directory.clone(),
            remembered: self.remembered.clone(),
            log: self.log.clone(),
            clocks: self.sessions.clocks().clone(),
            handler: Arc::clone(&self.handler),
            batch_bytes: self.peers().batch_bytes(),
            timeout: FLUSH_TIMEOUT,
            space: self.log.watch_space(),
            memory_pressure: self.memory_pressure.subscribe(),
        };
        let plain = PlainServer {
            peers: self.peers().clone(),
            answers: {
                let server = request_server.clone();
                Arc::new(move |requests| server.clone().answers(requests))
            },
            stop: self.stop.subscribe(),
        };
        let incoming = plain.http_connections(incoming);
        // Nothing of a member's request is read before its head was accepted.
        let known = self.peers().clone();
        let check = move |request: Request<()>| known.admit(request);
        let admitted = self.peers().clone();
        let bytes_max = self.peers().message_bytes_max();
        let peers = PeerService::server(request_server, self.stop.subscribe(), bytes_max);
        let peers = Admission::new(peers, admitted.clone());
        let probes = ProbeService::server(admitted.clone(), self.log.clone());
        let probes = Admission::new(probes, admitted.clone());
        let members = NodeService::server(Arc::clone(&self.handler), bytes_max);
        let members = Admission::new(members, admitted);
        let server = tonic::transport::Server::builder()
            .http2_keepalive_interval(Some(KEEP_ALIVE_INTERVAL))
            .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT))
            .add_service(FoundingService::server(founding))
            .add_service(InterceptedService::new(peers, check.clone()))
            .add_service(InterceptedService::new(probes, check.clone()))
            .add_service(InterceptedService::new(members, check));
        let mut stop = self.stop.subscribe();
        let server = self
            .peers()
            .supervisor()
            .spawn_critical("peer_listener", async move {
                let stopped = async move {
                    // An error means that the node is gone, which is a stop as well.
                    stop.wait_for(|stop| *stop).await.ok();
                };
                let served = server.serve_with_incoming_shutdown(incoming, stopped).await;
                served.expect("the peer listener works");
            });
        *self.server.lock() = Some(server);
        Ok(())
    }

    /// Keeps the stale replicas of `groups` from resuming by themselves, until the node restarts.
    pub fn hold_stale_replicas(&self, groups: &[u64]) {
        recovery::hold(&self.directory, &self.remembered, groups);
    }

    /// The replicas that are open on this node; `None` while some are still to be opened.
    pub fn survivors(&self) -> Option<Vec<Survivor>> {
        recovery::survivors(&self.directory, &self.remembered, &self.log).map(recovery::from_wire)
    }

    /// Makes a replica on this node the only voter of its group, with all that is intact on the order's nodes. Their
    /// replicas must never take part in the group again.
    ///
    /// # Errors
    /// Why it was not done.
    pub async fn recover_replica(
        &self,
        order: wire::ContinueAloneRequest,
    ) -> Result<Option<wire::RecoveredLog>, String> {
        recovery::outcome(recovery::continue_alone(&self.directory, &self.remembered, order).await)
    }

    /// Stops the local replica of a group that a forced recovery has left out. It is then among the
    /// [damaged](RaftNode::damaged) ones, unless it has diverged.
    pub fn give_up_left_out(&self, group: u64) {
        if let Some(core) = self.directory.group(group)
            && core.participation.status() != CopyStatus::Diverged
        {
            core.log
                .give_up("its group was recovered from another replica");
        }
    }

    /// Sets the handler for the requests of other members. Called once.
    pub fn answer(&self, calls: Arc<dyn NodeCalls>) {
        let first = self.handler.set(calls).is_ok();
        assert!(first, "one node answers");
    }

    /// Whether the log takes new message bodies; entries without bodies fit its reserve.
    pub fn has_room(&self) -> bool {
        self.log.has_room()
    }

    /// See [`Log::min_free_bytes`].
    pub fn min_free_bytes(&self) -> u64 {
        self.log.min_free_bytes()
    }

    /// Whether so many entries wait in memory for the disk that new message bodies should wait.
    pub fn is_backlogged(&self) -> bool {
        self.log.is_backlogged()
    }

    /// See [`Log::flush_time`].
    pub fn flush_time(&self) -> Option<Duration> {
        self.log.flush_time()
    }

    /// Tells whether this node's disk completes its calls.
    pub fn disk(&self) -> &DiskWatchdog {
        self.log.watchdog()
    }

    /// Reports to the leaders of this node's groups whose messages it has no memory for.
    pub fn set_memory_pressure(&self, pressure: MemoryPressure) {
        self.memory_pressure.send_replace(pressure);
    }

    /// Follows the space on this node's disk: notified when the level changes.
    pub fn watch_space(&self) -> watch::Receiver<DiskSpace> {
        self.log.watch_space()
    }

    /// The other nodes.
    pub fn peers(&self) -> &Peers {
        self.sessions.peers()
    }

    /// The identity of this node; its cluster is set through this.
    pub fn identity(&self) -> &Identity {
        self.peers().identity()
    }

    /// Whether a snapshot of the group is being received or installed now.
    pub fn is_receiving_snapshot(&self, group: u64) -> bool {
        let core = self.directory.group(group);
        core.is_some_and(|core| core.incoming.is_active())
    }

    /// The snapshots that this node repeatedly fails to send.
    pub fn failing_snapshots(&self) -> Vec<SnapshotFailure> {
        self.snapshots.failures()
    }

    /// What was sent to peers.
    pub fn transport_stats(&self) -> TransportStats {
        self.sessions.stats()
    }

    /// How far this node's wall clock is ahead of the median of the nodes', milliseconds; `None`
    /// while fewer than three clocks are known.
    pub fn clock_skew_ms(&self) -> Option<i64> {
        self.sessions.clocks().skew_ms()
    }

    /// Stops all groups: a last checkpoint each, so that the next start replays nothing. Bounded: what
    /// is not checkpointed in time, or does not fit on the disk, is replayed.
    pub async fn stop(&self) {
        // Nothing is opened again from here on.
        self.abort_tasks();
        let groups = self.directory.all();
        let is_full = || {
            let mut machines = groups.iter().map(|core| &core.machine);
            machines.any(|it| it.lacks_space().load(Ordering::Relaxed))
        };
        let checkpoints = groups
            .iter()
            .map(|core| maintenance::checkpoint_unless(core, is_full));
        let all = futures_util::stream::iter(checkpoints).buffer_unordered(CHECKPOINTS_AT_ONCE);
        if tokio::time::timeout(STOP_LIMIT, all.collect::<()>())
            .await
            .is_err()
        {
            tracing::warn!("not all groups were checkpointed before shutdown");
        }
        let shutdowns = groups.iter().map(|core| async {
            // A core that panicked has nothing left to stop.
            core.raft().shutdown().await.ok();
        });
        futures_util::future::join_all(shutdowns).await;
        self.remembered.keep(&self.directory).await;
        self.sessions.stop();
        self.stop.send_replace(true);
        let server = self.server.lock().take();
        if let Some(mut server) = server {
            // Peers keep their connections open; they find another node when this one is gone.
            tokio::time::timeout(PEERS_LIMIT, server.join()).await.ok();
        }
    }

    fn abort_tasks(&self) {
        self.hosting.abandon();
        self.tasks.lock().clear();
    }

    fn own(&self, task: Task) {
        self.tasks.lock().push(task);
    }
}

impl Drop for RaftNode {
    fn drop(&mut self) {
        self.abort_tasks();
        self.sessions.stop();
        self.stop.send_replace(true);
    }
}
