//! What is billed if a client disconnects, and how soon usage is stored, which bounds what a crash can lose.

use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::TenantId;
use hikyaku_records::{Metering, UsageQuery};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::time::sleep;

use crate::contract::events;
use crate::harness::{Setup, TestServer, bodies};
use crate::signers::{form_request, json_request, send};

/// The report interval, and time for the append.
const UNREPORTED: Duration = Duration::from_millis(1_200);

/// How long the disk takes for a flush, during which a client disconnects.
const FLUSH_TIME: Duration = Duration::from_millis(20);

/// Sends a request, disconnects before its response, and gives the server time to finish.
async fn send_and_disconnect(server: &TestServer, request: http::Request<String>) {
    let mut lines = vec!["POST / HTTP/1.1".to_owned()];
    for (name, value) in request.headers() {
        lines.push(format!("{name}: {}", value.to_str().unwrap()));
    }
    let body = request.body();
    lines.push(format!("Content-Length: {}\r\n\r\n{body}", body.len()));
    let mut stream = server.connect();
    stream
        .write_all(lines.join("\r\n").as_bytes())
        .await
        .unwrap();
    sleep(FLUSH_TIME / 2).await;
    drop(stream);
    sleep(FLUSH_TIME * 50).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_change_is_billed_although_its_client_disconnects() {
    let setup = Setup::default();
    let disk = Arc::clone(&setup.disk);
    let server = TestServer::start_as(setup).await;
    server.node.finalize(false).await.unwrap();
    let (mut client, url) = server.client_with_queue().await;
    let created = send(&mut client, form_request("Action=CreateTopic&Name=news")).await;
    assert_eq!(created.status, 200);
    let billed = || server.records.meter().totals()[&TenantId::DEFAULT].quantities;
    // Lets the setup finish, so that the send is the first to wait for the disk.
    sleep(FLUSH_TIME * 25).await;
    disk.set_flush_time(FLUSH_TIME);

    let message = json!({ "QueueUrl": url, "MessageBody": "stored" });
    send_and_disconnect(&server, json_request("SendMessage", &message)).await;
    let received = client.receive(&url).await;
    assert_eq!(bodies(&received), ["stored"]);
    assert_eq!((billed().messages_sent, billed().bytes_in), (1, 6));

    let receipt = json!({ "QueueUrl": url, "ReceiptHandle": received[0]["ReceiptHandle"] });
    send_and_disconnect(&server, json_request("DeleteMessage", &receipt)).await;
    assert_eq!(billed().messages_deleted, 1);

    let publish = "Action=Publish&TopicArn=arn:aws:sns:us-east-1:000000000000:news&Message=m";
    send_and_disconnect(&server, form_request(publish)).await;
    assert_eq!(billed().messages_sent, 2);

    let bus = json!({ "Name": "shop" });
    send_and_disconnect(&server, events::wire::request("CreateEventBus", bus)).await;
    let entries = json!({ "Entries": [{ "EventBusName": "shop", "Source": "s", "DetailType": "d", "Detail": "{}" }] });
    send_and_disconnect(&server, events::wire::request("PutEvents", entries)).await;
    assert_eq!(billed().messages_sent, 3);
    assert_eq!(billed().standard_units, 8);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_receive_is_billed_if_its_client_disconnects_after_it_took_messages() {
    let server = TestServer::start().await;
    let (mut client, url) = server.client_with_queue().await;
    let billed = || server.records.meter().totals()[&TenantId::DEFAULT].quantities;
    let poll = json!({ "QueueUrl": url, "WaitTimeSeconds": 20, "MaxNumberOfMessages": 10 });

    send_and_disconnect(&server, json_request("ReceiveMessage", &poll)).await;
    // The response with these messages does not fit into the connection's buffer.
    for _ in 0..10 {
        let message = json!({ "QueueUrl": url, "MessageBody": "\"".repeat(4_000) });
        client.act("SendMessage", message).await;
    }
    assert_eq!(billed().messages_received, 0);

    send_and_disconnect(&server, json_request("ReceiveMessage", &poll)).await;
    assert_eq!(billed().messages_received, 10);

    // The messages return to the queue. The charge stays, because the client may have read a part of the response.
    let received = client.receive(&url).await;
    assert_eq!(received.len(), 10);
    for message in &received {
        assert_eq!(message["Attributes"]["ApproximateReceiveCount"], "1");
    }
    assert_eq!(billed().messages_received, 20);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_request_is_stored_in_the_usage_within_the_report_interval() {
    let server = TestServer::start().await;
    server.node.finalize(false).await.unwrap();
    let metering = Metering::start(Arc::clone(&server.records));
    let mut client = server.client().await;
    let hour = server.node.clock().wall_ms() / 3_600_000;
    let query = UsageQuery {
        tenant: None,
        hours: hour..hour + 1,
        period_hours: None,
        by_queue: false,
        after: None,
        limit: 10,
    };
    for requests in 1..=5 {
        client.act("ListQueues", json!({})).await;
        sleep(UNREPORTED).await;
        let rows = server.records.usage(query.clone()).await.unwrap();
        let by_action = rows.iter().flat_map(|row| &row.usage.requests);
        assert_eq!(by_action.map(|(_, count)| count).sum::<u64>(), requests);
    }
    metering.stop().await;
}
