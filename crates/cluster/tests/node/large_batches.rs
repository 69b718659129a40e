//! Large batches between nodes.

use super::formats::cluster_and_outsider;
use super::support::{Expect, bodies, delete_all, large_batches, message, queue_with, send, up_to};

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_large_batch_is_forwarded_to_its_leader() {
    let (nodes, _) = cluster_and_outsider().await;
    let orders = queue_with(&nodes[0], "orders", false, large_batches(200)).await;
    for node in &nodes {
        send(node, &orders, (0..200).map(message).collect()).await;
        let received = node.received(&orders, up_to(200)).await;
        assert_eq!(bodies(&received), Vec::from_iter(0..200_u8));
        delete_all(node, &orders, &received).await;
    }
}
