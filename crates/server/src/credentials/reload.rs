//! Files that a running node reads again: at an interval, and at once after SIGHUP.

use crate::blocking::blocking;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

/// Something that is read from files and used while the node runs.
pub(crate) trait Reload: Send + 'static {
    /// Reads the files and uses what they hold if it is new and valid. May block. `forced` after SIGHUP.
    fn reload(&mut self, forced: bool);
}

/// The tasks that read files again.
pub(crate) struct Reloader {
    every: Duration,
    reloads: watch::Receiver<u64>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl Reloader {
    /// Without files yet. `reloads` changes with each SIGHUP.
    pub(crate) fn new(every: Duration, reloads: watch::Receiver<u64>) -> Self {
        Self {
            every,
            reloads,
            stop: watch::Sender::new(false),
            tasks: JoinSet::new(),
        }
    }

    /// Reads these files again from now on.
    pub(crate) fn add(&mut self, files: impl Reload) {
        let (reloads, stop) = (self.reloads.clone(), self.stop.subscribe());
        self.tasks
            .spawn(reload_until_stopped(files, self.every, reloads, stop));
    }

    /// Ends all tasks.
    pub(crate) async fn close(mut self) {
        self.stop.send_replace(true);
        while let Some(ended) = self.tasks.join_next().await {
            if let Err(error) = ended {
                tracing::error!(%error, "a credential reload task panicked");
            }
        }
    }
}

async fn reload_until_stopped(
    mut files: impl Reload,
    every: Duration,
    mut reloads: watch::Receiver<u64>,
    mut stop: watch::Receiver<bool>,
) {
    let mut ticks = tokio::time::interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // No branch loses anything: ticks are repeated, and a change of `reloads` stays until it is seen.
        let forced = tokio::select! {
            // An error means that the sender is gone, which is taken as a request to stop.
            _ = stop.wait_for(|stop| *stop) => return,
            Ok(()) = reloads.changed() => true,
            _ = ticks.tick() => false,
        };
        files = blocking(move || {
            files.reload(forced);
            files
        })
        .await;
    }
}
