//! Tenants send, publish, subscribe to each other, replay and delete at random, before and during a failover. What is
//! stored afterwards has to be charged, and consuming has to free all of it.

use std::time::Duration;

use anyhow::ensure;
use futures_util::future::{join, join_all};

use super::fixture::{self, Fixture, Workload, eventually};
use super::tenant::{Format, LIMIT_BYTES, MESSAGE_BYTES, QUEUE, TOPIC, Target, Tenant};
use crate::endpoints::Behaviour;
use crate::runner::Outcome;

const WORKLOADS: &[Workload] = &[|fixture| Box::pin(workload(fixture))];

/// The name of each tenant, and its endpoint. The first is deleted during the failover.
const TENANTS: [(&str, Behaviour); 4] = [
    ("first", Behaviour::Responds),
    ("second", Behaviour::Hangs),
    ("third", Behaviour::Responds),
    ("fourth", Behaviour::Responds),
];

const HISTORY_QUEUE: &str = "recorded";
const QUEUES: [&str; 2] = [QUEUE, HISTORY_QUEUE];
const HISTORY_SECONDS: &str = "60";

/// Of each tenant, before the failover and again during it.
const OPERATIONS: usize = 25;

/// Longer than the history, and than the visibility timeout of what the failed leader was posting.
const IDLE: Duration = Duration::from_secs(180);

const TENANT_LIMIT_BYTES: u64 = 2 * LIMIT_BYTES;

/// By how much a tenant may exceed twice its limit: a report of a leader can miss one publish of each tenant.
const SLACK_BYTES: u64 = TENANTS.len() as u64 * MESSAGE_BYTES;

/// During an election, the bytes of whole partitions are missing from the reports.
const FAILOVER_SLACK_BYTES: u64 = SLACK_BYTES + 2 * TENANT_LIMIT_BYTES;

pub fn run(seed: u64) -> Outcome {
    fixture::run(seed, WORKLOADS)
}

async fn workload(fixture: &Fixture) {
    let created = join_all(TENANTS.map(async |(name, behaviour)| {
        let tenant = Tenant::create(fixture, name, TENANT_LIMIT_BYTES).await;
        create_queue(&tenant, HISTORY_QUEUE).await;
        let webhook = tenant.subscribe_webhook(behaviour).await;
        (tenant, (behaviour == Behaviour::Hangs).then_some(webhook))
    }));
    let (all, hanging): (Vec<_>, Vec<_>) = created.await.into_iter().unzip();
    let publishers = all.iter().cycle().skip(1);
    join_all(
        all.iter()
            .zip(publishers)
            .map(|(tenant, publisher)| tenant.subscribe(publisher, TOPIC)),
    )
    .await;
    join_all(all.iter().map(|tenant| operate(fixture, tenant, &all))).await;
    expect_charged(fixture, &all, &all).await;
    assert_within_allowances(fixture, &all, SLACK_BYTES).await;

    fixture.start_failover().await;
    let remaining = &all[1..];
    let operations = remaining
        .iter()
        .map(|tenant| operate(fixture, tenant, &all));
    join(all[0].delete(), join_all(operations)).await;
    fixture.await_recovery().await;
    expect_charged(fixture, &all, remaining).await;
    assert_within_allowances(fixture, remaining, FAILOVER_SLACK_BYTES).await;

    for (tenant, webhook) in all.iter().zip(hanging) {
        if let Some(webhook) = webhook {
            tenant.unsubscribe(&webhook.arn).await;
        }
    }
    fixture.slept.add(IDLE);
    join_all(
        remaining
            .iter()
            .map(|tenant| tenant.set_history_seconds(HISTORY_QUEUE, "")),
    )
    .await;
    let senders: Vec<_> = all.iter().map(|tenant| tenant.id).collect();
    eventually("consuming does not free all bytes", async || {
        join_all(
            remaining
                .iter()
                .flat_map(|tenant| QUEUES.map(|queue| tenant.consume(queue))),
        )
        .await;
        let retained = fixture.retained_bytes(&senders).await;
        ensure!(retained == 0);
        Ok(())
    })
    .await;
    join_all(
        remaining
            .iter()
            .map(|tenant| tenant.expect_room(Target::Queue(QUEUE), TENANT_LIMIT_BYTES)),
    )
    .await;
}

async fn operate<'a>(fixture: &Fixture, tenant: &Tenant<'a>, all: &[Tenant<'a>]) {
    let mut subscriptions = Vec::new();
    for _ in 0..OPERATIONS {
        let queue = QUEUES[fixture.random_below(QUEUES.len())];
        match fixture.random_below(25) {
            0..10 => _ = tenant.store(Target::Topic(TOPIC), MESSAGE_BYTES).await,
            10..14 => _ = tenant.store(Target::Queue(queue), MESSAGE_BYTES).await,
            14..16 => _ = tenant.consume(queue).await,
            16..20 => {
                let publisher = &all[fixture.random_below(all.len())];
                let format = [Format::Raw, Format::Raw, Format::Envelope][fixture.random_below(3)];
                // The topic may be deleted, or the queue subscribed in the other format.
                subscriptions.extend(
                    tenant
                        .try_subscribe(queue, (publisher, TOPIC), format)
                        .await
                        .ok(),
                );
            }
            // The last replay may still run.
            20..22 => _ = tenant.replay(HISTORY_QUEUE).await,
            22 => {
                if let Some(arn) = subscriptions.pop() {
                    tenant.unsubscribe(&arn).await;
                }
            }
            23 => {
                tenant.delete_topic(TOPIC).await;
                tenant.create_topic(TOPIC).await;
            }
            _ => {
                tenant.delete_queue(queue).await;
                create_queue(tenant, queue).await;
            }
        }
    }
}

async fn create_queue(tenant: &Tenant<'_>, queue: &str) {
    tenant.create_queue(queue).await;
    if queue == HISTORY_QUEUE {
        tenant.set_history_seconds(queue, HISTORY_SECONDS).await;
    }
}

async fn assert_within_allowances(fixture: &Fixture, tenants: &[Tenant<'_>], slack_bytes: u64) {
    for tenant in tenants {
        let held = fixture.held_bytes(tenant.id).await;
        assert!(
            held <= 2 * TENANT_LIMIT_BYTES + slack_bytes,
            "{} exceeds its allowance: {held} bytes are held for a limit of {TENANT_LIMIT_BYTES}",
            tenant.name
        );
    }
}

/// The charges may be higher than what the log retains: envelopes count, and copies that wait share one body.
async fn expect_charged(fixture: &Fixture, all: &[Tenant<'_>], existing: &[Tenant<'_>]) {
    let senders: Vec<_> = all.iter().map(|tenant| tenant.id).collect();
    eventually(
        "stored bytes are charged to no existing tenant",
        async || {
            let mut charged = 0;
            for tenant in existing {
                charged += fixture.charged_bytes(tenant.id).await?;
            }
            let retained = fixture.retained_bytes(&senders).await;
            ensure!(retained <= charged);
            Ok(())
        },
    )
    .await;
}
