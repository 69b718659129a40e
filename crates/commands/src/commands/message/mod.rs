//! `hikyaku message`: deletes, moves and releases single messages of a queue.
//!
//! The commands search first and then act on the ids that they found, so a dry run selects the same messages as a real
//! one, with a server of any release.

pub mod receive;
mod search;
pub mod send;
pub mod view;

use super::block_on;
use super::queue::arn;
use crate::connection::TenantArgs;
use crate::connection::endpoint::is_missing_queue;
use crate::connection::sqs::TenantQueues;
use crate::output::table::Table;
use crate::output::{confirm, note};
use anyhow::{bail, ensure};
use clap::{ArgGroup, Args, Subcommand};
use hikyaku_admin_api::operations::{MoveMessages, ReleaseMessages, RemoveMessages};
use hikyaku_admin_api::{self as api, ScanProgress, SkippedMessage};
use search::{Filter, Found, Page};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use tokio::signal::unix::{SignalKind, signal};
use view::state;

/// The default limit for messages that are selected by a filter.
const DEFAULT_MAX: usize = 1_000;

/// The number of in-flight messages that get a warning of their own.
const WARNINGS_MAX: usize = 10;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Delete messages, including those in flight.
    #[command(group = ArgGroup::new("scope").args(["ids", "all_matching"]).required(true))]
    #[command(override_usage = "hikyaku message delete [OPTIONS] <QUEUE> <ID...|--all-matching>")]
    Delete {
        #[command(flatten)]
        selection: Selection,

        /// Delete all messages that match `--find` and `--group`, instead of listing their ids.
        #[arg(long)]
        all_matching: bool,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Move messages to another queue, or from a dead-letter queue back to their source queues. Messages in flight
    /// require `--force`.
    Move {
        #[command(flatten)]
        selection: Selection,

        /// The destination queue. Defaults to each message's source queue.
        #[arg(long, value_name = "QUEUE")]
        to: Option<String>,

        /// Also move messages in flight. Their consumers are not stopped, and their deletes have no effect.
        #[arg(long)]
        force: bool,

        /// Skip the confirmation prompt of `--force`.
        #[arg(long)]
        yes: bool,
    },
    /// Make in-flight messages visible at once. A message that is received again before you confirm stays in flight.
    #[command(group = ArgGroup::new("scope").args(["ids", "all_matching"]).required(true))]
    #[command(mut_arg("in_flight", |it| it.hide(true)))]
    #[command(override_usage = "hikyaku message release [OPTIONS] <QUEUE> <ID...|--all-matching>")]
    Release {
        #[command(flatten)]
        selection: Selection,

        /// Release every in-flight message that matches `--find` and `--group`, instead of listing ids.
        #[arg(long)]
        all_matching: bool,

        /// Release only the delivery with this `ReceiveNumber`, from `peek -o json`.
        #[arg(long, value_name = "NUMBER")]
        receive_number: Option<u32>,

        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub struct Selection {
    /// The name of the queue.
    queue: String,

    /// Full message ids, as shown by `peek`.
    #[arg(value_name = "ID")]
    ids: Vec<String>,

    /// The maximum number of messages to select. Defaults to 1000, or to the number of ids if that is larger.
    #[arg(long, value_name = "MESSAGES")]
    max: Option<usize>,

    #[command(flatten)]
    filter: Filter,

    /// List the affected messages without changing anything.
    #[arg(long)]
    dry_run: bool,
}

/// A message that the search found.
struct Selected {
    id: String,
    /// Its consumer and remaining visibility timeout, if it is in flight.
    in_flight: Option<String>,
    /// Identifies its delivery, if it is in flight.
    receive_number: Option<u32>,
    /// The name of its source queue, if it is a dead letter.
    source: Option<String>,
}

/// The results so far. They are printed even if a later request fails.
#[derive(Default)]
struct Outcome {
    /// The ids of the changed messages.
    done: Vec<String>,
    /// The messages that were not changed.
    left: Vec<SkippedMessage>,
}

impl Command {
    pub fn run(self, args: &TenantArgs) -> anyhow::Result<()> {
        match self {
            Self::Delete { selection, yes, .. } => block_on(delete(args, &selection, yes)),
            Self::Move {
                selection,
                to,
                force,
                yes,
            } => block_on(move_messages(args, &selection, to, force, yes)),
            Self::Release {
                mut selection,
                receive_number,
                yes,
                ..
            } => {
                selection.filter.in_flight = true;
                block_on(release(args, &selection, receive_number, yes))
            }
        }
    }
}

async fn delete(args: &TenantArgs, selection: &Selection, yes: bool) -> anyhow::Result<()> {
    ensure!(
        !selection.ids.is_empty() || !selection.filter.has_empty_text(),
        "an empty --find matches every message; use `hikyaku queue purge` to delete all"
    );
    let (mut queues, found) = selection.search(args).await?;
    let (queue, count) = (&selection.queue, messages(&found).count());
    note_in_flight(&found, "deleting");
    let mut outcome = Outcome::default();
    let result = if selection.dry_run {
        outcome
            .done
            .extend(messages(&found).map(|it| it.id.clone()));
        Ok(())
    } else {
        let what = format!("permanently delete {} from queue {queue:?}", counted(count));
        confirm(&what, yes || count == 0)?;
        let remove = async |selection| {
            let response = queues.operate(&RemoveMessages(selection)).await?;
            let ids = outcome.record(response.removed, Vec::new());
            Ok((ids, response.progress))
        };
        selection.apply(&found, remove).await
    };
    let json = json!({ "Removed": outcome.done });
    selection.print(args, &outcome, "deleted", json)?;
    result?;
    selection.check_complete(&found, &outcome)
}

async fn move_messages(
    args: &TenantArgs,
    selection: &Selection,
    to: Option<String>,
    force: bool,
    yes: bool,
) -> anyhow::Result<()> {
    let (mut queues, found) = selection.search(args).await?;
    if let Some(to) = &to {
        check_destination(&mut queues, &selection.queue, to).await?;
    }
    if force {
        note_in_flight(&found, "moving");
    }
    let mut outcome = Outcome::default();
    let result = if selection.dry_run {
        predict_move(&mut queues, to.is_some(), force, &found, &mut outcome).await
    } else {
        let (queue, count) = (&selection.queue, messages(&found).count());
        let what = format!(
            "move {} of queue {queue:?}, even if in flight",
            counted(count)
        );
        confirm(&what, !force || yes || count == 0)?;
        let send = async |selection| {
            let request = MoveMessages {
                selection,
                destination_queue_url: to.clone(),
                force,
            };
            let response = queues.operate(&request).await?;
            let ids = outcome.record(response.moved, response.left);
            Ok((ids, response.progress))
        };
        selection.apply(&found, send).await
    };
    let json = json!({ "Moved": outcome.done, "Left": outcome.left });
    selection.print(args, &outcome, "moved", json)?;
    result?;
    selection.check_complete(&found, &outcome)
}

async fn release(
    args: &TenantArgs,
    selection: &Selection,
    receive_number: Option<u32>,
    yes: bool,
) -> anyhow::Result<()> {
    let (mut queues, found) = selection.search(args).await?;
    note_in_flight(&found, "releasing");
    let seen = |it: &Selected| Some((it.id.clone(), receive_number.or(it.receive_number)?));
    let numbers: BTreeMap<String, u32> = messages(&found).filter_map(seen).collect();
    let mut outcome = Outcome::default();
    let result = if selection.dry_run {
        for message in messages(&found) {
            let message_id = message.id.clone();
            if numbers.get(&message_id) == message.receive_number.as_ref() {
                outcome.done.push(message_id);
            } else {
                let reason = "its current delivery has another receive number".to_owned();
                outcome.left.push(SkippedMessage { message_id, reason });
            }
        }
        Ok(())
    } else {
        let (queue, count) = (&selection.queue, numbers.len());
        confirm(
            &format!("release {} of queue {queue:?}", counted(count)),
            yes || count == 0,
        )?;
        let send = async |selection: api::Selection| {
            let ids = selection.message_ids.iter();
            let receive_numbers = ids.filter_map(|id| Some((id.clone(), *numbers.get(id)?)));
            let request = ReleaseMessages {
                receive_numbers: receive_numbers.collect(),
                selection,
            };
            let response = queues.operate(&request).await?;
            let ids = outcome.record(response.released, response.left);
            Ok((ids, response.progress))
        };
        selection.apply(&found, send).await
    };
    let json = json!({ "Released": outcome.done, "Left": outcome.left });
    selection.print(args, &outcome, "released", json)?;
    result?;
    selection.check_complete(&found, &outcome)
}

/// Warns about the messages in flight.
fn note_in_flight(found: &Found<Selected>, action: &str) {
    let mut in_flight = messages(found).filter_map(|it| Some((&it.id, it.in_flight.as_ref()?)));
    for (id, state) in in_flight.by_ref().take(WARNINGS_MAX) {
        note(&format!(
            "{id} is {state}; {action} it does not stop its consumer"
        ));
    }
    if let more @ 1.. = in_flight.count() {
        note(&format!("and {more} more in flight"));
    }
}

fn counted(count: usize) -> String {
    match count {
        1 => "1 message".to_owned(),
        _ => format!("{count} messages"),
    }
}

async fn check_destination(queues: &mut TenantQueues, queue: &str, to: &str) -> anyhow::Result<()> {
    let (source, destination) = (arn(queues, queue).await?, arn(queues, to).await?);
    ensure!(
        source != destination,
        "the messages are already in queue {to:?}"
    );
    let is_fifo = |arn: &Value| arn.as_str().is_some_and(|it| it.ends_with(".fifo"));
    ensure!(
        is_fifo(&source) == is_fifo(&destination),
        "messages cannot move between a FIFO queue and a standard queue"
    );
    Ok(())
}

async fn predict_move(
    queues: &mut TenantQueues,
    has_destination: bool,
    force: bool,
    found: &Found<Selected>,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let sources = messages(found).filter_map(|it| it.source.as_ref());
    let mut exists: BTreeMap<&String, bool> = sources.map(|it| (it, true)).collect();
    for (source, exists) in &mut exists {
        match arn(queues, source).await {
            Ok(_) => {}
            Err(error) if is_missing_queue(&error) => *exists = false,
            Err(error) => return Err(error),
        }
    }
    for message in messages(found) {
        let reason = match (&message.in_flight, &message.source) {
            (Some(state), _) if !force => format!("it is {state}"),
            (_, None) if !has_destination => "it is not a dead letter: use --to".to_owned(),
            (_, Some(source)) if !has_destination && !exists[source] => {
                format!("its source queue {source} no longer exists")
            }
            _ => {
                outcome.done.push(message.id.clone());
                continue;
            }
        };
        let message_id = message.id.clone();
        outcome.left.push(SkippedMessage { message_id, reason });
    }
    Ok(())
}

fn messages(found: &Found<Selected>) -> impl Iterator<Item = &Selected> {
    found.pages.iter().flat_map(|page| &page.messages)
}

impl Selected {
    fn new(message: api::Message) -> Self {
        let source = message.attribute("DeadLetterQueueSourceArn");
        Self {
            in_flight: message.is_in_flight().then(|| state(&message)),
            receive_number: message.receive_number,
            source: source
                .and_then(|arn| arn.rsplit(':').next())
                .map(str::to_owned),
            id: message.message_id,
        }
    }
}

impl Outcome {
    /// Adds the results of one request, and returns all ids in them.
    fn record(&mut self, mut done: Vec<String>, left: Vec<SkippedMessage>) -> Vec<String> {
        self.done.extend_from_slice(&done);
        done.extend(left.iter().map(|it| it.message_id.clone()));
        self.left.extend(left);
        done
    }
}

impl Selection {
    async fn search(&self, args: &TenantArgs) -> anyhow::Result<(TenantQueues, Found<Selected>)> {
        let is_given = !self.ids.is_empty() || self.filter.is_given();
        ensure!(
            is_given,
            "no messages specified: pass message ids, --find, --group or --in-flight"
        );
        let mut queues = TenantQueues::open(args).await?;
        let max = self.max.unwrap_or(DEFAULT_MAX.max(self.ids.len()));
        let found = self
            .filter
            .search(&mut queues, (&self.queue, &self.ids, max), Selected::new)
            .await?;
        Ok((queues, found))
    }

    /// Runs an operation on the found messages; see [`Filter::apply`].
    async fn apply(
        &self,
        found: &Found<Selected>,
        mut run: impl AsyncFnMut(api::Selection) -> anyhow::Result<(Vec<String>, ScanProgress)>,
    ) -> anyhow::Result<()> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        for page in &found.pages {
            let ids = Page {
                start: page.start.clone(),
                messages: page.messages.iter().map(|it| it.id.clone()).collect(),
            };
            tokio::select! {
                biased;
                // An error instead of an exit, so that the results so far are printed.
                _ = interrupt.recv() => bail!(
                    "interrupted; more messages than those listed may have been changed"
                ),
                result = self.filter.apply(&self.queue, ids, &mut run) => result?,
            }
        }
        Ok(())
    }

    fn print(
        &self,
        args: &TenantArgs,
        outcome: &Outcome,
        verb: &str,
        mut json: Value,
    ) -> anyhow::Result<()> {
        let mut table = Table::new(&["MESSAGE"]);
        for id in &outcome.done {
            table.row([id.as_str()]);
        }
        if self.dry_run {
            json["DryRun"] = true.into();
            note("dry run: nothing was changed");
        }
        args.connection.output.print(&table, || json)?;
        for SkippedMessage { message_id, reason } in &outcome.left {
            note(&format!("{message_id} was not {verb}: {reason}"));
        }
        Ok(())
    }

    /// Fails if a message could not be changed, or if a given id was not found.
    fn check_complete(&self, found: &Found<Selected>, outcome: &Outcome) -> anyhow::Result<()> {
        found.progress.note_if_unfinished();
        let left = outcome.left.iter().map(|it| &it.message_id);
        let reported: BTreeSet<&str> = left.chain(&outcome.done).map(String::as_str).collect();
        let ids = self.ids.iter().map(String::as_str);
        let missing: Vec<&str> = ids.filter(|id| !reported.contains(id)).collect();
        let scope = if self.filter.in_flight {
            " in flight"
        } else {
            ""
        };
        ensure!(
            missing.is_empty(),
            "not found{scope}: {}",
            missing.join(", ")
        );
        let (selected, left) = (messages(found).count(), outcome.left.len());
        if selected == 0 {
            note("no messages matched");
        } else if reported.len() < selected {
            let gone = selected - reported.len();
            note(&format!(
                "{gone} of {selected} messages were no longer found after the search"
            ));
        }
        ensure!(
            left == 0,
            "{left} of {selected} messages were left unchanged"
        );
        Ok(())
    }
}
