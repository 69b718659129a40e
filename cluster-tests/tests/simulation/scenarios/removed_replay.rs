//! A subscription's replay that is removed while it withholds messages.

use std::time::Duration;

use serde_json::json;

use super::driver::Driver;
use super::histories::lead_all;
use crate::options::replays::{Archive, consume_with_optional, remove_replay};
use crate::runner::Outcome;
use crate::site::Topology;

/// The messages are numbered: archived up to the first, withheld up to the second, and published after the failover up to the third.
const ARCHIVED: usize = 16;
const WITHHELD: usize = 32;
const ALL: usize = 48;

const QUEUE: &str = "subscriber.fifo";

/// The leader of every partition loses power just after the removal. Its successors deliver the withheld messages.
pub fn leader_fails_after_removal(seed: u64) -> Outcome {
    let mut cluster = Driver::new(seed, Topology::THREE_REPLICAS);
    let (archive, url) = cluster.through_router(async move |mut client| {
        let archive = Archive::create(&mut client, "archive.fifo").await;
        archive
            .append(&mut client, 0..ARCHIVED, Duration::ZERO)
            .await;
        (archive, client.create_queue(QUEUE, json!({})).await)
    });
    let group = cluster.random_group();
    let (leader, _) = cluster.roles(group);
    lead_all(&mut cluster, leader);

    let archive = cluster.through_router(async move |mut client| {
        let subscription = archive.start_replay(&mut client, QUEUE).await;
        archive
            .append(&mut client, ARCHIVED..WITHHELD, Duration::ZERO)
            .await;
        remove_replay(&mut client, &subscription).await;
        archive
    });
    cluster.kill(leader);

    cluster.through_router(async move |mut client| {
        archive
            .append(&mut client, WITHHELD..ALL, Duration::ZERO)
            .await;
        consume_with_optional(
            &mut client,
            &url,
            &Vec::from_iter(0..ARCHIVED),
            &Vec::from_iter(ARCHIVED..ALL),
        )
        .await;
    });
    cluster.start(leader);
    cluster.finish()
}
