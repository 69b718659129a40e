//! One receive at one partition.
//!
//! It begins with a provisional byte limit. If the leader has more than that, the receive reserves memory, and tries again
//! without waiting for messages.

use std::time::Duration;

use hikyaku_queue::{
    Feature, MESSAGE_OVERHEAD_BYTES, Operation, PartitionId, Reply, SQS_BATCH_SIZE,
};
use tokio::time::Instant;

use super::pending_receive::PartitionAnswer;
use super::receive::Receive;
use super::unexpected;
use crate::digest_prefix;
use crate::encryption::cipher::is_ciphertext;
use crate::limits::body_memory::SMALL_BYTES;
use crate::limits::response_room::{FORECAST_LIFE, ResponseRoom, with_margin};
use crate::partition::Delivered;
use crate::router::{CallError, Request};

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
        let began = Instant::now();
        let mut left = wait;
        loop {
            let room = if (max > 0 || attempt.is_some()) && self.has_byte_limits() {
                let forecast = self.node.router().forecasts.bytes(self.queue.id);
                ResponseRoom::provisional(
                    self.memory,
                    forecast.min(self.memory.response_bytes_max()),
                )
            } else {
                ResponseRoom::default()
            };
            let parked = if room.reserved.is_some() {
                left.min(FORECAST_LIFE)
            } else {
                left
            };
            let response = match self
                .receive_once(partition, max, parked, attempt, room)
                .await
            {
                Err(CallError::NoRoom { bytes }) => {
                    let until = (began + wait).max(Instant::now() + MEMORY_TIMEOUT);
                    // Boxed, because it would enlarge the future of every idle poll.
                    Box::pin(self.receive_reserved(partition, max, attempt, bytes, until)).await
                }
                Ok(PartitionAnswer::Empty) if parked < left => Ok(PartitionAnswer::Empty),
                response => return response,
            };
            left = wait.saturating_sub(began.elapsed());
            match response {
                _ if left.is_zero() => return response,
                Ok(PartitionAnswer::Empty | PartitionAnswer::OverInFlightLimit) => {}
                response => return response,
            }
        }
    }

    /// Reserves memory for a response of about `expected_bytes`, or for a part of it, and receives without waiting for
    /// messages. It waits for memory until `until`.
    async fn receive_reserved(
        &self,
        partition: PartitionId,
        max: u16,
        attempt: Option<&str>,
        expected_bytes: usize,
        until: Instant,
    ) -> Result<PartitionAnswer, CallError> {
        let has_byte_limits = self.has_byte_limits();
        let bytes_max = self.memory.response_bytes_max();
        let wanted_bytes = with_margin(expected_bytes).max(SMALL_BYTES).min(bytes_max);
        // Without byte limits, the leader has reported the size of one message, and is returning that message.
        let mut must_pause = !has_byte_limits;
        let mut least_bytes = expected_bytes;
        if has_byte_limits {
            least_bytes = expected_bytes
                .div_ceil(max.clamp(1, SQS_BATCH_SIZE).into())
                .min(bytes_max);
        }
        let mut is_estimate = has_byte_limits && max > 1;
        while least_bytes <= bytes_max && Instant::now() < until {
            if must_pause {
                tokio::time::sleep(MEMORY_PAUSE).await;
            }
            let deadline = if std::mem::take(&mut is_estimate) {
                until.min(Instant::now() + MEMORY_PAUSE)
            } else {
                until
            };
            let Some(reserved) = self
                .memory
                .wait_for(least_bytes, wanted_bytes, deadline)
                .await
            else {
                if deadline == until {
                    break;
                }
                // Other polls wait behind this one, so it accepts any batch. If not even the first message fits, the
                // leader reports its size.
                least_bytes = 1;
                continue;
            };
            let mut room = ResponseRoom::reserved(reserved, least_bytes);
            room.limit = room.limit.filter(|_| has_byte_limits);
            match self
                .receive_once(partition, max, Duration::ZERO, attempt, room)
                .await
            {
                Err(CallError::NoRoom { bytes }) => {
                    // If the reservation here was large enough, the leader's node is short of memory.
                    must_pause = !has_byte_limits || bytes <= least_bytes;
                    least_bytes = bytes;
                }
                // The leader may still be returning the messages of the previous attempt.
                Err(CallError::Overloaded) => must_pause = true,
                response => return response,
            }
        }
        Err(CallError::NoRoom { bytes: least_bytes })
    }

    fn has_byte_limits(&self) -> bool {
        self.node
            .catalogue()
            .formats()
            .supports(Feature::ByteLimits)
    }

    async fn receive_once(
        &self,
        partition: PartitionId,
        max: u16,
        wait: Duration,
        attempt: Option<&str>,
        room: ResponseRoom,
    ) -> Result<PartitionAnswer, CallError> {
        let request = Request {
            partition,
            queue: self.queue.id,
            descriptor_version: self.queue.version,
            operation: Operation::Receive {
                max,
                visibility_timeout_ms: self.request.visibility_timeout_ms,
                attempt_id: attempt.map(str::to_owned),
                limit: room.limit,
            },
            bodies: Vec::new(),
            wait,
            room,
            consumer: self.request.consumer.clone(),
            forced: false,
        };
        let routed = self
            .node
            .router()
            .call_within(&request, self.memory)
            .await?;
        // Frees what is left of the reservation.
        drop(request);
        match routed.reply {
            Reply::Received(_) if routed.delivered.is_empty() => Ok(PartitionAnswer::Empty),
            Reply::Received(_) => {
                let mut delivered = routed.delivered;
                let sizes = delivered
                    .iter()
                    .map(|message| message.body.len() + MESSAGE_OVERHEAD_BYTES);
                self.node
                    .router()
                    .forecasts
                    .record(self.queue.id, sizes.sum());
                for message in &mut delivered {
                    message.digest = digest_prefix::take(&mut message.body);
                }
                if delivered.iter().any(|it| is_ciphertext(&it.body)) {
                    self.decrypt(&mut delivered).await?;
                }
                Ok(PartitionAnswer::Messages(delivered))
            }
            Reply::OverInFlightLimit => Ok(PartitionAnswer::OverInFlightLimit),
            Reply::AttemptSpent => Ok(PartitionAnswer::AttemptSpent),
            reply => Err(unexpected(&reply)),
        }
    }

    /// If this fails or is cancelled, the messages return to their queue, uncounted.
    async fn decrypt(&self, messages: &mut [Delivered]) -> Result<(), CallError> {
        for message in messages {
            let is_encrypted = is_ciphertext(&message.body);
            let keys = &self.node.view().keys;
            keys.open_unless_lost(&mut message.body).await?;
            // A plain digest may begin like a ciphertext.
            if let Some(digest) = message.digest.as_mut().filter(|_| is_encrypted) {
                keys.open_unless_lost(digest).await?;
            }
        }
        Ok(())
    }
}
