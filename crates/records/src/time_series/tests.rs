//! Two collectors and a reader, with reports that get lost.

use std::collections::BTreeSet;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_proto::node as wire;
use hikyaku_queue::{PartitionId, QueueId};

use super::collector::{Collector, Queues};
use super::reader::{Chart, SeriesSubject, chart_request, combine};
use super::slots::SeriesRange::{self, Day, Hour};
use super::slots::{BUCKET, DAY, HOUR, Slot, start_ms};
use super::snapshot;
use super::traffic::{RequestFailure, ServedRequest, TrafficCounter};

const FIRST: Slot = 20_000 * DAY;
const BYTES_MAX: usize = 128 << 10;
const CLUSTER: SeriesSubject = SeriesSubject::Cluster;

/// The one queue that also has a slice in partition 2.
const SPREAD: u64 = 7;

/// Each tenant has 10,000 queue ids.
struct Numbered;

impl Queues for Numbered {
    fn owner(&self, queue: QueueId) -> Option<TenantId> {
        TenantId::from_number(queue.0 / 10_000)
    }

    fn partitions(&self, queue: QueueId) -> Vec<PartitionId> {
        (1..=1 + u32::from(queue.0 == SPREAD))
            .map(PartitionId)
            .collect()
    }

    fn highest(&self) -> QueueId {
        QueueId(u64::MAX)
    }
}

struct World {
    collectors: [Collector; 2],
    slot: Slot,
    running: BTreeSet<u64>,
}

impl World {
    fn new() -> Self {
        Self {
            collectors: [BYTES_MAX; 2].map(Collector::new),
            slot: FIRST,
            running: BTreeSet::new(),
        }
    }

    /// A report of one request per second, and of the partition with the node's number: each queue's id, depth and sends.
    fn report(&self, node: u64, queues: &[(u64, u64, u64)]) -> wire::SamplesRequest {
        let sequence = u64::from(self.slot - FIRST);
        let queues = queues
            .iter()
            .map(|&(queue, depth, sent)| wire::QueueSample {
                queue,
                depth,
                sent,
                oldest_seconds: (depth > 0).then_some(5),
                ..Default::default()
            });
        wire::SamplesRequest {
            process: Some(wire::ProcessSample {
                node,
                uptime_ms: u64::MAX,
                ..Default::default()
            }),
            slot: self.slot,
            earlier_requests: 10 * sequence,
            is_last: false,
            traffic: vec![wire::TrafficSample {
                tenant: u64::MAX,
                requests: 10,
                ..Default::default()
            }],
            partitions: vec![wire::PartitionSample {
                partition: node as u32,
                term: 1,
                sequence,
                is_full: sequence == 0,
                has_counts: true,
                queues: queues.collect(),
            }],
        }
    }

    /// Ends a slot with the reports that reach each collector. Returns the partitions that need a full sample.
    fn deliver(&mut self, reports: [&[wire::SamplesRequest]; 2]) -> Vec<u32> {
        let mut needed = BTreeSet::new();
        for (collector, reports) in self.collectors.iter_mut().zip(reports) {
            collector.close(self.slot, self.running.clone(), &Numbered);
            for report in reports {
                needed.extend(
                    collector
                        .record(report, start_ms(self.slot + 1), &Numbered)
                        .full_samples_needed,
                );
                assert!(collector.bytes() <= BYTES_MAX);
            }
        }
        self.slot += 1;
        Vec::from_iter(needed)
    }

    fn tick(&mut self, reports: &[wire::SamplesRequest]) -> Vec<u32> {
        self.deliver([reports; 2])
    }

    fn idle(&mut self, nodes: &[u64], slots: u32) {
        for _ in 0..slots {
            let reports: Vec<_> = nodes.iter().map(|node| self.report(*node, &[])).collect();
            self.tick(&reports);
        }
    }

    fn chart(&self, subject: SeriesSubject, range: SeriesRange) -> Chart {
        let now_ms = start_ms(self.slot) + 3_000;
        let (end, request) = chart_request(subject, range, now_ms);
        let responses = self
            .collectors
            .each_ref()
            .map(|collector| collector.read(&request, now_ms, &Numbered));
        combine(subject, range, end, &responses)
    }

    /// Checks the last values of the hour, where `-` is a gap.
    #[track_caller]
    fn ends_with(&self, subject: SeriesSubject, name: &str, expected: &str) {
        let chart = self.chart(subject, Hour);
        let values = chart.series[name][HOUR as usize - expected.split(' ').count()..].iter();
        let values = values.map(|value| value.map_or("-".to_owned(), |value| value.to_string()));
        assert_eq!(values.collect::<Vec<_>>().join(" "), expected);
    }

    fn events(&self) -> Vec<String> {
        let events = self.chart(CLUSTER, Hour).events.into_iter();
        events
            .map(|(_, kind, node)| format!("{kind} {node}"))
            .collect()
    }
}

fn queue(id: u64) -> SeriesSubject {
    SeriesSubject::Queue(Numbered.owner(QueueId(id)).unwrap(), QueueId(id))
}

#[test]
fn an_idle_backlog_stays_and_ages_for_more_than_a_day() {
    let mut world = World::new();
    world.tick(&[world.report(1, &[(1, 30, 30)])]);
    world.idle(&[1], 2);
    world.ends_with(queue(1), "depth", "- 30 30 30");
    world.ends_with(queue(1), "oldest_seconds", "- 5 15 25");
    world.ends_with(queue(1), "sent", "- 3 0 0");
    world.ends_with(queue(2), "depth", "- 0 0 0");

    world.idle(&[1], DAY + HOUR);

    assert_eq!(
        world.chart(queue(1), Day).series["depth"],
        [Some(30.0); 288]
    );
    assert!(world.collectors[0].bytes() < 40 << 10);
}

#[test]
fn a_crash_leaves_a_gap_only_in_what_the_node_served() {
    let mut world = World::new();
    world.tick(&[
        world.report(1, &[(1, 4, 0), (SPREAD, 1, 0)]),
        world.report(2, &[(SPREAD, 2, 0)]),
    ]);
    world.idle(&[1], 1);
    world.collectors[1] = Collector::new(BYTES_MAX);
    let mut report = world.report(1, &[]);
    report.partitions.push(wire::PartitionSample {
        partition: 2,
        term: 2,
        sequence: 1,
        is_full: true,
        ..Default::default()
    });
    world.deliver([&[report], &[]]);

    world.ends_with(CLUSTER, "requests", "2 - 1");
    world.ends_with(queue(1), "depth", "4 4 4");
    world.ends_with(queue(SPREAD), "depth", "3 - 1");
    world.ends_with(queue(SPREAD), "sent", "0 - -");
    assert_eq!(world.events(), ["down 2", "failover 1"]);
}

#[test]
fn a_collector_that_learns_late_of_a_failover_does_not_mark_it_again() {
    let mut world = World::new();
    world.idle(&[1, 2], 1);
    for is_delivered in [false, true] {
        let mut reports = [world.report(1, &[]), world.report(2, &[])];
        reports[0].partitions = std::mem::take(&mut reports[1].partitions);
        reports[0].partitions[0].is_full = true;
        world.deliver([&reports, &reports[usize::from(!is_delivered)..]]);
    }
    assert_eq!(world.events(), ["failover 1"]);
}

#[test]
fn lost_reports_are_a_gap_until_a_full_sample() {
    let mut world = World::new();
    world.tick(&[world.report(1, &[(1, 4, 0)]), world.report(2, &[])]);
    world.idle(&[2], 3);
    assert_eq!(
        world.tick(&[world.report(1, &[]), world.report(2, &[])]),
        [1]
    );
    let mut full = world.report(1, &[(1, 9, 0)]);
    full.partitions[0].is_full = true;
    world.tick(&[full, world.report(2, &[])]);

    world.ends_with(queue(1), "depth", "4 - - - - 9");
    world.ends_with(CLUSTER, "requests", "2 - - - 2 2");
}

#[test]
fn a_collector_that_misses_reports_is_overruled() {
    let mut world = World::new();
    world.idle(&[1, 2], 1);
    for _ in 0..3 {
        let reports = [world.report(1, &[(1, 4, 0)]), world.report(2, &[])];
        world.deliver([&reports, &reports[1..]]);
    }
    world.ends_with(CLUSTER, "requests", "2 2 2 2");
    world.ends_with(queue(1), "depth", "0 4 4 4");
    assert!(world.events().is_empty());
}

#[test]
fn only_a_graceful_restart_loses_no_traffic() {
    for (is_graceful, expected, events) in
        [(true, "1 2", "start 1,stop 1"), (false, "1 -", "start 1")]
    {
        let mut world = World::new();
        world.idle(&[1], 1);
        let mut reports = [world.report(1, &[]), world.report(1, &[])];
        reports[0].is_last = true;
        reports[1].process.as_mut().unwrap().started_at_ms = 1;
        world.tick(&reports[usize::from(!is_graceful)..]);
        world.ends_with(CLUSTER, "requests", expected);
        assert_eq!(world.events().join(","), events);
    }
}

#[test]
fn a_snapshot_keeps_the_past_and_leaves_the_downtime_a_gap() {
    let mut world = World::new();
    let queues: Vec<_> = (1..100).map(|id| (id, 4, 0)).collect();
    world.tick(&[world.report(1, &queues)]);
    let mut saved = Vec::new();
    snapshot::write(&mut saved, 7, FIRST, &world.collectors[0]).unwrap();
    let load = |bytes_max| snapshot::read(&saved[..], 7, FIRST, bytes_max).unwrap();
    world.collectors = [BYTES_MAX; 2].map(load);
    world.slot += 2;
    let mut full = world.report(1, &[]);
    full.partitions[0].is_full = true;
    world.tick(&[full]);
    world.ends_with(queue(1), "depth", "4 - - 0");
    world.ends_with(CLUSTER, "requests", "1 - - 1");

    assert!(load(4_096).bytes() <= 4_096);
    for (cut, cluster, now) in [(1, 7, FIRST), (0, 8, FIRST), (0, 7, FIRST - HOUR)] {
        assert!(snapshot::read(&saved[..saved.len() - cut], cluster, now, BYTES_MAX).is_err());
    }
}

#[test]
fn traffic_is_unknown_while_an_older_release_runs() {
    let mut world = World::new();
    world.running.insert(2);
    world.idle(&[1], 2);
    world.idle(&[1, 2], 1);
    world.ends_with(CLUSTER, "requests", "- - 2");
}

#[test]
fn a_wrong_clock_does_not_move_samples() {
    let mut world = World::new();
    for _ in 0..2 {
        let mut reports = [world.report(1, &[]), world.report(2, &[])];
        reports[0].slot += HOUR;
        reports[1].slot -= HOUR;
        world.tick(&reports);
    }
    world.ends_with(CLUSTER, "requests", "- 2 2");
}

#[test]
fn gaps_do_not_lower_the_averages_of_a_day() {
    let mut world = World::new();
    for slot in 0..2 * HOUR {
        let mut reports = [world.report(1, &[(1, 0, 50)]), world.report(2, &[])];
        reports[0].partitions[0].is_full = true;
        world.tick(&reports[usize::from(slot % 7 == 3)..]);
    }
    for (subject, name, rate) in [(CLUSTER, "requests", 2.0), (queue(1), "sent", 5.0)] {
        let known: Vec<f64> = world.chart(subject, Day).series[name]
            .iter()
            .flatten()
            .copied()
            .collect();
        assert_eq!(known, [rate; (2 * HOUR / BUCKET) as usize]);
    }
}

#[test]
fn many_queues_evict_only_their_own_tenant_and_never_read_as_empty() {
    for count in [300, 2_000] {
        let mut world = World::new();
        let ids = 10_000..10_000 + count;
        let queues: Vec<_> = ids.clone().chain([1]).map(|id| (id, 6, 10)).collect();
        for _ in 0..20 {
            world.tick(&[world.report(1, &queues)]);
        }
        world.idle(&[1], 1);

        world.ends_with(queue(1), "depth", &["6"; 21].join(" "));
        for id in ids.step_by(50) {
            let known: Vec<f64> = world.chart(queue(id), Hour).series["depth"]
                .iter()
                .flatten()
                .copied()
                .collect();
            assert!(
                known.len() < 21 && known.iter().all(|depth| *depth == 6.0),
                "{known:?}"
            );
        }
    }
}

#[test]
fn idle_queues_are_known_again_once_evicted_backlogs_fit() {
    let mut world = World::new();
    let queues: Vec<_> = (10..2_000).map(|id| (id, 6, 0)).collect();
    world.tick(&[world.report(1, &queues)]);
    world.ends_with(queue(10), "depth", "-");
    let drained: Vec<_> = (11..2_000).map(|id| (id, 0, 0)).collect();
    world.tick(&[world.report(1, &drained)]);
    world.idle(&[1], DAY + HOUR);
    world.ends_with(queue(10), "depth", "-");

    assert_eq!(world.tick(&[world.report(1, &[])]), [1]);
    let mut full = world.report(1, &queues[..1]);
    full.partitions[0].is_full = true;
    world.tick(&[full]);
    world.idle(&[1], 1);
    world.ends_with(queue(10), "depth", "- 6 6");
    world.ends_with(queue(1), "depth", "- 0 0");
}

#[test]
fn the_limit_holds_for_any_number_of_tenants() {
    let mut world = World::new();
    let queues: Vec<_> = (0..1_000).map(|tenant| (tenant * 10_000, 6, 0)).collect();
    world.tick(&[world.report(1, &queues)]);
    world.ends_with(CLUSTER, "requests", "1");
    for (id, ..) in queues.into_iter().step_by(50) {
        assert!(!world.chart(queue(id), Hour).series["depth"].contains(&Some(0.0)));
    }
}

#[test]
fn requests_count_for_their_tenant_and_the_cluster() {
    let counter = TrafficCounter::default();
    for ms in (0..198).map(|_| 2).chain([900, 900]) {
        counter.record(&ServedRequest {
            tenant: TenantId::from_number(ms).unwrap(),
            failure: (ms == 900).then_some(RequestFailure::Server),
            latency: Some(Duration::from_millis(ms)),
            messages: [3, 0, 0],
        });
    }
    let rows = counter.take().into_iter();
    let rows = rows.map(|row| {
        (
            row.requests,
            row.sent,
            row.server_errors,
            row.latency_p99_us / 1_000,
        )
    });
    assert_eq!(
        rows.collect::<Vec<_>>(),
        [(198, 594, 0, 2), (2, 6, 2, 1_048), (200, 600, 2, 2)]
    );
    assert!(counter.take().is_empty());
}
