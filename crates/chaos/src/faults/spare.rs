//! An empty cluster of one node, with the tenants and the sealing key of the local cluster.

use std::net::SocketAddr;
use std::time::Duration;

use hikyaku_client::{Credentials, SqsConnector};
use rustix::process::Signal;
use tokio::process::Command;

use super::local::{Access, TENANTS, keys};
use super::local_node::Server;
use super::process::{self, Output};
use super::status::Cli;
use crate::ports::reserve_address;

/// How long a command or a request may take. There are no faults to time out on.
const LIMIT: Duration = Duration::from_mins(10);

pub struct Spare<'a> {
    access: &'a Access,
    server: Server,
    admin: SocketAddr,
    /// In the order of the local cluster's.
    pub tenants: Vec<SqsConnector>,
}

impl<'a> Spare<'a> {
    /// Starts the process, without waiting for it.
    pub fn start(access: &'a Access) -> anyhow::Result<Self> {
        let free_port = || reserve_address(access.webhook_host);
        let (endpoint, peer, admin) = (free_port()?, free_port()?, free_port()?);
        let secrets = TENANTS.map(|_| (0..40).map(|_| fastrand::alphanumeric()).collect());
        let mut command = Command::new(&access.program);
        command.env_clear().args(["server", "--exit-with-parent"]);
        command.args([
            format!("--listen={endpoint}"),
            format!("--admin-listen={admin}"),
            format!("--cluster-peer-listen={peer}"),
            format!("--cluster-peers={peer}"),
        ]);
        command.args(["--cluster-partitions=2", "--storage-min-free-bytes=16MiB"]);
        command.arg("--storage-first-segment-bytes=1MiB");
        command
            .arg("--auth-sealing-key-file")
            .arg(&access.sealing_key);
        match access.tenant {
            "default" => command.arg("--auth-accept-any-credentials=true"),
            _ => command.env("HIKYAKU_AUTH_KEYS", keys(&secrets)),
        };
        let (url, mut tenants) = (format!("http://{endpoint}"), Vec::new());
        for ((_, id), secret) in TENANTS.into_iter().zip(secrets) {
            let credentials = Credentials::new(id.into(), secret.into(), None, "us-east-1".into())?;
            tenants.push(SqsConnector::new(&url, None, credentials, LIMIT)?);
        }
        let path = access.directory.join("restored");
        let log = path.with_extension("log");
        let mut server = Server::new("the restored node".to_owned(), command, path, log);
        server.start()?;
        Ok(Self {
            access,
            server,
            admin,
            tenants,
        })
    }

    /// Fails if the process has exited by itself.
    pub async fn stop(mut self) -> anyhow::Result<()> {
        self.server.check()?;
        self.server.stop(Signal::KILL).await
    }
}

impl Cli for Spare<'_> {
    async fn hikyaku(&self, arguments: &[&str]) -> anyhow::Result<Output> {
        let mut command = self.access.command(arguments, &[self.admin]);
        process::run(&mut command, "", LIMIT).await
    }
}
