//! This process as a member of the cluster: its replicas and the tasks around them.

mod announcement;
mod catch_up;
mod clock_monitor;
mod connectivity;
mod disk_monitor;
mod first_members;
mod flush_times;
mod full_disk;
mod join_monitor;
mod key_use;
pub mod leadership_transfer;
mod local_replicas;
pub mod log_time_notes;
mod member_addresses;
mod memory_monitor;
mod peer_requests;
mod quarantine_cleanup;
mod rejections;
mod restart_monitor;
mod settings;
mod settings_sync;
mod snapshot_monitor;
mod start;
mod stop;
mod unreadable_monitor;
mod volume_monitor;
mod zone_monitor;

pub use settings::{NodeParts, NodeSettings, StartError};

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::limits::creations::Creations;
use crate::limits::fair_queue::FairQueue;
use crate::queue_reports::QueueReports;
use hikyaku_metadata::{JoinNode, JoinNodeError};
use hikyaku_raft::{DiskSpace, RaftNode};
use hikyaku_tasks::{Mutex, Task};
use tokio::sync::watch;

use crate::health::Conditions;
use crate::issuers::requests::Issuers;
use crate::limits::body_memory::BodyMemory;
use crate::limits::refusals::Refusals;
use crate::limits::rejections::LimitRejections;
use crate::limits::tenants::reports::DemandReports;
use crate::metadata::catalogue::Catalogue;
use crate::metadata::catalogue_check::TRUSTED_FOR;
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::control_plane::ControlPlane;
use crate::metadata::dissemination::Dissemination;
use crate::partition::PartitionHandle;
use crate::polls::WaitLists;
use crate::ports::{Clock, Entropy};
use crate::router::Router;
use crate::router::stored_bytes::StoredBytes;
use key_use::KeyUse;
use local_replicas::LocalReplicas;
use log_time_notes::TimeKeeper;
use settings_sync::SettingsSync;

/// A running node.
pub struct Node {
    settings: NodeSettings,
    raft: Option<Arc<RaftNode>>,
    local_replicas: Option<Arc<LocalReplicas>>,
    refusal: watch::Sender<Option<JoinNodeError>>,
    /// Set until the replicas have caught up after the start.
    catching_up: watch::Sender<Option<String>>,
    view: Arc<ClusterView>,
    dissemination: Arc<Dissemination>,
    issuers: Issuers,
    key_use: Arc<KeyUse>,
    settings_sync: Arc<SettingsSync>,
    stored_bytes: StoredBytes,
    wait_lists: Arc<WaitLists>,
    schedule_creations: Creations,
    demand: Arc<DemandReports>,
    limit_rejections: LimitRejections,
    time_keeper: Option<Arc<TimeKeeper>>,
    stop: watch::Sender<bool>,
    /// Returns undelivered messages to their queues, and finishes that after `stop`.
    returns: tokio::sync::Mutex<Task>,
    /// Each prefetch holds a receiver until its return is queued.
    pub(crate) prefetches: watch::Sender<()>,
    tasks: Mutex<Vec<Task>>,
}

impl Node {
    /// This node's id.
    pub fn id(&self) -> u64 {
        self.settings.node
    }

    /// Counts message bodies in this memory, which the listener for clients uses too.
    pub fn share_body_memory(&self, memory: BodyMemory) {
        self.view.router.share_body_memory(memory);
    }

    /// Lets the latency of writes size the window of this queue of requests.
    pub fn report_delays_to(&self, requests: Arc<FairQueue>) {
        self.view.router.delays.report_to(requests);
    }

    /// Memory that message bodies take now, in bytes.
    pub fn body_memory_bytes(&self) -> usize {
        self.view.router.body_memory().used_bytes()
    }

    /// Records in the background that a stored access key signed a request, once the cluster is finalized.
    pub fn record_key_use(&self, key: &str) {
        if self
            .catalogue()
            .formats()
            .supports(hikyaku_metadata::Feature::RestrictedKeys)
        {
            self.key_use.add(key);
        }
    }

    /// The cluster that this node belongs to.
    pub fn cluster_id(&self) -> u128 {
        self.settings.cluster_id
    }

    /// What this node announces of itself.
    pub(crate) fn announced(&self) -> Option<&JoinNode> {
        self.settings.announces.as_ref()
    }

    /// This node's copy of the catalogue.
    pub fn catalogue(&self) -> &Catalogue {
        &self.view.catalogue
    }

    /// The faults that this process has detected.
    pub fn conditions(&self) -> &Conditions {
        &self.view.conditions
    }

    /// The control plane.
    pub fn control(&self) -> &ControlPlane {
        &self.view.control
    }

    /// The replicas on this node's volume; `None` on a router.
    pub(crate) fn raft(&self) -> Option<&RaftNode> {
        self.raft.as_deref()
    }

    /// What this node knows of the cluster.
    pub(crate) fn view(&self) -> &ClusterView {
        &self.view
    }

    /// What this node tells the others, and hears from them.
    pub(crate) fn dissemination(&self) -> &Dissemination {
        &self.dissemination
    }

    /// Fetches the keys of issuers, here or through the metadata leader.
    pub(crate) fn issuers(&self) -> &Issuers {
        &self.issuers
    }

    pub(crate) fn schedule_creations(&self) -> &Creations {
        &self.schedule_creations
    }

    /// The stored bytes of tenants, as far as this node knows.
    pub fn stored_bytes(&self) -> &StoredBytes {
        &self.stored_bytes
    }

    /// The state of the limits on tenants' rates and connections.
    pub(crate) fn demand(&self) -> &DemandReports {
        &self.demand
    }

    /// Counts what this node rejected because of a tenant's limits.
    pub fn limit_rejections(&self) -> &LimitRejections {
        &self.limit_rejections
    }

    /// Sends commands to partition leaders.
    pub fn router(&self) -> &Router {
        &self.view.router
    }

    /// The long polls that wait in this process.
    pub(crate) fn wait_lists(&self) -> &WaitLists {
        &self.wait_lists
    }

    /// The requests that this process has sent to nodes, by kind. Those of Raft are not counted.
    pub fn peer_requests(&self) -> [(&'static str, u64); 2] {
        self.view.peers.requests_by_kind()
    }

    /// The changes of placement that this node has begun as metadata leader, by the label of their kind.
    pub fn placement_changes(&self) -> [(&'static str, u64); 3] {
        self.view.placement_changes.by_kind()
    }

    /// The machine's clocks.
    pub fn clock(&self) -> &dyn Clock {
        &*self.view.clock
    }

    /// The source of randomness.
    pub fn entropy(&self) -> &dyn Entropy {
        &*self.view.entropy
    }

    /// Memory held by this node's state machines, in bytes, as last reported.
    pub fn state_bytes(&self) -> usize {
        self.view.memory.total_bytes()
    }

    /// Memory that this node's state machines may hold before sends are refused, in bytes.
    pub fn state_bytes_max(&self) -> usize {
        self.settings.memory_bytes
    }

    /// Whether the sends of some tenant are throttled for the memory of this node's state machines.
    pub fn is_short_of_memory(&self) -> bool {
        self.view.memory.is_throttling()
    }

    /// Counts the sends that this node refused.
    pub fn refusals(&self) -> &Refusals {
        &self.view.refusals
    }

    /// The skipped copies and dead letters that are yet to be reported to their queues.
    pub fn queue_reports(&self) -> &QueueReports {
        &self.view.queue_reports
    }

    /// The copies that partitions skipped for full subscribers while this node led them.
    pub fn skipped_copies(&self) -> u64 {
        self.view.skipped_copies.load(Ordering::Relaxed)
    }

    /// The messages that expired in partitions while this node led them, by reason.
    pub fn expired_messages(&self) -> [(&'static str, u64); 2] {
        self.view.expirations.by_reason()
    }

    /// The space on this node's disk; `None` on a node that stores nothing.
    pub fn disk_space(&self) -> Option<DiskSpace> {
        self.dissemination.space()
    }

    /// The partitions with a replica here.
    pub fn partitions(&self) -> Vec<PartitionHandle> {
        let routes = self.view.router.routes().iter();
        routes.filter_map(|route| route.replica()).collect()
    }

    /// Whether requests can be answered: the catalogue is current, a leader of the metadata was
    /// heard lately, and it has this node's settings for the cluster. If this node is the leader, a majority
    /// hears it. Neither a failover nor a single partition without a leader makes a node unready.
    pub fn is_ready(&self) -> bool {
        let control = &self.view.control;
        let leader_known =
            control.has_leader() || control.had_leader_within(self.settings.election_timeout);
        let catalogue = &self.view.catalogue;
        let known = catalogue.cluster().is_some() && catalogue.is_confirmed_within(TRUSTED_FOR);
        leader_known && known && self.settings_sync.is_done() && !*self.stop.borrow()
    }

    /// Why a readiness probe fails. A node that [serves requests](Self::is_ready) still fails it until its replicas have
    /// caught up, so that no other node is stopped meanwhile.
    pub fn unready_reason(&self) -> Option<String> {
        if !self.is_ready() {
            return Some("no known metadata leader".to_owned());
        }
        self.catching_up.borrow().clone()
    }

    /// Waits until all groups that the founding placed here have their first members. Until then the node has
    /// to be started with [`NodeSettings::founds_groups`].
    pub async fn groups_founded(&self) {
        if let Some(local_replicas) = &self.local_replicas {
            local_replicas.groups_founded().await;
        }
    }

    /// Waits until the cluster refuses this node. It refuses decommissioned ones.
    pub async fn refused(&self) -> JoinNodeError {
        let mut refusal = self.refusal.subscribe();
        loop {
            let known = *refusal.borrow_and_update();
            if let Some(refusal) = known {
                return refusal;
            }
            // The sender belongs to this node, so it is never gone.
            refusal.changed().await.ok();
        }
    }
}
