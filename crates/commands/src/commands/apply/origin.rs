//! Adapts a file that was exported elsewhere to the region and account to which it is applied.

use super::diff::{Change, Pruning};
use super::event_state::all_buses;
use super::plan::Plan;
use super::state::{QueueState, Sqs, any_arn};
use super::topic_state::all_topics;
use crate::definitions::home::Home;
use crate::definitions::place::Place;
use crate::definitions::queue_file::QueueFile;
use crate::output::note;
use anyhow::Context;
use hikyaku_admin_api::topics::CreateTopic;
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use serde_json::json;

/// The file with its policies rewritten, and the change that this took, if any.
///
/// SQS and SNS reveal the region and account only in an ARN, so an empty tenant first gets one queue or topic of the file.
/// A dry run, or a file with neither, takes them from the buses.
pub async fn localize(
    sqs: &mut impl Sqs,
    file: &QueueFile,
    is_dry_run: bool,
) -> anyhow::Result<(QueueFile, Option<Change>)> {
    let mut local = file.clone();
    let Some(origin) = &file.origin else {
        return Ok((local, None));
    };
    let found = match existing_arn(sqs).await? {
        Some(arn) => Some((arn, None)),
        None if is_dry_run => None,
        None => create_first(sqs, file).await?,
    };
    let (home, created) = match found {
        Some((arn, created)) => {
            let home = Home::of_arn(&arn)
                .with_context(|| format!("the server returned an invalid ARN {arn:?}"))?;
            (Some(home), created)
        }
        None => (home_of_buses(sqs).await, None),
    };
    let Some(home) = home else {
        if is_dry_run {
            note(
                "the real run rewrites ARNs: the region and account are unknown until a queue or topic exists",
            );
        }
        return Ok((local, None));
    };
    for queue in local.queues.values_mut() {
        origin.rewrite(&mut queue.attributes, &home);
    }
    for topic in local.topics.values_mut() {
        origin.rewrite(&mut topic.attributes, &home);
        for subscription in topic.children.values_mut() {
            origin.rewrite(&mut subscription.attributes, &home);
        }
    }
    for schedule in local.schedules.values_mut() {
        origin.rewrite_request(&mut schedule.attributes, &home);
    }
    Ok((local, created))
}

async fn existing_arn(sqs: &mut impl Sqs) -> anyhow::Result<Option<String>> {
    if let Some(arn) = any_arn(sqs).await {
        return Ok(Some(arn.to_string()));
    }
    Ok(all_topics(sqs)
        .await?
        .unwrap_or_default()
        .pop()
        .map(|topic| topic.arn))
}

/// Every tenant has a default bus. `None` if the server has no EventBridge, or the caller may not read it.
async fn home_of_buses(sqs: &mut impl Sqs) -> Option<Home> {
    let home = match all_buses(sqs).await.ok()? {
        Some(buses) => buses.home,
        None => sqs.public_events().await.ok()?.home,
    };
    Home::parse(&home)
}

/// Validates the file, and returns the ARN of its first queue or topic, which is created without a policy if it is missing.
async fn create_first(
    sqs: &mut impl Sqs,
    file: &QueueFile,
) -> anyhow::Result<Option<(String, Option<Change>)>> {
    let mut plan = Plan::new(sqs, file, Pruning::default()).await?;
    let creation = |table: &str| Some(Change::new(&Place::of_table(table), "created", "", ""));
    let stopped = |table: &str| format!("stopped at {}", file.position(table, ""));
    if let Some((name, diff)) = plan.queues.pop_first() {
        let mut created = None;
        if let Some(mut attributes) = diff.create {
            attributes.remove(Attribute::Policy.as_str());
            let input = json!({ "QueueName": name, "Attributes": attributes });
            sqs.call("CreateQueue", &input)
                .await
                .with_context(|| stopped(&name))?;
            created = creation(&name);
        }
        let queue = QueueState::read(sqs, &name).await?;
        let queue = queue
            .with_context(|| format!("queue {name} is not visible yet: apply the file again"))?;
        return Ok(Some((queue.value(Attribute::QueueArn).to_owned(), created)));
    }
    let Some(place) = file.topics.keys().next().map(|name| Place::topic(name)) else {
        return Ok(None);
    };
    let request = CreateTopic {
        name: place.name,
        ..CreateTopic::default()
    };
    let topic = sqs
        .admin(&request)
        .await
        .with_context(|| stopped(&place.table))?;
    Ok(Some((topic.arn, creation(&place.table))))
}
