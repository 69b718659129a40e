//! `hikyaku cluster`: the status and the settings of the cluster.

use super::connection::Connection;
use super::finalize::{Finalize, describe_level};
use super::recover::Recover;
use super::table::Table;
use super::{ConnectionArgs, Unhealthy, block_on, names, note};
use anyhow::{Error, ensure};
use clap::{Args, Subcommand};
use hikyaku_admin::status::{self, is_member, may_fail, moving, problems};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::NodeState;
use serde_json::json;
use std::fmt::Write;

#[derive(Debug, Args)]
pub struct Cluster {
    #[command(flatten)]
    args: ConnectionArgs,

    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Tell how the cluster is; exit code 3 when something is not well.
    Status,
    /// Set how many replicas each group is to have; they are moved there one by one.
    Replication {
        /// 1 to 7; more than there are nodes waits for more nodes.
        replicas: u32,
    },
    /// Finalize an upgrade: enable the new release's formats. This cannot be undone.
    ///
    /// Until then every node can be rolled back to the previous release. All members must be upgraded and reachable;
    /// otherwise the command lists those that are not, changes nothing and exits with 3. Routers may be older. It asks
    /// for confirmation only on a terminal, and is safe to repeat.
    Finalize(Finalize),
    /// Found a cluster of one waiting node alone, when the others will never all be there.
    ///
    /// Nodes found their cluster by themselves when all of `cluster.peers` are there; this is for when one
    /// of them promised itself to another and that one's volume is lost. Two clusters come out of it where
    /// another node is founded by hand too, or where the others found one after all: make sure that no node
    /// of `cluster.peers` belongs to a cluster, and do it on one node. The others join that one; who
    /// promised itself to a lost node has to be given an empty volume.
    #[command(visible_alias = "found")]
    Bootstrap {
        /// Confirm that no node in `cluster.peers` already belongs to a cluster.
        #[arg(long)]
        force: bool,
    },
    /// Go on when nodes are lost for good and too few replicas of a partition or of the metadata are left.
    ///
    /// Without a majority of its replicas a group stands still, because a node that is gone for good cannot be told
    /// from one that is cut off. Say which nodes are lost; all others have to run. Each such group goes on from
    /// the most complete replica that is left. Messages that only lost nodes had are gone, and deleted ones may come
    /// again. The lost nodes must never be started again with their volumes: they might serve the old state to
    /// clients that reach them. Repeat the command if it was interrupted.
    Recover(Recover),
}

impl Cluster {
    pub fn run(self) -> anyhow::Result<()> {
        match self.command {
            Command::Status => block_on(status(&self.args)),
            Command::Finalize(finalize) => block_on(finalize.run(&self.args)),
            Command::Bootstrap { force } => block_on(bootstrap(&self.args, force)),
            Command::Recover(recover) => block_on(recover.run(&self.args)),
            Command::Replication { replicas } => block_on(replication(&self.args, replicas)),
        }
    }
}

async fn status(args: &ConnectionArgs) -> anyhow::Result<()> {
    let survey = Connection::open(args).await?.survey().await?;
    let problems = problems(&survey);
    let json = || status::json::cluster(&survey, &problems);
    args.output.print(&page(&survey, &problems), json)?;
    match problems.len() {
        0 => Ok(()),
        1 => Err(Error::new(Unhealthy("one thing is not well".to_owned()))),
        several => Err(Error::new(Unhealthy(format!(
            "{several} things are not well"
        )))),
    }
}

async fn bootstrap(args: &ConnectionArgs, force: bool) -> anyhow::Result<()> {
    ensure!(
        force,
        "a second cluster comes out of this if any node of cluster.peers belongs to one, or is founded by \
         hand too; `--force` says that none does"
    );
    let cluster = Connection::open_first(args).await?.found().await?;
    note("the other nodes join it when their volumes are new; those that wait for another do not");
    let founded = format!("founded cluster {cluster}, of this node alone");
    let page = Table::value("FOUNDED", &founded);
    args.output.print(&page, || json!({ "cluster": cluster }))
}

async fn replication(args: &ConnectionArgs, replicas: u32) -> anyhow::Result<()> {
    Connection::open(args)
        .await?
        .set_replication(replicas)
        .await?;
    let wanted = format!("each group is to have {replicas} replicas");
    let page = Table::value("REPLICATION", &wanted);
    args.output
        .print(&page, || json!({ "replication": replicas }))
}

fn page(survey: &wire::Survey, problems: &[String]) -> Table {
    let members: Vec<&wire::Node> = survey.nodes.iter().filter(|it| is_member(it)).collect();
    let answer = members.iter().filter(|it| it.answers);
    let in_state = |state: NodeState| answer.clone().filter(|it| it.state() == state).count();
    let states = [
        NodeState::Active,
        NodeState::Cordoned,
        NodeState::Draining,
        NodeState::Decommissioning,
    ];
    let states = states.map(|state| (in_state(state), names::state(state)));
    let states = states.iter().filter(|(count, _)| *count > 0);
    let mut states: Vec<String> = states
        .map(|(count, name)| format!("{count} {name}"))
        .collect();
    let silent = members.iter().filter(|it| !it.answers).count();
    if silent > 0 {
        states.push(format!("{silent} silent"));
    }
    let led = survey
        .groups
        .iter()
        .filter(|it| it.leader.is_some())
        .count();
    let mut page = Table::page();
    let mut line = |name: &str, text: &str| page.row([name, text]);
    line("cluster", &names::cluster_id(&survey.cluster_id));
    line("answered by", &names::id(survey.answered_by));
    line(
        "nodes",
        &format!("{}: {}", members.len(), states.join(", ")),
    );
    for node in &members {
        line("node", &about(node));
    }
    let groups = survey.groups.len();
    let moving = moving(survey);
    line(
        "groups",
        &format!("{groups}: {led} led, {moving} with a move under way"),
    );
    line("replication", &survey.replication.to_string());
    if let Some(format) = survey.format {
        line("format", &describe_level(format));
    }
    line(
        "may fail",
        match may_fail(survey) {
            0 => "no node, without messages being refused".to_owned(),
            1 => "one more node, any of them".to_owned(),
            several => format!("{several} more nodes, any of them"),
        }
        .as_str(),
    );
    if problems.is_empty() {
        line("health", "all is well");
    }
    for problem in problems {
        line("not well", problem);
    }
    page
}

/// A node in one line.
fn about(node: &wire::Node) -> String {
    let mut about = format!("{} at {}: ", names::id(node.node), node.address);
    let (replicas, leads) = (node.replicas, node.leads);
    let role = if node.answers {
        format!("{replicas} replicas, leads {leads}")
    } else {
        format!("silent, {replicas} replicas")
    };
    about.push_str(&role);
    let lag: u64 = node.lags.iter().map(|lag| lag.entries).sum();
    if lag > 0 {
        write!(about, ", {lag} entries behind").expect("a String takes every character");
    }
    if let Some(space) = node.space.filter(|_| node.answers) {
        let free = names::size(space.free_bytes);
        write!(about, ", {free} of disk free").expect("a String takes every character");
    }
    about
}

#[cfg(test)]
mod tests {
    use super::super::sample::healthy;
    use super::*;
    use clap::builder::styling::Style;

    #[test]
    fn the_page_counts_nodes_by_state_and_describes_each() {
        let mut survey = healthy();
        survey.nodes[2].answers = false;
        survey.nodes[1].lags.push(wire::Lag {
            partition: Some(1),
            entries: 12,
        });
        survey.nodes[0].space = Some(wire::DiskSpace {
            free_bytes: 5 << 30,
            refuses_sends: false,
        });
        survey.groups[0].leader = None;
        let page = page(&survey, &problems(&survey)).text(true, Style::new());
        for line in [
            "nodes        3: 2 active, 1 silent",
            "node         0000000000000001 at node-1:1: 2 replicas, leads 0, 5.0 GiB of disk free",
            "node         0000000000000002 at node-2:1: 2 replicas, leads 0, 12 entries behind",
            "node         0000000000000003 at node-3:1: silent, 2 replicas",
            "groups       2: 1 led, 0 with a move under way",
            "may fail     no node, without messages being refused",
        ] {
            assert!(page.lines().any(|it| it == line), "no {line:?} in\n{page}");
        }
    }
}
