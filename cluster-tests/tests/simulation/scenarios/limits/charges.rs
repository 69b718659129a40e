//! Every stored byte is charged to one existing tenant, who can see where it is and can free it.

use anyhow::ensure;
use futures_util::future::join_all;
use tokio::time::sleep;

use super::fixture::{self, Fixture, QUOTA_REFRESH, Workload, eventually};
use super::tenant::{Format, LIMIT_BYTES, MESSAGE_BYTES, QUEUE, TOPIC, Target, Tenant};
use crate::endpoints::Behaviour;
use crate::runner::Outcome;

const WORKLOADS: &[Workload] = &[
    |fixture| Box::pin(delete_with_backlog(fixture, Deleted::Subscription)),
    |fixture| Box::pin(delete_with_backlog(fixture, Deleted::Topic)),
    |fixture| Box::pin(delete_with_backlog(fixture, Deleted::Publisher)),
    |fixture| Box::pin(delete_with_backlog(fixture, Deleted::Queue)),
    |fixture| Box::pin(delete_with_backlog(fixture, Deleted::Subscriber)),
    |fixture| Box::pin(delete_topics_repeatedly(fixture)),
    |fixture| Box::pin(publish_in_envelopes(fixture)),
    |fixture| Box::pin(fill_a_webhook_buffer(fixture)),
];

#[derive(Clone, Copy, Debug)]
enum Deleted {
    Subscription,
    Topic,
    Publisher,
    Queue,
    Subscriber,
}

pub fn run(seed: u64) -> Outcome {
    fixture::run(seed, WORKLOADS)
}

/// A topic has a backlog for the full queue of another tenant, and one of the parts is deleted.
async fn delete_with_backlog(fixture: &Fixture, deleted: Deleted) {
    let publisher = Tenant::create(
        fixture,
        &format!("publisher-no-{deleted:?}"),
        LIMIT_BYTES / 2,
    )
    .await;
    let subscriber =
        Tenant::create(fixture, &format!("subscriber-no-{deleted:?}"), LIMIT_BYTES).await;
    let subscription = subscriber.subscribe(&publisher, TOPIC).await;
    let sent = subscriber.fill(Target::Queue(QUEUE), MESSAGE_BYTES).await;
    sleep(QUOTA_REFRESH).await;
    let published = publisher.fill(Target::Topic(TOPIC), MESSAGE_BYTES).await;
    expect_charges(
        fixture,
        &[(&publisher, 0), (&subscriber, sent.len() + published.len())],
    )
    .await;

    match deleted {
        Deleted::Subscription => publisher.unsubscribe(&subscription).await,
        Deleted::Topic => publisher.delete_topic(TOPIC).await,
        Deleted::Publisher => publisher.delete().await,
        Deleted::Queue => subscriber.delete_queue(QUEUE).await,
        Deleted::Subscriber => subscriber.delete().await,
    }
    let remaining = match deleted {
        Deleted::Subscription | Deleted::Topic | Deleted::Publisher => [sent, published].concat(),
        Deleted::Queue | Deleted::Subscriber => Vec::new(),
    };
    let charges = [(&publisher, 0), (&subscriber, remaining.len())];
    expect_charges(fixture, &charges).await;
    fixture.start_failover().await;
    fixture.await_recovery().await;
    expect_charges(fixture, &charges).await;

    if !remaining.is_empty() {
        subscriber.expect_consumed(QUEUE, &remaining).await;
        expect_charges(fixture, &[(&publisher, 0), (&subscriber, 0)]).await;
    }
    if !matches!(deleted, Deleted::Publisher) {
        publisher
            .expect_room(Target::Queue(QUEUE), LIMIT_BYTES / 2)
            .await;
    }
}

/// The backlogs that deleted topics leave behind share one allowance, and none is dropped.
async fn delete_topics_repeatedly(fixture: &Fixture) {
    let publisher = Tenant::create(fixture, "repeating-publisher", LIMIT_BYTES).await;
    let subscriber = Tenant::create(fixture, "full-subscriber", LIMIT_BYTES).await;
    let mut accepted = vec![
        subscriber
            .expect_room(Target::Queue(QUEUE), LIMIT_BYTES)
            .await,
    ];
    sleep(QUOTA_REFRESH).await;
    for topic in ["first", "second", "third"] {
        publisher.create_topic(topic).await;
        subscriber.subscribe(&publisher, topic).await;
        for _ in 0..2 {
            accepted.extend(publisher.store(Target::Topic(topic), LIMIT_BYTES / 2).await);
        }
        publisher.delete_topic(topic).await;
        // The requests are sequential, so the slack is the one that a leader's report can miss.
        let held = fixture.held_bytes(subscriber.id).await;
        assert!(
            held <= 2 * LIMIT_BYTES + LIMIT_BYTES / 2,
            "{held} bytes are held for a limit of {LIMIT_BYTES}"
        );
    }
    assert!(accepted.len() >= 3, "the allowance took {accepted:?}");
    fixture.start_failover().await;
    subscriber.expect_consumed(QUEUE, &accepted).await;
    expect_charges(fixture, &[(&publisher, 0), (&subscriber, 0)]).await;
}

/// Envelopes are many times larger than their messages, and the limit applies to them.
async fn publish_in_envelopes(fixture: &Fixture) {
    let (limit_bytes, queues) = (3 * LIMIT_BYTES, [QUEUE, "second", "third"]);
    let tenant = Tenant::create(fixture, "envelopes", limit_bytes).await;
    for queue in queues {
        tenant.create_queue(queue).await;
        tenant
            .try_subscribe(queue, (&tenant, TOPIC), Format::Envelope)
            .await
            .expect("the topic exists");
    }
    let published = tenant.fill(Target::Topic(TOPIC), 20).await;
    fixture.start_failover().await;
    let sizes = join_all(queues.map(|queue| tenant.expect_consumed(queue, &published))).await;
    let stored: u64 = sizes.iter().sum();
    // The leaders' reports can miss the publish that is in progress.
    let one_publish = stored / published.len() as u64;
    assert!(
        stored <= 2 * limit_bytes + one_publish,
        "{stored} bytes of envelopes were stored under a limit of {limit_bytes}"
    );
    expect_charges(fixture, &[(&tenant, 0)]).await;
}

/// What waits for a hanging endpoint is charged until its subscription ends.
async fn fill_a_webhook_buffer(fixture: &Fixture) {
    let tenant = Tenant::create(fixture, "hanging", LIMIT_BYTES).await;
    let webhook = tenant.subscribe_webhook(Behaviour::Hangs).await;
    let published = tenant.fill(Target::Topic(TOPIC), MESSAGE_BYTES).await;
    tenant.expect_posted(&webhook, published[0]).await;
    eventually("a webhook's buffer is not charged", async || {
        let retained = fixture.retained_bytes(&[tenant.id]).await;
        let charged = fixture.charged_bytes(tenant.id).await?;
        ensure!(retained == published.len() as u64 * MESSAGE_BYTES);
        // Headers count as well.
        ensure!(charged >= retained);
        Ok(())
    })
    .await;
    fixture.start_failover().await;
    tenant.unsubscribe(&webhook.arn).await;
    expect_charges(fixture, &[(&tenant, 0)]).await;
}

/// Each tenant has to be charged for exactly so many messages, and the log has to retain just as many.
async fn expect_charges(fixture: &Fixture, expected: &[(&Tenant<'_>, usize)]) {
    let senders: Vec<_> = expected.iter().map(|(tenant, _)| tenant.id).collect();
    eventually("stored bytes are not charged to their owner", async || {
        let mut total = 0;
        for (tenant, messages) in expected {
            let (charged, stored) = (
                fixture.charged_bytes(tenant.id).await?,
                *messages as u64 * MESSAGE_BYTES,
            );
            ensure!(
                charged == stored,
                "{} stores {stored} bytes, and is charged {charged}",
                tenant.name
            );
            total += charged;
        }
        let retained = fixture.retained_bytes(&senders).await;
        ensure!(
            retained == total,
            "the log retains {retained} bytes for {}, and {total} are charged",
            expected[0].0.name
        );
        Ok(())
    })
    .await;
}
