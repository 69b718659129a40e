//! Tells other nodes what changes here, and follows them: who leads which group, and the metadata.
//!
//! A node that is asked answers which groups it leads. One with a replica of the metadata also answers what
//! has changed in them since a given revision. The answer is held back until something changes, for a second
//! at most. So followers learn of a change at once, a lost answer costs nothing, and after any interruption a
//! follower goes on from what it has.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use hikyaku_metadata::{FormatLevel, GroupKey, Role};
use hikyaku_proto::node as wire;
use hikyaku_queue::QueueId;
use hikyaku_raft::{DiskSpace, RaftNode, space_to_wire, until_tick};
use hikyaku_tasks::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::clock::{LogClock, millis};
use crate::encryption::reports::KeyReports;
use crate::health::ConditionKind;
use crate::load::CpuMeter;
use crate::metadata::catalogue_check::CHECK_INTERVAL;
use crate::metadata::catalogue_transfer::{Download, is_partial, page};
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::notifier::ChangeNotifier;
use crate::state_machines::{METADATA_GROUP, group_with_number};

/// How long an answer may be held back. A follower's log time gets that old at most.
const WAIT: Duration = Duration::from_secs(1);

/// The longest wait that another node may ask for.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// How long an answer may take beyond that wait on a fast link.
const TRAVEL: Duration = Duration::from_secs(2);

/// The pause after a node that did not answer.
const PAUSE: Duration = Duration::from_millis(200);

/// How often the list of nodes to follow is renewed.
const FOLLOWED_INTERVAL: Duration = Duration::from_millis(500);

/// What this node tells others, and hears from them.
pub struct Dissemination {
    /// What this node knows of the cluster.
    pub view: Arc<ClusterView>,
    /// Notified of every change here that followers want to hear of.
    pub notifier: ChangeNotifier,
    /// The replicas here. Dangling on a node that stores nothing.
    pub replicas: Weak<RaftNode>,
    /// The space on this node's disk; `None` on a node that stores nothing.
    pub space: Option<watch::Receiver<DiskSpace>>,
    /// The version and the commit of this program.
    pub release: String,
    /// The last answer of each followed node.
    pub heard: Mutex<BTreeMap<u64, LastAnswer>>,
    /// The wrapping keys of the processes that follow this node.
    pub key_reports: KeyReports,
    /// Measures this process; `None` if its use of the CPUs is unknown.
    pub cpu: Option<CpuMeter>,
}

/// What a node's last answer told of the node itself.
#[derive(Clone, Copy)]
pub struct LastAnswer {
    /// When it came.
    pub at: Instant,
    /// The highest format level that the node knows; 0 from the first releases, which know of no levels.
    pub known_formats: u32,
}

/// Answers to other nodes.
impl Dissemination {
    /// Answers when something changes, or when the wait is over.
    pub async fn answer(&self, request: wire::WatchRequest) -> wire::WatchResponse {
        if request.accept_time {
            self.view.clocks().for_each(LogClock::accept_wall_clocks);
        }
        let conditions = self.view.conditions.exchange(self.view.node, &request);
        let own_keys = self.view.keys.report(self.view.node);
        let keys = self.key_reports.exchange(own_keys, &request);
        let wait = Duration::from_millis(request.wait_ms).min(WAIT_MAX);
        self.view
            .control
            .fence()
            .observe(QueueId(request.highest_queue));
        let wants_metadata = request.catalogue && self.view.control.route().is_hosted();
        let mut news = self.notifier.subscribe();
        let mut synced = self.view.catalogue.watch_synced();
        let happens = async {
            tokio::select! {
                _ = news.wait_for(|news| *news != request.news) => {}
                _ = synced.wait_for(|synced| *synced > request.synced), if wants_metadata => {}
            }
        };
        // After a wait without changes the answer still tells the log time.
        tokio::time::timeout(wait, happens).await.ok();
        let news = self.notifier.latest();
        let catalogue = if wants_metadata {
            self.catalogue_page(&request)
        } else {
            None
        };
        if !request.pages && catalogue.as_ref().is_some_and(is_partial) {
            tracing::warn!(
                "the catalogue is too large for a node or router of an earlier release; upgrade it"
            );
            // The caller times out and retries slowly. As it hears no leader, it stops trusting its access keys.
            tokio::time::sleep(WAIT_MAX).await;
            return wire::WatchResponse::default();
        }
        wire::WatchResponse {
            news,
            led: self.led(),
            catalogue,
            known_formats: FormatLevel::LATEST.0,
            formats: self.view.catalogue.formats().0,
            old_copies: self
                .replicas
                .upgrade()
                .map_or_else(Vec::new, |raft| raft.old_copies()),
            applied: if request.progress {
                self.applied()
            } else {
                Vec::new()
            },
            space: self.space().map(space_to_wire),
            release: self.release.clone(),
            conditions,
            keys,
            load: request.load.then(|| self.load()),
        }
    }

    fn load(&self) -> wire::NodeLoad {
        let routes = self.view.router.routes().iter();
        let replicas = routes.filter_map(|route| route.replica());
        let led = replicas.filter(|replica| replica.leadership().serving && !replica.is_cut_off());
        wire::NodeLoad {
            cpu: self.cpu.as_ref().and_then(CpuMeter::recent_use),
            partitions: led.map(|replica| replica.load()).collect(),
        }
    }

    /// The space on this node's disk.
    pub fn space(&self) -> Option<DiskSpace> {
        Some(*self.space.as_ref()?.borrow())
    }

    /// The log index that is applied in each replica here.
    pub fn applied(&self) -> Vec<wire::Applied> {
        let metadata = self
            .view
            .control
            .route()
            .replica()
            .map(|replica| wire::Applied {
                group: METADATA_GROUP,
                index: replica.watch_applied().borrow().index,
            });
        let partitions = self.view.router.routes().iter().filter_map(|route| {
            Some(wire::Applied {
                group: route.group(),
                index: route.replica()?.applied_index(),
            })
        });
        metadata.into_iter().chain(partitions).collect()
    }

    fn led(&self) -> Vec<wire::Led> {
        let metadata = self.view.control.leads().map(|(term, now_ms)| wire::Led {
            group: METADATA_GROUP,
            term,
            now_ms,
            crowded: false,
        });
        let partitions = self.view.router.routes().iter().filter_map(|route| {
            let replica = route.replica()?;
            let leadership = replica.leadership();
            let leads = leadership.serving && !replica.is_cut_off();
            leads.then(|| wire::Led {
                group: route.group(),
                term: leadership.term,
                now_ms: route.clock().time_of_term_ms(leadership.term).unwrap_or(0),
                crowded: replica.is_crowded(),
            })
        });
        metadata.into_iter().chain(partitions).collect()
    }

    fn catalogue_page(&self, request: &wire::WatchRequest) -> Option<wire::CatalogueChange> {
        // The index is read before the state, so the state shows at least as much.
        let synced = self
            .view
            .control
            .route()
            .replica()?
            .watch_applied()
            .borrow()
            .index;
        let limit = self.view.peers.message_bytes_max();
        let control = &self.view.control;
        control.with_metadata(|metadata| page(metadata, request, synced, limit))
    }
}

/// What this node hears from others.
impl Dissemination {
    /// Follows the other nodes, as long as some group has no replica here that knows its leader.
    pub async fn run(self: Arc<Self>) {
        let supervisor = self.view.peers.supervisor();
        let mut followed = BTreeMap::new();
        loop {
            let wanted = self.nodes_to_follow();
            let is_heard = |node| node == self.view.node || wanted.contains(&node);
            self.view.control.crowded().retain(is_heard);
            if self.view.control.leads().is_some() {
                self.note_crowded(self.view.node, &self.led());
            }
            followed.retain(|node, _| wanted.contains(node));
            for node in wanted {
                let follow = move |this: Arc<Self>| this.follow(node);
                followed.entry(node).or_insert_with(|| {
                    supervisor.spawn_restarting("peer_watch", Arc::clone(&self), follow)
                });
            }
            tokio::time::sleep(until_tick(FOLLOWED_INTERVAL)).await;
        }
    }

    /// Queries a node, possibly this one, for the groups that it leads and the progress of its replicas.
    pub async fn progress_of(&self, node: u64, limit: Duration) -> Option<wire::WatchResponse> {
        let request = wire::WatchRequest {
            progress: true,
            ..wire::WatchRequest::default()
        };
        self.query(node, request, limit).await
    }

    /// Sends one request to a node, possibly this one. Without a wait, the response is immediate.
    pub async fn query(
        &self,
        node: u64,
        request: wire::WatchRequest,
        limit: Duration,
    ) -> Option<wire::WatchResponse> {
        if node == self.view.node {
            return Some(self.answer(request).await);
        }
        self.view.peers.watch(node, request, limit).await.ok()
    }

    fn nodes_to_follow(&self) -> Vec<u64> {
        let cluster = self.view.catalogue.cluster();
        for record in cluster.iter().flat_map(|cluster| &cluster.nodes) {
            if !record.is_member() {
                // It never answers again, and nothing may wait for it.
                self.view.peers.remove(record.node);
                continue;
            }
            // A node that was a cluster by itself has no address in the metadata until it announces one.
            if record.node != self.view.node && !record.address.is_empty() {
                self.view
                    .peers
                    .set_address(record.node, record.address.clone());
                if let Some(name) = &record.certificate_name {
                    self.view.peers.pin(record.node, name);
                }
            }
        }
        // A replica that waits for a snapshot does not know the members yet, and so not the leader's node.
        let knows_leaders = self.view.router.routes().iter().all(|route| {
            let replica = route.replica();
            replica.is_some_and(|it| it.leadership().leader_node.is_some())
        });
        // The metadata leader follows all nodes, to see which are alive.
        if knows_leaders && self.votes_on_metadata() && self.view.control.leads().is_none() {
            return Vec::new();
        }
        self.view.peers.nodes()
    }

    /// Whether the replica here keeps the copy of the metadata up to date. A replica that is joining or
    /// leaving the group falls behind. So does one that was removed while this node was away, since the group
    /// does not tell it, and one whose disk stalls.
    fn votes_on_metadata(&self) -> bool {
        let is_current = self.view.catalogue.is_confirmed_within(CHECK_INTERVAL * 2);
        let is_stalled = self.view.conditions.is_raised(ConditionKind::DiskStalled);
        if !is_current || is_stalled || !self.view.control.hears_leader() {
            return false;
        }
        let Some(replicas) = self.view.catalogue.replicas(GroupKey::Metadata) else {
            return self.view.control.route().is_hosted();
        };
        let here = replicas.on(self.view.node);
        self.view.control.route().is_hosted() && here.is_some_and(|(_, it)| it.role == Role::Voter)
    }

    /// When a node answered last.
    pub fn heard(&self, node: u64) -> Option<Instant> {
        self.last_answer(node).map(|heard| heard.at)
    }

    /// The highest format level that a node knows; `None` when it has not answered since this node follows
    /// it.
    pub fn known_formats(&self, node: u64) -> Option<u32> {
        if node == self.view.node {
            return Some(FormatLevel::LATEST.0);
        }
        self.last_answer(node).map(|heard| heard.known_formats)
    }

    fn last_answer(&self, node: u64) -> Option<LastAnswer> {
        let heard = self.heard.lock();
        heard.get(&node).copied()
    }

    async fn follow(self: Arc<Self>, node: u64) {
        let mut news = 0;
        let mut download = Download::default();
        loop {
            let catalogue = self.asks_for_metadata(node);
            if !catalogue {
                download = Download::default();
            }
            let request = wire::WatchRequest {
                news,
                catalogue,
                highest_queue: self.view.catalogue.highest_queue().0,
                wait_ms: millis(WAIT),
                progress: false,
                health: Some(self.view.conditions.report(self.view.node)),
                keys: Some(self.view.keys.report(self.view.node)),
                ..download.request(&self.view.catalogue)
            };
            let revision = request.revision;
            match self.view.peers.watch(node, request, WAIT + TRAVEL).await {
                Ok(answer) => {
                    news = answer.news;
                    let heard = LastAnswer {
                        at: Instant::now(),
                        known_formats: answer.known_formats,
                    };
                    self.heard.lock().insert(node, heard);
                    self.view.catalogue.formats_raised(answer.formats);
                    self.hear(node, &answer.led);
                    if let Some(page) = answer.catalogue
                        && let Err(error) = download.receive(&self.view.catalogue, revision, page)
                    {
                        let detail = format!("it cannot decode a metadata record: {error}");
                        self.view
                            .conditions
                            .raise(ConditionKind::CatalogueStale, detail);
                        tokio::time::sleep(WAIT).await;
                    }
                }
                Err(error) => {
                    tracing::debug!(node = format_args!("{node:016x}"), %error, "failed to watch a node");
                    news = 0;
                    self.hear(node, &[]);
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    /// Whether to ask a node for the metadata. Without a voting replica here their leader is asked, or every
    /// node while no leader is known or heard.
    fn asks_for_metadata(&self, node: u64) -> bool {
        let leader = self.view.control.route().leader().node;
        let asks = !self.view.control.hears_leader() || leader.is_none_or(|leader| leader == node);
        !self.votes_on_metadata() && asks
    }

    fn note_crowded(&self, node: u64, led: &[wire::Led]) {
        let groups = led.iter().filter(|it| it.crowded);
        let partitions = groups.filter_map(|it| match group_with_number(it.group) {
            GroupKey::Partition(partition) => Some(partition),
            GroupKey::Metadata => None,
        });
        self.view
            .control
            .crowded()
            .report(node, partitions.collect());
    }

    fn hear(&self, node: u64, led: &[wire::Led]) {
        self.note_crowded(node, led);
        let led: BTreeMap<u64, (u64, u64)> = led
            .iter()
            .map(|led| (led.group, (led.term, led.now_ms)))
            .collect();
        match led.get(&METADATA_GROUP) {
            Some((term, now_ms)) => self.view.control.route().announced(node, *term, *now_ms),
            None => self.view.control.route().no_longer_announced(node),
        }
        for route in self.view.router.routes() {
            match led.get(&route.group()) {
                Some((term, now_ms)) => route.announced(node, *term, *now_ms),
                None => route.no_longer_announced(node),
            }
        }
    }
}
