//! Sends the heartbeats of all groups that this node leads at one moment, so that those for one peer travel
//! in one message. With them it checks the space on the nodes' disks, and once a
//! second the wall clocks.
//!
//! A node whose wall clock is far from the voters' median does not campaign: log time is steered by
//! wall clocks, and a leader should not be the one that is wrong. It still asks now and then whether a group
//! has a leader: the others may lack entries that only it has, or be as far off, and a leader with a wrong
//! clock is better than none.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use hikyaku_storage::DiskSpace;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::FLUSH_TIMEOUT;
use crate::group::directory::Directory;
use crate::tick::until_tick;
use crate::transport::peers::Peers;
use crate::transport::sessions::Sessions;

/// A node whose clock is further from the median does not campaign, milliseconds.
const SKEW_TO_CAMPAIGN_MAX_MS: u64 = 5_000;

/// From this skew on a warning is logged, milliseconds.
const SKEW_ALARM_MS: u64 = 500;

/// How often such a node asks all the same: long enough for any other to be elected before.
const LAST_RESORT: Duration = Duration::from_secs(10);

/// How often the clocks are compared.
const CLOCKS_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is aborted. Keeps `clock_is_far_off` up to date.
pub async fn run(
    directory: Directory,
    sessions: Sessions,
    space: watch::Receiver<DiskSpace>,
    heartbeat: Duration,
    clock_is_far_off: Arc<AtomicBool>,
) {
    let mut clock = ClockCheck::default();
    let mut refusing = 0;
    let mut look_at = Instant::now();
    let mut last_resort_at = look_at + LAST_RESORT;
    loop {
        beat(&directory);
        let own = *space.borrow();
        refusing = judge_space(&directory, sessions.peers(), own, refusing);
        if Instant::now() >= look_at {
            look_at = Instant::now() + CLOCKS_INTERVAL;
            sessions.keep_open();
            clock.revise(sessions.clocks().skew_ms());
            clock_is_far_off.store(clock.far_off, Ordering::Relaxed);
            if Instant::now() >= last_resort_at {
                last_resort_at = Instant::now() + LAST_RESORT;
                if clock.far_off {
                    ask_for_leadership(&directory);
                }
            }
        }
        tokio::time::sleep(until_tick(heartbeat)).await;
    }
}

fn beat(directory: &Directory) {
    for core in directory.all() {
        // A deposed leader's core waits for the flush of its vote, and heartbeats would pile up in its queue.
        let is_stuck = core.log.watchdog().is_hung() && core.is_cut_off(FLUSH_TIMEOUT);
        if core.leads() && core.has_others() && !is_stuck {
            // A core whose queue is full is skipped: it is busy, and the others must not wait for it.
            drop(core.raft().trigger().heartbeat().now_or_never());
        }
    }
}

/// Finds out whose disks the groups that are led here may fill. Returns how many of them refuse new messages,
/// and logs when that begins and ends.
fn judge_space(directory: &Directory, peers: &Peers, own: DiskSpace, before: usize) -> usize {
    let short = peers.short_of_space();
    let is_short = own.refuses_sends() || !short.is_empty() || !peers.memory_pressure().is_empty();
    let mut refusing = 0;
    for core in directory.all() {
        if is_short || core.space.is_limited() {
            core.judge_space(peers, own.level);
        }
        refusing += usize::from(core.space.refuses_messages());
    }
    if before == 0 && refusing > 0 {
        tracing::warn!(
            groups = refusing,
            others = format_args!("{short:016x?}"),
            "rejecting sends: no majority of replicas has disk space"
        );
    } else if before > 0 && refusing == 0 {
        tracing::info!("accepting sends again: a majority of replicas has disk space");
    }
    refusing
}

/// Asks to lead the groups that are without a leader. Members that hear from one refuse, and nothing
/// changes.
fn ask_for_leadership(directory: &Directory) {
    for core in directory.all() {
        let raft = core.raft();
        let state = raft.server_metrics().borrow_watched().state;
        // A candidate's election may have failed, and its timer starts no other.
        let may_lead = matches!(state, ServerState::Follower | ServerState::Candidate);
        let campaigns = core.participation.campaigns_with(core.log.state().last);
        if may_lead && campaigns && !core.log.watchdog().is_hung() {
            let before_voting = true;
            drop(raft.trigger().elect(before_voting).now_or_never());
        }
    }
}

/// How far off this node's wall clock was when it was last compared.
#[derive(Default)]
struct ClockCheck {
    alarmed: bool,
    far_off: bool,
}

impl ClockCheck {
    /// Takes in the newest skew, if there is one, and logs what changes.
    fn revise(&mut self, skew_ms: Option<i64>) {
        // Without enough clocks to compare, the last result stands.
        let Some(skew_ms) = skew_ms else { return };
        let alarmed = skew_ms.unsigned_abs() > SKEW_ALARM_MS;
        let far_off = skew_ms.unsigned_abs() > SKEW_TO_CAMPAIGN_MAX_MS;
        if far_off != self.far_off {
            if far_off {
                tracing::error!(
                    skew_ms,
                    "excessive clock skew: this node becomes leader only if no other node can"
                );
            } else {
                tracing::info!(skew_ms, "this node is eligible for leadership again");
            }
        } else if alarmed != self.alarmed {
            if alarmed {
                tracing::warn!(
                    skew_ms,
                    "clock skew detected: the wall clock differs from the median of the voters"
                );
            } else {
                tracing::info!(skew_ms, "clock skew resolved");
            }
        }
        (self.alarmed, self.far_off) = (alarmed, far_off);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(skews: &[Option<i64>]) -> (bool, bool) {
        let mut clock = ClockCheck::default();
        for skew in skews {
            clock.revise(*skew);
        }
        (clock.alarmed, clock.far_off)
    }

    #[test]
    fn the_clock_raises_an_alarm_above_half_a_second_and_bars_leading_above_five() {
        assert_eq!(after(&[Some(500)]), (false, false));
        assert_eq!(after(&[Some(-501)]), (true, false));
        assert_eq!(after(&[Some(5_000)]), (true, false));
        assert_eq!(after(&[Some(-5_001)]), (true, true));
    }

    #[test]
    fn the_last_result_stands_until_clocks_can_be_compared() {
        assert_eq!(after(&[Some(9_000), None]), (true, true));
        assert_eq!(after(&[Some(9_000), None, Some(3)]), (false, false));
    }
}
