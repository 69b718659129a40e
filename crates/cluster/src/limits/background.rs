//! Fair shares of the work that follows a response, such as the batches of the relay and the steps of replays.
//!
//! Such work loads every replica, so it is limited while another tenant is active anywhere in the cluster. It then runs
//! in the turns of a [`FairQueue`], and the publishes that cause it are paced. A tenant that is alone waits for nothing.
//!
//! One factor per tenant, its *share*, multiplies all those limits. The share grows while a limit holds the tenant back, and
//! is halved when another tenant is delayed anywhere in the cluster. Beside a steady tenant it grows slowly.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::activity::{ACTIVE_FOR, Activity};
use super::copy_lanes::{Charge, CopyLanes, LaneCopies};
use super::fair_queue::{FairQueue, NoTurn, Turn, WAIT_MAX};
use super::scale::{Growth, Scale};
use super::scheduler::{BYTES_PER_COST, REQUEST_SLOTS_MAX, SLOT, Work};

/// How long the metadata leader's word on the active tenants holds. Without it, other tenants are assumed to be active.
const ACTIVITY_LIFETIME: Duration = Duration::from_secs(5);

/// The copies per second, runtime thread and unit of weight that a tenant's publishes may add at the smallest share. It is
/// meant to be below what the relay delivers in its turns, so that pacing keeps backlogs, and with them checkpoints, small.
const COPIES_PER_THREAD: u32 = 5_000;

/// Slow, because the report of a delay takes up to a second. A halved share recovers in 3 s.
/// At the highest rate, a share doubles in half a second.
const SHARE_GROWTH: Growth = Growth {
    acceleration: 0.15,
    rate_max: 1.5,
    factor_max: 64.0,
};

/// Beside a steady tenant, a share exceeds the harmless value by at most a sixth before the report of the delay arrives.
/// It then takes about 5 s to double.
const CAUTIOUS_GROWTH: Growth = Growth {
    rate_max: 0.15,
    ..SHARE_GROWTH
};

/// The least share for prefetches until another tenant is steady or delayed. A share needs a second to grow that far, which
/// is as long as many backlogs last.
const INITIAL_PREFETCH_SHARE: f64 = 4.0;

/// The longest pause before a copy: about the CPU time that the largest copy takes on all replicas.
const COPY_PAUSE_MAX: Duration = Duration::from_millis(20);

/// While fewer jobs wait, they are a burst that soon ends, and larger shares for them would add no throughput.
const BURST_JOBS_MAX: usize = 16;

/// How long the metadata leader names a delayed tenant: a little longer than the time between two reports of a node.
pub const DELAY_LIFETIME: Duration = Duration::from_millis(600);

/// The background work of a node.
#[derive(Default)]
pub struct Background {
    queue: Arc<FairQueue>,
    state: Mutex<State>,
    /// Notified whenever a decision depends on the active or delayed tenants, or a delay is to be reported.
    pub needs_activity: Notify,
}

#[derive(Default)]
struct State {
    activity: Activity,
    /// When the metadata leader last named the active tenants.
    informed_at: Option<Instant>,
    copy_lanes: CopyLanes,
    shares: BTreeMap<TenantId, Share>,
    /// The tenants that were delayed in this process since its last report.
    unreported_delays: Activity,
    /// The tenants that write steadily anywhere in the cluster.
    steady: Activity,
    /// The tenants that were steady in this process since its last report.
    unreported_steady: Activity,
}

/// What processes have measured. Two tenants of each kind tell every tenant whether there is another.
#[derive(Default)]
pub struct Findings {
    pub steady: Vec<TenantId>,
    pub delayed: Vec<TenantId>,
}

struct Share {
    scale: Scale,
    used_at: Instant,
    /// Whether another tenant was steady when the share was last used.
    is_cautious: bool,
}

/// The use of a node's turns for background work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackgroundLoad {
    /// The jobs that wait for a turn.
    pub waiting: usize,
    /// The time that all earlier jobs have waited.
    pub waited: Duration,
    /// The slots of the turns in progress.
    pub used_slots: u64,
    /// The most slots that can be in use.
    pub slots_max: u64,
}

impl State {
    fn is_informed(&self, now: Instant) -> bool {
        self.informed_at
            .is_some_and(|at| now < at + ACTIVITY_LIFETIME)
    }

    /// A share starts at its minimum. It returns there when it is unused, when delays could go unnoticed, and when another
    /// tenant becomes steady.
    fn share_of(&mut self, tenant: TenantId, now: Instant) -> &mut Share {
        let is_informed = self.is_informed(now);
        let is_valid = |share: &Share| is_informed && now < share.used_at + ACTIVE_FOR;
        if !self.shares.get(&tenant).is_some_and(is_valid) {
            self.shares.retain(|_, share| is_valid(share));
        }
        let is_cautious = self.steady.has_other_than(tenant, now);
        let share = self.shares.entry(tenant).or_insert_with(|| Share {
            scale: Scale::new(now),
            used_at: now,
            is_cautious,
        });
        if is_cautious && !share.is_cautious {
            share.scale = Scale::new(now);
        }
        share.is_cautious = is_cautious;
        share.used_at = now;
        share
    }
}

impl Share {
    fn grow(&mut self, now: Instant) {
        let growth = if self.is_cautious {
            CAUTIOUS_GROWTH
        } else {
            SHARE_GROWTH
        };
        self.scale.grow(growth, now);
    }
}

/// The parts of a slot that each unit of a job's cost occupies.
fn slot_parts_at(share: f64) -> u64 {
    (SLOT as f64 / share) as u64
}

/// The part of a job's cost for which the job occupies no slots.
fn uncovered_cost(bytes: usize) -> u64 {
    ((bytes / BYTES_PER_COST) as u64).saturating_sub(REQUEST_SLOTS_MAX)
}

impl Background {
    /// The factor, of at least 1, for all limits on a tenant's background work. `None` if no other tenant is active.
    pub fn share(&self, tenant: TenantId) -> Option<f64> {
        self.is_contended(tenant)
            .then(|| self.state().share_of(tenant, Instant::now()).scale.factor())
    }

    /// Like [`Self::share`], for the size of a step or batch. It is also `None` until another tenant is steady or delayed,
    /// because a small step makes throughput depend on the time of a commit. Turns still limit the steps in progress.
    pub fn step_share(&self, tenant: TenantId) -> Option<f64> {
        let factor = self.share(tenant)?;
        let now = Instant::now();
        let mut state = self.state();
        let is_informed = state.is_informed(now);
        let share = state.share_of(tenant, now);
        (!is_informed || share.is_cautious || share.scale.was_reduced()).then_some(factor)
    }

    /// Like [`Self::share`], for the prefetches of HTTP subscriptions.
    pub fn prefetch_share(&self, tenant: TenantId) -> Option<f64> {
        self.step_share(tenant)
            .or_else(|| Some(self.share(tenant)?.max(INITIAL_PREFETCH_SHARE)))
    }

    /// Grows a tenant's share, because the share has held work back.
    pub fn note_limited(&self, tenant: TenantId) {
        let now = Instant::now();
        self.state().share_of(tenant, now).grow(now);
    }

    /// Acts on a delay in this process, and keeps it for the next report.
    pub(super) fn note_delay(&self, tenant: TenantId, now: Instant) {
        let mut state = self.state();
        let is_known = state
            .unreported_delays
            .tenants(now)
            .any(|known| known == tenant);
        state.unreported_delays.note(tenant, now);
        drop(state);
        if !is_known {
            self.yield_to(tenant);
            self.needs_activity.notify_one();
        }
    }

    /// Acts on a tenant that is steady in this process, and keeps the tenant for the next report.
    pub(super) fn note_steady(&self, tenant: TenantId, now: Instant) {
        self.protect_steady(tenant, now);
        self.state().unreported_steady.note(tenant, now);
    }

    /// The findings of this process since the last call.
    pub(super) fn take_findings(&self) -> Findings {
        let now = Instant::now();
        let mut state = self.state();
        Findings {
            steady: take(&mut state.unreported_steady).tenants(now).collect(),
            delayed: take(&mut state.unreported_delays).tenants(now).collect(),
        }
    }

    /// Acts on the findings of the whole cluster.
    pub(super) fn learn(&self, findings: &Findings) {
        for tenant in &findings.steady {
            self.protect_steady(*tenant, Instant::now());
        }
        for tenant in &findings.delayed {
            self.yield_to(*tenant);
        }
    }

    /// Counts a tenant as steady. The shares of the other tenants start again, and so do those of their waiting jobs.
    fn protect_steady(&self, steady: TenantId, now: Instant) {
        let mut state = self.state();
        state.activity.note(steady, now);
        state.steady.note(steady, now);
        for (tenant, share) in &state.shares {
            if *tenant != steady && !share.is_cautious {
                self.queue.enlarge_waiting_jobs(*tenant, SLOT);
            }
        }
    }

    /// Halves the shares of all tenants but the delayed one.
    fn yield_to(&self, delayed: TenantId) {
        let now = Instant::now();
        let mut state = self.state();
        for (tenant, share) in &mut state.shares {
            if *tenant != delayed {
                let factor = share.scale.factor() / 2.0;
                share.scale.reduce_to(factor, DELAY_LIFETIME, now);
                self.queue
                    .enlarge_waiting_jobs(*tenant, slot_parts_at(share.scale.factor()));
            }
        }
    }

    /// Notes the tenants that the metadata leader knows to be active.
    pub fn inform(&self, active: impl IntoIterator<Item = TenantId>) {
        let (mut state, now) = (self.state(), Instant::now());
        state.informed_at = Some(now);
        for tenant in active {
            state.activity.note(tenant, now);
        }
    }

    /// Counts a tenant as active because its background work has progressed. Stalled work slows no other tenant.
    pub fn note_progress(&self, tenant: TenantId) {
        self.state().activity.note(tenant, Instant::now());
    }

    /// Whether a tenant other than this one may be active.
    pub fn is_contended(&self, tenant: TenantId) -> bool {
        self.needs_activity.notify_one();
        let (state, now) = (self.state(), Instant::now());
        !state.is_informed(now) || state.activity.has_other_than(tenant, now)
    }

    /// Waits for a turn to process so many bytes. The turn is empty if the tenant is alone.
    pub async fn turn(&self, tenant: TenantId, weight: u32, bytes: usize) -> Turn {
        self.turn_at(self.share(tenant), tenant, weight, bytes)
            .await
    }

    /// Like [`Self::turn`], for one receive of a prefetch. It occupies half the slots, so that the smallest share admits as
    /// many messages as without a prefetch, where four receives have one turn.
    pub async fn prefetch_turn(&self, tenant: TenantId, weight: u32, bytes: usize) -> Turn {
        let share = self.prefetch_share(tenant).map(|share| 2.0 * share);
        self.turn_at(share, tenant, weight, bytes).await
    }

    /// Like [`Self::turn`], for a [spaced copy](Self::spaces_copy). A short burst of such copies runs at the smallest share.
    ///
    /// A wait in such a burst does not grow the share, because the burst cannot show that a larger share is harmless.
    pub async fn spaced_turn(&self, tenant: TenantId, weight: u32, bytes: usize) -> Turn {
        self.needs_activity.notify_one();
        let (waiting, _) = self.queue.waits();
        if waiting >= BURST_JOBS_MAX {
            return self.turn(tenant, weight, bytes).await;
        }
        let turn = Turn::default();
        let work = Work::Job {
            bytes,
            slot_parts: SLOT,
        };
        turn.wait(&self.queue, tenant, weight, work).await;
        turn
    }

    async fn turn_at(
        &self,
        share: Option<f64>,
        tenant: TenantId,
        weight: u32,
        bytes: usize,
    ) -> Turn {
        let turn = Turn::default();
        if let Some(share) = share {
            let slot_parts = slot_parts_at(share);
            let work = Work::Job { bytes, slot_parts };
            if turn.wait(&self.queue, tenant, weight, work).await {
                self.note_limited(tenant);
            }
        }
        turn
    }

    /// Whether the copy of a message is so large that a burst of such copies has to leave gaps for a steady tenant.
    pub fn spaces_copy(&self, tenant: TenantId, bytes: usize) -> bool {
        uncovered_cost(bytes) > 0 && self.state().steady.has_other_than(tenant, Instant::now())
    }

    /// How long a spaced copy has to pause in its turn.
    ///
    /// The pause is a millisecond per unit of cost that the turn's slots do not cover. A copy pauses only if further jobs
    /// of its tenant wait, and no job of another tenant does.
    pub fn pause_of_copy(&self, tenant: TenantId, bytes: usize) -> Option<Duration> {
        self.queue
            .is_only_waiting_tenant(tenant)
            .then(|| Duration::from_millis(uncovered_cost(bytes)).min(COPY_PAUSE_MAX))
    }

    /// Charges a tenant for copies of messages, and returns how long their publish has to wait. A failure charges nothing.
    pub fn pace(
        &self,
        tenant: TenantId,
        weight: u32,
        copies: &[LaneCopies],
    ) -> Result<Duration, NoTurn> {
        self.charge(tenant, weight, copies, false)
    }

    /// Charges a tenant for copies that are stored already, and returns how long their source has to pause.
    pub fn pace_stored(&self, tenant: TenantId, weight: u32, copies: &[LaneCopies]) -> Duration {
        self.charge(tenant, weight, copies, true)
            .unwrap_or(WAIT_MAX)
    }

    fn charge(
        &self,
        tenant: TenantId,
        weight: u32,
        copies: &[LaneCopies],
        is_stored: bool,
    ) -> Result<Duration, NoTurn> {
        if copies.iter().all(|lane| lane.count == 0) || !self.is_contended(tenant) {
            return Ok(Duration::ZERO);
        }
        let threads = Handle::current().metrics().num_workers() as u32;
        let (mut state, now) = (self.state(), Instant::now());
        let share = state.share_of(tenant, now).scale.factor();
        let charge = Charge {
            sender: tenant,
            copies,
            copies_per_second: f64::from(COPIES_PER_THREAD * threads) * f64::from(weight) * share,
            is_stored,
        };
        let delay = state.copy_lanes.charge(charge, now)?;
        if !delay.is_zero() {
            state.share_of(tenant, now).grow(now);
        }
        Ok(delay)
    }

    /// How long the sender's next copies through a topic of `owner` would have to wait. It charges nothing.
    pub fn delay_of_copies(&self, sender: TenantId, owner: TenantId) -> Duration {
        if !self.is_contended(sender) {
            return Duration::ZERO;
        }
        self.state()
            .copy_lanes
            .delay(sender, owner, false, Instant::now())
    }

    /// Whether the sender may add skippable copies through a topic of `owner`. The sender's share grows if their lane is behind.
    pub fn admits_skippable_copies(&self, sender: TenantId, owner: TenantId) -> bool {
        if !self.is_contended(sender) {
            return true;
        }
        let delay = self
            .state()
            .copy_lanes
            .delay(sender, owner, true, Instant::now());
        if !delay.is_zero() {
            self.note_limited(sender);
        }
        delay <= WAIT_MAX
    }

    /// The current use of turns.
    pub fn load(&self) -> BackgroundLoad {
        let (waiting, waited) = self.queue.waits();
        let (used_slots, slots_max) = self.queue.slots();
        BackgroundLoad {
            waiting,
            waited,
            used_slots,
            slots_max,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
