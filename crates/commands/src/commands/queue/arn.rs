//! Looks up the ARN of a queue.

use crate::connection::sqs::TenantQueues;
use serde_json::{Value, json};

/// The ARN of a queue.
pub async fn arn(queues: &mut TenantQueues, queue: &str) -> anyhow::Result<Value> {
    let input = json!({ "QueueUrl": queue, "AttributeNames": ["QueueArn"] });
    let mut answer = queues.run("GetQueueAttributes", &input).await?;
    Ok(answer["Attributes"]["QueueArn"].take())
}
