//! The operator's commands, run as an operator runs them.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::Value;
use tokio::process::Command;

use crate::process::{Server, binary};

/// How long a command may take; those that wait for the cluster have limits of their own.
const COMMAND_DEADLINE: Duration = Duration::from_secs(400);

/// What a command answered.
#[derive(Debug)]
pub struct Answer {
    /// Its exit code.
    pub code: i32,
    /// What it showed; null when that is no JSON.
    pub shown: Value,
    /// What it said beside that.
    pub said: String,
}

impl Answer {
    /// What it showed, if it ended well.
    ///
    /// # Errors
    /// When it did not; with what it said.
    pub fn well(self) -> anyhow::Result<Value> {
        ensure!(self.code == 0, "exit code {}: {}", self.code, self.said);
        Ok(self.shown)
    }
}

/// Runs a command that asks one of these nodes, at their operator's ports.
///
/// # Errors
/// When it cannot be run or does not end.
pub async fn operate(nodes: &[SocketAddr], arguments: &[&str]) -> anyhow::Result<Answer> {
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    let output = Command::new(binary()?)
        .args(arguments)
        .args(["--output", "json", "--admin", &nodes.join(",")])
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = tokio::time::timeout(COMMAND_DEADLINE, output);
    let output = output.await.context("the command does not end")??;
    Ok(Answer {
        code: output.status.code().context("the command was killed")?,
        shown: serde_json::from_slice(&output.stdout).unwrap_or(Value::Null),
        said: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}

/// Runs a command line, which is split at whitespace, against one server.
///
/// # Errors
/// As [`operate`].
pub async fn try_run(server: &Server, line: &str) -> anyhow::Result<Answer> {
    let arguments: Vec<&str> = line.split_whitespace().collect();
    operate(&[server.admin()], &arguments).await
}

/// As [`try_run`], and returns the output.
///
/// # Errors
/// Also when the command fails.
pub async fn run(server: &Server, line: &str) -> anyhow::Result<Value> {
    try_run(server, line).await?.well().context(line.to_owned())
}

/// Sets the default tenant's storage limit to what its messages take. Copies for it then wait, up to as many bytes again.
///
/// # Errors
/// When a command fails.
pub async fn limit_storage_to_messages(server: &Server) -> anyhow::Result<()> {
    let holders = run(server, "tenant storage default").await?;
    let queues = holders
        .as_array()
        .into_iter()
        .flatten()
        .filter(|holder| holder["kind"] == "queue");
    let bytes: u64 = queues
        .filter_map(|queue| queue["message_bytes"].as_u64())
        .sum();
    run(
        server,
        &format!("tenant limits default --stored-bytes {bytes}"),
    )
    .await
    .map(drop)
}

/// The admin ports of these servers.
pub fn admins(servers: &[Server]) -> Vec<SocketAddr> {
    servers.iter().map(Server::admin).collect()
}
