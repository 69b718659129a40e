//! Whether the cluster is whole again and its replicas agree, seen from within.
//!
//! Replicas of a group that have applied the same entries have the same bytes of state, whatever they
//! went through. Compared now and then during a run, and at its end, when every replica has applied
//! everything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hikyaku_cluster::Node;
use hikyaku_metadata::{GroupKey, NodeState, Role};
use hikyaku_queue::Outboxes;
use hikyaku_raft::Machine as _;

use super::machine::Machine;
use super::site::Site;

/// What a replica has applied, and the state that it has by that.
type States = BTreeMap<u64, Vec<u8>>;

/// The states of the replicas of each group, by the index that is applied.
fn states(nodes: &[Arc<Node>]) -> BTreeMap<GroupKey, Vec<(u64, Vec<u8>)>> {
    let mut all: BTreeMap<GroupKey, Vec<(u64, Vec<u8>)>> = BTreeMap::new();
    for node in nodes {
        if let Some(group) = node.control().route().replica() {
            let index = group.watch_applied().borrow().index;
            let state = group.with_machine(|machine| machine.encode());
            all.entry(GroupKey::Metadata)
                .or_default()
                .push((index, state));
        }
        for handle in node.partitions() {
            let group = handle.group();
            let index = handle.applied_index();
            let state = group.with_machine(|machine| machine.encode());
            let key = GroupKey::Partition(handle.partition());
            all.entry(key).or_default().push((index, state));
        }
    }
    all
}

/// Looks at all replicas; gives how many pairs could be compared.
///
/// # Panics
/// When two of them differ that applied the same entries.
pub fn compare(machines: &[&Machine]) -> usize {
    let nodes: Vec<Arc<Node>> = machines.iter().filter_map(|it| it.node()).collect();
    let mut compared = 0;
    for (group, replicas) in states(&nodes) {
        let mut known = States::new();
        for (index, state) in replicas {
            let first = known.entry(index).or_insert_with(|| state.clone());
            compared += usize::from(*first == state);
            assert!(
                *first == state,
                "replicas of {group} that applied {index} entries differ"
            );
        }
    }
    compared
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

/// What is missing until the cluster is whole: all nodes up, nothing damaged or moving, each group on
/// enough nodes that stay, all of its replicas at the same index, and no item in an outbox.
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
    let states = states(&nodes);
    let wanted = nodes.len().min(site.topology.replication.into());
    for (group, replicas) in known.catalogue().groups() {
        let voting = |role: Role| matches!(role, Role::Voter);
        let members: BTreeSet<u64> = replicas.members.values().map(|it| it.node).collect();
        let settled = replicas.members.values().all(|it| voting(it.role));
        if !settled || members.len() != wanted || left.is_some_and(|left| members.contains(&left)) {
            return Err(format!("{group} is on {:?}", replicas.members));
        }
        let here = states.get(&group).map_or(&[][..], Vec::as_slice);
        let applied: Vec<u64> = here.iter().map(|(index, _)| *index).collect();
        if applied.len() != wanted || applied.windows(2).any(|pair| pair[0] != pair[1]) {
            return Err(format!("{group} has applied {applied:?}"));
        }
    }
    Ok(())
}
