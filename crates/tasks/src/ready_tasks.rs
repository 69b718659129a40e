//! Lets a task gather the work of other tasks without a system call.

use std::future::poll_fn;
use std::task::Poll;

/// Resumes after the tasks that are ready on this thread now.
///
/// [`tokio::task::yield_now`] also waits for the tasks that they wake, and then polls the sockets, which takes a system call.
pub async fn after_ready_tasks() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
