//! `hikyaku kubernetes`: the commands that the Helm chart runs in its pods. `docs/kubernetes.md` describes their effect.

mod admin;
mod controller;
mod membership;
mod pre_stop;
mod warnings;

use super::block_on;
use crate::connection::ConnectionArgs;
use crate::output::note;
use crate::output::progress::Progress;
use admin::Admin;
use anyhow::Context;
use clap::{Args, Subcommand, value_parser};
use hikyaku_kubernetes::{Api, Release, SecretSpec, SecretSync, check_export};
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs, process};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Longer than a failover, and than a network policy takes to admit a new pod.
const RETRY_LIMIT: Duration = Duration::from_secs(60);

/// How long a new cluster may take to get its volumes and bootstrap.
const BOOTSTRAP_LIMIT: Duration = Duration::from_mins(10);

/// How long a Job waits for a decommission, which continues without it.
const SCALE_IN_LIMIT: Duration = Duration::from_hours(1);

#[derive(Debug, Args)]
pub struct Kubernetes {
    #[command(flatten)]
    args: ConnectionArgs,

    /// The namespace of the release.
    #[arg(long)]
    namespace: String,

    /// The name of the release's StatefulSet.
    #[arg(long)]
    name: String,

    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Maintain generated Secrets and the volume claims of removed nodes, until SIGTERM.
    Controller {
        #[command(flatten)]
        secrets: SecretArgs,
        #[command(flatten)]
        options: controller::Options,
    },
    /// Back up the generated Secrets once.
    AdoptSecrets(SecretArgs),
    /// Fail unless the sealing key is the one that was exported for backups.
    CheckExport {
        /// The sealing key file.
        #[arg(long)]
        file: PathBuf,
        /// The SHA-256 of the exported file, in hexadecimal.
        #[arg(long)]
        checksum: String,
    },
    /// Wait until a terminating node may stop; decommission it first if the StatefulSet was scaled in.
    PreStop {
        /// The name of the node's pod.
        #[arg(long, env = "POD_NAME")]
        pod: String,
    },
    /// Decommission the nodes that scaling in the StatefulSet will remove.
    ScaleIn {
        /// The number of nodes that remain.
        #[arg(long, value_parser = value_parser!(u64).range(1..))]
        replicas: u64,
    },
    /// Wait until the cluster has a metadata leader.
    Wait,
    /// Run another command with `cluster.zone` set to the zone of a Kubernetes node.
    WithZone {
        /// The name of the Kubernetes node.
        #[arg(long)]
        host: String,
        /// The command and its flags.
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
}

#[derive(Debug, Args)]
struct SecretArgs {
    /// A generated Secret; may be repeated.
    #[arg(long, value_name = "JSON")]
    secret: Vec<SecretSpec>,

    /// The name of the Helm release.
    #[arg(long)]
    instance: String,

    /// Let Kubernetes delete the backup with the StatefulSet.
    #[arg(long)]
    delete_backup: bool,
}

impl SecretArgs {
    fn into_sync(self) -> SecretSync {
        SecretSync::new(self.secret, self.instance, self.delete_backup)
    }
}

impl Kubernetes {
    pub fn run(self) -> anyhow::Result<()> {
        block_on(self.execute())
    }

    async fn execute(self) -> anyhow::Result<()> {
        let release = Release::new(Api::in_cluster()?, self.namespace, self.name);
        let admin = Admin::new(self.args.given(), release.name());
        match self.command {
            Command::Controller { secrets, options } => {
                controller::run(&release, &admin, secrets.into_sync(), &options).await
            }
            Command::AdoptSecrets(secrets) => {
                let mut secrets = secrets.into_sync();
                retry(RETRY_LIMIT, async || secrets.run(&release).await).await?;
                Ok(())
            }
            Command::CheckExport { file, checksum } => {
                let keys =
                    fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
                Ok(check_export(&keys, &checksum)?)
            }
            Command::PreStop { pod } => pre_stop::run(&release, &admin, &pod).await,
            Command::ScaleIn { replicas } => scale_in(&admin, replicas).await,
            Command::Wait => retry(BOOTSTRAP_LIMIT, async || admin.connect().await.map(drop)).await,
            Command::WithZone { host, command } => with_zone(&host, &command).await,
        }
    }
}

async fn scale_in(admin: &Admin, replicas: u64) -> anyhow::Result<()> {
    let deadline = Instant::now() + SCALE_IN_LIMIT;
    let mut progress = Progress::new();
    while Instant::now() < deadline {
        let session = retry(RETRY_LIMIT, async || admin.connect().await).await?;
        let departing = session.membership.departing(replicas)?;
        if departing.is_empty() {
            return Ok(());
        }
        let left: u32 = departing.iter().map(|node| node.replicas).sum();
        progress.show(&format!("{left} replicas left to move"));
        retry(RETRY_LIMIT, async || {
            admin.connect().await?.decommission(replicas).await
        })
        .await?;
        sleep(RETRY_INTERVAL).await;
    }
    anyhow::bail!("the decommission has not finished yet; repeat the upgrade to keep waiting")
}

async fn with_zone(host: &str, arguments: &[OsString]) -> anyhow::Result<()> {
    let api = Api::in_cluster()?;
    let mut command = process::Command::new(env::current_exe()?);
    // Without a handler, the first process of a container ignores the signal.
    let mut terminate = signal(SignalKind::terminate())?;
    // An outage of the Kubernetes API must not keep a node down.
    let zone = tokio::select! {
        zone = retry(RETRY_LIMIT, async || api.zone_of(host).await) => zone,
        _ = terminate.recv() => return Ok(()),
    };
    match zone {
        Ok(Some(zone)) => {
            command.env("HIKYAKU_CLUSTER_ZONE", zone);
        }
        Ok(None) => note(&format!("{host} has no label topology.kubernetes.io/zone")),
        Err(error) => note(&format!("cannot read the zone of {host}: {error}")),
    }
    Err(command.args(arguments).exec()).context("cannot run the command")
}

async fn retry<T, E>(
    limit: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> Result<T, E> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(RETRY_INTERVAL).await,
            result => return result,
        }
    }
}
