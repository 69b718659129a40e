//! Receives messages for a consumer in this process that may not use all of them.

use std::collections::VecDeque;
use std::sync::Arc;

use hikyaku_metadata::QueueRecord;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{ReceiveError, ReceiveRequest, Received};
use crate::node::Node;
use crate::receive_guard::ReceiveGuard;

/// The messages of one receive. When this is dropped, the remaining messages return to their queue, uncounted.
pub struct Prefetched {
    node: Arc<Node>,
    remaining: VecDeque<Received>,
    guards: Vec<ReceiveGuard>,
    is_used: bool,
    /// Delays [`Node::stop`]. It must be dropped after the guards.
    _registration: watch::Receiver<()>,
}

impl Node {
    /// Receives up to `estimated_bytes` from each partition. The limit needs [`hikyaku_queue::Feature::ByteLimits`].
    pub async fn prefetch(
        self: &Arc<Self>,
        queue: &QueueRecord,
        request: ReceiveRequest,
        estimated_bytes: usize,
    ) -> Result<Prefetched, ReceiveError> {
        let registration = self.prefetches.subscribe();
        // A receive can be undone only once, and a leader would use that to enforce a hard limit.
        let memory = self
            .body_memory_of(queue.tenant)
            .with_soft_limit(estimated_bytes);
        let guarded = self.receive_guarded(queue, request, &memory).await?;
        Ok(Prefetched {
            node: Arc::clone(self),
            remaining: guarded.messages.into(),
            guards: guarded.guards,
            is_used: false,
            _registration: registration,
        })
    }
}

impl Prefetched {
    /// The memory of each remaining message, in bytes.
    pub fn sizes(&self) -> Vec<usize> {
        self.remaining
            .iter()
            .map(|message| message.permit.bytes())
            .collect()
    }

    /// Takes the next message, whose receive then counts.
    pub fn pop(&mut self) -> Option<Received> {
        self.is_used = true;
        self.remaining.pop_front()
    }

    /// The time by which a return has to be committed; `None` if nothing was received.
    pub fn returnable_until(&self) -> Option<Instant> {
        self.guards
            .iter()
            .filter_map(ReceiveGuard::returnable_until)
            .min()
    }
}

impl Drop for Prefetched {
    fn drop(&mut self) {
        if !self.is_used {
            // The guards undo the whole receive, which also works after a retry.
            return;
        }
        let sealer = self.node.catalogue().sealer();
        let unread: Vec<_> = self
            .remaining
            .iter()
            .filter_map(|message| sealer.as_ref()?.open(&message.receipt_handle).ok())
            .collect();
        for guard in self.guards.drain(..) {
            guard.confirm_except(&unread);
        }
    }
}
