//! The duties of the metadata leader: found the cluster, deliver descriptors to partitions, release
//! partitions that queues have left, and remove what has expired.
//!
//! All of it may be repeated without harm, so a new leader starts over from the replicated state.

mod group_members;
pub mod handovers;
mod pending_calls;
pub mod reconciler;
pub mod redrive;
pub mod replica_balancer;
pub mod spread_balancer;
mod transfer_backoff;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use hikyaku_metadata::{
    ClusterRecord, Command, DescriptorDelivered, Found, NodeRecord, PartitionEmptied, Placement,
};
use hikyaku_queue::{Descriptor, Operation, PartitionId, QueueId, Reply};
use hikyaku_raft::{Group, Leadership, until_tick};
use tokio::time::Instant;

use crate::metadata::cluster_view::ClusterView;
use crate::router::{CallError, Request};
use crate::state_machines::MetadataMachine;
use pending_calls::PendingCalls;

/// How often the duties are checked when nothing has changed.
const INTERVAL: Duration = Duration::from_secs(1);

/// Between two steps of unfinished housekeeping, the leader pauses for as long as the last step took, within these bounds.
/// Every replica applies each step, so steps without a pause would delay the requests of all tenants.
const HOUSEKEEPING_PAUSE_MIN: Duration = Duration::from_millis(5);
const HOUSEKEEPING_PAUSE_MAX: Duration = Duration::from_millis(100);

/// Descriptors that are delivered at once.
const DELIVERIES_AT_ONCE: usize = 16;

/// How many of them may be for one partition.
const DELIVERIES_PER_PARTITION: usize = 16;

/// The number of the first key that seals receipt handles.
const FIRST_HANDLE_KEY: u32 = 1;

/// The cluster to found, if there is none yet.
#[derive(Clone)]
pub struct NewCluster {
    /// Its id.
    pub cluster_id: u128,
    /// How many partitions it gets. Never changes.
    pub partitions: u32,
    /// How many replicas each group gets.
    pub replication: u8,
    /// The nodes of each group's first replicas.
    pub placement: Placement,
    /// The founding nodes.
    pub nodes: Vec<NodeRecord>,
}

/// Runs on every node with a replica of the metadata, and acts only on the leader.
#[derive(Clone)]
pub struct Controller {
    pub group: Group<MetadataMachine>,
    pub view: Arc<ClusterView>,
    pub new_cluster: NewCluster,
    pub deliveries: Arc<PendingCalls>,
    pub emptiness_checks: Arc<PendingCalls>,
}

impl Controller {
    /// Runs until it is dropped or the replica is closed.
    pub async fn run(self) {
        // A predecessor may have failed while it served.
        self.view.control.set_serving(false);
        let mut leadership = self.group.watch_leadership();
        let mut applied = self.group.watch_applied();
        let mut serving = None;
        loop {
            let now: Leadership = *leadership.borrow_and_update();
            // With a new term of its own, this node has lost leadership and won it again: another leader may
            // have been in between.
            if serving.is_some_and(|term| !now.serving || term != now.term) {
                serving = None;
                self.view.control.set_serving(false);
                tracing::info!(term = now.term, "lost metadata leadership");
            }
            if now.serving && serving.is_none() {
                self.view.control.hear_voters().await;
                if leadership.has_changed().unwrap_or(false) {
                    continue;
                }
                serving = Some(now.term);
                self.view.control.set_serving(true);
                tracing::info!(term = now.term, "became metadata leader");
            }
            applied.borrow_and_update();
            self.deliveries.drop_abandoned();
            self.emptiness_checks.drop_abandoned();
            let work = async {
                if serving.is_some() {
                    self.found_cluster().await;
                    self.deliver_descriptors().await;
                    self.release_drained().await;
                    self.housekeep().await;
                }
            };
            // Work that is cut off here is found again in the replicated state.
            tokio::select! {
                () = work => {}
                changed = leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    leadership.mark_changed();
                    continue;
                }
            }
            tokio::select! {
                changed = leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    leadership.mark_changed();
                }
                changed = applied.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                () = tokio::time::sleep(until_tick(INTERVAL)) => {}
            }
        }
    }

    async fn found_cluster(&self) {
        if self
            .group
            .with_machine(|machine| machine.0.cluster().is_some())
        {
            return;
        }
        let mut secret = [0; 64];
        self.view.entropy.fill(&mut secret);
        let record = ClusterRecord {
            cluster_id: self.new_cluster.cluster_id,
            partitions: self.new_cluster.partitions,
            replication: self.new_cluster.replication,
            handle_keys: vec![(FIRST_HANDLE_KEY, secret)],
            nodes: self.new_cluster.nodes.clone(),
        };
        let cluster = record.cluster_id;
        let found = Found {
            cluster: record,
            placement: self.new_cluster.placement.clone(),
        };
        if self
            .view
            .control
            .execute_as_leader(Command::Found(found))
            .await
        {
            // A new cluster has no queue ids in use.
            self.view.control.fence().set_verified(Some(0));
            tracing::info!(
                cluster = format_args!("{cluster:032x}"),
                "cluster bootstrapped"
            );
        }
    }

    async fn deliver_descriptors(&self) {
        let pending = self.group.with_machine(|machine| {
            let mut taken: BTreeMap<PartitionId, usize> = BTreeMap::new();
            let mut pending = Vec::new();
            for (descriptor, partition) in machine.0.pending_deliveries() {
                let taken = taken.entry(partition).or_default();
                if *taken < DELIVERIES_PER_PARTITION {
                    *taken += 1;
                    pending.push((descriptor.clone(), partition));
                }
            }
            pending
        });
        futures_util::stream::iter(pending)
            .map(|(descriptor, partition)| self.deliver_one(descriptor, partition))
            .buffer_unordered(DELIVERIES_AT_ONCE)
            .collect::<()>()
            .await;
    }

    async fn deliver_one(&self, descriptor: Descriptor, partition: PartitionId) {
        let (queue, version) = (descriptor.id, descriptor.version);
        let request = Request {
            descriptor_version: version,
            ..Request::new(partition, queue, Operation::PutDescriptor(descriptor))
        };
        let Some(result) = self.deliveries.advance(&self.view.router, request).await else {
            return;
        };
        match result {
            // A deleted queue needs no descriptor.
            Ok(_) | Err(CallError::QueueGone) => {
                let delivered = DescriptorDelivered {
                    queue,
                    version,
                    partition,
                };
                self.view
                    .control
                    .execute_as_leader(Command::DescriptorDelivered(delivered))
                    .await;
            }
            Err(error) => {
                tracing::warn!(
                    ?queue, version, partition = partition.0, %error,
                    "failed to deliver a queue descriptor to a partition; retrying"
                );
            }
        }
    }

    /// Releases partitions that queues have left and that are empty.
    async fn release_drained(&self) {
        let draining = self.group.with_machine(|machine| {
            let draining = machine.0.draining();
            let named = draining.map(|(descriptor, at)| (descriptor.id, descriptor.version, at));
            named.collect::<Vec<_>>()
        });
        futures_util::stream::iter(draining)
            .map(|(queue, version, partition)| self.release_if_empty(queue, version, partition))
            .buffer_unordered(DELIVERIES_AT_ONCE)
            .collect::<()>()
            .await;
    }

    async fn release_if_empty(&self, queue: QueueId, version: u64, partition: PartitionId) {
        // Cheap, but the answer may come from a former leader. Only the log is certain.
        let counts = self.view.router.peek_counts(partition, queue).await;
        if counts.is_none_or(|it| it.visible + it.in_flight + it.delayed > 0) {
            return;
        }
        let request = Request {
            descriptor_version: version,
            ..Request::new(partition, queue, Operation::AskEmpty)
        };
        let asked = self
            .emptiness_checks
            .advance(&self.view.router, request)
            .await;
        let empty = Reply::Emptiness { empty: true };
        if asked == Some(Ok(empty)) {
            let emptied = PartitionEmptied {
                queue,
                version,
                partition,
            };
            self.view
                .control
                .execute_as_leader(Command::PartitionEmptied(emptied))
                .await;
        }
    }

    async fn housekeep(&self) {
        let Some(now_ms) = self.view.control.now_ms() else {
            return;
        };
        let is_due = || {
            self.group
                .with_machine(|machine| machine.0.housekeeping_due(now_ms))
        };
        if !is_due() {
            return;
        }
        let began = Instant::now();
        self.view
            .control
            .execute_as_leader(Command::Housekeep)
            .await;
        // Every replica applies each step, so steps without a pause would delay the requests of all tenants.
        if is_due() {
            let pause = began
                .elapsed()
                .clamp(HOUSEKEEPING_PAUSE_MIN, HOUSEKEEPING_PAUSE_MAX);
            tokio::time::sleep(pause).await;
        }
    }
}
