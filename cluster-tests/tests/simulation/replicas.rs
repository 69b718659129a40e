//! Whether the cluster is whole again and its replicas agree, seen from within.
//!
//! Replicas of a group that have applied the same entries have the same bytes of state, whatever they
//! went through. Compared now and then during a run, and at its end, when every replica has applied
//! everything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_cluster::Node;
use hikyaku_metadata::{Feature, FormatLevel, GroupKey, NodeState, Role};
use hikyaku_queue::Outboxes;
use hikyaku_raft::Machine as _;

use super::machine::Machine;
use super::site::Site;

/// The replicas of a node, each with the index that it has applied.
fn applied_indexes(node: &Node) -> Vec<(GroupKey, u64)> {
    let mut indexes = Vec::new();
    if let Some(group) = node.control().route().replica() {
        indexes.push((GroupKey::Metadata, group.watch_applied().borrow().index));
    }
    for handle in node.partitions() {
        indexes.push((
            GroupKey::Partition(handle.partition()),
            handle.applied_index(),
        ));
    }
    indexes
}

fn encoded_state(node: &Node, group: GroupKey) -> Option<Vec<u8>> {
    let GroupKey::Partition(partition) = group else {
        let replica = node.control().route().replica()?;
        return Some(replica.with_machine(|machine| machine.encode()));
    };
    let handle = node
        .partitions()
        .into_iter()
        .find(|handle| handle.partition() == partition)?;
    Some(handle.group().with_machine(|machine| machine.encode()))
}

/// Looks at all replicas; gives how many pairs could be compared.
///
/// # Panics
/// When two of them differ that applied the same entries.
pub fn compare(machines: &[&Machine]) -> usize {
    let mut by_index: BTreeMap<(GroupKey, u64), Vec<Arc<Node>>> = BTreeMap::new();
    for node in machines.iter().filter_map(|machine| machine.node()) {
        for applied in applied_indexes(&node) {
            by_index.entry(applied).or_default().push(Arc::clone(&node));
        }
    }
    by_index.retain(|_, nodes| nodes.len() > 1);
    let mut compared = 0;
    for ((group, index), nodes) in by_index {
        let first = encoded_state(&nodes[0], group).expect("the node has a replica");
        for node in &nodes[1..] {
            assert!(
                encoded_state(node, group).as_ref() == Some(&first),
                "replicas of {group} that applied {index} entries differ"
            );
            compared += 1;
        }
    }
    compared
}

/// Whether the bootstrap is over: a running node knows of all voters of every group.
pub fn is_established(machines: &[&Machine], site: &Site) -> bool {
    let mut nodes = machines.iter().filter_map(|machine| machine.node());
    nodes.any(|node| {
        let complete = node.catalogue().groups().into_values().filter(|replicas| {
            let members = replicas.members.values();
            let voters =
                members.filter(|member| matches!(member.role, Role::Voter | Role::Leaving));
            voters.count() >= usize::from(site.topology.replication)
        });
        complete.count() > site.config.cluster.partitions as usize
    })
}

/// Whether every partition has logged a format level at which a long outage is held.
pub fn holds_outages(machines: &[&Machine], site: &Site) -> bool {
    let nodes = machines.iter().filter_map(|machine| machine.node());
    let mut partitions = BTreeSet::new();
    for handle in nodes.flat_map(|node| node.partitions()) {
        let level = handle
            .group()
            .with_machine(|machine| machine.0.format_level());
        if level.supports(Feature::HeldOutages) {
            partitions.insert(handle.partition());
        }
    }
    partitions.len() == site.config.cluster.partitions as usize
}

/// The readable bodies of a node's messages, by partition, log index and ordinal.
pub async fn bodies(node: &Node) -> BTreeMap<(u32, u64, u32), Vec<u8>> {
    let mut bodies = BTreeMap::new();
    for handle in node.partitions() {
        let mut names = Vec::new();
        for run in handle.group().with_machine(|machine| machine.live_runs()) {
            for index in run.first_index..run.first_index + run.entries {
                names.extend((run.ordinal..run.ordinal + run.count).map(|it| (index, it)));
            }
        }
        let read = handle.group().read_bodies(&names).await;
        for ((index, ordinal), body) in names.into_iter().zip(read) {
            if let Ok(body) = body {
                bodies.insert((handle.partition().0, index, ordinal), body.to_vec());
            }
        }
    }
    bodies
}

/// What is missing until the cluster is whole: all nodes up, the latest format level, nothing damaged or moving, each group on
/// enough nodes that stay and in as many zones as possible, all of its replicas at the same index, and no item in an outbox.
pub fn missing(machines: &[&Machine], site: &Site) -> Result<(), String> {
    let left = site.leaver.get().copied();
    let mut nodes = Vec::new();
    for machine in machines {
        let number = machine.number();
        if Some(number) == left {
            continue;
        }
        nodes.push(machine.node().ok_or(format!("node {number} is down"))?);
        let damage = machine.open_damage();
        if damage != Some(0) {
            return Err(format!("damage of node {number} is open: {damage:?}"));
        }
    }
    let known = nodes.first().ok_or("no node is left")?;
    let level = known.catalogue().formats();
    if level != FormatLevel::LATEST {
        return Err(format!("the cluster is at {level:?}"));
    }
    let cluster = known.catalogue().cluster().ok_or("no cluster is known")?;
    if let Some(record) = left.and_then(|left| cluster.node(left))
        && record.state != NodeState::Decommissioned
    {
        return Err(format!("node {} is {:?}", record.node, record.state));
    }
    for handle in nodes.iter().flat_map(|it| it.partitions()) {
        let items = handle.with_outboxes(Outboxes::item_count);
        if items > 0 {
            return Err(format!("{items} items wait in {:?}", handle.partition()));
        }
    }
    let indexes: Vec<_> = nodes
        .iter()
        .flat_map(|node| applied_indexes(node))
        .collect();
    let wanted = nodes.len().min(site.topology.replication.into());
    let wanted_zones = count_zones(site, nodes.iter().map(|node| node.id())).min(wanted);
    for (group, replicas) in known.catalogue().groups() {
        let voting = |role: Role| matches!(role, Role::Voter);
        let members: BTreeSet<u64> = replicas.members.values().map(|it| it.node).collect();
        let settled = replicas.members.values().all(|it| voting(it.role));
        if !settled || members.len() != wanted || left.is_some_and(|left| members.contains(&left)) {
            return Err(format!("{group} is on {:?}", replicas.members));
        }
        if count_zones(site, members.iter().copied()) < wanted_zones {
            return Err(format!("{group} is in too few zones, on {members:?}"));
        }
        let here = indexes.iter().filter(|(other, _)| *other == group);
        let applied: Vec<u64> = here.map(|(_, index)| *index).collect();
        if applied.len() != wanted || applied.windows(2).any(|pair| pair[0] != pair[1]) {
            return Err(format!("{group} has applied {applied:?}"));
        }
    }
    Ok(())
}

fn count_zones(site: &Site, nodes: impl Iterator<Item = u64>) -> usize {
    let zones = nodes.filter_map(|node| site.shape.zone_of(node));
    BTreeSet::from_iter(zones).len()
}
