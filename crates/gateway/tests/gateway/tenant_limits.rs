//! The limits of a tenant or its plan. The clock is paused, so buckets refill only while a test sleeps.

use std::num::{NonZeroU32, NonZeroU64};
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_gateway::GatewayLimits;
use hikyaku_metadata::{DEFAULT_PLAN_NAME, Limit, SetPlan, TenantId};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::{Answer, Client, TestServer, limited};
use crate::signers::{
    ALICE, BOB, act, ask, code, form_request, json_request, keys_of, send, send_signed,
};
use crate::tenant_isolation::{arn_of, create};

const THROTTLED: &str = "RequestThrottled";

async fn server_with(limits: GatewayLimits) -> TestServer {
    let access = keys_of(&[ALICE, BOB]).with_anonymous();
    let server = TestServer::start_guarded(access, limited(limits)).await;
    server.node.finalize(false).await.unwrap();
    server
}

async fn server() -> TestServer {
    server_with(GatewayLimits::default()).await
}

/// Gives every tenant these limits.
pub async fn set_limits(server: &TestServer, limits: &[(Limit, u64)]) {
    let plan = SetPlan {
        name: DEFAULT_PLAN_NAME.to_owned(),
        limits: Some(limits.iter().copied().collect()),
    };
    server.node.set_plan(plan).await.unwrap();
}

fn message(url: &str, bytes: usize) -> Value {
    json!({ "QueueUrl": url, "MessageBody": "x".repeat(bytes) })
}

#[track_caller]
fn assert_rejected(answer: &Answer, error: &str, limit: &str) {
    assert_eq!(answer.status, 403, "{answer:?}");
    assert_eq!(code(answer).1, error);
    assert!(answer.body.contains(&format!("({limit})")), "{answer:?}");
}

/// Repeats a request of Alice until it is throttled. Returns how many were admitted, and the error.
async fn until_throttled(client: &mut Client, action: &str, members: &Value) -> (usize, Answer) {
    for admitted in 0..100 {
        let answer = ask(client, ALICE, action, members.clone()).await;
        if answer.body.contains(THROTTLED) {
            return (admitted, answer);
        }
    }
    panic!("{action} is never throttled");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tenant_over_its_send_rate_drains_its_queue() {
    let server = server().await;
    let limits = [(Limit::RequestsPerSecond, 1), (Limit::RequestBurst, 3)];
    set_limits(&server, &limits).await;
    let mut client = server.client().await;
    let url = create(&mut client, ALICE, "q").await;
    let (sent, answer) = until_throttled(&mut client, "SendMessage", &message(&url, 1)).await;
    assert_eq!(sent, 3);
    assert_rejected(&answer, THROTTLED, "requests_per_second = 1");
    let form = form_request("Action=SendMessage&QueueUrl=q&MessageBody=x");
    let answer = send_signed(&mut client, ALICE, "sqs", form).await;
    assert!(
        answer.body.contains("<Code>RequestThrottled</Code>"),
        "{answer:?}"
    );

    act(
        &mut client,
        ALICE,
        "GetQueueUrl",
        json!({ "QueueName": "q" }),
    )
    .await;
    for _ in 0..sent {
        let received = act(
            &mut client,
            ALICE,
            "ReceiveMessage",
            json!({ "QueueUrl": url }),
        )
        .await;
        let handle = &received["Messages"][0]["ReceiptHandle"];
        let delete = json!({ "QueueUrl": url, "ReceiptHandle": handle });
        act(&mut client, ALICE, "DeleteMessage", delete).await;
    }
    let rejections = server.node.limit_rejections().latest_first();
    assert_eq!(
        rejections,
        [(TenantId::DEFAULT, Limit::RequestsPerSecond, 2)]
    );

    set_limits(&server, &[]).await;
    act(&mut client, ALICE, "SendMessage", message(&url, 1)).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn empty_receives_and_invalid_requests_are_limited_too() {
    let server = server().await;
    let mut client = server.client().await;
    let url = create(&mut client, ALICE, "q").await;
    sleep(Duration::from_secs(10)).await;
    set_limits(&server, &[(Limit::RequestsPerSecond, 2)]).await;
    for (action, members) in [
        ("ReceiveMessage", json!({ "QueueUrl": url })),
        (
            "DeleteMessage",
            json!({ "QueueUrl": url, "ReceiptHandle": "none" }),
        ),
        ("SendMessage", json!([])),
    ] {
        let (admitted, _) = until_throttled(&mut client, action, &members).await;
        assert_eq!(admitted, 2, "{action}");
    }
    let (admitted, _) = until_throttled(&mut client, "NoSuchAction", &json!({})).await;
    assert_eq!(admitted, 0);
    act(&mut client, ALICE, "SendMessage", message(&url, 1)).await;
    act(&mut client, BOB, "ListQueues", json!({})).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_message_larger_than_the_burst_is_sent_and_then_repaid() {
    let server = server().await;
    set_limits(&server, &[(Limit::BytesPerSecond, 100)]).await;
    let mut client = server.client().await;
    let large = message(&create(&mut client, ALICE, "q").await, 2_000);
    act(&mut client, ALICE, "SendMessage", large.clone()).await;
    sleep(Duration::from_secs(17)).await;
    let answer = ask(&mut client, ALICE, "SendMessage", large.clone()).await;
    assert_rejected(&answer, THROTTLED, "bytes_per_second = 100");
    sleep(Duration::from_secs(3)).await;
    act(&mut client, ALICE, "SendMessage", large).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_owner_is_charged_for_the_sends_that_its_policy_allows_and_no_others() {
    let server = server().await;
    let mut client = server.client().await;
    let private = message(&create(&mut client, ALICE, "private").await, 1);
    let statement = json!({
        "Effect": "Allow", "Principal": "*", "Action": "sqs:SendMessage", "Resource": arn_of(ALICE, "open"),
    });
    let policy = json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string();
    let members = json!({ "QueueName": "open", "Attributes": { "Policy": policy } });
    let created = act(&mut client, ALICE, "CreateQueue", members).await;
    let open = message(created["QueueUrl"].as_str().unwrap(), 1);
    let own = message(&create(&mut client, BOB, "own").await, 1);
    set_limits(&server, &[(Limit::RequestsPerSecond, 2)]).await;

    for _ in 0..5 {
        ask(&mut client, BOB, "SendMessage", private.clone()).await;
        let answer = send(&mut client, json_request("SendMessage", &private)).await;
        assert_eq!(code(&answer).1, "MissingAuthenticationToken");
    }
    act(&mut client, BOB, "SendMessage", open.clone()).await;
    let answer = send(&mut client, json_request("SendMessage", &open)).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    let answer = ask(&mut client, ALICE, "SendMessage", private).await;
    assert_rejected(&answer, THROTTLED, "requests_per_second = 2");
    for _ in 0..2 {
        act(&mut client, BOB, "SendMessage", own.clone()).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_connection_beyond_the_limit_gets_an_error_and_is_closed() {
    let server = server().await;
    set_limits(&server, &[(Limit::Connections, 1)]).await;
    let (mut first, mut second) = (server.client().await, server.client().await);
    act(&mut first, ALICE, "ListQueues", json!({})).await;
    let answer = ask(&mut second, ALICE, "ListQueues", json!({})).await;
    assert_rejected(&answer, THROTTLED, "connections = 1");
    assert_eq!(answer.headers["connection"], "close");
    sleep(Duration::from_secs(1)).await;
    assert_eq!(server.gateway.connections(), 1);
    let load = server.node.tenant_load(TenantId::DEFAULT).await.unwrap();
    assert_eq!(load.connections, 1);

    act(&mut first, ALICE, "ListQueues", json!({})).await;
    act(&mut server.client().await, BOB, "ListQueues", json!({})).await;
    drop(first);
    sleep(Duration::from_secs(1)).await;
    act(&mut server.client().await, ALICE, "ListQueues", json!({})).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_lower_storage_limit_applies_and_ids_count_towards_a_tenants_own() {
    let server = server_with(GatewayLimits {
        tenant_stored_bytes: NonZeroU64::new(200),
        ..GatewayLimits::default()
    })
    .await;
    let mut client = server.client().await;
    let members = json!({ "QueueName": "q.fifo", "Attributes": { "FifoQueue": "true" } });
    act(&mut client, ALICE, "CreateQueue", members).await;
    let fifo = |id: &str| {
        let id = id.repeat(60);
        json!({ "QueueUrl": "q.fifo", "MessageBody": "x", "MessageGroupId": id, "MessageDeduplicationId": id })
    };
    act(&mut client, ALICE, "SendMessage", fifo("a")).await;
    set_limits(&server, &[(Limit::StoredBytes, 150)]).await;
    act(&mut client, ALICE, "SendMessage", fifo("b")).await;
    let answer = ask(&mut client, ALICE, "SendMessage", fifo("c")).await;
    assert_rejected(&answer, "OverLimit", "stored_bytes = 150");
    let usage = server.node.limit_usage().await;
    let usage: Vec<_> = usage
        .iter()
        .map(|it| (it.limit, it.value, it.used))
        .collect();
    assert_eq!(usage, [(Limit::StoredBytes, 150, 1.0 + 121.0)]);

    set_limits(&server, &[(Limit::StoredBytes, 1_000)]).await;
    let answer = ask(&mut client, ALICE, "SendMessage", fifo("c")).await;
    assert_rejected(&answer, "OverLimit", "limits.tenant_stored_bytes = 200");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_trace_header_counts_towards_the_storage_limit() {
    let server = server_with(GatewayLimits::default()).await;
    let mut client = server.client().await;
    let members = json!({ "QueueName": "traced" });
    act(&mut client, ALICE, "CreateQueue", members).await;
    set_limits(&server, &[(Limit::StoredBytes, 150)]).await;
    let traced = |bytes: usize| {
        let text = format!("{:x<bytes$}", "Root=1-5759e988-bd862e3fe1be46a994272793;");
        let header = json!({ "DataType": "String", "StringValue": text });
        json!({ "QueueUrl": "traced", "MessageBody": "x", "MessageSystemAttributes": { "AWSTraceHeader": header } })
    };
    act(&mut client, ALICE, "SendMessage", traced(356)).await;
    act(&mut client, ALICE, "SendMessage", traced(256)).await;
    let answer = ask(&mut client, ALICE, "SendMessage", traced(356)).await;
    assert_rejected(&answer, "OverLimit", "stored_bytes = 150");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn parallel_creators_get_exactly_the_lower_queue_limit() {
    for (own, configured, limit) in [
        (100, 150, "queues = 100"),
        (150, 100, "limits.tenant_queues = 100"),
    ] {
        let server = server_with(GatewayLimits {
            tenant_queues: NonZeroU32::new(configured),
            ..GatewayLimits::default()
        })
        .await;
        set_limits(&server, &[(Limit::Queues, own)]).await;
        let server = &server;
        let creator = |creator: u32| async move {
            let (mut client, mut created) = (server.client().await, 0);
            loop {
                let members = json!({ "QueueName": format!("q-{creator}-{created}") });
                let answer = ask(&mut client, ALICE, "CreateQueue", members).await;
                if answer.status != 200 {
                    assert_rejected(&answer, "OverLimit", limit);
                    return created;
                }
                created += 1;
            }
        };
        let created = join_all((0..64).map(creator)).await;
        assert_eq!(created.iter().sum::<u32>(), 100);
        assert_eq!(
            server.node.catalogue().queue_count_of(TenantId::DEFAULT),
            100
        );
    }
}
