//! Compares the metadata with what the partitions hold, and repairs it if it was rolled back.
//!
//! Every metadata replica compares once after it is opened, which opens its queue id fence, and the leader again in
//! each term. Normally they find nothing. After a forced recovery or a restore from disk images the leader registers
//! unknown replicas, gives up removed replicas, raises descriptor versions, and goes through the lost queue ids in
//! order: a queue that some node's catalogue copy knows returns to its owner, other slices go to the tenant `lost-and-
//! found`, and the remaining ids are skipped. All of it follows from replicated state, so a new leader starts over.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_backoff::Backoff;
use hikyaku_metadata::{
    Command, GroupKey, LOST_AND_FOUND, Metadata, QueueRecord, ReplicaDamaged, ReplicaId, Replicas,
    Role, TenantId, next_recovery_step,
};
use hikyaku_proto::node as wire;
use hikyaku_queue::{Descriptor, PartitionId, QueueId, QueueState};
use hikyaku_raft::{Group, PeerError, until_tick};
use tokio::time::{Instant, sleep};

use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::inventory::INVENTORY_LIMIT;
use crate::metadata::redaction::logged_queue_name;
use crate::state_machines::MetadataMachine;

/// The pauses between attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), INTERVAL);

/// How often the fence and the health conditions are checked.
const INTERVAL: Duration = Duration::from_secs(1);

/// A fence that stays closed for longer than elections take is a health condition.
const REPORT_AFTER: Duration = Duration::from_secs(15);

/// Runs on every node with a replica of the metadata.
#[derive(Clone)]
pub struct Reconciler {
    /// The replica.
    pub group: Group<MetadataMachine>,
    /// What this node knows of the cluster.
    pub view: Arc<ClusterView>,
}

/// The progress of one comparison.
#[derive(Default)]
struct Findings {
    /// Partitions that have reported all their descriptors.
    listed: BTreeSet<PartitionId>,
    /// Partitions whose voters the metadata knows.
    placed: BTreeSet<PartitionId>,
    /// The newest descriptor of each queue that the metadata was behind on.
    held: BTreeMap<QueueId, Descriptor>,
}

/// What a partition's leader reported.
enum Inventory {
    Complete {
        voters: Vec<wire::Placed>,
        newer: Vec<Descriptor>,
    },
    /// The leader runs an earlier release.
    Unsupported,
}

impl Reconciler {
    /// Runs until it is dropped or the replica is closed.
    pub async fn run(self) {
        let mut leadership = self.group.watch_leadership();
        loop {
            let leads = leadership.borrow_and_update().serving;
            // A plan is valid only in the term in which it was made.
            tokio::select! {
                biased;
                changed = leadership.changed() => if changed.is_err() {
                    return;
                },
                () = self.run_term(leads) => {}
            }
        }
    }

    async fn run_term(&self, leads: bool) {
        if leads {
            self.reconcile(leads).await;
        }
        loop {
            self.report(None);
            let is_verified = self.read(|it| self.view.control.fence().is_verified(it));
            if !is_verified || leads && !self.is_fence_open() {
                self.reconcile(leads).await;
            }
            sleep(until_tick(INTERVAL)).await;
        }
    }

    async fn reconcile(&self, leads: bool) {
        let (started, mut backoff) = (Instant::now(), BACKOFF);
        let mut findings = Findings::default();
        while self.attempt(&mut findings, leads).await.is_none() {
            let is_late = leads && started.elapsed() > REPORT_AFTER && !self.is_fence_open();
            self.report(is_late.then_some(&findings));
            sleep(backoff.next_pause()).await;
        }
    }

    /// `None` when something is left to do.
    async fn attempt(&self, findings: &mut Findings, leads: bool) -> Option<()> {
        let fence = self.view.control.fence();
        let (incarnation, partitions) =
            self.read(|it| Some((it.incarnation(), it.cluster()?.partitions)))?;
        fence.observe(self.view.catalogue.highest_queue());
        let unsupported = self.collect(findings, partitions, leads).await;
        let unlisted = partitions as usize - findings.listed.len();
        if leads {
            // The descriptors were committed before they were read, so only a rollback leaves the leader behind.
            self.view.control.barrier_here().await.ok()?;
            for held in findings.held.values() {
                self.catch_up(held).await?;
            }
            if self.read(|it| it.next_queue() < fence.first_unseen()) {
                fence.set_verified(None);
                // Skipping an id drops its slices, so all of them have to be known.
                (unlisted == 0).then_some(())?;
                self.reclaim_ids(&findings.held).await?;
            }
        }
        (unlisted <= unsupported).then_some(())?;
        fence.set_verified(Some(incarnation));
        (findings.placed.len() + unsupported == partitions as usize).then_some(())
    }

    /// Queries the partitions that are not done yet. Returns how many are led by an earlier release.
    async fn collect(&self, findings: &mut Findings, partitions: u32, leads: bool) -> usize {
        let open = (0..partitions).map(PartitionId);
        let open = open.filter(|it| !findings.placed.contains(it));
        let requests = open.map(|partition| async move {
            let version = self.placement_version(partition);
            Some((partition, version, self.inventory(partition).await?))
        });
        let mut unsupported = 0;
        for (partition, version, inventory) in join_all(requests).await.into_iter().flatten() {
            let Inventory::Complete { voters, newer } = inventory else {
                unsupported += 1;
                continue;
            };
            for descriptor in newer {
                let fence = self.view.control.fence();
                fence.observe(descriptor.id);
                // A new queue with the id of the dead-letter queue would get the dead letters.
                if let Some(redrive) = &descriptor.redrive {
                    fence.observe(redrive.target);
                }
                let rank = |it: &Descriptor| (it.version, it.state == QueueState::Active);
                let known = findings.held.get(&descriptor.id);
                if known.is_none_or(|known| rank(known) < rank(&descriptor)) {
                    findings.held.insert(descriptor.id, descriptor);
                }
            }
            findings.listed.insert(partition);
            if !leads
                || self
                    .correct_placement(partition, version, &voters)
                    .await
                    .is_some()
            {
                findings.placed.insert(partition);
            }
        }
        unsupported
    }

    async fn inventory(&self, partition: PartitionId) -> Option<Inventory> {
        let route = self.view.router.route(partition)?;
        let leader = route.leader().node?;
        let (mut after, mut newer) = (QueueId(0), Vec::new());
        loop {
            let request = Box::pin(self.view.inventory(leader, partition, after));
            let page = match route.unless_replaced(leader, request).await? {
                Ok(page) if page.leads => page,
                Err(PeerError::Unsupported(_)) => return Some(Inventory::Unsupported),
                Ok(_) | Err(_) => return None,
            };
            for encoded in &page.descriptors {
                let descriptor = Descriptor::decode(encoded)
                    .inspect_err(|error| tracing::error!(%error, "failed to decode a descriptor"))
                    .ok()?;
                after = descriptor.id;
                if self.read(|it| it.is_behind(&descriptor)) {
                    newer.push(descriptor);
                }
            }
            if !page.more {
                let voters = page.voters;
                return Some(Inventory::Complete { voters, newer });
            }
        }
    }

    /// Corrects one difference between a partition's voters and the metadata. `Some` when there was none. `version` is
    /// that of the placement before the voters were read.
    async fn correct_placement(
        &self,
        partition: PartitionId,
        version: Option<u64>,
        voters: &[wire::Placed],
    ) -> Option<()> {
        let group = GroupKey::Partition(partition);
        let replicas = self.read(|metadata| metadata.replicas(group).cloned())?;
        let is_leaving = |node| {
            let takes = self.read(|it| Some(it.cluster()?.node(node)?.takes_replicas()));
            takes == Some(false)
        };
        // The metadata cannot have lost a replica from the bootstrap. It has removed the replica, whose node would now
        // open it empty under the id of a voter.
        let is_from_bootstrap = |id| self.read(|metadata| metadata.is_bootstrap_replica(id));
        let unknown: Vec<(ReplicaId, u64)> = voters
            .iter()
            .map(|voter| (ReplicaId(voter.replica), voter.node))
            .filter(|(id, node)| {
                !replicas.members.contains_key(id) && !is_leaving(*node) && !is_from_bootstrap(*id)
            })
            .collect();
        let removed = removed_voter(&replicas, voters);
        if unknown.is_empty() && removed.is_none() {
            return Some(());
        }
        self.view.control.barrier_here().await.ok()?;
        (self.placement_version(partition) == version).then_some(())?;
        // A node that the metadata lost announces itself again, unless the node is lost too.
        let has_joined = |node| self.read(|metadata| metadata.node(node).is_some());
        if let Some(voter) = unknown.into_iter().find(|(_, node)| has_joined(*node)) {
            self.register(group, voter).await;
        } else if let Some(replica) = removed {
            tracing::warn!(%group, %replica, "replacing a listed replica that its group has removed");
            let damaged = Command::ReplicaDamaged(ReplicaDamaged { group, replica });
            self.execute(vec![damaged]).await;
        }
        None
    }

    /// Lists a voter that the metadata had lost. `None` if a step has failed.
    async fn register(&self, group: GroupKey, (replica, node): (ReplicaId, u64)) -> Option<()> {
        loop {
            let replicas = self.read(|metadata| metadata.replicas(group).cloned())?;
            let role = replicas.members.get(&replica).map(|it| it.role);
            if role.is_some_and(|role| role != Role::Joining) {
                tracing::warn!(%group, %replica, "registered a replica that the metadata had lost");
                return Some(());
            }
            let step = next_recovery_step(group, &replicas, (replica, node))?;
            self.execute(vec![step]).await?;
        }
    }

    async fn catch_up(&self, held: &Descriptor) -> Option<()> {
        loop {
            let commands = self.read(|it| it.plan_catch_up(held));
            if commands.is_empty() {
                return Some(());
            }
            tracing::warn!(queue = %held.id, "a partition has a queue update that the metadata lost");
            self.execute(commands).await?;
        }
    }

    /// Moves the next queue id past all ids in use.
    async fn reclaim_ids(&self, held: &BTreeMap<QueueId, Descriptor>) -> Option<()> {
        // The plans rely on the next id. This entry waits for creations that passed the fence before it closed.
        self.view
            .control
            .execute_unfenced(vec![Command::Housekeep])
            .await
            .ok()?;
        let mut nodes = self.view.peers.nodes();
        loop {
            let next = self.read(|it| it.next_queue());
            let lost = self.lost_queue(next, &mut nodes).await;
            let end = self.view.control.fence().first_unseen();
            if next >= end {
                return Some(());
            }
            let commands = self.read(|metadata| {
                (metadata.next_queue() == next)
                    .then(|| self.plan(metadata, held, lost.as_ref(), end))
            })?;
            self.execute(commands).await?;
            let created = self.read(|it| it.queue(next).map(|it| (it.tenant, it.name.clone())));
            if let Some((tenant, name)) = created {
                tracing::trace!(target: "rare_path", "lost_queue_recreated");
                let name = logged_queue_name(&name);
                tracing::warn!(%tenant, name, "recreated a queue that the metadata had lost");
            }
            if let Some(held) = held.get(&next) {
                self.catch_up(held).await?;
            }
        }
    }

    /// The commands for the next queue id. `lost` is the first known record from that id on.
    fn plan(
        &self,
        metadata: &Metadata,
        held: &BTreeMap<QueueId, Descriptor>,
        lost: Option<&QueueRecord>,
        end: QueueId,
    ) -> Vec<Command> {
        let next = metadata.next_queue();
        let mut slices = held.range(next..).map(|(_, descriptor)| descriptor);
        let slice = slices.find(|it| it.state == QueueState::Active);
        if let Some(restore) = lost.and_then(|lost| metadata.plan_restore(lost)) {
            return vec![restore];
        }
        if let Some(slice) = slice.filter(|it| it.id == next) {
            if let Some(adoption) = metadata.plan_internal_adoption(slice) {
                return vec![adoption];
            }
            let lost = lost.filter(|it| it.descriptor.id == next);
            let unused = TenantId::from_random(self.view.entropy.draw_nonzero_u64());
            return vec![metadata.plan_adoption(slice.kind, lost, unused)];
        }
        let wanted = slice.into_iter().chain(lost.map(|it| &it.descriptor));
        let until = wanted.map(|it| it.id).fold(end, QueueId::min);
        metadata.plan_skip(until.max(QueueId(next.0 + 1)))
    }

    /// The newest record of the first queue from an id on that any node knows. Removes the nodes that have no more.
    async fn lost_queue(&self, from: QueueId, nodes: &mut Vec<u64>) -> Option<QueueRecord> {
        let request = wire::LostQueueRequest { from_queue: from.0 };
        let requests = nodes.iter().map(|node| async move {
            let response = self
                .view
                .peers
                .lost_queue(*node, request, INVENTORY_LIMIT)
                .await;
            Some((*node, response.ok()?.record?))
        });
        let responses: BTreeMap<_, _> = join_all(requests).await.into_iter().flatten().collect();
        nodes.retain(|node| responses.contains_key(node));
        let records = responses
            .into_values()
            .chain(self.view.lost_queue_here(request).record);
        let records = records.filter_map(|record| QueueRecord::decode(&record).ok());
        let first = records.min_by_key(|it| (it.descriptor.id, std::cmp::Reverse(it.revision)))?;
        self.view.control.fence().observe(first.descriptor.id);
        Some(first)
    }

    /// Applies a plan. `None` when it changed nothing, so that a rejected plan is not repeated without a pause.
    async fn execute(&self, commands: Vec<Command>) -> Option<()> {
        let before = self.read(|it| it.revision());
        let reply = self
            .view
            .control
            .execute_unfenced(commands)
            .await
            .ok()?
            .reply;
        if self.read(|it| it.revision()) == before {
            tracing::warn!(?reply, "the metadata rejected a repair");
            return None;
        }
        Some(())
    }

    /// Updates the health conditions. `stuck` is a comparison that holds back new queues.
    fn report(&self, stuck: Option<&Findings>) {
        let conditions = &self.view.conditions;
        match self
            .view
            .control
            .leads()
            .map(|_| self.read(|it| it.orphaned_queues()))
        {
            None | Some(0) => conditions.clear(ConditionKind::OrphanedMessages),
            Some(queues) => conditions.raise(
                ConditionKind::OrphanedMessages,
                format!("tenant {LOST_AND_FOUND} holds {queues} queues that the metadata had lost"),
            ),
        }
        match stuck.map(|it| (it.listed.len(), self.view.router.routes().len())) {
            None => conditions.clear(ConditionKind::QueueCreationBlocked),
            Some((listed, all)) => conditions.raise(
                ConditionKind::QueueCreationBlocked,
                format!(
                    "queue creation is waiting for a check of the queue ids in use; {listed} of {all} partitions have \
                     reported theirs"
                ),
            ),
        }
    }

    fn placement_version(&self, partition: PartitionId) -> Option<u64> {
        self.read(|it| Some(it.replicas(GroupKey::Partition(partition))?.version))
    }

    fn is_fence_open(&self) -> bool {
        self.read(|metadata| self.view.control.fence().is_open(metadata))
    }

    fn read<R>(&self, read: impl FnOnce(&Metadata) -> R) -> R {
        self.group.with_machine(|machine| read(&machine.0))
    }
}

/// A listed voter that is not among the group's `voters`, if no move is going to change them.
///
/// Giving up that replica reduces the group to its listed voters, so these must be a majority of the group.
fn removed_voter(replicas: &Replicas, voters: &[wire::Placed]) -> Option<ReplicaId> {
    let is_voter = |id: &ReplicaId| voters.iter().any(|voter| voter.replica == id.0);
    let (kept, removed): (Vec<ReplicaId>, Vec<ReplicaId>) =
        replicas.members.keys().copied().partition(is_voter);
    let may_replace = !replicas.is_moving() && 2 * kept.len() > voters.len();
    removed.first().copied().filter(|_| may_replace)
}

impl Drop for Reconciler {
    fn drop(&mut self) {
        self.view.conditions.clear(ConditionKind::OrphanedMessages);
        self.view
            .conditions
            .clear(ConditionKind::QueueCreationBlocked);
    }
}
