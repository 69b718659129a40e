//! Repairs what is damaged on this node's disk, from other replicas.
//!
//! A message body has the same bytes on every replica and a name that says which: its entry and its
//! ordinal. So a body that is damaged here is fetched by name from another node, checked against
//! what is known of it here, and written again. Readers do that in the middle of their request; what
//! the scrub finds is repaired in the background, from the log's list of damage.
//!
//! A damaged checkpoint is replaced by a new one, of the machine in memory. A replica that lost more
//! than that stops at once: it neither votes nor leads any longer, and the metadata leader replaces it.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hikyaku_backoff::Backoff;
use hikyaku_proto::node as wire;
use hikyaku_storage::{BodyName, Log, ReadError};

use crate::blocking::on_disk;
use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::group::fetch::{ASKED_AT_ONCE, BodyFetcher, Found, log_id};
use crate::group::maintenance;

/// The pause before a repair that failed is tried again.
const AGAIN: Duration = Duration::from_secs(5);

/// The pause after each round of repairs. A body that is damaged on all replicas is found by each node that
/// is asked for it, which then asks the others. So the pause doubles while there are such bodies.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

impl GroupCore {
    /// Fetches and repairs bodies that a reader could not read here. A body counts as lost only while every such attempt
    /// shows that all members lack it.
    pub fn fetch_for_reader<'a>(
        &'a self,
        names: &'a [BodyName],
        may_be_transient: bool,
    ) -> BoxFuture<'a, Found> {
        // Boxed, because every read of a body would otherwise hold this rare future.
        Box::pin(async move {
            let (found, responders) = self.fetcher.fetch(self.id, names).await;
            self.fetcher.write(self.id, &self.log, found.clone()).await;
            let is_certain = !may_be_transient && others(self).is_subset(&responders.certain);
            // Only these names were in the request to every member.
            for &(entry, ordinal) in names.iter().take(ASKED_AT_ONCE) {
                let name = (entry.index, ordinal);
                if found.contains_key(&(entry, ordinal)) {
                    self.unreadable.forget(name);
                } else if is_certain {
                    self.unreadable.note_lost(name);
                } else {
                    self.unreadable.note_uncertain(name);
                }
            }
            found
        })
    }
}

/// Answers another node: the bodies that are whole here, up to `bytes_max`. One body always fits.
pub async fn answer(
    directory: &Directory,
    request: wire::BodiesRequest,
    bytes_max: usize,
) -> wire::BodiesResponse {
    let core = directory.group(request.group);
    // A failed replica may have the last intact copy.
    let source = core.map(|core| (core.log.clone(), core.work)).or_else(|| {
        let failed = directory.failures.closed(request.group)?;
        Some((failed.log.clone(), failed.fetcher.work))
    });
    let Some((log, work)) = source.filter(|(log, _)| !log.watchdog().is_hung()) else {
        return wire::BodiesResponse::default();
    };
    on_disk(work, move || {
        let mut answer = wire::BodiesResponse {
            hosted: true,
            reports_read_errors: true,
            ..wire::BodiesResponse::default()
        };
        let mut bytes = 0;
        for wanted in request.wanted.into_iter().take(ASKED_AT_ONCE) {
            let Some(entry) = wanted.entry else {
                continue;
            };
            let read = log.read_body(log_id(entry), wanted.ordinal);
            // The body itself was not read and may be intact, so the caller must not give the body up.
            answer.hosted &= !read.as_ref().is_err_and(ReadError::may_be_transient);
            let Ok(body) = read else {
                continue;
            };
            bytes += body.len();
            if bytes > bytes_max && !answer.bodies.is_empty() {
                answer.more = true;
                break;
            }
            answer.bodies.push(wire::SnapshotBody {
                entry: Some(entry),
                ordinal: wanted.ordinal,
                body,
            });
        }
        answer
    })
    .await
}

/// Repairs what the log lists as damaged, until it is aborted.
pub async fn run(directory: Directory, log: Log, fetcher: BodyFetcher) {
    // A lost replica stops at once, whatever is being repaired.
    tokio::join!(
        stop_lost(&directory, &log),
        repair_all(&directory, &log, &fetcher)
    );
}

/// Stops the replicas that are lost.
async fn stop_lost(directory: &Directory, log: &Log) {
    let mut changed = log.watch_damages();
    let mut stopped = BTreeSet::new();
    loop {
        changed.borrow_and_update();
        let lost = log.damages().lost;
        stopped.retain(|group| lost.contains_key(group));
        for group in lost.into_keys() {
            if stopped.insert(group) {
                stop(directory, group.0).await;
            }
        }
        // The sender is the log's, which is held here.
        changed.changed().await.ok();
    }
}

/// Repairs bodies and checkpoints.
async fn repair_all(directory: &Directory, log: &Log, fetcher: &BodyFetcher) {
    let mut changed = log.watch_damages();
    let mut lossy_rounds = 0;
    loop {
        changed.borrow_and_update();
        let damages = log.damages();
        let mut some_lost = false;
        for (group, names) in &damages.bodies {
            let names: Vec<BodyName> = names.iter().copied().collect();
            if let Some(core) = directory.group(group.0) {
                some_lost |= repair_group(fetcher, &core, &names).await;
            }
        }
        for group in &damages.checkpoints {
            if let Some(core) = directory.group(group.0) {
                // Also when the newest has everything that was applied: then it is written again.
                let is_replaced = || !log.damages().checkpoints.contains(group);
                maintenance::checkpoint_until(&core, is_replaced).await;
            }
        }
        lossy_rounds = if some_lost { lossy_rounds + 1 } else { 0 };
        tokio::time::sleep(BACKOFF.pause_after(1 + lossy_rounds)).await;
        let left = log.damages();
        let idle = left.bodies.is_empty() && left.checkpoints.is_empty();
        let news = async {
            // The sender is the log's, which is held here.
            changed.changed().await.ok();
        };
        if idle {
            news.await;
        } else {
            // The time is over, or there is more to repair: either way the loop goes on.
            tokio::time::timeout(AGAIN, news).await.ok();
        }
    }
}

/// A damaged replica must not vote or lead any more.
async fn stop(directory: &Directory, group: u64) {
    if let Some(core) = directory.group(group) {
        tracing::error!(group, "stopping a corrupted or stale replica");
        // A core that died has nothing left to stop.
        core.raft().shutdown().await.ok();
        core.leadership.send_modify(|now| {
            now.serving = false;
            now.leader_node = None;
        });
    }
}

/// Repairs bodies of one group; whether all members have answered that they do not have some of them.
async fn repair_group(fetcher: &BodyFetcher, core: &GroupCore, names: &[BodyName]) -> bool {
    let group = core.id;
    let mut some_lost = false;
    for names in names.chunks(ASKED_AT_ONCE) {
        let (held, names) = (core.log.clone(), names.to_vec());
        let local = on_disk(fetcher.work, move || {
            // What is still in memory need not be fetched.
            let read = names.iter().map(|name| held.read_body(name.0, name.1).ok());
            let read: Vec<Option<Bytes>> = read.collect();
            names.into_iter().zip(read).collect::<Vec<_>>()
        })
        .await;
        let (here, missing): (Vec<_>, Vec<_>) = local.into_iter().partition(|it| it.1.is_some());
        let mut found: Found = here
            .into_iter()
            .filter_map(|(name, body)| Some((name, body?)))
            .collect();
        let missing: Vec<BodyName> = missing.into_iter().map(|(name, _)| name).collect();
        let (fetched, answered) = fetcher.fetch(group, &missing).await;
        found.extend(fetched);
        let nowhere: Vec<BodyName> = missing
            .into_iter()
            .filter(|name| !found.contains_key(name))
            .collect();
        fetcher.write(group, &core.log, found).await;
        // Other nodes are asked too, but may never answer again.
        if !nowhere.is_empty() && others(core).is_subset(&answered.all) {
            some_lost = true;
            // Deleted meanwhile, most likely; the next read of one that is needed reports it again.
            tracing::warn!(
                group,
                bodies = nowhere.len(),
                "no node has an intact copy of these corrupted message bodies"
            );
            core.log.forget_damage(&nowhere);
            for (entry, ordinal) in nowhere {
                core.unreadable.note((entry.index, ordinal));
            }
        }
    }
    some_lost
}

/// The nodes of the other members of a group.
fn others(core: &GroupCore) -> BTreeSet<u64> {
    let members = core.view().nodes.into_iter();
    let others = members.filter(|(replica, _)| *replica != core.replica);
    others.map(|(_, node)| node).collect()
}
