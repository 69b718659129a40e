//! What format level 22 adds to a fixture: a receive with a byte limit that was undone, with its counts and tokens.

use anyhow::{Context, ensure};
use hikyaku_cluster_tests::process::Server;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::queue_url::url;
use super::waiting::WAIT;

const QUEUE: &str = "old-undone.fifo";
const MESSAGES: usize = 8;

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let rate = format!("{MESSAGES}/86400:{MESSAGES}");
    let attributes = [
        ("FifoQueue", "true"),
        ("VisibilityTimeout", "43200"),
        ("Hikyaku.Rate", rate.as_str()),
    ];
    let queue_url = connection.create_queue(QUEUE, &attributes).await?;
    for number in 0..MESSAGES {
        // JSON escapes each quote, so the response has 8 MB, which exceeds the buffers of a socket.
        let message = json!({
            "QueueUrl": queue_url, "MessageBody": "\"".repeat(500_000),
            "MessageGroupId": "g", "MessageDeduplicationId": number.to_string(),
        });
        connection.call("SendMessage", &message).await?;
    }
    let body =
        json!({ "QueueUrl": queue_url, "MaxNumberOfMessages": MESSAGES, "WaitTimeSeconds": 5 })
            .to_string();
    let request = format!(
        "POST / HTTP/1.1\r\nHost: {}\r\nX-Amz-Target: AmazonSQS.ReceiveMessage\r\n\
         Content-Type: application/x-amz-json-1.0\r\nContent-Length: {}\r\n\r\n{body}",
        server.address(),
        body.len()
    );
    let mut consumer = TcpStream::connect(server.address()).await?;
    consumer.write_all(request.as_bytes()).await?;
    let mut status = [0; 12];
    consumer.read_exact(&mut status).await?;
    ensure!(status.ends_with(b"200"), "{}", status.escape_ascii());
    WAIT.until("the messages are in flight", async || {
        Ok(connection.counts(&queue_url).await?.in_flight > 0)
    })
    .await?;
    drop(consumer);
    WAIT.until("the receive is undone", async || {
        Ok(connection.counts(&queue_url).await?.in_flight == 0)
    })
    .await
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    let request = json!({
        "QueueUrl": url(&mut connection, QUEUE).await?, "MaxNumberOfMessages": MESSAGES,
        "WaitTimeSeconds": 5, "AttributeNames": ["All"],
    });
    let response = connection.call("ReceiveMessage", &request).await?;
    let messages = response["Messages"]
        .as_array()
        .context("no message is receivable")?;
    ensure!(messages.len() == MESSAGES, "{} messages", messages.len());
    for message in messages {
        let attributes = &message["Attributes"];
        ensure!(attributes["ApproximateReceiveCount"] == "1", "{attributes}");
    }
    Ok(())
}
