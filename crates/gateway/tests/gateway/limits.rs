//! The limits of requests and connections.

use std::time::Duration;

use hikyaku_gateway::GatewayLimits;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep};

use crate::harness::{Client, TestServer, limited};

/// The head of a request with a body of this length.
fn head(length: usize) -> String {
    format!(
        "POST / HTTP/1.1\r\nHost: h\r\nX-Amz-Target: AmazonSQS.ListQueues\r\n\
         Content-Length: {length}\r\n\r\n"
    )
}

/// Whether `/metrics` has this line.
async fn counted(client: &mut Client, line: &str) -> bool {
    let page = client.get("/metrics").await.body;
    page.lines().any(|found| found == line)
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_body_beyond_the_limit_is_refused_before_it_is_sent() {
    let limits = GatewayLimits {
        request_bytes: 10_000,
        ..GatewayLimits::default()
    };
    let server = TestServer::start_with(limited(limits)).await;
    let mut io = server.connect();
    let head = "POST / HTTP/1.1\r\nHost: h\r\nX-Amz-Target: AmazonSQS.ListQueues\r\n\
                Content-Length: 200000\r\n\r\n";
    io.write_all(head.as_bytes()).await.unwrap();
    let mut answer = String::new();
    io.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
    assert!(answer.contains("connection: close\r\n"), "{answer}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_client_that_sends_its_whole_body_first_gets_the_answer() {
    let limits = GatewayLimits {
        request_bytes: 10_000,
        ..GatewayLimits::default()
    };
    let server = TestServer::start_with(limited(limits)).await;
    let mut io = server.connect();
    io.write_all(head(200_000).as_bytes()).await.unwrap();
    // More than fits in the stream's buffer, so the server has to read it.
    io.write_all(&[b' '; 200_000]).await.unwrap();
    let mut answer = String::new();
    io.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 413 "), "{answer}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn bodies_beyond_the_memory_for_all_are_throttled_before_they_are_read() {
    let limits = GatewayLimits {
        bodies_bytes: 64 << 10,
        ..GatewayLimits::default()
    };
    let server = TestServer::start_with(limited(limits)).await;
    let (mut client, url) = server.client_with_queue().await;
    let mut slow = server.connect();
    let head = "POST / HTTP/1.1\r\nHost: h\r\nX-Amz-Target: AmazonSQS.ListQueues\r\n\
                Content-Length: 60000\r\n\r\n";
    slow.write_all(head.as_bytes()).await.unwrap();
    tokio::time::sleep(Duration::from_millis(10)).await;
    let large = json!({ "QueueUrl": url, "MessageBody": "x".repeat(8_000) });
    let (status, code, _) = client.refused("SendMessage", large.clone()).await;
    assert_eq!((status, code.as_str()), (403, "RequestThrottled"));
    drop(slow);
    tokio::time::sleep(Duration::from_millis(10)).await;
    client.act("SendMessage", large).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn headers_beyond_the_limits_are_refused() {
    let server = TestServer::start().await;
    let many = "X-H: 1\r\n".repeat(101);
    let long = format!("X-H: {}\r\n", "x".repeat(17 << 10));
    for headers in [many, long] {
        let mut io = server.connect();
        let head = format!("GET /livez HTTP/1.1\r\nHost: h\r\n{headers}\r\n");
        io.write_all(head.as_bytes()).await.unwrap();
        let mut answer = String::new();
        io.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 431 "), "{answer}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_head_has_ten_seconds_however_it_is_sent() {
    let server = TestServer::start().await;
    for pieces in [
        &[""][..],
        &["P"],
        &["POST / ", "HTTP/1.1\r\n", "Host: h\r\n"],
    ] {
        let mut slow = server.connect();
        let begun = Instant::now();
        for piece in pieces {
            slow.write_all(piece.as_bytes()).await.unwrap();
            sleep(Duration::from_secs(3)).await;
        }
        let mut answer = Vec::new();
        slow.read_to_end(&mut answer).await.ok();
        assert_eq!(begun.elapsed().as_secs(), 10, "{pieces:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_slow_body_times_out_and_a_long_poll_does_not() {
    let server = TestServer::start().await;
    let (mut client, url) = server.client_with_queue().await;
    for (every_s, ends_at_s) in [(11, 10), (3, 30)] {
        let mut slow = server.connect();
        slow.write_all(head(90).as_bytes()).await.unwrap();
        let begun = Instant::now();
        let mut answer = [0; 512];
        let ended = loop {
            tokio::select! {
                _ = slow.read(&mut answer) => break begun.elapsed(),
                () = sleep(Duration::from_secs(every_s)) => slow.write_all(b"{").await.unwrap(),
            }
        };
        assert_eq!(ended.as_secs(), ends_at_s, "a byte every {every_s} s");
    }
    let poll = json!({ "QueueUrl": url, "WaitTimeSeconds": 20 });
    assert_eq!(client.act("ReceiveMessage", poll).await, json!({}));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_an_authenticated_connection_may_stay_unused() {
    let server = TestServer::start().await;
    let mut stranger = server.connect();
    stranger
        .write_all(b"GET /livez HTTP/1.1\r\nHost: h\r\n\r\n")
        .await
        .unwrap();
    let begun = Instant::now();
    let mut answer = String::new();
    stranger.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    assert_eq!(begun.elapsed().as_secs(), 10);

    let mut client = server.client().await;
    client.act("ListQueues", json!({})).await;
    // Load balancers keep a connection for as long.
    sleep(Duration::from_secs(3_600)).await;
    client.act("ListQueues", json!({})).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_unused_connection_is_closed_in_time_after_any_request() {
    let limits = GatewayLimits {
        idle_timeout: Duration::from_secs(120),
        ..GatewayLimits::default()
    };
    let server = TestServer::start_with(limited(limits)).await;
    let (_, url) = server.client_with_queue().await;
    for wait_s in [0, 20] {
        let body = json!({ "QueueUrl": url, "WaitTimeSeconds": wait_s }).to_string();
        let request = head(body.len()).replace("ListQueues", "ReceiveMessage") + &body;
        let mut io = server.connect();
        io.write_all(request.as_bytes()).await.unwrap();
        let begun = Instant::now();
        let mut answer = String::new();
        io.read_to_string(&mut answer).await.unwrap();
        assert!(answer.ends_with("{}"), "{answer}");
        assert_eq!(begun.elapsed().as_secs(), wait_s + 120);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn connections_beyond_the_limit_are_closed_at_once() {
    let limits = GatewayLimits {
        connections: 2,
        connections_per_address: 1,
        ..GatewayLimits::default()
    };
    let server = TestServer::start_with(limited(limits)).await;
    let mut client = Client::over(server.connect_from([10, 0, 0, 1])).await;
    client.act("ListQueues", json!({})).await;
    let mut second = server.connect_from([10, 0, 0, 1]);
    assert_eq!(second.read(&mut [0]).await.unwrap(), 0, "closed");
    let _other = server.connect_from([10, 0, 0, 2]);
    let mut third = server.connect_from([10, 0, 0, 3]);
    assert_eq!(third.read(&mut [0]).await.unwrap(), 0, "closed");
    let name = "hikyaku_connections_refused_total";
    for limit in ["connections", "connections_per_address"] {
        let line = format!("{name}{{limit=\"{limit}\"}} 1");
        assert!(counted(&mut client, &line).await, "{line}");
    }
    drop(client);
    sleep(Duration::from_millis(1)).await;
    let mut client = Client::over(server.connect_from([10, 0, 0, 1])).await;
    client.act("ListQueues", json!({})).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn unauthenticated_requests_share_a_fixed_amount_of_memory() {
    let limits = GatewayLimits {
        unproved_bytes: 32 << 10,
        ..GatewayLimits::default()
    };
    let server = TestServer::start_with(limited(limits)).await;
    let mut client = server.client().await;
    client.act("ListQueues", json!({})).await;
    let mut held = Vec::new();
    for _ in 0..3 {
        let mut slow = server.connect();
        slow.write_all(b"POST ").await.unwrap();
        held.push(slow);
    }
    sleep(Duration::from_millis(1)).await;
    client.act("ListQueues", json!({})).await;
    let mut one_more = server.connect();
    one_more.write_all(b"POST ").await.unwrap();
    sleep(Duration::from_millis(1)).await;
    let mut refused = server.connect();
    refused.write_all(b"POST ").await.unwrap();
    assert_eq!(refused.read(&mut [0]).await.unwrap(), 0, "closed");
    let _silent = server.connect();

    drop((held, one_more));
    sleep(Duration::from_millis(1)).await;
    let line = "hikyaku_connections_refused_total{limit=\"unproved_bytes\"} 1";
    assert!(counted(&mut client, line).await);
    // The body of an unauthenticated request counts as it arrives, and is refused at the limit.
    let mut large = server.connect();
    large.write_all(head(40_000).as_bytes()).await.unwrap();
    large.write_all(&[b' '; 39_000]).await.ok();
    let mut answer = String::new();
    large.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 403 "), "{answer}");
    assert!(answer.contains("RequestThrottled"), "{answer}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn http_2_is_not_served() {
    let server = TestServer::start().await;
    let mut io = server.connect();
    io.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        .await
        .unwrap();
    let mut answer = Vec::new();
    io.read_to_end(&mut answer).await.unwrap();
    let answer = String::from_utf8_lossy(&answer);
    assert!(
        answer.is_empty() || answer.starts_with("HTTP/1.1 4"),
        "{answer}"
    );
}
