//! Executes a plan.
//!
//! Queues and their redrive allow policies come before the redrive policies that depend on them, then topics, buses and
//! schedules. Deletions come last, so that a failed update deletes nothing.

use super::diff::{QueueDiff, Redrive};
use super::plan::Plan;
use super::state::Sqs;
use super::topic_diff::TopicDiff;
use crate::connection::endpoint::is_missing_queue;
use crate::definitions::file_entry::Strings;
use crate::definitions::queue_file::QueueFile;
use crate::definitions::subscriber::full_attributes;
use crate::definitions::topic_file::{subscription_key, table_name};
use anyhow::Context;
use hikyaku_admin_api::topics::{
    CreateTopic, DeleteTopic, Subscribe, Unsubscribe, UpdateSubscription,
};
use serde_json::json;

/// Stops at the first error. Applying the file again resumes from there.
pub async fn execute(sqs: &mut impl Sqs, file: &QueueFile, plan: &Plan) -> anyhow::Result<()> {
    let stopped = |name: &str| format!("stopped at {}", file.position(name, ""));
    for (name, redrive) in plan.creations() {
        create(sqs, name, &plan.queues[name], redrive)
            .await
            .with_context(|| stopped(name))?;
    }
    for (name, diff) in &plan.queues {
        update(sqs, name, diff)
            .await
            .with_context(|| stopped(name))?;
    }
    for (name, diff) in &plan.queues {
        if let Some(redrive) = &diff.redrive {
            set_redrive(sqs, name, redrive, diff.with_redrive.clone())
                .await
                .with_context(|| stopped(name))?;
        }
        tag(sqs, name, &diff.tags.late)
            .await
            .with_context(|| stopped(name))?;
    }
    for diff in &plan.topics.declared {
        update_topic(sqs, diff)
            .await
            .with_context(|| stopped(&diff.table))?;
    }
    let events = &plan.events;
    for step in events
        .creations
        .iter()
        .chain(&events.updates)
        .chain(&events.deletions)
    {
        sqs.call(step.operation, &step.request)
            .await
            .with_context(|| stopped(&step.table))?;
    }
    for (arn, change) in &plan.topics.unsubscribed {
        let request = Unsubscribe { arn: arn.clone() };
        sqs.admin(&request)
            .await
            .with_context(|| stopped(&change.table))?;
    }
    for name in &plan.topics.deleted {
        let request = DeleteTopic { name: name.clone() };
        sqs.admin(&request)
            .await
            .with_context(|| stopped(&table_name(name)))?;
    }
    for name in &plan.deleted {
        match sqs.call("DeleteQueue", &json!({ "QueueUrl": name })).await {
            Err(error) if !is_missing_queue(&error) => return Err(error.context(stopped(name))),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}

async fn create(
    sqs: &mut impl Sqs,
    name: &str,
    diff: &QueueDiff,
    redrive: Option<&Redrive>,
) -> anyhow::Result<()> {
    let mut input = json!({ "QueueName": name, "Attributes": diff.create });
    if let Some(redrive) = redrive {
        input["Attributes"]["RedrivePolicy"] = policy_of(sqs, redrive).await?.into();
    }
    if !diff.tags.early.is_empty() {
        input["tags"] = json!(diff.tags.early);
    }
    sqs.call("CreateQueue", &input).await.map(drop)
}

async fn update(sqs: &mut impl Sqs, name: &str, diff: &QueueDiff) -> anyhow::Result<()> {
    if !diff.tags.remove.is_empty() {
        let input = json!({ "QueueUrl": name, "TagKeys": diff.tags.remove });
        sqs.call("UntagQueue", &input).await?;
    }
    if diff.create.is_none() {
        tag(sqs, name, &diff.tags.early).await?;
    }
    if !diff.set.is_empty() {
        let input = json!({ "QueueUrl": name, "Attributes": diff.set });
        sqs.call("SetQueueAttributes", &input).await?;
    }
    Ok(())
}

async fn tag(sqs: &mut impl Sqs, name: &str, tags: &Strings) -> anyhow::Result<()> {
    if !tags.is_empty() {
        let input = json!({ "QueueUrl": name, "Tags": tags });
        sqs.call("TagQueue", &input).await?;
    }
    Ok(())
}

async fn policy_of(sqs: &mut impl Sqs, redrive: &Redrive) -> anyhow::Result<String> {
    Ok(match redrive {
        Redrive::Policy(policy) => policy.clone(),
        Redrive::Target(target, receives) => {
            let input = json!({ "QueueUrl": target, "AttributeNames": ["QueueArn"] });
            let output = sqs.call("GetQueueAttributes", &input).await?;
            let arn = &output["Attributes"]["QueueArn"];
            json!({ "deadLetterTargetArn": arn, "maxReceiveCount": receives }).to_string()
        }
    })
}

async fn set_redrive(
    sqs: &mut impl Sqs,
    name: &str,
    redrive: &Redrive,
    mut attributes: Strings,
) -> anyhow::Result<()> {
    attributes.insert("RedrivePolicy".to_owned(), policy_of(sqs, redrive).await?);
    let input = json!({ "QueueUrl": name, "Attributes": attributes });
    sqs.call("SetQueueAttributes", &input).await.map(drop)
}

async fn update_topic(sqs: &mut impl Sqs, diff: &TopicDiff) -> anyhow::Result<()> {
    let update = &diff.update;
    let topic_arn = match &diff.arn {
        Some(arn) => {
            if !(update.attributes.is_empty()
                && update.tags.is_empty()
                && update.remove_tags.is_empty())
            {
                sqs.admin(update).await?;
            }
            arn.clone()
        }
        None => {
            let request = CreateTopic {
                name: update.name.clone(),
                attributes: non_empty(&update.attributes),
                tags: update.tags.clone(),
            };
            sqs.admin(&request).await?.arn
        }
    };
    for (arn, attributes) in diff.update_subscriptions.iter().cloned() {
        sqs.admin(&UpdateSubscription { arn, attributes }).await?;
    }
    for (endpoint, attributes) in &diff.subscribe {
        let request = Subscribe {
            topic: update.name.clone(),
            endpoint: endpoint.clone(),
            attributes: full_attributes(&topic_arn, non_empty(attributes))?,
        };
        sqs.admin(&request)
            .await
            .with_context(|| subscription_key(endpoint, ""))?;
    }
    Ok(())
}

/// An empty value means the default, which a new topic or subscription has anyway.
fn non_empty(attributes: &Strings) -> Strings {
    let all = attributes.clone().into_iter();
    all.filter(|(_, value)| !value.is_empty()).collect()
}
