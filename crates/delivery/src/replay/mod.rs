//! Carries out the replays of the partitions that this node leads.
//!
//! All progress is in the partition's log, so a new leader goes on where the last one stopped.

mod items;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_cluster::{Node, RunningReplay};
use hikyaku_queue::ReplayOrder;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

use crate::topics::Topics;

/// The most messages in one step.
const PAGE_MAX: usize = 500;
/// The steps per second of a replay with a rate, unless that is very low or high.
const STEPS_PER_SECOND: u32 = 10;
/// The pause after a step that was not taken, and after a body that cannot be read.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const UNREADABLE_PAUSE: Duration = Duration::from_secs(5);
/// How often a rate is divided again among the partitions that still have messages.
const SHARE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs a task for each replay until it is dropped, which stops them.
pub(crate) async fn supervise(node: Arc<Node>, topics: Arc<Topics>) {
    let mut tasks = JoinSet::new();
    let mut running = BTreeMap::<RunningReplay, AbortHandle>::new();
    loop {
        let replays = node.wait_for_replays().await;
        while tasks.try_join_next().is_some() {}
        running.retain(|_, task| !task.is_finished());
        for replay in replays {
            let start = || tasks.spawn(run(Arc::clone(&node), Arc::clone(&topics), replay));
            running.entry(replay).or_insert_with(start);
        }
    }
}

/// Takes steps until the replay has ended, or another node leads its partition.
async fn run(node: Arc<Node>, topics: Arc<Topics>, replay: RunningReplay) {
    // The rate is unknown until the first page is read.
    let mut page_max = 1;
    let (mut partitions, mut shared_at) = (1, None::<Instant>);
    while let Some(page) = node.read_history(replay, page_max).await {
        let (order, started) = (page.order, Instant::now());
        if page.messages.is_empty() && !page.step.is_last {
            sleep(UNREADABLE_PAUSE).await;
            continue;
        }
        if order.rate.is_some() && shared_at.is_none_or(|at| at.elapsed() >= SHARE_INTERVAL) {
            shared_at = Some(started);
            partitions = running_partitions(&node, replay, &order)
                .await
                .unwrap_or(partitions);
        }
        let step = items::step(&node, &topics, replay, page).await;
        let copies = step.as_ref().map_or(0, |it| it.items.len() as u32);
        let is_taken = match step {
            Some(step) => node.step_replay(replay, step).await,
            None => false,
        };
        if !is_taken {
            sleep(RETRY_PAUSE).await;
            continue;
        }
        page_max = PAGE_MAX;
        if let Some(rate) = order.rate {
            page_max = ((rate / partitions / STEPS_PER_SECOND) as usize).clamp(1, PAGE_MAX);
            sleep_until(started + Duration::from_secs(1) * copies * partitions / rate.max(1)).await;
        }
    }
}

/// The partitions that share the rate: all of the queue's, if one does not respond in time.
async fn running_partitions(
    node: &Node,
    replay: RunningReplay,
    order: &ReplayOrder,
) -> Option<u32> {
    let source = node.catalogue().get(replay.source)?;
    let status = tokio::time::timeout(RETRY_PAUSE, node.replay_status(&source, order)).await;
    Some(match status {
        Ok(Ok(status)) => status.running_partitions.max(1),
        Ok(Err(_)) | Err(_) => source.descriptor.visited().count().max(1) as u32,
    })
}
