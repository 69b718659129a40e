//! `hikyaku node`: lists nodes, and takes them out of service or back.

use super::stop::Stop;
use crate::commands::{Unhealthy, block_on};
use crate::connection::ConnectionArgs;
use crate::connection::admin::{Connection, NotReady};
use crate::output::progress::Progress;
use crate::output::table::Table;
use crate::output::{names, note};
use anyhow::{Context, Error};
use clap::{Args, Subcommand};
use hikyaku_admin::status::json;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::{NodeState, Role};
use hikyaku_units::seconds;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// List the nodes of the cluster.
    List {
        /// Include decommissioned nodes.
        #[arg(long)]
        all: bool,
    },
    /// Show a node's state, version, free disk space and replicas.
    Show(One),
    /// Stop placing new replicas on a node, and transfer Raft leadership away where possible.
    Cordon(One),
    /// Return a node to service. Reverts a cordon, a drain or an unfinished decommission.
    Uncordon(One),
    /// Move all replicas off a node. It keeps running and remains a cluster member.
    Drain(Emptied),
    /// Move all replicas off a node, then remove it from the cluster permanently.
    Decommission(Emptied),
    /// Gracefully shut down the node at the first --admin address.
    ///
    /// The node completes requests in progress, transfers Raft leadership and exits. It keeps its replicas; use `node
    /// drain` to move them. The command exits with 3 if the node stopped before completing these steps.
    Stop(Stop),
}

#[derive(Debug, Args)]
pub struct One {
    /// The node's id, a unique prefix of its id, or its address.
    node: String,
}

#[derive(Debug, Args)]
pub struct Emptied {
    /// The node's id, a unique prefix of its id, or its address.
    node: String,

    /// Wait for completion and show progress. Without this flag, the operation runs in the background.
    #[arg(long)]
    wait: bool,

    /// Time limit for --wait, in seconds. If it expires, the command exits with 3 and the operation continues.
    #[arg(long, value_name = "SECONDS", default_value_t = 3_600, value_parser = seconds::<u64>)]
    timeout: u64,
}

/// The time between two requests while waiting for a node.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long no node may answer before the command stops waiting: longer than a failover or a restart.
const SILENCE_LIMIT: Duration = Duration::from_secs(60);

impl Command {
    pub fn run(self, args: &ConnectionArgs) -> anyhow::Result<()> {
        match self {
            Self::List { all } => block_on(list(args, all)),
            Self::Show(One { node }) => block_on(show(args, &node)),
            Self::Cordon(One { node }) => block_on(set(args, node, NodeState::Cordoned)),
            Self::Uncordon(One { node }) => block_on(set(args, node, NodeState::Active)),
            Self::Drain(it) => block_on(empty(args, it, NodeState::Draining)),
            Self::Decommission(it) => block_on(empty(args, it, NodeState::Decommissioned)),
            Self::Stop(stop) => stop.run(args),
        }
    }
}

async fn list(args: &ConnectionArgs, all: bool) -> anyhow::Result<()> {
    let mut survey = Connection::open(args).await?.survey().await?;
    if !survey.current {
        note("warning: the metadata leader did not respond, so this list may be out of date");
    }
    let shown = |node: &wire::Node| all || node.state() != NodeState::Decommissioned;
    survey.nodes.retain(shown);
    let json = || json!(Vec::from_iter(survey.nodes.iter().map(json::node)));
    args.output.print(&table(&survey.nodes), json)
}

async fn show(args: &ConnectionArgs, meant: &str) -> anyhow::Result<()> {
    let survey = Connection::open(args).await?.survey().await?;
    let node = names::find(&survey.nodes, meant)?;
    args.output.print(&page(&survey, node), || {
        let replicas = replicas(&survey, node.node);
        let groups = replicas.map(|(group, role)| {
            let leads = group.leader == Some(node.node);
            json!({ "partition": group.partition, "role": names::role(role), "leads": leads })
        });
        let lags = node.lags.iter();
        let lags = lags.map(|lag| json!({ "partition": lag.partition, "entries": lag.entries }));
        let mut shown = json!(json::node(node));
        shown["groups"] = groups.collect();
        shown["lags"] = lags.collect();
        shown["free_bytes"] = node.space.map(|space| space.free_bytes).into();
        shown["release"] = Some(&*node.release).filter(|it| !it.is_empty()).into();
        shown
    })
}

/// The groups with a replica on a node.
fn replicas(survey: &wire::Survey, node: u64) -> impl Iterator<Item = (&wire::Group, Role)> {
    survey.groups.iter().filter_map(move |group| {
        let replica = group.replicas.iter().find(|it| it.node == node)?;
        Some((group, replica.role()))
    })
}

fn page(survey: &wire::Survey, node: &wire::Node) -> Table {
    let mut page = Table::page().about(&names::id(node.node));
    let mut line = |name: &str, text: &str| page.row([name, text]);
    line("node", &names::id(node.node));
    line("address", &node.address);
    line("state", names::state(node.state()));
    line("reachable", if node.answers { "yes" } else { "no" });
    for (name, text) in [
        ("version", &node.release),
        ("zone", &node.zone),
        ("certificate", &node.certificate_name),
    ] {
        if !text.is_empty() {
            line(name, text);
        }
    }
    if let Some(space) = node.space {
        let refuses = if space.refuses_sends {
            ", too low to accept new messages"
        } else {
            ""
        };
        let free = names::size(space.free_bytes);
        line("disk", &format!("{free} free{refuses}"));
    }
    for (group, role) in replicas(survey, node.node) {
        let mut about = format!("{}, {}", names::group(group), names::role(role));
        if group.leader == Some(node.node) {
            about.push_str(", leader");
        }
        let lag = node
            .lags
            .iter()
            .find(|lag| lag.partition == group.partition);
        if let Some(lag) = lag {
            about.push_str(&format!(", {} entries behind", lag.entries));
        }
        line("replica", &about);
    }
    page
}

/// Sets the wanted state of a node, and prints the node.
async fn set(args: &ConnectionArgs, meant: String, wanted: NodeState) -> anyhow::Result<()> {
    let (_, node) = request(args, &meant, wanted, Duration::ZERO).await?;
    show_one(args, &node)
}

/// Sets the wanted state, and gives the node with its current one. Tries for so long while no port accepts a connection and
/// while the node that answers is still starting.
async fn request(
    args: &ConnectionArgs,
    meant: &str,
    wanted: NodeState,
    limit: Duration,
) -> anyhow::Result<(Connection, wire::Node)> {
    let began = Instant::now();
    loop {
        let left = limit.saturating_sub(began.elapsed());
        let mut connection = Connection::open_within(args, left).await?;
        match request_once(&mut connection, meant, wanted).await {
            Err(error) if error.is::<NotReady>() && began.elapsed() < limit => {
                sleep(POLL_INTERVAL).await;
            }
            requested => return Ok((connection, requested?)),
        }
    }
}

async fn request_once(
    connection: &mut Connection,
    meant: &str,
    wanted: NodeState,
) -> anyhow::Result<wire::Node> {
    let survey = connection.survey().await?;
    let mut node = names::find(&survey.nodes, meant)?.clone();
    let state = connection.set_node_state(node.node, wanted).await?;
    node.set_state(state);
    Ok(node)
}

/// Sets a state in which the replicas of a node are moved to others, and waits for that with `--wait`.
async fn empty(args: &ConnectionArgs, emptied: Emptied, wanted: NodeState) -> anyhow::Result<()> {
    let patience = if emptied.wait {
        SILENCE_LIMIT
    } else {
        Duration::ZERO
    };
    let (connection, mut node) = request(args, &emptied.node, wanted, patience).await?;
    if emptied.wait {
        let limit = Duration::from_secs(emptied.timeout);
        // A timeout here stops nothing: the cluster goes on.
        let waited = timeout(limit, wait(args, connection, node.clone(), wanted)).await;
        node = waited.unwrap_or_else(|_| {
            let id = names::id(node.node);
            let unfinished = format!(
                "timed out waiting for node {id}; its replicas are still moving, repeat the command to keep waiting"
            );
            Err(Error::new(Unhealthy(unfinished)))
        })?;
    } else if !is_done(&node, wanted) {
        note(
            "replicas are moving in the background; use `--wait` to follow progress, or `hikyaku node uncordon` to \
             cancel",
        );
    }
    show_one(args, &node)
}

fn is_done(node: &wire::Node, wanted: NodeState) -> bool {
    match wanted {
        NodeState::Decommissioned => node.state() == NodeState::Decommissioned,
        _ => node.replicas == 0,
    }
}

/// Polls until the node is empty. The connection may be to the node itself, and no node may answer for a while: then it connects
/// again.
async fn wait(
    args: &ConnectionArgs,
    connection: Connection,
    node: wire::Node,
    wanted: NodeState,
) -> anyhow::Result<wire::Node> {
    let id = names::id(node.node);
    let mut connection = Some(connection);
    let mut progress = Progress::new();
    let mut answered = Instant::now();
    loop {
        match poll(args, &mut connection, node.node).await {
            Ok(now) => {
                answered = Instant::now();
                if is_done(&now, wanted) {
                    return Ok(now);
                }
                let taken_back = !matches!(
                    now.state(),
                    NodeState::Draining | NodeState::Decommissioning | NodeState::Decommissioned
                );
                if taken_back {
                    let state = names::state(now.state());
                    let text = format!("the operation was cancelled: node {id} is now {state}");
                    return Err(Error::new(Unhealthy(text)));
                }
                let noun = if now.replicas == 1 {
                    "replica"
                } else {
                    "replicas"
                };
                progress.show(&format!("node {id}: {} {noun} left", now.replicas));
            }
            Err(error) => {
                connection = None;
                if answered.elapsed() > SILENCE_LIMIT {
                    return Err(error.context(
                        "lost the connection to the cluster; the operation continues in the background",
                    ));
                }
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn poll(
    args: &ConnectionArgs,
    connection: &mut Option<Connection>,
    node: u64,
) -> anyhow::Result<wire::Node> {
    let connection = match connection {
        Some(connection) => connection,
        None => connection.insert(Connection::open(args).await?),
    };
    let survey = connection.survey().await?;
    let found = survey.nodes.into_iter().find(|it| it.node == node);
    found.context("the node is missing from the cluster status")
}

fn show_one(args: &ConnectionArgs, node: &wire::Node) -> anyhow::Result<()> {
    let table = table(std::slice::from_ref(node));
    args.output.print(&table, || json!(json::node(node)))
}

fn table(nodes: &[wire::Node]) -> Table {
    let mut table = Table::new(&[
        "NODE",
        "STATE",
        "REACHABLE",
        "REPLICAS",
        "LEADS",
        "ADDRESS",
        "ZONE",
    ])
    .csv_name("REACHABLE", "answers");
    for node in nodes {
        table.row([
            names::id(node.node),
            names::state(node.state()).to_owned(),
            if node.answers { "yes" } else { "no" }.to_owned(),
            node.replicas.to_string(),
            node.leads.to_string(),
            node.address.clone(),
            node.zone.clone(),
        ]);
    }
    table
}
