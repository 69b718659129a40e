//! Sizes the window of requests in progress by the latency of writes. It has no clock and does no I/O.
//!
//! A write that is faster than its target widens the window, and a slower write narrows it. The window thus settles where
//! a short queue keeps the slowest resource busy, whether that is a processor, a disk or a link.
//!
//! Every request of the other tenants waits in that queue too. So the busier the second tenant is, the shorter is the wait
//! that the target allows.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use tokio::time::Instant;

/// How long the requests of one second may wait in total, for each tenant but the busiest.
const WAIT_PER_SECOND: Duration = Duration::from_millis(500);

/// The wait that is always allowed. With less, the slowest resource would be idle at times.
const WAIT_MIN: Duration = Duration::from_millis(4);

/// The wait that is allowed beside tenants that are nearly idle.
const WAIT_MAX: Duration = Duration::from_millis(50);

/// How often demands decay, and unused slots are removed.
const PERIOD: Duration = Duration::from_secs(1);

/// The most slots that the window has above its minimum.
const EXTRA_SLOTS_MAX: f64 = 8_192.0;

/// The moving average of the target covers about so many writes.
const AVERAGED_WRITES: u32 = 16;

/// A write that has committed.
#[derive(Clone, Copy)]
pub struct Write {
    pub latency: Duration,
    /// The most latency that its partition's disks and network explain.
    pub unqueued_latency: Duration,
    pub slots: u32,
}

/// The use of the window at one moment.
#[derive(Clone, Copy)]
pub struct Usage {
    pub slots: u64,
    /// Whether a request waits for slots.
    pub is_full: bool,
}

/// The size of the window, and the measurements that decide it.
pub struct Window {
    extra_slots: f64,
    mean_target: Duration,
    period_began_at: Instant,
    /// The most slots that were in use in this period.
    peak_slots: u64,
    /// The cost of each tenant's requests. It is halved in each period, so it covers one to two periods.
    demands: BTreeMap<TenantId, u32>,
    busiest_tenant: TenantId,
    /// The highest demand of any other tenant.
    second_demand: u32,
}

impl Window {
    pub fn new(now: Instant) -> Self {
        Self {
            extra_slots: 0.0,
            mean_target: Duration::ZERO,
            period_began_at: now,
            peak_slots: 0,
            demands: BTreeMap::new(),
            busiest_tenant: TenantId::NONE,
            second_demand: 0,
        }
    }

    /// The slots that the window has above its minimum.
    pub fn extra_slots(&self) -> u64 {
        self.extra_slots as u64
    }

    /// The latency that the window aims at.
    pub fn mean_target(&self) -> Duration {
        self.mean_target
    }

    /// Counts a request towards its tenant's demand.
    pub fn note_request(&mut self, tenant: TenantId, cost: u32, now: Instant) {
        self.end_periods(now);
        let demand = self.demands.entry(tenant).or_default();
        *demand = demand.saturating_add(cost);
        if tenant == self.busiest_tenant {
            return;
        }
        let demand = *demand;
        let highest = self.demands.get(&self.busiest_tenant).copied().unwrap_or(0);
        self.second_demand = self.second_demand.max(demand.min(highest));
        if demand > highest {
            self.busiest_tenant = tenant;
        }
    }

    /// Resizes the window by at most the slots of a write.
    pub fn adapt(&mut self, write: Write, usage: Usage) {
        let target = write.unqueued_latency + self.allowed_wait();
        self.mean_target = (self.mean_target * (AVERAGED_WRITES - 1) + target) / AVERAGED_WRITES;
        self.peak_slots = self.peak_slots.max(usage.slots);
        let is_late = write.latency > target;
        if is_late || usage.is_full {
            let margin = 1.0 - write.latency.div_duration_f64(target);
            let change = f64::from(write.slots) * margin.max(-1.0);
            self.extra_slots = (self.extra_slots + change).clamp(0.0, EXTRA_SLOTS_MAX);
        }
    }

    fn allowed_wait(&self) -> Duration {
        let cost_per_second = (self.second_demand / 2).max(1);
        (WAIT_PER_SECOND / cost_per_second).clamp(WAIT_MIN, WAIT_MAX)
    }

    fn end_periods(&mut self, now: Instant) {
        let elapsed = now - self.period_began_at;
        if elapsed < PERIOD {
            return;
        }
        let periods = elapsed.div_duration_f64(PERIOD) as u32;
        let decay = |demand: u32| demand.checked_shr(periods).unwrap_or(0);
        self.demands.retain(|_, demand| {
            *demand = decay(*demand);
            *demand > 0
        });
        self.second_demand = decay(self.second_demand);
        // No write has shown that unused slots are harmless, so a later flood must not find them.
        let recent_slots = if periods == 1 { self.peak_slots } else { 0 };
        self.extra_slots = self.extra_slots.min(recent_slots as f64);
        self.peak_slots = 0;
        self.period_began_at = now;
    }
}
