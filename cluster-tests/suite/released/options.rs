//! What format level 9 adds to a fixture: priorities, a time to live, an expired dead letter, a backoff, a scheduled message,
//! a history with a running replay, and an archive.
//!
//! Long delays, histories and archives use the wall clock, so the checks depend on the age of the fixture. The running replay
//! keeps its history at any age.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, ensure};
use hikyaku_chaos::client::Connection;
use hikyaku_client::query::{Form, text};
use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::requests::{queue_arn, subscription};
use serde_json::{Value, json};

use super::curl::curl;
use super::queue_url::url;
use super::waiting::WAIT;

const JOBS: &str = "old-jobs";
const EXPIRED: &str = "old-expired";
const LATER: &str = "old-later.fifo";
const HISTORY: &str = "old-history.fifo";
const COPIES: &str = "old-copies.fifo";
const ARCHIVED: &str = "old-archived.fifo";
const ARCHIVE: &str = "arn:aws:sns:us-east-1:000000000000:old-archive.fifo";

/// The long delay, and how long the history and the archive keep messages.
const YEAR: Duration = Duration::from_hours(365 * 24);
/// Around the end of that year, the test's own duration decides what it finds.
const MARGIN: Duration = Duration::from_hours(1);
/// At one message per second, their replay outlasts the shutdown.
const BODIES: [&str; 8] = ["0", "1", "2", "3", "4", "5", "6", "7"];

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let connection = &mut server.connect().await?;
    fill_jobs(connection).await?;

    let (fifo, year) = (("FifoQueue", "true"), YEAR.as_secs().to_string());
    for (queue, attributes) in [
        (LATER, &[fifo, ("Hikyaku.MaximumDelaySeconds", &year)][..]),
        (HISTORY, &[fifo, ("Hikyaku.HistorySeconds", &year)]),
        (COPIES, &[fifo]),
        (ARCHIVED, &[fifo]),
    ] {
        connection.create_queue(queue, attributes).await?;
    }
    let mut scheduled = in_group(LATER, "scheduled");
    scheduled["DelaySeconds"] = json!(YEAR.as_secs());
    connection.call("SendMessage", &scheduled).await?;

    let archive = ("ArchivePolicy", r#"{"MessageRetentionPeriod":"365"}"#);
    let create = Form::new("CreateTopic").with("Name", "old-archive.fifo");
    let create = create.with_attributes(&[("FifoTopic", "true"), archive]);
    connection.query(create).await?;
    for body in BODIES {
        let message = in_group(HISTORY, body);
        connection.call("SendMessage", &message).await?;
        let publish = Form::new("Publish")
            .with("TopicArn", ARCHIVE)
            .with("Message", body)
            .with("MessageGroupId", "g")
            .with("MessageDeduplicationId", body);
        connection.query(publish).await?;
    }
    take(connection, HISTORY, BODIES.len()).await.map(drop)
}

async fn fill_jobs(connection: &mut Connection) -> anyhow::Result<()> {
    let expired = connection.create_queue(EXPIRED, &[]).await?;
    let arn = format!("arn:aws:sqs:us-east-1:000000000000:{EXPIRED}");
    let redrive = json!({ "deadLetterTargetArn": arn, "maxReceiveCount": 5 }).to_string();
    let attributes = [
        ("RedrivePolicy", redrive.as_str()),
        ("Hikyaku.Priorities", "true"),
        ("Hikyaku.OnExpiry", "DeadLetter"),
        (
            "Hikyaku.Backoff",
            r#"{"minSeconds":86400,"maxSeconds":86400}"#,
        ),
    ];
    let jobs = connection.create_queue(JOBS, &attributes).await?;
    let number = |value: u32| json!({ "DataType": "Number", "StringValue": value.to_string() });
    for (body, attributes) in [
        ("backing off", json!({})),
        ("expired", json!({ "Hikyaku.TtlSeconds": number(1) })),
        ("low", json!({ "Hikyaku.Priority": number(0) })),
        ("expiring", json!({ "Hikyaku.TtlSeconds": number(86_400) })),
        ("urgent", json!({ "Hikyaku.Priority": number(3) })),
    ] {
        let message =
            json!({ "QueueUrl": jobs, "MessageBody": body, "MessageAttributes": attributes });
        connection.call("SendMessage", &message).await?;
        if body == "backing off" {
            let receive = json!({ "QueueUrl": jobs, "VisibilityTimeout": 0 });
            connection.call("ReceiveMessage", &receive).await?;
        }
    }
    let has_expired = async || {
        let counts = connection.counts(&expired).await;
        Ok(counts.is_ok_and(|counts| counts.visible == 1))
    };
    WAIT.until("a dead letter", has_expired).await
}

/// Starts the replay that is running when the fixture is written.
pub fn start_replay(server: &Server) -> anyhow::Result<()> {
    let request = json!({ "QueueUrl": HISTORY, "DestinationQueueUrl": COPIES, "Rate": 1 });
    let started = operate(server, "StartReplay", &request)?;
    ensure!(started["Replay"]["Status"] == "Running", "{started}");
    Ok(())
}

/// The tenant must have room for the copies.
pub async fn check(server: &Server) -> anyhow::Result<()> {
    let connection = &mut server.connect().await?;
    check_jobs(server, connection).await?;

    let copies = take(connection, COPIES, BODIES.len()).await?;
    let is_copy = |it: &Value| it["Attributes"]["Hikyaku.ReplayOf"].is_string();
    ensure!(
        bodies(&copies) == BODIES && copies.iter().all(is_copy),
        "{copies:?}"
    );

    let described = operate(server, "DescribeReplay", &json!({ "QueueUrl": HISTORY }))?;
    let written_ms = described["Replay"]["StartedMs"].as_u64();
    let written = UNIX_EPOCH + Duration::from_millis(written_ms.context("a replay has a time")?);
    let age = written.elapsed().unwrap_or_default();
    if age + MARGIN < YEAR {
        let later = url(connection, LATER).await?;
        let counts = connection.counts(&later).await?;
        ensure!((counts.delayed, counts.total()) == (1, 1), "{counts:?}");
        return check_archive(connection).await;
    }
    if age > YEAR + MARGIN {
        let due = take(connection, LATER, 1).await?;
        ensure!(bodies(&due) == ["scheduled"], "{due:?}");
    }
    Ok(())
}

async fn check_jobs(server: &Server, connection: &mut Connection) -> anyhow::Result<()> {
    let peeked = operate(server, "PeekMessages", &json!({ "QueueUrl": JOBS }))?;
    let find = |body: &str| {
        let mut messages = peeked["Messages"].as_array().into_iter().flatten();
        let found = messages.find(|it| it["Body"] == body);
        found.with_context(|| format!("{peeked}"))
    };
    ensure!(find("backing off")?["WaitsFor"] == "Backoff", "{peeked}");
    let ttl_seconds = find("expiring")?["ExpiresInSeconds"].as_u64();
    ensure!(ttl_seconds.is_some_and(|it| it > 80_000), "{peeked}");
    let jobs = take(connection, JOBS, 3).await?;
    ensure!(bodies(&jobs) == ["urgent", "expiring", "low"], "{jobs:?}");
    let dead = take(connection, EXPIRED, 1).await?;
    let reason = &dead[0]["Attributes"]["Hikyaku.DeadLetterReason"];
    ensure!(reason == "Expired", "{dead:?}");
    Ok(())
}

async fn check_archive(connection: &mut Connection) -> anyhow::Result<()> {
    let policy = r#"{"PointType":"Timestamp","StartingPoint":"2026-01-01T00:00:00Z"}"#;
    let subscribe = subscription(ARCHIVE, &queue_arn(ARCHIVED))
        .with_attributes(&[("RawMessageDelivery", "true"), ("ReplayPolicy", policy)]);
    let subscribed = connection.query(subscribe).await?;
    ensure!(text(&subscribed, "SubscriptionArn").is_some());
    let replayed = take(connection, ARCHIVED, BODIES.len()).await?;
    ensure!(bodies(&replayed) == BODIES, "{replayed:?}");
    Ok(())
}

/// Below level 9, options and archives are rejected, and the attributes of messages are ordinary data.
pub async fn check_rejected(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let priorities = [("Hikyaku.Priorities", "true")];
    let queue = connection.create_queue("new", &priorities).await;
    let archive = ("ArchivePolicy", r#"{"MessageRetentionPeriod":"1"}"#);
    let create = Form::new("CreateTopic").with("Name", "new.fifo");
    let create = create.with_attributes(&[("FifoTopic", "true"), archive]);
    for result in [queue, connection.query(create).await] {
        let error = format!("{result:?}");
        ensure!(error.contains("cluster finalize"), "{error}");
    }
    let message = json!({
        "QueueUrl": connection.create_queue("new", &[]).await?,
        "MessageBody": "m",
        "MessageAttributes": { "Hikyaku.Priority": { "DataType": "String", "StringValue": "high" } },
    });
    connection.call("SendMessage", &message).await?;
    Ok(())
}

fn in_group(queue: &str, body: &str) -> Value {
    json!({ "QueueUrl": queue, "MessageBody": body, "MessageGroupId": "g", "MessageDeduplicationId": body })
}

fn bodies(messages: &[Value]) -> Vec<&str> {
    messages
        .iter()
        .filter_map(|it| it["Body"].as_str())
        .collect()
}

/// Receives and deletes messages one by one.
async fn take(
    connection: &mut Connection,
    queue: &str,
    count: usize,
) -> anyhow::Result<Vec<Value>> {
    let queue_url = url(connection, queue).await?;
    let receive = json!({
        "QueueUrl": queue_url,
        "WaitTimeSeconds": 1,
        "MessageSystemAttributeNames": ["Hikyaku.ReplayOf", "Hikyaku.DeadLetterReason"],
    });
    let mut taken = Vec::new();
    for _ in 0..count + 60 {
        let response = connection.call("ReceiveMessage", &receive).await?;
        if let Some(message) = response["Messages"].get(0) {
            let delete =
                json!({ "QueueUrl": queue_url, "ReceiptHandle": message["ReceiptHandle"] });
            connection.call("DeleteMessage", &delete).await?;
            taken.push(message.clone());
        }
        if taken.len() == count {
            return Ok(taken);
        }
    }
    anyhow::bail!("{queue} has only {taken:?}")
}

/// Runs an admin operation of the default tenant.
fn operate(server: &Server, operation: &str, request: &Value) -> anyhow::Result<Value> {
    let path = format!("/console/api/sqs/default/{operation}");
    let output = curl(server, "POST", &path, request).output()?;
    serde_json::from_slice(&output.stdout).with_context(|| format!("{output:?}"))
}
