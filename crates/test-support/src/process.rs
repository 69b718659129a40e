//! A child process that logs to a file and ends with its test.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::bail;
use rustix::process::{Pid, Signal, kill_process};

use crate::wait::{Wait, retry};

/// For the methods that block.
const WAIT: Wait = Wait::for_secs(300).every_ms(10);

/// How much of a log a failure shows.
const TAIL_LINES: usize = 40;

/// A child process. Dropping it kills it, and waits for its exit.
#[derive(Debug)]
pub struct Process {
    child: Child,
    /// Its standard error.
    pub log: Log,
    lines_read: usize,
}

/// The path of a log file.
#[derive(Debug)]
pub struct Log(pub PathBuf);

impl Process {
    /// Starts a command without input. Its standard error replaces the contents of the log.
    pub fn spawn(command: &mut Command, log: Log) -> io::Result<Self> {
        File::create(&log.0)?;
        let child = command.stdin(Stdio::null()).stderr(log.append()?).spawn()?;
        Ok(Self {
            child,
            log,
            lines_read: 0,
        })
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Fails if it has exited.
    pub fn ensure_running(&mut self) -> anyhow::Result<()> {
        if let Some(status) = self.child.try_wait()? {
            bail!("the process has exited: {status}");
        }
        Ok(())
    }

    /// An attempt for a [`Wait`], which is repeated until the process has exited.
    pub fn exit_status(&mut self) -> anyhow::Result<ExitStatus> {
        let status = self.child.try_wait()?;
        status.ok_or_else(|| retry(format_args!("still running\n{}", self.log.tail())))
    }

    /// Blocks until it has exited.
    pub fn wait_for_exit(&mut self) -> anyhow::Result<ExitStatus> {
        WAIT.poll_blocking(|| self.exit_status())
    }

    /// Blocks until a line after the last one found has this text. Fails at once if the process exits without one.
    pub fn wait_for_line(&mut self, text: &str) -> anyhow::Result<()> {
        let index = WAIT.poll_blocking(|| {
            // Checked first, because the line may be the last thing that it writes.
            let running = self.ensure_running();
            match (self.log.find(text, self.lines_read), running) {
                (Err(missing), Err(exited)) => Err(exited.context(missing.to_string())),
                (found, _) => found,
            }
        })?;
        self.lines_read = index + 1;
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Log {
    /// Opens it for appending, so that several streams can share it.
    pub fn append(&self) -> io::Result<File> {
        File::options().create(true).append(true).open(&self.0)
    }

    /// All of it; empty if it cannot be read.
    pub fn text(&self) -> String {
        fs::read_to_string(&self.0).unwrap_or_default()
    }

    /// Its last lines.
    pub fn tail(&self) -> String {
        let text = self.text();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
    }

    /// An attempt for a [`Wait`]: the index of the first line from `start` on that has this text.
    pub fn find(&self, text: &str, start: usize) -> anyhow::Result<usize> {
        let log = fs::read_to_string(&self.0)?;
        let found = log.lines().skip(start).position(|line| line.contains(text));
        let missing = || retry(format_args!("no {text:?} in the log\n{}", self.tail()));
        Ok(start + found.ok_or_else(missing)?)
    }
}
