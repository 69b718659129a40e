//! Health checks, metrics and the orderly stop.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::harness::{Client, Setup, TestServer};

#[tokio::test(crate = "seeded", start_paused = true)]
async fn health_readiness_and_metrics_are_served() {
    let server = TestServer::start().await;
    let (mut client, url) = server.client_with_queue().await;
    client
        .refused("DeleteMessage", json!({ "QueueUrl": url }))
        .await;
    let entries = json!([{ "Id": "a", "ReceiptHandle": "garbage" }]);
    let members = json!({ "QueueUrl": url, "Entries": entries });
    client.act("DeleteMessageBatch", members).await;
    assert_eq!(client.get("/livez").await.status, 200);
    assert_eq!(client.get("/readyz").await.status, 200);
    let page = client.get("/metrics").await.body;
    for line in [
        "hikyaku_requests_total{action=\"CreateQueue\",code=\"OK\"} 1",
        "hikyaku_requests_total{action=\"DeleteMessage\",code=\"MissingRequiredParameterException\"} 1",
        "hikyaku_batch_entries_failed_total{action=\"DeleteMessageBatch\",code=\"ReceiptHandleIsInvalid\"} 1",
        "hikyaku_request_duration_seconds_count{action=\"CreateQueue\"} 1",
        "hikyaku_connections 1",
        "hikyaku_queues 1",
        "hikyaku_raft_leader{partition=\"1\"} 1",
        "# TYPE hikyaku_state_bytes gauge",
    ] {
        assert!(
            page.lines().any(|found| found == line),
            "no {line} in\n{page}"
        );
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_probe_may_ask_for_the_head_alone() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    for page in ["/livez", "/readyz"] {
        let answer = client.send(http::Request::head(page), "").await;
        assert_eq!((answer.status, &*answer.body), (200, ""), "{page}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn other_parts_of_the_server_can_add_metrics() {
    let setup = Setup {
        metrics: Some(Arc::new(|page| page.push_str("hikyaku_disk_bytes 1\n"))),
        ..Setup::default()
    };
    let server = TestServer::start_as(setup).await;
    let page = server.client().await.get("/metrics").await.body;
    assert!(page.ends_with("hikyaku_disk_bytes 1\n"), "{page}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn every_answer_has_a_request_id_of_its_own() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    let mut ids = Vec::new();
    for action in ["ListQueues", "ListQueues", "GetQueueUrl", "Nonsense"] {
        let answer = client.ask(action, json!({})).await;
        ids.push(
            answer.headers["x-amzn-requestid"]
                .to_str()
                .unwrap()
                .to_owned(),
        );
        assert_eq!(answer.headers["content-type"], "application/x-amz-json-1.0");
    }
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids.len(), 4);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn what_is_not_served_is_unknown() {
    let server = TestServer::start().await;
    let mut client = server.client().await;
    let answer = client.get("/").await;
    assert_eq!(answer.status, 404);
    assert!(answer.body.contains("<UnknownOperationException"));
    let (status, code, _) = client.refused("Nonsense", json!({})).await;
    assert_eq!((status, code.as_str()), (400, "UnknownOperationException"));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stop_answers_open_polls_and_closes_connections() {
    let server = TestServer::start().await;
    let (mut client, url) = server.client_with_queue().await;
    let poll = json!({ "QueueUrl": url, "WaitTimeSeconds": 20 });
    let waiting = tokio::spawn(async move { client.act("ReceiveMessage", poll).await });
    let mut idle = server.connect();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let begun = tokio::time::Instant::now();
    server.stop.send_replace(true);
    assert_eq!(waiting.await.unwrap(), json!({}));
    assert_eq!(idle.read(&mut [0]).await.unwrap(), 0, "closed");
    assert!(begun.elapsed() < Duration::from_secs(1));
    server.serving.await.unwrap();
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stop_serves_the_first_request_of_a_connection_that_was_just_accepted() {
    let server = TestServer::start().await;
    let (accepted, mut silent) = (server.connect(), server.connect());
    tokio::time::sleep(Duration::from_millis(1)).await;
    server.stop.send_replace(true);
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(Client::over(accepted).await.get("/livez").await.status, 200);
    let closed = tokio::time::timeout(Duration::from_secs(1), silent.read(&mut [0])).await;
    assert_eq!(closed.unwrap().unwrap(), 0);
    server.serving.await.unwrap();
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_stop_accepts_no_more_connections() {
    let server = TestServer::start().await;
    assert!(server.accepts());
    server.stop.send_replace(true);
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert!(!server.accepts());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_draining_gateway_still_answers_and_closes_connections() {
    let server = TestServer::start().await;
    let (mut client, url) = server.client_with_queue().await;
    let poll = json!({ "QueueUrl": url, "WaitTimeSeconds": 20 });
    let waiting = tokio::spawn(async move { client.ask("ReceiveMessage", poll).await });
    let mut idle = server.client().await;
    idle.act("ListQueues", json!({})).await;
    tokio::time::sleep(Duration::from_secs(1)).await;

    server.gateway.drain();
    let ready = server.client().await.get("/readyz").await;
    assert_eq!((ready.status, &*ready.body), (503, "not ready: stopping\n"));
    let message = json!({ "QueueUrl": url, "MessageBody": "a" });
    let sent = idle.ask("SendMessage", message).await;
    for answer in [ready, sent, waiting.await.unwrap()] {
        assert_eq!(answer.headers["connection"], "close");
    }
    let mut raw = server.connect();
    let live = b"GET /livez HTTP/1.1\r\nHost: h\r\n\r\n";
    raw.write_all(live).await.unwrap();
    let mut answer = String::new();
    raw.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_poll_of_a_closed_connection_takes_no_message() {
    let server = TestServer::start().await;
    let (mut client, url) = server.client_with_queue().await;
    let poll = json!({ "QueueUrl": url, "WaitTimeSeconds": 20 });
    let gone = server.receive_without_reading(poll).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    drop(gone);
    tokio::time::sleep(Duration::from_secs(1)).await;
    client
        .act(
            "SendMessage",
            json!({ "QueueUrl": url, "MessageBody": "a" }),
        )
        .await;
    let received = client.receive(&url).await;
    assert_eq!(received[0]["Attributes"]["ApproximateReceiveCount"], "1");
}
