//! A recovery finds the most complete replica of a partition, although the metadata does not list that replica.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::RecoveryOrder;
use hikyaku_metadata::{GroupKey, NodeState, QueueRecord, ReplicaDamaged, ReplicaId};
use hikyaku_raft::{RaftNode, Survivor};
use tokio::time::sleep;

use super::membership::{wait_until_placed, wait_until_replicated};
use super::recovery::{order, run_until_given_up, stall_after_giving_up};
use super::rollback::{Cluster, SETTLE};
use super::support::{Expect, bodies, message, queue, send, up_to};

/// The Raft group of a queue's first partition.
fn group_number(queue: &QueueRecord) -> u64 {
    u64::from(queue.descriptor.spread[0].0) + 1
}

fn local_replica(raft: &RaftNode, queue: &QueueRecord) -> Survivor {
    let mut survivors = raft.survivors().expect("opened").into_iter();
    let replica = survivors.find(|survivor| survivor.group == group_number(queue));
    replica.expect("hosted")
}

/// A cluster without quorums. The only remaining replica of `orders` is newer than the only remaining metadata.
struct UnlistedReplica {
    cluster: Cluster,
    /// Has one message.
    orders: Arc<QueueRecord>,
    metadata_node: u64,
    replica_node: u64,
    replica_raft: Arc<RaftNode>,
    lost: BTreeSet<u64>,
}

/// The role of the remaining replica when the other nodes are lost.
#[derive(Clone, Copy)]
enum Progress {
    Learner,
    Voter,
}

/// Waits until one of the nodes has a learner of a queue's partition with the entry `last`, and returns that node.
async fn first_learner(
    rafts: &BTreeMap<u64, Arc<RaftNode>>,
    queue: &QueueRecord,
    last: Option<(u64, u64)>,
) -> u64 {
    for _ in 0..60_000 {
        for (node, raft) in rafts {
            let mut replicas = raft.survivors().into_iter().flatten();
            if replicas.any(|replica| replica.group == group_number(queue) && replica.last >= last)
            {
                return *node;
            }
        }
        sleep(Duration::from_millis(1)).await;
    }
    panic!("no learner has caught up");
}

impl UnlistedReplica {
    async fn new(progress: Progress) -> Self {
        let mut cluster = Cluster::of(7).await;
        let metadata = cluster.hosts(GroupKey::Metadata);
        let orders = queue(cluster.any(), "orders", false).await;
        let group = GroupKey::Partition(orders.descriptor.spread[0]);
        let hosts = cluster.hosts(group);
        let metadata_node = *metadata
            .iter()
            .find(|node| !hosts.contains(node))
            .expect("found");
        let drained = *hosts
            .iter()
            .find(|node| !metadata.contains(node))
            .expect("found");
        let image = cluster.stop(metadata_node).await;
        sleep(Duration::from_secs(5)).await;
        for node in &metadata {
            cluster.set_state(*node, NodeState::Cordoned).await;
        }
        let mut candidates = BTreeMap::new();
        for node in (1..=7).filter(|node| !metadata.contains(node) && !hosts.contains(node)) {
            candidates.insert(node, cluster.restart_with_raft(node).await);
            sleep(SETTLE).await;
        }
        let drained_raft = cluster.restart_with_raft(drained).await;
        sleep(SETTLE).await;
        send(cluster.any(), &orders, vec![message(1)]).await;
        sleep(SETTLE).await;
        let last = local_replica(&drained_raft, &orders).last;
        cluster.set_state(drained, NodeState::Draining).await;
        let replica_node = first_learner(&candidates, &orders, last).await;
        let replica_raft = Arc::clone(&candidates[&replica_node]);

        let mut lost: BTreeSet<u64> = metadata.into_iter().chain(hosts).collect();
        lost.remove(&metadata_node);
        match progress {
            // The nodes must not promote the learner while they stop.
            Progress::Learner => lost.iter().for_each(|node| cluster.wires.unplug(*node)),
            Progress::Voter => {
                let is_drained =
                    |groups: &[BTreeSet<u64>]| !groups.iter().any(|on| on.contains(&drained));
                wait_until_placed(cluster.any(), "drained", is_drained).await;
                sleep(SETTLE).await;
                lost.remove(&drained);
            }
        }
        for node in &lost {
            cluster.stop(*node).await;
        }
        cluster.start(metadata_node, image).await;
        sleep(SETTLE).await;
        Self {
            cluster,
            orders,
            metadata_node,
            replica_node,
            replica_raft,
            lost,
        }
    }

    async fn fail_replica(&self) {
        self.replica_raft
            .give_up_left_out(group_number(&self.orders));
        sleep(SETTLE).await;
    }

    fn order(&self) -> RecoveryOrder {
        RecoveryOrder {
            lost: self.lost.clone(),
            start_empty: true,
            plan_only: false,
        }
    }

    async fn assert_recovery_keeps_the_message(&self, coordinator: u64) {
        let order = self.order();
        let node = &self.cluster.nodes[&coordinator];
        let recovery = node.recover(&order);
        // The drained node has time to report that it lacks its replica.
        let recovered =
            stall_after_giving_up(recovery, node, *self.lost.first().expect("a node is lost"))
                .await;
        recovered.expect("recovered");
        assert_eq!(bodies(&node.received(&self.orders, up_to(10)).await), [1]);
        wait_until_replicated(node).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_recovers_from_a_replica_that_the_recovered_metadata_does_not_list() {
    let unlisted = UnlistedReplica::new(Progress::Voter).await;
    unlisted
        .assert_recovery_keeps_the_message(unlisted.metadata_node)
        .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_keeps_a_learner_that_the_recovered_metadata_does_not_list() {
    let unlisted = UnlistedReplica::new(Progress::Learner).await;
    let learner = local_replica(&unlisted.replica_raft, &unlisted.orders);
    assert!(
        !learner
            .voters
            .iter()
            .any(|set| set.contains(&learner.replica)),
        "{learner:?}"
    );
    unlisted
        .assert_recovery_keeps_the_message(unlisted.metadata_node)
        .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_considers_a_failed_replica_that_its_catalogue_does_not_list() {
    let unlisted = UnlistedReplica::new(Progress::Voter).await;
    unlisted.fail_replica().await;
    unlisted
        .assert_recovery_keeps_the_message(unlisted.metadata_node)
        .await;
}

/// The catalogue of the replica's own node lists the replica until the metadata is recovered.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_keeps_a_failed_replica_that_the_recovered_metadata_does_not_list() {
    let unlisted = UnlistedReplica::new(Progress::Voter).await;
    unlisted.fail_replica().await;
    unlisted
        .assert_recovery_keeps_the_message(unlisted.replica_node)
        .await;
}

/// A node with a release before 0.32.0 deletes the replica, and opens it empty under the same id.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_does_not_continue_from_a_replica_that_was_deleted_meanwhile() {
    let unlisted = UnlistedReplica::new(Progress::Voter).await;
    unlisted.fail_replica().await;
    let node = &unlisted.cluster.nodes[&unlisted.replica_node];
    let order = unlisted.order();
    let mut recovery = pin!(node.recover(&order));
    run_until_given_up(
        recovery.as_mut(),
        node,
        *unlisted.lost.first().expect("a node is lost"),
    )
    .await;

    let raft = &unlisted.replica_raft;
    let Survivor { group, replica, .. } = local_replica(raft, &unlisted.orders);
    raft.drop_group(group, replica).await.expect("deleted");
    sleep(SETTLE).await;

    let error = recovery.await.expect_err("the replica is empty");
    let error = error.to_string();
    assert!(error.contains("its replica was deleted"), "{error}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_starts_empty_in_a_term_above_that_of_a_replica_that_was_given_up() {
    let mut cluster = Cluster::of(3).await;
    let orders = queue(cluster.any(), "orders", false).await;
    // Each restart of a leader raises the term.
    for node in [1, 2, 3, 1, 2, 3] {
        cluster.restart_with_raft(node).await;
        sleep(SETTLE).await;
    }
    let raft = cluster.restart_with_raft(1).await;
    sleep(SETTLE).await;
    let given_up = local_replica(&raft, &orders);
    let damaged = ReplicaDamaged {
        group: GroupKey::Partition(orders.descriptor.spread[0]),
        replica: ReplicaId(given_up.replica),
    };
    raft.give_up_left_out(given_up.group);
    let reply = cluster.any().control().execute(damaged).await;
    reply.expect("executed").expect("accepted");
    cluster.any().control().barrier().await.expect("caught up");
    cluster.stop(2).await;
    cluster.stop(3).await;
    sleep(SETTLE).await;

    let order = RecoveryOrder {
        start_empty: true,
        ..order(&[2, 3])
    };
    cluster.any().recover(&order).await.expect("recovered");

    let recreated = local_replica(&raft, &orders);
    assert_ne!(recreated.replica, given_up.replica);
    assert!(recreated.last > given_up.last, "{recreated:?} {given_up:?}");
}
