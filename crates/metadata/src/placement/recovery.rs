//! Fits the metadata to a group that goes on from one replica, after an operator gave up the others.

use hikyaku_queue::FormatLevel;

use crate::command::Command;
use crate::command::cluster::set_node_state::SetNodeState;
use crate::command::replica::abandon_move::AbandonMove;
use crate::command::replica::replica_damaged::ReplicaDamaged;
use crate::command::replica::replica_promoted::ReplicaPromoted;
use crate::command::replica::replica_removed::ReplicaRemoved;
use crate::command::replica::start_move::{StartMove, StartMoveError, reserves_node_ids};
use crate::record::cluster::ClusterRecord;
use crate::record::node::NodeState;
use crate::record::replicas::{GroupKey, Member, ReplicaId, Replicas, Role};

/// The next command that leads to `kept`, a replica on `node`, being the only intact replica of the group; `None` when it
/// is, or when it cannot be.
///
/// The replica is the only voter of its Raft group already. It may be one that the metadata do not know: a new one,
/// or one that is younger than an old copy of the metadata.
pub fn next_recovery_step(
    group: GroupKey,
    replicas: &Replicas,
    (kept, node): (ReplicaId, u64),
) -> Option<Command> {
    let version = replicas.version;
    let damage = |replica| Command::ReplicaDamaged(ReplicaDamaged { group, replica });
    let remove = |replica| {
        Command::ReplicaRemoved(ReplicaRemoved {
            group,
            replica,
            version,
        })
    };
    let abandon = || Command::AbandonMove(AbandonMove { group, version });
    let is_gone = Member::is_given_up;
    let Some(known) = replicas.members.get(&kept) else {
        // It can be added when nothing else changes and its node has no other replica.
        if replicas.joining().or(replicas.leaving()).is_some() {
            return Some(abandon());
        }
        // Removed first, so that it is never the only one left: a group must keep a voter.
        if let Some((replica, _)) = replicas.abandoned() {
            return Some(remove(replica));
        }
        let here = replicas.on(node);
        let gone = replicas.members.iter().find(|(_, it)| is_gone(it));
        let is_last = replicas.members.len() == 1;
        return match (here, gone) {
            // The metadata do not give up the last replica that they know.
            (Some(_), _) | (None, Some(_)) if is_last => None,
            (Some((replica, member)), _) if !is_gone(&member) => Some(damage(replica)),
            (Some((replica, _)), _) => Some(remove(replica)),
            (None, Some((replica, _))) => Some(remove(*replica)),
            (None, None) => Some(Command::StartMove(StartMove {
                group,
                version,
                add: Some((kept, node)),
                remove: None,
            })),
        };
    };
    match known.role {
        Role::Joining => {
            return Some(Command::ReplicaPromoted(ReplicaPromoted {
                group,
                replica: kept,
                version,
            }));
        }
        Role::Leaving => return Some(abandon()),
        Role::Voter | Role::Abandoned | Role::Damaged => {}
    }
    // The balancer may have made another survivor a voter again, so only the balancer removes the others.
    let mut members = replicas.members.iter();
    let (other, _) = members.find(|(id, member)| **id != kept && !is_gone(member))?;
    Some(damage(*other))
}

/// The commands that make `kept`, a replica on `node`, the only member of a group whose members are all damaged or
/// abandoned. A cordoned node stays cordoned. If a member is abandoned, the commands only remove that member, and the
/// caller plans again.
///
/// The commands must be applied as one log entry, because the group has no voter in between. They leave the group a
/// voter, whatever was applied since they were planned:
///
/// - If the members have changed, the commands remove the last member only if they also add `kept`.
/// - If `node` can no longer host a replica, the commands list `kept` on the node of the last member instead. The
///   caller must therefore check the node of `kept`.
///
/// # Errors
/// Why the metadata would not add `kept`.
pub fn plan_replacement(
    cluster: &ClusterRecord,
    level: FormatLevel,
    group: GroupKey,
    replicas: &Replicas,
    (kept, node): (ReplicaId, u64),
) -> Result<Vec<Command>, StartMoveError> {
    if cluster.is_bootstrap_replica(kept) && reserves_node_ids(level) {
        return Err(StartMoveError::ReplicaKnown(kept));
    }
    let host = cluster.node(node).ok_or(StartMoveError::NoSuchNode(node))?;
    if !host.keeps_replicas() {
        let state = host.state;
        return Err(StartMoveError::NodeNotActive { node, state });
    }
    if !replicas.members.values().all(Member::is_given_up) {
        return Err(StartMoveError::Moving);
    }
    let remove = |replica, version| {
        Command::ReplicaRemoved(ReplicaRemoved {
            group,
            replica,
            version,
        })
    };
    // A late entry may remove only some members, and an abandoned member does not count as a voter.
    if let Some((replica, _)) = replicas.abandoned() {
        return Ok(vec![remove(replica, replicas.version)]);
    }
    let mut members = Vec::from_iter(&replicas.members);
    members.sort_by_key(|(_, member)| member.node == node);
    // A node with a replica can neither be decommissioned nor become a router. So the node of the last member can
    // always be made active, and take `kept`.
    let fallback = members.last().map(|(_, member)| member.node);
    let fallback = fallback.filter(|fallback| *fallback != node);
    let mut hosts = vec![host];
    hosts.extend(fallback.and_then(|fallback| cluster.node(fallback)));

    let set_state = |node, state| Command::SetNodeState(SetNodeState { node, state });
    let mut commands = Vec::new();
    // Also for an active node, which an operator may cordon before the entry is applied.
    for host in &hosts {
        commands.push(set_state(host.node, NodeState::Active));
    }
    let mut version = replicas.version;
    for (replica, _) in members {
        commands.push(remove(*replica, version));
        version += 1;
    }
    // The first move that starts makes the second one stale.
    for host in &hosts {
        commands.push(Command::StartMove(StartMove {
            group,
            version,
            add: Some((kept, host.node)),
            remove: None,
        }));
    }
    commands.push(Command::ReplicaPromoted(ReplicaPromoted {
        group,
        replica: kept,
        version: version + 1,
    }));
    // The fallback comes first: its drain may continue only while enough other nodes are active.
    for host in hosts.iter().rev() {
        commands.push(set_state(host.node, host.state));
    }
    Ok(commands)
}
