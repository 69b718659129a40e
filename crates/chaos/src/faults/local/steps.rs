//! Takes the steps of an upgrade on a local cluster.

use std::net::SocketAddr;

use anyhow::{Context, ensure};
use rustix::process::Signal;
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use super::LocalCluster;
use super::action::Action;
use crate::client::Connection;
use crate::faults::injector::{POLL_INTERVAL, Unrecovered};
use crate::faults::local_node::Server;
use crate::faults::status::query;
use crate::load::REQUEST_TIMEOUT;
use crate::session::OUTAGE_LIMIT;
use crate::upgrade::{Process, Step, StepKind};

/// The output of `cluster finalize`.
#[derive(Deserialize)]
struct Finalization {
    format_level: u32,
    /// The latest level of the node that responded.
    target_level: u32,
}

impl LocalCluster {
    /// Waits until the new cluster has the latest format level of its nodes, and returns that.
    pub async fn bootstrap_level(&mut self) -> anyhow::Result<u32> {
        self.finalize("--dry-run").await
    }

    /// Prepares the next step, and describes its target.
    pub(super) fn choose_step(&mut self) -> anyhow::Result<String> {
        let step = self.steps.pop_front().context("no step is left")?;
        self.actions = vec![(Action::Step(step), Vec::new())];
        Ok(match step.process {
            Some(process) => self.server(process).0.name.clone(),
            None => "the cluster".to_owned(),
        })
    }

    pub(super) async fn take_step(&mut self, step: Step) -> anyhow::Result<()> {
        let Some(process) = step.process else {
            self.finalized_level = Some(self.finalize("--yes").await?);
            return Ok(());
        };
        let program = if step.kind == StepKind::Rollback {
            self.bootstrap_program.clone()
        } else {
            self.program.clone()
        };
        let (server, _) = self.server(process);
        server.stop(Signal::TERM).await?;
        server.use_program(&program);
        self.replaced = Some(process);
        self.router.start()?;
        self.start_nodes()
    }

    /// Fails until the process of the latest step has reported that it is ready.
    pub(super) async fn check_replaced(&mut self) -> anyhow::Result<()> {
        if let Some(process) = self.replaced {
            let (server, endpoint) = self.server(process);
            let ready = check_ready(endpoint).await;
            ready.with_context(|| format!("/readyz of {} fails", server.name))?;
            self.replaced = None;
        }
        Ok(())
    }

    /// A process, with the address of its client port.
    fn server(&mut self, process: Process) -> (&mut Server, SocketAddr) {
        match process {
            Process::Router => (&mut self.router, self.endpoint),
            Process::Node(number) => {
                let node = &mut self.nodes[number];
                (&mut node.server, node.endpoint)
            }
        }
    }

    /// Repeats `cluster finalize` with `flag` until the cluster has the latest format level of its nodes, and returns that.
    async fn finalize(&mut self, flag: &str) -> anyhow::Result<u32> {
        let deadline = Instant::now() + OUTAGE_LIMIT;
        let command = ["cluster", "finalize", flag];
        loop {
            self.check_processes()?;
            let cause = match query::<Finalization>(self, &command).await {
                Ok(Finalization {
                    format_level,
                    target_level,
                }) if format_level < target_level => {
                    format!("the format level stays at {format_level} instead of {target_level}")
                }
                Ok(finalization) => return Ok(finalization.format_level),
                Err(error) => format!("{error:#}"),
            };
            ensure!(Instant::now() < deadline, Unrecovered(cause));
            sleep(POLL_INTERVAL).await;
        }
    }
}

async fn check_ready(endpoint: SocketAddr) -> anyhow::Result<()> {
    let stream = TcpStream::connect(endpoint).await?;
    let mut connection = Connection::open(stream, &endpoint.to_string(), REQUEST_TIMEOUT).await?;
    let (status, reason) = connection.get("/readyz").await?;
    ensure!(status == 200, "{}", reason.trim());
    Ok(())
}
