//! Reaps the orphans of handlers. A worker that is process 1 of a container inherits them, and they would stay zombies.
//!
//! It must not take an exit status that the worker still needs. So it spares the handlers, and each process until it has been
//! a zombie for a whole interval: the status of a `credential_process` is taken much sooner.

use std::collections::HashSet;
use std::future::pending;
use std::time::Duration;
use std::{fs, process};

use rustix::process::{Pid, WaitOptions, waitpid};
use tokio::time::sleep;

use crate::watchdog::Watchdog;

/// The pause between searches.
const INTERVAL: Duration = Duration::from_secs(1);

/// Reaps orphans until it is cancelled.
pub(crate) async fn reap(watchdog: &Watchdog) -> ! {
    if process::id() != 1 {
        pending::<!>().await;
    }
    let mut zombies = HashSet::new();
    loop {
        sleep(INTERVAL).await;
        zombies = reap_remaining(&zombies, |id| watchdog.knows(id));
    }
}

/// Reaps the zombies that the previous search found too, and returns the new ones. Ignores those that are awaited.
fn reap_remaining(previous: &HashSet<Pid>, is_awaited: impl Fn(Pid) -> bool) -> HashSet<Pid> {
    let mut zombies = HashSet::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let name = entry.file_name();
        if let Some(name) = name.to_str()
            && let Some(id) = name.parse().ok().and_then(Pid::from_raw)
            && !is_awaited(id)
            && is_zombie(name)
        {
            if previous.contains(&id) {
                // It may be the child of another process.
                let _ = waitpid(Some(id), WaitOptions::NOHANG);
            } else {
                zombies.insert(id);
            }
        }
    }
    zombies
}

/// Whether the process with this name in `/proc` has exited.
fn is_zombie(name: &str) -> bool {
    let bytes = fs::read(format!("/proc/{name}/stat")).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    // The state follows the program's name, which may contain anything.
    text.rsplit_once(") ")
        .is_some_and(|(_, fields)| fields.starts_with('Z'))
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

    use super::reap_remaining;

    #[test]
    fn only_a_zombie_that_nobody_waits_for_is_reaped() {
        for (searches, is_awaited, is_reaped) in
            [(2, false, true), (2, true, false), (1, false, false)]
        {
            let mut child = Command::new("true").process_group(0).spawn().unwrap();
            let id = Pid::from_child(&child);
            let until_exited = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(id), until_exited).unwrap();
            let mut zombies = HashSet::new();
            for _ in 0..searches {
                zombies = reap_remaining(&zombies, |other| other != id || is_awaited);
            }
            assert_eq!(child.wait().is_err(), is_reaped);
        }
    }
}
