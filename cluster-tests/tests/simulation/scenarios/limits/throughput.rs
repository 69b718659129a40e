//! A busy tenant keeps its throughput beside a nearly idle one.
//!
//! Computation takes no simulated time, so any loss comes from a window or a pace.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::fixture::{self, Fixture, Workload};
use super::tenant::{Format, QUEUE, Target, Tenant};
use crate::runner::Outcome;

/// The least throughput beside the other tenant, relative to the throughput without it.
const RATIO_MIN: f64 = 0.9;

/// Seeds alternate between these durations of a flush, in ms.
const FLUSH_MS: [u64; 2] = [2, 10];

/// Constant, so that two measurements are comparable.
const LINK_LATENCY: Duration = Duration::from_millis(4);

/// Longer than any process counts a tenant as active.
const ACTIVITY_SECONDS: u32 = 22;

/// Longer than all processes take to learn of an active tenant.
const DISCOVERY: Duration = Duration::from_secs(3);

/// No tenant here reaches its storage limit.
const LIMIT_BYTES: u64 = 1 << 30;
const SMALL_BYTES: u64 = 20;
const LARGE_BYTES: u64 = 16 << 10;

/// Twice as many outboxes as the smallest share has turns.
const FAN_OUT_QUEUES: u64 = 48;

const WARM_UP_ROUNDS: usize = 6;
const MEASURED_ROUNDS: usize = 10;

/// Small sends, large sends and round trips.
pub fn requests(seed: u64) -> Outcome {
    const WORKLOADS: &[Workload] = &[|fixture| Box::pin(compare_requests(fixture))];
    run(seed, WORKLOADS)
}

/// Raw and signed messages to many queues.
pub fn fan_out(seed: u64) -> Outcome {
    const WORKLOADS: &[Workload] = &[|fixture| Box::pin(compare_fan_out(fixture))];
    run(seed, WORKLOADS)
}

fn run(seed: u64, workloads: &'static [Workload]) -> Outcome {
    fixture::run_prepared(seed, workloads, |cluster| {
        let flush = Duration::from_millis(FLUSH_MS[seed as usize % FLUSH_MS.len()]);
        for node in 1..=cluster.site.topology.founders {
            cluster.machine(node).disk().set_flush_time(flush);
            for other in (1..node).chain([cluster.router()]) {
                cluster.set_latency(node, other, LINK_LATENCY);
            }
        }
    })
}

async fn compare_requests(fixture: &Fixture) {
    let busy = Tenant::create(fixture, "busy", LIMIT_BYTES).await;
    busy.create_queue("consumed").await;
    let small = async || send(&busy, QUEUE, SMALL_BYTES).await;
    let large = async || send(&busy, QUEUE, LARGE_BYTES).await;
    let round_trip = async || {
        send(&busy, "consumed", SMALL_BYTES).await;
        busy.consume("consumed").await;
    };
    compare(fixture, &busy, async || {
        vec![
            ("small sends", time_clients(64, &small).await),
            ("round trips", time_clients(48, &round_trip).await),
            ("large sends", time_clients(18, &large).await),
        ]
    })
    .await;
    busy.delete_queue(QUEUE).await;
}

async fn compare_fan_out(fixture: &Fixture) {
    let busy = &Tenant::create(fixture, "busy", LIMIT_BYTES).await;
    busy.create_topic("raw").await;
    busy.create_topic("signed").await;
    join_all((0..FAN_OUT_QUEUES).map(|number| async move {
        let queue = format!("queue-{number}");
        busy.create_queue(&queue).await;
        for (topic, format) in [("raw", Format::Raw), ("signed", Format::Envelope)] {
            let subscribed = busy.try_subscribe(&queue, (busy, topic), format).await;
            subscribed.expect("the topic exists");
        }
    }))
    .await;
    let raw = async || deliver(fixture, busy, "raw").await;
    let signed = async || deliver(fixture, busy, "signed").await;
    compare(fixture, busy, async || {
        // Shares of background work grow more slowly than the window of requests.
        for _ in 0..WARM_UP_ROUNDS {
            raw().await;
            signed().await;
        }
        vec![
            ("raw fan-out", time_clients(1, &raw).await),
            ("signed fan-out", time_clients(1, &signed).await),
        ]
    })
    .await;
}

/// Publishes a message, and waits until all its copies are delivered.
async fn deliver(fixture: &Fixture, tenant: &Tenant<'_>, topic: &str) {
    let delivered = || -> u64 {
        fixture
            .records()
            .filter_map(|records| records.meter().totals().remove(&tenant.id))
            .map(|totals| totals.quantities.deliveries)
            .sum()
    };
    let expected = delivered() + FAN_OUT_QUEUES;
    tenant.expect_room(Target::Topic(topic), SMALL_BYTES).await;
    while delivered() < expected {
        sleep(Duration::from_millis(1)).await;
    }
}

/// Runs `measure` without and with a second tenant. It returns the name and the duration of each load.
async fn compare(
    fixture: &Fixture,
    busy: &Tenant<'_>,
    measure: impl AsyncFn() -> Vec<(&'static str, Duration)>,
) {
    let idle = Tenant::create(fixture, "idle", LIMIT_BYTES).await;
    send_each_second(busy, ACTIVITY_SECONDS).await;
    let single = Box::pin(measure()).await;

    let second_run = Box::pin(async {
        sleep(DISCOVERY).await;
        measure().await
    });
    let shared = tokio::select! {
        biased;
        () = send_each_second(&idle, u32::MAX) => unreachable!("the simulation ends earlier"),
        shared = second_run => shared,
    };

    for ((load, before), (_, after)) in single.iter().zip(&shared) {
        assert!(
            before.div_duration_f64(*after) >= RATIO_MIN,
            "a nearly idle tenant slows {load}: {single:?} without it, and {shared:?} with it"
        );
    }
}

/// The mean time that concurrent clients take for the measured rounds.
async fn time_clients(clients: u32, round: &impl AsyncFn()) -> Duration {
    let times = join_all((0..clients).map(|_| async move {
        for _ in 0..WARM_UP_ROUNDS {
            round().await;
        }
        let started = Instant::now();
        for _ in 0..MEASURED_ROUNDS {
            round().await;
        }
        started.elapsed()
    }));
    times.await.into_iter().sum::<Duration>() / clients
}

async fn send_each_second(tenant: &Tenant<'_>, seconds: u32) {
    for _ in 0..seconds {
        send(tenant, QUEUE, SMALL_BYTES).await;
        sleep(Duration::from_secs(1)).await;
    }
}

async fn send(tenant: &Tenant<'_>, queue: &str, bytes: u64) {
    tenant.expect_room(Target::Queue(queue), bytes).await;
}
