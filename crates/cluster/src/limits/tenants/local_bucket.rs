//! One node's token bucket for one rate of a tenant, and its measurement of that rate.
//!
//! A request needs one token and may cost more, which leaves the bucket in debt. So a message that is larger than the
//! burst gets through, and smaller ones cannot starve it.

use std::time::Duration;

use tokio::time::Instant;

use super::rates::{Demand, REPORT_INTERVAL, RateLimit, Share};

/// The time constant of the average admitted rate, which operators see.
const USAGE_PERIOD: Duration = Duration::from_secs(2);

/// A node reports early once it has admitted this part of the burst, which other nodes may be using too.
const EARLY_REPORT_BURST: f64 = 0.25;

/// Shares are computed in floating point, and a full bucket of one token must admit a request.
const ROUNDING_ERROR: f64 = 1e-9;

pub struct LocalBucket {
    limit: Option<RateLimit>,
    /// Without one, the node uses the whole limit until the leader responds.
    share: Option<Share>,
    tokens: f64,
    refilled_at: Instant,
    /// Since the last report.
    offered: u64,
    admitted: u64,
    offered_per_second: f64,
    admitted_per_second: f64,
}

impl LocalBucket {
    pub fn new(now: Instant) -> Self {
        Self {
            limit: None,
            share: None,
            tokens: 0.0,
            refilled_at: now,
            offered: 0,
            admitted: 0,
            offered_per_second: 0.0,
            admitted_per_second: 0.0,
        }
    }

    /// Counts demand under the current limit. Returns the limit as an error if the bucket is empty.
    pub fn offer(
        &mut self,
        cost: u64,
        limit: Option<RateLimit>,
        now: Instant,
    ) -> Result<(), RateLimit> {
        if limit != self.limit {
            self.change_limit(limit, now);
        }
        self.offered += cost;
        let Some(limit) = limit else {
            return Ok(());
        };
        self.refill(now);
        // One token of the tenant, divided among the nodes: a whole one might never be in any node's bucket.
        let needed = self.refill_rate(limit) / limit.per_second as f64;
        if self.tokens < needed - ROUNDING_ERROR {
            return Err(limit);
        }
        Ok(())
    }

    /// Takes the tokens of an admitted request.
    pub fn take(&mut self, cost: u64) {
        self.admitted += cost;
        self.tokens -= cost as f64;
    }

    /// Adds to the cost of a request that was admitted earlier.
    pub fn charge(&mut self, cost: u64, now: Instant) {
        self.refill(now);
        self.offered += cost;
        self.take(cost);
    }

    fn change_limit(&mut self, limit: Option<RateLimit>, now: Instant) {
        if let Some(limit) = limit {
            // A tenant that is already far above the new limit would use a burst on every node, and then be in debt.
            let part = (limit.per_second as f64 / self.offered_per_second).min(1.0);
            self.tokens = (limit.burst as f64 * part).max(1.0);
            // What the previous limit allowed is not charged to this one.
            self.admitted = 0;
        }
        (self.limit, self.share, self.refilled_at) = (limit, None, now);
    }

    fn refill_rate(&self, limit: RateLimit) -> f64 {
        self.share
            .map_or(limit.per_second as f64, |share| share.per_second)
    }

    fn refill(&mut self, now: Instant) {
        if let Some(limit) = self.limit {
            let elapsed = now.saturating_duration_since(self.refilled_at);
            let refilled = self.tokens + self.refill_rate(limit) * elapsed.as_secs_f64();
            self.tokens = refilled.min(limit.burst as f64);
        }
        self.refilled_at = self.refilled_at.max(now);
    }

    /// Whether the share is missing or may be outdated. Once contention has emptied the tenant's bucket, a report would
    /// not yield more tokens.
    pub fn needs_early_report(&self) -> bool {
        let (Some(limit), Some(share)) = (self.limit, self.share) else {
            return self.limit.is_some();
        };
        let many = limit.burst as f64 * EARLY_REPORT_BURST;
        let has_spare = !share.is_contended || share.tokens >= many;
        has_spare && (self.admitted as f64 >= many || self.tokens < 1.0)
    }

    /// Ends a window of measurement.
    pub fn report(&mut self, window: Duration) -> Demand {
        let (offered, admitted) = (self.offered, self.admitted);
        (self.offered, self.admitted) = (0, 0);
        self.offered_per_second =
            moving_average(self.offered_per_second, offered, window, REPORT_INTERVAL);
        self.admitted_per_second =
            moving_average(self.admitted_per_second, admitted, window, USAGE_PERIOD);
        Demand {
            limit: self.limit.map(|limit| limit.per_second),
            admitted,
            offered_per_second: self.offered_per_second,
            admitted_per_second: self.admitted_per_second,
        }
    }

    /// Applies the response to the last report, unless the limit has changed since.
    pub fn set_share(&mut self, share: Share, now: Instant) {
        if self.limit.is_some_and(|it| it.per_second == share.limit) {
            self.tokens = share.tokens - self.admitted as f64;
            (self.share, self.refilled_at) = (Some(share), now);
        }
    }

    /// Gives up the share of a tenant that has become idle. Returns whether the bucket is as good as new.
    pub fn deactivate(&mut self, now: Instant) -> bool {
        self.refill(now);
        (
            self.share,
            self.offered_per_second,
            self.admitted_per_second,
        ) = (None, 0.0, 0.0);
        self.limit.is_none_or(|it| self.tokens >= it.burst as f64)
    }
}

/// A rate per second, averaged over about `period`, after `count` more events within `window`.
fn moving_average(average: f64, count: u64, window: Duration, period: Duration) -> f64 {
    let period = period.max(window).as_secs_f64();
    average * (1.0 - window.as_secs_f64() / period) + count as f64 / period
}
