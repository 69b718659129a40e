//! A handler's process, in a process group of its own that ends with it.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::watchdog::Watchdog;

/// The time between SIGTERM and SIGKILL; the longest that Lambda allows.
const TERMINATION_LIMIT: Duration = Duration::from_secs(2);

/// A running process. Dropping it kills its group.
pub(crate) struct Process<'a> {
    child: Child,
    group: Pid,
    watchdog: &'a Watchdog,
}

impl<'a> Process<'a> {
    pub(crate) fn start(command: &mut Command, watchdog: &'a Watchdog) -> io::Result<Self> {
        // Ctrl-C reaches only the worker, which lets running invocations finish.
        let child = command.stdin(Stdio::null()).process_group(0).spawn()?;
        let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        let group = group.expect("a child has an id until it is awaited");
        watchdog.add(group);
        Ok(Self {
            child,
            group,
            watchdog,
        })
    }

    /// Waits for its exit and describes it.
    pub(crate) async fn exited(&mut self) -> String {
        match self.child.wait().await {
            Ok(status) => format!("the process exited ({status})"),
            Err(error) => format!("cannot wait for the process: {error}"),
        }
    }

    /// Sends SIGTERM, and kills what remains of the group afterwards.
    pub(crate) async fn terminate(mut self) {
        self.signal(Signal::TERM);
        let _ = timeout(TERMINATION_LIMIT, self.child.wait()).await;
    }

    fn signal(&self, signal: Signal) {
        // The group may have exited already.
        let _ = kill_process_group(self.group, signal);
    }
}

impl Drop for Process<'_> {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        self.watchdog.remove(self.group);
    }
}
