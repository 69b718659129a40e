//! Which nodes get which groups when a cluster is founded.
//!
//! The placement is part of the founding command, so that a later release may choose another one.

use crate::record::cluster::ClusterRecord;
use crate::record::replicas::{GroupKey, Member, ReplicaId, Replicas, Role};
use hikyaku_queue::mix;
use std::collections::{BTreeMap, BTreeSet};

/// The nodes of each group, in the order of their ids.
pub type Placement = BTreeMap<GroupKey, Vec<u64>>;

/// Spreads the groups of a new cluster over its storage nodes, given with their zones (empty when
/// unknown: the node is then a zone of its own).
///
/// Each group has `replication` replicas, or one on every node when there are fewer nodes. They are
/// spread first over as many zones as possible, then evenly over the nodes, then by a hash. All
/// founders of one release choose the same placement.
pub fn founding_placement(
    nodes: &BTreeMap<u64, String>,
    partitions: u32,
    replication: u8,
) -> Placement {
    let mut placed: BTreeMap<u64, usize> = nodes.keys().map(|node| (*node, 0)).collect();
    let mut choose = |group| {
        let mut chosen = BTreeSet::new();
        while chosen.len() < nodes.len().min(replication.into()) {
            let left = nodes.keys().filter(|node| !chosen.contains(*node));
            let best = left.min_by_key(|node| {
                let zone = &nodes[*node];
                let same = |it: &&u64| !zone.is_empty() && nodes[*it] == *zone;
                (
                    chosen.iter().filter(same).count(),
                    placed[*node],
                    chance(group, **node),
                )
            });
            let best = *best.expect("a node is left");
            chosen.insert(best);
            *placed.entry(best).or_default() += 1;
        }
        chosen.into_iter().collect()
    };
    GroupKey::all(partitions)
        .map(|group| (group, choose(group)))
        .collect()
}

/// The node that gives each group its first members, and so becomes its first leader. Nodes take turns, so that
/// consecutive partitions have different leaders as far as their replicas allow.
pub fn founding_leaders(placement: &Placement) -> BTreeMap<GroupKey, u64> {
    let mut last_turn: BTreeMap<u64, usize> = BTreeMap::new();
    let leaders = placement
        .iter()
        .enumerate()
        .filter_map(|(turn, (group, nodes))| {
            let leader = *nodes.iter().min_by_key(|node| last_turn.get(node))?;
            last_turn.insert(leader, turn);
            Some((*group, leader))
        });
    leaders.collect()
}

/// Every group on every node: the placement of clusters that were founded before there was a choice.
pub(crate) fn everywhere(cluster: &ClusterRecord) -> Placement {
    let nodes: BTreeSet<u64> = cluster.nodes.iter().map(|record| record.node).collect();
    let nodes: Vec<u64> = nodes.into_iter().collect();
    GroupKey::all(cluster.partitions)
        .map(|group| (group, nodes.clone()))
        .collect()
}

fn chance(group: GroupKey, node: u64) -> u64 {
    let number = match group {
        GroupKey::Metadata => 0,
        GroupKey::Partition(partition) => u64::from(partition.0) + 1,
    };
    mix(mix(number) ^ mix(node.wrapping_add(1)))
}

/// The replicas of a placement: all are voters, and their ids are those of their nodes.
pub(crate) fn place(placement: &Placement, revision: u64) -> BTreeMap<GroupKey, Replicas> {
    let voter = |node: &u64| {
        let role = Role::Voter;
        (ReplicaId(*node), Member { node: *node, role })
    };
    let placed = placement.iter().map(|(group, nodes)| {
        let members = nodes.iter().map(voter).collect();
        let version = 1;
        (
            *group,
            Replicas {
                members,
                version,
                revision,
            },
        )
    });
    placed.collect()
}

/// The first group of the cluster that has no nodes in the placement, has a node twice or has one
/// that takes no replicas; or the first group that the cluster does not have.
pub(crate) fn misplaced(cluster: &ClusterRecord, placement: &Placement) -> Option<GroupKey> {
    let placed = |group: &GroupKey| {
        let nodes = placement.get(group).map_or(&[][..], Vec::as_slice);
        let distinct: BTreeSet<&u64> = nodes.iter().collect();
        let takes = |node: &u64| cluster.node(*node).is_some_and(|it| it.takes_replicas());
        !nodes.is_empty() && distinct.len() == nodes.len() && nodes.iter().all(takes)
    };
    let expected: BTreeSet<GroupKey> = GroupKey::all(cluster.partitions).collect();
    let unexpected = placement
        .keys()
        .find(|group| !expected.contains(group))
        .copied();
    unexpected.or_else(|| expected.iter().find(|group| !placed(group)).copied())
}

#[cfg(test)]
mod tests;
