//! Receives with a `ReceiveRequestAttemptId` over several partitions.
//!
//! The messages of an attempt come from one partition, which remembers them. A retry first asks every
//! partition whether it has the attempt, and receives anew only if none has. The order of the partitions
//! depends on the attempt alone, so that a retry that runs beside the first try meets it at the same
//! partition. If a partition does not answer, the receive fails: the attempt may be there.

use futures_util::future::join_all;
use hikyaku_metadata::message_group_slot;
use hikyaku_queue::PartitionId;
use tokio::time::Instant;

use super::ReceiveError;
use super::pending_receive::{PartitionAnswer, PendingReceive};
use super::receive::Receive;
use crate::partition::Delivered;

impl Receive<'_> {
    pub(super) async fn receive_attempt(
        &self,
        mut partitions: Vec<PartitionId>,
        attempt: &str,
    ) -> Result<Vec<Delivered>, ReceiveError> {
        let mut pending = PendingReceive::default();
        partitions.sort_unstable();
        let first = usize::from(message_group_slot(attempt)) % partitions.len();
        partitions.rotate_left(first);

        let retries = partitions
            .iter()
            .map(|partition| self.receive_now(*partition, 0, Some(attempt)));
        let mut unknown = None;
        for answer in join_all(retries).await {
            unknown = unknown.or(answer.as_ref().err().copied());
            let has_messages = matches!(answer, Ok(PartitionAnswer::Messages(_)));
            // Two partitions hold an attempt only after an earlier mistake. The messages of the second one
            // stay hidden until their visibility timeout.
            if pending.is_empty() || !has_messages {
                pending.add(answer);
            }
        }
        if pending.is_empty() {
            if let Some(error) = unknown {
                return Err(error.into());
            }
            for partition in self.with_messages(&partitions, false).await {
                let answer =
                    Box::pin(self.receive_now(partition, self.request.max, Some(attempt))).await;
                pending.add(answer);
                if !pending.is_empty() || pending.cannot_continue() {
                    break;
                }
            }
        }
        if pending.is_empty() && !pending.cannot_continue() && self.until > Instant::now() {
            self.wait_at_several(&mut pending, Some(attempt)).await;
        }
        pending.finish()
    }
}
