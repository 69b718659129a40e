//! Files that a running node reads again: at an interval, and at once after SIGHUP.

use hikyaku_tasks::{Supervisor, Task, blocking};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::MissedTickBehavior;

/// Something that is read from files and used while the node runs.
pub(crate) trait Reload: Send + 'static {
    /// Reads the files and uses what they hold if it is new and valid. May block. `forced` after SIGHUP.
    fn reload(&mut self, forced: bool);
}

/// The tasks that read files again, until it is dropped.
pub(crate) struct Reloader {
    supervisor: Supervisor,
    every: Duration,
    reloads: watch::Receiver<u64>,
    tasks: Vec<Task>,
}

impl Reloader {
    /// Without files yet. `reloads` changes with each SIGHUP.
    pub(crate) fn new(
        supervisor: Supervisor,
        every: Duration,
        reloads: watch::Receiver<u64>,
    ) -> Self {
        Self {
            supervisor,
            every,
            reloads,
            tasks: Vec::new(),
        }
    }

    /// Reads these files again from now on.
    pub(crate) fn add(&mut self, files: impl Reload) {
        let files: Arc<Mutex<dyn Reload>> = Arc::new(Mutex::new(files));
        let state = (files, self.every, self.reloads.clone());
        self.tasks.push(
            self.supervisor
                .spawn_restarting("credential_reload", state, reload),
        );
    }
}

async fn reload(
    (files, every, mut reloads): (Arc<Mutex<dyn Reload>>, Duration, watch::Receiver<u64>),
) {
    let mut ticks = tokio::time::interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // No branch loses anything: ticks are repeated, and a change of `reloads` stays until it is seen.
        let forced = tokio::select! {
            Ok(()) = reloads.changed() => true,
            _ = ticks.tick() => false,
        };
        let mut files = Arc::clone(&files).lock_owned().await;
        blocking(move || files.reload(forced)).await;
    }
}
