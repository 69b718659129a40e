//! The ownership of a receive, from its first attempt until its response is written.
//!
//! A guard that is dropped without confirmation queues a return, which `router/return_unread.rs` takes to the current leader.

use std::cell::RefCell;
use std::fmt::Display;
use std::sync::Arc;

use hikyaku_metadata::TenantId;
use hikyaku_queue::{FormatLevel, Name, PartitionId, QueueId, ReceiptHandle, RequestId};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::limits::log_limit::LogLimit;

/// Receives that may wait to be returned: all polls of a process can lose their connections at once. The messages of
/// further ones come back after their visibility timeout.
pub(crate) const UNREAD_RECEIVES_MAX: usize = 65_536;

/// Owns a receive. Unless it is confirmed, its messages return to their queue, uncounted.
#[derive(Debug)]
pub struct ReceiveGuard {
    returns: UnreadReceives,
    receive: Option<UnreadReceive>,
}

/// A receive whose messages no client will see.
#[derive(Clone, Debug)]
pub(crate) struct UnreadReceive {
    pub partition: PartitionId,
    pub queue: QueueId,
    /// The id of the command that received.
    pub receive: RequestId,
    /// Empty: all deliveries.
    pub deliveries: Vec<(Name, u32)>,
    /// A format level that the cluster has reached.
    pub level: FormatLevel,
    /// The partition forgets the receive at its deadline. It confirms a later return too, but takes nothing back.
    pub returnable_until: Instant,
}

/// The sending end of the queue of returns.
#[derive(Clone, Debug)]
pub(crate) struct UnreadReceives(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    sender: mpsc::Sender<UnreadReceive>,
    log_limit: LogLimit,
}

tokio::task_local! {
    /// The unread receives of one client's request. They are noted when futures are dropped, which return nothing.
    pub(crate) static UNREAD_IN_REQUEST: RefCell<Vec<UnreadReceive>>;
}

impl ReceiveGuard {
    /// Lets the receive count, because its consumer has the messages.
    pub fn confirm(mut self) {
        self.receive = None;
    }

    /// Lets the receive count, except for these messages. They return only if the receive was answered once.
    pub(crate) fn confirm_except(mut self, unread: &[ReceiptHandle]) {
        if let Some(receive) = &mut self.receive {
            receive.deliveries = unread
                .iter()
                .filter(|handle| handle.partition == receive.partition)
                .map(|handle| (handle.name, handle.receive_number))
                .collect();
            if receive.deliveries.is_empty() {
                self.confirm();
            }
        }
    }

    /// When the partition forgets the receive.
    pub(crate) fn returnable_until(&self) -> Option<Instant> {
        self.receive
            .as_ref()
            .map(|receive| receive.returnable_until)
    }

    /// Records that the partition may take nothing back.
    pub(crate) fn expire(&mut self) {
        if let Some(receive) = &mut self.receive {
            receive.returnable_until = Instant::now();
        }
    }
}

impl Drop for ReceiveGuard {
    fn drop(&mut self) {
        if let Some(receive) = self.receive.take() {
            // Most requests do not keep their own list.
            UNREAD_IN_REQUEST
                .try_with(|list| list.borrow_mut().push(receive.clone()))
                .ok();
            self.returns.add(receive);
        }
    }
}

impl UnreadReceives {
    /// Both ends.
    pub fn new() -> (Self, mpsc::Receiver<UnreadReceive>) {
        let (sender, receiver) = mpsc::channel(UNREAD_RECEIVES_MAX);
        let log_limit = LogLimit::default();
        (Self(Arc::new(Shared { sender, log_limit })), receiver)
    }

    /// Queues a return. Never waits.
    pub fn add(&self, unread: UnreadReceive) {
        match self.0.sender.try_reserve() {
            Ok(permit) => permit.send(unread),
            Err(error) => self.warn_of_failure(&unread, &error),
        }
    }

    /// Logs a return that was given up. All tenants share one limit, because an outage fails the returns of all of them.
    pub fn warn_of_failure(&self, unread: &UnreadReceive, error: &dyn Display) {
        if self.0.log_limit.allows(TenantId::NONE) {
            tracing::warn!(
                partition = unread.partition.0,
                queue = unread.queue.0,
                %error,
                "failed to undo a receive; any messages that it took may count as received"
            );
        }
    }

    /// Guards a receive that may take messages from now on.
    pub fn guard(&self, receive: UnreadReceive) -> ReceiveGuard {
        ReceiveGuard {
            returns: self.clone(),
            receive: Some(receive),
        }
    }
}
