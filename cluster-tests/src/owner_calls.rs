//! The calls of a queue's owner. Each is recorded in the history.

use hikyaku_chaos::client::{CallError, Connection};
use hikyaku_chaos::history::{Action, ListedTask};
use hikyaku_chaos::recorder::{TENANT, Target, outcome};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// As many tasks as one answer can list.
const LISTED_MAX: u32 = 10;

/// Purges the queue.
pub async fn purge(target: &Target, connection: &mut Connection) -> Result<(), CallError> {
    let invoked_us = target.recorder.now_us();
    let answer = connection.purge_queue(&target.queue_url).await;
    let outcome = outcome(&answer, |()| ());
    target.write(invoked_us, Action::PurgeQueue { outcome });
    answer
}

/// Deletes the queue.
pub async fn delete_queue(target: &Target, connection: &mut Connection) -> Result<(), CallError> {
    let invoked_us = target.recorder.now_us();
    let answer = connection.delete_queue(&target.queue_url).await;
    let outcome = outcome(&answer, |()| ());
    target.write(invoked_us, Action::DeleteQueue { outcome });
    answer
}

/// Starts to move the messages of a dead-letter queue back to their sources, at most `rate` a second. Returns the task's
/// handle.
pub async fn start_moves(
    target: &Target,
    connection: &mut Connection,
    rate: Option<u32>,
) -> Result<String, CallError> {
    let mut body = json!({ "SourceArn": arn(target) });
    if let Some(rate) = rate {
        body["MaxNumberOfMessagesPerSecond"] = json!(rate);
    }
    let invoked_us = target.recorder.now_us();
    let answer = connection.call("StartMessageMoveTask", &body).await;
    let answer = answer.and_then(|output| member::<String>(&output, "TaskHandle"));
    let action = Action::StartMoveTask {
        destination: None,
        outcome: outcome(&answer, |_| ()),
    };
    target.write(invoked_us, action);
    answer
}

/// Cancels a move task of the queue.
pub async fn cancel_moves(
    target: &Target,
    connection: &mut Connection,
    handle: &str,
) -> Result<(), CallError> {
    let body = json!({ "TaskHandle": handle });
    let invoked_us = target.recorder.now_us();
    let answer = connection.call("CancelMessageMoveTask", &body).await;
    let outcome = outcome(&answer, |_| ());
    target.write(invoked_us, Action::CancelMoveTask { outcome });
    answer.map(drop)
}

/// Lists the move tasks of the queue, the latest first.
pub async fn list_moves(
    target: &Target,
    connection: &mut Connection,
) -> Result<Vec<ListedTask>, CallError> {
    let body = json!({ "SourceArn": arn(target), "MaxResults": LISTED_MAX });
    let invoked_us = target.recorder.now_us();
    let answer = connection.call("ListMessageMoveTasks", &body).await;
    let answer = answer.and_then(|output| listed_tasks(&output));
    let outcome = outcome(&answer, Clone::clone);
    target.write(invoked_us, Action::ListMoveTasks { outcome });
    answer
}

fn arn(target: &Target) -> String {
    format!("arn:aws:sqs:us-east-1:{TENANT}:{}", target.queue)
}

fn listed_tasks(output: &Value) -> Result<Vec<ListedTask>, CallError> {
    let task = |task: &Value| {
        Ok(ListedTask {
            status: member(task, "Status")?,
            moved: member(task, "ApproximateNumberOfMessagesMoved")?,
        })
    };
    let tasks = output["Results"].as_array().into_iter().flatten();
    tasks.map(task).collect()
}

fn member<T: DeserializeOwned>(value: &Value, name: &str) -> Result<T, CallError> {
    serde_json::from_value(value[name].clone())
        .map_err(|_| CallError::NotUnderstood(format!("no valid {name} in {value}")))
}
