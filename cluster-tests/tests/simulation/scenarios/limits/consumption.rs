//! A tenant that consumes its messages gets below its limit again. Each workload that consumes ends with a send of the whole limit.

use futures_util::future::join;
use tokio::time::sleep;

use super::fixture::{self, Fixture, QUOTA_REFRESH, Workload};
use super::tenant::{LIMIT_BYTES, MESSAGE_BYTES, QUEUE, TOPIC, Target, Tenant};
use crate::endpoints::Behaviour;
use crate::runner::Outcome;

const WORKLOADS: &[Workload] = &[
    |fixture| Box::pin(publish_behind_another_tenant(fixture)),
    |fixture| Box::pin(subscribe_to_each_other(fixture)),
    |fixture| Box::pin(subscribe_to_a_larger_tenant(fixture)),
    |fixture| Box::pin(replay_a_full_history(fixture)),
    |fixture| Box::pin(dead_letter_to_a_full_tenant(fixture)),
    |fixture| Box::pin(leave_a_delivery_waiting(fixture)),
];

/// Enough new topics for one to be placed on each partition.
const TOPICS_MAX: usize = 20;

pub fn run(seed: u64) -> Outcome {
    fixture::run(seed, WORKLOADS)
}

/// A tenant's own messages are in one outbox with a large message of another tenant, and behind it.
async fn publish_behind_another_tenant(fixture: &Fixture) {
    let tenant = Tenant::create(fixture, "behind", LIMIT_BYTES).await;
    let other = Tenant::create(fixture, "ahead", LIMIT_BYTES).await;
    let topic = create_topic_beside(fixture, &other, &tenant).await;
    tenant.subscribe(&tenant, TOPIC).await;
    tenant.subscribe(&other, &topic).await;
    let sent = tenant
        .expect_room(Target::Queue(QUEUE), LIMIT_BYTES / 2)
        .await;
    sleep(QUOTA_REFRESH).await;
    let foreign = other.expect_room(Target::Topic(&topic), LIMIT_BYTES).await;
    let mut expected = vec![sent, foreign];
    // It is rejected if the other message has arrived and is counted already.
    expected.extend(tenant.store(Target::Topic(TOPIC), MESSAGE_BYTES).await);
    tenant.expect_consumed(QUEUE, &expected).await;

    fixture.start_failover().await;
    let own = tenant
        .expect_room(Target::Topic(TOPIC), MESSAGE_BYTES)
        .await;
    tenant.expect_consumed(QUEUE, &[own]).await;
    tenant.expect_room(Target::Queue(QUEUE), LIMIT_BYTES).await;
}

/// Two tenants each publish their whole limit to the queue of the other, at once.
async fn subscribe_to_each_other(fixture: &Fixture) {
    let left = Tenant::create(fixture, "left", LIMIT_BYTES).await;
    let right = Tenant::create(fixture, "right", LIMIT_BYTES).await;
    join(left.subscribe(&right, TOPIC), right.subscribe(&left, TOPIC)).await;
    fixture.start_failover().await;
    let exchange = async |publisher: &Tenant<'_>, subscriber: &Tenant<'_>| {
        for _ in 0..2 {
            let published = publisher
                .expect_room(Target::Topic(TOPIC), LIMIT_BYTES)
                .await;
            subscriber.expect_consumed(QUEUE, &[published]).await;
        }
    };
    join(exchange(&left, &right), exchange(&right, &left)).await;
    for tenant in [left, right] {
        tenant.expect_room(Target::Queue(QUEUE), LIMIT_BYTES).await;
    }
}

/// Each message of the publisher exceeds the subscriber's limit, but not its allowance.
async fn subscribe_to_a_larger_tenant(fixture: &Fixture) {
    let publisher = Tenant::create(fixture, "large", LIMIT_BYTES).await;
    let subscriber = Tenant::create(fixture, "small", 3 * MESSAGE_BYTES / 2).await;
    subscriber.subscribe(&publisher, TOPIC).await;
    let published = publisher
        .fill(Target::Topic(TOPIC), 2 * MESSAGE_BYTES)
        .await;
    fixture.start_failover().await;
    subscriber.expect_consumed(QUEUE, &published).await;
    subscriber
        .expect_room(Target::Queue(QUEUE), MESSAGE_BYTES)
        .await;
    publisher
        .expect_room(Target::Queue(QUEUE), LIMIT_BYTES)
        .await;
}

/// A history takes the whole limit, and is replayed.
async fn replay_a_full_history(fixture: &Fixture) {
    let tenant = Tenant::create(fixture, "replaying", LIMIT_BYTES).await;
    tenant.set_history_seconds(QUEUE, "3600").await;
    let mut sent = Vec::new();
    for _ in 0..2 {
        let number = tenant
            .expect_room(Target::Queue(QUEUE), LIMIT_BYTES / 2)
            .await;
        tenant.expect_consumed(QUEUE, &[number]).await;
        sent.push(number);
    }
    sleep(QUOTA_REFRESH).await;
    assert_eq!(
        tenant.store(Target::Queue(QUEUE), MESSAGE_BYTES).await,
        None,
        "the history fills the limit"
    );
    tenant.replay(QUEUE).await.expect("the queue has a history");
    fixture.start_failover().await;
    tenant.expect_consumed(QUEUE, &sent).await;
    tenant.set_history_seconds(QUEUE, "").await;
    tenant.expect_room(Target::Queue(QUEUE), LIMIT_BYTES).await;
}

/// An endpoint rejects a message while the owner of its dead-letter queue has no room.
async fn dead_letter_to_a_full_tenant(fixture: &Fixture) {
    let publisher = Tenant::create(fixture, "rejected", LIMIT_BYTES).await;
    let owner = Tenant::create(fixture, "full", LIMIT_BYTES).await;
    let webhook = publisher.subscribe_webhook(Behaviour::Rejects).await;
    publisher.set_dead_letter_queue(&webhook, &owner).await;
    let sent = owner.expect_room(Target::Queue(QUEUE), LIMIT_BYTES).await;
    sleep(QUOTA_REFRESH).await;
    let rejected = publisher
        .expect_room(Target::Topic(TOPIC), MESSAGE_BYTES)
        .await;
    publisher.expect_posted(&webhook, rejected).await;
    // A failover before the attempt has ended would hide the message for its whole visibility timeout.
    sleep(QUOTA_REFRESH).await;
    fixture.start_failover().await;
    owner.expect_consumed(QUEUE, &[sent, rejected]).await;
    publisher
        .expect_room(Target::Queue(QUEUE), LIMIT_BYTES)
        .await;
}

/// A full subscriber consumes nothing. The final check for empty outboxes passes only if lifting its limit releases the delivery.
async fn leave_a_delivery_waiting(fixture: &Fixture) {
    let publisher = Tenant::create(fixture, "waiting", LIMIT_BYTES).await;
    let subscriber = Tenant::create(fixture, "idle", LIMIT_BYTES).await;
    subscriber.subscribe(&publisher, TOPIC).await;
    subscriber
        .expect_room(Target::Queue(QUEUE), LIMIT_BYTES)
        .await;
    sleep(QUOTA_REFRESH).await;
    publisher
        .expect_room(Target::Topic(TOPIC), MESSAGE_BYTES)
        .await;
    fixture.start_failover().await;
}

/// Creates a topic on the partition of another tenant's [`TOPIC`], and returns its name.
async fn create_topic_beside(
    fixture: &Fixture,
    owner: &Tenant<'_>,
    neighbour: &Tenant<'_>,
) -> String {
    let partition = |tenant: &Tenant<'_>, name: &str| {
        let topic = fixture.node.catalogue().topic(tenant.id, name);
        topic.expect("the topic exists").descriptor.spread[0]
    };
    for name in (0..TOPICS_MAX).map(|number| format!("topic-{number}")) {
        owner.create_topic(&name).await;
        fixture
            .node
            .read_barrier()
            .await
            .expect("the metadata has a leader");
        if partition(owner, &name) == partition(neighbour, TOPIC) {
            return name;
        }
    }
    panic!("no topic is placed on the wanted partition");
}
