//! The interface for the crates that build services on a node: `hikyaku-records` and `hikyaku-delivery`.
//!
//! | to | use |
//! |---|---|
//! | propose a command | [`Node::request`] with [`Router::call`](crate::Router::call); [`Node::execute`] for the metadata |
//! | read a partition that this node leads | its [`PartitionHandle`](crate::PartitionHandle) |
//! | learn of work, and of leadership | [`Node::wakeups`], and the handle's `watch_leadership` |
//! | run background work | [`Node::supervisor`]; [`Jobs`] or [`Node::background`] for that of tenants |
//! | encrypt and decrypt bodies | [`Node::keys`] |
//! | respond to a peer | [`Node::serve_samples`] |
//!
//! Only the last makes a call from this crate into one of those.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::limits::body_memory::BodyMemory;
use hikyaku_metadata::QueueRecord;
use hikyaku_metadata::TenantId;
use hikyaku_queue::{PartitionId, QueueId};
use hikyaku_raft::Peers;
use hikyaku_tasks::Supervisor;
use tokio::time::Instant;

pub use crate::api::messages::unexpected;
pub use crate::api::restore::Prepared;
pub use crate::clock::millis;
pub use crate::encryption::data_keys::DataKeys;
pub use crate::jobs::{Job, JobLimits, Jobs, Step};
pub use crate::limits::background::Background;
use crate::node::Node;
pub use crate::partition::{
    DELIVERED_MAX, FullQueueMark, FullQueues, SENT_AT_BYTES, Wakeups, copy_factor, stamp, unstamp,
};
pub use crate::ports::SampleCollector;
pub use crate::router::Request;
pub use crate::router::queue_numbers::QueueSet;
pub use crate::router::stored_bytes::{Freshness, Reservation, StoredBytes};

/// How long [`Node::confirm_leader`] waits. Longer than an election.
const BARRIER_LIMIT: Duration = Duration::from_secs(10);

/// The pause between two of its attempts.
const BARRIER_PAUSE: Duration = Duration::from_millis(50);

/// A running process renews its Watch request every second.
const RUNNING_WITHIN: Duration = Duration::from_secs(3);

impl Node {
    /// Whether this is a storage node rather than a router.
    pub fn has_storage(&self) -> bool {
        self.raft().is_some()
    }

    /// The version and the commit of the program.
    pub fn release(&self) -> &str {
        &self.dissemination().release
    }

    /// Spawns the long-lived tasks of this process.
    pub fn supervisor(&self) -> &Supervisor {
        self.peers().supervisor()
    }

    /// The other nodes.
    pub fn peers(&self) -> &Peers {
        &self.view().peers
    }

    /// The data keys of tenants.
    pub fn keys(&self) -> &DataKeys {
        &self.view().keys
    }

    /// The turns of tenants for background work.
    pub fn background(&self) -> &Background {
        &self.view().background
    }

    /// A tenant's share of the memory for bodies.
    pub fn body_memory_of(&self, tenant: TenantId) -> BodyMemory {
        self.view().body_memory_of(tenant)
    }

    /// An empty set of jobs of one kind.
    pub fn jobs<K>(&self) -> Jobs<K> {
        Jobs::new(Arc::clone(&self.dissemination().view))
    }

    /// The signals of the partitions that this node leads.
    pub fn wakeups(&self) -> &Wakeups {
        &self.view().wakeups
    }

    /// Where the relays note the queues that are at their length limits.
    pub fn full_queues(&self) -> &FullQueues {
        &self.view().full_queues
    }

    /// Passes the requests of peers for time series to a collector. Only the first call has an effect.
    pub fn serve_samples(&self, collector: Weak<dyn SampleCollector>) {
        self.view().collector.get_or_init(|| collector);
    }

    /// The partition of a topic for a message of this group, or that of a queue in the [`Destination`](hikyaku_queue::Destination) of its copy.
    pub fn partition_for(&self, queue: &QueueRecord, group: Option<&str>) -> PartitionId {
        let descriptor = &queue.descriptor;
        match queue.is_fifo() {
            true => descriptor.address_of(group.unwrap_or_default()),
            false => self.router().choose(&descriptor.spread).0,
        }
    }

    /// Waits until the known leader of a partition has confirmed its quorum. Returns `false` if none does in time.
    pub async fn confirm_leader(&self, partition: PartitionId) -> bool {
        let Some(route) = self.router().route(partition) else {
            return false;
        };
        let deadline = Instant::now() + BARRIER_LIMIT;
        while Instant::now() < deadline {
            if let Some(leader) = route.leader().node {
                // An inventory passes a read barrier, and is empty after the highest id.
                let inventory = self.view().inventory(leader, partition, QueueId(u64::MAX));
                let response = route.unless_replaced(leader, Box::pin(inventory)).await;
                if matches!(response, Some(Ok(inventory)) if inventory.leads) {
                    return true;
                }
            }
            tokio::time::sleep(BARRIER_PAUSE).await;
        }
        false
    }

    /// The processes that follow this node, as routers do, and the nodes that it follows, as the metadata leader does.
    pub fn running_processes(&self) -> BTreeSet<u64> {
        let dissemination = self.dissemination();
        let mut running = dissemination.key_reports.senders_within(RUNNING_WITHIN);
        for peer in self.peers().nodes() {
            let heard = dissemination.heard(peer);
            if heard.is_some_and(|at| at.elapsed() < RUNNING_WITHIN) {
                running.insert(peer);
            }
        }
        running
    }
}
