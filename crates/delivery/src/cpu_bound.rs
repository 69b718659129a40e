//! Work that keeps the processor busy for long.

use std::future::poll_fn;
use std::pin::Pin;

use std::cell::Cell;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

/// The largest amount of message bytes that is processed in place: hashing and writing it takes a few milliseconds.
const QUICK_BYTES: usize = 256 << 10;

/// Runs a job that processes so many bytes of messages. For a large amount tokio moves the other tasks of this thread
/// to another one first, so that a few large answers do not delay small ones.
pub fn run<T>(bytes: usize, job: impl FnOnce() -> T) -> T {
    if bytes <= QUICK_BYTES {
        return job();
    }
    if Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
        return block_in_place(job);
    }
    OBSERVER.get()(true);
    let result = job();
    OBSERVER.get()(false);
    result
}

thread_local! {
    static OBSERVER: Cell<fn(bool)> = const { Cell::new(|_| {}) };
}

/// For tests with one thread: is called with `true` and `false` around each job that would not block other tasks.
pub fn observe(observer: fn(bool)) {
    OBSERVER.set(observer);
}

/// Like [`run`], for every step of a future.
pub fn drive<F: Future>(bytes: usize, mut job: Pin<&mut F>) -> impl Future<Output = F::Output> {
    poll_fn(move |context| run(bytes, || job.as_mut().poll(context)))
}

#[cfg(test)]
mod tests {
    use super::{QUICK_BYTES, run};
    use std::sync::mpsc;
    use std::time::Duration;

    #[tokio::test(crate = "seeded", flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_a_large_job() {
        let (done, waits) = mpsc::channel();
        let large = tokio::spawn(async move {
            // This task blocks the only worker until another task has run.
            tokio::spawn(async move { done.send(()).unwrap() });
            run(QUICK_BYTES + 1, || {
                waits.recv_timeout(Duration::from_secs(60))
            })
        });
        assert_eq!(large.await.unwrap(), Ok(()));
    }
}
