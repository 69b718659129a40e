//! Makes the metadata list the replica that a group continues from, and give up the others.

use std::collections::BTreeSet;

use hikyaku_metadata::{
    Command, GroupKey, Member, MoveStepError, NodeState, ReplicaDamaged, ReplicaId, Replicas,
    Reply, Role, SetNodeState, SetNodeStateError, StartMoveError, TypedCommand, next_recovery_step,
    plan_replacement,
};
use hikyaku_proto::node as wire;
use hikyaku_raft::PeerError;

use super::error::RecoveryError;
use super::outlook::Copy;
use super::timeouts::{ANSWER_LIMIT, SETTLE_INTERVAL};
use crate::metadata::cluster_view::ClusterView;
use crate::node::Node;
use crate::state_machines::{METADATA_GROUP, group_number, group_with_number};

/// Steps of one group after which something else keeps changing its replicas.
const STEPS_MAX: usize = 100;

/// How often the metadata are asked to give up the lost nodes.
const GIVE_UP_ATTEMPTS: usize = 10;

impl ClusterView {
    /// Replaces the damaged replicas of a group by one voter, if this node leads the metadata.
    pub async fn replace_replicas_here(
        &self,
        request: wire::ReplaceReplicasRequest,
    ) -> wire::ReplaceReplicasResponse {
        let group = group_with_number(request.group);
        let kept = (ReplicaId(request.replica), request.node);
        let commands = self.control.with_metadata(|metadata| {
            let cluster = metadata.cluster()?;
            let replicas = metadata.replicas(group)?;
            plan_replacement(cluster, metadata.formats(), group, replicas, kept).ok()
        });
        if let Some(commands) = commands.flatten() {
            // The caller tries again while the metadata does not list the replica.
            self.control.execute_unfenced(commands).await.ok();
        }
        wire::ReplaceReplicasResponse {}
    }
}

impl Node {
    /// Goes on where an earlier order was cut short: the replica became the only voter, and the metadata still place
    /// others on lost nodes, list voters that were left out, or list no intact replica.
    pub(super) async fn finish(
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
        let lists_lost = members.values().any(|member| lost.contains(&member.node));
        if lists_left_out || lists_lost || members.values().all(Member::is_given_up) {
            self.keep_only(group, copy.place()).await?;
        }
        Ok(())
    }

    /// Has the metadata know that a replica is the only intact one of its group.
    pub(super) async fn keep_only(
        &self,
        group: GroupKey,
        kept: (ReplicaId, u64),
    ) -> Result<(), RecoveryError> {
        for _ in 0..STEPS_MAX {
            let replicas = self.replicas(group).await?;
            let member = replicas.members.get(&kept.0);
            if member.is_none_or(|member| member.is_given_up() || member.node != kept.1) {
                self.step_towards_replacement(group, &replicas, kept)
                    .await?;
            } else if let Some(step) = next_recovery_step(group, &replicas, kept) {
                self.step(group, step).await?;
            } else {
                return Ok(());
            }
        }
        Err(RecoveryError::Metadata)
    }

    /// Gives up one of the replicas that the metadata lists as intact. If none is left, replaces them all by `kept`.
    async fn step_towards_replacement(
        &self,
        group: GroupKey,
        replicas: &Replicas,
        kept: (ReplicaId, u64),
    ) -> Result<(), RecoveryError> {
        let mut members = replicas.members.iter();
        if let Some((&replica, _)) = members.find(|(_, member)| !member.is_given_up()) {
            let damaged = Command::ReplicaDamaged(ReplicaDamaged { group, replica });
            return self.step(group, damaged).await;
        }
        let cluster = self.catalogue().cluster().ok_or(RecoveryError::Unfounded)?;
        let level = self.catalogue().formats();
        match plan_replacement(&cluster, level, group, replicas, kept) {
            Ok(_) => self.request_replacement(group, kept).await,
            Err(StartMoveError::ReplicaKnown(_)) => Err(RecoveryError::Unreplicable(group)),
            Err(StartMoveError::NodeNotActive { .. }) => Err(RecoveryError::NoPlace(group)),
            Err(error) => {
                let reason = error.to_string();
                Err(RecoveryError::Refused { group, reason })
            }
        }
    }

    /// Sends one request to the metadata leader, which may have no effect.
    async fn request_replacement(
        &self,
        group: GroupKey,
        (replica, node): (ReplicaId, u64),
    ) -> Result<(), RecoveryError> {
        let view = self.view();
        let request = wire::ReplaceReplicasRequest {
            group: group_number(group),
            replica: replica.0,
            node,
        };
        let response = match view.leader_of(METADATA_GROUP) {
            Some(leader) if leader != self.id() => {
                view.peers
                    .replace_replicas(leader, request, ANSWER_LIMIT)
                    .await
            }
            Some(_) | None => Ok(view.replace_replicas_here(request).await),
        };
        if let Err(error @ PeerError::Unsupported(_)) = response {
            let reason = error.to_string();
            return Err(RecoveryError::Refused { group, reason });
        }
        tokio::time::sleep(SETTLE_INTERVAL).await;
        Ok(())
    }

    /// Lists a new replica on a node that is not lost. That node then opens the replica empty.
    pub(super) async fn place_anew(
        &self,
        group: GroupKey,
        lost: &BTreeSet<u64>,
    ) -> Result<(ReplicaId, u64), RecoveryError> {
        let replicas = self.replicas(group).await?;
        let cluster = self.catalogue().cluster().ok_or(RecoveryError::Unfounded)?;
        let hosts = cluster
            .nodes
            .iter()
            .filter(|record| record.keeps_replicas() && !lost.contains(&record.node));
        let host = hosts.min_by_key(|record| {
            let has_replica = replicas.on(record.node).is_some();
            let load = self.catalogue().replicas_on(record.node).len();
            (!record.takes_replicas(), has_replica, load)
        });
        let node = host.ok_or(RecoveryError::NoPlace(group))?.node;
        let new = (ReplicaId(self.entropy().draw_nonzero_u64()), node);
        self.allow_empty(group, new).await?;
        if !self.register(group, new).await {
            self.keep_only(group, new).await?;
        }
        Ok(new)
    }

    async fn allow_empty(
        &self,
        group: GroupKey,
        (replica, node): (ReplicaId, u64),
    ) -> Result<(), RecoveryError> {
        let view = self.view();
        let request = wire::AllowEmptyReplicaRequest {
            group: group_number(group),
            replica: replica.0,
        };
        if node == self.id() {
            view.empty_replicas.allow(request);
            return Ok(());
        }
        match view
            .peers
            .allow_empty_replica(node, request, ANSWER_LIMIT)
            .await
        {
            // A release up to 0.31.0 still opens a replica that joins.
            Ok(_) | Err(PeerError::Unsupported(_)) => Ok(()),
            Err(error) => {
                let reason = error.to_string();
                Err(RecoveryError::Replica { group, reason })
            }
        }
    }

    /// Adds a replica to the metadata by an ordinary move, unless it is listed. Returns `false` if that fails: a move
    /// needs an active node, and a replica that the metadata lists as intact.
    pub(super) async fn register(&self, group: GroupKey, kept: (ReplicaId, u64)) -> bool {
        for _ in 0..STEPS_MAX {
            let Ok(replicas) = self.replicas(group).await else {
                return false;
            };
            if replicas.members.contains_key(&kept.0) {
                return true;
            }
            let Some(step) = next_recovery_step(group, &replicas, kept) else {
                return false;
            };
            if self.step(group, step).await.is_err() {
                return false;
            }
        }
        false
    }

    /// Replaces what is left of the lost nodes' replicas, and refuses these nodes from now on.
    pub(super) async fn give_up(&self, lost: &BTreeSet<u64>) -> Result<(), RecoveryError> {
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
            match self
                .ask_metadata(SetNodeState { node: *node, state })
                .await?
            {
                // Metadata that was rolled back lacks the nodes that joined later.
                Ok(_) | Err(SetNodeStateError::NoSuchNode(_)) => {}
                Err(error) => return Err(error.into()),
            }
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
