//! Has groups go on that lost most of their replicas for good, when an operator says so.
//!
//! No group decides that by itself: to it, nodes that are gone for good look like nodes that are cut off. So the
//! operator names the lost nodes. All others have to answer, since one that is silent may have the most complete
//! copy of a group.
//!
//! Each group that cannot go on does so from the most complete copy that is left, which becomes its only voter: the
//! metadata first, which are then told that the lost nodes are given up. The groups get new replicas as after any other
//! loss. Each step may be repeated, so a recovery that was cut short goes on when it is asked for again.

mod outlook;
pub mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt;
use hikyaku_metadata::{
    ClusterRecord, Command, GroupKey, MoveStepError, NodeState, ReplicaDamaged, ReplicaId,
    Replicas, Reply, Role, SetNodeState, SetNodeStateError, StartMoveError, TypedCommand,
    next_recovery_step,
};
use hikyaku_proto::node::{ContinueAloneRequest, RecoveredLog};
use hikyaku_raft::PeerError;
use tokio::time::Instant;

use crate::node::Node;
use crate::state_machines::{group_number, group_with_number};
use outlook::{Copy, Outlook, outlook};
use report::Rollback;

/// How long a node may take to say what it has.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// How long the metadata may take to have a leader again, and a new replica to be opened.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);

/// How often that is checked.
const SETTLE_INTERVAL: Duration = Duration::from_millis(200);

/// Groups that are recovered at once.
const GROUPS_AT_ONCE: usize = 8;

/// Steps of one group after which something else keeps changing its replicas.
const STEPS_MAX: usize = 100;

/// How often the metadata are asked to give up the lost nodes.
const GIVE_UP_ATTEMPTS: usize = 10;

/// What an operator orders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryOrder {
    /// The nodes that will never come back with their volumes.
    pub lost: BTreeSet<u64>,
    /// Partitions of which no replica is left start anew, without messages.
    pub start_empty: bool,
    /// Nothing is changed.
    pub plan_only: bool,
}

/// A group that could not go on by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredGroup {
    /// The group.
    pub group: GroupKey,
    /// The node whose replica it goes on from, and the index of the last entry there. `None`: no replica is left.
    pub from: Option<(u64, u64)>,
    /// What the recovery may undo; only for the metadata.
    pub rollback: Option<Rollback>,
    /// How many log entries are known to be lost. `None` in a plan, and if unknown.
    pub lost_entries: Option<u64>,
}

impl RecoveredGroup {
    fn record(&mut self, log: Option<RecoveredLog>) {
        if let (Some((_, last_index)), Some(log)) = (&mut self.from, log) {
            *last_index = log.last_index;
            self.lost_entries = Some(log.lost_entries);
        }
    }
}

/// Why nothing was recovered, or not all. The order may be given again.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// This node does not know its cluster yet.
    #[error("this node has no cluster metadata yet")]
    Unfounded,
    /// This node still opens its replicas.
    #[error(
        "this node is still opening its replicas; if that persists, stop it and name it with `--lost` on another node"
    )]
    Opening,
    /// A lost node is no member.
    #[error("there is no node {0:016x}")]
    NoSuchNode(u64),
    /// A node that was named as lost is there.
    #[error("node {0:016x} is reachable, so it cannot be declared lost")]
    NotLost(u64),
    /// A node that may have the most complete copy of a group does not say what it has.
    #[error(
        "{0}; that node may hold the most complete replica of a group: start it with this release, or declare it lost with `--lost`"
    )]
    Silent(PeerError),
    /// All replicas of the metadata are gone.
    #[error(
        "no metadata replica survives; the cluster can only be restored from a backup of its volumes"
    )]
    MetadataLost,
    /// A group has no replica left, and the operator did not say that it may start without messages.
    #[error(
        "no replica of {0} survives; its messages are lost, and it can only be recreated empty"
    )]
    NothingLeft(GroupKey),
    /// No node can take a replica of the group.
    #[error("no node can host a replica of {0}")]
    NoPlace(GroupKey),
    /// The metadata can replace replicas only beside one that it lists as intact.
    #[error(
        "{0} runs on one replica that the metadata does not list as intact, so it cannot be replicated; back up the cluster and rebuild it"
    )]
    Unreplicable(GroupKey),
    /// A replica could not be made the only voter of its group.
    #[error("{group} has not recovered yet: {reason}")]
    Replica {
        /// The group.
        group: GroupKey,
        /// What its node said.
        reason: String,
    },
    /// The metadata have no leader, or none for long enough.
    #[error("the metadata group is not available yet")]
    Metadata,
    /// The metadata refused a step.
    #[error("the metadata leader rejected a recovery step for {group}: {reason}")]
    Refused {
        /// The group.
        group: GroupKey,
        /// Their answer.
        reason: String,
    },
    /// The metadata refused to decommission a node.
    #[error(transparent)]
    Node(#[from] SetNodeStateError),
}

impl Node {
    /// Has all groups go on that cannot do so without the lost nodes. Returns those groups, the metadata first.
    ///
    /// What only lost nodes had is gone. They must never come back with their volumes.
    ///
    /// # Errors
    /// See [`RecoveryError`].
    pub async fn recover(
        &self,
        order: &RecoveryOrder,
    ) -> Result<Vec<RecoveredGroup>, RecoveryError> {
        let cluster = self.catalogue().cluster().ok_or(RecoveryError::Unfounded)?;
        let copies = self.copies(&cluster, &order.lost).await?;
        let (mut stuck, mut alone) = (Vec::new(), Vec::new());
        for group in self.catalogue().groups().into_keys() {
            let copies = copies.get(&group).map(Vec::as_slice).unwrap_or_default();
            match outlook(copies) {
                Outlook::GoesOn(copy) => {
                    if copy.is_only_voter() {
                        alone.push((group, copy));
                    }
                }
                // Such a replica could not be told to step aside, and might later elect a second leader.
                Outlook::Stuck(_)
                    if group == GroupKey::Metadata
                        && let Some(copy) = copies.iter().find(|copy| copy.fails_to_open()) =>
                {
                    let reason = blocked_by(copy.node, "its replica fails to open");
                    return Err(RecoveryError::Replica { group, reason });
                }
                Outlook::Stuck(copy) => stuck.push((group, Some(copy.clone()))),
                Outlook::Lost if group == GroupKey::Metadata => {
                    return Err(RecoveryError::MetadataLost);
                }
                Outlook::Lost if order.plan_only || order.start_empty => stuck.push((group, None)),
                Outlook::Lost => return Err(RecoveryError::NothingLeft(group)),
            }
        }
        let recovered = stuck.iter().map(|(group, copy)| RecoveredGroup {
            group: *group,
            from: copy.as_ref().map(|copy| {
                let last = copy.replica.last.map_or(0, |(_, index)| index);
                (copy.node, last)
            }),
            rollback: None,
            lost_entries: None,
        });
        let mut recovered: Vec<RecoveredGroup> = recovered.collect();
        if let Some((GroupKey::Metadata, Some(copy))) = stuck.first() {
            let rollback = Rollback::plan(self.view(), copy.node, &order.lost).await;
            recovered[0].rollback = Some(rollback.map_err(RecoveryError::Silent)?);
        }
        if order.plan_only {
            return Ok(recovered);
        }
        // Nothing else can be changed before the metadata have a leader.
        if let Some((GroupKey::Metadata, Some(copy))) = stuck.first() {
            let log = self
                .continue_alone(GroupKey::Metadata, copy, &copies)
                .await?;
            recovered[0].record(log);
            self.leave_metadata_to(copy, &copies[&GroupKey::Metadata]);
        } else if let Some((GroupKey::Metadata, copy)) = alone.first() {
            self.leave_metadata_to(copy, &copies[&GroupKey::Metadata]);
        }
        self.wait_for_metadata().await?;
        let (copies, lost) = (&copies, &order.lost);
        // A failed replica without any state starts empty where it is, since there may be no other node.
        let failed_copy = |group| {
            copies
                .get(&group)?
                .iter()
                .find(|copy| copy.replica.has_failed)
        };
        // The lost nodes are given up first. The groups get new replicas as soon as they have fewer than they should, and
        // those must not be placed on nodes that never come back.
        let mut places = Vec::new();
        for (group, copy) in &stuck {
            places.push(match copy {
                Some(copy) => {
                    // Metadata that was rolled back may not list it, and can add it only beside an intact replica.
                    self.register(*group, copy.place()).await?;
                    copy.place()
                }
                None => match failed_copy(*group) {
                    Some(copy) => copy.place(),
                    None => self.place_anew(*group, &cluster, lost).await?,
                },
            });
        }
        self.give_up(lost).await?;
        // A group that fails must not keep the others from recovering.
        let mut outcome = Ok(());
        // Only the first error is returned.
        let log = |error: &RecoveryError| tracing::warn!(%error, "failed to recover a group");
        for (group, copy) in alone {
            let finished = self.finish(group, copy, &copies[&group], lost).await;
            outcome = outcome.and(finished.inspect_err(log));
        }
        let work = stuck.into_iter().zip(places).enumerate();
        let work = work.map(|(position, ((group, copy), place))| async move {
            let mut kept = None;
            match copy.or_else(|| failed_copy(group).cloned()) {
                Some(_) if group == GroupKey::Metadata => {}
                Some(copy) => kept = self.continue_alone(group, &copy, copies).await?,
                None => self.start_empty(group, place).await?,
            }
            self.keep_only(group, place)
                .await
                .map(|()| (position, kept))
        });
        let mut work = futures_util::stream::iter(work).buffer_unordered(GROUPS_AT_ONCE);
        while let Some(done) = work.next().await {
            let done = done.map(|(position, kept)| recovered[position].record(kept));
            outcome = outcome.and(done.inspect_err(log));
        }
        outcome?;
        if let Some(rollback) = recovered.first_mut().and_then(|it| it.rollback.as_mut()) {
            rollback.complete(self.view()).await;
        }
        Ok(recovered)
    }

    /// The replicas that are left, by group.
    async fn copies(
        &self,
        cluster: &ClusterRecord,
        lost: &BTreeSet<u64>,
    ) -> Result<BTreeMap<GroupKey, Vec<Copy>>, RecoveryError> {
        if let Some(node) = lost.iter().find(|node| cluster.node(**node).is_none()) {
            return Err(RecoveryError::NoSuchNode(*node));
        }
        let members = cluster
            .nodes
            .iter()
            .filter(|it| it.is_member() && it.storage);
        let members = members.map(|record| record.node);
        let asked = members.map(|node| async move {
            if lost.contains(&node) {
                return if self.is_there(node).await {
                    Err(RecoveryError::NotLost(node))
                } else {
                    Ok((node, Vec::new()))
                };
            }
            let survivors = match self.raft() {
                Some(raft) if node == self.id() => {
                    raft.survivors().ok_or(RecoveryError::Opening)?
                }
                Some(_) | None => {
                    let survivors = self.view().peers.survivors(node, ANSWER_LIMIT).await;
                    survivors.map_err(RecoveryError::Silent)?
                }
            };
            Ok((node, survivors))
        });
        let mut copies: BTreeMap<GroupKey, Vec<Copy>> = BTreeMap::new();
        for answer in futures_util::future::join_all(asked).await {
            let (node, survivors) = answer?;
            let placed = self.catalogue().replicas_on(node);
            for replica in survivors {
                // Once the metadata has given up a failed replica, its group has continued without it.
                let is_voter =
                    placed
                        .get(&group_with_number(replica.group))
                        .is_some_and(|(id, role)| {
                            id.0 == replica.replica && matches!(role, Role::Voter | Role::Leaving)
                        });
                if replica.has_failed && !is_voter {
                    continue;
                }
                let group = copies.entry(group_with_number(replica.group)).or_default();
                group.push(Copy { node, replica });
            }
        }
        Ok(copies)
    }

    async fn is_there(&self, node: u64) -> bool {
        node == self.id() || self.view().peers.is_there(node, ANSWER_LIMIT).await
    }

    /// Makes a replica the only voter of its group.
    async fn continue_alone(
        &self,
        group: GroupKey,
        copy: &Copy,
        copies: &BTreeMap<GroupKey, Vec<Copy>>,
    ) -> Result<Option<RecoveredLog>, RecoveryError> {
        let copies = &copies[&group];
        let known_term = copies.iter().map(|copy| copy.replica.known_term).max();
        let order = ContinueAloneRequest {
            group: group_number(group),
            replica: copy.replica.replica,
            above_term: known_term.unwrap_or(0),
            nodes: copies.iter().map(|copy| copy.node).collect(),
        };
        self.make_only_voter(copy.node, order)
            .await
            .map_err(|reason| RecoveryError::Replica { group, reason })
    }

    async fn make_only_voter(
        &self,
        node: u64,
        order: ContinueAloneRequest,
    ) -> Result<Option<RecoveredLog>, String> {
        let recovered = match self.raft() {
            Some(raft) if node == self.id() => raft.recover_replica(order).await,
            Some(_) | None => self.view().peers.recover_replica(node, order).await,
        };
        recovered.map_err(|reason| blocked_by(node, &reason))
    }

    /// Gives up the local replica of the metadata if it is left out. While that replica is open, this node expects the
    /// log time from it, and can send no command.
    fn leave_metadata_to(&self, only_voter: &Copy, copies: &[Copy]) {
        let local = copies.iter().find(|copy| copy.node == self.id());
        if let Some(raft) = self.raft()
            && local.is_some_and(|copy| copy.is_left_out_by(only_voter))
        {
            raft.give_up_left_out(group_number(GroupKey::Metadata));
        }
    }

    async fn wait_for_metadata(&self) -> Result<(), RecoveryError> {
        let deadline = Instant::now() + SETTLE_LIMIT;
        while self.control().barrier().await.is_err() {
            if Instant::now() >= deadline {
                return Err(RecoveryError::Metadata);
            }
            tokio::time::sleep(SETTLE_INTERVAL).await;
        }
        Ok(())
    }

    /// Goes on where an earlier order was cut short: the replica became the only voter, and the metadata still place
    /// others on lost nodes, or list voters that were left out.
    async fn finish(
        &self,
        group: GroupKey,
        copy: &Copy,
        copies: &[Copy],
        lost: &BTreeSet<u64>,
    ) -> Result<(), RecoveryError> {
        let members = self.replicas(group).await?.members;
        let is_listed_voter = |copy: &Copy| {
            let member = members.get(&copy.place().0);
            member.is_some_and(|member| member.role == Role::Voter)
        };
        let mut left_out = copies.iter().filter(|other| other.is_left_out_by(copy));
        let lists_left_out = is_listed_voter(copy) && left_out.any(is_listed_voter);
        if lists_left_out || members.values().any(|member| lost.contains(&member.node)) {
            self.keep_only(group, copy.place()).await?;
        }
        Ok(())
    }

    /// Has the metadata know that a replica, the only voter of its group, is the only intact one.
    async fn keep_only(
        &self,
        group: GroupKey,
        kept: (ReplicaId, u64),
    ) -> Result<(), RecoveryError> {
        for _ in 0..STEPS_MAX {
            let replicas = self.replicas(group).await?;
            let Some(step) = next_recovery_step(group, &replicas, kept) else {
                let role = replicas.members.get(&kept.0).map(|member| member.role);
                return if role == Some(Role::Voter) {
                    Ok(())
                } else {
                    Err(RecoveryError::Unreplicable(group))
                };
            };
            self.step(group, step).await?;
        }
        Err(RecoveryError::Metadata)
    }

    /// Places a new replica on a node that has none of the group.
    async fn place_anew(
        &self,
        group: GroupKey,
        cluster: &ClusterRecord,
        lost: &BTreeSet<u64>,
    ) -> Result<(ReplicaId, u64), RecoveryError> {
        let replicas = self.replicas(group).await?;
        // An earlier order may have got this far.
        let begun = replicas.members.iter();
        let begun = begun.filter(|(_, it)| it.role == Role::Joining && !lost.contains(&it.node));
        let begun = begun.map(|(replica, it)| (*replica, it.node)).next();
        let kept = match begun {
            Some(begun) => begun,
            None => {
                let nodes = cluster.nodes.iter();
                let takes = nodes.filter(|it| {
                    it.takes_replicas()
                        && !lost.contains(&it.node)
                        && replicas.on(it.node).is_none()
                });
                let load = |node| self.catalogue().replicas_on(node).len();
                let place = takes.min_by_key(|it| load(it.node));
                let place = place.ok_or(RecoveryError::NoPlace(group))?;
                (ReplicaId(self.entropy().draw_nonzero_u64()), place.node)
            }
        };
        let is_listed = self.register(group, kept).await?;
        is_listed
            .then_some(kept)
            .ok_or(RecoveryError::NothingLeft(group))
    }

    /// Adds a replica to the metadata, unless it is listed. Returns `false` if it cannot be added.
    async fn register(
        &self,
        group: GroupKey,
        kept: (ReplicaId, u64),
    ) -> Result<bool, RecoveryError> {
        for _ in 0..STEPS_MAX {
            let replicas = self.replicas(group).await?;
            if replicas.members.contains_key(&kept.0) {
                return Ok(true);
            }
            match next_recovery_step(group, &replicas, kept) {
                Some(step) => self.step(group, step).await?,
                None => return Ok(false),
            }
        }
        Err(RecoveryError::Metadata)
    }

    /// Makes a new, empty replica the only voter of its group.
    async fn start_empty(
        &self,
        group: GroupKey,
        (replica, node): (ReplicaId, u64),
    ) -> Result<(), RecoveryError> {
        tracing::warn!(%group, "no replica survives; recreating the group empty");
        let order = ContinueAloneRequest {
            group: group_number(group),
            replica: replica.0,
            above_term: 0,
            nodes: vec![node],
        };
        let deadline = Instant::now() + SETTLE_LIMIT;
        // The node opens the replica when it hears of it.
        while let Err(reason) = self.make_only_voter(node, order.clone()).await {
            if Instant::now() >= deadline {
                return Err(RecoveryError::Replica { group, reason });
            }
            tokio::time::sleep(SETTLE_INTERVAL).await;
        }
        Ok(())
    }

    /// Replaces what is left of the lost nodes' replicas, and refuses these nodes from now on.
    async fn give_up(&self, lost: &BTreeSet<u64>) -> Result<(), RecoveryError> {
        let mut refusal = RecoveryError::Metadata;
        for _ in 0..GIVE_UP_ATTEMPTS {
            self.wait_for_metadata().await?;
            for (group, replicas) in self.catalogue().groups() {
                let members = replicas.members.into_iter();
                for (replica, _) in members.filter(|(_, it)| lost.contains(&it.node)) {
                    let damaged = Command::ReplicaDamaged(ReplicaDamaged { group, replica });
                    self.step(group, damaged).await?;
                }
            }
            match self.decommission(lost).await {
                // Until the metadata refuse a lost node, they may place another replica there, which then seems needed.
                Err(too_few @ RecoveryError::Node(SetNodeStateError::TooFewNodes { .. })) => {
                    refusal = too_few;
                }
                decommissioned => return decommissioned,
            }
        }
        Err(refusal)
    }

    async fn decommission(&self, nodes: &BTreeSet<u64>) -> Result<(), RecoveryError> {
        for node in nodes {
            let state = NodeState::Decommissioning;
            self.ask_metadata(SetNodeState { node: *node, state })
                .await??;
        }
        Ok(())
    }

    /// The replicas as the metadata know them now.
    async fn replicas(&self, group: GroupKey) -> Result<Replicas, RecoveryError> {
        let barrier = self.control().barrier().await;
        barrier.map_err(|_| RecoveryError::Metadata)?;
        let replicas = self.catalogue().replicas(group);
        replicas.ok_or(RecoveryError::Unfounded)
    }

    /// Takes a step. One that came too late is decided again from what is known then.
    async fn step(&self, group: GroupKey, command: Command) -> Result<(), RecoveryError> {
        let reason = match self.ask_metadata(command).await? {
            Reply::MoveStarted(Err(StartMoveError::Stale(_)))
            | Reply::MoveStepped(Err(MoveStepError::Stale(_)))
            | Reply::MoveStarted(Ok(_))
            | Reply::MoveStepped(Ok(_)) => return Ok(()),
            Reply::MoveStarted(Err(error)) => error.to_string(),
            Reply::MoveStepped(Err(error)) => error.to_string(),
            other => format!("{other:?}"),
        };
        Err(RecoveryError::Refused { group, reason })
    }

    async fn ask_metadata<C: TypedCommand>(&self, command: C) -> Result<C::Reply, RecoveryError> {
        let reply = self.control().execute(command).await;
        reply.map_err(|_| RecoveryError::Metadata)
    }
}

/// Adds the node and the remedy to a reason that does not have them yet.
fn blocked_by(node: u64, reason: &str) -> String {
    if reason.contains("--lost") {
        return reason.to_owned();
    }
    // That node only needs more time, and giving it up would lose the most complete replica.
    if reason.ends_with("run the command again") {
        return format!("node {node:016x}: {reason}");
    }
    format!(
        "node {node:016x}: {reason}; if that persists, repair the node, or stop it and add `--lost {node:016x}`"
    )
}
