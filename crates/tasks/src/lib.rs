//! Long-lived tasks. Each has a name, and one of two policies for a panic:
//!
//! - A *critical* task stops the process, and other nodes take over.
//! - A *restarting* task begins again after a backoff, and the node raises a condition. Every task that handles the data
//!   of tenants is of this kind, because the same data would stop one leader after another.
//!
//! A panic under a [`Mutex`] or [`RwLock`] stops the process, whatever the policy of the task.
//!
//! A task that returns has not failed. In the server's crates, a lint rejects other ways to spawn, and other blocking locks.

mod lock;
mod ready_tasks;
mod when_woken;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

pub use lock::{Mutex, RwLock};
pub use ready_tasks::after_ready_tasks;
pub use when_woken::when_woken;

/// The pause before a restart doubles between these bounds. A task that has outlasted the longest begins with the shortest.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Applies the policies of the tasks of one process. Clones share it.
#[derive(Clone, Default)]
pub struct Supervisor(Arc<Shared>);

#[derive(Default)]
struct Shared {
    failure: watch::Sender<Option<TaskFailure>>,
    restarts: watch::Sender<BTreeMap<&'static str, u64>>,
    injected_panics: Mutex<BTreeMap<&'static str, Arc<Notify>>>,
}

/// The panic of a critical task.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the task {0} panicked, and the process cannot work without it")]
pub struct TaskFailure(pub &'static str);

/// A running task. Dropping it cancels the task.
#[must_use]
pub struct Task(Option<JoinHandle<()>>);

impl Supervisor {
    /// Spawns a task whose panic completes [`Self::failure`].
    pub fn spawn_critical(
        &self,
        name: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> Task {
        let (supervisor, work): (_, BoxFuture<'_, ()>) = (self.clone(), Box::pin(work));
        Task::spawn(Box::pin(async move {
            if supervisor.panics(name, work).await {
                supervisor.0.failure.send_replace(Some(TaskFailure(name)));
            }
        }))
    }

    /// Spawns a task that calls `run` with a clone of `state`, and again after each panic.
    pub fn spawn_restarting<S, F>(
        &self,
        name: &'static str,
        state: S,
        run: impl Fn(S) -> F + Send + 'static,
    ) -> Task
    where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let supervisor = self.clone();
        Task::spawn(Box::pin(async move {
            supervisor
                .restarting(name, &mut move || Box::pin(run(state.clone())))
                .await;
        }))
    }

    /// The same within the caller's task, so that a part of its work can fail alone.
    pub async fn restarting<'a>(
        &self,
        name: &'static str,
        run: &mut (dyn FnMut() -> BoxFuture<'a, ()> + Send + '_),
    ) {
        let (mut pause, mut started) = (PAUSE_MIN, Instant::now());
        while self.panics(name, Box::pin(async { run().await })).await {
            if started.elapsed() > PAUSE_MAX {
                pause = PAUSE_MIN;
            }
            self.report_restart(name);
            sleep(pause).await;
            (pause, started) = (PAUSE_MAX.min(pause * 2), Instant::now());
        }
    }

    /// Reports a failed task that its owner restarts.
    pub fn report_restart(&self, name: &'static str) {
        tracing::error!(task = name, "a background task failed; restarting it");
        self.0
            .restarts
            .send_modify(|restarts| *restarts.entry(name).or_default() += 1);
    }

    /// Waits until a critical task has panicked.
    pub async fn failure(&self) -> TaskFailure {
        let mut failure = self.0.failure.subscribe();
        let failure = failure.wait_for(Option::is_some).await.ok();
        failure
            .and_then(|failure| failure.clone())
            .expect("the sender is in `self`")
    }

    /// Follows how often the tasks of each name were restarted.
    pub fn watch_restarts(&self) -> watch::Receiver<BTreeMap<&'static str, u64>> {
        self.0.restarts.subscribe()
    }

    /// The names of all tasks that have run. For tests.
    pub fn names(&self) -> Vec<&'static str> {
        self.injected_panics().keys().copied().collect()
    }

    /// Makes one task of this name panic, or the next one if none runs. For tests.
    pub fn inject_panic(&self, name: &'static str) {
        self.injected_panics().entry(name).or_default().notify_one();
    }

    /// Runs `work`, and returns whether it panicked. The panic hook logs the message.
    async fn panics(&self, name: &'static str, mut work: BoxFuture<'_, ()>) -> bool {
        let injected = Arc::clone(self.injected_panics().entry(name).or_default());
        let attempt = async move {
            tokio::select! {
                biased;
                () = when_woken(injected.notified()) => panic!("a panic was injected into {name}"),
                () = &mut work => {}
            }
        };
        AssertUnwindSafe(attempt).catch_unwind().await.is_err()
    }

    fn injected_panics(&self) -> MutexGuard<'_, BTreeMap<&'static str, Arc<Notify>>> {
        self.0.injected_panics.lock()
    }
}

impl Task {
    fn spawn(work: BoxFuture<'static, ()>) -> Self {
        Self(Some(tokio::spawn(work)))
    }

    /// Cancels tasks, and waits until they have released what they hold.
    pub async fn stop_all(tasks: impl IntoIterator<Item = Self>) {
        let cancelled = tasks.into_iter().inspect(Self::cancel);
        join_all(cancelled.map(async |mut task| task.join().await)).await;
    }

    /// Cancels it without waiting.
    pub fn cancel(&self) {
        self.0.iter().for_each(JoinHandle::abort);
    }

    /// Waits until it has ended.
    pub async fn join(&mut self) {
        if let Some(handle) = &mut self.0 {
            // Its supervisor has handled a panic.
            handle.await.ok();
        }
        self.0 = None;
    }

    /// Whether it has ended.
    pub fn is_finished(&self) -> bool {
        self.0.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Lets a task that ends by itself run without an owner.
    pub fn detach(mut self) {
        self.0 = None;
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.cancel();
    }
}

/// Runs a job that blocks, away from the threads that serve requests, and panics if the job does. In a simulation,
/// which has one thread so that it can be repeated, the job runs in place.
pub async fn blocking<T: Send + 'static>(job: impl FnOnce() -> T + Send + 'static) -> T {
    if Handle::current().runtime_flavor() != RuntimeFlavor::MultiThread {
        return job();
    }
    match tokio::task::spawn_blocking(job).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops this task next.
        Err(_) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::future::Ready;

    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_task_that_keeps_panicking_backs_off_and_stops_no_process() {
        let supervisor = Supervisor::default();
        let _task =
            supervisor.spawn_restarting("faulty", (), |()| -> Ready<()> { panic!("again") });

        sleep(Duration::from_secs(60)).await;

        // Seven panics in the first 6.3 s, and then one every 5 s.
        assert_eq!(supervisor.watch_restarts().borrow()["faulty"], 17);
        assert_eq!(supervisor.failure().now_or_never(), None);
    }
}
