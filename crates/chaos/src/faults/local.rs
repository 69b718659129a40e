//! A cluster of local processes in a temporary directory, and its faults. None of them needs root.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use hikyaku_client::{Credentials, SqsConnector};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::process::Command;

use super::injector::{Injector, wait_for_recovery};
use super::local_node::Server;
use super::process::{self, Output};
use super::status::{self, Cli, Leader};
use crate::links::Links;
use crate::load::REQUEST_TIMEOUT;
use crate::plan::Fault;
use crate::ports::hold_port;

/// How long a command of the CLI may take.
const COMMAND_LIMIT: Duration = Duration::from_secs(30);

/// A cluster remembers at most 4,096 nodes, including decommissioned ones.
const WIPES_MAX: usize = 4_000;

/// The latency of a slow link in each direction, in ms.
const DELAY_MS: std::ops::RangeInclusive<u64> = 50..=400;

/// The tenants and the ids of their access keys.
const TENANTS: [(&str, &str); 2] = [
    ("111111111111", "AKIDCHAOS1"),
    ("222222222222", "AKIDCHAOS2"),
];

/// Few partitions, so that a wiped node is rebuilt within seconds; a small log; and frequent checkpoints, so that a short
/// run also recovers from them.
const SETTINGS: [(&str, &str); 5] = [
    ("--cluster-partitions", "12"),
    ("--storage-purge-budget-bytes", "128MiB"),
    ("--storage-first-segment-bytes", "1MiB"),
    ("--storage-min-free-bytes", "16MiB"),
    ("--raft-checkpoint-every-entries", "2000"),
];

/// The running cluster. Dropping it kills the processes and deletes the directory.
pub struct LocalCluster {
    program: PathBuf,
    nodes: Vec<Node>,
    router: Server,
    endpoint: SocketAddr,
    webhook_host: Ipv4Addr,
    /// The secret of each tenant; `None` if any credentials are accepted.
    secrets: Option<[String; 2]>,
    links: Links,
    /// How many nodes may fail at once.
    tolerance: usize,
    /// The current fault: the nodes that it hits, and the leader among them.
    victims: Vec<usize>,
    leader: Option<Leader>,
    direction: Direction,
    delay: Duration,
    router_signal: Signal,
    combination: Option<Combination>,
    /// The ids of wiped nodes that are not being decommissioned yet.
    lost: Vec<String>,
    wipes: usize,
    directory: TempDir,
}

/// How to reach a local cluster while its faults are injected.
pub struct Access {
    pub connector: SqsConnector,
    pub tenant: &'static str,
    pub program: PathBuf,
    pub directory: PathBuf,
    pub admins: Vec<SocketAddr>,
    /// The only internal address that subscriptions may connect to.
    pub webhook_host: Ipv4Addr,
}

struct Node {
    server: Server,
    /// The address of its proxy in [`Links`].
    advertised: SocketAddr,
    admin: SocketAddr,
}

/// Which traffic of its victims a partition drops.
#[derive(Clone, Copy)]
enum Direction {
    Both,
    Outgoing,
    Incoming,
}

/// Two faults at once.
#[derive(Clone, Copy)]
struct Combination {
    /// The fault of the victims.
    failure: Fault,
    handicap: Handicap,
}

/// A fault that hampers a failover, but leaves a quorum. The number is that of a surviving node.
#[derive(Clone, Copy)]
enum Handicap {
    SlowLink(usize),
    Starve(usize),
    Router,
}

impl LocalCluster {
    /// Starts the processes, without waiting for them.
    pub fn start(program: &Path, nodes: usize, listen: Option<SocketAddr>) -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new().prefix("hikyaku-chaos-").tempdir();
        let directory = directory.context("cannot create a temporary directory")?;
        let host = loopback_address();
        let endpoint = match listen {
            Some(address) => {
                TcpListener::bind(address).with_context(|| format!("cannot listen on {address}"))?
            }
            None => hold_port(host)?,
        };
        let endpoint = endpoint.local_addr()?;
        let secret = |_| {
            std::iter::repeat_with(fastrand::alphanumeric)
                .take(40)
                .collect::<String>()
        };
        let secrets = listen.is_none().then(|| TENANTS.map(secret));
        let webhook_host = loopback_address();
        let sealing_key = directory.path().join("sealing-key");
        let sealing_digits: String = (0..128).map(|_| fastrand::digit(16)).collect();
        std::fs::write(&sealing_key, sealing_digits)?;
        let free_port = || hold_port(host)?.local_addr();
        let mut proxies = Vec::new();
        for _ in 0..nodes {
            let proxy = hold_port(host)?;
            proxy.set_nonblocking(true)?;
            proxies.push((tokio::net::TcpListener::from_std(proxy)?, free_port()?));
        }
        let advertised = proxies.iter().map(|(proxy, _)| proxy.local_addr());
        let advertised = advertised.collect::<Result<Vec<_>, _>>()?;
        let replication = if nodes >= 5 { 5 } else { 3 };
        let command = |listen: SocketAddr| {
            let mut command = Command::new(program);
            command.env_clear().args(["server", "--exit-with-parent"]);
            command.args(SETTINGS.iter().flat_map(|(flag, value)| [flag, value]));
            command.args([
                "--listen",
                &listen.to_string(),
                "--cluster-peers",
                &list(&advertised),
            ]);
            command.args(["--cluster-replication", &replication.to_string()]);
            command.args(["--topics-allowed-networks", &webhook_host.to_string()]);
            command.arg("--auth-sealing-key-file").arg(&sealing_key);
            match &secrets {
                Some(secrets) => command.env("HIKYAKU_AUTH_KEYS", keys(secrets)),
                None => command.args(["--auth-accept-any-credentials", "true"]),
            };
            command
        };
        let mut members = Vec::new();
        for (number, ((_, peer), advertised)) in (1..).zip(proxies.iter().zip(&advertised)) {
            let (mut command, admin) = (command(free_port()?), free_port()?);
            command.args([
                "--cluster-peer-listen",
                &peer.to_string(),
                "--cluster-advertise",
                &advertised.to_string(),
            ]);
            command.args(["--admin-listen", &admin.to_string()]);
            let path = directory.path().join(format!("node-{number}"));
            members.push(Node {
                server: Server::new(format!("node {number}"), command, path),
                advertised: *advertised,
                admin,
            });
        }
        let mut router = command(endpoint);
        router.args(["--roles", "router"]);
        let mut cluster = Self {
            program: program.to_owned(),
            nodes: members,
            router: Server::new(
                "the router".to_owned(),
                router,
                directory.path().join("router"),
            ),
            endpoint,
            webhook_host,
            secrets,
            links: Links::open(proxies),
            tolerance: (nodes.min(replication) - 1) / 2,
            victims: Vec::new(),
            leader: None,
            direction: Direction::Both,
            delay: Duration::ZERO,
            router_signal: Signal::KILL,
            combination: None,
            lost: Vec::new(),
            wipes: 0,
            directory,
        };
        cluster.start_nodes()?;
        cluster.router.start()?;
        Ok(cluster)
    }

    /// The router's URL.
    pub fn url(&self) -> String {
        format!("http://{}", self.endpoint)
    }

    /// A client for each tenant.
    pub fn tenants(&self) -> anyhow::Result<Vec<SqsConnector>> {
        let connector = |id: &str, secret: &str| {
            let region = "us-east-1".to_owned();
            let credentials =
                Credentials::new(id.to_owned(), secret.to_owned().into(), None, region)?;
            Ok(SqsConnector::new(
                &self.url(),
                None,
                credentials,
                REQUEST_TIMEOUT,
            )?)
        };
        match &self.secrets {
            Some(secrets) => TENANTS
                .iter()
                .zip(secrets)
                .map(|((_, id), secret)| connector(id, secret))
                .collect(),
            None => Ok(vec![connector("any", "any")?]),
        }
    }

    /// Access as the last tenant.
    pub fn access(&self) -> anyhow::Result<Access> {
        Ok(Access {
            connector: self.tenants()?.pop().context("there is no tenant")?,
            tenant: self.secrets.as_ref().map_or("default", |_| TENANTS[1].0),
            program: self.program.clone(),
            directory: self.directory.path().to_owned(),
            admins: self.nodes.iter().map(|node| node.admin).collect(),
            webhook_host: self.webhook_host,
        })
    }

    /// Fails if a process has exited by itself.
    pub fn check_processes(&mut self) -> anyhow::Result<()> {
        self.servers().try_for_each(Server::check)
    }

    /// Kills the processes. With `keep`, returns the directory with their logs and data instead of deleting it.
    pub async fn stop(mut self, keep: bool) -> Option<PathBuf> {
        for server in self.servers() {
            // The directory is deleted in any case.
            server.stop(Signal::KILL).await.ok();
        }
        keep.then(|| self.directory.keep())
    }

    fn servers(&mut self) -> impl Iterator<Item = &mut Server> {
        self.nodes
            .iter_mut()
            .map(|it| &mut it.server)
            .chain([&mut self.router])
    }

    /// Starts the nodes that are stopped.
    fn start_nodes(&mut self) -> anyhow::Result<()> {
        for (number, node) in self.nodes.iter_mut().enumerate() {
            if let Some(pid) = node.server.start()? {
                self.links.run_by(number, pid);
            }
        }
        Ok(())
    }

    fn signal_victims(&self, signal: Signal) -> anyhow::Result<()> {
        self.victims
            .iter()
            .try_for_each(|it| self.nodes[*it].server.signal(signal))
    }

    async fn kill_victims(&mut self) -> anyhow::Result<()> {
        self.signal_victims(Signal::KILL)?;
        for victim in &self.victims {
            self.nodes[*victim].server.stop(Signal::KILL).await?;
        }
        Ok(())
    }

    async fn restart_in_turn(&mut self) -> anyhow::Result<()> {
        for node in 0..self.nodes.len() {
            wait_for_recovery(self).await?;
            self.nodes[node].server.stop(Signal::TERM).await?;
            self.start_nodes()?;
        }
        Ok(())
    }

    async fn choose_combination(&mut self, rng: &mut fastrand::Rng) -> anyhow::Result<String> {
        let failures = [Fault::Kill, Fault::Pause, Fault::Partition];
        // Both are drawn first, because the choice of victims uses a varying part of the generator.
        let (failure, kind) = (failures[rng.usize(..failures.len())], rng.u8(..3));
        let victims = Box::pin(self.choose(failure, rng)).await?;
        let survivors: Vec<_> = (0..self.nodes.len())
            .filter(|node| !self.victims.contains(node))
            .collect();
        let node = rng.choice(survivors).context("no node would survive")?;
        let name = self.nodes[node].server.name.clone();
        let (handicap, text) = match kind {
            0 => (
                Handicap::SlowLink(node),
                format!("slow-link to {name} ({})", self.choose_delay(rng)),
            ),
            1 => (Handicap::Starve(node), format!("starve {name}")),
            _ => (
                Handicap::Router,
                format!("restart the router ({})", self.choose_router_signal(rng)),
            ),
        };
        self.combination = Some(Combination { failure, handicap });
        Ok(format!("{} {victims}; {text}", failure.name()))
    }

    async fn inject_combination(&mut self) -> anyhow::Result<()> {
        let combination = self.combination.context("no faults were chosen")?;
        Box::pin(self.inject(combination.failure)).await?;
        match combination.handicap {
            Handicap::SlowLink(node) => self.links.delay(node, self.delay),
            Handicap::Starve(node) => self.nodes[node].server.starve()?,
            Handicap::Router => self.restart_router().await?,
        }
        Ok(())
    }

    fn choose_delay(&mut self, rng: &mut fastrand::Rng) -> String {
        self.delay = Duration::from_millis(rng.u64(DELAY_MS));
        format!("{} ms each way", self.delay.as_millis())
    }

    fn choose_router_signal(&mut self, rng: &mut fastrand::Rng) -> &'static str {
        let (signal, name) = if rng.bool() {
            (Signal::KILL, "SIGKILL")
        } else {
            (Signal::TERM, "SIGTERM")
        };
        self.router_signal = signal;
        name
    }

    async fn restart_router(&mut self) -> anyhow::Result<()> {
        self.router.stop(self.router_signal).await?;
        self.router.start().map(drop)
    }

    /// Does at once what the cluster does by itself after minutes. It fails until the replacements have joined.
    async fn decommission_lost(&mut self) -> anyhow::Result<()> {
        while let Some(node) = self.lost.last() {
            self.hikyaku(&["node", "decommission", node])
                .await?
                .success()?;
            self.lost.pop();
        }
        Ok(())
    }

    fn partition(&self) {
        for victim in &self.victims {
            if !matches!(self.direction, Direction::Incoming) {
                self.links.mute(*victim);
            }
            if !matches!(self.direction, Direction::Outgoing) {
                self.links.deafen(*victim);
            }
        }
    }
}

impl Cli for LocalCluster {
    async fn hikyaku(&self, arguments: &[&str]) -> anyhow::Result<Output> {
        let others = self
            .nodes
            .iter()
            .enumerate()
            .filter(|(number, _)| !self.victims.contains(number));
        let admins: Vec<_> = others.map(|(_, node)| node.admin).collect();
        let mut command = Command::new(&self.program);
        // The user's contexts and variables are for other clusters.
        command.env_clear().env("HOME", self.directory.path());
        command.args(arguments).args(["--admin", &list(&admins)]);
        process::run(&mut command, "", COMMAND_LIMIT).await
    }
}

impl Injector for LocalCluster {
    async fn obstacle(&mut self) -> anyhow::Result<Option<String>> {
        self.check_processes()?;
        if let Err(error) = self.decommission_lost().await {
            return Ok(Some(format!("cannot decommission a wiped node: {error:#}")));
        }
        Ok(match status::health(self).await {
            Err(error) => Some(format!("{error:#}")),
            Ok(health) => health.problem().or_else(|| {
                let is_complete =
                    health.nodes == self.nodes.len() && health.may_fail >= self.tolerance;
                (!is_complete).then(|| {
                    format!(
                        "{} nodes tolerate {} failures",
                        health.nodes, health.may_fail
                    )
                })
            }),
        })
    }

    async fn choose(&mut self, fault: Fault, rng: &mut fastrand::Rng) -> anyhow::Result<String> {
        let all = 0..self.nodes.len();
        if matches!(fault, Fault::Restart | Fault::KillAll)
            || (fault == Fault::Starve && rng.bool())
        {
            self.victims = all.filter(|_| fault != Fault::Restart).collect();
            return Ok("all nodes".to_owned());
        }
        if fault == Fault::Combined {
            return self.choose_combination(rng).await;
        }
        if fault == Fault::Router {
            return Ok(format!("the router ({})", self.choose_router_signal(rng)));
        }
        let leader = status::choose_leader(self, self.nodes.len(), rng).await?;
        let first = self
            .nodes
            .iter()
            .position(|it| it.advertised.to_string() == leader.address);
        let first = first
            .with_context(|| format!("the leader has the unknown address {}", leader.address))?;
        let mut text = format!(
            "{}, the leader of partition {}",
            self.nodes[first].server.name, leader.partition
        );
        (self.victims, self.leader) = (vec![first], Some(leader));
        if self.tolerance > 1 && rng.bool() {
            let second = (first + rng.usize(1..all.end)) % all.end;
            self.victims.push(second);
            text += &format!(", and {}", self.nodes[second].server.name);
        }
        if fault == Fault::Wipe {
            self.wipes += self.victims.len();
            anyhow::ensure!(
                self.wipes <= WIPES_MAX,
                "a cluster cannot replace more than {WIPES_MAX} nodes"
            );
            let is_victim = |address: &str| {
                self.victims
                    .iter()
                    .any(|it| self.nodes[*it].advertised.to_string() == address)
            };
            let members = status::members(self).await?.into_iter();
            self.lost = members
                .filter(|it| is_victim(&it.address))
                .map(|it| it.node)
                .collect();
        }
        if matches!(fault, Fault::Partition | Fault::OneWay) {
            let choices = if fault == Fault::OneWay { 2 } else { 4 };
            let (direction, suffix) = match rng.u8(..choices) {
                0 => (Direction::Outgoing, " (outgoing traffic only)"),
                1 => (Direction::Incoming, " (incoming traffic only)"),
                _ => (Direction::Both, ""),
            };
            self.direction = direction;
            text += suffix;
        }
        if fault == Fault::SlowLink {
            text += &format!(" ({})", self.choose_delay(rng));
        }
        Ok(text)
    }

    async fn inject(&mut self, fault: Fault) -> anyhow::Result<()> {
        match fault {
            Fault::Kill | Fault::KillAll => self.kill_victims().await?,
            Fault::Wipe => {
                self.kill_victims().await?;
                self.victims
                    .iter()
                    .try_for_each(|it| self.nodes[*it].server.wipe())?;
            }
            Fault::Pause => self.signal_victims(Signal::STOP)?,
            Fault::Partition | Fault::OneWay => self.partition(),
            Fault::Restart => self.restart_in_turn().await?,
            Fault::Router => self.restart_router().await?,
            Fault::SlowLink => {
                for victim in &self.victims {
                    self.links.delay(*victim, self.delay);
                }
            }
            Fault::Starve => {
                for victim in &self.victims {
                    self.nodes[*victim].server.starve()?;
                }
            }
            Fault::Combined => self.inject_combination().await?,
            Fault::Delete | Fault::Command | Fault::External | Fault::All | Fault::None => {
                anyhow::bail!("a local cluster does not support it")
            }
        }
        Ok(())
    }

    async fn took_effect(&mut self, fault: Fault) -> anyhow::Result<Option<bool>> {
        let fault = match self.combination {
            Some(Combination {
                handicap: Handicap::SlowLink(_),
                ..
            }) if !self.links.has_delayed() => return Ok(Some(false)),
            Some(combination) => combination.failure,
            None => fault,
        };
        // Signals cannot miss. A proxy can, if it does not recognize a node's connections.
        Ok(Some(match (fault, &self.leader) {
            (Fault::Partition | Fault::OneWay, Some(leader)) => {
                status::is_replaced(self, leader).await
            }
            (Fault::SlowLink, _) => self.links.has_delayed(),
            _ => true,
        }))
    }

    async fn undo(&mut self, _: Fault) -> anyhow::Result<()> {
        self.links.heal();
        for node in &mut self.nodes {
            node.server.resume().await?;
        }
        self.victims.clear();
        self.combination = None;
        self.router.start()?;
        self.start_nodes()
    }
}

/// On Linux, an address that no other program uses, so that none takes the ports of a node that is down.
fn loopback_address() -> Ipv4Addr {
    match cfg!(target_os = "linux") {
        true => Ipv4Addr::new(
            127,
            fastrand::u8(1..255),
            fastrand::u8(..),
            fastrand::u8(1..255),
        ),
        false => Ipv4Addr::LOCALHOST,
    }
}

fn list(addresses: &[SocketAddr]) -> String {
    addresses
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

/// The value of `auth.keys`.
fn keys(secrets: &[String; 2]) -> String {
    let keys = TENANTS
        .iter()
        .zip(secrets)
        .map(|((tenant, id), secret)| format!("{tenant}:{id}:{secret}"));
    keys.collect::<Vec<_>>().join(",")
}
