//! Which replicas each Raft group has, on which nodes, and the one move that a group may be in.
//!
//! A move adds a replica, removes one, or both. Each step is recorded here when it has happened, so
//! that another metadata leader can continue an interrupted move:
//!
//! - The move starts: the new replica is *joining*, the old one is *leaving* and still votes.
//! - The new replica was opened empty, has caught up and votes: it is *promoted*. Only now may the
//!   old one be taken out of the voters. Until then the group is in a joint membership, which has a
//!   quorum without both of them.
//! - The old replica no longer votes: it is *removed*, and its node drops its data. This waits while
//!   most of the other voters are not alive, because without the old one they would be no majority.
//! - A move that cannot finish is abandoned: a joining replica is *abandoned* and dropped without
//!   ever having voted, and the leaving one stays. If the group had already removed that one, the
//!   removal of the surplus replica, which comes next, sets the voters right.
//!
//! A replica may be **damaged** at any time: its node has lost entries or votes that the replica had
//! confirmed, or cannot read them. It no longer counts, is taken out of the group without waiting
//! for a successor, and is then replaced like any missing replica.
//!
//! A replica id names one placement of a group on a node. It is drawn at random and never given to
//! another replica. The first replicas of a cluster have the ids of their nodes.
//!
//! Invariants: besides damaged replicas a group has at most one joining and one leaving replica, or
//! one abandoned one; it never has two replicas on one node, and always one that votes; the version
//! rises with every change.

use crate::coded::{fields, variants, versioned};
use hikyaku_queue::PartitionId;
use std::collections::BTreeMap;
use std::fmt;

/// Replicas per group unless an operator sets another number.
pub const DEFAULT_REPLICATION: u8 = 3;

/// The most replicas per group: every entry is sent to each of them.
pub const MAX_REPLICATION: u8 = 7;

/// A Raft group of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupKey {
    /// The one that replicates the metadata.
    Metadata,
    /// A partition.
    Partition(PartitionId),
}

/// One placement of a group on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicaId(pub u64);

/// A replica's node and its role in the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Member {
    /// The node that it is on.
    pub node: u64,
    /// Its role.
    pub role: Role,
}

/// A replica's role in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It votes.
    Voter,
    /// It was opened empty, catches up, and will vote.
    Joining,
    /// It still votes, and will be dropped.
    Leaving,
    /// It was joining, and will be dropped.
    Abandoned,
    /// It has lost confirmed entries or votes and is closed, or a forced recovery has given it up. The group may
    /// still count it as a voter. It will be dropped.
    Damaged,
}

/// The replicas of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replicas {
    /// The replicas by id.
    pub members: BTreeMap<ReplicaId, Member>,
    /// Rises by one with each change, from 1.
    pub version: u64,
    /// The metadata revision of the last change.
    pub revision: u64,
}

/// Why a step of a move was not taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MoveStepError {
    /// The cluster has no such group, or is not founded.
    #[error("Raft group {0} does not exist")]
    NoSuchGroup(GroupKey),
    /// The step is for an older version of the replicas.
    #[error("the replica set has changed and is now at version {0}")]
    Stale(u64),
    /// The replica to promote is not joining.
    #[error("replica {0} is not joining")]
    NotJoining(ReplicaId),
    /// The replica to remove is neither leaving, abandoned nor damaged.
    #[error("replica {0} is not leaving")]
    NotLeaving(ReplicaId),
    /// A leaving replica votes until its successor does.
    #[error("replica {0} must be promoted first")]
    SuccessorFirst(ReplicaId),
    /// There is no move, or it was abandoned already.
    #[error("no replica move is in progress")]
    NothingToAbandon,
}

impl Member {
    /// Whether the replica is damaged or abandoned, and thus waits to be dropped.
    pub fn is_given_up(&self) -> bool {
        matches!(self.role, Role::Damaged | Role::Abandoned)
    }
}

impl Replicas {
    /// The replica on that node.
    pub fn on(&self, node: u64) -> Option<(ReplicaId, Member)> {
        self.of(|member| member.node == node)
    }

    /// The replica that is joining.
    pub fn joining(&self) -> Option<(ReplicaId, Member)> {
        self.of(|member| member.role == Role::Joining)
    }

    /// The replica that is leaving.
    pub fn leaving(&self) -> Option<(ReplicaId, Member)> {
        self.of(|member| member.role == Role::Leaving)
    }

    /// The replica whose move was abandoned.
    pub fn abandoned(&self) -> Option<(ReplicaId, Member)> {
        self.of(|member| member.role == Role::Abandoned)
    }

    /// A replica that is damaged.
    pub fn damaged(&self) -> Option<(ReplicaId, Member)> {
        self.of(|member| member.role == Role::Damaged)
    }

    /// Whether so many voters are damaged that the others are no majority. Then the group's data
    /// cannot be restored by replacing replicas. One that was damaged while it joined counts as a voter here.
    pub fn is_lost(&self) -> bool {
        let (mut whole, mut all) = (0, 0);
        for voter in self.voters() {
            all += 1;
            whole += usize::from(voter.role != Role::Damaged);
        }
        whole * 2 <= all
    }

    /// Whether a move is under way.
    pub fn is_moving(&self) -> bool {
        self.of(|member| member.role != Role::Voter).is_some()
    }

    /// The replicas that the group counts as voters, as far as is confirmed, including damaged ones.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        let members = self.members.values();
        members.filter(|it| matches!(it.role, Role::Voter | Role::Leaving | Role::Damaged))
    }

    /// The voters that the group is to have after the next step of its move: the node of each replica id.
    pub fn next_voters(&self) -> BTreeMap<u64, u64> {
        let is_adding = self.joining().is_some();
        let voters = self.members.iter().filter(|(_, member)| match member.role {
            Role::Voter | Role::Joining => true,
            Role::Leaving => is_adding,
            Role::Abandoned | Role::Damaged => false,
        });
        voters.map(|(id, member)| (id.0, member.node)).collect()
    }

    fn of(&self, wanted: impl Fn(&Member) -> bool) -> Option<(ReplicaId, Member)> {
        let found = self.members.iter().find(|(_, member)| wanted(member));
        found.map(|(replica, member)| (*replica, *member))
    }

    /// The replicas that remain after the move.
    pub fn staying(&self) -> impl Iterator<Item = &Member> {
        let members = self.members.values();
        members.filter(|it| matches!(it.role, Role::Voter | Role::Joining))
    }

    fn at(&self, version: u64) -> Result<(), MoveStepError> {
        if self.version == version {
            Ok(())
        } else {
            Err(MoveStepError::Stale(self.version))
        }
    }

    /// The members once `replica` votes; `None` if it does already.
    pub(crate) fn promoted(
        &self,
        replica: ReplicaId,
        version: u64,
    ) -> Result<Option<BTreeMap<ReplicaId, Member>>, MoveStepError> {
        let role = self.members.get(&replica).map(|member| member.role);
        if role == Some(Role::Voter) {
            return Ok(None);
        }
        self.at(version)?;
        if role != Some(Role::Joining) {
            return Err(MoveStepError::NotJoining(replica));
        }
        Ok(Some(self.with(replica, Role::Voter)))
    }

    /// The members without `replica`; `None` if it is removed already.
    pub(crate) fn removed(
        &self,
        replica: ReplicaId,
        version: u64,
    ) -> Result<Option<BTreeMap<ReplicaId, Member>>, MoveStepError> {
        let Some(member) = self.members.get(&replica) else {
            return Ok(None);
        };
        self.at(version)?;
        let goes = matches!(member.role, Role::Leaving | Role::Abandoned | Role::Damaged);
        if !goes {
            return Err(MoveStepError::NotLeaving(replica));
        }
        if let Some((successor, _)) = self.joining()
            && member.role != Role::Damaged
        {
            return Err(MoveStepError::SuccessorFirst(successor));
        }
        let mut members = self.members.clone();
        members.remove(&replica);
        Ok(Some(members))
    }

    /// The members after the move is abandoned.
    pub(crate) fn with_move_abandoned(
        &self,
        version: u64,
    ) -> Result<BTreeMap<ReplicaId, Member>, MoveStepError> {
        self.at(version)?;
        if self.joining().or(self.leaving()).is_none() {
            return Err(MoveStepError::NothingToAbandon);
        }
        let mut members = self.members.clone();
        for member in members.values_mut() {
            member.role = match member.role {
                Role::Joining => Role::Abandoned,
                Role::Leaving => Role::Voter,
                role => role,
            };
        }
        Ok(members)
    }

    /// The members once `replica` is known to be damaged; `None` if that changes nothing. If it was
    /// joining, its move is abandoned.
    pub(crate) fn with_damaged(&self, replica: ReplicaId) -> Option<BTreeMap<ReplicaId, Member>> {
        let role = self.members.get(&replica)?.role;
        if matches!(role, Role::Damaged | Role::Abandoned) {
            return None;
        }
        let mut members = self.with(replica, Role::Damaged);
        if role == Role::Joining {
            let mut leaving = members.values_mut().filter(|it| it.role == Role::Leaving);
            if let Some(leaving) = leaving.next() {
                leaving.role = Role::Voter;
            }
        }
        Some(members)
    }

    fn with(&self, replica: ReplicaId, role: Role) -> BTreeMap<ReplicaId, Member> {
        let mut members = self.members.clone();
        members.entry(replica).and_modify(|it| it.role = role);
        members
    }
}

impl fmt::Display for GroupKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Metadata => formatter.write_str("metadata"),
            Self::Partition(partition) => write!(formatter, "partition {}", partition.0),
        }
    }
}

impl fmt::Display for ReplicaId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

impl GroupKey {
    /// Every group of a cluster with so many partitions.
    pub(crate) fn all(partitions: u32) -> impl Iterator<Item = Self> {
        let partitions = (0..partitions).map(|number| Self::Partition(PartitionId(number)));
        std::iter::once(Self::Metadata).chain(partitions)
    }
}

variants!(GroupKey, "group", {
    1 => Metadata,
    2 => Partition(partition),
});

versioned!(Replicas, 1);

fields! { ReplicaId { 0 } }
fields! { Member { node, role } }
fields! { Replicas { members, version, revision } }

variants!(Role, "role of a replica", {
    1 => Voter,
    2 => Joining,
    3 => Leaving,
    4 => Abandoned,
    5 => Damaged,
});

variants!(MoveStepError, "error of a move", {
    1 => NoSuchGroup(group),
    2 => Stale(version),
    3 => NotJoining(replica),
    4 => NotLeaving(replica),
    5 => SuccessorFirst(replica),
    6 => NothingToAbandon,
});
