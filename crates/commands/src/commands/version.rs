//! `hikyaku version`: the version and the commit of this program, and of the nodes that answer.

use super::block_on;
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::table::Table;
use crate::output::{names, note};
use clap::Args;
use hikyaku_proto::admin as wire;
use serde_json::{Value, json};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The version with the commit.
pub fn release(commit: &str) -> String {
    match commit {
        "" => VERSION.to_owned(),
        commit => format!("{VERSION} ({commit})"),
    }
}

#[derive(Debug, Args)]
pub struct Version {
    #[command(flatten)]
    args: ConnectionArgs,
}

impl Version {
    pub fn run(self, commit: &str) -> anyhow::Result<()> {
        block_on(async {
            let survey = match Connection::open(&self.args).await {
                Ok(mut connection) => connection.survey().await,
                Err(error) => Err(error),
            };
            let nodes = survey.map(|survey| survey.nodes).unwrap_or_else(|error| {
                note(&format!("cannot get the versions of the nodes: {error:#}"));
                Vec::new()
            });
            let nodes: Vec<wire::Node> = nodes.into_iter().filter(|node| node.answers).collect();
            self.args
                .output
                .print(&table(&nodes, commit), || json_of(&nodes, commit))
        })
    }
}

fn table(nodes: &[wire::Node], commit: &str) -> Table {
    let mut table = Table::new(&["PROGRAM", "VERSION"]);
    table.row(["client", &release(commit)]);
    for node in nodes {
        let release = match &*node.release {
            "" => "unknown",
            release => release,
        };
        table.row([&*format!("node {}", names::id(node.node)), release]);
    }
    table
}

fn json_of(nodes: &[wire::Node], commit: &str) -> Value {
    let known = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let nodes = nodes.iter().map(|node| {
        json!({
            "node": names::id(node.node),
            "address": node.address,
            "release": known(&node.release),
        })
    });
    json!({ "version": VERSION, "commit": known(commit), "nodes": nodes.collect::<Vec<_>>() })
}
