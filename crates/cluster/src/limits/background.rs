//! Fair shares of the work that follows a response, such as the batches of the relay and the steps of replays.
//!
//! Such work loads every replica, so it is limited while another tenant is active anywhere in the cluster. It then runs
//! in the turns of a [`FairQueue`], and the publishes that cause it are paced. A tenant that is alone waits for nothing.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_tasks::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::activity::Activity;
use super::fair_queue::{FairQueue, NoTurn, Turn, WAIT_MAX};
use super::scheduler::Work;

/// How long the metadata leader's word on the active tenants holds. Without it, other tenants are assumed to be active.
const ACTIVITY_LIFETIME: Duration = Duration::from_secs(5);

/// The copies per second, runtime thread and unit of weight that a tenant's publishes may add. It is meant to be below what
/// the relay delivers in its turns, so that pacing keeps backlogs, and with them checkpoints, small.
const COPIES_PER_THREAD: u32 = 5_000;

/// How far a tenant may be ahead of that rate.
const COPIES_BURST: Duration = Duration::from_millis(250);

/// The background work of a node.
#[derive(Default)]
pub struct Background {
    queue: Arc<FairQueue>,
    state: Mutex<State>,
    /// Notified whenever a decision depends on the active tenants.
    pub needs_activity: Notify,
}

#[derive(Default)]
struct State {
    activity: Activity,
    /// When the metadata leader last named the active tenants.
    informed_at: Option<Instant>,
    /// When the copies of each tenant so far would end at the highest rate.
    paced_until: BTreeMap<TenantId, Instant>,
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

impl Background {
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
        let is_informed = state
            .informed_at
            .is_some_and(|at| now < at + ACTIVITY_LIFETIME);
        !is_informed || state.activity.tenants(now).any(|active| active != tenant)
    }

    /// Waits for a turn to process so many bytes. The turn is empty if the tenant is alone.
    pub async fn turn(&self, tenant: TenantId, weight: u32, bytes: usize) -> Turn {
        let turn = Turn::default();
        if self.is_contended(tenant) {
            turn.wait(&self.queue, tenant, weight, Work::Other { bytes })
                .await;
        }
        turn
    }

    /// Charges a tenant for copies of messages, and returns how long their publish has to wait. A failure charges nothing.
    pub fn pace(&self, tenant: TenantId, weight: u32, copies: u32) -> Result<Duration, NoTurn> {
        if copies == 0 || !self.is_contended(tenant) {
            return Ok(Duration::ZERO);
        }
        let threads = Handle::current().metrics().num_workers().max(2) as u32;
        let (mut state, now) = (self.state(), Instant::now());
        if !state.paced_until.contains_key(&tenant) {
            state.paced_until.retain(|_, until| *until > now);
        }
        let until = state.paced_until.entry(tenant).or_insert(now);
        let delay = until.saturating_duration_since(now + COPIES_BURST);
        if delay > WAIT_MAX {
            return Err(NoTurn);
        }
        *until = now.max(*until)
            + Duration::from_secs(copies.into()) / (COPIES_PER_THREAD * threads) / weight;
        Ok(delay)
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
