//! `hikyaku node stop`, and its hidden alias `hikyaku drain`: graceful shutdown of one node.
//!
//! It stops the node at the first address or none. Without `--force` it fails while another member is unreachable: with two of
//! three nodes stopped there is no majority.

use crate::commands::{Unhealthy, block_on};
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::table::Table;
use crate::output::{confirm, is_interactive, names, note};
use anyhow::{Error, ensure};
use clap::Args;
use hikyaku_admin::status::is_member;
use hikyaku_proto::admin as wire;
use hikyaku_units::{seconds, within};
use serde_json::json;
use std::io::{IsTerminal, stdout};

#[derive(Debug, Args)]
pub struct Stop {
    /// Time limit for the shutdown, 1 to 100 seconds. Defaults to the node's `limits.stop_timeout_ms`.
    #[arg(long, value_name = "SECONDS", value_parser = within(seconds, 1..=100))]
    timeout: Option<u64>,

    /// Stop the node even if another member is unreachable, which may cause a loss of quorum.
    #[arg(long)]
    force: bool,
}

/// The released top-level spelling of [`Stop`].
#[derive(Debug, Args)]
pub struct Drain {
    #[command(flatten)]
    args: ConnectionArgs,

    #[command(flatten)]
    stop: Stop,

    /// Skip the confirmation prompt, which appears only on a terminal.
    #[arg(long)]
    yes: bool,
}

impl Stop {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        block_on(stop(args, self.timeout, self.force))
    }
}

impl Drain {
    pub fn run(self) -> anyhow::Result<()> {
        note(
            "`hikyaku drain` stops the node and leaves its replicas on it; `hikyaku node drain` moves them away and \
             keeps it running",
        );
        // A script that was started from a terminal and captures the report must not wait for an answer.
        if is_interactive() && stdout().is_terminal() {
            confirm("stop the node", self.yes)?;
        }
        self.stop.run(&self.args)
    }
}

async fn stop(args: &ConnectionArgs, timeout: Option<u64>, force: bool) -> anyhow::Result<()> {
    let mut connection = Connection::open_first(args).await?;
    // A node that is not part of a cluster yet has no status, and may stop.
    if let Ok((survey, _)) = connection.dated_survey().await {
        let away = away(&survey);
        ensure!(
            force || away.is_empty(),
            "{} is unreachable, so stopping this node may cause a loss of quorum: restart the unreachable node \
             first, or pass --force",
            away.join(", ")
        );
        note(&format!("stopping {}", stopped(&survey)));
    }
    let report = connection.stop(timeout.unwrap_or(0) * 1_000).await?;
    args.output.print(&page(&report), || json_of(&report))?;
    if report.left.is_empty() && report.connections_left == 0 {
        return Ok(());
    }
    let problem =
        "the node stopped before it had transferred all leaderships and completed all requests";
    Err(Error::new(Unhealthy(problem.to_owned())))
}

/// The other members with replicas that do not answer, if the node that is to stop has replicas.
fn away(survey: &wire::Survey) -> Vec<String> {
    let asked = |node: &&wire::Node| node.node == survey.answered_by;
    if !survey.nodes.iter().any(|it| asked(&it) && it.replicas > 0) {
        return Vec::new();
    }
    let nodes = survey.nodes.iter().filter(|it| !asked(it));
    let away = nodes.filter(|it| is_member(it) && !it.answers && it.replicas > 0);
    away.map(named).collect()
}

fn stopped(survey: &wire::Survey) -> String {
    let mut nodes = survey.nodes.iter();
    let node = nodes.find(|it| it.node == survey.answered_by);
    node.map_or_else(|| "a router".to_owned(), named)
}

fn named(node: &wire::Node) -> String {
    match &*node.address {
        "" => format!("node {}", names::id(node.node)),
        address => format!("node {} at {address}", names::id(node.node)),
    }
}

fn page(report: &wire::StopReport) -> Table {
    let mut page = Table::page();
    let mut line = |name: &str, text: &str| page.row([name, text]);
    line(
        "transferred",
        &format!("{} leaderships", report.handed_over),
    );
    if report.alone > 0 {
        line("no other voter", &format!("{} groups", report.alone));
    }
    line("ended early", &format!("{} long polls", report.polls_ended));
    for group in &report.left {
        line("not transferred", group);
    }
    if report.connections_left > 0 {
        let connections = report.connections_left;
        line("aborted", &format!("{connections} connections"));
    }
    line("took", &format!("{} ms", report.took_ms));
    page
}

fn json_of(report: &wire::StopReport) -> serde_json::Value {
    json!({
        "handed_over": report.handed_over,
        "alone": report.alone,
        "left": report.left,
        "polls_ended": report.polls_ended,
        "connections_left": report.connections_left,
        "took_ms": report.took_ms,
    })
}

#[cfg(test)]
mod tests {
    use super::super::sample::healthy;
    use super::*;

    #[test]
    fn a_node_may_stop_while_all_others_answer() {
        let mut survey = healthy();
        assert_eq!(away(&survey), Vec::<String>::new());
        assert_eq!(stopped(&survey), "node 0000000000000001 at node-1:1");
        survey.nodes[2].answers = false;
        assert_eq!(away(&survey), ["node 0000000000000003 at node-3:1"]);
        survey.nodes[2].replicas = 0;
        assert_eq!(
            away(&survey),
            Vec::<String>::new(),
            "nothing of it is missed"
        );
    }

    #[test]
    fn a_router_and_a_single_node_may_always_stop() {
        let mut survey = healthy();
        survey.nodes[2].answers = false;
        survey.answered_by = 99;
        assert_eq!(away(&survey), Vec::<String>::new());
        assert_eq!(stopped(&survey), "a router");
        let mut alone = healthy();
        alone.nodes.truncate(1);
        assert_eq!(away(&alone), Vec::<String>::new());
    }
}
