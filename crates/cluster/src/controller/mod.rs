//! The duties of the metadata leader: found the cluster, deliver descriptors to partitions, release
//! partitions that queues have left, and remove what has expired.
//!
//! All of it may be repeated without harm, so a new leader starts over from the replicated state.

mod group_members;
pub mod handovers;
mod independent_calls;
pub mod reconciler;
pub mod redrive;
pub mod replica_balancer;
pub mod spread_balancer;
mod transfer_backoff;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use hikyaku_metadata::{
    ClusterRecord, Command, DescriptorDelivered, FormatLevel, Found, NodeRecord, PartitionEmptied,
    Placement, RaiseFormats,
};
use hikyaku_queue::{Descriptor, Operation, PartitionId, QueueId, Reply};
use hikyaku_raft::{Group, Leadership, until_tick};
use tokio::time::{Instant, timeout};

use crate::formats::first_level::first_raise;
use crate::metadata::cluster_view::ClusterView;
use crate::router::{CallError, Request};
use crate::state_machines::MetadataMachine;
use independent_calls::run_independently;

/// How often the duties are checked when nothing has changed.
const INTERVAL: Duration = Duration::from_secs(1);

/// Between two steps of unfinished housekeeping, the leader pauses for as long as the last step took, within these bounds.
/// Every replica applies each step, so steps without a pause would delay the requests of all tenants.
const HOUSEKEEPING_PAUSE_MIN: Duration = Duration::from_millis(5);
const HOUSEKEEPING_PAUSE_MAX: Duration = Duration::from_millis(100);

/// The most descriptors that are delivered to one partition at once, and the most queues that it is asked about.
const CALLS_PER_PARTITION: usize = 16;

/// The number of the first key that seals receipt handles.
const FIRST_HANDLE_KEY: u32 = 1;

/// Identifies the delivery of a queue's descriptor to a partition.
type DeliveryKey = (PartitionId, QueueId);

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
    /// Its format level; `None` if an earlier release began the bootstrap.
    pub level: Option<FormatLevel>,
    /// The founding nodes.
    pub nodes: Vec<NodeRecord>,
}

/// Runs on every node with a replica of the metadata, and acts only on the leader.
#[derive(Clone)]
pub struct Controller {
    pub group: Group<MetadataMachine>,
    pub view: Arc<ClusterView>,
    pub new_cluster: NewCluster,
}

impl Controller {
    /// Runs until it is dropped or the replica is closed.
    pub async fn run(self) {
        // A predecessor may have failed while it served.
        self.view.control.set_serving(None);
        let mut leadership = self.group.watch_leadership();
        let mut serving = None;
        loop {
            let now: Leadership = *leadership.borrow_and_update();
            // With a new term of its own, this node has lost leadership and won it again: another leader may
            // have been in between.
            if serving.is_some_and(|term| !now.serving || term != now.term) {
                serving = None;
                self.view.control.set_serving(None);
                tracing::info!(term = now.term, "lost metadata leadership");
            }
            if now.serving && serving.is_none() {
                self.view.control.hear_voters().await;
                if leadership.has_changed().unwrap_or(false) {
                    continue;
                }
                serving = Some(now.term);
                self.view.control.set_serving(serving);
                tracing::info!(term = now.term, "became metadata leader");
            }
            // Work that is cut off here is found again in the replicated state.
            tokio::select! {
                biased;
                changed = leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                () = self.lead(), if serving.is_some() => return,
            }
        }
    }

    /// Performs all duties, until it is dropped or the replica is closed.
    async fn lead(&self) {
        tokio::join!(
            self.maintain_metadata(),
            run_independently(&self.group, |busy| self.due_deliveries(busy)),
            run_independently(&self.group, |busy| self.due_releases(busy)),
        );
    }

    /// Performs the duties that need no partition.
    async fn maintain_metadata(&self) {
        let mut applied = self.group.watch_applied();
        loop {
            applied.borrow_and_update();
            self.found_cluster().await;
            self.housekeep().await;
            if let Ok(Err(_)) = timeout(until_tick(INTERVAL), applied.changed()).await {
                return;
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
        let mut commands = vec![Command::Found(found)];
        commands.extend(self.first_raise().await.map(Command::RaiseFormats));
        if self.view.control.execute_unfenced(commands).await.is_ok() {
            // A new cluster has no queue ids in use.
            self.view.control.fence().set_verified(Some(0));
            tracing::info!(
                cluster = format_args!("{cluster:032x}"),
                "cluster bootstrapped"
            );
        }
    }

    /// The command that gives the new cluster its format level. A cluster that is to encrypt gets none, because the
    /// command that enables its encryption also raises its level.
    async fn first_raise(&self) -> Option<RaiseFormats> {
        let fence = self.view.control.fence();
        if self
            .group
            .with_machine(|machine| fence.awaits_encryption(&machine.0))
        {
            return None;
        }
        first_raise(&self.view, &self.new_cluster.nodes, self.new_cluster.level?).await
    }

    /// The deliveries of descriptors that can start beside the `busy` ones.
    fn due_deliveries<'a>(
        &'a self,
        busy: &BTreeSet<DeliveryKey>,
    ) -> Vec<(DeliveryKey, impl Future<Output = ()> + use<'a>)> {
        let mut counts: BTreeMap<PartitionId, usize> = BTreeMap::new();
        for (partition, _) in busy {
            *counts.entry(*partition).or_default() += 1;
        }
        self.group.with_machine(|machine| {
            let mut due = Vec::new();
            for (descriptor, partition) in machine.0.pending_deliveries() {
                let key = (partition, descriptor.id);
                let count = counts.entry(partition).or_default();
                if *count < CALLS_PER_PARTITION && !busy.contains(&key) {
                    *count += 1;
                    due.push((key, self.deliver_one(descriptor.clone(), partition)));
                }
            }
            due
        })
    }

    async fn deliver_one(&self, descriptor: Descriptor, partition: PartitionId) {
        let (queue, version) = (descriptor.id, descriptor.version);
        let request = Request {
            descriptor_version: version,
            ..Request::new(partition, queue, Operation::PutDescriptor(descriptor))
        };
        match self.view.router.call(&request).await {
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

    /// One call for each partition that is not `busy`. The call checks the queues that have left that partition.
    fn due_releases<'a>(
        &'a self,
        busy: &BTreeSet<PartitionId>,
    ) -> Vec<(PartitionId, impl Future<Output = ()> + use<'a>)> {
        let mut draining: BTreeMap<PartitionId, Vec<(QueueId, u64)>> = BTreeMap::new();
        self.group.with_machine(|machine| {
            for (descriptor, partition) in machine.0.draining() {
                if !busy.contains(&partition) {
                    let queues = draining.entry(partition).or_default();
                    queues.push((descriptor.id, descriptor.version));
                }
            }
        });
        draining
            .into_iter()
            .map(|(partition, queues)| (partition, self.release_drained(partition, queues)))
            .collect()
    }

    /// Releases a partition from those queues that have nothing left in it. Each queue comes with its descriptor's version.
    async fn release_drained(&self, partition: PartitionId, queues: Vec<(QueueId, u64)>) {
        futures_util::stream::iter(queues)
            .map(|(queue, version)| self.release_if_empty(queue, version, partition))
            .buffer_unordered(CALLS_PER_PARTITION)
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
        let asked = self.view.router.call(&request).await;
        if asked.is_ok_and(|routed| routed.reply == Reply::Emptiness { empty: true }) {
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
