//! From format level 7 on, queues share few partitions, and the balancer spreads those over the nodes.

use crate::harness::{create, delay};
use crate::world::World;
use hikyaku_metadata::{
    Attributes, Command, CreateQueue, CreateQueueError, FormatLevel, GroupKey, Hint, Metadata,
    PlaceQueue, QUEUES_PER_PARTITION, RaiseFormats, RedriveTarget, Reply, TenantId, WidenSpread,
    founding_leaders, founding_placement, home_partition,
};
use hikyaku_queue::{DeduplicationScope, PartitionId, QueueId};
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, proptest};
use std::collections::{BTreeMap, BTreeSet};

const PARTITIONS: u32 = 32;

fn founded_at(level: u32, nodes: u64) -> World {
    let nodes: Vec<(u64, &str)> = (1..=nodes).map(|node| (node, "")).collect();
    let zones = nodes.iter().map(|(node, _)| (*node, String::new()));
    let placement = founding_placement(&zones.collect(), PARTITIONS, 3);
    let mut world = World::founded(&nodes, 3, placement.clone());
    world.seen.leaders = founding_leaders(&placement);
    world.raise(level);
    world
}

fn founded(nodes: u64) -> World {
    founded_at(7, nodes)
}

fn ids(partitions: &[u32]) -> Vec<PartitionId> {
    partitions.iter().copied().map(PartitionId).collect()
}

fn wide(width: u32) -> Attributes {
    Attributes {
        spread_width: Some(width),
        ..Attributes::default()
    }
}

fn by_group() -> Attributes {
    Attributes {
        deduplication_scope: Some(DeduplicationScope::MessageGroup),
        ..Attributes::default()
    }
}

fn imbalance(counts: &BTreeMap<u64, usize>) -> usize {
    counts.values().max().unwrap() - counts.values().min().unwrap()
}

impl World {
    pub fn raise(&mut self, level: u32) {
        let known_by = self.cluster.metadata.members().collect();
        let formats = FormatLevel(level);
        self.cluster
            .ask(1, RaiseFormats { formats, known_by }.into());
    }

    /// Creates a queue on this partition.
    pub fn occupy(&mut self, partition: u32) {
        self.place(Attributes::default(), Hint::Restore(ids(&[partition])));
    }

    /// The next queue; a FIFO queue if it has a deduplication scope.
    fn next_queue(&self, attributes: Attributes) -> CreateQueue {
        let suffix = attributes.deduplication_scope.map_or("", |_| ".fifo");
        let name = format!("q{}{suffix}", self.cluster.metadata.next_queue().0);
        create(&name, attributes).new_queue().unwrap().clone()
    }

    fn created(&mut self, command: Command) -> QueueId {
        match self.cluster.ask(1, command) {
            Reply::QueueCreated(Ok(created)) => created.queue,
            other => panic!("not created: {other:?}"),
        }
    }

    fn add(&mut self, attributes: Attributes) -> QueueId {
        self.created(self.next_queue(attributes).into())
    }

    fn add_many(&mut self, count: usize) -> Vec<QueueId> {
        let plain = |_| self.add(Attributes::default());
        (0..count).map(plain).collect()
    }

    fn place(&mut self, attributes: Attributes, hint: Hint) -> Vec<u32> {
        let (create, limit) = (self.next_queue(attributes), None);
        let queue = self.created(
            PlaceQueue {
                create,
                limit,
                hint,
            }
            .into(),
        );
        self.spread(queue)
    }

    fn spread(&self, queue: QueueId) -> Vec<u32> {
        let spread = self.cluster.record(queue).descriptor.spread.iter();
        spread.map(|it| it.0).collect()
    }

    fn in_use(&self) -> Vec<u32> {
        let is_used = |it: &u32| self.cluster.metadata.queues_on(PartitionId(*it)) > 0;
        (0..PARTITIONS).filter(is_used).collect()
    }

    fn leaders_of(&self, partitions: &[u32]) -> BTreeSet<u64> {
        let leader = |it| self.seen.leaders[&GroupKey::Partition(it)];
        ids(partitions).into_iter().map(leader).collect()
    }

    fn replicas_in_use(&self) -> BTreeMap<u64, usize> {
        let mut counts: BTreeMap<u64, usize> = self.load().keys().map(|it| (*it, 0)).collect();
        for partition in ids(&self.in_use()) {
            for node in self.nodes_of(GroupKey::Partition(partition)) {
                *counts.entry(node).or_default() += 1;
            }
        }
        counts
    }
}

#[test]
fn sixty_four_queues_share_three_partitions_with_three_leaders_from_the_start() {
    let mut world = founded(3);
    world.add_many(64);
    assert_eq!(world.in_use(), [0, 1, 2]);
    assert_eq!(world.leaders_of(&[0, 1, 2]).len(), 3);
    assert_eq!(world.plan(), []);
    let metadata = &world.cluster.metadata;
    assert!((0..3).all(|it| (21..=22).contains(&metadata.queues_on(PartitionId(it)))));
    assert_eq!(Metadata::decode(&metadata.encode()).unwrap(), *metadata);
}

/// Replicas of all releases have to choose these.
#[test]
fn the_placement_is_pinned() {
    let mut world = founded(3);
    let queues = world.add_many(9);
    let homes: Vec<u32> = queues.iter().map(|it| world.spread(*it)[0]).collect();
    assert_eq!(homes, [1, 2, 0, 0, 2, 1, 0, 2, 1]);
    let queue = world.add(wide(8));
    assert_eq!(world.spread(queue), [0, 1, 2, 4, 3, 5, 7, 8]);
    assert_eq!(QUEUES_PER_PARTITION, 32);
}

#[test]
fn the_first_partitions_follow_the_number_of_nodes() {
    for (nodes, partitions) in [(1, 3), (2, 4), (3, 3), (5, 5), (9, 9)] {
        let mut world = founded(nodes);
        world.add_many(20);
        assert_eq!(world.in_use(), Vec::from_iter(0..partitions));
        world.settle();
        assert_eq!(world.leaders_of(&world.in_use()).len() as u64, nodes);
    }
}

#[test]
fn a_full_row_opens_the_next_and_a_deletion_makes_room() {
    let mut world = founded(3);
    let queues = world.add_many(3 * QUEUES_PER_PARTITION);
    assert_eq!(world.in_use(), [0, 1, 2]);
    world.add_many(3);
    assert_eq!(world.in_use(), [0, 1, 2, 3, 4, 5]);
    let freed = world.spread(queues[7]);
    world.cluster.delete(1, queues[7]);
    let next = world.add(Attributes::default());
    assert_eq!(world.spread(next), freed);
}

#[test]
fn a_repeating_pattern_of_queues_does_not_load_one_partition() {
    let mut world = founded(3);
    let every_third = world.add_many(60).into_iter().step_by(3);
    let homes: BTreeSet<u32> = every_third.map(|it| world.spread(it)[0]).collect();
    assert_eq!(homes.len(), 3);
}

#[test]
fn internal_queues_take_no_place() {
    let mut world = founded(3);
    let internal = CreateQueue {
        tenant: TenantId::SYSTEM,
        ..world.next_queue(Attributes::default())
    };
    let queue = world.created(internal.into());
    assert!(world.spread(queue)[0] < 3);
    assert!(world.in_use().is_empty());
}

#[test]
fn level_6_places_by_id_and_its_queues_stay_after_finalizing() {
    let mut world = founded_at(6, 3);
    let old = world.add_many(10);
    let hinted = world.place(Attributes::default(), Hint::Restore(ids(&[0, 1])));
    assert_eq!(hinted, [home_partition(QueueId(11), PARTITIONS).0]);
    let spread_out = world.add(wide(4));
    let before = world.spread(spread_out);
    world.raise(7);
    world.cluster.set(1, spread_out, wide(4));
    assert_eq!(world.spread(spread_out), before);
    for queue in old {
        world.cluster.set(1, queue, delay(1_000));
        assert_eq!(world.spread(queue), [home_partition(queue, PARTITIONS).0]);
    }
    let new = world.add_many(10);
    assert!(new.iter().all(|it| world.spread(*it)[0] < 3));
}

#[test]
fn a_spread_covers_all_leaders_before_it_repeats_one() {
    let mut world = founded(3);
    let fifo = world.add(by_group());
    assert_eq!(world.leaders_of(&world.spread(fifo)).len(), 3);
    assert_eq!(world.in_use(), [0, 1, 2]);
    let queue = world.add(Attributes::default());
    for (width, leaders) in [(2, 2), (4, 3), (8, 3)] {
        let before = world.spread(queue);
        let version = world.cluster.record(queue).descriptor.version;
        world.cluster.ask(1, WidenSpread { queue, version }.into());
        let after = world.spread(queue);
        assert!(after.starts_with(&before) && after.len() == width);
        assert_eq!(world.leaders_of(&after).len(), leaders);
    }
    assert_eq!(world.in_use().len(), 8);
    world.cluster.set(1, queue, wide(1));
    assert_eq!(world.cluster.record(queue).descriptor.draining.len(), 7);
    assert_eq!(world.in_use(), [0, 1, 2]);
}

#[test]
fn crowded_partitions_get_new_queues_last() {
    let mut world = founded(3);
    let avoid = |partitions: &[u32]| Hint::Avoid(ids(partitions));
    let plain = Attributes::default;
    assert_eq!(world.place(plain(), avoid(&[0, 2])), [1]);
    assert!((3..6).contains(&world.place(plain(), avoid(&[0, 1, 2]))[0]));
    assert!(!world.place(by_group(), avoid(&[1])).contains(&1));
    let all = Vec::from_iter(0..PARTITIONS);
    assert_eq!(world.place(plain(), avoid(&all)).len(), 1);
}

#[test]
fn a_source_joins_its_dead_letter_queue_unless_that_partition_is_crowded() {
    let mut world = founded(3);
    let dead = world.cluster.create(1, "dead");
    let home = world.spread(dead);
    let target = RedriveTarget {
        queue: "dead".to_owned(),
        max_receive_count: 3,
    };
    let source = Attributes {
        redrive_target: Some(Some(target)),
        ..Attributes::default()
    };
    assert_eq!(world.place(source.clone(), Hint::Avoid(Vec::new())), home);
    let elsewhere = world.place(source, Hint::Avoid(ids(&home)));
    assert_ne!(elsewhere, home);
    assert_eq!(
        world.cluster.record(dead).descriptor.guests,
        ids(&elsewhere)
    );
}

#[test]
fn a_restored_queue_gets_its_former_spread() {
    let mut lost = founded(3);
    let spread = lost.place(by_group(), Hint::Avoid(ids(&[0, 1, 2, 4])));
    let mut world = founded(3);
    let record = lost.cluster.record(QueueId(1));
    let queue = world.created(world.cluster.metadata.plan_restore(record).unwrap());
    assert_eq!(world.spread(queue), spread);
    for invalid in [&[][..], &[5, 5], &[PARTITIONS]] {
        let spread = world.place(Attributes::default(), Hint::Restore(ids(invalid)));
        assert!(spread.len() == 1 && spread[0] < 3, "{spread:?}");
    }
}

#[test]
fn a_hint_does_not_lift_the_queue_limit() {
    let mut world = founded(3);
    world.add_many(1);
    let place = PlaceQueue {
        create: world.next_queue(Attributes::default()),
        limit: Some(1),
        hint: Hint::Avoid(ids(&[0])),
    };
    let refused = Err(CreateQueueError::TooManyQueues { limit: 1 });
    assert_eq!(
        world.cluster.ask(1, place.into()),
        Reply::QueueCreated(refused)
    );
}

#[test]
fn partitions_in_use_get_different_leaders_although_all_nodes_lead_equally_many() {
    let mut world = founded(3);
    world.add_many(3);
    for (number, leader) in (0..).zip(world.seen.leaders.values_mut()) {
        *leader = 1 + number / 11;
    }
    assert_eq!(world.leaders_of(&[0, 1, 2]).len(), 1);
    world.settle();
    assert_eq!(world.leaders_of(&[0, 1, 2]).len(), 3);
    assert_eq!(imbalance(&world.leads()), 0);
}

#[test]
fn new_nodes_take_over_replicas_in_use_and_lead_new_queues() {
    let mut world = founded(3);
    world.add_many(64);
    (4..=9).for_each(|node| world.join(node, ""));
    world.settle();
    assert!(world.replicas_in_use().values().all(|it| *it == 1));
    assert_eq!(imbalance(&world.load()), 0);
    world.add_many(6);
    world.settle();
    assert_eq!(world.leaders_of(&world.in_use()).len(), 9);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Whichever partitions hold queues, and whoever leads them.
    #[test]
    fn healthy_nodes_share_the_partitions_in_use(
        nodes in 1_u64..8,
        joining in 0_u64..4,
        used in vec(0..PARTITIONS, 1..20),
        leaders in vec(0_usize..3, PARTITIONS as usize + 1),
    ) {
        let mut world = founded(nodes);
        for partition in used {
            world.occupy(partition);
        }
        let groups: Vec<GroupKey> = world.groups().map(|(group, _)| group).collect();
        for (group, choice) in groups.into_iter().zip(leaders) {
            let voters = world.nodes_of(group);
            world.seen.leaders.insert(group, voters[choice % voters.len()]);
        }
        (1..=joining).for_each(|node| world.join(nodes + node, ""));
        world.settle();
        assert!(imbalance(&world.replicas_in_use()) <= 1, "{:?}", world.replicas_in_use());
        assert!(imbalance(&world.load()) <= 1, "{:?}", world.load());
        if nodes + joining <= 3 {
            let length = (nodes + joining) as u32;
            for row in world.in_use().chunk_by(|one, other| one / length == other / length) {
                assert_eq!(world.leaders_of(row).len(), row.len(), "{row:?}");
            }
            assert!(imbalance(&world.leads()) <= 1, "{:?}", world.leads());
        }
    }

    /// Replicas agree on placement only if the counts that they rebuild from a checkpoint are the ones they kept.
    #[test]
    fn a_checkpoint_restores_the_counts(steps in vec((0_u8..4, 1_u64..20, 1_u32..8), 1..40)) {
        let mut world = founded(3);
        for (step, queue, width) in steps {
            match step {
                0 => drop(world.add(wide(width))),
                1 => drop(world.add(by_group())),
                2 => drop(world.cluster.set(1, QueueId(queue), wide(width))),
                _ => drop(world.cluster.delete(1, QueueId(queue))),
            }
        }
        let metadata = &world.cluster.metadata;
        assert_eq!(Metadata::decode(&metadata.encode()).unwrap(), *metadata);
    }
}
