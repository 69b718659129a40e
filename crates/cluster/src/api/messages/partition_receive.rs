//! One receive at one partition.

use std::time::Duration;

use hikyaku_queue::{Operation, PartitionId, Reply};
use tokio::time::Instant;

use super::pending_receive::{Batch, PartitionAnswer};
use super::receive::Receive;
use super::unexpected;
use crate::digest_prefix;
use crate::encryption::cipher::is_ciphertext;
use crate::limits::body_memory::BodyPermit;
use crate::partition::Delivered;
use crate::router::{CallError, Request, UnreadReceive};

/// How long a receive that does not wait for messages waits for memory. Then its client is told to try again.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause between two attempts to get memory for a message.
const MEMORY_PAUSE: Duration = Duration::from_millis(200);

impl Receive<'_> {
    /// Receives from a partition. When there was no memory for its messages, tries again as soon as there is
    /// some: as long as the receive may wait, and a little longer.
    pub(super) async fn receive_with_memory(
        &self,
        partition: PartitionId,
        max: u16,
        wait: Duration,
        attempt: Option<&str>,
    ) -> Result<PartitionAnswer, CallError> {
        let router = self.node.router();
        let until = Instant::now() + wait.max(MEMORY_TIMEOUT);
        let mut room: Option<BodyPermit> = None;
        loop {
            let kept = room.as_ref().map_or(0, BodyPermit::bytes);
            let left = wait.min(until.saturating_duration_since(Instant::now()));
            let answer = self.receive_once(partition, max, left, attempt, kept).await;
            let Err(CallError::NoRoom { bytes }) = answer else {
                return answer;
            };
            if bytes > self.memory.response_bytes_max() {
                return answer;
            }
            drop(room);
            // The memory may be short on the leader's node. Each attempt costs a log entry there, and another
            // one to return the messages.
            tokio::time::sleep(MEMORY_PAUSE).await;
            let found = self.memory.wait_for(bytes, until).await;
            let Some(found) = found.filter(|_| Instant::now() < until) else {
                return answer;
            };
            // A leader here counts the memory itself.
            room = Some(found).filter(|_| !router.leads(partition));
        }
    }

    async fn receive_once(
        &self,
        partition: PartitionId,
        max: u16,
        wait: Duration,
        attempt: Option<&str>,
        room_bytes: usize,
    ) -> Result<PartitionAnswer, CallError> {
        let request = Request {
            partition,
            queue: self.queue.id,
            descriptor_version: self.queue.version,
            operation: Operation::Receive {
                max,
                visibility_timeout_ms: self.request.visibility_timeout_ms,
                attempt_id: attempt.map(str::to_owned),
            },
            bodies: Vec::new(),
            wait,
            room_bytes,
            consumer: self.request.consumer.clone(),
            forced: false,
        };
        let routed = self
            .node
            .router()
            .call_within(&request, self.memory)
            .await?;
        match routed.reply {
            Reply::Received(_) if routed.delivered.is_empty() => Ok(PartitionAnswer::Empty),
            Reply::Received(_) => {
                let (receive, mut delivered) = (routed.receive, routed.delivered);
                for message in &mut delivered {
                    message.digest = digest_prefix::take(&mut message.body);
                }
                if delivered.iter().any(|it| is_ciphertext(&it.body)) {
                    self.decrypt(receive, &mut delivered).await?;
                }
                Ok(PartitionAnswer::Messages(Batch { receive, delivered }))
            }
            Reply::OverInFlightLimit => Ok(PartitionAnswer::OverInFlightLimit),
            Reply::AttemptSpent => Ok(PartitionAnswer::AttemptSpent),
            reply => Err(unexpected(&reply)),
        }
    }

    /// If this fails or is cancelled, the messages return to their queue, uncounted.
    async fn decrypt(
        &self,
        receive: UnreadReceive,
        messages: &mut [Delivered],
    ) -> Result<(), CallError> {
        let guard = self.node.router().guard_unread(receive);
        for message in messages {
            let is_encrypted = is_ciphertext(&message.body);
            let keys = &self.node.view().keys;
            keys.open_unless_lost(&mut message.body).await?;
            // A plain digest may begin like a ciphertext.
            if let Some(digest) = message.digest.as_mut().filter(|_| is_encrypted) {
                keys.open_unless_lost(digest).await?;
            }
        }
        guard.answered();
        Ok(())
    }
}
