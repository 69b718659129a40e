//! Background work, and the resources that it holds, have a budget and a fair share.
//!
//! Computation takes no simulated time, so these checks are about connections and turns.

use std::time::Duration;

use anyhow::ensure;
use futures_util::future::{join, join_all};
use tokio::time::{sleep, timeout};

use super::fixture::{self, Fixture, Workload, eventually};
use super::tenant::{Format, QUEUE, TOPIC, Target, Tenant, Webhook};
use crate::endpoints::{Behaviour, DESCRIPTORS};
use crate::runner::Outcome;
use crate::site::PARTITIONS;

const WORKLOADS: &[Workload] = &[|fixture| Box::pin(within_budgets(fixture))];

/// No tenant here reaches its storage limit.
const LIMIT_BYTES: u64 = 1 << 20;
const MESSAGE_BYTES: u64 = 20;

/// More on each partition than a node has descriptors.
const HANGING_ENDPOINTS: usize = PARTITIONS as usize * (DESCRIPTORS + 1);

/// More outboxes than a tenant has turns.
const FAN_OUT_QUEUES: usize = 30;

/// From a publish until its queue and its endpoint have it. A hanging request holds its connection for 15 s.
const DELIVERY_MAX: Duration = Duration::from_secs(2);

/// Longer than a new leader takes to start posting.
const WEBHOOK_TAKEOVER: Duration = Duration::from_millis(1_500);

/// Shorter than a turn.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);

pub fn run(seed: u64) -> Outcome {
    fixture::run(seed, WORKLOADS)
}

async fn within_budgets(fixture: &Fixture) {
    tokio::select! {
        biased;
        () = watch_budgets(fixture) => {}
        () = serve_a_quiet_tenant(fixture) => {}
    }
}

/// Never ends.
async fn watch_budgets(fixture: &Fixture) {
    loop {
        for (machine, open) in fixture.site.endpoints.connections() {
            assert!(
                open <= DESCRIPTORS,
                "webhooks exceed their budget: node {machine} has {open} connections, and {DESCRIPTORS} descriptors"
            );
        }
        for load in fixture.nodes().map(|node| node.background_load()) {
            assert!(
                load.used_slots <= load.slots_max,
                "the relay exceeds its budget: {load:?}"
            );
        }
        sleep(SAMPLE_INTERVAL).await;
    }
}

/// One neighbour has hanging endpoints, and another a wide fan-out.
async fn serve_a_quiet_tenant(fixture: &Fixture) {
    let quiet = Tenant::create(fixture, "quiet", LIMIT_BYTES).await;
    quiet.subscribe(&quiet, TOPIC).await;
    let webhook = quiet.subscribe_webhook(Behaviour::Responds).await;
    let hanging = Tenant::create(fixture, "hanging", LIMIT_BYTES).await;
    join_all((0..HANGING_ENDPOINTS).map(|_| hanging.subscribe_webhook(Behaviour::Hangs))).await;
    for _ in 0..2 {
        hanging
            .expect_room(Target::Topic(TOPIC), MESSAGE_BYTES)
            .await;
    }
    fan_out(fixture, expect_prompt_delivery(fixture, &quiet, &webhook)).await;

    fixture.start_failover().await;
    fixture.await_recovery().await;
    sleep(WEBHOOK_TAKEOVER).await;
    expect_prompt_delivery(fixture, &quiet, &webhook).await;

    hanging.delete().await;
    eventually("resources are not released", async || {
        ensure!(fixture.site.endpoints.hanging() == 0);
        for load in fixture.nodes().map(|node| node.background_load()) {
            ensure!(load.waiting == 0 && load.used_slots == 0, "{load:?}");
        }
        Ok(())
    })
    .await;
}

/// Publishes to many queues during `meanwhile`. The deliveries have to take turns, and each is metered once.
async fn fan_out(fixture: &Fixture, meanwhile: impl Future<Output = ()>) {
    let tenant = Tenant::create(fixture, "wide", LIMIT_BYTES).await;
    let queues: Vec<_> = (0..FAN_OUT_QUEUES)
        .map(|number| format!("queue-{number}"))
        .collect();
    join_all(queues.iter().map(async |queue| {
        tenant.create_queue(queue).await;
        tenant
            .try_subscribe(queue, (&tenant, TOPIC), Format::Raw)
            .await
            .expect("the topic exists");
    }))
    .await;
    let waited = || -> Duration {
        fixture
            .nodes()
            .map(|node| node.background_load().waited)
            .sum()
    };
    let waited_before = waited();
    let publishes = (0..4).map(|_| tenant.expect_room(Target::Topic(TOPIC), MESSAGE_BYTES));
    let (published, ()) = join(join_all(publishes), meanwhile).await;
    join_all(
        queues
            .iter()
            .map(|queue| tenant.expect_consumed(queue, &published)),
    )
    .await;
    assert!(
        waited() > waited_before,
        "a fan-out beside other tenants waited for no turn"
    );
    let totals = fixture
        .records()
        .filter_map(|records| records.meter().totals().remove(&tenant.id));
    let metered: u64 = totals.map(|totals| totals.quantities.deliveries).sum();
    assert_eq!(
        metered,
        (published.len() * queues.len()) as u64,
        "metered deliveries"
    );
}

async fn expect_prompt_delivery(fixture: &Fixture, quiet: &Tenant<'_>, webhook: &Webhook) {
    eventually("no request hangs", async || {
        ensure!(fixture.site.endpoints.hanging() > 0);
        Ok(())
    })
    .await;
    for _ in 0..2 {
        let delivery = async {
            let number = quiet.expect_room(Target::Topic(TOPIC), MESSAGE_BYTES).await;
            quiet.expect_consumed(QUEUE, &[number]).await;
            quiet.expect_posted(webhook, number).await;
        };
        assert!(
            timeout(DELIVERY_MAX, delivery).await.is_ok(),
            "a quiet tenant gets no fair share: no delivery within {DELIVERY_MAX:?}, while {} requests of another hang",
            fixture.site.endpoints.hanging()
        );
    }
}
