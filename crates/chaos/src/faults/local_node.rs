//! One server process of the local cluster.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek, SeekFrom};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::injector::Unrecovered;
use super::process::tail;

/// How long a graceful shutdown may take.
const STOP_LIMIT: Duration = Duration::from_secs(90);

/// A starved process alternates between a stop of this many ms and a time slice.
const STARVED_MS: std::ops::RangeInclusive<u64> = 50..=400;
const TIME_SLICE: Duration = Duration::from_millis(10);

/// What the server logs when a fault of its disk or clock first changes an operation.
const EFFECT_MESSAGE: &str = "an injected fault took effect";

/// A node or a router. Its process is killed when this is dropped.
pub struct Server {
    /// `node 1`, `router`.
    pub name: String,
    command: Command,
    data_dir: PathBuf,
    log: PathBuf,
    /// The length of the log when the current fault of the disk or the clock began.
    fault_offset: Option<u64>,
    /// The task that starves the process.
    throttle: JoinSet<rustix::io::Result<()>>,
    child: Option<Child>,
    /// Whether the process was signalled to exit, and has not been waited for.
    is_stopping: bool,
}

impl Server {
    /// `command` has all flags but the data directory.
    pub fn new(name: String, mut command: Command, data_dir: PathBuf, log: PathBuf) -> Self {
        command.arg("--data-dir").arg(&data_dir);
        Self {
            name,
            command,
            log,
            fault_offset: None,
            data_dir,
            throttle: JoinSet::new(),
            child: None,
            is_stopping: false,
        }
    }

    /// Replaces the binary for all later starts, which keep the flags and the variables that were set.
    pub fn use_program(&mut self, program: &Path) {
        let current = self.command.as_std();
        let variables = current
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?)));
        let mut command = Command::new(program);
        command.env_clear().envs(variables).args(current.get_args());
        self.command = command;
    }

    /// Starts the process unless it runs, and returns its id.
    pub fn start(&mut self) -> anyhow::Result<Option<u32>> {
        if self.child.is_none() {
            let log = OpenOptions::new()
                .create(true)
                .append(true)
                .open(&self.log)?;
            // Ctrl-C reaches only the command, which still needs the cluster for its drain.
            self.command
                .stdin(Stdio::piped())
                .process_group(0)
                .kill_on_drop(true);
            let child = self.command.stdout(log.try_clone()?).stderr(log).spawn();
            self.child = Some(child.with_context(|| format!("cannot start {}", self.name))?);
        }
        Ok(self.child.as_ref().and_then(Child::id))
    }

    /// Fails if the process has exited by itself.
    pub fn check(&mut self) -> anyhow::Result<()> {
        if let Some(child) = &mut self.child
            && !self.is_stopping
            && let Some(status) = child.try_wait()?
        {
            bail!(self.failure(&format!("exited unexpectedly ({status})")));
        }
        Ok(())
    }

    /// Describes a failure of the process, with the end of its log.
    fn failure(&self, symptom: &str) -> Unrecovered {
        let log = fs::read(&self.log).unwrap_or_default();
        let last_lines = tail(&String::from_utf8_lossy(&log));
        Unrecovered(format!("{} {symptom}:\n{last_lines}", self.name))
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

    /// Injects a fault of the disk or the clock until [`Self::resume`]. The server needs `--faults-from-stdin`.
    pub async fn inject(&mut self, fault: &str) -> anyhow::Result<()> {
        self.fault_offset = Some(fs::metadata(&self.log)?.len());
        self.write_line(fault).await;
        Ok(())
    }

    async fn write_line(&mut self, line: &str) {
        if let Some(input) = self.child.as_mut().and_then(|child| child.stdin.as_mut()) {
            // An error means that the process has exited, which `check` reports.
            input.write_all(format!("{line}\n").as_bytes()).await.ok();
        }
    }

    pub fn has_logged_effect(&self) -> bool {
        let read_from = |offset| {
            let mut log = File::open(&self.log)?;
            log.seek(SeekFrom::Start(offset))?;
            io::read_to_string(log)
        };
        self.fault_offset
            .is_some_and(|offset| read_from(offset).is_ok_and(|log| log.contains(EFFECT_MESSAGE)))
    }

    /// Ends a pause, starvation, or a fault of the disk or the clock. Completes a stop that was cancelled.
    pub async fn resume(&mut self) -> anyhow::Result<()> {
        if self.is_stopping {
            self.stop(Signal::KILL).await?;
        }
        if self.fault_offset.take().is_some() {
            self.write_line("none").await;
        }
        self.throttle.shutdown().await;
        self.signal(Signal::CONT)
    }

    /// Sends a signal that ends the process.
    pub fn begin_stop(&mut self, signal: Signal) -> anyhow::Result<()> {
        self.is_stopping = true;
        self.signal(signal)
    }

    /// Sends a signal that ends the process, and waits for that. Fails if it hangs, or crashes during a graceful shutdown.
    pub async fn stop(&mut self, signal: Signal) -> anyhow::Result<()> {
        self.begin_stop(signal)?;
        if let Some(child) = &mut self.child {
            let ended = tokio::time::timeout(STOP_LIMIT, child.wait()).await;
            let seconds = STOP_LIMIT.as_secs();
            let status =
                ended.map_err(|_| self.failure(&format!("did not stop within {seconds} s")))??;
            // A process that has just started has no signal handler yet.
            let is_orderly = status.success() || status.signal() == Some(signal.as_raw());
            ensure!(
                is_orderly || signal == Signal::KILL,
                self.failure(&format!("failed during its shutdown ({status})"))
            );
        }
        (self.child, self.is_stopping) = (None, false);
        Ok(())
    }

    /// The directory of its volume.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// Deletes the volume of a stopped node.
    pub fn wipe(&self) -> anyhow::Result<()> {
        Ok(fs::remove_dir_all(&self.data_dir)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded")]
    async fn a_server_restarts_after_an_interrupted_kill() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let mut command = Command::new("sh");
        command.args(["-c", "read -r line", "sh"]);
        let [data, log] = ["data", "log"].map(|name| directory.path().join(name));
        let mut server = Server::new("node 1".to_owned(), command, data, log);
        let first = server.start()?;
        server.begin_stop(Signal::KILL)?;
        server.resume().await?;
        assert_ne!(server.start()?, first);
        server.check()
    }

    #[tokio::test(crate = "seeded")]
    async fn a_crash_during_a_graceful_shutdown_is_a_failure() -> anyhow::Result<()> {
        for (handler, is_failure) in [("'exit 0'", false), ("-", false), ("'exit 101'", true)] {
            let directory = tempfile::tempdir()?;
            let mut command = Command::new("sh");
            let script = format!("trap {handler} TERM; echo ready; while sleep 0.01; do :; done");
            command.args(["-c", &script, "sh"]);
            let [data, log] = ["data", "log"].map(|name| directory.path().join(name));
            let mut server = Server::new("node 1".to_owned(), command, data, log.clone());
            server.start()?;
            while fs::read(&log)?.is_empty() {
                server.check()?;
                sleep(TIME_SLICE).await;
            }
            let error = server.stop(Signal::TERM).await.err();
            assert_eq!(
                error.is_some_and(|error| error.is::<Unrecovered>()),
                is_failure,
                "{handler}"
            );
        }
        Ok(())
    }
}
