//! Starts a node: opens its replicas and begins the tasks around them.

use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use hikyaku_queue::PartitionId;
use hikyaku_raft::{Peers, RaftNode};
use hikyaku_tasks::{Mutex, Task};
use tokio::sync::watch;

use super::Node;
use super::announcement::announce;
use super::catch_up::{CatchUp, JOINING};
use super::clock_monitor::monitor_clocks;
use super::connectivity::maintain_connectivity;
use super::disk_monitor::monitor_disk;
use super::flush_times::FlushTimes;
use super::full_disk::transfer_while_full;
use super::join_monitor::monitor_joins;
use super::local_replicas::LocalReplicas;
use super::log_time_notes::TimeKeeper;
use super::member_addresses::{AddressSearch, process_elsewhere};
use super::memory_monitor::monitor_memory;
use super::peer_requests::PeerRequestHandler;
use super::quarantine_cleanup::clean_up_quarantine;
use super::restart_monitor::monitor_restarts;
use super::settings::{NodeParts, NodeSettings, StartError};
use super::settings_sync::SettingsSync;
use super::snapshot_monitor::monitor_snapshots;
use super::unreadable_monitor::monitor_unreadable;
use super::volume_monitor::monitor_volume;
use super::zone_monitor::monitor_zones;
use crate::clock::LogClock;
use crate::consumption::ConsumptionTable;
use crate::delivery_turns::supervise_turns;
use crate::encryption::data_keys::DataKeys;
use crate::encryption::monitor::monitor_keys;
use crate::issuers::fetcher::{Fetcher, IssuerClient};
use crate::issuers::requests::Issuers;
use crate::limits::background::Background;
use crate::limits::delays::Delays;
use crate::limits::memory_budget::MemoryBudget;
use crate::limits::rejections::LimitRejections;
use crate::limits::tenants::reports::DemandReports;
use crate::load::CpuMeter;
use crate::metadata::catalogue::Catalogue;
use crate::metadata::catalogue_check::check_catalogue;
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::control_plane::ControlPlane;
use crate::metadata::dissemination::Dissemination;
use crate::metadata::notifier::ChangeNotifier;
use crate::metadata::placement_changes::PlacementChanges;
use crate::partition::{FullQueues, Wakeups};
use crate::polls::WaitLists;
use crate::ports::ApplyObserver;
use crate::queue_reports::QueueReports;
use crate::router::Router;
use crate::router::leader_table::GroupRoute;
use crate::router::return_unread::return_unread;
use crate::router::stored_bytes::StoredBytes;
use crate::state_machines::{METADATA_GROUP, group_of};
use crate::turn_requests::TurnRequests;

impl Node {
    /// Starts a node. Without replicas it is a router.
    ///
    /// Boxed, so that the code of a node's tasks is compiled with this crate, and not again with each program that
    /// starts one.
    pub fn start(
        settings: NodeSettings,
        parts: NodeParts,
    ) -> BoxFuture<'static, Result<Arc<Self>, StartError>> {
        Box::pin(Self::start_tasks(settings, parts))
    }

    async fn start_tasks(
        settings: NodeSettings,
        parts: NodeParts,
    ) -> Result<Arc<Self>, StartError> {
        parts.peers.identity().belongs_to(settings.cluster_id)?;
        let stop = watch::Sender::new(false);
        let supervisor = parts.peers.supervisor();
        let mut tasks = Vec::new();
        let catalogue = Arc::new(Catalogue::open(Arc::clone(&parts.catalogue)));
        check_only_process(&settings, &parts.peers, &catalogue).await?;
        remember_addresses(settings.node, &parts.peers, &catalogue);
        let notifier = ChangeNotifier::new();
        let route = GroupRoute::new(METADATA_GROUP, Arc::clone(&parts.clock));
        let control = Arc::new(ControlPlane::new(
            settings.node,
            Arc::new(route),
            parts.peers.clone(),
            Arc::clone(&parts.entropy),
            Arc::clone(&catalogue),
            settings.request_budget,
            notifier.clone(),
        ));
        if parts.wrapping.encrypts_new_cluster() {
            let has_bootstrapped = settings.bootstrapped_at_latest_level;
            control.fence().require_encryption(has_bootstrapped);
        }
        let partitions = (0..settings.partitions).map(PartitionId);
        let routes =
            partitions.map(|it| Arc::new(GroupRoute::new(group_of(it), Arc::clone(&parts.clock))));
        let queues = Arc::clone(&catalogue);
        let owner_of = move |queue| Some(queues.get(queue)?.tenant);
        let background = Arc::new(Background::default());
        let flush_times = FlushTimes {
            node: settings.node,
            raft: parts
                .replicas
                .as_ref()
                .map_or_else(Weak::new, Arc::downgrade),
            peers: parts.peers.clone(),
            catalogue: Arc::clone(&catalogue),
        };
        let flush_time_of = move |partition| flush_times.of_partition(partition);
        let delays = Delays::new(Arc::clone(&background), owner_of.clone(), flush_time_of);
        let (router, unread) = Router::new(
            settings.node,
            routes.collect(),
            parts.peers.clone(),
            Arc::clone(&parts.entropy),
            settings.request_budget,
            delays,
        );
        let router = Arc::new(router);
        let view = Arc::new(ClusterView {
            snapshots: Default::default(),
            background,
            node: settings.node,
            peers: parts.peers.clone(),
            router: Arc::clone(&router),
            control: Arc::clone(&control),
            catalogue: Arc::clone(&catalogue),
            keys: Arc::new(DataKeys::new(
                parts.wrapping,
                Arc::clone(&control),
                Arc::clone(&catalogue),
                Arc::clone(&parts.clock),
                Arc::clone(&parts.entropy),
            )),
            conditions: Arc::default(),
            clock: parts.clock,
            entropy: parts.entropy,
            memory: MemoryBudget::new(settings.memory_bytes),
            refusals: Default::default(),
            expirations: Default::default(),
            consumption: Arc::new(ConsumptionTable::new(owner_of)),
            skipped_copies: Default::default(),
            queue_reports: QueueReports::default(),
            wakeups: Wakeups::new(settings.partitions),
            full_queues: FullQueues::default(),
            turn_requests: TurnRequests::default(),
            collector: Default::default(),
            placement_changes: PlacementChanges::default(),
            empty_replicas: Default::default(),
        });
        let dissemination = Arc::new(Dissemination {
            view: Arc::clone(&view),
            notifier,
            replicas: parts
                .replicas
                .as_ref()
                .map_or_else(Weak::new, Arc::downgrade),
            space: parts.replicas.as_ref().map(|raft| raft.watch_space()),
            release: settings.release.clone(),
            heard: Mutex::default(),
            key_reports: Default::default(),
            cpu: parts.processor.map(CpuMeter::new),
        });
        if settings.accepts_outages {
            view.clocks().for_each(LogClock::accept_outages);
        }
        let time_keeper = parts.time_notes.map(|notes| (notes, Arc::clone(&view)));
        let time_keeper = time_keeper.map(|(notes, view)| Arc::new(TimeKeeper { view, notes }));
        if let Some(keeper) = &time_keeper {
            keeper.restore();
            tasks.push(supervisor.spawn_restarting(
                "time_notes",
                Arc::clone(keeper),
                TimeKeeper::run,
            ));
        }
        let unread = Arc::new(tokio::sync::Mutex::new(unread));
        let returns = supervisor.spawn_restarting(
            "undelivered_messages",
            (router, unread, stop.subscribe()),
            |(router, unread, stop)| return_unread(router, unread, stop),
        );
        let wait_lists = Arc::new(WaitLists::new(settings.limits.probes));
        let mut node = Self {
            returns: tokio::sync::Mutex::new(returns),
            prefetches: watch::Sender::new(()),
            settings_sync: Arc::new(SettingsSync::new(settings.cooldown_ms)),
            settings,
            raft: parts.replicas,
            local_replicas: None,
            refusal: watch::Sender::new(None),
            catching_up: watch::Sender::new(None),
            demand: Arc::new(DemandReports::new(Arc::clone(&view))),
            issuers: Issuers::new(Fetcher::new(Arc::clone(&view))),
            limit_rejections: LimitRejections::default(),
            view,
            dissemination,
            key_use: Arc::default(),
            stored_bytes: StoredBytes::default(),
            wait_lists,
            schedule_creations: Default::default(),
            time_keeper,
            stop,
            tasks: Mutex::default(),
        };
        if let Some(raft) = &node.raft {
            let replicas = node.start_replicas(raft, parts.observer, &mut tasks);
            node.local_replicas = Some(replicas.await?);
        }
        tasks.extend(node.spawn_common_tasks());
        node.tasks = Mutex::new(tasks);
        Ok(Arc::new(node))
    }

    /// Starts to fetch the keys of issuers whenever this node leads the metadata. Only the first call has an effect.
    pub fn start_issuer_fetcher(&self, client: Arc<dyn IssuerClient>) {
        let fetcher = Arc::clone(&self.issuers.fetcher);
        if fetcher.set_client(client) {
            let (supervisor, unknown_keys) =
                (self.supervisor(), Arc::clone(&self.issuers.unknown_keys));
            self.tasks.lock().extend([
                supervisor.spawn_restarting("issuer_keys", fetcher, Fetcher::run),
                supervisor.spawn_restarting("unknown_issuer_keys", unknown_keys, async |keys| {
                    keys.expire().await
                }),
            ]);
        }
    }

    /// Opens the replicas of a storage node, and spawns the tasks that maintain and monitor them.
    async fn start_replicas(
        &self,
        raft: &Arc<RaftNode>,
        observer: Option<Arc<dyn ApplyObserver>>,
        tasks: &mut Vec<Task>,
    ) -> Result<Arc<LocalReplicas>, StartError> {
        let (view, dissemination) = (&self.view, &self.dissemination);
        let replicas = Arc::new(LocalReplicas {
            settings: self.settings.clone(),
            raft: Arc::clone(raft),
            view: Arc::clone(view),
            dissemination: Arc::clone(dissemination),
            observer,
            open: tokio::sync::Mutex::default(),
            has_reported_loss: false.into(),
        });
        raft.answer(Arc::new(PeerRequestHandler {
            issuers: Arc::clone(&self.issuers.fetcher),
            demand: Arc::clone(&self.demand),
            view: Arc::clone(view),
            dissemination: Arc::clone(dissemination),
        }));
        let catch_up = CatchUp::new(Arc::clone(dissemination), Arc::clone(raft));
        replicas.start().await?;
        let supervisor = self.supervisor();
        if !view.peers.nodes().is_empty() {
            self.catching_up.send_replace(Some(JOINING.to_owned()));
            let reason = self.catching_up.clone();
            tasks.push(
                supervisor.spawn_restarting("catch_up", catch_up, move |catch_up| {
                    catch_up.run(reason.clone())
                }),
            );
        }
        raft.start_maintenance();
        let both = (Arc::clone(view), Arc::clone(raft));
        let joins = (Arc::clone(dissemination), Arc::clone(raft));
        let leader_zone = self.settings.placement.leader_zone.clone();
        tasks.extend([
            // Interrupted while it opens or closes a replica, it would leave that half open.
            supervisor.spawn_critical("replica_placement", Arc::clone(&replicas).run()),
            supervisor.spawn_restarting("zone_monitor", view.catalogue.clone(), move |catalogue| {
                monitor_zones(catalogue, leader_zone.clone())
            }),
            supervisor.spawn_restarting("clock_monitor", view.clone(), monitor_clocks),
            supervisor.spawn_restarting("unreadable_monitor", view.clone(), monitor_unreadable),
            supervisor.spawn_restarting("join_monitor", joins, |(peers, raft)| {
                monitor_joins(peers, raft)
            }),
            supervisor.spawn_restarting("snapshot_monitor", both.clone(), |(view, raft)| {
                monitor_snapshots(view, raft)
            }),
            supervisor.spawn_restarting("volume_monitor", both.clone(), |(view, raft)| {
                monitor_volume(view, raft)
            }),
            supervisor.spawn_restarting("disk_monitor", both.clone(), |(view, raft)| {
                monitor_disk(view, raft)
            }),
            supervisor.spawn_restarting("full_disk", both.clone(), |(view, raft)| {
                transfer_while_full(view, raft.watch_space())
            }),
            supervisor.spawn_restarting("memory_monitor", both, |(view, raft)| {
                monitor_memory(view, raft)
            }),
        ]);
        if !raft.quarantined_files().is_empty() {
            let state = (Arc::clone(dissemination), Arc::clone(raft));
            tasks.push(supervisor.spawn_restarting(
                "quarantine_cleanup",
                state,
                |(peers, raft)| clean_up_quarantine(peers, raft),
            ));
        }
        if let Some(place) = self.settings.announces.clone() {
            let state = (Arc::clone(view), place, self.refusal.clone());
            tasks.push(supervisor.spawn_restarting(
                "announcement",
                state,
                |(view, place, refusal)| announce(view, place, refusal),
            ));
        }
        tasks.push(supervisor.spawn_restarting(
            "delivery_turns",
            Arc::clone(view),
            supervise_turns,
        ));
        Ok(replicas)
    }

    /// Spawns the tasks that both storage nodes and routers run.
    fn spawn_common_tasks(&self) -> Vec<Task> {
        let (supervisor, view) = (self.supervisor(), &self.view);
        let search = AddressSearch {
            view: Arc::clone(view),
            contacts: self.settings.contacts.clone(),
        };
        let key_use = (Arc::clone(&self.key_use), Arc::clone(&view.control));
        let settings = (Arc::clone(&self.settings_sync), Arc::clone(&view.control));
        let polls = (Arc::clone(&self.wait_lists), Arc::clone(view));
        let restarts = monitor_restarts(Arc::clone(view));
        vec![
            supervisor.spawn_critical("restart_monitor", restarts),
            supervisor.spawn_restarting("long_polls", polls, |(lists, view)| lists.run(view)),
            supervisor.spawn_restarting("catalogue_check", view.clone(), check_catalogue),
            supervisor.spawn_restarting(
                "catalogue_cache",
                view.catalogue.clone(),
                async |catalogue| catalogue.keep().await,
            ),
            supervisor.spawn_restarting(
                "dissemination",
                self.dissemination.clone(),
                Dissemination::run,
            ),
            supervisor.spawn_restarting("key_use", key_use, |(uses, control)| uses.run(control)),
            supervisor.spawn_restarting("tenant_demand", self.demand.clone(), DemandReports::run),
            supervisor.spawn_restarting(
                "tenant_activity",
                self.demand.clone(),
                DemandReports::poll_activity,
            ),
            supervisor.spawn_restarting("key_monitor", view.clone(), |view| {
                monitor_keys(view.keys.clone(), view.conditions.clone())
            }),
            supervisor.spawn_restarting("connectivity", view.clone(), maintain_connectivity),
            supervisor.spawn_restarting("address_search", search, AddressSearch::run),
            supervisor.spawn_restarting("settings_sync", settings, async |(settings, control)| {
                settings.run(control).await
            }),
        ]
    }
}

/// Gives `peers` the last known addresses of the other members.
fn remember_addresses(node: u64, peers: &Peers, catalogue: &Catalogue) {
    for record in catalogue.cluster().iter().flat_map(|it| &it.nodes) {
        let is_other = record.node != node && record.is_member();
        if is_other && !record.address.is_empty() {
            let address = record.address.clone();
            peers.remember_address(record.node, address);
        }
    }
}

/// Fails when the original of this volume is in use, since a copy must not act as the same node. The original
/// is looked for at the last known address of this node and at the configured ones.
async fn check_only_process(
    settings: &NodeSettings,
    peers: &Peers,
    catalogue: &Catalogue,
) -> Result<(), StartError> {
    let node = settings.node;
    let cluster = catalogue.cluster();
    let last = cluster
        .as_ref()
        .and_then(|cluster| cluster.node(node))
        .map(|record| record.address.clone());
    let addresses = last
        .into_iter()
        .filter(|last| !last.is_empty())
        .chain(settings.contacts.iter().cloned());
    match process_elsewhere(peers, addresses).await {
        Some(address) => Err(StartError::Copied { node, address }),
        None => Ok(()),
    }
}
