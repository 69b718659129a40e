//! What format level 12 adds to a fixture: a large batch that was sent and received, with stored digests.

use anyhow::{Context, ensure};
use hikyaku_chaos::client::Connection;
use hikyaku_cluster_tests::process::Server;
use serde_json::{Value, json};

use super::queue_url::url;

const QUEUE: &str = "old-batches.fifo";

/// More than one byte can count.
const MESSAGES: usize = 300;

/// Of 1,024 times `x`.
const DIGEST: &str = "7265f4d211b56873a381d321f586e4a9";

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let attributes = [("FifoQueue", "true"), ("Hikyaku.MaximumBatchSize", "1000")];
    let queue_url = connection.create_queue(QUEUE, &attributes).await?;
    let entry = |number: usize| {
        let id = number.to_string();
        json!({ "Id": id, "MessageBody": "x".repeat(1_024), "MessageGroupId": "g", "MessageDeduplicationId": id })
    };
    let entries: Vec<Value> = (0..MESSAGES).map(entry).collect();
    let batch = json!({ "QueueUrl": queue_url, "Entries": entries });
    connection.call("SendMessageBatch", &batch).await?;
    receive_all(&mut connection, "1").await
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    receive_all(&mut server.connect().await?, "2").await
}

async fn receive_all(connection: &mut Connection, receive_count: &str) -> anyhow::Result<()> {
    let request = json!({
        "QueueUrl": url(connection, QUEUE).await?, "MaxNumberOfMessages": MESSAGES,
        "VisibilityTimeout": 0, "WaitTimeSeconds": 5, "AttributeNames": ["All"],
    });
    let response = connection.call("ReceiveMessage", &request).await?;
    let messages = response["Messages"]
        .as_array()
        .context("the queue is empty")?;
    ensure!(messages.len() == MESSAGES, "{} messages", messages.len());
    for message in messages {
        ensure!(message["Body"] == "x".repeat(1_024), "{message}");
        ensure!(message["MD5OfBody"] == DIGEST, "{message}");
        ensure!(
            message["Attributes"]["ApproximateReceiveCount"] == receive_count,
            "{message}"
        );
    }
    Ok(())
}
