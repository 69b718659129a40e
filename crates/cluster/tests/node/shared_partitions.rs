//! Queues share few partitions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::Node;
use hikyaku_metadata::Feature;
use hikyaku_queue::PartitionId;
use hikyaku_test_support::wait::until;

use super::support::{cluster_with, message, queue, send, stop_all};

/// Three nodes with more partitions than they need.
async fn cluster() -> Vec<Arc<Node>> {
    let nodes = cluster_with(|settings| {
        settings.partitions = 8;
        settings.grow_spreads = false;
    })
    .await;
    for node in &nodes {
        let shares = || {
            node.catalogue()
                .formats()
                .supports(Feature::SharedPartitions)
        };
        until("partitions are shared", shares).await;
    }
    nodes
}

/// Creates queues and returns their partitions.
async fn homes(node: &Node, prefix: &str, count: usize) -> BTreeSet<PartitionId> {
    let mut homes = BTreeSet::new();
    for number in 0..count {
        let queue = queue(node, &format!("{prefix}-{number}"), false).await;
        homes.extend(&queue.descriptor.spread);
    }
    homes
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_queues_of_a_new_cluster_share_one_partition_per_node() {
    let nodes = cluster().await;
    let homes = homes(&nodes[1], "orders", 24).await;
    assert_eq!(homes.len(), 3);
    let leader = |home: &PartitionId| nodes[0].router().route(*home)?.leader().node;
    let are_elected = || homes.iter().all(|home| leader(home).is_some());
    until("the partitions have leaders", are_elected).await;
    let leaders: BTreeSet<u64> = homes.iter().filter_map(leader).collect();
    assert_eq!(leaders.len(), 3);
    stop_all(nodes).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_partition_gets_no_new_queues_while_it_is_busy() {
    let nodes = cluster().await;
    let busy = queue(&nodes[0], "busy", false).await;
    let home = busy.descriptor.spread[0];
    for _ in 0..40 {
        let second = tokio::time::sleep(Duration::from_secs(1));
        // The small log of these tests takes no larger entries.
        for _ in 0..44 {
            let batches = (0..5).map(|_| send(&nodes[0], &busy, (0..10).map(message).collect()));
            futures_util::future::join_all(batches).await;
        }
        second.await;
    }
    assert!(!homes(&nodes[1], "while-busy", 6).await.contains(&home));
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(homes(&nodes[1], "afterwards", 1).await.contains(&home));
    stop_all(nodes).await;
}
