//! Checkpoints and purges, decided per node rather than per group.
//!
//! A group is checkpointed when a restart would replay much of it (`consensus::replay_cost`), or when the shared
//! log asks for it because the group pins old segments, or before its state can outgrow the free space.
//! It is purged up to its *oldest* kept checkpoint, from which it can still restart.
//!
//! Two checkpoints are kept (one while the disk is full), and the entries between them. A group that is idle
//! gets no newer one, which would replace the first. If it holds too much, its leader writes an empty entry, to
//! have something to write a checkpoint of.
//!
//! A disk may be full of what was deleted since the newest checkpoint, so each group gets a new one now and
//! then while it is. A replica that gets no entries because its disk is full learns of what was deleted from a
//! snapshot, which it gets when the entries that it lacks are purged. A group whose snapshot keeps failing gets
//! new checkpoints too, because a later snapshot may be small enough for its receiver.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use hikyaku_storage::Log;
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use crate::config::RaftConfig;
use crate::consensus::network::PAUSED_SNAPSHOT_INTERVAL;
use crate::consensus::replay_cost::{groups_grown_over, groups_over};
use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::snapshot::send::Sender;
use crate::tick::until_tick;

/// How long one checkpoint may take before the next group gets its turn.
const CHECKPOINT_LIMIT: Duration = Duration::from_secs(60);

/// How long openraft may take to begin a checkpoint before it is asked again.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// While the disk has room, a group's next checkpoint waits this many times as long as its last one took. A
/// slow follower can keep the log over its budget, and a large group would do little but encode.
const CHECKPOINT_PAUSE_FACTOR: u32 = 4;

/// The states may grow by at most this part of the free space between checkpoints. The reserve of the disk follows the
/// size of the last checkpoints, and has to hold the next one.
const GROWTH_DIVISOR: u64 = 4;

/// Runs until it is aborted.
pub async fn run(directory: Directory, log: Log, snapshots: Sender, settings: RaftConfig) {
    let mut relieve_at = Instant::now() + PAUSED_SNAPSHOT_INTERVAL;
    let mut paused_until = BTreeMap::new();
    let mut relieve_for_install_at = Instant::now();
    let space = log.watch_space();
    loop {
        tokio::time::sleep(until_tick(settings.maintenance_interval())).await;
        let wanted = log.wanted_checkpoints().borrow().clone();
        let relieves = Instant::now() >= relieve_at;
        if relieves {
            relieve_at = Instant::now() + PAUSED_SNAPSHOT_INTERVAL;
        }
        let groups = directory.all();
        // A snapshot that waits for space would be declined before the next regular turn.
        let relieves_for_install = Instant::now() >= relieve_for_install_at
            && !log.has_room()
            && groups.iter().any(|core| core.incoming.is_active());
        if relieves_for_install {
            relieve_for_install_at = Instant::now() + PAUSED_SNAPSHOT_INTERVAL;
        }
        let failures = snapshots.failures();
        log.set_has_followers(groups.is_empty() || groups.iter().any(|core| core.has_others()));
        paused_until.retain(|_, until| log.has_room() && Instant::now() < *until);
        let costs = groups
            .iter()
            .map(|core| (core.id, core.machine.replay_cost()));
        let slow_to_replay = groups_over(settings.replay_bytes_max, costs.clone());
        let space = *space.borrow();
        let is_measured = space.free_bytes > 0;
        // A log that is short of space already asks for checkpoints.
        let grown = if !is_measured || space.refuses_sends() {
            Vec::new()
        } else {
            groups_grown_over(space.free_bytes / GROWTH_DIVISOR, costs)
        };
        for core in groups {
            let pins_segments = wanted.iter().any(|group| group.0 == core.id);
            let is_short = core.space.has_paused() || !log.has_room();
            let purges = pins_segments || (relieves && is_short) || relieves_for_install;
            // A snapshot in transfer holds the log, so a checkpoint would pause the group and free nothing.
            let frees_log = purges && (is_short || !snapshots.is_sending(core.id));
            if purges && !frees_log {
                tracing::trace!(target: "rare_path", "purge_held_by_snapshot_transfer");
            }
            let is_failing = failures.iter().any(|failure| failure.group == core.id);
            let is_due = frees_log
                || (relieves && is_failing)
                || slow_to_replay.contains(&core.id)
                || entries_behind(&core) >= settings.checkpoint_every_entries;
            if grown.contains(&core.id) || (is_due && !paused_until.contains_key(&core.id)) {
                let began = Instant::now();
                checkpoint(&core).await;
                let pause = CHECKPOINT_LIMIT.min(began.elapsed() * CHECKPOINT_PAUSE_FACTOR);
                paused_until.insert(core.id, Instant::now() + pause);
            }
            if purges {
                purge(&core).await;
            }
            if pins_segments && holds_for_nothing(&core) {
                write_empty_entry(&core).await;
            }
            core.incoming.drop_abandoned(log.has_room());
        }
    }
}

/// Whether an idle group has entries that one more checkpoint would let go.
fn holds_for_nothing(core: &GroupCore) -> bool {
    let checkpoints = core.log.checkpoint_ids();
    let (Some(oldest), Some(newest)) = (checkpoints.first(), checkpoints.last()) else {
        return false;
    };
    // Between the two there is more than the last empty entry.
    entries_behind(core) == 0 && newest.index > oldest.index + 1
}

async fn write_empty_entry(core: &GroupCore) {
    let raft = core.raft();
    // Refused on followers, whose leader does the same. Without a quorum it takes effect later or never, and
    // is written again.
    tokio::time::timeout(ASK_AGAIN, raft.write_blank())
        .await
        .ok();
}

/// Entries applied since the newest checkpoint.
fn entries_behind(core: &GroupCore) -> u64 {
    let applied = core.machine.applied().borrow().index;
    let covered = core.log.checkpoint_ids().last().map_or(0, |id| id.index);
    applied.saturating_sub(covered)
}

/// Writes a checkpoint. Gives up if the checkpoint does not fit on the disk, because the checkpoint of another group may free space.
async fn checkpoint(core: &GroupCore) {
    let lacks_space = core.machine.lacks_space();
    lacks_space.store(false, Ordering::Relaxed);
    let has_failed = || lacks_space.load(Ordering::Relaxed);
    checkpoint_unless(core, has_failed).await;
    if has_failed() {
        // Each attempt takes all free space for a moment.
        tokio::time::sleep(ASK_AGAIN).await;
    }
}

/// Writes a checkpoint of what is applied now, unless the newest one covers it. Gives up once `gives_up`.
pub async fn checkpoint_unless(core: &GroupCore, gives_up: impl Fn() -> bool) {
    let applied = core.machine.applied().borrow().index;
    let newest = || core.log.checkpoint_ids().last().map_or(0, |id| id.index);
    checkpoint_until(core, || newest() >= applied || gives_up()).await;
}

/// Writes checkpoints of what is applied until `is_done`.
pub async fn checkpoint_until(core: &GroupCore, is_done: impl Fn() -> bool) {
    let raft = core.raft();
    let applied = core.machine.applied().borrow().index;
    let mut metrics = raft.metrics();
    let built = async {
        // Through openraft, which must know the snapshot to send it and to purge up to it. It ignores the
        // request while it builds another one, so ask again.
        while !is_done() && raft.trigger().snapshot().await.is_ok() {
            let seen = async { while !is_done() && metrics.changed().await.is_ok() {} };
            // Either way the loop checks again.
            tokio::time::timeout(ASK_AGAIN, seen).await.ok();
        }
    };
    if applied > 0 && tokio::time::timeout(CHECKPOINT_LIMIT, built).await.is_err() {
        tracing::warn!(
            group = core.id,
            applied,
            "a checkpoint is taking unusually long"
        );
    }
}

/// Lets the log drop entries that every kept checkpoint covers.
async fn purge(core: &GroupCore) {
    let Some(oldest) = core.log.checkpoint_ids().first().copied() else {
        return;
    };
    let purged = core.log.state().last_purged.map_or(0, |id| id.index);
    if oldest.index > purged {
        if core.incoming.is_active() {
            tracing::trace!(target: "rare_path", "purge_during_snapshot_install");
        }
        // A core that stopped is opened again by `group::open`.
        core.raft().trigger().purge_log(oldest.index).await.ok();
    }
}
