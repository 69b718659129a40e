//! `hikyaku kubernetes`: the commands that the Helm chart runs in its pods. `docs/kubernetes.md` describes their effect.

mod identity_store;
mod smoke_test;

use super::block_on;
use crate::connection::ConnectionArgs;
use crate::connection::admin::Connection;
use crate::connection::context::Context as Target;
use crate::output::note;
use crate::output::progress::Progress;
use anyhow::Context;
use clap::{Args, Subcommand, value_parser};
use hikyaku_kubernetes::controller::jobs::{self, RETRY_LIMIT, retry};
use hikyaku_kubernetes::controller::{self, Admin, AdminClient, pre_stop};
use hikyaku_kubernetes::{Api, PeerRotation, Release, SecretSpec, SecretSync, check_export};
use hikyaku_proto::admin::{NodeState, Survey};
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::{env, fs, process};
use tokio::signal::unix::{SignalKind, signal};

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
        /// The source of the peer certificate, and the Secret from which pods read it.
        #[arg(long, value_name = "JSON")]
        peers: Option<PeerRotation>,
        /// Delete the volume claim of a removed node once it is decommissioned.
        #[arg(long)]
        delete_when_scaled: bool,
        /// The API path of an object that terminating pods need after a rollback; may be repeated.
        #[arg(long, value_name = "PATH")]
        keep: Vec<String>,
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
    /// Fail unless the source of the peer certificate can be passed on to the pods.
    CheckPeers {
        /// The source of the peer certificate, and the Secret from which pods read it.
        #[arg(long, value_name = "JSON")]
        peers: PeerRotation,
    },
    /// Wait until a rollout keeps every quorum although nodes before 0.16.0 stop at once.
    CheckUpgrade,
    /// Wait until a terminating node may stop without costing a quorum; decommission it first if the StatefulSet was scaled in.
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
    /// Fail unless a message passes through a temporary queue.
    Test(smoke_test::SmokeTest),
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
        let admin = Admin::new(self.args.given(), &self.name);
        let release =
            Api::in_cluster().map(|api| Release::new(api, self.namespace, self.name, note));
        match self.command {
            Command::Controller {
                secrets,
                peers,
                delete_when_scaled,
                keep,
            } => {
                let secrets = secrets.into_sync();
                controller::run(&release?, &admin, secrets, peers, delete_when_scaled, &keep).await
            }
            Command::AdoptSecrets(secrets) => {
                let (release, mut secrets) = (release?, secrets.into_sync());
                retry(RETRY_LIMIT, async || secrets.run(&release).await).await?;
                Ok(())
            }
            Command::CheckExport { file, checksum } => {
                let keys =
                    fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
                Ok(check_export(&keys, &checksum)?)
            }
            Command::CheckPeers { peers } => peers.check_source(&release?).await,
            Command::CheckUpgrade => {
                let mut progress = Progress::new();
                jobs::check_upgrade(&admin, |text| progress.show(text)).await
            }
            Command::PreStop { pod } => pre_stop::run(&release?, &admin, &pod).await,
            Command::ScaleIn { replicas } => {
                let mut progress = Progress::new();
                jobs::scale_in(&admin, replicas, |text| progress.show(text)).await
            }
            Command::Test(test) => test.run(self.args).await,
            Command::Wait => jobs::wait_for_leader(&admin).await,
            Command::WithZone { host, command } => with_zone(&host, &command).await,
        }
    }
}

impl AdminClient for Target {
    type Connection = Connection;

    fn addresses(&self) -> &[String] {
        &self.admin
    }

    async fn survey(&self, address: &str) -> anyhow::Result<(Survey, Connection)> {
        let mut connection = Connection::open_at(self, address).await?;
        Ok((connection.survey().await?, connection))
    }

    async fn set_node_state(
        connection: &mut Connection,
        node: u64,
        state: NodeState,
    ) -> anyhow::Result<()> {
        connection.set_node_state(node, state).await.map(drop)
    }

    async fn set_blocked(connection: &mut Connection, detail: String) -> anyhow::Result<()> {
        connection.set_blocked(detail).await
    }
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
