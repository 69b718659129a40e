//! Groups that lost most of their replicas for good go on when an operator says so.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use hikyaku_cluster::{Node, RecoveredGroup, RecoveryError, RecoveryOrder};
use hikyaku_metadata::{Command, GroupKey, NodeState, ReplicaDamaged, ReplicaId, Role};
use hikyaku_queue::{FormatLevel, PartitionId};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, Wires};
use hikyaku_test_support::wait::{Wait, retry, until};

use super::membership::{
    join, wait_for_record, wait_until_on, wait_until_replicated, wait_until_spread,
};
use super::support::{
    Expect, bodies, cluster, disks, drain, lose, lose_all, message, queue, receive_all, send,
    start_founders, try_send, two_queues, up_to,
};

pub fn order(lost: &[u64]) -> RecoveryOrder {
    RecoveryOrder {
        lost: lost.iter().copied().collect(),
        start_empty: false,
        plan_only: false,
    }
}

/// Runs a recovery on `node` until it has begun to decommission `lost`.
pub async fn run_until_given_up(mut recovery: Pin<&mut impl Future>, node: &Node, lost: u64) {
    let until_given_up = poll_fn(|context| {
        assert!(recovery.as_mut().poll(context).is_pending());
        let cluster = node.catalogue().cluster().expect("bootstrapped");
        match cluster.node(lost).expect("known").state {
            NodeState::Decommissioning | NodeState::Decommissioned => Poll::Ready(()),
            _ => Poll::Pending,
        }
    });
    until_given_up.await;
}

/// Runs a recovery on `node`, and stalls it for a while when it has begun to decommission `lost`.
pub async fn stall_after_giving_up<F: Future>(recovery: F, node: &Node, lost: u64) -> F::Output {
    let mut recovery = pin!(recovery);
    run_until_given_up(recovery.as_mut(), node, lost).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    recovery.await
}

fn groups(recovered: &[RecoveredGroup]) -> Vec<GroupKey> {
    recovered.iter().map(|it| it.group).collect()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn what_one_of_three_nodes_has_goes_on() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    let orders = queue(&nodes[0], "orders", false).await;
    for number in 0..20 {
        send(&nodes[0], &orders, vec![message(number)]).await;
    }
    // The last node has all that was acknowledged.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let left = nodes.remove(0);
    lose_all(&wires, nodes).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    let plan = RecoveryOrder {
        plan_only: true,
        ..order(&[2, 3])
    };
    let planned = left.recover(&plan).await.expect("there is a plan");
    let partition = |number| GroupKey::Partition(PartitionId(number));
    let all = [GroupKey::Metadata, partition(0), partition(1)];
    assert_eq!(groups(&planned), all);
    assert!(
        planned
            .iter()
            .all(|it| it.from.is_some_and(|(node, _)| node == 1))
    );
    assert!(!left.is_ready(), "a plan changes nothing");

    let recovered = left.recover(&order(&[2, 3])).await.expect("recovered");
    assert_eq!(groups(&recovered), all);
    send(&left, &orders, vec![message(20)]).await;
    assert_eq!(receive_all(&left, &orders, 21).await.len(), 21);
    for lost in [2, 3] {
        wait_for_record(&left, lost, |state| state == NodeState::Decommissioned).await;
    }
    // Nothing is left to do, and repeating it does no harm.
    let again = left.recover(&order(&[2, 3])).await.expect("recovered");
    assert_eq!(again, []);

    let new = join(&wires, 4, &Arc::new(SimDisk::new(4))).await;
    wait_until_on(&left, [1, 4]).await;
    new.stop().await;
    left.stop().await;
}

/// Half of what the metadata place of the group is damaged then, but all that votes is whole.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replica_that_is_damaged_while_it_joins_a_single_one_is_replaced() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    let left = nodes.remove(0);
    lose_all(&wires, nodes).await;
    left.recover(&order(&[2, 3])).await.expect("recovered");
    let new = join(&wires, 4, &Arc::new(SimDisk::new(4))).await;
    let group = GroupKey::Partition(PartitionId(0));
    let joining = || left.catalogue().replicas(group)?.joining();
    let joins = async || joining().ok_or_else(|| retry("none joins"));
    let joined = Wait::for_secs(600).every_ms(1).poll(joins).await;
    let (replica, _) = joined.expect("a replica joins");
    let damaged = Command::ReplicaDamaged(ReplicaDamaged { group, replica });
    left.control().execute(damaged).await.expect("answered");
    wait_until_on(&left, [1, 4]).await;
    let replicas = left.catalogue().replicas(group).expect("placed");
    assert!(!replicas.members.contains_key(&replica));
    new.stop().await;
    left.stop().await;
}

/// The operator's connection may break at any moment, and the node that was asked may die.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_that_was_cut_short_goes_on() {
    for cut_after_ms in [1, 500, 1_001, 1_050, 1_150, 1_250, 2_100, 2_250, 2_350] {
        let wires = Wires::default();
        let mut nodes = cluster(&wires, &disks()).await;
        let orders = queue(&nodes[0], "orders", false).await;
        send(&nodes[0], &orders, vec![message(1)]).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        let left = nodes.remove(0);
        lose_all(&wires, nodes).await;
        let order = order(&[2, 3]);
        let cut = Duration::from_millis(cut_after_ms);
        drop(tokio::time::timeout(cut, left.recover(&order)).await);
        left.recover(&order).await.expect("recovered");
        let new = join(&wires, 4, &Arc::new(SimDisk::new(4))).await;
        wait_until_on(&left, [1, 4]).await;
        assert_eq!(receive_all(&new, &orders, 1).await.len(), 1);
        new.stop().await;
        left.stop().await;
    }
}

/// While the recovery stalls, the metadata leader makes the other survivors voters again.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_that_stalls_drops_no_survivor_that_votes_again() {
    let wires = Wires::default();
    let seven_replicas = |mut builder: NodeBuilder| {
        builder.settings.replication = 7;
        builder
    };
    let mut nodes = start_founders(&wires, &disks(), seven_replicas).await;
    for node in 4..=7 {
        nodes.push(join(&wires, node, &Arc::new(SimDisk::new(node))).await);
    }
    wait_until_on(&nodes[0], 1..=7).await;
    let orders = queue(&nodes[0], "orders", false).await;
    send(&nodes[0], &orders, vec![message(1)]).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    lose_all(&wires, nodes.split_off(3)).await;

    let order = order(&[4, 5, 6, 7]);
    let recovered = stall_after_giving_up(nodes[0].recover(&order), &nodes[0], 7).await;
    recovered.expect("recovered");

    wait_until_on(&nodes[0], [1, 2, 3]).await;
    queue(&nodes[1], "later", false).await;
    assert_eq!(receive_all(&nodes[2], &orders, 1).await.len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_that_answers_is_not_lost_and_a_silent_one_may_have_more() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    let refused = nodes[0].recover(&order(&[2])).await;
    assert!(
        matches!(refused, Err(RecoveryError::NotLost(2))),
        "{refused:?}"
    );
    let refused = nodes[0].recover(&order(&[7])).await;
    assert!(
        matches!(refused, Err(RecoveryError::NoSuchNode(7))),
        "{refused:?}"
    );
    lose(&wires, nodes.remove(2)).await;
    lose(&wires, nodes.remove(1)).await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    let refused = nodes[0].recover(&order(&[3])).await;
    assert!(
        matches!(refused, Err(RecoveryError::Silent(_))),
        "{refused:?}"
    );
    assert!(!nodes[0].is_ready());
}

/// Node 3 comes back on an old image while node 2 is gone: 1 is no majority, and 3 may not vote.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_whole_replica_goes_on_beside_an_old_copy() {
    let wires = Wires::default();
    let disks = disks();
    let mut nodes = cluster(&wires, &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    let image = Arc::new(disks[2].image());
    // The metadata are newer than the image too.
    queue(&nodes[0], "later", false).await;
    for number in 0..20 {
        send(&nodes[0], &orders, vec![message(number)]).await;
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    lose(&wires, nodes.remove(2)).await;
    lose(&wires, nodes.remove(1)).await;
    let old = NodeBuilder::member(&wires, 3, &image).start().await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert!(!nodes[0].is_ready(), "the old copy waits for node 2");

    let recovered = nodes[0].recover(&order(&[2])).await.expect("recovered");
    assert!(
        recovered
            .iter()
            .all(|it| it.from.is_some_and(|(node, _)| node == 1))
    );
    assert_eq!(receive_all(&old, &orders, 20).await.len(), 20);
    wait_until_on(&nodes[0], [1, 3]).await;
    old.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_without_any_replica_starts_anew_when_the_operator_says_so() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    let orders = queue(&nodes[0], "orders", false).await;
    for node in 4..=6 {
        nodes.push(join(&wires, node, &Arc::new(SimDisk::new(node))).await);
    }
    wait_until_spread(&nodes[0], 6).await;
    let home = GroupKey::Partition(orders.descriptor.spread[0]);
    send(&nodes[0], &orders, vec![message(1)]).await;
    let on = |group| -> BTreeSet<u64> {
        let replicas = nodes[0].catalogue().replicas(group).expect("placed");
        replicas.members.values().map(|it| it.node).collect()
    };
    let lost = on(home);
    assert!(
        !on(GroupKey::Metadata).is_subset(&lost),
        "a replica of the metadata is left"
    );
    let (gone, left): (Vec<_>, Vec<_>) = nodes.into_iter().partition(|it| lost.contains(&it.id()));
    lose_all(&wires, gone).await;
    let lost: Vec<u64> = lost.into_iter().collect();
    let refused = left[0].recover(&order(&lost)).await;
    let is_named = matches!(&refused, Err(RecoveryError::NothingLeft(group)) if *group == home);
    assert!(is_named, "{refused:?}");
    let order = RecoveryOrder {
        start_empty: true,
        ..order(&lost)
    };
    let recovered = left[0].recover(&order).await.expect("recovered");
    let emptied: Vec<_> = recovered.iter().filter(|it| it.from.is_none()).collect();
    assert_eq!(
        emptied.iter().map(|it| it.group).collect::<Vec<_>>(),
        [home]
    );
    send(&left[1], &orders, vec![message(2)]).await;
    let received = left[2].received(&orders, up_to(10)).await;
    assert_eq!(bodies(&received), [2]);
    wait_until_replicated(&left[0]).await;
    let replicas = left[0].catalogue().groups().into_values();
    let roles: BTreeSet<bool> = replicas
        .flat_map(|it| it.members.into_values())
        .map(|it| it.role == Role::Voter)
        .collect();
    assert_eq!(roles, BTreeSet::from([true]));
}

const PARTITIONS: [GroupKey; 2] = [
    GroupKey::Partition(PartitionId(0)),
    GroupKey::Partition(PartitionId(1)),
];

async fn mark_damaged(node: &Node, group: GroupKey, replica: ReplicaId) {
    let reply = node.control().execute(ReplicaDamaged { group, replica });
    reply.await.expect("answered").expect("marked");
}

/// Marks all replicas of all partitions as damaged, and loses the nodes 2 and 3.
async fn leave_damaged_replicas(wires: &Wires, mut nodes: Vec<Arc<Node>>) -> Arc<Node> {
    tokio::time::sleep(Duration::from_secs(2)).await;
    let left = nodes.remove(0);
    for group in PARTITIONS {
        let replicas = left.catalogue().replicas(group).expect("placed");
        for replica in replicas.members.into_keys() {
            mark_damaged(&left, group, replica).await;
        }
    }
    lose_all(wires, nodes).await;
    left
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_survivor_that_the_metadata_has_given_up_is_replicated_again() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let queues = two_queues(&nodes[0]).await;
    for group in PARTITIONS {
        mark_damaged(&nodes[0], group, ReplicaId(1)).await;
    }
    wait_until_replicated(&nodes[0]).await;
    let left = leave_damaged_replicas(&wires, nodes).await;

    left.recover(&order(&[2, 3])).await.expect("recovered");

    let new = join(&wires, 4, &Arc::new(SimDisk::new(4))).await;
    wait_until_on(&left, [1, 4]).await;
    for queue in queues {
        assert_eq!(drain(&new, &queue).await, [1]);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_survivor_from_the_bootstrap_that_the_metadata_has_given_up_is_replicated_again() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let queues = two_queues(&nodes[0]).await;
    let left = leave_damaged_replicas(&wires, nodes).await;

    left.recover(&order(&[2, 3])).await.expect("recovered");

    let new = join(&wires, 4, &Arc::new(SimDisk::new(4))).await;
    wait_until_on(&left, [1, 4]).await;
    for queue in queues {
        assert_eq!(drain(&new, &queue).await, [1]);
    }
}

/// The first replicas have the ids of their nodes. Below format level 28, the metadata never adds such an id.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn every_partition_that_cannot_be_replicated_is_named_and_serves_until_a_finalization() {
    let wires = Wires::default();
    let at_level_27 = |mut builder: NodeBuilder| {
        builder.settings.bootstrap_level = FormatLevel(27);
        builder
    };
    let nodes = start_founders(&wires, &disks(), at_level_27).await;
    until("ready", || nodes.iter().all(|node| node.is_ready())).await;
    let queues = two_queues(&nodes[0]).await;
    let left = leave_damaged_replicas(&wires, nodes).await;

    for _ in 0..2 {
        let error = left.recover(&order(&[2, 3])).await.expect_err("fails");
        let error = error.to_string();
        for part in ["partition 0", "partition 1", "cannot be replicated"] {
            assert!(error.contains(part), "{error}");
        }
    }
    assert_eq!(drain(&left, &queues[0]).await, [1]);

    let finalized = left.finalize(false).await.expect("has a leader");
    assert_eq!(finalized.blockers, []);
    left.recover(&order(&[2, 3])).await.expect("recovered");
    let new = join(&wires, 4, &Arc::new(SimDisk::new(4))).await;
    wait_until_on(&left, [1, 4]).await;
    assert_eq!(drain(&new, &queues[1]).await, [1]);
}

/// Nodes 1 and 2 are stale and wait for node 3. The recovery begins as node 3 returns.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_loses_no_write_of_a_group_that_resumes_by_itself_meanwhile() {
    const SETTLED: Duration = Duration::from_secs(20);
    for delay_ms in [0, 100, 200, 300, 500] {
        let wires = Wires::default();
        let disks = disks();
        let mut nodes = cluster(&wires, &disks).await;
        let orders = queue(&nodes[0], "orders", false).await;
        tokio::time::sleep(SETTLED).await;
        let images = [0, 1].map(|position| Arc::new(disks[position].image()));
        send(&nodes[0], &orders, vec![message(0)]).await;
        tokio::time::sleep(SETTLED).await;
        let third = nodes.remove(2);
        lose_all(&wires, nodes).await;
        // Node 3 tells each of the two that it is stale.
        let first = join(&wires, 1, &images[0]).await;
        tokio::time::sleep(SETTLED).await;
        lose(&wires, first).await;
        let second = join(&wires, 2, &images[1]).await;
        tokio::time::sleep(SETTLED).await;
        lose_all(&wires, [second, third]).await;
        let first = join(&wires, 1, &Arc::new(images[0].image())).await;
        let second = join(&wires, 2, &Arc::new(images[1].image())).await;
        tokio::time::sleep(SETTLED).await;
        let third = join(&wires, 3, &Arc::new(disks[2].image())).await;

        let recovery = async {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            third.recover(&order(&[])).await.expect("recovered");
        };
        let mut acknowledged = BTreeSet::from([0]);
        let sends = async {
            for number in 1..=250 {
                let sent = try_send(&first, &orders, vec![message(number)]).await;
                acknowledged.extend(sent.map(|_| number));
                tokio::time::sleep(Duration::from_millis(40)).await;
            }
        };
        tokio::join!(recovery, sends);

        wait_until_on(&third, [1, 2, 3]).await;
        let received = BTreeSet::from_iter(drain(&third, &orders).await);
        let lost = &acknowledged - &received;
        assert!(lost.is_empty(), "after {delay_ms} ms: {lost:?} are lost");
        lose_all(&wires, [first, second, third]).await;
    }
}
