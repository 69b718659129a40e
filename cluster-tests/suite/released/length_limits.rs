//! What format level 27 adds to a fixture: a queue that is full under each of its length limits.

use anyhow::ensure;
use hikyaku_chaos::client::Connection;
use hikyaku_cluster_tests::process::Server;
use serde_json::json;

use super::queue_url::url;

/// Each queue has room for the body `kept`, and no more.
const QUEUES: [(&str, &str, &str); 2] = [
    ("old-short", "Hikyaku.MaxMessages", "1"),
    ("old-small", "Hikyaku.MaxBytes", "4"),
];

pub async fn fill(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    for (queue, limit, value) in QUEUES {
        let queue_url = connection.create_queue(queue, &[(limit, value)]).await?;
        let request = json!({ "QueueUrl": queue_url, "MessageBody": "kept" });
        connection.call("SendMessage", &request).await?;
        expect_full(&mut connection, queue, limit).await?;
    }
    Ok(())
}

pub async fn check(server: &Server) -> anyhow::Result<()> {
    let mut connection = server.connect().await?;
    for (queue, limit, _) in QUEUES {
        expect_full(&mut connection, queue, limit).await?;
        let request =
            json!({ "QueueUrl": url(&mut connection, queue).await?, "WaitTimeSeconds": 5 });
        let response = connection.call("ReceiveMessage", &request).await?;
        ensure!(response["Messages"][0]["Body"] == "kept", "{response}");
    }
    Ok(())
}

async fn expect_full(connection: &mut Connection, queue: &str, limit: &str) -> anyhow::Result<()> {
    let entries = json!([{ "Id": "a", "MessageBody": "x" }]);
    let request = json!({ "QueueUrl": url(connection, queue).await?, "Entries": entries });
    let response = connection.call("SendMessageBatch", &request).await?;
    let error = response["Failed"][0]["Message"].as_str();
    ensure!(
        error.is_some_and(|error| error.contains(limit)),
        "{response}"
    );
    Ok(())
}
