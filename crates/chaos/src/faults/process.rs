//! Runs another program to its end.

use std::fs::File;
use std::io::{Read, Seek, Write};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;

/// The most output that is read, in bytes.
const OUTPUT_BYTES_MAX: u64 = 16 << 20;

/// The lines of output that an error shows.
const SHOWN_LINES: usize = 10;

/// The result of a program.
pub struct Output {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

impl Output {
    /// The standard output of a program that succeeded.
    pub fn success(self) -> anyhow::Result<String> {
        ensure!(self.status.success(), "{}", self.failure());
        Ok(self.stdout)
    }

    /// The exit status, with the end of the output.
    pub fn failure(&self) -> String {
        let text = if self.stderr.trim().is_empty() {
            &self.stdout
        } else {
            &self.stderr
        };
        match tail(text) {
            tail if tail.is_empty() => self.status.to_string(),
            tail => format!("{tail} ({})", self.status),
        }
    }
}

/// The last lines of a text.
pub fn tail(text: &str) -> String {
    let lines: Vec<&str> = text.trim().lines().collect();
    lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n")
}

/// Kills a process group when it is dropped, unless it was taken out.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // An error means that the group has ended.
            kill_process_group(group, Signal::KILL).ok();
        }
    }
}

/// Runs a program in a process group of its own, which Ctrl-C does not reach. The group is killed on a timeout, and if
/// this future is dropped.
///
/// Output goes to files, because a daemon that the program starts would keep a pipe open.
pub async fn run(command: &mut Command, input: &str, limit: Duration) -> anyhow::Result<Output> {
    let program = command
        .as_std()
        .get_program()
        .to_string_lossy()
        .into_owned();
    let (mut stdin, stdout, stderr) = (
        tempfile::tempfile()?,
        tempfile::tempfile()?,
        tempfile::tempfile()?,
    );
    stdin.write_all(input.as_bytes())?;
    stdin.rewind()?;
    command
        .stdin(Stdio::from(stdin))
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?);
    let child = command.process_group(0).spawn();
    let mut child = child.with_context(|| format!("cannot run {program}"))?;
    let mut group = Group(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let status = tokio::time::timeout(limit, child.wait()).await.ok();
    let status = status
        .with_context(|| format!("{program} did not finish within {} s", limit.as_secs()))??;
    group.0 = None;
    Ok(Output {
        status,
        stdout: read(stdout)?,
        stderr: read(stderr)?,
    })
}

fn read(mut file: File) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
