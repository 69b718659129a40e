//! Finds the queues of a fixture.

use hikyaku_chaos::client::Connection;

pub async fn url(connection: &mut Connection, queue: &str) -> anyhow::Result<String> {
    let asked = serde_json::json!({ "QueueName": queue });
    let answer = connection.call("GetQueueUrl", &asked).await?;
    Ok(answer["QueueUrl"].as_str().unwrap_or_default().to_owned())
}
