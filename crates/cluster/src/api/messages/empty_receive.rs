//! Receives that end without messages although a partition has not responded: the server stops, or the partition is slow.
//!
//! That partition may have handed messages out. An empty response is true only once they are back in their queue, and this
//! node may be gone before that.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_metadata::QueueRecord;
use tokio::time::timeout;

use super::receive::response_bytes_max;
use super::{GuardedMessages, ReceiveError, ReceiveRequest};
use crate::node::Node;
use crate::receive_guard::UNREAD_IN_REQUEST;
use crate::router::CallError;
use crate::router::return_unread::return_one;

/// How long the partitions may take to confirm that they have the messages back.
const CONFIRMATION_LIMIT: Duration = Duration::from_secs(1);

impl Node {
    /// Like [`Self::receive`], and ends early with `interruption`. It returns no messages only if it has certainly kept none,
    /// and is unavailable otherwise. The caller confirms the guards once it has written its response.
    pub async fn receive_until(
        &self,
        queue: &QueueRecord,
        request: ReceiveRequest,
        interruption: impl Future<Output = ()>,
    ) -> Result<GuardedMessages, ReceiveError> {
        let bytes_max = response_bytes_max(&request);
        let memory = self.body_memory_of(queue.tenant).at_most(bytes_max);
        let receive = async {
            tokio::select! {
                // Messages that have arrived are delivered even while the server stops.
                biased;
                received = self.receive_guarded(queue, request, &memory) => {
                    if !received.as_ref().is_ok_and(|received| received.messages.is_empty()) {
                        return received;
                    }
                }
                () = interruption => {}
            }
            let unread = UNREAD_IN_REQUEST.with(RefCell::take).into_iter();
            if unread.len() == 0 {
                return Ok(GuardedMessages::default());
            }
            let returns = join_all(unread.map(|unread| return_one(self.router(), unread)));
            match timeout(CONFIRMATION_LIMIT, returns).await {
                Ok(confirmed) if !confirmed.contains(&false) => Ok(GuardedMessages::default()),
                Ok(_) | Err(_) => Err(CallError::Unavailable { no_effect: false }.into()),
            }
        };
        UNREAD_IN_REQUEST.scope(RefCell::default(), receive).await
    }
}
