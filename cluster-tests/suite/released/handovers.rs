//! What format level 25 adds to a fixture: a FIFO queue in the middle of two handovers, with forwarded dead letters.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use hikyaku_chaos::client::Connection;
use hikyaku_cluster_tests::process::Server;
use hikyaku_cluster_tests::requests::queue_arn;
use serde_json::json;

use super::queue_url::url;
use super::waiting::WAIT;

const QUEUE: &str = "old-changing.fifo";
const DEAD: &str = "old-changing-dead.fifo";
const GROUPS: usize = 12;

async fn send_round(
    connection: &mut Connection,
    queue_url: &str,
    width: u32,
    body: &str,
) -> anyhow::Result<()> {
    connection
        .set_attributes(queue_url, &[("Hikyaku.Spread", width.to_string())])
        .await?;
    for group in 0..GROUPS {
        let message = json!({
            "QueueUrl": queue_url, "MessageBody": body, "MessageGroupId": group.to_string(), "MessageDeduplicationId": body,
        });
        connection.call("SendMessage", &message).await?;
    }
    Ok(())
}

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let dead_url = connection
        .create_queue(DEAD, &[("FifoQueue", "true")])
        .await?;
    let policy =
        json!({ "deadLetterTargetArn": queue_arn(DEAD), "maxReceiveCount": 1 }).to_string();
    let attributes = [
        ("FifoQueue", "true"),
        ("DeduplicationScope", "messageGroup"),
        ("Hikyaku.Spread", "1"),
        ("RedrivePolicy", policy.as_str()),
    ];
    let queue_url = connection.create_queue(QUEUE, &attributes).await?;
    send_round(&mut connection, &queue_url, 2, "dead").await?;
    let receive =
        json!({ "QueueUrl": queue_url, "MaxNumberOfMessages": 10, "VisibilityTimeout": 0 });
    WAIT.until("all messages are dead letters", async || {
        connection.call("ReceiveMessage", &receive).await?;
        Ok(connection.counts(&dead_url).await?.total() == GROUPS as u64)
    })
    .await?;
    for (width, body) in [(2, "a"), (3, "b"), (1, "c")] {
        send_round(&mut connection, &queue_url, width, body).await?;
    }
    Ok(())
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    for (queue, expected) in [(QUEUE, "abc"), (DEAD, "dead")] {
        let queue_url = url(&mut connection, queue).await?;
        let receive =
            json!({ "QueueUrl": queue_url, "MaxNumberOfMessages": 10, "AttributeNames": ["All"] });
        let mut groups = BTreeMap::<String, String>::new();
        WAIT.until("the queue is empty", async || {
            let response = connection.call("ReceiveMessage", &receive).await?;
            for message in response["Messages"].as_array().into_iter().flatten() {
                let group = groups.entry(message["Attributes"]["MessageGroupId"].to_string());
                group
                    .or_default()
                    .push_str(message["Body"].as_str().context("a body")?);
                let delete =
                    json!({ "QueueUrl": queue_url, "ReceiptHandle": message["ReceiptHandle"] });
                connection.call("DeleteMessage", &delete).await?;
            }
            Ok(connection.counts(&queue_url).await?.total() == 0)
        })
        .await?;
        ensure!(
            groups.values().eq([expected; GROUPS]),
            "{queue}: {groups:?}"
        );
    }
    Ok(())
}
