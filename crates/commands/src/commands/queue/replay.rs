//! `hikyaku queue replay`: starts, follows and cancels the replay of a queue's history.

use crate::commands::Unhealthy;
use crate::connection::TenantArgs;
use crate::connection::admin::RefusedAction;
use crate::connection::sqs::TenantQueues;
use crate::output::note;
use crate::output::progress::Progress;
use crate::output::table::Table;
use crate::times::{Time, ms_to_second};
use anyhow::{Context, Error, anyhow, bail};
use clap::{ArgGroup, Args};
use hikyaku_admin_api::replays::{
    CancelReplay, DescribeReplay, Replay, ReplayDescription, ReplayStatus, StartReplay,
};
use serde_json::json;
use std::num::NonZeroU32;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

/// The pause between two requests for the progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The value of `--from` for the whole history.
const START: &str = "start";

/// The flag for each parameter that the server's errors name.
const FLAGS: [(&str, &str); 3] = [
    ("FromMs", "--from"),
    ("UntilMs", "--until"),
    ("DestinationQueueUrl", "--to"),
];

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("action").args(["from", "status", "cancel"]).required(true))]
pub struct ReplayArgs {
    /// The name of the queue. It needs the attribute `Hikyaku.HistorySeconds`.
    queue: String,

    /// The start of the period: an RFC 3339 time, a date, a duration before now such as `2h`, or `start` for the whole
    /// history.
    #[arg(long, value_name = "TIME", value_parser = Start::parse)]
    from: Option<Start>,

    /// The end of the period, inclusive. Defaults to now.
    #[arg(long, value_name = "TIME", value_parser = Time::parse, conflicts_with_all = ["status", "cancel"])]
    until: Option<Time>,

    /// Send the copies to this queue instead of the same one.
    #[arg(long, value_name = "QUEUE", conflicts_with_all = ["status", "cancel"])]
    to: Option<String>,

    /// The rate limit, in messages per second. Unlimited by default.
    #[arg(long, value_name = "MESSAGES", conflicts_with_all = ["status", "cancel"])]
    rate: Option<NonZeroU32>,

    /// Exit as soon as the replay has started.
    #[arg(long, conflicts_with_all = ["status", "cancel"])]
    detach: bool,

    /// Show the latest replay. Exits with 0 if it completed, with 3 if it is running, and otherwise with 1.
    #[arg(long)]
    status: bool,

    /// Cancel the running replay. The copies that it has made remain.
    #[arg(long)]
    cancel: bool,
}

/// The start of a replay's period.
#[derive(Clone, Copy, Debug)]
enum Start {
    History,
    At(Time),
}

impl Start {
    fn parse(text: &str) -> Result<Self, String> {
        if text == START {
            return Ok(Self::History);
        }
        let time = Time::parse(text).map(Self::At);
        time.map_err(|error| format!("{error}; `{START}` selects the whole history"))
    }

    fn epoch_ms(self) -> Option<u64> {
        match self {
            Self::History => None,
            Self::At(time) => Some(time.past_ms()),
        }
    }
}

impl ReplayArgs {
    pub async fn run(self, args: &TenantArgs) -> anyhow::Result<()> {
        let output = &args.connection.output;
        output.check_columns(&Table::page())?;
        let mut queues = TenantQueues::open(args).await?;
        let description = self.request(&mut queues).await.map_err(explain)?;
        let description = match self.from.is_some() && !self.detach {
            true => self.follow(&mut queues, description).await?,
            false => description,
        };
        let mut page = Table::page();
        add_rows(&mut page, &description);
        output.print(&page, || json!(description))?;
        if self.cancel || self.detach {
            return Ok(());
        }
        outcome(&self.queue, &description)
    }

    async fn request(&self, queues: &mut TenantQueues) -> anyhow::Result<ReplayDescription> {
        let queue_url = self.queue.clone();
        match self.from {
            Some(from) => {
                let request = StartReplay {
                    queue_url,
                    destination_queue_url: self.to.clone(),
                    from_ms: from.epoch_ms(),
                    until_ms: self.until.map(Time::past_ms),
                    rate: self.rate,
                };
                queues.operate(&request).await
            }
            None if self.cancel => queues.operate(&CancelReplay { queue_url }).await,
            None => describe(queues, &self.queue).await,
        }
    }

    /// Shows the progress of a replay until it ends, or until Ctrl-C.
    async fn follow(
        &self,
        queues: &mut TenantQueues,
        started: ReplayDescription,
    ) -> anyhow::Result<ReplayDescription> {
        let queue = &self.queue;
        let mut interrupt = signal(SignalKind::interrupt())?;
        note("the replay continues in the background if this command is interrupted");
        tokio::select! {
            ended = wait_for_end(queues, queue, started) => ended,
            _ = interrupt.recv() => Err(Error::new(Unhealthy(format!(
                "interrupted; the replay continues: see `hikyaku queue replay {queue} --status`, or stop it with --cancel"
            )))),
        }
    }
}

async fn wait_for_end(
    queues: &mut TenantQueues,
    queue: &str,
    mut description: ReplayDescription,
) -> anyhow::Result<ReplayDescription> {
    let id = description.replay.as_ref().map(|it| it.id.clone());
    let mut shown = Progress::new();
    loop {
        match &description.replay {
            Some(replay) if Some(&replay.id) == id.as_ref() => match replay.status {
                ReplayStatus::Running => shown.show(&progress(replay)),
                ReplayStatus::Completed | ReplayStatus::Cancelled | ReplayStatus::Failed => {
                    return Ok(description);
                }
            },
            Some(_) | None => bail!("the replay is no longer the latest, so its result is unknown"),
        }
        sleep(POLL_INTERVAL).await;
        let described = describe(queues, queue).await;
        description = described.context("cannot read the progress of the replay")?;
    }
}

/// Reads the start of a queue's history, and its latest replay.
pub async fn describe(queues: &mut TenantQueues, queue: &str) -> anyhow::Result<ReplayDescription> {
    let queue_url = queue.to_owned();
    queues.operate(&DescribeReplay { queue_url }).await
}

/// Adds the history and the latest replay to a table of names and values.
pub fn add_rows(table: &mut Table, description: &ReplayDescription) {
    if let Some(start_ms) = description.history_start_ms {
        table.row(["history start", &*ms_to_second(start_ms)]);
    }
    let Some(replay) = &description.replay else {
        return;
    };
    let status = match replay.status {
        ReplayStatus::Running => "running",
        ReplayStatus::Completed => "completed",
        ReplayStatus::Cancelled => "cancelled",
        ReplayStatus::Failed => "failed",
    };
    let [started, from, until] =
        [replay.started_ms, replay.from_ms, replay.until_ms].map(ms_to_second);
    let destination = replay.destination.as_deref().unwrap_or("(deleted)");
    table.row(["replay", &*format!("{status}, {}", progress(replay))]);
    table.row(["replay started", &*started]);
    table.row(["replay period", &*format!("{from} to {until}")]);
    table.row(["replay destination", destination]);
    if let Some(rate) = replay.rate {
        table.row(["replay rate", &*format!("{rate} per second")]);
    }
}

fn progress(replay: &Replay) -> String {
    let copied = replay.copied;
    match replay.status {
        ReplayStatus::Running => {
            let total = copied + replay.remaining;
            let progress = format!("{copied} of about {total} messages copied");
            match &replay.delay_reason {
                Some(reason) => format!("{progress}; delayed: {reason}"),
                None => progress,
            }
        }
        ReplayStatus::Completed | ReplayStatus::Cancelled | ReplayStatus::Failed => {
            let plural = if copied == 1 { "" } else { "s" };
            format!("{copied} message{plural} copied")
        }
    }
}

/// Fails unless the latest replay is complete.
fn outcome(queue: &str, description: &ReplayDescription) -> anyhow::Result<()> {
    let replay = description.replay.as_ref();
    let replay = replay.with_context(|| format!("queue {queue} has had no replay"))?;
    let cause = match (&replay.destination, description.history_start_ms) {
        (None, _) => "its destination queue was deleted",
        (Some(_), None) => "the history was turned off",
        (Some(_), Some(_)) => "the queue was purged, or the history was turned off",
    };
    match replay.status {
        ReplayStatus::Completed => Ok(()),
        ReplayStatus::Running => bail!(Unhealthy("the replay is still running".to_owned())),
        ReplayStatus::Cancelled => bail!("the replay was cancelled"),
        ReplayStatus::Failed => bail!("the replay failed: {cause}"),
    }
}

/// Words a rejection in terms of this command.
fn explain(error: Error) -> Error {
    let Some(RefusedAction { code, message }) = error.downcast_ref() else {
        return error;
    };
    if code == "UnknownOperationException" {
        return anyhow!("the node runs a release before 0.8.0, which has no replays; upgrade it");
    }
    let reworded = FLAGS.into_iter().find_map(|(parameter, flag)| {
        let prefix = format!("Value for parameter {parameter} is invalid. Reason: ");
        let reason = message.strip_prefix(&prefix)?;
        Some(
            match reason.starts_with("The history starts") && flag == "--from" {
                true => anyhow!("invalid {flag}: {reason} `--from {START}` selects all of it."),
                false => anyhow!("invalid {flag}: {reason}"),
            },
        )
    });
    reworded.unwrap_or(error)
}
