//! The election timers of a node's replicas.
//!
//! openraft derives its timer and the leader's lease from one fixed setting, and a leader whose round trips exceed that
//! lease accepts no writes. So openraft gets a long lease and no timer. The timers here grow with the observed latency, and
//! run only for replicas that have missed a heartbeat, which keeps an idle node cheap.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use tokio::time::{Instant, sleep, sleep_until};

use crate::config::RaftConfig;
use crate::consensus::types::Vote;
use crate::group::GroupCore;
use crate::group::directory::Directory;
use crate::tick::until_tick;
use crate::transport::sessions::Sessions;

/// The resolution of [`countdown`].
const STEP: Duration = Duration::from_millis(50);

/// What starts the elections of one node.
pub struct Elections {
    pub directory: Directory,
    pub sessions: Sessions,
    pub settings: RaftConfig,
    /// Set while this node must not campaign because of its clock.
    pub clock_is_far_off: Arc<AtomicBool>,
    /// The number of timeouts drawn so far.
    pub draws: AtomicU64,
}

impl Elections {
    /// Runs until it is aborted.
    pub async fn run_timers(self: Arc<Self>) {
        let mut running = BTreeSet::new();
        let mut timers = FuturesUnordered::new();
        let mut next_check = Instant::now();
        loop {
            tokio::select! {
                Some(group) = timers.next() => { running.remove(&group); }
                () = sleep_until(next_check) => {
                    next_check = Instant::now() + until_tick(self.settings.heartbeat());
                    let allowance_ms = self.allowance().as_millis() as u64;
                    for core in self.directory.all() {
                        core.allowance_ms.store(allowance_ms, Ordering::Relaxed);
                        let group = core.id;
                        let is_led = core.leader_contact.is_within(self.overdue_after()) || core.leads();
                        if !is_led && !core.is_suspended_by_disk() && running.insert(group) {
                            timers.push(self.run_timer(core).map(move |_| group));
                        }
                    }
                }
            }
        }
    }

    /// A heartbeat waits for the response to the previous one, so a leader's knowledge can be two round trips old.
    fn allowance(&self) -> Duration {
        2 * self.sessions.peers().highest_latency().estimate()
    }

    /// The silence after which a heartbeat counts as missed.
    pub fn overdue_after(&self) -> Duration {
        self.settings.heartbeat() * 5 / 4
    }

    /// How much of the silence since `contact` a new countdown may deduct. Checks are a heartbeat apart, so any more means
    /// that this process was stalled.
    pub fn observed_silence(&self, contact: Instant) -> Duration {
        let limit = self.overdue_after() + self.settings.heartbeat();
        contact.elapsed().min(limit)
    }

    /// Whether the replica may become the leader.
    pub fn is_eligible(&self, core: &GroupCore) -> bool {
        core.participation.campaigns_with(core.log.state().last)
            && !core.is_suspended_by_disk()
            && !self.clock_is_far_off.load(Ordering::Relaxed)
    }

    /// Requests pre-votes after each timeout, until the replica's vote or its contact with a leader changes.
    async fn run_timer(&self, core: Arc<GroupCore>) -> Option<()> {
        let (vote, contact) = (vote_of(&core), core.leader_contact.last());
        let allowance = || {
            let is_unchanged = Arc::ptr_eq(&self.directory.group(core.id)?, &core)
                && (vote_of(&core), core.leader_contact.last()) == (vote, contact)
                && !core.leads()
                && !core.is_suspended_by_disk();
            is_unchanged.then(|| self.allowance())
        };
        let shortest = Duration::from_millis(self.settings.election_min_ms);
        let longest = Duration::from_millis(self.settings.election_max_ms);
        if let Some(contact) = contact.filter(|_| vote.committed) {
            let lease = longest.saturating_sub(self.observed_silence(contact));
            countdown(|| Some(lease + allowance()?)).await?;
        }
        end_lease(&core, vote).await?;
        loop {
            let share = self.draw_share();
            let timeout =
                |extra: Duration| shortest + extra + (longest - shortest + extra).mul_f64(share);
            countdown(|| allowance().map(timeout)).await?;
            end_lease(&core, vote).await?;
            if core.log.watchdog().is_hung() {
                // A voter that can read gets the first chance.
                countdown(|| Some(longest + allowance()?)).await?;
                end_lease(&core, vote).await?;
            }
            if core.participation.campaigns()
                && !core.participation.votes_for(core.log.state().last)
            {
                tracing::info!(
                    group = core.id,
                    "delaying the election for up to 15 s: another voter has reported a longer log"
                );
            }
            while !self.is_eligible(&core) {
                countdown(|| allowance().and(Some(STEP))).await?;
                end_lease(&core, vote).await?;
            }
            if !core.election_hold.is_active() {
                let pre_vote = true;
                core.raft().trigger().elect(pre_vote).await.ok()?;
            }
        }
    }

    /// A number between 0 and 1 that differs between nodes and calls, and repeats in a simulation.
    fn draw_share(&self) -> f64 {
        let node = self.sessions.peers().identity().node();
        let draw = self.draws.fetch_add(1, Ordering::Relaxed);
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((node, draw));
        f64::from(hash as u32) / f64::from(u32::MAX)
    }
}

/// Waits for a timeout that may change meanwhile, or be cancelled with `None`. Time in which this process is stalled
/// hardly counts, since it cannot read what its peers send then.
pub async fn countdown(timeout: impl Fn() -> Option<Duration>) -> Option<()> {
    let mut waited = Duration::ZERO;
    loop {
        let step = timeout()?.saturating_sub(waited).min(STEP);
        if step.is_zero() {
            return Some(());
        }
        sleep(step).await;
        waited += step;
    }
}

/// Lets a follower of `leader` request and grant votes. Returns `None` if its core has stopped.
pub async fn end_lease(core: &GroupCore, leader: Vote) -> Option<()> {
    if leader.committed {
        // A transfer to any other replica only ends the lease, also the one that openraft renews at a start.
        let transfer = TransferLeaderRequest::new(leader, !core.replica, None);
        let handled = core.raft().handle_transfer_leader(transfer).await;
        handled.ok()?.ok()?;
    }
    Some(())
}

/// The current vote of a replica.
pub fn vote_of(core: &GroupCore) -> Vote {
    core.raft().server_metrics().borrow_watched().vote
}
