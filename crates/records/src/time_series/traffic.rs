//! Counts the requests that this process serves in the current slot, by tenant.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_proto::node as wire;
use hikyaku_tasks::Mutex;

/// As many tenants as can exist. Further ones count only for the cluster.
const TENANTS_MAX: usize = 100_000;

/// Latency buckets per doubling, so a percentile is up to 19% too high.
const BUCKETS_PER_OCTAVE: f32 = 4.0;

/// Enough buckets for a minute, in microseconds.
const BUCKETS: usize = 105;

/// A request that has its response.
#[derive(Clone, Copy, Debug)]
pub struct ServedRequest {
    /// [`TenantId::NONE`] if it was not authenticated.
    pub tenant: TenantId,
    /// Why it failed, if it did.
    pub failure: Option<RequestFailure>,
    /// `None` for a receive, which may wait on purpose.
    pub latency: Option<Duration>,
    /// The messages that it sent, received and deleted.
    pub messages: [u32; 3],
}

/// The class of an error response.
#[derive(Clone, Copy, Debug)]
pub enum RequestFailure {
    /// A throttling error.
    Throttled,
    /// Any other 4xx status.
    Client,
    /// A 5xx status.
    Server,
}

/// See the module.
#[derive(Default)]
pub struct TrafficCounter(Mutex<BTreeMap<TenantId, Box<Row>>>);

struct Row {
    sample: wire::TrafficSample,
    latencies: [u32; BUCKETS],
}

impl TrafficCounter {
    /// Counts a request for its tenant and for the cluster. Allocates only for a tenant's first request in a slot.
    pub fn record(&self, request: &ServedRequest) {
        let latency = request.latency.map(|latency| {
            let us = latency.as_micros() as u64;
            let bucket = ((us as f32).log2() * BUCKETS_PER_OCTAVE).ceil() as usize;
            (us, bucket.min(BUCKETS - 1))
        });
        let mut rows = self.0.lock();
        rows.entry(TenantId::NONE)
            .or_default()
            .add(request, latency);
        let has_room = rows.len() <= TENANTS_MAX || rows.contains_key(&request.tenant);
        if request.tenant != TenantId::NONE && has_room {
            rows.entry(request.tenant)
                .or_default()
                .add(request, latency);
        }
    }

    /// Removes what was counted since the last call. The last sample has the totals, under [`TenantId::NONE`].
    pub fn take(&self) -> Vec<wire::TrafficSample> {
        let rows = std::mem::take(&mut *self.0.lock());
        let samples = rows.into_iter().map(|(tenant, row)| wire::TrafficSample {
            tenant: tenant.number(),
            latency_p99_us: row.p99_us(),
            ..row.sample
        });
        samples.collect()
    }
}

impl Default for Row {
    fn default() -> Self {
        Self {
            sample: wire::TrafficSample::default(),
            latencies: [0; BUCKETS],
        }
    }
}

impl Row {
    fn add(&mut self, request: &ServedRequest, latency: Option<(u64, usize)>) {
        let (sample, [sent, received, deleted]) =
            (&mut self.sample, request.messages.map(u64::from));
        sample.requests += 1;
        sample.sent += sent;
        sample.received += received;
        sample.deleted += deleted;
        match request.failure {
            Some(RequestFailure::Throttled) => sample.throttled += 1,
            Some(RequestFailure::Client) => sample.client_errors += 1,
            Some(RequestFailure::Server) => sample.server_errors += 1,
            None => {}
        }
        if let Some((us, bucket)) = latency {
            sample.timed += 1;
            sample.latency_sum_us += us;
            self.latencies[bucket] += 1;
        }
    }

    fn p99_us(&self) -> u64 {
        let mut slower = 0;
        let bucket = self.latencies.iter().rposition(|count| {
            slower += u64::from(*count);
            slower > self.sample.timed / 100
        });
        bucket.map_or(0, |bucket| {
            (bucket as f32 / BUCKETS_PER_OCTAVE).exp2() as u64
        })
    }
}
