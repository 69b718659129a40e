//! The relay: the leader of a partition sends the items of its outboxes to their queues.
//!
//! Each outbox is a *lane* whose items arrive in order. A lane that stalls or panics delays no other.
//! What a destination has taken is a fact that no failover changes. It is kept in memory, and committed as one trim for
//! many batches at once. A new leader starts at the front, and the destination skips what it has.
//!
//! Each attempt at a batch takes a turn of the node's background work. A lane holds none between attempts.

mod admission;
mod lane;
mod metering;
pub mod shared;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hikyaku_cluster::extension::Request;
use hikyaku_queue::{Destination, Operation, PartitionId, QueueId, Reply};

use crate::Delivery;
use lane::Lane;

/// How long taken items wait for a trim, at most. The statistics of subscriptions lag as much.
const TRIM_INTERVAL: Duration = Duration::from_millis(200);

/// The most outboxes in one trim.
const TRIMMED_MAX: usize = 1_000;

/// Relays the outboxes of a partition whenever this node leads it. It has no timer while they are empty.
pub async fn relay(delivery: Arc<Delivery>, source: PartitionId) {
    let node = &*delivery.node;
    // What a failed predecessor had noted may be from an earlier term.
    delivery.relays.of(source).taken().clear();
    loop {
        node.wakeups().outboxes(source).notified().await;
        let Some(handle) = node.router().partition(source) else {
            continue;
        };
        let lane = Lane {
            delivery: &delivery,
            node,
            relays: &delivery.relays,
            source: &handle,
            batch_factor: 1,
            batches_max: 1,
            after: None,
        };
        let mut leadership = handle.watch_leadership();
        tokio::select! {
            biased;
            _ = leadership.wait_for(|it| !it.serving) => {}
            () = drain(lane) => {}
        }
        delivery.relays.of(source).taken().clear();
    }
}

/// Runs lanes until all outboxes are empty.
async fn drain(lane: Lane<'_>) {
    let state = lane.relays.of(lane.source.partition());
    let mut running = FuturesUnordered::new();
    let mut busy = BTreeSet::new();
    let mut trim = pin!(trim_later(lane));
    let mut ready = state.pending(lane.source);
    loop {
        for destination in ready.drain(..).filter(|it| busy.insert(*it)) {
            running.push(async move {
                let supervisor = lane.node.supervisor();
                supervisor
                    .restarting("outbox", &mut || Box::pin(lane.run(destination)))
                    .await;
                destination
            });
        }
        tokio::select! {
            biased;
            () = &mut trim => {
                if running.is_empty() && state.taken().is_empty() {
                    return;
                }
                trim.set(trim_later(lane));
            }
            () = lane.node.wakeups().outboxes(lane.source.partition()).notified() => ready = state.pending(lane.source),
            Some(destination) = running.next() => {
                busy.remove(&destination);
                ready.extend(has_more(lane, destination).then_some(destination));
            }
        }
    }
}

fn has_more(lane: Lane<'_>, destination: Destination) -> bool {
    let taken = lane
        .relays
        .of(lane.source.partition())
        .taken_by(destination);
    lane.source
        .with_outboxes(|it| it.items_after(destination, taken).next().is_some())
}

/// After a pause, commits a trim, which removes the taken items from their outboxes.
async fn trim_later(lane: Lane<'_>) {
    let source = lane.source.partition();
    let state = lane.relays.of(source);
    tokio::time::timeout(TRIM_INTERVAL, state.needs_trim.notified())
        .await
        .ok();
    let all: Vec<_> = state
        .taken()
        .iter()
        .map(|(to, number)| (*to, *number))
        .collect();
    for taken in all.chunks(TRIMMED_MAX) {
        let trim = Operation::Trim {
            taken: taken.to_vec(),
        };
        let request = Request::new(source, QueueId(0), trim);
        if !matches!(lane.node.router().call(&request).await, Ok(it) if it.reply == Reply::Recorded)
        {
            return;
        }
        let mut known = state.taken();
        for (destination, number) in taken {
            if known.get(destination) == Some(number) {
                known.remove(destination);
            }
        }
    }
}
