//! Carries out the replays of the partitions that this node leads.
//!
//! All progress is in the partition's log, so a new leader goes on where the last one stopped.

mod items;
mod job;
mod parties;

use std::sync::Arc;

use crate::Delivery;
use job::ReplayJob;

/// Runs a job for each replay and partition, until it is dropped.
pub(crate) async fn supervise(delivery: Arc<Delivery>) {
    let mut jobs = delivery.node.jobs();
    loop {
        let replays = delivery.wait_for_replays().await.into_iter();
        jobs.start(replays.map(|replay| (replay, ReplayJob::new(&delivery, replay))));
    }
}
