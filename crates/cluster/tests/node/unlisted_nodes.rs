//! A recovery considers the nodes that joined after the only remaining metadata replica had stopped.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use hikyaku_cluster::{Node, RecoveryError, RecoveryOrder};
use hikyaku_metadata::{GroupKey, NodeState, QueueRecord};
use hikyaku_proto::founding;
use hikyaku_raft::FoundingCalls;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, address};
use tokio::time::sleep;

use super::membership::{wait_until_placed, wait_until_replicated};
use super::rollback::{Cluster, SETTLE};
use super::support::{Expect, bodies, message, queue, send, start_without_listener, up_to};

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
