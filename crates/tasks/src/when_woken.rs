//! Keeps a rare event out of a busy task's polls.
//!
//! `select!` polls all its branches whenever one is woken, and each poll of a shutdown signal takes a lock that all tasks
//! share.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Records a wake-up, and passes it on to the task.
struct Signal {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        self.task.wake_by_ref();
    }
}

/// Polls `event` only after it has asked for that. This allocates, so it suits futures that outlive many requests.
pub fn when_woken<F: Future>(event: F) -> impl Future<Output = F::Output> + Unpin {
    WhenWoken {
        event: Box::pin(event),
        signal: None,
    }
}

struct WhenWoken<F> {
    event: Pin<Box<F>>,
    signal: Option<Arc<Signal>>,
}

impl<F: Future> Future for WhenWoken<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        if let Some(signal) = &self.signal
            && !signal.is_woken.load(Ordering::SeqCst)
            && signal.task.will_wake(context.waker())
        {
            return Poll::Pending;
        }
        let signal = Arc::new(Signal {
            is_woken: AtomicBool::new(false),
            task: context.waker().clone(),
        });
        self.signal = Some(Arc::clone(&signal));
        let waker = Waker::from(signal);
        self.event.as_mut().poll(&mut Context::from_waker(&waker))
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use futures_util::{FutureExt, poll};
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test(crate = "seeded")]
    async fn an_event_is_polled_at_first_and_when_it_occurs() {
        let task = tokio::spawn(async {
            let (sender, mut receiver) = oneshot::channel();
            let mut polls = 0;
            let mut event = when_woken(poll_fn(move |context| {
                polls += 1;
                receiver.poll_unpin(context).map(|_| polls)
            }));
            for _ in 0..10 {
                assert!(poll!(&mut event).is_pending());
            }
            tokio::spawn(async move { sender.send(()) });
            event.await
        });
        assert_eq!(task.await.unwrap(), 2);
    }

    #[tokio::test(crate = "seeded")]
    async fn an_event_wakes_the_task_that_polled_it_last() {
        let (sender, receiver) = oneshot::channel();
        let mut event = when_woken(receiver);
        assert!((&mut event).now_or_never().is_none());
        tokio::spawn(async move { sender.send(7) });
        assert_eq!(event.await, Ok(7));
    }
}
