//! An entry that waits to be applied.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hikyaku_queue::Outcome;
use hikyaku_raft::{Applied, ProposeError, Submitted};

use super::call::Call;

/// Completes with the result of the entry, and the calls that it carries.
pub struct Proposal {
    pub submitted: Submitted<Vec<Outcome>>,
    pub calls: Vec<Call>,
}

impl Future for Proposal {
    type Output = (Result<Applied<Vec<Outcome>>, ProposeError>, Vec<Call>);

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let result = ready!(Pin::new(&mut self.submitted).poll(context));
        Poll::Ready((result, std::mem::take(&mut self.calls)))
    }
}
