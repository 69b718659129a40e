//! The rates that are limited, and what nodes and the metadata leader tell each other about them.

use std::time::Duration;

use hikyaku_metadata::{Limit, Limits, TenantId};

/// The time between two reports of a tenant that makes requests under a limit.
pub const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// The time between two reports of any other active tenant, which only inform operators.
pub const SLOW_REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// A tenant has one rate for each [`RequestClass`], at its position, and one for sent bytes.
pub const RATES: usize = 5;

/// The position of the rate of sent bytes.
pub const SENT_BYTES: usize = RATES - 1;

/// Requests that share a token bucket. Each class has the whole request rate, so that none can starve another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestClass {
    /// Sends, which also count towards the byte rate.
    Send,
    /// Receives, including empty ones.
    Receive,
    /// Deletes and visibility changes.
    Settle,
    /// All other requests, including invalid ones.
    Other,
}

/// The size and the refill rate of a token bucket, in requests or bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimit {
    pub per_second: u64,
    pub burst: u64,
}

/// A limit that a request would exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitExceeded {
    /// Which one.
    pub limit: Limit,
    /// Its value.
    pub value: u64,
}

/// What a tenant did on one node since the last report.
#[derive(Clone, Copy, Debug)]
pub struct Report {
    pub tenant: TenantId,
    /// The time since the last report.
    pub window: Duration,
    pub connections: u64,
    pub rates: [Demand; RATES],
}

/// A node's demand for one rate.
#[derive(Clone, Copy, Debug, Default)]
pub struct Demand {
    /// The rate limit that the node applied.
    pub limit: Option<u64>,
    /// What it admitted within the report's window.
    pub admitted: u64,
    /// The recent rate, including what was rejected.
    pub offered_per_second: f64,
    pub admitted_per_second: f64,
}

/// The leader's response to a [`Report`].
#[derive(Clone, Copy, Debug)]
pub struct Shares {
    /// The tenant's connections to all other nodes.
    pub connections_elsewhere: u64,
    pub rates: [Option<Share>; RATES],
}

/// A node's part of one rate limit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Share {
    /// The rate limit that is shared.
    pub limit: u64,
    pub per_second: f64,
    /// What the node may admit at once; negative while the tenant is in debt.
    pub tokens: f64,
    /// Whether the demand of all nodes exceeds the limit.
    pub is_contended: bool,
}

/// A tenant's recent load across the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct TenantLoad {
    /// Admitted requests of the busiest [`RequestClass`].
    pub requests_per_second: f64,
    /// Admitted bytes of send requests.
    pub bytes_per_second: f64,
    /// Open client connections.
    pub connections: u64,
}

impl RateLimit {
    /// The limit of the rate at this position. The burst defaults to one second of the rate.
    pub fn of(limits: &Limits, rate: usize) -> Option<Self> {
        let (per_second, burst) = match rate {
            SENT_BYTES => (Limit::BytesPerSecond, Limit::ByteBurst),
            _ => (Limit::RequestsPerSecond, Limit::RequestBurst),
        };
        let per_second = limits.get(per_second)?;
        let burst = limits.get(burst).unwrap_or(per_second);
        Some(Self { per_second, burst })
    }
}
