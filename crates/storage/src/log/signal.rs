//! Wakes one waiter, which is either a thread or a task.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Notify;

/// A wake-up that is remembered until someone waits.
#[derive(Default)]
pub(crate) struct Signal {
    raised: Mutex<bool>,
    condvar: Condvar,
    notify: Notify,
    /// Whether a task is about to raise it.
    is_deferred: AtomicBool,
}

/// Raises a signal when dropped, so also if the runtime shuts down before the task that holds this has run.
struct Deferred {
    signal: Arc<Signal>,
    has_yielded: bool,
}

/// Completes after the tasks that are ready on this thread. Unlike `yield_now`, that takes no system call.
impl Future for Deferred {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if std::mem::replace(&mut self.has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

impl Drop for Deferred {
    fn drop(&mut self) {
        self.signal.is_deferred.store(false, Ordering::SeqCst);
        self.signal.raise();
    }
}

impl Signal {
    pub(crate) fn raise(&self) {
        *self.raised.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.condvar.notify_one();
        self.notify.notify_one();
    }

    /// Raises it once the tasks that are ready on this thread have run, so that one wake-up covers the work of all of
    /// them. Outside a runtime it is raised at once.
    pub(crate) fn raise_after_ready_tasks(self: &Arc<Self>) {
        let Ok(runtime) = Handle::try_current() else {
            return self.raise();
        };
        if !self.is_deferred.swap(true, Ordering::SeqCst) {
            let deferred = Deferred {
                signal: Arc::clone(self),
                has_yielded: false,
            };
            runtime.spawn(deferred);
        }
    }

    fn take(&self) -> bool {
        std::mem::take(&mut *self.raised.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Blocks until raised (true) or until the time is over (false).
    pub(crate) fn wait_blocking(&self, limit: Duration) -> bool {
        let raised = self.raised.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut raised, _) = self
            .condvar
            .wait_timeout_while(raised, limit, |raised| !*raised)
            .unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut *raised)
    }

    /// Waits until raised (true) or until the time is over (false).
    pub(crate) async fn wait(&self, limit: Duration) -> bool {
        if self.take() {
            return true;
        }
        // Losing the branch is safe: `raise` leaves both the flag and a permit behind.
        let _ = tokio::time::timeout(limit, self.notify.notified()).await;
        self.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn a_deferred_signal_follows_the_tasks_that_are_ready() {
        let signal = Arc::<Signal>::default();
        for _ in 0..2 {
            let tasks = [(); 8].map(|()| {
                let signal = Arc::clone(&signal);
                tokio::spawn(async move {
                    signal.raise_after_ready_tasks();
                    signal.take()
                })
            });
            for task in tasks {
                assert!(!task.await.unwrap());
            }
            assert!(signal.wait(Duration::from_secs(1)).await);
            assert!(!signal.wait(Duration::from_secs(1)).await, "raised once");
        }
    }

    #[test]
    fn a_deferred_signal_does_not_depend_on_a_running_runtime() {
        let signal = Arc::<Signal>::default();
        signal.raise_after_ready_tasks();
        assert!(signal.take());
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        let runtime = runtime.unwrap();
        let entered = runtime.enter();
        signal.raise_after_ready_tasks();
        drop(entered);
        drop(runtime);
        assert!(signal.take());
    }
}
