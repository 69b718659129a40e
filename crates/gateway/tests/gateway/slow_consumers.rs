//! Consumers that request many messages and do not read the answer.

use std::time::Duration;

use hikyaku_gateway::GatewayLimits;
use hikyaku_storage::LogConfig;
use serde_json::json;
use tokio::io::{AsyncReadExt, DuplexStream};
use tokio::time::sleep;

use crate::harness::{Setup, TestServer, limited};

/// Large enough to be processed apart from small answers.
const MESSAGE_BYTES: usize = 80 << 10;
const MESSAGES: usize = 30;
const BODIES_BYTES: usize = 1 << 20;
const BODY_MEMORY: &str = "hikyaku_body_memory_bytes";

async fn server() -> TestServer {
    let limits = GatewayLimits {
        request_bytes: 128 << 10,
        bodies_bytes: BODIES_BYTES,
        ..GatewayLimits::default()
    };
    let log = LogConfig {
        segment_bytes: 1 << 20,
        max_entry_bytes: 256 << 10,
        max_batch_bytes: 256 << 10,
        ..LogConfig::small()
    };
    let setup = Setup {
        log,
        config: limited(limits),
        ..Setup::default()
    };
    TestServer::start_as(setup).await
}

/// Requests ten messages and does not read the answer.
async fn ask_and_wait(server: &TestServer, url: &str) -> DuplexStream {
    let members = json!({ "QueueUrl": url, "MaxNumberOfMessages": 10 });
    server.receive_without_reading(members).await
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn slow_consumers_share_one_limit_and_messages_beyond_it_are_not_received() {
    let server = server().await;
    let (mut client, url) = server.client_with_queue().await;
    for _ in 0..MESSAGES {
        let message = json!({ "QueueUrl": url, "MessageBody": "x".repeat(MESSAGE_BYTES) });
        client.act("SendMessage", message).await;
    }
    let mut slow = Vec::new();
    for _ in 0..8 {
        slow.push(ask_and_wait(&server, &url).await);
        // Longer than a receive waits for memory.
        sleep(Duration::from_secs(2)).await;
    }

    let held = client.metric(BODY_MEMORY).await as usize;
    assert!(held > BODIES_BYTES / 2 && held <= BODIES_BYTES, "{held}");
    let mut told = Vec::new();
    for io in &mut slow {
        let mut answer = [0; 12];
        io.read_exact(&mut answer).await.unwrap();
        told.push(String::from_utf8(answer.to_vec()).unwrap());
    }
    let throttled = told.iter().filter(|it| it.ends_with("403")).count();
    assert_eq!(throttled, 6, "two have their messages: {told:?}");

    let other = client.create("small", json!({})).await;
    let small = json!({ "QueueUrl": other, "MessageBody": "small" });
    client.act("SendMessage", small).await;
    assert_eq!(client.receive(&other).await.len(), 1);

    drop(slow);
    sleep(Duration::from_millis(10)).await;
    let mut received = Vec::new();
    while received.len() < MESSAGES {
        let messages = client.receive(&url).await;
        if messages.is_empty() {
            break;
        }
        received.extend(messages);
    }
    assert_eq!(received.len(), MESSAGES, "unwritten responses are undone");
    for message in received {
        assert_eq!(message["Attributes"]["ApproximateReceiveCount"], "1");
    }
    assert!(client.metric(BODY_MEMORY).await < 1_000.0);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_receive_of_a_hung_consumer_counts_at_any_response_size() {
    let server = server().await;
    let mut client = server.client().await;
    for (name, bytes, is_written) in [("small", 1, true), ("large", MESSAGE_BYTES, false)] {
        let url = client.create(name, json!({})).await;
        for _ in 0..4 {
            let message = json!({ "QueueUrl": url, "MessageBody": "x".repeat(bytes) });
            client.act("SendMessage", message).await;
        }
        let mut hung = ask_and_wait(&server, &url).await;
        // The visibility timeout ends too.
        sleep(GatewayLimits::default().write_timeout + Duration::from_secs(5)).await;
        let mut response = Vec::new();
        hung.read_to_end(&mut response).await.unwrap();
        assert_eq!(response.len() > 4 * bytes, is_written, "{name}");

        client = server.client().await;
        let messages = client.receive(&url).await;
        assert_eq!(
            messages[0]["Attributes"]["ApproximateReceiveCount"], "2",
            "{name}"
        );
    }
}
