//! A node that starts is ready only when the cluster can lose another one.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::Role;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, Wires, address};
use tokio::time::{Instant, sleep};

use super::membership::join;
use super::support::{cluster, disks, lose, message, queue, receive_all, send};

/// Longer than elections, moves and reports of progress.
const SETTLED: Duration = Duration::from_secs(20);

/// Waits until the node is ready, and returns the reasons that it gave meanwhile.
async fn reasons_until_ready(node: &Node) -> String {
    let deadline = Instant::now() + Duration::from_secs(200);
    let mut reasons = Vec::new();
    while let Some(reason) = node.unready_reason() {
        assert!(Instant::now() < deadline, "never ready: {reason}");
        reasons.push(reason);
        sleep(Duration::from_millis(20)).await;
    }
    reasons.dedup();
    reasons.join("\n")
}

/// Starts node 9 with an empty volume at the address of a lost node.
async fn replace(wires: &Wires, lost: u64) -> Arc<Node> {
    NodeBuilder::member(wires, 9, &Arc::new(SimDisk::new(9)))
        .announcing(&address(lost))
        .start()
        .await
}

async fn five_nodes(wires: &Wires) -> (Vec<Arc<Node>>, Vec<Arc<SimDisk>>) {
    let mut disks = disks();
    let mut nodes = cluster(wires, &disks).await;
    for id in 4..=5 {
        let disk = Arc::new(SimDisk::new(id));
        let node = join(wires, id, &disk).await;
        reasons_until_ready(&node).await;
        nodes.push(node);
        disks.push(disk);
    }
    sleep(SETTLED).await;
    (nodes, disks)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn another_node_may_fail_as_soon_as_a_replacement_is_ready() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    let orders = queue(&nodes[0], "orders", false).await;
    send(&nodes[0], &orders, vec![message(1)]).await;
    sleep(SETTLED).await;
    lose(&wires, nodes.remove(2)).await;
    let replacement = replace(&wires, 3).await;
    sleep(SETTLED).await;
    assert!(nodes.iter().all(|it| it.unready_reason().is_none()));

    let reasons = reasons_until_ready(&replacement).await;
    lose(&wires, nodes.remove(0)).await;
    send(&replacement, &orders, vec![message(2)]).await;
    assert_eq!(receive_all(&replacement, &orders, 2).await, [1, 2].into());
    assert!(reasons.contains("of node 0000000000000003"), "{reasons}");
    sleep(SETTLED).await;
    assert_eq!(replacement.unready_reason(), None);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replacement_among_five_waits_for_replicas_that_go_elsewhere() {
    let wires = Wires::default();
    let (mut nodes, _) = five_nodes(&wires).await;
    lose(&wires, nodes.remove(2)).await;
    let replacement = replace(&wires, 3).await;
    reasons_until_ready(&replacement).await;
    assert!(replacement.catalogue().replicas_on(3).is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stale_volume_is_ready_when_all_its_replicas_are_rebuilt() {
    let (wires, disks) = (Wires::default(), disks());
    let mut nodes = cluster(&wires, &disks).await;
    sleep(SETTLED).await;
    let image = disks[2].image();
    queue(&nodes[0], "orders", false).await;
    sleep(SETTLED).await;
    lose(&wires, nodes.remove(2)).await;
    let stale = join(&wires, 3, &Arc::new(image)).await;
    let reasons = reasons_until_ready(&stale).await;
    let replicas = stale.catalogue().replicas_on(3);
    let rebuilt = replicas.values();
    let rebuilt = rebuilt.filter(|(id, role)| id.0 != 3 && *role == Role::Voter);
    assert_eq!(rebuilt.count(), 3, "{replicas:?}\n{reasons}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_restarted_node_is_ready_when_it_has_the_entries_that_it_missed() {
    let (wires, disks) = (Wires::default(), disks());
    let mut nodes = cluster(&wires, &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    sleep(SETTLED).await;
    lose(&wires, nodes.remove(2)).await;
    for number in 0..250 {
        send(&nodes[0], &orders, vec![message(number)]).await;
    }
    let applied = |node: &Node| {
        let home = node.router().partition(orders.descriptor.spread[0]);
        home.expect("hosted").applied_index()
    };
    let missed = applied(&nodes[0]);
    let disk = disks[2].image();
    disk.set_flush_time(Duration::from_millis(500));
    let restarted = join(&wires, 3, &Arc::new(disk)).await;
    let reasons = reasons_until_ready(&restarted).await;
    assert!(applied(&restarted) >= missed, "{reasons}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_becomes_ready_although_one_of_its_partitions_has_lost_its_quorum() {
    let wires = Wires::default();
    let (nodes, disks) = five_nodes(&wires).await;
    let groups = nodes[0].catalogue().groups();
    let group = groups.values().find(|it| it.on(4).is_some());
    let members = group.expect("balanced").members.values();
    let mut members: Vec<u64> = members.map(|it| it.node).collect();
    members.sort_unstable();
    for node in nodes.iter().filter(|it| members.contains(&it.id())) {
        lose(&wires, Arc::clone(node)).await;
    }
    // The lowest id is a metadata voter, so the metadata has a quorum again.
    let disk = disks[members[0] as usize - 1].image();
    let restarted = join(&wires, members[0], &Arc::new(disk)).await;
    reasons_until_ready(&restarted).await;
    let status = restarted.cluster_status().await.expect("known");
    assert!(groups.keys().any(|it| status.leader(*it).is_none()));
}
