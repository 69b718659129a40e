//! Joins the read barriers of one node. However many reads there are, only one request at a time asks the
//! metadata leader for the committed index.
//!
//! A read may only use a request that was sent after the read began. So all reads that arrive while a request
//! is under way share the next one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use hikyaku_tasks::Mutex;

/// One request, with the committed index if the leader answered.
pub type BarrierRequest = Shared<BoxFuture<'static, Option<u64>>>;

/// The requests of one node.
#[derive(Default)]
pub struct ReadBarriers(Mutex<Option<Latest>>);

/// The latest request, and whether it was sent.
struct Latest {
    began: Arc<AtomicBool>,
    request: BarrierRequest,
}

impl ReadBarriers {
    /// Joins the first request that is sent after this call. `ask` makes the request, and does nothing until
    /// it is polled. Every waiting read polls it, so it ends even if some of them are cancelled.
    pub fn join(&self, ask: BoxFuture<'static, Option<u64>>) -> BarrierRequest {
        let mut latest = self.0.lock();
        if let Some(next) = &*latest
            && !next.began.load(Ordering::SeqCst)
        {
            return next.request.clone();
        }
        let before = latest.take().map(|under_way| under_way.request);
        let began = Arc::new(AtomicBool::new(false));
        let begins = Arc::clone(&began);
        let request = async move {
            if let Some(before) = before {
                before.await;
            }
            begins.store(true, Ordering::SeqCst);
            ask.await
        };
        let request = request.boxed().shared();
        *latest = Some(Latest {
            began,
            request: request.clone(),
        });
        request
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::poll;
    use std::task::Poll;
    use tokio::sync::oneshot;

    /// A request that ends when the test sends its answer.
    fn asked() -> (oneshot::Sender<u64>, BoxFuture<'static, Option<u64>>) {
        let (answer, asked) = oneshot::channel();
        (answer, async move { asked.await.ok() }.boxed())
    }

    #[tokio::test(crate = "seeded")]
    async fn reads_that_come_during_a_round_share_the_next() {
        let barriers = ReadBarriers::default();
        let (first_answer, first) = asked();
        let mut first = barriers.join(first);
        assert_eq!(poll!(&mut first), Poll::Pending);

        let (second_answer, second) = asked();
        let mut second = barriers.join(second);
        let mut third = barriers.join(asked().1);
        assert_eq!(poll!(&mut third), Poll::Pending);
        first_answer.send(1).expect("it is asked");
        assert_eq!(
            poll!(&mut second),
            Poll::Pending,
            "the first request is over, theirs is not"
        );
        second_answer.send(2).expect("it is asked");
        assert_eq!(third.await, Some(2));
        assert_eq!((first.await, second.await), (Some(1), Some(2)));
    }

    #[tokio::test(crate = "seeded")]
    async fn a_request_goes_on_when_the_first_read_is_cancelled() {
        let barriers = ReadBarriers::default();
        let (answer, first) = asked();
        let mut first = barriers.join(first);
        assert_eq!(poll!(&mut first), Poll::Pending);
        drop(first);
        let (next_answer, next) = asked();
        let next = barriers.join(next);
        answer.send(1).expect("it is still asked");
        next_answer.send(2).expect("and so is the next");
        assert_eq!(next.await, Some(2));
    }

    #[tokio::test(crate = "seeded")]
    async fn a_failed_round_is_not_the_next_one() {
        let barriers = ReadBarriers::default();
        let (gone, first) = asked();
        let first = barriers.join(first);
        drop(gone);
        assert_eq!(first.await, None);
        let (answer, next) = asked();
        let next = barriers.join(next);
        answer.send(2).expect("it is asked");
        assert_eq!(next.await, Some(2));
    }
}
