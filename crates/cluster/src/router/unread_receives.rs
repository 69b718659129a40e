//! Receives whose messages no client will see, noted until `return_unread` has sent them back.

use std::cell::RefCell;

use hikyaku_queue::{PartitionId, QueueId, RequestId};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Receives that may wait to be returned. More are dropped: their messages come back after their visibility
/// timeout.
const UNREAD_RECEIVES_MAX: usize = 4_096;

/// A receive, and where it was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnreadReceive {
    /// The partition asked.
    pub partition: PartitionId,
    /// The queue.
    pub queue: QueueId,
    /// The id of the command that received.
    pub receive: RequestId,
    /// The partition forgets the receive at its deadline. It confirms a later return too, but takes nothing back.
    pub returnable_until: Instant,
}

tokio::task_local! {
    /// The unread receives of one client's request. They are noted when futures are dropped, which return nothing.
    pub static UNREAD_IN_REQUEST: RefCell<Vec<UnreadReceive>>;
}

/// The sending end of the unread receives.
pub struct UnreadReceives(mpsc::Sender<UnreadReceive>);

impl UnreadReceives {
    /// Both ends.
    pub fn new() -> (Self, mpsc::Receiver<UnreadReceive>) {
        let (sender, receiver) = mpsc::channel(UNREAD_RECEIVES_MAX);
        (Self(sender), receiver)
    }

    /// Notes a receive. Never waits.
    pub fn add(&self, unread: UnreadReceive) {
        // Most requests do not keep their own list.
        UNREAD_IN_REQUEST
            .try_with(|list| list.borrow_mut().push(unread))
            .ok();
        if self.0.try_send(unread).is_err() {
            tracing::debug!(?unread, "failed to requeue undelivered messages");
        }
    }
}

/// Notes a receive as unread when it is dropped after an attempt and before an answer.
pub struct ReceiveGuard<'a> {
    unread: &'a UnreadReceives,
    receive: Option<UnreadReceive>,
    attempted: bool,
}

impl<'a> ReceiveGuard<'a> {
    /// Before the first attempt. `None` guards nothing: the command is no receive.
    pub fn new(unread: &'a UnreadReceives, receive: Option<UnreadReceive>) -> Self {
        Self {
            unread,
            receive,
            attempted: false,
        }
    }

    /// An attempt begins: from now on messages may be handed out.
    pub fn attempted(&mut self) {
        self.attempted = true;
    }

    /// An attempt may have had its effect, and another follows. A partition takes back no messages that it handed out twice.
    pub fn retried(&mut self) {
        if let Some(receive) = &mut self.receive {
            receive.returnable_until = Instant::now();
        }
    }

    /// The answer is here. Its owner returns the messages that it does not use, with the receive as the retries left it.
    pub fn answered(mut self) -> Option<UnreadReceive> {
        self.receive.take()
    }
}

impl Drop for ReceiveGuard<'_> {
    fn drop(&mut self) {
        if let Some(receive) = self.receive.filter(|_| self.attempted) {
            self.unread.add(receive);
        }
    }
}
