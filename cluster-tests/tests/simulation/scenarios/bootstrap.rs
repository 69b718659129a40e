//! Faults of a node that has not finished the bootstrap.

use std::time::Duration;

use hikyaku_metadata::FormatLevel;
use rand::RngExt;

use super::driver::{Driver, EVENTUALLY};
use crate::bit_rot::newest_segment;
use crate::runner::Outcome;
use crate::site::Topology;

/// Cuts the power of a node as soon as its replicas are open.
fn kill_once_open(cluster: &mut Driver, victim: u64) {
    for _ in 0..EVENTUALLY.as_millis() {
        if cluster.machine(victim).node().is_some() {
            break;
        }
        cluster.run_for(Duration::from_millis(1));
    }
    cluster.kill(victim);
}

/// A node loses power as soon as its replicas are open, and returns with a corrupted log. The other two have to rebuild it.
pub fn a_log_is_corrupted(seed: u64) -> Outcome {
    let mut cluster = Driver::before_bootstrap(seed, Topology::THREE_REPLICAS);
    let victim = cluster.rng.random_range(1..=3);
    kill_once_open(&mut cluster, victim);
    let disk = cluster.machine(victim).disk();
    let membership = disk.content("cluster").expect("the node is a member");
    let membership = String::from_utf8_lossy(&membership);
    assert!(membership.contains("groups new"), "{membership}");
    // In the header of the first batch.
    disk.flip_bit(&newest_segment(&disk).expect("the log is open"), 520, 0);

    cluster.start(victim);
    let files = cluster.machine(victim).disk().files();
    let is_salvaged = files.iter().any(|path| path == "lost-replicas");
    assert!(is_salvaged, "{files:?}");
    cluster.begin_load();
    cluster.finish()
}

/// A founder is down from the bootstrap on, and returns after more than a minute. Nobody has to finalize.
pub fn a_node_returns_late(seed: u64) -> Outcome {
    let mut cluster = Driver::before_bootstrap(seed, Topology::THREE_REPLICAS);
    kill_once_open(&mut cluster, 3);
    cluster.run_for(Duration::from_secs(90));
    let level = cluster.call(1, async |node, _| {
        node.read_barrier().await.ok()?;
        Some(node.catalogue().formats())
    });
    assert_eq!(level, FormatLevel::LATEST);
    cluster.start(3);
    cluster.begin_load();
    cluster.finish()
}
