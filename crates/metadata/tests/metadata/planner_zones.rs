//! What the planner does with a cluster that is stretched over zones.

use crate::world::World;
use hikyaku_metadata::{GroupKey, NodeState, Step, founding_placement};
use std::collections::{BTreeMap, BTreeSet};

const PARTITIONS: u32 = 32;

/// Longer than the silence after which a node's replicas are rebuilt.
const DEAD_MS: u64 = 700_000;

const SIX_NODES: &[&str] = &["a", "a", "b", "b", "c", "c"];

/// A cluster at rest. Its nodes are numbered from 1, and have these zones.
fn cluster(zones: &[&str], replication: u8) -> World {
    let nodes: Vec<(u64, &str)> = (1..).zip(zones.iter().copied()).collect();
    let owned = nodes.iter().map(|(node, zone)| (*node, (*zone).to_owned()));
    let placement = founding_placement(&owned.collect(), PARTITIONS, replication);
    let mut world = World::founded(&nodes, replication, placement);
    world.settle();
    world
}

fn led_from(zone: &str, zones: &[&str]) -> World {
    let mut world = cluster(zones, 3);
    world.limits.leader_zone = Some(zone.to_owned());
    world.settle();
    world
}

fn silence_and_settle(world: &mut World, nodes: &[u64], silent_ms: u64) {
    for node in nodes {
        world.silence(*node, silent_ms);
    }
    world.settle();
}

fn zone_of(world: &World, node: u64) -> &str {
    &world.cluster.metadata.node(node).unwrap().zone
}

/// The groups that have a majority of their replicas in one zone.
fn groups_with_a_quorum_in_one_zone(world: &World) -> usize {
    let concentrated = world.groups().filter(|(_, replicas)| {
        let mut per_zone = BTreeMap::<&str, usize>::new();
        for member in replicas.members.values() {
            *per_zone.entry(zone_of(world, member.node)).or_default() += 1;
        }
        per_zone.into_values().max().unwrap() * 2 > replicas.members.len()
    });
    concentrated.count()
}

fn replicas_on(world: &World, nodes: &[u64]) -> usize {
    let metadata = &world.cluster.metadata;
    nodes.iter().map(|node| metadata.replicas_on(*node)).sum()
}

fn partition_leaders(world: &World) -> impl Iterator<Item = u64> {
    let leaders = world.seen.leaders.iter();
    leaders
        .filter(|(group, _)| **group != GroupKey::Metadata)
        .map(|(_, node)| *node)
}

fn leading_zones(world: &World) -> Vec<&str> {
    let zones = partition_leaders(world).map(|node| zone_of(world, node));
    Vec::from_iter(BTreeSet::from_iter(zones))
}

#[test]
fn a_silent_zone_keeps_its_replicas() {
    let mut world = cluster(SIX_NODES, 3);
    silence_and_settle(&mut world, &[5, 6], DEAD_MS);
    assert_eq!(groups_with_a_quorum_in_one_zone(&world), 0);
    silence_and_settle(&mut world, &[5, 6], 0);
    assert_eq!(world.moves, 0);
}

#[test]
fn a_dead_node_is_rebuilt_in_its_own_zone() {
    let mut world = cluster(SIX_NODES, 3);
    silence_and_settle(&mut world, &[5], DEAD_MS);
    assert_eq!(replicas_on(&world, &[5]), 0);
    assert_eq!(groups_with_a_quorum_in_one_zone(&world), 0);
}

#[test]
fn a_dead_node_waits_for_disk_space_in_its_own_zone() {
    let mut world = cluster(SIX_NODES, 3);
    world.seen.short_of_space.insert(6);
    silence_and_settle(&mut world, &[5], DEAD_MS);
    assert_eq!(world.moves, 0);
    world.seen.short_of_space.clear();
    world.settle();
    assert_eq!(replicas_on(&world, &[5]), 0);
}

#[test]
fn a_silent_zone_is_rebuilt_in_a_zone_that_joins() {
    let mut world = cluster(SIX_NODES, 3);
    silence_and_settle(&mut world, &[5, 6], DEAD_MS);
    world.join(7, "d");
    world.settle();
    assert_eq!(replicas_on(&world, &[5, 6]), 0);
    assert_eq!(groups_with_a_quorum_in_one_zone(&world), 0);
}

#[test]
fn a_decommissioned_node_of_a_silent_zone_is_rebuilt_in_the_other_zones() {
    let mut world = cluster(SIX_NODES, 3);
    silence_and_settle(&mut world, &[5, 6], DEAD_MS);
    for node in [5, 6] {
        world.set_state(node, NodeState::Decommissioned);
        world.settle();
        assert_eq!(replicas_on(&world, &[node]), 0);
    }
    assert!(world.has_everywhere(3));
}

#[test]
fn a_node_that_lost_its_volume_is_rebuilt_in_the_zone_of_its_successor() {
    let mut world = cluster(&["a", "b", "c"], 3);
    world.join_at(3, "c", "node-3:9325");
    world.silence(3, DEAD_MS);
    world.join_at(4, "a", "node-3:9325");
    world.settle();
    assert_eq!(world.nodes_of(GroupKey::Metadata), [1, 2, 4]);
}

#[test]
fn a_dead_node_is_rebuilt_where_one_zone_has_a_quorum_anyway() {
    for dead in [1, 4] {
        let mut world = cluster(&["a", "a", "a", "b"], 3);
        silence_and_settle(&mut world, &[dead], DEAD_MS);
        assert_eq!(replicas_on(&world, &[dead]), 0);
    }
}

#[test]
fn missing_replicas_wait_for_a_silent_zone() {
    let mut world = cluster(&["a", "a", "a", "b", "c", "c"], 3);
    silence_and_settle(&mut world, &[5, 6], DEAD_MS);
    world.set_replication(5);
    world.settle();
    assert_eq!(groups_with_a_quorum_in_one_zone(&world), 0);
    silence_and_settle(&mut world, &[5, 6], 0);
    assert!(world.has_everywhere(5));
    assert_eq!(groups_with_a_quorum_in_one_zone(&world), 0);
}

#[test]
fn the_nodes_of_the_leader_zone_share_all_partitions() {
    let world = led_from("b", SIX_NODES);
    assert_eq!(leading_zones(&world), ["b"]);
    let led_by_first = partition_leaders(&world).filter(|node| *node == 3).count();
    assert!((15..=17).contains(&led_by_first), "{:?}", world.leads());
}

#[test]
fn leaders_return_to_their_zone_once_it_has_stayed_up() {
    let mut world = led_from("b", SIX_NODES);
    silence_and_settle(&mut world, &[3, 4], DEAD_MS);
    assert_eq!(leading_zones(&world), ["a", "c"]);

    world.seen.reached_ms = BTreeMap::from([(3, 1_000), (4, 1_000)]);
    silence_and_settle(&mut world, &[3, 4], 0);
    assert_eq!(leading_zones(&world), ["a", "c"]);

    world.seen.reached_ms.clear();
    world.settle();
    assert_eq!(leading_zones(&world), ["b"]);
    assert_eq!(world.moves, 0);
}

#[test]
fn the_leader_zone_gets_no_leadership_that_it_cannot_take() {
    let obstacles: [fn(&mut World); 3] = [
        |world| _ = world.set_state(2, NodeState::Cordoned),
        |world| world.seen.short_of_space.extend([2]),
        |world| world.seen.failed_to_lead.extend([2]),
    ];
    for add_obstacle in obstacles {
        let mut world = led_from("a", &["a", "b", "c"]);
        add_obstacle(&mut world);
        world.limits.leader_zone = Some("b".to_owned());
        world.settle();
        assert_eq!(leading_zones(&world), ["a", "c"]);
    }
}

#[test]
fn a_cordoned_node_hands_over_within_the_leader_zone() {
    let mut world = cluster(&["a", "a", "b", "b", "c"], 5);
    world.limits.leader_zone = Some("b".to_owned());
    world.settle();
    world.set_state(3, NodeState::Cordoned);
    while world.leads()[&4] < PARTITIONS as usize {
        assert!(world.round(0));
        assert_eq!(leading_zones(&world), ["b"]);
    }
}

/// Nodes that disagree about the leader zone would otherwise pass this leadership back and forth.
#[test]
fn the_metadata_leader_stays_outside_the_leader_zone() {
    let world = led_from("b", &["a", "b", "c"]);
    assert_eq!(world.seen.leaders[&GroupKey::Metadata], 1);
}

#[test]
fn a_leader_zone_without_nodes_changes_nothing() {
    let mut world = cluster(SIX_NODES, 3);
    world.limits.leader_zone = Some("d".to_owned());
    assert_eq!(world.plan(), Vec::<Step>::new());
}
