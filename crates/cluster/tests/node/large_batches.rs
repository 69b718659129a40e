//! Large batches between nodes.

use hikyaku_metadata::Attributes;
use hikyaku_queue::QueueOptions;

use super::formats::cluster_and_outsider;
use super::support::{Expect, bodies, delete_all, message, queue_with, send, up_to};

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_large_batch_is_forwarded_to_its_leader() {
    let (nodes, _) = cluster_and_outsider().await;
    let mut attributes = Attributes::default();
    attributes
        .tagged
        .set(QueueOptions::MAXIMUM_BATCH_SIZE, Some("200".into()));
    let orders = queue_with(&nodes[0], "orders", false, attributes).await;
    for node in &nodes {
        send(node, &orders, (0..200).map(message).collect()).await;
        let received = node.received(&orders, up_to(200)).await;
        assert_eq!(bodies(&received), Vec::from_iter(0..200_u8));
        delete_all(node, &orders, &received).await;
    }
}
