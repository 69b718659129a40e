//! What this node knows of the cluster, and its access to the rest of it.

use std::sync::Arc;

use hikyaku_metadata::TenantId;
use hikyaku_raft::Peers;
use std::sync::atomic::AtomicU64;

use crate::clock::LogClock;
use crate::consumption::ConsumptionTable;
use crate::encryption::data_keys::DataKeys;
use crate::health::Conditions;
use crate::limits::background::Background;
use crate::limits::body_memory::{BodyHolder, BodyMemory};
use crate::limits::memory_budget::MemoryBudget;
use crate::limits::refusals::Refusals;
use crate::metadata::catalogue::Catalogue;
use crate::metadata::control_plane::ControlPlane;
use crate::metadata::held_snapshots::HeldSnapshots;
use crate::metadata::placement_changes::PlacementChanges;
use crate::partition::{Expirations, FullQueues, Wakeups};
use crate::ports::{Clock, CollectorSlot, Entropy};
use crate::queue_reports::QueueReports;
use crate::recovery::empty_replicas::EmptyReplicas;
use crate::router::Router;
use crate::turn_requests::TurnRequests;

/// Shared by the tasks of a node.
pub struct ClusterView {
    /// This node.
    pub node: u64,
    /// The other nodes.
    pub peers: Peers,
    /// The partitions and who leads them.
    pub router: Arc<Router>,
    /// The metadata and who leads them.
    pub control: Arc<ControlPlane>,
    /// The copy of the metadata that is read here.
    pub catalogue: Arc<Catalogue>,
    /// Encrypts and decrypts bodies.
    pub keys: Arc<DataKeys>,
    /// The faults that this process has detected.
    pub conditions: Arc<Conditions>,
    /// Shares background work between tenants.
    pub background: Arc<Background>,
    /// The machine's clocks.
    pub clock: Arc<dyn Clock>,
    /// The source of randomness.
    pub entropy: Arc<dyn Entropy>,
    /// Memory for all state machines.
    pub memory: MemoryBudget,
    /// Counts refused sends.
    pub refusals: Refusals,
    /// Counts expired messages.
    pub expirations: Expirations,
    /// What became of the messages of each queue, and its consumers.
    pub consumption: Arc<ConsumptionTable>,
    /// The copies that were skipped for full subscribers.
    pub skipped_copies: AtomicU64,
    /// The skipped copies and dead letters that are yet to be reported to their queues.
    pub queue_reports: QueueReports,
    /// Notified by the leaders of partitions.
    pub wakeups: Wakeups,
    /// The queues at their length limits for which copies wait in the partitions that this node leads.
    pub full_queues: FullQueues,
    /// The queues whose delivery turn this node is asked to pass.
    pub turn_requests: TurnRequests,
    /// Collects the samples of all processes.
    pub collector: CollectorSlot,
    /// The snapshots that backups are reading.
    pub snapshots: HeldSnapshots,
    /// Counts the changes of placement that this node has begun as metadata leader.
    pub placement_changes: PlacementChanges,
    /// The replicas that a recovery recreates empty on this node.
    pub empty_replicas: EmptyReplicas,
}

impl ClusterView {
    /// A tenant's share of the memory for bodies.
    pub fn body_memory_of(&self, tenant: TenantId) -> BodyMemory {
        self.router.body_memory().of(BodyHolder {
            tenant,
            weight: self.catalogue.limits_of(tenant).weight(),
            is_verified: true,
        })
    }

    /// The clocks of the metadata and of all partitions.
    pub fn clocks(&self) -> impl Iterator<Item = &LogClock> {
        let partitions = self.router.routes().iter().map(|route| &**route.clock());
        partitions.chain([&**self.control.route().clock()])
    }
}
