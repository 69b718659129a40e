//! The cluster serves clients while flushes are slow.

use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_test_node::Wires;
use tokio::time::{Instant, sleep};

use super::support::{Expect, cluster, delete_all, disks, message, queue, send, up_to};

#[tokio::test(crate = "seeded", start_paused = true)]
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
                delete_all(node, orders, &[received]).await;
            }
        });
    join_all(clients).await;
    let counts = nodes[0].counts(orders).await.expect("counted");
    assert_eq!((counts.visible, counts.in_flight), (0, 0));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_slower_follower_flushes_less_and_takes_over_when_the_faster_one_stalls() {
    let disks = disks();
    let nodes = cluster(&Wires::default(), &disks).await;
    sleep(Duration::from_secs(5)).await;
    let orders = &queue(&nodes[0], "orders", false).await;
    let leads = |node: &usize| nodes[*node].router().leads(orders.descriptor.spread[0]);
    let leader = (0..3).find(leads).expect("a leader");
    let (fast, slow) = (&disks[(leader + 1) % 3], &disks[(leader + 2) % 3]);
    fast.set_flush_time(Duration::from_millis(1));
    slow.set_flush_time(Duration::from_millis(2));
    let send_many = async || {
        let began = Instant::now();
        for number in 0..200 {
            send(&nodes[leader], orders, vec![message(number)]).await;
        }
        began.elapsed()
    };

    let before = (fast.mutations(), slow.mutations());
    let took = send_many().await;
    let (often, seldom) = (fast.mutations() - before.0, slow.mutations() - before.1);
    assert!(3 * seldom < often, "{seldom} writes against {often}");
    assert!(took < Duration::from_millis(220), "{took:?}");

    fast.set_flush_time(Duration::from_secs(2));
    let took = send_many().await;
    assert!(took < Duration::from_millis(440), "{took:?}");
}
