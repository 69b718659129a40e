//! One node's settings for the whole cluster.

use std::sync::Arc;

use hikyaku_cluster::Node;
use hikyaku_storage::{CrashKind, SimDisk};
use hikyaku_test_node::NodeBuilder;

use super::support::{start, start_ready};

fn cooldown_ms(node: &Node) -> u64 {
    let settings = node.control().with_metadata(|metadata| metadata.settings());
    settings.expect("there is a replica here").cooldown_ms
}

/// Restarts a node on what its disk has kept.
async fn restarted(
    node: Arc<Node>,
    disk: &mut Arc<SimDisk>,
    cooldown_ms: Option<u64>,
) -> Arc<Node> {
    node.stop().await;
    *disk = Arc::new(disk.crash(CrashKind::ProcessDeath));
    let mut builder = NodeBuilder::standalone(disk);
    builder.settings.cooldown_ms = cooldown_ms;
    start_ready(builder).await
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_last_node_that_sets_the_cooldown_decides() {
    let mut disk = Arc::new(SimDisk::new(5));
    let node = start(&disk).await;
    assert_eq!(cooldown_ms(&node), 60_000);
    let node = restarted(node, &mut disk, Some(0)).await;
    assert_eq!(
        cooldown_ms(&node),
        0,
        "a node is ready when the cluster was told"
    );
    let node = restarted(node, &mut disk, None).await;
    assert_eq!(
        cooldown_ms(&node),
        0,
        "a node that says nothing changes nothing"
    );
    let node = restarted(node, &mut disk, Some(30_000)).await;
    assert_eq!(cooldown_ms(&node), 30_000);
    node.stop().await;
}
