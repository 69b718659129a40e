//! Groups of two voters, of which one is lost or has failed.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{NodeState, SetNodeState, SetReplication};
use hikyaku_storage::SimDisk;
use hikyaku_test_node::{NodeBuilder, Wires};
use hikyaku_test_support::wait::{Wait, until};

use super::membership::{join, wait_until_on};
use super::recovery::{order, run_until_given_up};
use super::support::{
    cluster, disks, drain, leader_of, lose, lose_all, message, partition_of, queue, receive_all,
    send, start_with_raft, try_send,
};

/// Longer than elections and the checks of a restarted node.
const SETTLED: Duration = Duration::from_secs(20);

/// Every group, including the metadata, has grown from one voter to two when the new replicas are lost.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn lost_second_voters_are_replaced_without_an_operator() {
    let wires = Wires::default();
    let mut nodes = cluster(&wires, &disks()).await;
    let first = nodes.remove(0);
    lose_all(&wires, nodes).await;
    first.recover(&order(&[2, 3])).await.expect("recovered");
    let second = join(&wires, 4, &Arc::new(SimDisk::new(4))).await;
    wait_until_on(&first, [1, 4]).await;
    let orders = queue(&first, "orders", false).await;
    send(&first, &orders, vec![message(1)]).await;

    lose(&wires, second).await;
    let second = join(&wires, 4, &Arc::new(SimDisk::new(5))).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    wait_until_on(&first, [1, 4]).await;
    assert_eq!(second.partitions().len(), 2);
    send(&second, &orders, vec![message(2)]).await;
    assert_eq!(receive_all(&second, &orders, 2).await.len(), 2);
}

/// The failed replica has the longer log. Its peer continues alone as soon as the recovery has removed node 3.
#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_recovery_loses_no_write_of_a_group_that_shrinks_by_itself_meanwhile() {
    let wires = Wires::default();
    let disks = disks();
    let mut nodes = Vec::new();
    for (disk, node) in disks.iter().zip(1..) {
        nodes.push(start_with_raft(NodeBuilder::founder(&wires, node, disk), None).await);
    }
    let (third, _) = nodes.remove(2);
    until("the node is ready", || third.is_ready()).await;
    let orders = queue(&third, "orders", false).await;
    let reply = third.control().execute(SetReplication { replication: 2 });
    reply.await.expect("answered").expect("set");
    let state = NodeState::Draining;
    let reply = third.control().execute(SetNodeState { node: 3, state });
    reply.await.expect("answered").expect("set");
    wait_until_on(&third, [1, 2]).await;
    lose(&wires, third).await;
    tokio::time::sleep(SETTLED).await;

    let partition = partition_of(&orders);
    let leader = leader_of(&nodes[0].0, partition);
    nodes.sort_by_key(|(node, _)| node.id() == leader);
    let (failed, failed_raft) = nodes.remove(1);
    let (intact, _) = nodes.remove(0);
    let intact_id = intact.id();
    lose(&wires, intact).await;
    let unconfirmed = try_send(&failed, &orders, vec![message(0)]).await;
    assert!(unconfirmed.is_err(), "{unconfirmed:?}");
    failed_raft.give_up_left_out(u64::from(partition.0) + 1);
    let disk = Arc::new(disks[intact_id as usize - 1].image());
    let intact = join(&wires, intact_id, &disk).await;
    tokio::time::sleep(SETTLED).await;

    let order = order(&[3]);
    let mut recovery = pin!(failed.recover(&order));
    run_until_given_up(recovery.as_mut(), &failed, 3).await;
    let is_sent = async || Ok(try_send(&intact, &orders, vec![message(1)]).await.is_ok());
    let sent = Wait::for_secs(60).until("a send succeeds", is_sent).await;
    sent.expect("the group shrinks");
    let recovered = recovery.await;

    tokio::time::sleep(SETTLED).await;
    let received = drain(&failed, &orders).await;
    assert!(received.contains(&1), "{received:?} after {recovered:?}");
    // The shrink may supersede the recovery, which is no reason to give up the node.
    if let Err(error) = recovered {
        let error = error.to_string();
        assert!(error.ends_with("run the command again"), "{error}");
        failed.recover(&order).await.expect("recovered");
    }
    wait_until_on(&intact, [1, 2]).await;
    send(&intact, &orders, vec![message(2)]).await;
    assert_eq!(drain(&failed, &orders).await, [2]);
}
