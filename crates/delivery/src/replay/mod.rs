//! Carries out the replays of the partitions that this node leads.
//!
//! All progress is in the partition's log, so a new leader goes on where the last one stopped.

mod items;
mod parties;
mod runner;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::RunningReplay;
use hikyaku_cluster::Node;
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};

use crate::Delivery;
use parties::Parties;
use runner::Runner;

/// The most pages that the replays of one tenant in one partition have in memory.
const PAGES_AT_ONCE: usize = 2;

/// Runs a task for each replay until it is dropped, which stops them.
pub(crate) async fn supervise(node: Arc<Node>, delivery: Arc<Delivery>) {
    let mut tasks = JoinSet::new();
    let mut running = BTreeMap::<RunningReplay, AbortHandle>::new();
    let mut pages = BTreeMap::<_, Arc<Semaphore>>::new();
    loop {
        let mut replays = delivery.wait_for_replays().await;
        while tasks.try_join_next().is_some() {}
        running.retain(|_, task| !task.is_finished());
        pages.retain(|_, slots| Arc::strong_count(slots) > 1);
        replays.retain(|replay| !running.contains_key(replay));
        for replay in replays {
            let Some(parties) = Parties::of(&node, replay) else {
                continue;
            };
            let slots = pages.entry((parties.requester, replay.partition));
            let slots = slots.or_insert_with(|| Arc::new(Semaphore::new(PAGES_AT_ONCE)));
            let runner = Runner {
                node: Arc::clone(&node),
                delivery: Arc::clone(&delivery),
                replay,
                pages: Arc::clone(slots),
            };
            running.insert(replay, tasks.spawn(runner.run()));
        }
    }
}
