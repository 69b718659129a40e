use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

fn address(peer: usize) -> String {
    format!("node-{peer}:7600")
}

fn settings(node: u64, peer: usize, count: usize) -> FoundingSettings {
    FoundingSettings {
        node,
        address: address(peer),
        peers: (0..count).rev().map(address).collect(),
        partitions: 32,
        replication: 3,
        encrypts: false,
        process: 1,
    }
}

/// One machine: the process that runs on it, and the volume that outlives the process.
struct Machine {
    node: u64,
    volume: FoundingStage,
    running: Option<FoundingNode>,
    /// Promises that the process has received.
    promises: Vec<(u64, String)>,
}

/// Machines whose processes start, step, die and lose volumes in any order.
struct World {
    machines: Vec<Machine>,
    minted: u64,
    clusters: u128,
}

impl World {
    fn new(count: usize) -> Self {
        let mut world = Self {
            machines: Vec::new(),
            minted: 0,
            clusters: 0,
        };
        for _ in 0..count {
            let machine = world.new_machine();
            world.machines.push(machine);
        }
        world
    }

    fn new_machine(&mut self) -> Machine {
        self.minted += 1;
        Machine {
            node: self.minted,
            volume: FoundingStage::Empty,
            running: None,
            promises: Vec::new(),
        }
    }

    fn start(&mut self, peer: usize) {
        let count = self.machines.len();
        let machine = &mut self.machines[peer];
        let stage = machine.volume.clone();
        machine.running = Some(FoundingNode::new(
            settings(machine.node, peer, count),
            stage,
        ));
        machine.promises.clear();
    }

    fn lose_volume(&mut self, peer: usize) {
        self.machines[peer] = self.new_machine();
    }

    fn enter(&mut self, peer: usize, stage: FoundingStage) {
        let machine = &mut self.machines[peer];
        machine.volume = stage.clone();
        if let Some(founding) = &mut machine.running {
            founding.enter(stage);
        }
    }

    /// The node asks the others once and takes the step that follows; `deaf` does not answer.
    fn step(&mut self, peer: usize, deaf: Option<usize>) -> Option<Step> {
        let stages: Vec<(String, Option<PeerStage>)> = (0..self.machines.len())
            .filter(|other| *other != peer)
            .map(|other| {
                let machine = &self.machines[other];
                let founding = machine.running.as_ref().filter(|_| deaf != Some(other));
                let stages = founding.map(|founding| PeerStage {
                    node: founding.node(),
                    stage: founding.stage().clone(),
                });
                (address(other), stages)
            })
            .collect();
        let step = self.machines[peer].running.as_ref()?.next(&stages);
        if let Step::Enter(stage) = &step {
            self.enter(peer, stage.clone());
        }
        Some(step)
    }

    /// The founder asks one more peer for its promise. With the last promise it founds the cluster.
    fn ask(&mut self, peer: usize) {
        let Some(founder) = &self.machines[peer].running else {
            return;
        };
        if *founder.stage()
            != (FoundingStage::Promised {
                founder: founder.node(),
            })
        {
            return;
        }
        let node = founder.node();
        let shared = founder.shared_settings();
        let asked = self.machines[peer].promises.len();
        let others: Vec<usize> = (0..self.machines.len()).filter(|o| *o != peer).collect();
        if let Some(other) = others.get(asked) {
            let Some(founding) = &self.machines[*other].running else {
                return;
            };
            let promised = (founding.node(), address(*other));
            match founding.promise(node, shared) {
                Ok(Some(stage)) => self.enter(*other, stage),
                Ok(None) => {}
                Err(_) => return,
            }
            self.machines[peer].promises.push(promised);
            return;
        }
        self.clusters += 1;
        let promises = std::mem::take(&mut self.machines[peer].promises);
        let founder = self.machines[peer].running.as_ref().expect("it runs");
        let stage = founder
            .found(self.clusters, promises)
            .expect("distinct nodes");
        let members = self.members();
        assert!(members.is_empty(), "a second cluster beside {members:?}");
        self.enter(peer, stage);
    }

    /// The clusters that volumes belong to.
    fn members(&self) -> BTreeSet<u128> {
        let volumes = self.machines.iter().map(|machine| &machine.volume);
        volumes
            .filter_map(|volume| match volume {
                FoundingStage::Member { cluster, .. } => Some(cluster.cluster_id),
                FoundingStage::Empty | FoundingStage::Promised { .. } => None,
            })
            .collect()
    }
}

#[derive(Clone, Copy, Debug)]
enum Act {
    Start(usize),
    Kill(usize),
    LoseVolume(usize),
    Step(usize, Option<usize>),
    Ask(usize),
}

fn act(losses: bool) -> impl Strategy<Value = Act> {
    let peer = 0..5_usize;
    prop_oneof![
        4 => peer.clone().prop_map(Act::Start),
        2 => peer.clone().prop_map(Act::Kill),
        u32::from(losses) => peer.clone().prop_map(Act::LoseVolume),
        8 => (peer.clone(), prop::option::weighted(0.2, peer.clone()))
            .prop_map(|(peer, deaf)| Act::Step(peer, deaf)),
        8 => peer.prop_map(Act::Ask),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// In any order of starts, deaths and lost volumes, no cluster forms while a volume belongs to another.
    #[test]
    fn two_clusters_never_stand_side_by_side(
        count in 1..6_usize,
        acts in prop::collection::vec(act(true), 0..120),
    ) {
        let mut world = World::new(count);
        for act in acts {
            match act {
                Act::Start(peer) if peer < count => world.start(peer),
                Act::Kill(peer) if peer < count => world.machines[peer].running = None,
                Act::LoseVolume(peer) if peer < count => world.lose_volume(peer),
                Act::Step(peer, deaf) if peer < count => drop(world.step(peer, deaf)),
                Act::Ask(peer) if peer < count => world.ask(peer),
                _ => {}
            }
            prop_assert!(world.members().len() <= 1);
        }
    }

    /// Without lost volumes, every order of starts ends in one cluster of all nodes.
    #[test]
    fn all_are_founded_in_the_end(
        count in 1..6_usize,
        acts in prop::collection::vec(act(false), 0..60),
    ) {
        let mut world = World::new(count);
        for act in acts {
            match act {
                Act::Start(peer) if peer < count => world.start(peer),
                Act::Kill(peer) if peer < count => world.machines[peer].running = None,
                Act::Step(peer, deaf) if peer < count => drop(world.step(peer, deaf)),
                Act::Ask(peer) if peer < count => world.ask(peer),
                _ => {}
            }
        }
        (0..count).for_each(|peer| world.start(peer));
        for _ in 0..3 {
            (0..count).for_each(|peer| drop(world.step(peer, None)));
        }
        (0..count).for_each(|_| world.ask(0));
        for peer in 0..count {
            world.step(peer, None);
            let done = world.step(peer, None);
            prop_assert!(matches!(done, Some(Step::Done(_))), "{peer}: {done:?}");
        }
        prop_assert_eq!(world.members().len(), 1);
    }
}

fn founded(count: usize) -> World {
    let mut world = World::new(count);
    (0..count).for_each(|peer| world.start(peer));
    world.step(0, None);
    (0..count).for_each(|_| world.ask(0));
    (0..count).for_each(|peer| drop(world.step(peer, None)));
    assert_eq!(world.members().len(), 1, "the cluster is founded");
    world
}

#[test]
fn three_lost_volumes_of_five_found_nothing_and_join() {
    let mut world = founded(5);
    (0..3).for_each(|peer| world.lose_volume(peer));
    (0..3).for_each(|peer| world.start(peer));
    // While both members are away, no node knows that there is a cluster. Still none founds another.
    (3..5).for_each(|peer| world.machines[peer].running = None);
    for _ in 0..10 {
        (0..3).for_each(|peer| world.ask(peer));
        let silent = |peer| WaitReason::Silent {
            address: address(peer),
        };
        for peer in 0..3 {
            let step = world.step(peer, None);
            assert_eq!(step, Some(Step::Wait(vec![silent(3), silent(4)])));
        }
    }
    (3..5).for_each(|peer| world.start(peer));
    for peer in 0..3 {
        world.step(peer, None);
        let step = world.step(peer, None);
        let Some(Step::Done(cluster)) = step else {
            panic!("{step:?}");
        };
        let founders: Vec<u64> = cluster.founders.iter().map(|(node, _)| *node).collect();
        let node = world.machines[peer]
            .running
            .as_ref()
            .expect("it runs")
            .node();
        assert!(
            !founders.contains(&node),
            "it is another node than the one that was lost"
        );
    }
    assert_eq!(world.members().len(), 1);
}

#[test]
fn a_promise_outlives_the_founder_that_lost_its_volume() {
    let mut world = World::new(3);
    (0..3).for_each(|peer| world.start(peer));
    world.step(0, None);
    world.ask(0);
    let lost = world.machines[0].node;
    world.lose_volume(0);
    world.start(0);
    let step = world.step(0, None);
    let expected = WaitReason::PromisedToAnother {
        address: address(1),
        founder: lost,
        by: address(0),
    };
    assert_eq!(step, Some(Step::Wait(vec![expected])));
}

#[test]
fn replicas_of_the_founding_are_opened_once_and_not_by_nodes_that_join() {
    let mut world = founded(3);
    let founds = |world: &World, peer: usize| {
        let founding = world.machines[peer].running.as_ref().expect("it runs");
        founding.founds_groups()
    };
    assert!((0..3).all(|peer| founds(&world, peer)));
    let stage = world.machines[0]
        .running
        .as_ref()
        .and_then(FoundingNode::groups_founded);
    world.enter(0, stage.expect("not yet"));
    world.start(0);
    assert!(!founds(&world, 0) && founds(&world, 1));
    world.lose_volume(1);
    world.start(1);
    world.step(1, None);
    assert!(!founds(&world, 1), "another node joined");
}

#[test]
fn lists_that_differ_are_never_founded_together() {
    let one = FoundingNode::new(settings(1, 0, 3), FoundingStage::Empty);
    let other = FoundingNode::new(settings(2, 1, 2), FoundingStage::Empty);
    let refused = other.promise(one.node(), one.shared_settings());
    assert!(matches!(refused, Err(Refusal::OtherPeers { .. })));
}

/// Each founding node computes the placement of the groups, so all must get the same.
#[test]
fn nodes_that_would_place_the_groups_differently_found_nothing_together() {
    let one = FoundingNode::new(settings(1, 0, 3), FoundingStage::Empty);
    let other = FoundingNode::new(settings(2, 1, 3), FoundingStage::Empty);
    let with_replication = |replication| SharedSettings {
        replication,
        ..one.shared_settings()
    };
    let refused = other.promise(one.node(), with_replication(1));
    let differs = Refusal::OtherReplication { own: 3, asked: 1 };
    assert_eq!(refused, Err(differs));
    let untold = other.promise(one.node(), with_replication(0));
    assert!(untold.is_ok(), "{untold:?}");
}

#[test]
fn nodes_that_disagree_on_encryption_found_nothing_together() {
    let [plain, encrypting] = [false, true].map(|encrypts| {
        let settings = FoundingSettings {
            encrypts,
            ..settings(2, 1, 3)
        };
        FoundingNode::new(settings, FoundingStage::Empty)
    });
    for (founder, other) in [(&plain, &encrypting), (&encrypting, &plain)] {
        let refused = other.promise(1, founder.shared_settings());
        assert_eq!(refused, Err(Refusal::OtherEncryption));
        assert!(other.promise(1, other.shared_settings()).is_ok());

        let of_older_release = SharedSettings {
            encrypts: None,
            ..founder.shared_settings()
        };
        assert!(other.promise(1, of_older_release).is_ok());
    }
}

#[test]
fn one_node_under_two_addresses_is_noticed() {
    let mut founding = FoundingNode::new(settings(1, 0, 2), FoundingStage::Empty);
    let itself = PeerStage {
        node: 1,
        stage: FoundingStage::Empty,
    };
    let stages = [(address(1), Some(itself))];
    let twice = WaitReason::OneNodeTwice {
        one: address(0),
        other: address(1),
        node: 1,
    };
    assert_eq!(founding.next(&stages), Step::Wait(vec![twice.clone()]));
    founding.enter(FoundingStage::Promised { founder: 1 });
    assert_eq!(founding.found(9, vec![(1, address(1))]), Err(twice));
}

#[test]
fn a_node_that_promised_joins_when_its_founder_founded_alone() {
    let mut world = World::new(3);
    (0..3).for_each(|peer| world.start(peer));
    world.step(0, None);
    world.ask(0);
    let founder = world.machines[0].running.as_ref().expect("it runs");
    let (stage, cluster) = founder.found_alone(7).expect("part of no cluster yet");
    assert_eq!(cluster.founders, [(world.machines[0].node, address(0))]);
    world.enter(0, stage);
    for peer in 0..3 {
        world.step(peer, None);
        let done = world.step(peer, None);
        assert_eq!(done, Some(Step::Done(cluster.clone())), "{peer}");
    }
}

#[test]
fn a_node_that_promised_another_one_stays_out_of_a_cluster_founded_alone() {
    let mut world = World::new(3);
    (0..3).for_each(|peer| world.start(peer));
    world.step(0, None);
    (0..2).for_each(|_| world.ask(0));
    let alone = world.machines[1].running.as_ref().expect("it runs");
    let (stage, _) = alone.found_alone(7).expect("part of no cluster yet");
    world.enter(1, stage);
    let waits = WaitReason::FoundedWithout {
        address: address(1),
        cluster: 7,
    };
    assert_eq!(world.step(2, None), Some(Step::Wait(vec![waits])));
    world.lose_volume(2);
    world.start(2);
    world.step(2, None);
    assert!(matches!(world.step(2, None), Some(Step::Done(_))));
}

#[test]
fn a_member_founds_nothing_alone() {
    let world = founded(3);
    let member = world.machines[1].running.as_ref().expect("it runs");
    let FoundingStage::Member { cluster, .. } = member.stage() else {
        panic!("it is a member");
    };
    let refused = member.found_alone(7).expect_err("a member");
    assert_eq!(refused, AlreadyFounded(cluster.cluster_id));
}
