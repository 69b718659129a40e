//! A steady tenant is protected from a flood, and slower disks do not count as a flood.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_metadata::TenantId;
use tokio::time::{Instant, sleep, timeout};

use super::fixture::{self, Fixture, Workload};
use super::tenant::{QUEUE, Target, Tenant};
use crate::runner::Outcome;
use crate::site::Topology;

/// No tenant here reaches its storage limit.
const LIMIT_BYTES: u64 = 1 << 30;
const SMALL_BYTES: u64 = 20;

const FAST_FLUSH: Duration = Duration::from_millis(2);
const SLOW_FLUSH: Duration = Duration::from_millis(100);
const LINK_LATENCY: Duration = Duration::from_millis(1);

/// Computation takes no simulated time, so replication is the contended resource. It carries about 2,000 of the flood's
/// messages per second.
const LINK_BYTES_PER_SECOND: u64 = 1_400_000;
const FLOOD_BYTES: u64 = 600;
const FLOOD_CLIENTS: u32 = 300;
const FLOOD_ROUNDS: u32 = 48;

/// A router whose first writes belong to a flood overestimates the latency of an idle cluster. Reports of the steady
/// tenant's delays then lower the router's target in three steps, one per second, beginning after up to 2 s.
const ADAPTATION: Duration = Duration::from_secs(5);

/// The pause after each send of the steady tenant.
const STEADY_PAUSE: Duration = Duration::from_millis(40);

/// Longer than a router counts a tenant as active after a request.
const ACTIVITY: Duration = Duration::from_secs(11);

/// Longer than the metadata leader takes to learn of a steady tenant.
const DISCOVERY: Duration = Duration::from_secs(4);

/// Too many for the router to take the latency of their writes as its baseline.
const BUSY_CLIENTS: u32 = 32;

/// A share needs 5 s to double beside a steady tenant.
const RECOVERY_MAX: Duration = Duration::from_secs(25);

/// The flood enters through the router, and the steady tenant uses a node's gateway.
pub fn flood_elsewhere(seed: u64) -> Outcome {
    const WORKLOADS: &[Workload] = &[|fixture| Box::pin(flood_the_router(fixture))];
    run(seed, WORKLOADS)
}

/// All disks become slower while a tenant keeps the router busy.
pub fn slower_disks(seed: u64) -> Outcome {
    const WORKLOADS: &[Workload] = &[|fixture| Box::pin(slow_down_disks(fixture))];
    run(seed, WORKLOADS)
}

fn run(seed: u64, workloads: &'static [Workload]) -> Outcome {
    // Small peer messages and segments would add flushes to each write.
    let topology = Topology {
        message_bytes: None,
        entry_bytes: 256 << 10,
        ..fixture::TOPOLOGY
    };
    fixture::run_on(seed, topology, workloads, |cluster| {
        for node in 1..=cluster.site.topology.founders {
            cluster.machine(node).disk().set_flush_time(FAST_FLUSH);
            for other in (1..node).chain([cluster.router()]) {
                cluster.set_latency(node, other, LINK_LATENCY);
            }
        }
    })
}

async fn flood_the_router(fixture: &Fixture) {
    let noisy = &Tenant::create(fixture, "noisy", LIMIT_BYTES).await;
    let mut steady = Tenant::create(fixture, "steady", LIMIT_BYTES).await;
    let queue = create_queue_beside(fixture, &steady, noisy.id).await;
    steady.connect_to(1);
    sleep(ACTIVITY).await;
    set_bandwidth(fixture, Some(LINK_BYTES_PER_SECOND));
    let usual = median_latency_during(&steady, &queue, sleep(DISCOVERY)).await;

    let began = Instant::now();
    let flood = join_all((0..FLOOD_CLIENTS).map(|_| async move {
        for _ in 0..FLOOD_ROUNDS {
            noisy.expect_room(Target::Queue(QUEUE), FLOOD_BYTES).await;
        }
    }));
    let mut flood = pin!(flood);
    let adaptation = timeout(ADAPTATION, flood.as_mut());
    let adapting = median_latency_during(&steady, &queue, adaptation).await;
    let flooded = median_latency_during(&steady, &queue, flood).await;
    let flood_latency = began.elapsed() / FLOOD_ROUNDS;

    // Without protection, both tenants wait in the same queue.
    println!("steady: {usual:?}, then {adapting:?}, then {flooded:?}; flood: {flood_latency:?}");
    assert!(
        flooded < usual + flood_latency / 5,
        "a steady tenant waits behind a flood"
    );
    set_bandwidth(fixture, None);
    noisy.delete_queue(QUEUE).await;
}

/// Creates a queue on the partition of the neighbour's queue, and returns its name.
async fn create_queue_beside(
    fixture: &Fixture,
    tenant: &Tenant<'_>,
    neighbour: TenantId,
) -> String {
    let partition_of = |owner: TenantId, name: &str| {
        let record = fixture.node.catalogue().find(owner, name);
        record.expect("the queue exists").descriptor.spread[0]
    };
    for number in 0..30 {
        let name = format!("queue-{number}");
        tenant.create_queue(&name).await;
        assert!(fixture.node.read_barrier().await.is_ok());
        if partition_of(tenant.id, &name) == partition_of(neighbour, QUEUE) {
            return name;
        }
    }
    panic!("no new queue is placed on the neighbour's partition");
}

fn set_bandwidth(fixture: &Fixture, bytes_per_second: Option<u64>) {
    for node in 1..=fixture.site.topology.founders {
        for other in 1..node {
            fixture
                .site
                .links
                .set_bandwidth(node, other, bytes_per_second);
        }
    }
}

/// Sends steadily until `meanwhile` completes.
async fn median_latency_during(
    tenant: &Tenant<'_>,
    queue: &str,
    meanwhile: impl Future,
) -> Duration {
    let mut latencies = Vec::new();
    let sends = async {
        loop {
            let began = Instant::now();
            tenant.expect_room(Target::Queue(queue), SMALL_BYTES).await;
            latencies.push(began.elapsed());
            sleep(STEADY_PAUSE).await;
        }
    };
    tokio::select! {
        biased;
        _ = meanwhile => {}
        () = sends => {}
    }
    latencies.sort_unstable();
    *latencies
        .get(latencies.len() / 2)
        .expect("a send completes")
}

async fn slow_down_disks(fixture: &Fixture) {
    let busy = &Tenant::create(fixture, "busy", LIMIT_BYTES).await;
    let other = Tenant::create(fixture, "other", LIMIT_BYTES).await;
    median_latency_during(busy, QUEUE, sleep(DISCOVERY)).await;

    fixture.set_flush_time(SLOW_FLUSH);
    let load = join_all((0..BUSY_CLIENTS).map(|_| send_forever(busy)));
    let router = fixture.nodes().last().expect("the router runs");
    let mut shares = Vec::new();
    let growth = async {
        while shares.last().is_none_or(|share: &f64| *share < 2.0) {
            sleep(Duration::from_millis(250)).await;
            router.background().note_limited(other.id);
            shares.extend(router.background().share(other.id));
        }
    };
    let grown = tokio::select! {
        biased;
        _ = load => unreachable!("the load never ends"),
        grown = timeout(RECOVERY_MAX, growth) => grown,
    };

    assert!(grown.is_ok(), "the share stays small: {shares:.2?}");
    fixture.set_flush_time(FAST_FLUSH);
    busy.delete_queue(QUEUE).await;
}

async fn send_forever(tenant: &Tenant<'_>) {
    loop {
        tenant.expect_room(Target::Queue(QUEUE), SMALL_BYTES).await;
    }
}
