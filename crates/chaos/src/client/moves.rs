//! The calls of a queue's owner: what empties, removes and moves messages.

use serde_json::{Value, json};

use super::wire::{lacks, list, text};
use super::{CallError, Connection};
use crate::history::ListedTask;

/// As many tasks as one answer can list.
const LISTED_MAX: u32 = 10;

impl Connection {
    /// Drops all messages of a queue.
    pub async fn purge_queue(&mut self, queue_url: &str) -> Result<(), CallError> {
        let body = json!({ "QueueUrl": queue_url });
        self.call("PurgeQueue", &body).await.map(|_| ())
    }

    /// Deletes a queue.
    pub async fn delete_queue(&mut self, queue_url: &str) -> Result<(), CallError> {
        let body = json!({ "QueueUrl": queue_url });
        self.call("DeleteQueue", &body).await.map(|_| ())
    }

    /// Starts to move the messages of a dead-letter queue back to their sources, so many a second at
    /// most, and gives the task's handle.
    pub async fn start_move_task(
        &mut self,
        source_arn: &str,
        rate: Option<u32>,
    ) -> Result<String, CallError> {
        let mut body = json!({ "SourceArn": source_arn });
        if let Some(rate) = rate {
            body["MaxNumberOfMessagesPerSecond"] = json!(rate);
        }
        text(
            &self.call("StartMessageMoveTask", &body).await?,
            "TaskHandle",
        )
    }

    /// Cancels a move task.
    pub async fn cancel_move_task(&mut self, handle: &str) -> Result<(), CallError> {
        let body = json!({ "TaskHandle": handle });
        self.call("CancelMessageMoveTask", &body).await.map(|_| ())
    }

    /// The move tasks of a dead-letter queue, the latest first.
    pub async fn list_move_tasks(
        &mut self,
        source_arn: &str,
    ) -> Result<Vec<ListedTask>, CallError> {
        let body = json!({ "SourceArn": source_arn, "MaxResults": LISTED_MAX });
        let answer = self.call("ListMessageMoveTasks", &body).await?;
        let task = |task: &Value| {
            const MOVED: &str = "ApproximateNumberOfMessagesMoved";
            let moved = task.get(MOVED).and_then(Value::as_u64);
            Ok(ListedTask {
                status: text(task, "Status")?,
                moved: moved.ok_or_else(|| lacks(task, MOVED))?,
            })
        };
        list(&answer, "Results").iter().map(task).collect()
    }
}
