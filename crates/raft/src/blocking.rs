//! Waiting for the disk without holding other tasks up.

use std::io;
use std::ops::Deref;

use hikyaku_storage::{Done, GroupLog, Work};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::oneshot;
use tokio::task::block_in_place;

/// Runs something that may wait for the disk where it disturbs no other task; in a simulation, here.
pub async fn on_disk<T: Send + 'static>(work: Work, job: impl FnOnce() -> T + Send + 'static) -> T {
    match work {
        Work::Task => job(),
        Work::Thread => match tokio::task::spawn_blocking(job).await {
            Ok(result) => result,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        },
    }
}

/// Runs something short that may have to wait for another thread. The other tasks of this thread go on in another
/// one meanwhile: it may be the only one that heartbeats are answered in.
pub fn in_place<T>(job: impl FnOnce() -> T) -> T {
    if has_threads() {
        block_in_place(job)
    } else {
        job()
    }
}

/// False in a simulation and outside a runtime.
pub fn has_threads() -> bool {
    Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// A value that is freed on a blocking thread, because it may consist of millions of allocations.
pub struct DropInBackground<T> {
    value: Option<T>,
    /// Keeps the bounds of `spawn_blocking` off this type and those that contain it.
    free: fn(T),
}

impl<T: Send + 'static> DropInBackground<T> {
    /// Wraps a value. In a simulation and outside a runtime it is freed in place.
    pub fn new(value: T) -> Self {
        Self {
            value: Some(value),
            // The runtime waits for the task when it shuts down.
            free: |value| drop(tokio::task::spawn_blocking(move || drop(value))),
        }
    }
}

impl<T> Deref for DropInBackground<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.as_ref().expect("taken only when dropped")
    }
}

impl AsRef<[u8]> for DropInBackground<Vec<u8>> {
    fn as_ref(&self) -> &[u8] {
        self.as_slice()
    }
}

impl<T> Drop for DropInBackground<T> {
    fn drop(&mut self) {
        if let Some(value) = self.value.take()
            && has_threads()
        {
            (self.free)(value);
        }
    }
}

/// Waits until all that was submitted to the log of this node is on the disk.
pub async fn all_durable(log: &GroupLog) -> io::Result<()> {
    let (done, durable) = completion();
    log.when_durable(done);
    wait(durable).await
}

/// A callback for the log, and what waits for it.
pub fn completion() -> (Done, oneshot::Receiver<io::Result<()>>) {
    let (sender, receiver) = oneshot::channel();
    // The receiver is gone only when the group is shutting down, and the result is not needed.
    (Box::new(move |result| drop(sender.send(result))), receiver)
}

/// Waits for the outcome of a write.
pub async fn wait(durable: oneshot::Receiver<io::Result<()>>) -> io::Result<()> {
    durable
        .await
        .unwrap_or_else(|_| Err(io::Error::other("the log was closed")))
}
