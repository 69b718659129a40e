//! `hikyaku queue list`.

use std::cmp::Reverse;

use anyhow::ensure;
use clap::{Args, ValueEnum};
use hikyaku_admin_api::advice::Advice;
use serde_json::{Value, json};

use super::advice::AdviceByQueue;
use super::overview::{ListedQueue, Overview};
use super::pause::paused;
use crate::connection::TenantArgs;
use crate::output::table::{Cell, Table};
use crate::output::{escape, note};

#[derive(Debug, Args)]
pub struct List {
    /// List only queues whose names start with this prefix.
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,

    /// The sort order.
    #[arg(long, value_enum, default_value_t = Sort::Name)]
    sort: Sort,

    /// List the queues of all tenants.
    #[arg(long)]
    all_tenants: bool,

    /// List only queues with a problem, such as new dead letters or late deletes, and say what to do.
    #[arg(long)]
    problems: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Sort {
    /// By name.
    Name,
    /// By message count, largest first.
    Messages,
    /// By the age of the oldest message, oldest first.
    Age,
}

impl List {
    pub async fn run(self, args: &TenantArgs) -> anyhow::Result<()> {
        let mut overview = Overview::open(args, self.all_tenants).await?;
        let (mut queues, listing) = overview.read(&self.prefix).await?;
        listing.warn_if_incomplete();
        let advice = self.read_advice(&mut overview).await?;
        if self.problems {
            queues.retain(|queue| advice.about(queue).iter().any(|advice| advice.is_problem));
        }
        self.sort.apply(&mut queues);
        let output = &args.connection.output;
        let json = || queues.iter().map(|queue| to_json(queue, &advice)).collect();
        output.print(&table(&overview, &queues, &advice), json)?;
        if self.problems && output.is_text() {
            print_sentences(&queues, &advice);
        }
        if queues.is_empty() {
            overview.suggest_all_tenants(args, &self.prefix).await;
        }
        Ok(())
    }

    /// The counts are useful without advice. The filter must fail, because an empty list would mean that all is well.
    async fn read_advice(&self, overview: &mut Overview) -> anyhow::Result<AdviceByQueue> {
        if overview.is_endpoint() {
            ensure!(
                !self.problems,
                "an SQS endpoint reports no problems: use --admin to connect to a node's admin port"
            );
            return Ok(AdviceByQueue::default());
        }
        match AdviceByQueue::read(overview, &self.prefix).await {
            Err(error) if !self.problems => {
                note(&format!("warning: cannot read the advice: {error:#}"));
                Ok(AdviceByQueue::default())
            }
            result => result,
        }
    }
}

impl Sort {
    /// The queues must be sorted by name.
    fn apply(self, queues: &mut [ListedQueue]) {
        match self {
            Self::Name => {}
            Self::Messages => queues.sort_by_key(|queue| Reverse(queue.stats.messages())),
            Self::Age => queues.sort_by(|one, other| {
                let age = |queue: &ListedQueue| queue.stats.oldest_seconds.unwrap_or_default();
                age(other).total_cmp(&age(one))
            }),
        }
    }
}

/// A queue without advice has no such member.
fn to_json(queue: &ListedQueue, advice: &AdviceByQueue) -> Value {
    let mut json = queue.json();
    let advice = advice.about(queue);
    if !advice.is_empty() {
        json["Advice"] = json!(advice);
    }
    json
}

fn table(overview: &Overview, queues: &[ListedQueue], advice: &AdviceByQueue) -> Table {
    let mut table = overview
        .table(&[
            "QUEUE",
            "VISIBLE",
            "IN FLIGHT",
            "DELAYED",
            "OLDEST",
            "BYTES",
            "PAUSED",
            "DEAD-LETTER QUEUE",
            "ADVICE",
        ])
        .csv_name("DEAD-LETTER QUEUE", "dead_letters_to");
    for listed in queues {
        let queue = &listed.stats;
        let oldest = queue.oldest_seconds.filter(|_| queue.messages() > 0);
        let bytes = queue.bytes.map(|bytes| bytes.to_string());
        let summaries: Vec<&str> = advice.about(listed).iter().map(summary).collect();
        table.row(listed.row([
            queue.name.as_str().into(),
            queue.visible.to_string().into(),
            queue.in_flight.to_string().into(),
            queue.delayed.to_string().into(),
            oldest.map_or_else(|| Cell::from(""), Cell::Seconds),
            bytes.unwrap_or_default().into(),
            paused(queue).into(),
            queue.dead_letter_queue.clone().unwrap_or_default().into(),
            summaries.join("; ").into(),
        ]));
    }
    table
}

/// An older release sends no summary.
fn summary(advice: &Advice) -> &str {
    if advice.summary.is_empty() {
        &advice.code
    } else {
        &advice.summary
    }
}

/// The sentences are too long for a column.
fn print_sentences(queues: &[ListedQueue], advice: &AdviceByQueue) {
    for queue in queues {
        let owner = queue.tenant_id().map(|id| format!(" of tenant {id}"));
        let owner = owner.unwrap_or_default();
        for Advice { queue, text, .. } in advice.about(queue) {
            note(&escape::line(&format!(
                "advice: queue {queue}{owner}: {text}"
            )));
        }
    }
}
