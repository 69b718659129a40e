//! Starts a node: opens its replicas and begins the tasks around them.

use std::sync::{Arc, Mutex, Weak};

use futures_util::future::BoxFuture;
use hikyaku_queue::PartitionId;
use hikyaku_raft::{Peers, RaftNode};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::Node;
use super::announcement::announce;
use super::catch_up::{CatchUp, JOINING};
use super::clock_monitor::monitor_clocks;
use super::connectivity::maintain_connectivity;
use super::full_disk::transfer_while_full;
use super::join_monitor::monitor_joins;
use super::local_replicas::{LocalReplicas, until};
use super::log_time_notes::TimeKeeper;
use super::member_addresses::{AddressSearch, process_elsewhere};
use super::memory_monitor::monitor_memory;
use super::peer_requests::PeerRequestHandler;
use super::settings::{NodeParts, NodeSettings, StartError};
use super::settings_sync::SettingsSync;
use super::snapshot_monitor::monitor_snapshots;
use super::spread_scaler::{BUSY_QUEUES_WAITING, SpreadScaler};
use super::volume_monitor::monitor_volume;
use super::zone_monitor::monitor_zones;
use crate::encryption::data_keys::DataKeys;
use crate::encryption::monitor::monitor_keys;
use crate::issuers::fetcher::{Fetcher, IssuerClient};
use crate::issuers::requests::Issuers;
use crate::limits::memory_budget::MemoryBudget;
use crate::limits::rejections::LimitRejections;
use crate::limits::tenants::reports::DemandReports;
use crate::metadata::catalogue::Catalogue;
use crate::metadata::catalogue_check::check_catalogue;
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::control_plane::ControlPlane;
use crate::metadata::dissemination::Dissemination;
use crate::metadata::notifier::ChangeNotifier;
use crate::partition::Wakeups;
use crate::ports::ApplyObserver;
use crate::router::Router;
use crate::router::leader_table::GroupRoute;
use crate::router::return_unread::return_unread;
use crate::router::stored_bytes::StoredBytes;
use crate::state_machines::{METADATA_GROUP, group_of};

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
        let mut tasks = JoinSet::new();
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
        let (router, unread) = Router::new(
            settings.node,
            routes.collect(),
            parts.peers.clone(),
            Arc::clone(&parts.entropy),
            settings.request_budget,
        );
        let router = Arc::new(router);
        let view = Arc::new(ClusterView {
            snapshots: Default::default(),
            background: Default::default(),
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
        });
        let time_keeper = parts.time_notes.map(|notes| {
            Arc::new(TimeKeeper {
                notes,
                control: Arc::clone(&control),
                router: Arc::clone(&router),
            })
        });
        if let Some(keeper) = &time_keeper {
            keeper.restore();
            tasks.spawn(until(stop.subscribe(), Arc::clone(keeper).run()));
        }
        let mut node = Self {
            collector: Arc::default(),
            memory: MemoryBudget::new(settings.memory_bytes),
            settings_sync: Arc::new(SettingsSync::new(settings.cooldown_ms)),
            wakeups: Arc::new(Wakeups::new(settings.partitions)),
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
            clock: parts.clock,
            entropy: parts.entropy,
            key_use: Arc::default(),
            refusals: Arc::default(),
            expirations: Arc::default(),
            stored_bytes: StoredBytes::default(),
            time_keeper,
            stop,
            tasks: Mutex::default(),
        };
        if let Some(raft) = &node.raft {
            let replicas = node.start_replicas(raft, parts.observer, &mut tasks);
            node.local_replicas = Some(replicas.await?);
        }
        tasks.spawn(return_unread(router, unread, node.stop.subscribe()));
        node.spawn_common_tasks(&mut tasks);
        node.tasks = Mutex::new(tasks);
        Ok(Arc::new(node))
    }

    /// Starts to fetch the keys of issuers whenever this node leads the metadata. Only the first call has an effect.
    pub fn start_issuer_fetcher(&self, client: Arc<dyn IssuerClient>) {
        let fetcher = Arc::clone(&self.issuers.fetcher);
        if fetcher.set_client(client) {
            let mut tasks = self.tasks.lock().expect("no panic under this lock");
            tasks.spawn(until(self.stop.subscribe(), fetcher.run()));
            let unknown_keys = Arc::clone(&self.issuers.unknown_keys);
            tasks.spawn(until(self.stop.subscribe(), async move {
                unknown_keys.expire().await
            }));
        }
    }

    /// Opens the replicas of a storage node, and spawns the tasks that maintain and monitor them.
    async fn start_replicas(
        &self,
        raft: &Arc<RaftNode>,
        observer: Option<Arc<dyn ApplyObserver>>,
        tasks: &mut JoinSet<()>,
    ) -> Result<Arc<LocalReplicas>, StartError> {
        let (view, dissemination, stop) = (&self.view, &self.dissemination, &self.stop);
        let (busy, busy_queues) = mpsc::channel(BUSY_QUEUES_WAITING);
        let replicas = Arc::new(LocalReplicas {
            settings: self.settings.clone(),
            raft: Arc::clone(raft),
            entropy: Arc::clone(&self.entropy),
            view: Arc::clone(view),
            dissemination: Arc::clone(dissemination),
            memory: self.memory.clone(),
            refusals: Arc::clone(&self.refusals),
            expirations: Arc::clone(&self.expirations),
            busy,
            wakeups: Arc::clone(&self.wakeups),
            observer,
            open: tokio::sync::Mutex::default(),
        });
        raft.answer(Arc::new(PeerRequestHandler {
            issuers: Arc::clone(&self.issuers.fetcher),
            demand: Arc::clone(&self.demand),
            collector: Arc::clone(&self.collector),
            view: Arc::clone(view),
            dissemination: Arc::clone(dissemination),
        }));
        let catch_up = CatchUp::new(Arc::clone(dissemination), Arc::clone(raft));
        replicas.start().await?;
        if !view.peers.nodes().is_empty() {
            self.catching_up.send_replace(Some(JOINING.to_owned()));
            tasks.spawn(until(
                stop.subscribe(),
                catch_up.run(self.catching_up.clone()),
            ));
        }
        let monitor = monitor_zones(Arc::clone(&view.catalogue));
        tasks.spawn(until(stop.subscribe(), monitor));
        tasks.spawn(until(stop.subscribe(), monitor_clocks(Arc::clone(view))));
        raft.start_maintenance();
        tasks.spawn(Arc::clone(&replicas).run(stop.subscribe()));
        let snapshots = monitor_snapshots(Arc::clone(view), Arc::clone(raft));
        tasks.spawn(until(stop.subscribe(), snapshots));
        let transfer = transfer_while_full(Arc::clone(view), raft.watch_space());
        tasks.spawn(until(stop.subscribe(), transfer));
        let monitor = monitor_joins(Arc::clone(dissemination), Arc::clone(raft));
        tasks.spawn(until(stop.subscribe(), monitor));
        let monitor = monitor_volume(Arc::clone(view), Arc::clone(raft));
        tasks.spawn(until(stop.subscribe(), monitor));
        if let Some(place) = self.settings.announces.clone() {
            let catalogue = Arc::clone(&view.catalogue);
            let announce = announce(
                Arc::clone(&view.control),
                catalogue,
                place,
                self.refusal.clone(),
            );
            tasks.spawn(until(stop.subscribe(), announce));
        }
        let monitor = monitor_memory(Arc::clone(view), Arc::clone(raft), self.memory.clone());
        tasks.spawn(until(stop.subscribe(), monitor));
        if self.settings.grow_spreads {
            let scaler = SpreadScaler {
                control: Arc::clone(&view.control),
                catalogue: Arc::clone(&view.catalogue),
                router: Arc::clone(&view.router),
            };
            tasks.spawn(scaler.run(busy_queues, stop.subscribe()));
        }
        Ok(replicas)
    }

    /// Spawns the tasks that both storage nodes and routers run.
    fn spawn_common_tasks(&self, tasks: &mut JoinSet<()>) {
        let (view, dissemination, stop) = (&self.view, &self.dissemination, &self.stop);
        tasks.spawn(until(stop.subscribe(), check_catalogue(Arc::clone(view))));
        let keeping = Arc::clone(&view.catalogue);
        let stopped = stop.subscribe();
        tasks.spawn(until(stopped, async move { keeping.keep().await }));
        tasks.spawn(Arc::clone(dissemination).run(stop.subscribe()));
        let key_use = Arc::clone(&self.key_use).run(Arc::clone(&view.control));
        tasks.spawn(until(stop.subscribe(), key_use));
        tasks.spawn(until(stop.subscribe(), Arc::clone(&self.demand).run()));
        let activity = Arc::clone(&self.demand).poll_activity();
        tasks.spawn(until(stop.subscribe(), activity));
        let monitor = monitor_keys(Arc::clone(&view.keys), Arc::clone(&view.conditions));
        tasks.spawn(until(stop.subscribe(), monitor));
        let connectivity = maintain_connectivity(Arc::clone(view));
        tasks.spawn(until(stop.subscribe(), connectivity));
        let search = AddressSearch {
            node: self.settings.node,
            peers: view.peers.clone(),
            control: Arc::clone(&view.control),
            contacts: self.settings.contacts.clone(),
        };
        tasks.spawn(until(stop.subscribe(), search.run()));
        let (syncing, asked) = (Arc::clone(&self.settings_sync), Arc::clone(&view.control));
        let stopped = stop.subscribe();
        tasks.spawn(until(stopped, async move { syncing.run(asked).await }));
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
