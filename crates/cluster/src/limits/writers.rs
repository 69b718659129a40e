//! Tells steady tenants from nearly idle ones, and decides when a tenant is delayed. It has no clock and does no I/O.
//!
//! Short queues cost throughput, because entries and writes become smaller. That price is paid only for a *steady* tenant,
//! which writes several times per second. A nearly idle tenant is protected only from long waits.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use tokio::time::Instant;

/// A tenant is steady from so many writes per second through one process.
const STEADY_WRITES_PER_SECOND: u32 = 5;

/// The total time per second by which a steady tenant's writes may be late.
const LATENESS_PER_SECOND: Duration = Duration::from_millis(50);

/// What each write adds to that allowance. Otherwise the few late writes of any busy tenant would exhaust it.
const LATENESS_PER_WRITE: Duration = Duration::from_micros(500);

/// How late a write of a nearly idle tenant may be.
const IDLE_LATENESS_MAX: Duration = Duration::from_millis(250);

/// The time in which a whole allowance returns.
const REFILL: Duration = Duration::from_secs(1);

/// What a write shows about its tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Set about once per second while the tenant is steady.
    pub is_steady: bool,
    pub is_delayed: bool,
}

/// The tenants that have written recently.
#[derive(Default)]
pub struct Writers(BTreeMap<TenantId, Writer>);

struct Writer {
    writes: Allowance,
    lateness: Allowance,
    steady_until: Instant,
}

/// A token bucket.
struct Allowance {
    full_at: Instant,
}

impl Allowance {
    /// Returns a fraction of the whole allowance.
    fn refund(&mut self, fraction: f64, now: Instant) {
        let used = self.full_at.saturating_duration_since(now);
        self.full_at = now + used.saturating_sub(REFILL.mul_f64(fraction));
    }

    /// Uses a fraction of the whole allowance, and returns whether nothing is left.
    fn exhaust(&mut self, fraction: f64, now: Instant) -> bool {
        let latest = now + REFILL;
        self.full_at = latest.min(now.max(self.full_at) + REFILL.mul_f64(fraction));
        self.full_at == latest
    }
}

impl Writers {
    /// Records a write, which took `lateness` longer than is tolerated.
    pub fn record(&mut self, tenant: TenantId, lateness: Duration, now: Instant) -> Finding {
        let writer = self.0.entry(tenant).or_insert(Writer {
            writes: Allowance { full_at: now },
            lateness: Allowance { full_at: now },
            steady_until: now,
        });
        let is_frequent = writer
            .writes
            .exhaust(1.0 / f64::from(STEADY_WRITES_PER_SECOND), now);
        let is_steady = is_frequent && now >= writer.steady_until;
        if is_steady {
            writer.steady_until = now + REFILL;
        }
        let is_delayed = if now < writer.steady_until {
            writer.lateness.refund(
                LATENESS_PER_WRITE.div_duration_f64(LATENESS_PER_SECOND),
                now,
            );
            writer
                .lateness
                .exhaust(lateness.div_duration_f64(LATENESS_PER_SECOND), now)
        } else {
            lateness > IDLE_LATENESS_MAX
        };
        Finding {
            is_steady,
            is_delayed,
        }
    }

    /// Forgets the tenants whose earlier writes no longer count.
    pub fn remove_idle(&mut self, now: Instant) {
        self.0.retain(|_, writer| writer.writes.full_at > now);
    }
}
