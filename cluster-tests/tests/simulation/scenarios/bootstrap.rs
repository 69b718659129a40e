//! Faults of a node that has not finished the bootstrap.

use std::time::Duration;

use rand::RngExt;

use super::driver::{Driver, EVENTUALLY};
use crate::bit_rot::newest_segment;
use crate::runner::Outcome;
use crate::site::Topology;

/// A node loses power as soon as its replicas are open, and returns with a corrupted log. The other two have to rebuild it.
pub fn a_log_is_corrupted(seed: u64) -> Outcome {
    let mut cluster = Driver::before_bootstrap(seed, Topology::THREE_REPLICAS);
    let victim = cluster.rng.random_range(1..=3);
    for _ in 0..EVENTUALLY.as_millis() {
        if cluster.machine(victim).node().is_some() {
            break;
        }
        cluster.run_for(Duration::from_millis(1));
    }
    cluster.kill(victim);
    let disk = cluster.machine(victim).disk();
    let membership = disk.content("cluster").expect("the node is a member");
    let membership = String::from_utf8_lossy(&membership);
    assert!(membership.contains("groups new"), "{membership}");
    disk.flip_bit(&newest_segment(&disk).expect("the log is open"), 0, 0);

    cluster.start(victim);
    let files = cluster.machine(victim).disk().files();
    let is_quarantined = files.iter().any(|path| path.starts_with("log.damaged"));
    assert!(is_quarantined, "{files:?}");
    cluster.begin_load();
    cluster.finish()
}
