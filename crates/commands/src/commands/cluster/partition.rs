//! `hikyaku partition`: the leaders and replicas of the groups.

use crate::commands::block_on;
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::names;
use crate::output::table::Table;
use anyhow::Context;
use clap::Subcommand;
use hikyaku_admin::status::json;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::Role;
use serde_json::json;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List all partitions and the metadata group, with their leaders and replicas.
    List,
    /// Show a partition's replicas with their nodes, roles and replication lag.
    Show {
        /// The partition number, or `metadata`.
        partition: String,
    },
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::List => block_on(list(args)),
            Self::Show { partition } => block_on(show(args, &partition)),
        }
    }
}

async fn list(args: &ConnectionArgs) -> anyhow::Result<()> {
    let survey = Connection::open(args).await?.survey().await?;
    let json = || json!(Vec::from_iter(survey.groups.iter().map(json::group)));
    args.output.print(&table(&survey), json)
}

async fn show(args: &ConnectionArgs, meant: &str) -> anyhow::Result<()> {
    let survey = Connection::open(args).await?.survey().await?;
    let name = |group: &wire::Group| names::group_of(group.partition);
    let is_meant = |group: &&wire::Group| {
        let name = name(group);
        name == meant || name.strip_prefix("partition ") == Some(meant)
    };
    let group = survey.groups.iter().find(is_meant);
    let group = group.with_context(|| {
        let partitions = survey.groups.len().saturating_sub(1);
        format!(
            "partition {meant:?} not found: expected a number below {partitions}, or `metadata`"
        )
    })?;
    args.output
        .print(&replicas(&survey, group), || json!(json::group(group)))
}

/// The replicas of a group, each with its node.
fn replicas(survey: &wire::Survey, group: &wire::Group) -> Table {
    let columns = ["NODE", "ADDRESS", "ROLE", "LEADER", "REACHABLE", "LAG"];
    let mut table = Table::new(&columns)
        .about(&names::group(group))
        .csv_name("LEADER", "leads")
        .csv_name("REACHABLE", "answers")
        .csv_name("LAG", "behind");
    for replica in &group.replicas {
        let node = survey.nodes.iter().find(|it| it.node == replica.node);
        let lags = node.into_iter().flat_map(|node| &node.lags);
        let mut lags = lags.filter(|lag| lag.partition == group.partition);
        let behind = lags.next().map_or(0, |lag| lag.entries);
        let yes = |it: bool| if it { "yes" } else { "no" }.to_owned();
        table.row([
            names::id(replica.node),
            node.map_or_else(String::new, |node| node.address.clone()),
            names::role(replica.role()).to_owned(),
            yes(group.leader == Some(replica.node)),
            yes(node.is_some_and(|node| node.answers)),
            behind.to_string(),
        ]);
    }
    table
}

fn table(survey: &wire::Survey) -> Table {
    let mut table = Table::new(&["GROUP", "LEADER", "TERM", "REPLICAS"]);
    for group in &survey.groups {
        let (leader, term) = match group.leader {
            Some(leader) => (names::id(leader), group.term.to_string()),
            None => ("none".to_owned(), String::new()),
        };
        let replicas = group.replicas.iter().map(|replica| match replica.role() {
            Role::Voter => names::id(replica.node),
            role => format!("{} ({})", names::id(replica.node), names::role(role)),
        });
        let replicas = replicas.collect::<Vec<_>>().join(", ");
        table.row([names::group(group), leader, term, replicas]);
    }
    table
}
