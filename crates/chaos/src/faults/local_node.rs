//! One server process of the local cluster.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::process::tail;

/// How long a graceful shutdown may take.
const STOP_LIMIT: Duration = Duration::from_secs(90);

/// A starved process alternates between a stop of this many ms and a time slice.
const STARVED_MS: std::ops::RangeInclusive<u64> = 50..=400;
const TIME_SLICE: Duration = Duration::from_millis(10);

/// A node or a router. Its process is killed when this is dropped.
pub struct Server {
    /// `node 1`, `router`.
    pub name: String,
    command: Command,
    data_dir: PathBuf,
    log: PathBuf,
    /// The task that starves the process.
    throttle: JoinSet<rustix::io::Result<()>>,
    child: Option<Child>,
}

impl Server {
    /// A server whose files start with `path`. `command` has all flags but the data directory.
    pub fn new(name: String, mut command: Command, path: PathBuf) -> Self {
        let data_dir = [OsString::from("--data-dir"), path.clone().into()];
        // Ctrl-C reaches only the command, which still needs the cluster for its drain.
        command
            .args(data_dir)
            .stdin(Stdio::null())
            .process_group(0)
            .kill_on_drop(true);
        Self {
            name,
            command,
            log: path.with_extension("log"),
            data_dir: path,
            throttle: JoinSet::new(),
            child: None,
        }
    }

    /// Starts the process unless it runs, and returns its id.
    pub fn start(&mut self) -> anyhow::Result<Option<u32>> {
        if self.child.is_none() {
            let log = OpenOptions::new()
                .create(true)
                .append(true)
                .open(&self.log)?;
            let child = self.command.stdout(log.try_clone()?).stderr(log).spawn();
            self.child = Some(child.with_context(|| format!("cannot start {}", self.name))?);
        }
        Ok(self.child.as_ref().and_then(Child::id))
    }

    /// Fails if the process has exited by itself.
    pub fn check(&mut self) -> anyhow::Result<()> {
        if let Some(child) = &mut self.child
            && let Some(status) = child.try_wait()?
        {
            let log = fs::read(&self.log).unwrap_or_default();
            bail!(
                "{} exited unexpectedly ({status}):\n{}",
                self.name,
                tail(&String::from_utf8_lossy(&log))
            );
        }
        Ok(())
    }

    fn pid(&self) -> Option<Pid> {
        Pid::from_raw(self.child.as_ref()?.id()?.cast_signed())
    }

    /// Sends a signal, if the process runs.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        if let Some(pid) = self.pid() {
            kill_process(pid, signal)?;
        }
        Ok(())
    }

    /// Starves the process of CPU time until [`Self::resume`]. Unlike a cgroup, signals need no privileges.
    pub fn starve(&mut self) -> anyhow::Result<()> {
        let pid = self
            .pid()
            .with_context(|| format!("{} is not running", self.name))?;
        self.throttle.spawn(async move {
            loop {
                kill_process(pid, Signal::STOP)?;
                sleep(Duration::from_millis(fastrand::u64(STARVED_MS))).await;
                kill_process(pid, Signal::CONT)?;
                sleep(TIME_SLICE).await;
            }
        });
        Ok(())
    }

    /// Ends a pause or starvation.
    pub async fn resume(&mut self) -> anyhow::Result<()> {
        self.throttle.shutdown().await;
        self.signal(Signal::CONT)
    }

    /// Sends a signal that ends the process, and waits for that.
    pub async fn stop(&mut self, signal: Signal) -> anyhow::Result<()> {
        self.signal(signal)?;
        // If this is cancelled, the process is killed, and `start` replaces it.
        if let Some(mut child) = self.child.take() {
            let ended = tokio::time::timeout(STOP_LIMIT, child.wait()).await;
            ensure!(
                ended.is_ok(),
                "{} did not stop within {} s",
                self.name,
                STOP_LIMIT.as_secs()
            );
        }
        Ok(())
    }

    /// Deletes the volume of a stopped node.
    pub fn wipe(&self) -> anyhow::Result<()> {
        Ok(fs::remove_dir_all(&self.data_dir)?)
    }
}
