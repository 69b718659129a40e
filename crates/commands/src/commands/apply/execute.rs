//! Executes a plan. Deletions come last, so that a failed update deletes nothing.

use super::diff::{Diff, Step};
use super::state::Sqs;
use crate::connection::endpoint::is_missing_queue;
use crate::definitions::queue_file::QueueFile;
use crate::definitions::subscriber::{REDRIVE_POLICY, is_queue_name};
use anyhow::Context;
use serde_json::{Value, json};

/// Stops at the first error. Applying the file again resumes from there.
pub async fn execute(sqs: &mut impl Sqs, file: &QueueFile, diff: &Diff) -> anyhow::Result<()> {
    for step in diff.updates.iter().chain(&diff.deletions) {
        let stopped = || format!("stopped at {}", file.position(&step.place.table, ""));
        run(sqs, step).await.with_context(stopped)?;
    }
    Ok(())
}

async fn run(sqs: &mut impl Sqs, step: &Step) -> anyhow::Result<()> {
    let mut request = step.request.clone();
    let policy = request["Attributes"][REDRIVE_POLICY]
        .as_str()
        .unwrap_or_default();
    let mut policy: Value = serde_json::from_str(policy).unwrap_or_default();
    if let Some(target) = policy["deadLetterTargetArn"]
        .as_str()
        .filter(|target| is_queue_name(target))
    {
        let input = json!({ "QueueUrl": target, "AttributeNames": ["QueueArn"] });
        let output = sqs.call("GetQueueAttributes", &input).await?;
        policy["deadLetterTargetArn"] = output["Attributes"]["QueueArn"].clone();
        request["Attributes"][REDRIVE_POLICY] = policy.to_string().into();
    }
    match sqs.call(step.operation, &request).await {
        Err(error) if step.operation == "DeleteQueue" && is_missing_queue(&error) => Ok(()),
        Err(error) if step.operation == "Subscribe" => Err(error.context(step.place.path.clone())),
        result => result.map(drop),
    }
}
