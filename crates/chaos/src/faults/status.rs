//! Reads the health and the leaders of a cluster from the JSON output of its command line.

use anyhow::{Context, anyhow};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::process::Output;

/// Runs `hikyaku` against a cluster.
pub trait Cli {
    /// Runs a command on a node that is not a victim of the current fault.
    async fn hikyaku(&self, arguments: &[&str]) -> anyhow::Result<Output>;
}

/// `cluster status`.
#[derive(Debug, Deserialize)]
pub struct Health {
    pub nodes: usize,
    groups: usize,
    led: usize,
    moving: usize,
    /// How many nodes may fail.
    pub may_fail: usize,
    troubles: Vec<String>,
}

/// A row of `node list`.
#[derive(Deserialize)]
pub struct Node {
    pub node: String,
    pub address: String,
    state: String,
}

/// A row of `partition list`.
#[derive(Deserialize)]
struct Group {
    partition: Option<usize>,
    leader: Option<String>,
}

/// The leader of a partition that holds queues.
#[derive(Clone, Debug)]
pub struct Leader {
    pub partition: usize,
    node: String,
    /// The node's peer address.
    pub address: String,
}

impl Health {
    /// Why the cluster has not recovered.
    pub fn problem(&self) -> Option<String> {
        let moving =
            (self.moving > 0).then(|| format!("{} groups are moving replicas", self.moving));
        self.troubles.first().cloned().or(moving)
    }

    /// Why the cluster does not even serve.
    pub fn outage(&self) -> Option<String> {
        (self.led < self.groups)
            .then(|| format!("{} groups have no leader", self.groups - self.led))
    }
}

/// Runs a command with JSON output. `cluster status` prints it also when it exits with an error.
pub async fn query<T: DeserializeOwned>(cli: &impl Cli, command: &[&str]) -> anyhow::Result<T> {
    let output = cli
        .hikyaku(&[command, &["--output", "json"]].concat())
        .await?;
    serde_json::from_str(&output.stdout).map_err(|error| match output.status.success() {
        true => anyhow!(
            "unexpected output of `hikyaku {}`: {error}",
            command.join(" ")
        ),
        false => anyhow!(output.failure()),
    })
}

pub async fn health(cli: &impl Cli) -> anyhow::Result<Health> {
    query(cli, &["cluster", "status"]).await
}

/// The nodes that are not decommissioned.
pub async fn members(cli: &impl Cli) -> anyhow::Result<Vec<Node>> {
    let mut nodes: Vec<Node> = query(cli, &["node", "list"]).await?;
    nodes.retain(|it| it.state != "decommissioned");
    Ok(nodes)
}

/// The leader of a random one of the first partitions, one per node. New queues are placed on those first.
pub async fn choose_leader(
    cli: &impl Cli,
    nodes: usize,
    rng: &mut fastrand::Rng,
) -> anyhow::Result<Leader> {
    let (groups, members) = tokio::try_join!(
        query::<Vec<Group>>(cli, &["partition", "list"]),
        members(cli)
    )?;
    let led = groups
        .into_iter()
        .filter_map(|it| it.partition.zip(it.leader));
    let first: Vec<_> = led.filter(|(partition, _)| *partition < nodes).collect();
    let (partition, node) = rng.choice(first).context("no partition has a leader")?;
    let member = members.into_iter().find(|it| it.node == node);
    let address = member
        .with_context(|| format!("the leader {node} is not a member"))?
        .address;
    Ok(Leader {
        partition,
        node,
        address,
    })
}

/// Whether another node now leads the partition.
pub async fn is_replaced(cli: &impl Cli, leader: &Leader) -> bool {
    let group = query::<Group>(cli, &["partition", "show", &leader.partition.to_string()]).await;
    group.is_ok_and(|it| it.leader.is_some_and(|node| node != leader.node))
}
