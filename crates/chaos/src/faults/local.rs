//! A cluster of local processes in a temporary directory.

mod action;
mod damage;
mod injection;
mod steps;

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use hikyaku_client::{Credentials, SqsConnector};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::process::Command;

use self::action::Action;
use super::local_node::Server;
use super::process::{self, Output};
use super::status::{Cli, Leader};
use super::volume::Volume;
use crate::links::Links;
use crate::load::REQUEST_TIMEOUT;
use crate::plan::{Fault, Plan};
use crate::ports::{hold_port, reserve_address};
use crate::upgrade::{Process, Step};

/// How long a command of the CLI may take.
const COMMAND_LIMIT: Duration = Duration::from_secs(30);

/// The tenants and the ids of their access keys.
pub(super) const TENANTS: [(&str, &str); 2] = [
    ("111111111111", "AKIDCHAOS1"),
    ("222222222222", "AKIDCHAOS2"),
];

const SEALING_KEY: &str = "sealing-key";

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
    /// The running binary, which is also the CLI throughout an upgrade.
    program: PathBuf,
    /// The binary that the processes first start with.
    bootstrap_program: PathBuf,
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
    /// Its parts, each with its nodes.
    actions: Vec<(Action, Vec<usize>)>,
    /// The ids of wiped nodes that are not being decommissioned yet.
    lost: Vec<String>,
    wipes: usize,
    /// Whether the latest `damage` has removed anything.
    has_damaged: bool,
    /// The remaining steps of the upgrade.
    steps: VecDeque<Step>,
    /// The process of the latest step, until it is ready.
    replaced: Option<Process>,
    /// The format level that the finalization has reached.
    pub finalized_level: Option<u32>,
    /// Holds the data of the nodes if the run has power cuts.
    volume: Option<Volume>,
    directory: TempDir,
}

/// How to reach a local cluster while its faults are injected.
pub struct Access {
    pub connector: SqsConnector,
    pub tenant: &'static str,
    pub program: PathBuf,
    pub directory: PathBuf,
    pub sealing_key: PathBuf,
    pub admins: Vec<SocketAddr>,
    /// The only internal address that subscriptions may connect to.
    pub webhook_host: Ipv4Addr,
}

impl Access {
    /// A command of the CLI, without the user's contexts and variables.
    pub fn command(&self, arguments: &[&str], admins: &[SocketAddr]) -> Command {
        let mut command = Command::new(&self.program);
        command.env_clear().env("HOME", &self.directory);
        command.args(arguments).args(["--admin", &list(admins)]);
        command
    }
}

struct Node {
    server: Server,
    /// The address of its proxy in [`Links`].
    advertised: SocketAddr,
    endpoint: SocketAddr,
    admin: SocketAddr,
}

impl LocalCluster {
    /// Starts the processes, without waiting for them.
    pub async fn start(
        program: &Path,
        nodes: usize,
        listen: Option<SocketAddr>,
        plan: &Plan,
    ) -> anyhow::Result<Self> {
        let faults = &plan.faults;
        let (bootstrap_program, steps) = match &plan.upgrade {
            Some(upgrade) => (upgrade.old_program.as_path(), upgrade.steps.clone()),
            None => (program, Vec::new()),
        };
        let directory = tempfile::Builder::new().prefix("hikyaku-chaos-").tempdir();
        let directory = directory.context("cannot create a temporary directory")?;
        let (mut data, mut volume) = (directory.path().to_owned(), None);
        if faults.contains(&Fault::PowerCut) {
            data.push("volume");
            volume = Some(Volume::create(&data, nodes).await?);
        }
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
        let sealing_key = directory.path().join(SEALING_KEY);
        let sealing_digits: String = (0..128).map(|_| fastrand::digit(16)).collect();
        std::fs::write(&sealing_key, sealing_digits)?;
        let free_port = || reserve_address(host);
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
            let mut command = Command::new(bootstrap_program);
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
            let (endpoint, admin) = (free_port()?, free_port()?);
            let mut command = command(endpoint);
            command.args([
                "--cluster-peer-listen",
                &peer.to_string(),
                "--cluster-advertise",
                &advertised.to_string(),
            ]);
            command.args(["--admin-listen", &admin.to_string()]);
            if faults.iter().any(|fault| fault.needs_fault_layer()) {
                command.arg("--faults-from-stdin");
            }
            let data_dir = data.join(format!("node-{number}"));
            let log = directory.path().join(format!("node-{number}.log"));
            members.push(Node {
                server: Server::new(format!("node {number}"), command, data_dir, log),
                advertised: *advertised,
                endpoint,
                admin,
            });
        }
        let mut router = command(endpoint);
        router.args(["--roles", "router"]);
        let mut cluster = Self {
            program: program.to_owned(),
            bootstrap_program: bootstrap_program.to_owned(),
            nodes: members,
            router: Server::new(
                "the router".to_owned(),
                router,
                directory.path().join("router"),
                directory.path().join("router.log"),
            ),
            endpoint,
            webhook_host,
            secrets,
            links: Links::open(proxies),
            tolerance: (nodes.min(replication) - 1) / 2,
            victims: Vec::new(),
            leader: None,
            actions: Vec::new(),
            lost: Vec::new(),
            wipes: 0,
            has_damaged: false,
            steps: steps.into(),
            replaced: None,
            finalized_level: None,
            volume,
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
            sealing_key: self.directory.path().join(SEALING_KEY),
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
        if keep && let Some(volume) = self.volume.take() {
            // The logs are useful without the data.
            volume.keep().await.ok();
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
pub(super) fn keys(secrets: &[String; 2]) -> String {
    let keys = TENANTS
        .iter()
        .zip(secrets)
        .map(|((tenant, id), secret)| format!("{tenant}:{id}:{secret}"));
    keys.collect::<Vec<_>>().join(",")
}
