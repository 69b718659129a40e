//! The cluster serves clients while every flush takes two seconds.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;

use super::network::Wires;
use super::three_nodes::{cluster, disks};
use super::{Expect, message, queue, send, up_to};

#[tokio::test(start_paused = true)]
async fn queues_are_created_and_used_while_flushes_take_two_seconds() {
    let disks = disks();
    let nodes = cluster(&Wires::default(), &disks).await;
    sleep(Duration::from_secs(5)).await;
    for disk in &disks {
        disk.set_flush_time(Duration::from_secs(2));
    }
    let orders = &queue(&nodes[0], "orders", false).await;
    // Staggered, so that commands queue behind flushes in progress.
    let clients = nodes
        .iter()
        .cycle()
        .zip(0..60)
        .map(|(node, number)| async move {
            sleep(Duration::from_millis(170) * u32::from(number)).await;
            send(node, orders, vec![message(number)]).await;
            for received in node.received(orders, up_to(1)).await {
                assert_eq!(
                    node.delete(orders, &[&received.receipt_handle]).await,
                    [Ok(())]
                );
            }
        });
    join_all(clients).await;
    let counts = nodes[0].counts(orders).await.expect("counted");
    assert_eq!((counts.visible, counts.in_flight), (0, 0));
}
