//! Reads all collectors, and combines their responses.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::TenantId;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::time_series_request::Subject;
use hikyaku_queue::QueueId;

use super::series::{QUEUE_COLUMNS, TRAFFIC_COLUMNS};
use super::slots::{SLOT_MS, SeriesRange, Slot, slot_at, start_ms};
use crate::Records;

/// How long after its end a slot is first shown, so that its reports have arrived.
const SETTLE_MS: u64 = 2_000;

/// What a chart shows.
#[derive(Clone, Copy, Debug)]
pub enum SeriesSubject {
    /// All requests.
    Cluster,
    /// The requests of a tenant.
    Tenant(TenantId),
    /// The messages of a queue, with its owner.
    Queue(TenantId, QueueId),
}

/// Series with a common time axis.
#[derive(Debug)]
pub struct Chart {
    /// When the first step starts, in ms since the epoch.
    pub start_ms: u64,
    /// The length of a step.
    pub step_ms: u64,
    /// One value per step, by name. `None` is a gap.
    pub series: BTreeMap<&'static str, Vec<Option<f64>>>,
    /// The time, the kind and the process of each event in the cluster.
    pub events: BTreeSet<(u64, String, u64)>,
}

/// Rates and latencies by name.
pub type TenantTraffic = BTreeMap<&'static str, Option<f64>>;

impl Records {
    /// The recent past of a subject, as far as the reachable collectors have it.
    pub async fn chart(&self, subject: SeriesSubject, range: SeriesRange) -> Chart {
        let (end, request) = chart_request(subject, range, self.node.clock().wall_ms());
        combine(
            subject,
            range,
            end,
            &self.time_series().read_all(request).await,
        )
    }

    /// The last minute of each tenant that had requests, or `only` of one. `None` if that minute is a gap.
    pub async fn recent_traffic(
        &self,
        only: Option<TenantId>,
    ) -> Option<BTreeMap<TenantId, TenantTraffic>> {
        let tenant = only.unwrap_or(TenantId::NONE);
        let (_, request) = request(Subject::RecentTraffic, tenant, self.node.clock().wall_ms());
        let responses = self.time_series().read_all(request).await;
        let lists = responses
            .iter()
            .filter_map(|response| response.points.split_first());
        let (cluster, tenants) = lists.max_by_key(|(cluster, _)| cluster.weight)?;
        let tenants = tenants.iter().filter_map(|point| {
            let columns = TRAFFIC_COLUMNS.into_iter().enumerate();
            let values: TenantTraffic = columns
                .map(|(column, name)| (name, value(point, column)))
                .collect();
            Some((TenantId::from_number(point.tenant)?, values))
        });
        value(cluster, 0).map(|_| tenants.collect())
    }

    /// The latest sample of each node and router, by id.
    pub async fn process_samples(&self) -> Vec<wire::ProcessSample> {
        let (_, request) = request(
            Subject::Processes,
            TenantId::NONE,
            self.node.clock().wall_ms(),
        );
        let responses = self.time_series().read_all(request).await.into_iter();
        let mut samples: Vec<_> = responses.flat_map(|response| response.processes).collect();
        samples.sort_by_key(|sample| (sample.node, sample.age_ms));
        samples.dedup_by_key(|sample| sample.node);
        samples
    }
}

/// A request, and the slot before which it ends.
fn request(subject: Subject, tenant: TenantId, now_ms: u64) -> (Slot, wire::TimeSeriesRequest) {
    let end = slot_at(now_ms.saturating_sub(SETTLE_MS));
    let request = wire::TimeSeriesRequest {
        subject: subject.into(),
        tenant: tenant.number(),
        end_ago_ms: now_ms - start_ms(end),
        ..Default::default()
    };
    (end, request)
}

pub(super) fn chart_request(
    subject: SeriesSubject,
    range: SeriesRange,
    now_ms: u64,
) -> (Slot, wire::TimeSeriesRequest) {
    let (subject, tenant, queue) = match subject {
        SeriesSubject::Cluster => (Subject::Cluster, TenantId::NONE, 0),
        SeriesSubject::Tenant(tenant) => (Subject::Tenant, tenant, 0),
        SeriesSubject::Queue(tenant, queue) => (Subject::Queue, tenant, queue.0),
    };
    let (end, mut request) = request(subject, tenant, now_ms);
    request.queue = queue;
    request.whole_day = range == SeriesRange::Day;
    (end, request)
}

/// Takes each point, and the events of its step, from the best informed collectors. To one that was cut off, all other
/// processes seemed to be down.
pub(super) fn combine(
    subject: SeriesSubject,
    range: SeriesRange,
    end: Slot,
    responses: &[wire::TimeSeriesResponse],
) -> Chart {
    let best = |step: usize| {
        let points = responses
            .iter()
            .filter_map(|response| response.points.get(step));
        points.max_by_key(|point| point.weight)
    };
    let names: &[&'static str] = match subject {
        SeriesSubject::Cluster | SeriesSubject::Tenant(_) => &TRAFFIC_COLUMNS,
        SeriesSubject::Queue(..) => &QUEUE_COLUMNS,
    };
    let (start, steps) = (range.start(end), range.steps(end).count());
    let series = names.iter().enumerate().map(|(column, name)| {
        let values = (0..steps).map(|step| value(best(step)?, column));
        (*name, values.collect::<Vec<_>>())
    });
    let mut events = BTreeSet::new();
    for response in responses {
        for event in &response.events {
            let slot = end.saturating_sub(event.slots_ago).max(start);
            let step = ((slot - start) / range.step()) as usize;
            let points = response.points.get(step).zip(best(step));
            if points.is_some_and(|(own, best)| own.weight == best.weight) {
                events.insert((start_ms(slot), event.kind.clone(), event.node));
            }
        }
    }
    Chart {
        start_ms: start_ms(start),
        step_ms: u64::from(range.step()) * SLOT_MS,
        series: series.collect(),
        events,
    }
}

/// A known value, rounded to three decimal places.
fn value(point: &wire::SeriesPoint, column: usize) -> Option<f64> {
    let value = point.values.get(column).filter(|value| value.is_finite())?;
    Some((value * 1_000.0).round() / 1_000.0)
}
