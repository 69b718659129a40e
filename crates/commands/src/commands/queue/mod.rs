//! `hikyaku queue`: the queues of a tenant.

mod advice;
mod arn;
mod attributes;
mod blocked;
mod consumption;
mod groups;
mod list;
pub mod listing;
mod overview;
mod pause;
mod replay;
mod show;
pub mod top;

pub use arn::arn;

use super::block_on;
use crate::connection::TenantArgs;
use crate::connection::sqs::TenantQueues;
use crate::definitions::file_entry::without_unit;
use crate::output::progress::Progress;
use crate::output::table::Table;
use crate::output::{escape, note};
use anyhow::{Context, bail};
use attributes::{create, set};
use blocked::Blocked;
use clap::{Args, Subcommand};
use hikyaku_admin_api::operations::{PauseQueue, ResumeQueue};
use hikyaku_sqs::queue_attributes::table::QueueAttributeName as Attribute;
use list::List;
use pause::Pause;
use replay::ReplayArgs;
use serde_json::json;
use show::show;
use std::time::Duration;

/// The pause between two looks at a redrive.
const REDRIVE_PAUSE: Duration = Duration::from_secs(1);

const PAUSED: &str =
    "paused; messages still expire, so raise MessageRetentionPeriod for a long pause";

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List queues with their message counts and advice.
    List(List),
    /// Show the attributes and tags of a queue, the start of its history, and its latest replay.
    Show {
        #[command(flatten)]
        one: One,

        /// List this many message groups with the largest backlog, up to 100. Defaults to 10 while a cap or rate holds messages.
        #[arg(long, value_name = "GROUPS", value_parser = clap::value_parser!(u8).range(..=100))]
        groups: Option<u8>,
    },
    /// Create a queue and show it. Also succeeds if the queue already exists with the same attributes.
    Create {
        #[command(flatten)]
        one: One,

        /// SQS queue attributes, such as `VisibilityTimeout=60`. `DeadLetterQueue=QUEUE` sets `RedrivePolicy`, with
        /// `MaxReceiveCount=COUNT` or else 3.
        #[arg(value_name = "NAME=VALUE", value_parser = pair)]
        attributes: Vec<(String, String)>,
    },
    /// Set attributes of a queue.
    Set {
        #[command(flatten)]
        one: One,

        /// Attributes as for `queue create`. `DeadLetterQueue` and `MaxReceiveCount` can each be changed without the other. To
        /// remove a policy, an option or the dead-letter queue, use an empty value.
        #[arg(value_name = "NAME=VALUE", value_parser = pair, required = true)]
        attributes: Vec<(String, String)>,
    },
    /// Pause delivery from a queue. Sends are still accepted.
    Pause(Pause),
    /// Resume delivery from a paused queue.
    Resume(Pause),
    /// List FIFO message groups that are paused or blocked by a message in flight or in backoff, and their consumers.
    Blocked(Blocked),
    /// Delete all messages in a queue, and its history.
    Purge(Sure),
    /// Delete a queue and its messages.
    Delete(Sure),
    /// Move messages from a dead-letter queue back to their source queues, and show progress.
    Redrive {
        #[command(flatten)]
        one: One,

        /// Move the messages to this queue instead of their source queues.
        #[arg(long, value_name = "QUEUE")]
        to: Option<String>,

        /// The rate limit, 1 to 500 messages per second. Unlimited by default.
        #[arg(long, value_name = "MESSAGES")]
        rate: Option<u32>,
    },
    /// Send the messages of a period again from the queue's history, and show progress.
    Replay(ReplayArgs),
}

#[derive(Debug, Args)]
pub struct One {
    /// The name of the queue.
    queue: String,
}

#[derive(Debug, Args)]
pub struct Sure {
    #[command(flatten)]
    one: One,

    /// Confirm that all messages in the queue will be permanently deleted. Required.
    #[arg(long)]
    yes: bool,
}

/// Parses an attribute, `NAME=VALUE`. A duration or size with a unit becomes the number that the API expects.
pub fn pair(text: &str) -> anyhow::Result<(String, String)> {
    let (name, value) = text.split_once('=').context("expected NAME=VALUE")?;
    Ok((name.to_owned(), without_unit(name, value.to_owned())?))
}

impl Command {
    pub fn run(self, args: &TenantArgs) -> anyhow::Result<()> {
        match self {
            Self::List(list) => block_on(list.run(args)),
            Self::Show { one, groups } => block_on(show(args, &one.queue, groups)),
            Self::Create { one, attributes } => block_on(create(args, &one.queue, attributes)),
            Self::Set { one, attributes } => block_on(set(args, &one.queue, attributes)),
            Self::Pause(pause) => pause.run(args, PauseQueue).inspect(|()| note(PAUSED)),
            Self::Resume(pause) => pause.run(args, ResumeQueue),
            Self::Blocked(blocked) => block_on(blocked.run(args)),
            Self::Purge(sure) => block_on(end(args, sure, "PurgeQueue")),
            Self::Delete(sure) => block_on(end(args, sure, "DeleteQueue")),
            Self::Redrive { one, to, rate } => block_on(redrive(args, &one.queue, to, rate)),
            Self::Replay(replay) => block_on(replay.run(args)),
        }
    }
}

/// Purges or deletes a queue.
async fn end(args: &TenantArgs, sure: Sure, action: &str) -> anyhow::Result<()> {
    let queue = &sure.one.queue;
    if !sure.yes {
        bail!(
            "this permanently deletes all messages in queue {queue:?}, and any history: pass --yes to confirm"
        );
    }
    let input = json!({ "QueueUrl": queue });
    let mut queues = TenantQueues::open(args).await?;
    let source = match action {
        "DeleteQueue" => source_of_expired_messages(&mut queues, queue).await,
        _ => None,
    };
    queues.run(action, &input).await?;
    if let Some(source) = source {
        note(&escape::line(&format!(
            "warning: queue {source} drops its expired messages until you create its dead-letter queue {queue} again"
        )));
    }
    Ok(())
}

/// A queue that moves its expired messages to this one; none if the caller may not read that.
async fn source_of_expired_messages(queues: &mut TenantQueues, queue: &str) -> Option<String> {
    let input = json!({ "QueueUrl": queue });
    let listed = queues.run("ListDeadLetterSourceQueues", &input).await;
    let listed = listed.ok()?;
    // Not `All`: the counts among those would wait for the partitions of every source.
    let name = Attribute::OnExpiry.as_str();
    for url in listed["queueUrls"].as_array()? {
        let source = url.as_str()?.rsplit('/').next()?;
        let input = json!({ "QueueUrl": source, "AttributeNames": [name] });
        let current = queues.run("GetQueueAttributes", &input).await.ok()?;
        if current["Attributes"][name] == "DeadLetter" {
            return Some(source.to_owned());
        }
    }
    None
}

/// The reasons of a redrive that has skipped messages.
const SOURCE_FAILURES: [&str; 2] = [
    "CouldNotDetermineMessageSource",
    "AWS.SimpleQueueService.NonExistentQueue",
];

async fn redrive(
    args: &TenantArgs,
    queue: &str,
    to: Option<String>,
    rate: Option<u32>,
) -> anyhow::Result<()> {
    let mut queues = TenantQueues::open(args).await?;
    let source = arn(&mut queues, queue).await?;
    let mut input = json!({ "SourceArn": source });
    if let Some(to) = to {
        input["DestinationArn"] = arn(&mut queues, &to).await?;
    }
    if let Some(rate) = rate {
        input["MaxNumberOfMessagesPerSecond"] = rate.into();
    }
    queues.run("StartMessageMoveTask", &input).await?;
    note("the redrive continues in the background if this command is interrupted");
    let input = json!({ "SourceArn": source, "MaxResults": 1 });
    let mut shown = Progress::new();
    loop {
        let mut tasks = queues.run("ListMessageMoveTasks", &input).await?;
        let task = tasks["Results"][0].take();
        let moved = task["ApproximateNumberOfMessagesMoved"].as_u64();
        let all = task["ApproximateNumberOfMessagesToMove"].as_u64();
        let progress = format!(
            "{} of {} messages moved",
            moved.unwrap_or_default(),
            all.or(moved).unwrap_or_default()
        );
        match task["Status"].as_str() {
            Some("COMPLETED") => {
                drop(shown);
                let page = Table::value("MOVED", &progress);
                return args.connection.output.print(&page, || task);
            }
            Some("RUNNING" | "CANCELLING") => shown.show(&progress),
            status => {
                let reason = task["FailureReason"].as_str();
                let reason = reason.or(status).unwrap_or("the task no longer exists");
                let left = all
                    .unwrap_or_default()
                    .saturating_sub(moved.unwrap_or_default());
                if task["DestinationArn"].is_null() && SOURCE_FAILURES.contains(&reason) {
                    bail!(
                        "the redrive ended with {progress}: {reason}; the {left} left have no source queue, or it was deleted: move them with `hikyaku queue redrive {queue} --to QUEUE`"
                    );
                }
                bail!("the redrive stopped with {progress}: {reason}");
            }
        }
        tokio::time::sleep(REDRIVE_PAUSE).await;
    }
}
