//! After any life of its replicas, a group can go on from one that is left.

use crate::harness::Cluster;
use crate::moves;
use hikyaku_metadata::{
    AbandonMove, Command, GroupKey, JoinNode, Member, Metadata, NodeState, ReplicaDamaged,
    ReplicaId, ReplicaRemoved, Reply, Role, SetNodeState, StartMove, next_recovery_step,
    plan_replacement,
};
use hikyaku_queue::PartitionId;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, Strategy, any, prop_oneof, proptest};
use proptest::sample::Index;

const GROUP: GroupKey = GroupKey::Partition(PartitionId(0));

/// A replica that no other test data name.
const NEW: ReplicaId = ReplicaId(900);

/// More than any group needs.
const STEPS_MAX: usize = 20;

fn damaged() -> impl Strategy<Value = Command> {
    let replica = prop_oneof![11_u64..14, 100_u64..103].prop_map(ReplicaId);
    replica.prop_map(|replica| {
        Command::ReplicaDamaged(ReplicaDamaged {
            group: GROUP,
            replica,
        })
    })
}

fn is_whole(member: &Member) -> bool {
    !matches!(member.role, Role::Damaged | Role::Abandoned)
}

/// Takes all steps, and returns the intact replicas that are left.
fn recover(cluster: &mut Cluster, kept: (ReplicaId, u64)) -> Vec<(ReplicaId, Member)> {
    for _ in 0..STEPS_MAX {
        let replicas = cluster.metadata.replicas(GROUP).unwrap();
        let Some(step) = next_recovery_step(GROUP, replicas, kept) else {
            let left = replicas.members.iter();
            let left = left.filter(|(_, member)| is_whole(member));
            return left.map(|(id, member)| (*id, *member)).collect();
        };
        let reply = cluster.ask(1, step.clone());
        let taken = matches!(reply, Reply::MoveStarted(Ok(_)) | Reply::MoveStepped(Ok(_)));
        assert!(taken, "{step:?}: {reply:?}");
        cluster.metadata.validate();
    }
    panic!("no end of steps");
}

fn join(node: u64, storage: bool) -> Command {
    Command::JoinNode(JoinNode {
        node,
        address: "a:1".to_owned(),
        zone: String::new(),
        certificate_name: None,
        storage,
    })
}

/// Damages all replicas, and plans to replace them by one on `node`.
fn damage_and_plan(cluster: &mut Cluster, node: u64) -> Vec<Command> {
    let group = GROUP;
    let members = cluster.metadata.replicas(group).unwrap().members.clone();
    for replica in members.into_keys() {
        cluster.ask(
            1,
            Command::ReplicaDamaged(ReplicaDamaged { group, replica }),
        );
    }
    let record = cluster.metadata.cluster().unwrap();
    let replicas = cluster.metadata.replicas(group).unwrap();
    let level = cluster.metadata.formats();
    plan_replacement(record, level, group, replicas, (NEW, node)).unwrap()
}

#[test]
fn a_replacement_leaves_a_voter_if_its_node_can_no_longer_host_one() {
    let decommission = Command::SetNodeState(SetNodeState {
        node: 14,
        state: NodeState::Decommissioning,
    });
    for meanwhile in [decommission, join(14, false)] {
        let mut cluster = Cluster::founded();
        cluster.ask(1, join(14, true));
        for node in 11..=13 {
            let state = NodeState::Cordoned;
            cluster.ask(1, Command::SetNodeState(SetNodeState { node, state }));
        }
        let commands = damage_and_plan(&mut cluster, 14);
        cluster.ask(1, meanwhile);
        let nodes = cluster.metadata.cluster().unwrap().nodes.clone();

        cluster.ask_all(1, commands);

        let decoded = Metadata::decode(&cluster.metadata.encode()).unwrap();
        assert_eq!(decoded.cluster().unwrap().nodes, nodes);
    }
}

#[test]
fn a_late_replacement_leaves_more_than_an_abandoned_replica() {
    let group = GROUP;
    let mut cluster = Cluster::founded();
    cluster.ask(1, join(14, true));
    let start = StartMove {
        group,
        version: 1,
        add: Some((ReplicaId(1), 14)),
        remove: None,
    };
    cluster.ask(1, Command::StartMove(start));
    cluster.ask(1, Command::AbandonMove(AbandonMove { group, version: 2 }));
    let remove = |cluster: &mut Cluster, replica| {
        let removed = ReplicaRemoved {
            group,
            replica: ReplicaId(replica),
            version: cluster.metadata.replicas(group).unwrap().version,
        };
        let reply = cluster.ask(1, Command::ReplicaRemoved(removed));
        assert!(matches!(reply, Reply::MoveStepped(Ok(_))), "{reply:?}");
    };
    damage_and_plan(&mut cluster, 11);
    remove(&mut cluster, 12);
    let commands = damage_and_plan(&mut cluster, 13);
    remove(&mut cluster, 13);

    cluster.ask_all(1, commands);

    Metadata::decode(&cluster.metadata.encode()).unwrap();
}

#[test]
fn an_abandoned_replica_is_never_the_last_one() {
    let mut cluster = Cluster::founded();
    let join = JoinNode {
        node: 14,
        address: "a:1".to_owned(),
        zone: String::new(),
        certificate_name: None,
        storage: true,
    };
    let start = StartMove {
        group: GROUP,
        version: 1,
        add: Some((ReplicaId(100), 14)),
        remove: None,
    };
    let damaged = |id| {
        Command::ReplicaDamaged(ReplicaDamaged {
            group: GROUP,
            replica: ReplicaId(id),
        })
    };
    cluster.ask_all(1, vec![join.into(), start.into(), damaged(11), damaged(13)]);
    assert!(
        cluster
            .metadata
            .replicas(GROUP)
            .unwrap()
            .joining()
            .is_some()
    );

    // The only voter is on the node of the new replica, so the recovery cannot finish.
    recover(&mut cluster, (NEW, 12));
    let left = cluster.metadata.replicas(GROUP).unwrap().members.values();
    let roles: Vec<Role> = left.map(|member| member.role).collect();
    assert_eq!(roles, [Role::Damaged]);
}

#[test]
fn a_leaving_replica_can_be_the_last_one() {
    let mut cluster = Cluster::founded();
    let (group, leaving) = (GROUP, ReplicaId(13));
    let start = StartMove {
        group,
        version: 1,
        add: None,
        remove: Some(leaving),
    };
    cluster.ask(1, Command::StartMove(start));
    for replica in [ReplicaId(11), ReplicaId(12)] {
        cluster.ask(
            1,
            Command::ReplicaDamaged(ReplicaDamaged { group, replica }),
        );
        let version = cluster.metadata.replicas(group).unwrap().version;
        cluster.ask(
            1,
            Command::ReplicaRemoved(ReplicaRemoved {
                group,
                replica,
                version,
            }),
        );
    }
    assert_eq!(cluster.metadata.replicas(group).unwrap().members.len(), 1);

    let voter = Member {
        node: 13,
        role: Role::Voter,
    };
    assert_eq!(recover(&mut cluster, (leaving, 13)), [(leaving, voter)]);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 256,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_group_goes_on_from_any_replica_that_is_left(
        commands in vec(prop_oneof![8 => moves::command(), 1 => damaged()], 0..60),
        choice in any::<Index>(),
        is_new in any::<bool>(),
    ) {
        let mut cluster = Cluster::founded();
        for command in commands {
            cluster.ask(1, command);
        }
        let members = cluster.metadata.replicas(GROUP).unwrap().members.clone();
        let kept = if is_new {
            // The metadata never removes the last voter that it knows.
            let votes = |it: &Member| matches!(it.role, Role::Voter | Role::Leaving);
            let elsewhere = |node| members.values().any(|it| votes(it) && it.node != node);
            let nodes = cluster.metadata.cluster().unwrap().nodes.iter();
            let takes = nodes.filter(|it| it.storage && it.state == NodeState::Active);
            let takes: Vec<u64> = takes.map(|it| it.node).filter(|node| elsewhere(*node)).collect();
            (!takes.is_empty()).then(|| (NEW, takes[choice.index(takes.len())]))
        } else {
            let whole: Vec<_> = members.iter().filter(|(_, it)| is_whole(it)).collect();
            (!whole.is_empty()).then(|| {
                let (replica, member) = whole[choice.index(whole.len())];
                (*replica, member.node)
            })
        };
        if let Some((replica, node)) = kept {
            let role = Role::Voter;
            assert_eq!(recover(&mut cluster, (replica, node)), [(replica, Member { node, role })]);
        }
    }

    #[test]
    fn damaged_replicas_are_replaced_in_one_entry_that_is_harmless_when_late(
        earlier in vec(moves::command(), 0..40),
        removed_meanwhile in proptest::option::of(any::<Index>()),
        choice in any::<Index>(),
    ) {
        let mut cluster = Cluster::founded();
        for command in earlier {
            cluster.ask(1, command);
        }
        let group = GROUP;
        let members = cluster.metadata.replicas(group).unwrap().members.clone();
        let ids: Vec<ReplicaId> = members.into_keys().collect();
        for &replica in &ids {
            cluster.ask(1, Command::ReplicaDamaged(ReplicaDamaged { group, replica }));
        }
        let record = cluster.metadata.cluster().unwrap().clone();
        let node = choice.get(&record.nodes).node;
        let replicas = cluster.metadata.replicas(group).unwrap();
        if let Some((replica, _)) = replicas.abandoned() {
            let version = replicas.version;
            cluster.ask(1, Command::ReplicaRemoved(ReplicaRemoved { group, replica, version }));
        }
        let replicas = cluster.metadata.replicas(group).unwrap().clone();
        let level = cluster.metadata.formats();
        let Ok(commands) = plan_replacement(&record, level, group, &replicas, (NEW, node)) else {
            assert!(!record.node(node).unwrap().keeps_replicas());
            return Ok(());
        };
        let removed = removed_meanwhile.map(|position| *position.get(&ids));
        let has_voter_besides = |removed: &ReplicaId| {
            let mut members = replicas.members.iter();
            members.any(|(id, member)| id != removed && member.role == Role::Damaged)
        };
        let removed = removed.filter(has_voter_besides);
        if let Some(replica) = removed {
            let version = replicas.version;
            cluster.ask(1, Command::ReplicaRemoved(ReplicaRemoved { group, replica, version }));
        }

        for _ in 0..2 {
            cluster.ask_all(1, commands.clone());
            cluster.metadata.validate();
        }

        let after = cluster.metadata.cluster().unwrap();
        assert_eq!(after.node(node), record.node(node));
        let members = &cluster.metadata.replicas(group).unwrap().members;
        let voter = Member { node, role: Role::Voter };
        assert!(removed.is_some() || members.iter().eq([(&NEW, &voter)]), "{members:?}");
    }

    #[test]
    fn a_replacement_leaves_a_valid_state_whatever_nodes_do_meanwhile(
        earlier in vec(moves::command(), 0..40),
        meanwhile in vec(moves::command(), 0..40),
        choice in any::<Index>(),
    ) {
        let mut cluster = Cluster::founded();
        for command in earlier {
            cluster.ask(1, command);
        }
        let nodes = cluster.metadata.cluster().unwrap().nodes.iter();
        let hosts = Vec::from_iter(nodes.filter(|record| record.keeps_replicas()));
        if hosts.is_empty() {
            return Ok(());
        }
        let node = choice.get(&hosts).node;
        let commands = damage_and_plan(&mut cluster, node);
        // The removal of a last member is left out: only a replacement proposes it.
        for command in meanwhile {
            if !matches!(command, Command::ReplicaRemoved(_)) {
                cluster.ask(1, command);
            }
        }

        cluster.ask_all(1, commands);

        Metadata::decode(&cluster.metadata.encode()).unwrap();
    }
}
