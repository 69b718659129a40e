//! Fair shares among tenants without any configured tenant limit: connections, body memory and turns.

use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_gateway::GatewayLimits;
use hikyaku_storage::LogConfig;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{Instant, sleep};

use crate::harness::{Setup, TestServer, limited};
use crate::signers::{ALICE, BOB, Signer, act, ask, code, json_request, keys_of, now};

/// A server on which both tenants have a queue `orders`, and no connection is open.
async fn server_with(limits: GatewayLimits) -> TestServer {
    let server = TestServer::start_as(Setup {
        access: keys_of(&[ALICE, BOB]),
        config: limited(limits),
        log: LogConfig {
            segment_bytes: 1 << 20,
            max_entry_bytes: 256 << 10,
            max_batch_bytes: 256 << 10,
            ..LogConfig::small()
        },
        ..Setup::default()
    })
    .await;
    for signer in [ALICE, BOB] {
        let members = json!({ "QueueName": "orders" });
        act(&mut server.client().await, signer, "CreateQueue", members).await;
    }
    wait_until_idle().await;
    server
}

/// The paused clock moves only once all tasks wait.
async fn wait_until_idle() {
    sleep(Duration::from_millis(100)).await;
}

fn message(bytes: usize) -> Value {
    json!({ "QueueUrl": "orders", "MessageBody": "x".repeat(bytes) })
}

fn poll(wait_seconds: u32) -> Value {
    json!({ "QueueUrl": "orders", "WaitTimeSeconds": wait_seconds, "AttributeNames": ["All"] })
}

/// Writes a signed request to a new connection, without the last `withheld` bytes, and reads nothing.
async fn write(
    server: &TestServer,
    signer: Signer,
    action: &str,
    members: &Value,
    withheld: usize,
) -> DuplexStream {
    let io = write_at_once(server, signer, action, members, withheld).await;
    wait_until_idle().await;
    io
}

/// As [`write`], without waiting for the server.
async fn write_at_once(
    server: &TestServer,
    signer: Signer,
    action: &str,
    members: &Value,
    withheld: usize,
) -> DuplexStream {
    let mut request = json_request(action, members);
    signer.sign("sqs", now(), &mut request);
    let mut text = format!(
        "POST / HTTP/1.1\r\nContent-Length: {}\r\n",
        request.body().len()
    );
    for (name, value) in request.headers() {
        text += &format!("{name}: {}\r\n", value.to_str().unwrap());
    }
    text += &format!("\r\n{}", request.body());
    let mut io = server.connect();
    io.write_all(&text.as_bytes()[..text.len() - withheld])
        .await
        .unwrap();
    io
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_long_poll_ends_early_to_make_room_for_another_tenant() {
    for (connections, connections_per_address) in [(4, 99), (99, 4)] {
        let server = server_with(GatewayLimits {
            connections,
            connections_per_address,
            ..GatewayLimits::default()
        })
        .await;
        let mut polls = Vec::new();
        for _ in 0..4 {
            polls.push(write(&server, ALICE, "ReceiveMessage", &poll(20), 0).await);
        }

        let begun = Instant::now();
        let mut bob = server.client().await;
        act(&mut bob, BOB, "SendMessage", message(1)).await;

        let mut response = String::new();
        polls[0].read_to_string(&mut response).await.unwrap();
        assert!(begun.elapsed() < Duration::from_secs(1));
        assert!(
            response.starts_with("HTTP/1.1 200 ") && response.ends_with("{}"),
            "{response}"
        );
        assert!(response.contains("connection: close\r\n"), "{response}");
        let open = server.gateway.connections_by_tenant();
        assert_eq!(open, [(ALICE.key().0, 3), (BOB.key().0, 1)]);
        assert_eq!(bob.metric("hikyaku_connections_evicted_total").await, 1.0);
        assert_eq!(
            server.gateway.ended_polls(),
            0,
            "counts only those of a shutdown"
        );

        // The evicted poll takes no message with it.
        polls.truncate(1);
        wait_until_idle().await;
        let mut alice = server.client().await;
        act(&mut alice, ALICE, "SendMessage", message(1)).await;
        let received = act(&mut alice, ALICE, "ReceiveMessage", poll(5)).await;
        assert_eq!(
            received["Messages"][0]["Attributes"]["ApproximateReceiveCount"],
            "1"
        );
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn excess_long_polls_are_throttled_and_evict_none() {
    let server = server_with(GatewayLimits {
        connections: 16,
        ..GatewayLimits::default()
    })
    .await;
    let mut polls = Vec::new();
    for _ in 0..20 {
        polls.push(write(&server, ALICE, "ReceiveMessage", &poll(20), 0).await);
    }
    for excess in &mut polls[15..] {
        let mut response = String::new();
        excess.read_to_string(&mut response).await.unwrap();
        assert!(response.contains("RequestThrottled"), "{response}");
    }
    let mut bob = server.client().await;
    act(&mut bob, BOB, "ReceiveMessage", poll(1)).await;
    let evicted = bob.metric("hikyaku_connections_evicted_total").await;
    assert_eq!(evicted, 0.0);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn excess_workers_that_reconnect_at_once_are_rejected_at_a_limited_rate() {
    let server = server_with(GatewayLimits {
        connections: 32,
        ..GatewayLimits::default()
    })
    .await;
    let mut polls = Vec::new();
    for _ in 0..30 {
        polls.push(write(&server, ALICE, "ReceiveMessage", &poll(20), 0).await);
    }

    let begun = Instant::now();
    let mut excess = Vec::new();
    for _ in 0..21 {
        excess.push(write_at_once(&server, ALICE, "ReceiveMessage", &poll(20), 0).await);
        sleep(Duration::from_millis(1)).await;
    }
    for connection in &mut excess {
        let mut response = String::new();
        connection.read_to_string(&mut response).await.unwrap();
        assert!(response.contains("RequestThrottled"), "{response}");
    }

    assert!(begun.elapsed() >= Duration::from_millis(100));
    let mut bob = server.client().await;
    assert_eq!(bob.metric("hikyaku_connections_evicted_total").await, 0.0);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_idle_connection_is_closed_to_make_room_for_another_tenant() {
    let server = server_with(GatewayLimits {
        connections: 2,
        ..GatewayLimits::default()
    })
    .await;
    let mut oldest = write(&server, ALICE, "ListQueues", &json!({}), 0).await;
    let _newer = write(&server, ALICE, "ListQueues", &json!({}), 0).await;

    let begun = Instant::now();
    act(&mut server.client().await, BOB, "SendMessage", message(1)).await;

    oldest.read_to_end(&mut Vec::new()).await.unwrap();
    assert!(begun.elapsed() < Duration::from_secs(1));
}

const BODIES_BYTES: usize = 2 << 20;

/// More than a test connection buffers, and less than the reserve of [`BODIES_BYTES`].
const MESSAGE_BYTES: usize = 66 << 10;

async fn server_with_little_body_memory() -> TestServer {
    server_with(GatewayLimits {
        request_bytes: 128 << 10,
        bodies_bytes: BODIES_BYTES,
        ..GatewayLimits::default()
    })
    .await
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn slow_consumers_leave_body_memory_for_another_tenant() {
    let server = server_with_little_body_memory().await;
    let mut alice = server.client().await;
    for _ in 0..30 {
        act(&mut alice, ALICE, "SendMessage", message(MESSAGE_BYTES)).await;
    }
    let mut slow = Vec::new();
    for _ in 0..29 {
        slow.push(write(&server, ALICE, "ReceiveMessage", &poll(0), 0).await);
    }
    sleep(Duration::from_secs(2)).await;

    let held = alice.metric("hikyaku_body_memory_bytes").await;
    assert!(held > BODIES_BYTES as f64 * 0.8, "{held}");
    let answer = ask(&mut alice, ALICE, "ReceiveMessage", poll(0)).await;
    assert_eq!(code(&answer), (403, "RequestThrottled"));
    let mut bob = server.client().await;
    act(&mut bob, BOB, "SendMessage", message(MESSAGE_BYTES)).await;
    let received = act(&mut bob, BOB, "ReceiveMessage", poll(5)).await;
    assert_eq!(received["Messages"].as_array().unwrap().len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn incomplete_requests_with_a_tenants_key_id_take_neither_its_memory_nor_a_turn() {
    let server = server_with_little_body_memory().await;
    let mut bob = server.client().await;
    act(&mut bob, BOB, "ListQueues", json!({})).await;
    let wrong_secret = Signer {
        secret: ALICE.secret,
        ..BOB
    };
    let (large, mut slow) = (message(MESSAGE_BYTES), Vec::new());
    for _ in 0..30 {
        slow.push(write(&server, wrong_secret, "SendMessage", &large, MESSAGE_BYTES).await);
    }

    let held = bob.metric("hikyaku_body_memory_bytes").await;
    assert!(held > BODIES_BYTES as f64 * 0.8, "{held}");
    act(&mut bob, BOB, "SendMessage", large).await;
    assert_eq!(
        bob.metric("hikyaku_fair_queue_wait_seconds_total").await,
        0.0
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_burst_of_long_polls_waits_for_turns_and_another_tenant_does_not() {
    let server = server_with(GatewayLimits::default()).await;
    let mut bob = server.client().await;
    // The first poll of each queue goes to the leader.
    let mut alice = server.client().await;
    for number in 0..100 {
        let queue = json!({ "QueueName": number.to_string() });
        act(&mut alice, ALICE, "CreateQueue", queue).await;
    }
    // These writes make Bob a steady tenant.
    for _ in 0..10 {
        act(&mut bob, BOB, "SendMessage", message(1)).await;
    }
    let polls = join_all((0..100).map(async |number: u32| {
        let poll = json!({ "QueueUrl": number.to_string(), "WaitTimeSeconds": 1 });
        act(&mut server.client().await, ALICE, "ReceiveMessage", poll).await
    }));
    let quiet = async {
        sleep(Duration::from_millis(1)).await;
        let waiting = bob.metric("hikyaku_fair_queue_requests").await;
        act(
            &mut bob,
            BOB,
            "ListQueueTags",
            json!({ "QueueUrl": "orders" }),
        )
        .await;
        assert!(waiting > 0.0);
        assert_eq!(bob.metric("hikyaku_fair_queue_requests").await, waiting);
        wait_until_idle().await;
        assert_eq!(bob.metric("hikyaku_fair_queue_requests").await, 0.0);
    };
    let (polls, ()) = tokio::join!(polls, quiet);
    assert!(polls.iter().all(|it| *it == json!({})));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_polls_of_an_idle_queue_hold_no_turns() {
    let server = server_with(GatewayLimits::default()).await;
    let mut bob = server.client().await;
    for _ in 0..10 {
        act(&mut bob, BOB, "SendMessage", message(1)).await;
    }

    join_all((0..100).map(|_| async {
        act(&mut server.client().await, ALICE, "ReceiveMessage", poll(1)).await
    }))
    .await;

    let waited = bob.metric("hikyaku_fair_queue_wait_seconds_total").await;
    assert_eq!(waited, 0.0);
}
