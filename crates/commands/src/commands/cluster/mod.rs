//! `hikyaku cluster`: the status and the settings of the cluster.

mod finalize;
pub mod node;
pub mod partition;
mod recover;
#[cfg(test)]
mod sample;
pub mod stop;

use super::{Unhealthy, block_on};
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::output::table::Table;
use crate::output::{names, note};
use anyhow::{Error, ensure};
use clap::Subcommand;
use finalize::{Finalize, describe_level};
use hikyaku_admin::status::{self, is_member, may_fail, moving, problems};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::NodeState;
use recover::Recover;
use serde_json::json;
use std::fmt::Write;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show cluster health. Exits with 3 if the cluster is unhealthy.
    Status,
    /// Set the replication factor of all partitions and the metadata group.
    ///
    /// Replicas are added or removed one at a time, in the background.
    Replication {
        /// The replication factor, 1 to 7. If it exceeds the number of nodes, replicas are added as nodes join.
        replicas: u32,
    },
    /// Finalize an upgrade: enable the new release's formats. This cannot be undone.
    ///
    /// Until an upgrade is finalized, any node can be rolled back to the previous release. All storage nodes must be
    /// upgraded and reachable; otherwise the command lists those that are not, changes nothing and exits with 3.
    /// Routers are not checked, so upgrade them first. The command prompts for confirmation only on a terminal, and is
    /// safe to repeat.
    Finalize(Finalize),
    /// Accept the time that most nodes' clocks show, without the usual wait of 10 minutes.
    ///
    /// Use it when the status reports `time_uncertain` and the clocks are right. After a step ahead or a long outage, the ticks that
    /// are due by the new time fire at once, which cannot be undone. Until a cluster is finalized at 0.15, long delays end too, and
    /// histories are trimmed.
    AcceptTime,
    /// Bootstrap a single-node cluster without waiting for the node's peers.
    ///
    /// A cluster normally bootstraps automatically once every node in `cluster.peers` is reachable. Use this command if
    /// that can never finish, for example because the node chosen to bootstrap the cluster lost its volume. The other
    /// nodes then join the new cluster. A node that had accepted the lost node's bootstrap request must first be
    /// restarted with an empty volume.
    ///
    /// Run it on one node only, and make sure that no peer belongs to a cluster or is about to bootstrap one. Otherwise
    /// you get two separate clusters.
    #[command(visible_alias = "found")]
    Bootstrap {
        /// Confirm that no node in `cluster.peers` already belongs to a cluster.
        #[arg(long)]
        force: bool,
    },
    /// Recover from permanent quorum loss. This can lose data.
    ///
    /// A Raft group (a partition or the metadata) is unavailable without a majority of its replicas, because it cannot
    /// distinguish a lost node from a network partition. Name the lost nodes with --lost; all other nodes must be
    /// running. Each affected group resumes from its most complete surviving replica.
    ///
    /// Messages stored only on the lost nodes are lost, and deleted messages may be delivered again. Never restart a
    /// lost node with its old volume: it could serve stale data to clients. If the command is interrupted, run it
    /// again.
    Recover(Recover),
}

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::Status => block_on(status(args)),
            Self::Finalize(finalize) => block_on(finalize.run(args)),
            Self::AcceptTime => block_on(accept_time(args)),
            Self::Bootstrap { force } => block_on(bootstrap(args, force)),
            Self::Recover(recover) => block_on(recover.run(args)),
            Self::Replication { replicas } => block_on(replication(args, replicas)),
        }
    }
}

async fn status(args: &ConnectionArgs) -> anyhow::Result<()> {
    let survey = Connection::open(args).await?.survey().await?;
    let problems = problems(&survey);
    let json = || json!(status::json::cluster(&survey, &problems));
    args.output.print(&page(&survey, &problems), json)?;
    if is_needlessly_unreplicated(&survey) {
        note(
            "warning: the replication factor is 1, so losing a volume loses messages; run `hikyaku cluster replication 3`",
        );
    }
    match problems.len() {
        0 => Ok(()),
        1 => Err(Error::new(Unhealthy(
            "the cluster is unhealthy: 1 problem".to_owned(),
        ))),
        several => Err(Error::new(Unhealthy(format!(
            "the cluster is unhealthy: {several} problems"
        )))),
    }
}

/// Whether each message has one replica although there are nodes for three, as after a scale-in and a scale-out.
fn is_needlessly_unreplicated(survey: &wire::Survey) -> bool {
    let nodes = survey.nodes.iter();
    let storage_nodes = nodes.filter(|node| node.storage && is_member(node));
    survey.replication == 1 && storage_nodes.count() >= 3
}

async fn accept_time(args: &ConnectionArgs) -> anyhow::Result<()> {
    let unreachable = Connection::open(args).await?.accept_time().await?;
    let unreachable: Vec<String> = unreachable.into_iter().map(names::id).collect();
    if !unreachable.is_empty() {
        let nodes = unreachable.join(", ");
        note(&format!(
            "no response from {nodes}; repeat the command if the status still reports time_uncertain"
        ));
    }
    let page = Table::value("TIME", "the cluster follows the nodes' clocks");
    args.output
        .print(&page, || json!({ "unreachable_nodes": unreachable }))
}

async fn bootstrap(args: &ConnectionArgs, force: bool) -> anyhow::Result<()> {
    ensure!(
        force,
        "this creates a second cluster if any node in cluster.peers already belongs to one or is also bootstrapped \
         manually; pass --force to confirm that none is"
    );
    let cluster = Connection::open_first(args).await?.found().await?;
    note(
        "nodes with empty volumes will join this cluster; nodes that already agreed to bootstrap with another node \
         will not",
    );
    let summary = format!("bootstrapped cluster {cluster} with this node as its only member");
    let page = Table::value("FOUNDED", &summary);
    args.output.print(&page, || json!({ "cluster": cluster }))
}

async fn replication(args: &ConnectionArgs, replicas: u32) -> anyhow::Result<()> {
    Connection::open(args)
        .await?
        .set_replication(replicas)
        .await?;
    if replicas == 1 {
        note(
            "warning: losing a volume now loses messages, and the factor stays 1 when nodes are added",
        );
    }
    let wanted = format!("replication factor set to {replicas}");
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
        states.push(format!("{silent} unreachable"));
    }
    let led = survey
        .groups
        .iter()
        .filter(|it| it.leader.is_some())
        .count();
    let mut page = Table::page();
    let mut line = |name: &str, text: &str| page.row([name, text]);
    line("cluster", &names::cluster_id(&survey.cluster_id));
    line("reported by", &names::id(survey.answered_by));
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
        &format!("{groups}: {led} with a leader, {moving} moving replicas"),
    );
    line("replication", &survey.replication.to_string());
    if let Some(format) = survey.format {
        line("format", &describe_level(format));
    }
    if let Some(encrypts) = survey.encrypts {
        let mut kinds = survey.conditions.iter().map(|condition| &condition.kind);
        let state = match encrypts {
            true => "enabled",
            false if kinds.any(|kind| kind == "encryption_pending") => "pending",
            false => "disabled",
        };
        line("encryption", state);
    }
    line(
        "tolerates",
        match may_fail(survey) {
            0 => "no further node failure".to_owned(),
            1 => "the failure of any 1 node".to_owned(),
            several => format!("the failure of any {several} nodes"),
        }
        .as_str(),
    );
    if problems.is_empty() {
        line("health", "healthy");
    }
    for problem in problems {
        line("problem", problem);
    }
    for bottleneck in status::bottlenecks(survey) {
        line("bottleneck", &bottleneck);
    }
    page
}

/// A node in one line.
fn about(node: &wire::Node) -> String {
    let mut about = format!("{}: ", names::id_and_address(node));
    let (replicas, leads) = (node.replicas, node.leads);
    let role = if node.answers {
        format!("{replicas} replicas, leads {leads}")
    } else {
        format!("unreachable, {replicas} replicas")
    };
    about.push_str(&role);
    let lag: u64 = node.lags.iter().map(|lag| lag.entries).sum();
    if lag > 0 {
        write!(about, ", {lag} entries behind").expect("a String takes every character");
    }
    if let Some(percent) = node.cpu_percent {
        write!(about, ", CPU {percent} % busy").expect("a String takes every character");
    }
    if let Some(space) = node.space.filter(|_| node.answers) {
        let free = names::size(space.free_bytes);
        write!(about, ", {free} of disk free").expect("a String takes every character");
    }
    about
}

#[cfg(test)]
mod tests {
    use super::sample::healthy;
    use super::*;
    use clap::builder::styling::Style;

    #[test]
    fn a_single_replica_is_reported_once_there_are_nodes_for_three() {
        let mut survey = healthy();
        assert!(!is_needlessly_unreplicated(&survey));
        survey.replication = 1;
        assert!(is_needlessly_unreplicated(&survey));
        survey.nodes[2].state = NodeState::Decommissioned.into();
        assert!(!is_needlessly_unreplicated(&survey));
    }

    #[test]
    fn a_standalone_node_is_shown_without_an_address() {
        let mut node = healthy().nodes.remove(0);
        node.address.clear();
        assert_eq!(about(&node), "0000000000000001: 2 replicas, leads 0");
    }

    #[test]
    fn the_page_shows_how_busy_nodes_are_and_names_a_limited_queue() {
        let mut survey = healthy();
        survey.nodes[0].cpu_percent = Some(93);
        survey.limited_queues.push(wire::LimitedQueue {
            tenant: "000000000000".to_owned(),
            kind: "queue".to_owned(),
            name: "orders".to_owned(),
            partition: 1,
            remedy: "raise it".to_owned(),
        });
        let page = page(&survey, &problems(&survey)).text(true, Style::new());
        for line in [
            "node         0000000000000001 at node-1:1: 2 replicas, leads 0, CPU 93 % busy",
            "health       healthy",
            "bottleneck   queue orders of tenant 000000000000 is limited by its only partition, 1: raise it",
        ] {
            assert!(
                page.lines().any(|shown| shown == line),
                "no {line:?} in\n{page}"
            );
        }
    }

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
            "nodes        3: 2 active, 1 unreachable",
            "node         0000000000000001 at node-1:1: 2 replicas, leads 0, 5.0 GiB of disk free",
            "node         0000000000000002 at node-2:1: 2 replicas, leads 0, 12 entries behind",
            "node         0000000000000003 at node-3:1: unreachable, 2 replicas",
            "groups       2: 1 with a leader, 0 moving replicas",
            "tolerates    no further node failure",
        ] {
            assert!(page.lines().any(|it| it == line), "no {line:?} in\n{page}");
        }
    }
}
