//! Three nodes in one process: every node answers, and a leader may stop.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::Replicas;
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, Wires};
use hikyaku_test_support::wait::until;

use super::support::{
    Expect, bodies, cluster, disks, find_queue, hosted, leader_of, lose, lose_all, message, queue,
    receive_all, send, spawn_long_poll, stop_all, up_to, waiting,
};

async fn start(wires: &Wires, node: u64, disk: &Arc<SimDisk>) -> Arc<Node> {
    NodeBuilder::founder(wires, node, disk).start().await
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn any_node_sends_and_any_node_receives() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let orders = queue(&nodes[0], "orders", false).await;
    for (node, number) in nodes.iter().zip(1..) {
        let found = find_queue(node, "orders").await;
        assert_eq!(found.descriptor, orders.descriptor);
        send(node, &orders, vec![message(number)]).await;
    }
    for node in &nodes {
        let received = node.received(&orders, up_to(1)).await;
        assert_eq!(received.len(), 1);
        let deleted = node.delete(&orders, &[&received[0].receipt_handle]).await;
        assert_eq!(deleted, [Ok(())]);
    }
    stop_all(nodes).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_at_another_node_is_granted_by_the_leader() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let orders = queue(&nodes[0], "orders", false).await;
    let polls: Vec<_> = nodes
        .iter()
        .map(|node| spawn_long_poll(node, &orders))
        .collect();
    tokio::time::sleep(Duration::from_secs(2)).await;
    for number in 1..=3 {
        send(&nodes[1], &orders, vec![message(number)]).await;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let mut seen = Vec::new();
    for poll in polls {
        seen.extend(bodies(&poll.await.expect("no panic").expect("received")));
    }
    seen.sort_unstable();
    assert_eq!(seen, [1, 2, 3]);
    stop_all(nodes).await;
}

/// The other two nodes have all that node 3 had confirmed, and it gets that again. So one of them may fail
/// afterwards.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_node_on_an_old_image_gets_new_replicas_and_counts_again() {
    let wires = Wires::default();
    let disks = disks();
    let mut nodes = cluster(&wires, &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    send(&nodes[0], &orders, vec![message(0)]).await;
    let image = Arc::new(disks[2].image());
    for number in 1..=20 {
        send(&nodes[0], &orders, vec![message(number)]).await;
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    lose(&wires, nodes.remove(2)).await;
    let back = NodeBuilder::member(&wires, 3, &image).start().await;
    let first = &nodes[0];
    until("it has other replicas, and they vote", || {
        let groups = first.catalogue().groups();
        let votes = |it: &Replicas| it.members.len() == 3 && !it.is_moving();
        let is_new = |it: &Replicas| it.on(3).is_some_and(|(replica, _)| replica.0 != 3);
        groups.values().all(votes) && groups.values().any(is_new)
    })
    .await;
    lose(&wires, nodes.remove(0)).await;
    receive_all(&back, &orders, 21).await;
    nodes[0].stop().await;
    back.stop().await;
}

/// A leader of the metadata without a majority counts as none, so no node is ready until there is a majority
/// again.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_leader_without_a_majority_is_not_ready() {
    let wires = Wires::default();
    let disks = disks();
    let nodes = cluster(&wires, &disks).await;
    let leads = |node: &Arc<Node>| node.control().leads().is_some();
    let (leaders, others): (Vec<_>, Vec<_>) = nodes.into_iter().partition(leads);
    let [leader] = &leaders[..] else {
        panic!("one leads the metadata");
    };
    let mut gone = Vec::new();
    for other in others {
        lose(&wires, &other).await;
        gone.push(other.id());
    }
    until("it notices", || !leader.is_ready() && !leads(leader)).await;
    let place = usize::try_from(gone[0]).unwrap() - 1;
    let back = start(&wires, gone[0], &disks[place]).await;
    until("two are a majority", || {
        leader.is_ready() && back.is_ready()
    })
    .await;
    leader.stop().await;
    back.stop().await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_others_go_on_when_a_leader_goes() {
    let wires = Wires::default();
    let disks = disks();
    let nodes = cluster(&wires, &disks).await;
    let orders = queue(&nodes[0], "orders", false).await;
    send(&nodes[0], &orders, vec![message(1), message(2)]).await;
    let in_flight = nodes[0].received(&orders, up_to(1)).await;
    let home = orders.descriptor.spread[0];
    let leader = leader_of(&nodes[0], home);
    lose(&wires, &nodes[leader as usize - 1]).await;

    let survivor = nodes
        .iter()
        .find(|node| node.id() != leader)
        .expect("two are left");
    send(survivor, &orders, vec![message(3)]).await;
    let received = survivor.received(&orders, up_to(10)).await;
    assert_eq!(
        bodies(&received),
        [2, 3],
        "message 1 is in flight and stays hidden"
    );
    let deleted = survivor
        .delete(&orders, &[&in_flight[0].receipt_handle])
        .await;
    assert_eq!(deleted, [Ok(())]);

    let back = start(&wires, leader, &disks[usize::try_from(leader).unwrap() - 1]).await;
    let caught_up = hosted(survivor, home).applied_index();
    until("the restarted node has caught up", || {
        let partition = hosted(&back, home);
        partition.applied_index() >= caught_up
    })
    .await;
    let counts = back.counts(&orders).await.expect("counted");
    assert_eq!((counts.visible, counts.in_flight), (0, 2));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_last_node_does_not_wait_for_a_successor() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let leads = |node: &Arc<Node>| node.control().leads().is_some();
    let (leaders, others): (Vec<_>, Vec<_>) = nodes.into_iter().partition(leads);
    lose_all(&wires, others).await;
    until("it has no majority", || !leaders[0].is_ready()).await;
    let limit = Duration::from_secs(60);
    let transfer = tokio::time::timeout(limit / 6, leaders[0].transfer_leadership(limit));
    transfer.await.expect("it gives up without a majority");
    stop_all(leaders).await;
}

/// A client leaves while its receive is at a leader that is about to step down. Messages that are still
/// handed out return at once, uncounted. Tried at many moments of both events.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn messages_that_a_leader_hands_out_while_it_steps_down_return() {
    let wires = Wires::default();
    let nodes = cluster(&wires, &disks()).await;
    let orders = queue(&nodes[0], "orders", false).await;
    let home = orders.descriptor.spread[0];
    let leads = |node: &&Arc<Node>| node.router().partition(home).unwrap().leadership().serving;
    for (before, after) in (0..6).flat_map(|before| (0..30).map(move |after| (before, after * 4))) {
        until("there is a leader", || {
            nodes.iter().any(|node| leads(&node))
        })
        .await;
        let leader = nodes.iter().find(leads).expect("just seen");
        let other = nodes.iter().find(|node| !leads(node)).expect("two of them");
        send(other, &orders, vec![message(1)]).await;
        let receive = {
            let (leader, orders) = (Arc::clone(leader), Arc::clone(&orders));
            tokio::spawn(async move { leader.receive(&orders, up_to(1)).await })
        };
        pass(before).await;
        let leaves = {
            let leader = Arc::clone(leader);
            tokio::spawn(async move { leader.transfer_leadership(Duration::from_secs(1)).await })
        };
        pass(after).await;
        receive.abort();
        let received = match receive.await {
            Ok(received) => received.expect("received"),
            Err(_) => other.received(&orders, waiting(20)).await,
        };
        let counts: Vec<u32> = received.iter().map(|it| it.receive_count).collect();
        assert_eq!(
            counts,
            [1],
            "the client left {after} steps after the leader"
        );
        other.delete(&orders, &[&received[0].receipt_handle]).await;
        leaves.await.expect("no panic");
    }
}

/// Lets other tasks run, a few times.
async fn pass(times: u32) {
    for _ in 0..times {
        tokio::task::yield_now().await;
    }
}
