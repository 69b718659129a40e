//! Every group, including the metadata, has grown from one voter to two when the new replicas are lost.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_storage::SimDisk;
use hikyaku_test_node::Wires;

use super::membership::{join, wait_until_on};
use super::recovery::order;
use super::support::{cluster, disks, lose, lose_all, message, queue, receive_all, send};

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
