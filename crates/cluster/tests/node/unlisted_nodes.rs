//! A recovery considers the nodes that joined after the only remaining metadata replica had stopped.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use hikyaku_cluster::{Node, RecoveryError, RecoveryOrder};
use hikyaku_metadata::{GroupKey, NodeState, QueueRecord, ReplicaId, StartMove};
use hikyaku_proto::founding;
use hikyaku_queue::PartitionId;
use hikyaku_raft::FoundingCalls;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, address};
use tokio::time::sleep;

use super::membership::{wait_until_on, wait_until_placed, wait_until_replicated};
use super::recovery::order;
use super::rollback::{Cluster, SETTLE};
use super::support::{Expect, bodies, hosted, message, queue, send, start_without_listener, up_to};

/// Joins late, and gets the replica that outlives the others.
const LATE_SURVIVOR: u64 = 8;

/// Joins late, and is lost.
const LATE_LOST: u64 = 9;

/// Lists a node's members for its peers, as the server does.
struct MemberList(Weak<Node>);

impl FoundingCalls for MemberList {
    fn look(&self) -> BoxFuture<'_, founding::Standing> {
        let node = self.0.upgrade().expect("the node runs");
        let cluster = node.catalogue().cluster().expect("bootstrapped");
        let members = cluster.nodes.iter().map(|record| founding::Member {
            node: record.node,
            address: record.address.clone(),
            ..founding::Member::default()
        });
        let stage = founding::standing::Stage::Member(founding::Cluster {
            id: cluster.cluster_id.to_be_bytes().to_vec().into(),
            ..founding::Cluster::default()
        });
        Box::pin(std::future::ready(founding::Standing {
            node: node.id(),
            stage: Some(stage),
            process: 0,
            members: members.collect(),
        }))
    }

    fn promise(&self, _: founding::PromiseRequest) -> BoxFuture<'_, founding::PromiseResponse> {
        Box::pin(std::future::ready(founding::PromiseResponse::default()))
    }
}

async fn start_with_member_list(cluster: &mut Cluster, id: u64, disk: SimDisk) {
    let disk = Arc::new(disk);
    let builder = NodeBuilder::member(&cluster.wires, id, &disk).announcing(&address(id));
    let (node, raft) = start_without_listener(builder, None).await;
    let members = Arc::new(MemberList(Arc::downgrade(&node)));
    raft.serve(address(id), members).await.expect("listens");
    cluster.nodes.insert(id, node);
    cluster.disks.insert(id, disk);
}

/// A cluster without quorums. The only remaining replica of `orders` is on a node that the remaining metadata lacks.
struct UnlistedNode {
    cluster: Cluster,
    /// Has one message.
    orders: Arc<QueueRecord>,
    metadata_node: u64,
    /// Has no replica left, and lists the late nodes.
    drained: u64,
    lost: BTreeSet<u64>,
}

impl UnlistedNode {
    async fn new() -> Self {
        let mut cluster = Cluster::of(7).await;
        let metadata = cluster.hosts(GroupKey::Metadata);
        let orders = queue(cluster.any(), "orders", false).await;
        let hosts = cluster.hosts(GroupKey::Partition(orders.descriptor.spread[0]));
        let metadata_node = *metadata
            .iter()
            .find(|node| !hosts.contains(node))
            .expect("found");
        let drained = *hosts
            .iter()
            .find(|node| !metadata.contains(node))
            .expect("found");
        sleep(SETTLE).await;
        let image = cluster.stop(metadata_node).await;
        let disk = cluster.stop(drained).await;
        start_with_member_list(&mut cluster, drained, disk).await;
        sleep(SETTLE).await;
        for node in 1..=7 {
            cluster.set_state(node, NodeState::Cordoned).await;
        }
        cluster.start(LATE_LOST, SimDisk::new(LATE_LOST)).await;
        sleep(SETTLE).await;
        cluster.set_state(LATE_LOST, NodeState::Cordoned).await;
        start_with_member_list(&mut cluster, LATE_SURVIVOR, SimDisk::new(LATE_SURVIVOR)).await;
        sleep(SETTLE).await;
        cluster.set_state(drained, NodeState::Draining).await;
        let is_drained = |groups: &[BTreeSet<u64>]| !groups.iter().any(|on| on.contains(&drained));
        wait_until_placed(cluster.any(), "drained", is_drained).await;
        assert!(!cluster.hosts(GroupKey::Metadata).contains(&LATE_SURVIVOR));
        send(cluster.any(), &orders, vec![message(1)]).await;
        sleep(SETTLE).await;

        let mut lost: BTreeSet<u64> = metadata
            .into_iter()
            .chain(hosts)
            .chain([LATE_LOST])
            .collect();
        lost.retain(|node| ![metadata_node, drained].contains(node));
        for node in &lost {
            cluster.stop(*node).await;
        }
        cluster.start(metadata_node, image).await;
        sleep(SETTLE).await;
        Self {
            cluster,
            orders,
            metadata_node,
            drained,
            lost,
        }
    }

    fn order(&self) -> RecoveryOrder {
        RecoveryOrder {
            lost: self.lost.clone(),
            start_empty: true,
            plan_only: false,
        }
    }

    async fn assert_recovery_keeps_the_message(&self, coordinator: u64) {
        let node = &self.cluster.nodes[&coordinator];
        node.recover(&self.order()).await.expect("recovered");
        assert_eq!(bodies(&node.received(&self.orders, up_to(10)).await), [1]);
        wait_until_replicated(node).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_recovers_from_a_node_that_the_coordinator_does_not_list() {
    let unlisted = UnlistedNode::new().await;
    unlisted
        .assert_recovery_keeps_the_message(unlisted.metadata_node)
        .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_lost_node_that_the_recovered_metadata_does_not_list_needs_no_decommissioning() {
    let unlisted = UnlistedNode::new().await;
    unlisted
        .assert_recovery_keeps_the_message(LATE_SURVIVOR)
        .await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_silent_node_that_only_another_node_lists_must_be_declared_lost() {
    let mut unlisted = UnlistedNode::new().await;
    unlisted.cluster.stop(LATE_SURVIVOR).await;
    unlisted.lost.remove(&LATE_LOST);
    let node = &unlisted.cluster.nodes[&unlisted.metadata_node];

    let error = node
        .recover(&unlisted.order())
        .await
        .expect_err("two nodes are silent");

    assert!(matches!(error, RecoveryError::SilentUnlisted(_)), "{error}");
    let advice = "--lost 0000000000000008 --lost 0000000000000009";
    assert!(error.to_string().contains(advice), "{error}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_that_the_coordinator_has_met_must_respond_although_no_other_node_lists_it() {
    let mut unlisted = UnlistedNode::new().await;
    let mut order = unlisted.order();
    let node = Arc::clone(&unlisted.cluster.nodes[&unlisted.metadata_node]);
    let dry_run = RecoveryOrder {
        plan_only: true,
        ..order.clone()
    };
    node.recover(&dry_run).await.expect("planned");
    unlisted.cluster.stop(LATE_SURVIVOR).await;
    // Without its member list from now on.
    unlisted.cluster.restart_with_raft(unlisted.drained).await;
    order.lost.remove(&LATE_LOST);

    let error = node.recover(&order).await.expect_err("a node is silent");

    assert!(matches!(error, RecoveryError::SilentUnlisted(_)), "{error}");
    assert!(
        error.to_string().contains("--lost 0000000000000008"),
        "{error}"
    );
}

/// Moves the replicas of a partition to late nodes while node 1 is down, and recovers the metadata from node 1. The
/// partition keeps its quorum on nodes 5 and 6, and has to end on these nodes and node 1.
async fn assert_partition_with_quorum_is_repaired(moves: &[(u64, u64)]) {
    let partition = PartitionId(0);
    let group = GroupKey::Partition(partition);
    let mut cluster = Cluster::of(3).await;
    let image = cluster.stop(1).await;
    sleep(SETTLE).await;
    for node in 1..=3 {
        cluster.set_state(node, NodeState::Cordoned).await;
    }
    for node in 4..=6 {
        cluster.start(node, SimDisk::new(node)).await;
    }
    sleep(SETTLE).await;
    for &(from, to) in moves {
        let version = cluster
            .any()
            .catalogue()
            .replicas(group)
            .expect("placed")
            .version;
        let start = StartMove {
            group,
            version,
            add: Some((ReplicaId(1_000 + to), to)),
            remove: Some(ReplicaId(from)),
        };
        let reply = cluster.any().control().execute(start).await;
        reply.expect("executed").expect("started");
        sleep(SETTLE).await;
    }
    for node in 2..=4 {
        cluster.stop(node).await;
    }
    cluster.start(1, image).await;
    sleep(SETTLE).await;

    let node = &cluster.nodes[&5];
    let recovered = node.recover(&order(&[2, 3, 4])).await.expect("recovered");

    assert!(recovered.iter().all(|recovered| recovered.group != group));
    wait_until_on(node, [1, 5, 6]).await;
    sleep(SETTLE).await;
    let voters = hosted(node, partition).group().voters();
    assert_eq!(
        BTreeSet::from_iter(voters.into_values()),
        BTreeSet::from([1, 5, 6])
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn voters_are_registered_although_an_earlier_voter_is_on_a_lost_node_that_the_metadata_lacks()
{
    assert_partition_with_quorum_is_repaired(&[(1, 4), (2, 5), (3, 6)]).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_listed_voter_that_its_partition_has_removed_is_replaced() {
    assert_partition_with_quorum_is_repaired(&[(1, 5), (2, 6)]).await;
}
