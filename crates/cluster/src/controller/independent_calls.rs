//! Runs the controller's calls to partitions independently of each other.
//!
//! No call waits for another, so a partition that is slow or has no leader delays only the work that needs it.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use hikyaku_raft::{Group, until_tick};
use tokio::time::timeout;

use crate::state_machines::MetadataMachine;

/// How often a call is repeated while the metadata does not change.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs the calls that are due, until it is dropped or the replica is closed.
///
/// `due` gets the keys of the running calls, and returns calls with other keys. After a call has ended, its key stays busy
/// for up to [`INTERVAL`], so that a call that achieves nothing is not repeated at once. A change of the metadata since
/// the start of the call ends that pause.
pub async fn run_independently<K: Copy + Ord, F: Future<Output = ()>>(
    group: &Group<MetadataMachine>,
    due: impl Fn(&BTreeSet<K>) -> Vec<(K, F)>,
) {
    let mut applied = group.watch_applied();
    let mut running = FuturesUnordered::new();
    let mut busy = BTreeSet::new();
    loop {
        applied.borrow_and_update();
        for (key, call) in due(&busy) {
            let mut applied = applied.clone();
            busy.insert(key);
            running.push(async move {
                call.await;
                timeout(until_tick(INTERVAL), applied.changed()).await.ok();
                key
            });
        }
        tokio::select! {
            biased;
            changed = applied.changed() => {
                if changed.is_err() {
                    return;
                }
            }
            Some(key) = running.next() => {
                busy.remove(&key);
            }
        }
        // `due` reads all pending work, so it runs once for all calls that have ended.
        while let Some(Some(key)) = running.next().now_or_never() {
            busy.remove(&key);
        }
    }
}
