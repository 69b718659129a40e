//! Slow commits do not limit an HTTP subscription with a backlog. If its endpoint then stalls and fails, each message gets
//! exactly the attempts of the retry policy, also after a suspension.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_client::query::Form;
use hikyaku_metadata::{SetTenantState, TenantId, TenantState};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::fixture::{self, Fixture, Workload};
use super::tenant::{TOPIC, Tenant, Webhook};
use crate::endpoints::{Behaviour, Endpoints};
use crate::runner::Outcome;
use crate::site::Topology;

const WORKLOADS: &[Workload] = &[|fixture| Box::pin(drain_a_backlog(fixture))];

/// The least throughput, relative to what the concurrent requests allow if commits take no time.
const RATIO_MIN: f64 = 0.8;
const REQUESTS_MAX: usize = 32;

const FLUSH_TIME: Duration = Duration::from_millis(20);
const LINK_LATENCY: Duration = Duration::from_millis(4);
const RESPONSE_TIME: Duration = Duration::from_millis(50);

const MESSAGES: usize = 1_120;
const WARM_UP_MESSAGES: usize = 250;
const MEASURED_MESSAGES: usize = 10 * REQUESTS_MAX;
const BATCH_SIZE: usize = 10;
const PUBLISHERS: usize = 8;

/// Longer than any process counts the tenants of the bootstrap as active.
const ACTIVITY_TIME: Duration = Duration::from_secs(22);

/// Longer than the relay needs for the backlog, and than a prefetched message waits.
const STALL_TIME: Duration = Duration::from_secs(3);

/// Shorter than the visibility timeout, after which a message returns even if its receive was not undone.
const PHASE_LIMIT: Duration = Duration::from_secs(20);

/// The notifications that an endpoint has got.
struct Posts<'a> {
    endpoints: &'a Endpoints,
    port: u16,
    bodies: Vec<String>,
}

impl Posts<'_> {
    fn count(&mut self) -> usize {
        let requests = self.endpoints.hanging();
        assert!(requests <= REQUESTS_MAX, "{requests} concurrent requests");
        self.bodies.extend(self.endpoints.take_bodies(self.port));
        self.bodies.len()
    }

    async fn wait_for(&mut self, expected: usize) {
        let deadline = Instant::now() + PHASE_LIMIT;
        while self.count() < expected {
            assert!(
                Instant::now() < deadline,
                "only {} of {expected} requests arrive",
                self.bodies.len()
            );
            sleep(Duration::from_millis(1)).await;
        }
    }
}

pub fn run(seed: u64) -> Outcome {
    let topology = Topology {
        webhook_descriptors: 4_096,
        ..fixture::TOPOLOGY
    };
    fixture::run_on(seed, topology, WORKLOADS, |cluster| {
        for node in 1..=topology.founders {
            cluster.machine(node).disk().set_flush_time(FLUSH_TIME);
            for other in 1..node {
                cluster.set_latency(node, other, LINK_LATENCY);
            }
        }
    })
}

async fn drain_a_backlog(fixture: &Fixture) {
    let tenant = Tenant::create(fixture, "busy", 1 << 30).await;
    let webhook = tenant.subscribe_webhook(Behaviour::Stalls).await;
    allow_one_retry(&tenant, &webhook).await;
    sleep(ACTIVITY_TIME).await;
    let endpoints = &fixture.site.endpoints;
    let port = webhook.port;
    // Discards the confirmation.
    endpoints.take_bodies(port);
    let mut posts = Posts {
        endpoints,
        port,
        bodies: Vec::new(),
    };
    join_all((0..PUBLISHERS).map(|publisher| publish(&tenant, publisher))).await;
    sleep(STALL_TIME).await;

    endpoints.set_behaviour(port, Behaviour::RespondsAfter(RESPONSE_TIME));
    posts.wait_for(WARM_UP_MESSAGES).await;
    let started = Instant::now();
    posts.wait_for(WARM_UP_MESSAGES + MEASURED_MESSAGES).await;
    let elapsed = started.elapsed();
    let ideal = RESPONSE_TIME * (MEASURED_MESSAGES / REQUESTS_MAX) as u32;
    assert!(
        ideal.div_duration_f64(elapsed) >= RATIO_MIN,
        "commits slow a webhook: {elapsed:?} instead of {ideal:?}"
    );

    set_state(fixture, tenant.id, TenantState::Suspended).await;
    let before = posts.count();
    sleep(Duration::from_secs(1)).await;
    let late = posts.count() - before;
    assert!(late <= REQUESTS_MAX, "{late} requests follow a suspension");
    set_state(fixture, tenant.id, TenantState::Active).await;
    posts
        .wait_for(MESSAGES.min(before + 5 * REQUESTS_MAX))
        .await;

    endpoints.set_behaviour(port, Behaviour::Stalls);
    sleep(STALL_TIME).await;
    let delivered = posts.count();
    endpoints.set_behaviour(port, Behaviour::Fails);
    posts.wait_for(delivered + 2 * (MESSAGES - delivered)).await;
    sleep(Duration::from_secs(1)).await;
    posts.count();
    let mut attempts = BTreeMap::<&String, usize>::new();
    for body in &posts.bodies[delivered..] {
        *attempts.entry(body).or_default() += 1;
    }
    assert_eq!(attempts.len(), MESSAGES - delivered);
    assert!(attempts.values().all(|count| *count == 2), "{attempts:?}");
}

/// Returns as soon as all storage nodes know the state.
async fn set_state(fixture: &Fixture, tenant: TenantId, state: TenantState) {
    let change = SetTenantState { tenant, state };
    fixture
        .node
        .set_tenant_state(change)
        .await
        .expect("the tenant exists");
    for node in fixture.nodes().filter(|node| node.has_storage()) {
        while node
            .catalogue()
            .tenant(tenant)
            .is_none_or(|record| record.state != state)
        {
            sleep(Duration::from_millis(1)).await;
        }
    }
}

async fn allow_one_retry(tenant: &Tenant<'_>, webhook: &Webhook) {
    let policy = json!({ "healthyRetryPolicy": {
        "minDelayTarget": 1, "maxDelayTarget": 1, "numRetries": 1, "numNoDelayRetries": 1,
    } });
    let form = Form::new("SetSubscriptionAttributes")
        .with("SubscriptionArn", &webhook.arn)
        .with("AttributeName", "DeliveryPolicy")
        .with("AttributeValue", &policy.to_string());
    tenant.sns(form).await.expect("the policy is valid");
}

/// Publishes one publisher's part of the messages.
async fn publish(tenant: &Tenant<'_>, publisher: usize) {
    for batch in 0..MESSAGES / PUBLISHERS / BATCH_SIZE {
        let mut form = tenant.form("PublishBatch", TOPIC);
        for entry in 1..=BATCH_SIZE {
            let prefix = format!("PublishBatchRequestEntries.member.{entry}");
            let id = format!("{publisher}-{batch}-{entry}");
            form = form
                .with(&format!("{prefix}.Id"), &id)
                .with(&format!("{prefix}.Message"), &id);
        }
        tenant.sns(form).await.expect("the topic has room");
    }
}
