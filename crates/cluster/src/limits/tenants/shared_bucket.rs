//! The cluster-wide token bucket for one rate of a tenant, and its division among nodes.

use std::time::Duration;

use tokio::time::Instant;

use super::rates::{REPORT_INTERVAL, RateLimit, Share};

/// A node's share covers this multiple of its demand if it can, since demand varies between reports.
const HEADROOM: f64 = 1.25;

/// The part of the limit that is divided equally regardless of demand, so that no share is zero.
const RESERVED: f64 = 0.01;

pub struct SharedBucket {
    limit: RateLimit,
    /// Negative while the tenant is in debt.
    tokens: f64,
    refilled_at: Instant,
}

impl SharedBucket {
    pub fn full(limit: RateLimit, now: Instant) -> Self {
        Self {
            limit,
            tokens: limit.burst as f64,
            refilled_at: now,
        }
    }

    pub fn limit(&self) -> RateLimit {
        self.limit
    }

    pub fn is_full(&self, now: Instant) -> bool {
        let elapsed = now.saturating_duration_since(self.refilled_at);
        self.tokens + self.refill(elapsed) >= self.limit.burst as f64
    }

    fn refill(&self, elapsed: Duration) -> f64 {
        self.limit.per_second as f64 * elapsed.as_secs_f64()
    }

    /// Charges what one of the tenant's `nodes` admitted within the last `window`.
    pub fn charge(&mut self, admitted: u64, window: Duration, nodes: usize, now: Instant) {
        // The bucket also holds the tokens that other nodes have used and not yet reported.
        let unreported = if nodes > 1 {
            self.refill(REPORT_INTERVAL)
        } else {
            0.0
        };
        let capacity = self.limit.burst as f64 + unreported;
        let elapsed = now.saturating_duration_since(self.refilled_at);
        let window = window.min(elapsed);
        let before = (self.tokens + self.refill(elapsed - window)).min(capacity);
        self.tokens = (before + self.refill(window) - admitted as f64).min(capacity);
        self.refilled_at = now;
    }

    /// The share of a node with the demand `own`, which is one of `demands`.
    pub fn share(&self, own: f64, demands: &[f64]) -> Share {
        let limit = self.limit.per_second as f64;
        let per_second = max_min_share(limit, own, demands);
        let is_contended = demands.iter().sum::<f64>() > limit;
        let tokens = self.tokens.min(self.limit.burst as f64);
        // Below the limit any node may use all tokens, so that load can move between nodes without rejections. Load that
        // has just moved is in two reports and looks like contention, but leaves the bucket mostly full.
        let part = if !is_contended {
            1.0
        } else if tokens >= self.limit.burst as f64 / 2.0 {
            (per_second / limit).max(0.5)
        } else {
            per_second / limit
        };
        Share {
            limit: self.limit.per_second,
            per_second,
            tokens: tokens * part,
            is_contended,
        }
    }
}

/// The max-min fair share of `limit` for the demand `own`, plus an equal part of what no node needs. The shares of all
/// `demands` add up to `limit`.
fn max_min_share(limit: f64, own: f64, demands: &[f64]) -> f64 {
    let nodes = demands.len() as f64;
    let mut ascending = demands.to_vec();
    ascending.sort_by(f64::total_cmp);
    let mut left = limit * (1.0 - RESERVED);
    let mut highest = 0.0;
    for (served, demand) in ascending.into_iter().enumerate() {
        highest = (demand * HEADROOM).min(left / (nodes - served as f64));
        left -= highest;
    }
    (own * HEADROOM).min(highest) + (left + limit * RESERVED) / nodes
}

#[cfg(test)]
mod tests {
    use super::max_min_share;

    #[test]
    fn small_demands_are_met_and_large_ones_share_the_rest() {
        for (demands, expected) in [
            ([0.0, 0.0, 0.0], [300.0, 300.0, 300.0]),
            ([240.0, 0.0, 0.0], [500.0, 200.0, 200.0]),
            ([80.0, 5_000.0, 900.0], [103.0, 398.5, 398.5]),
            ([0.0, 5_000.0, 0.0], [3.0, 894.0, 3.0]),
        ] {
            for (own, expected) in demands.into_iter().zip(expected) {
                let share = max_min_share(900.0, own, &demands);
                assert!((share - expected).abs() < 1e-6, "{share} in {demands:?}");
            }
        }
    }
}
