//! Tells a receive to raise its provisional byte limit, before it costs a log entry or gets a needlessly small batch.

use bytes::Bytes;
use hikyaku_queue::{MESSAGE_OVERHEAD_BYTES, Operation, SQS_BATCH_SIZE};

use super::LeaderTask;
use crate::partition::call::Call;

impl LeaderTask {
    /// The limit that a receive is likely to need, if its provisional limit is lower.
    pub(super) fn higher_limit(&self, call: &Call, now_ms: u64) -> Option<u64> {
        let limit_bytes = provisional_bytes(call)?;
        let Operation::Receive {
            max, attempt_id, ..
        } = &call.command.operation
        else {
            return None;
        };
        let queue = call.command.queue;
        let needed_for = |messages: u64| {
            let bytes = self.group.with_machine(|machine| {
                machine
                    .0
                    .expected_bytes(queue, messages, attempt_id.as_deref(), now_ms)
            });
            (bytes > limit_bytes).then_some(bytes)
        };
        // Most receives end here, without the cost of counting the receivable messages.
        needed_for(u64::from(*max))?;
        if self.has_answer(call) {
            return None;
        }
        needed_for(
            self.candidates(queue, now_ms)
                .unwrap_or(0)
                .min(u64::from(*max)),
        )
    }

    /// The limit to report for a receive whose first message did not fit. A provisional limit should fit a whole batch.
    pub(super) fn limit_for_batch(&self, call: &Call, first_bytes: u64, now_ms: u64) -> u64 {
        if provisional_bytes(call).is_none() {
            return first_bytes;
        }
        let receivable = self.candidates(call.command.queue, now_ms).unwrap_or(0);
        let messages = receivable.min(call.command.operation.batch_size() as u64);
        first_bytes * messages.clamp(1, SQS_BATCH_SIZE.into())
    }
}

/// What a message of a send counts towards a byte limit, on average.
pub(super) fn mean_bytes(send: &Call) -> usize {
    let bytes: usize = send.bodies.iter().map(Bytes::len).sum();
    bytes / send.bodies.len().max(1) + MESSAGE_OVERHEAD_BYTES
}

/// Whether a parked poll has room for its part of the messages that are coming.
pub(super) fn has_room(poll: &Call, coming: usize, mean_bytes: usize) -> bool {
    let bytes = coming.min(poll.command.operation.batch_size()) * mean_bytes;
    provisional_bytes(poll).is_none_or(|limit_bytes| bytes as u64 <= limit_bytes)
}

fn provisional_bytes(call: &Call) -> Option<u64> {
    let limit = call.command.operation.byte_limit()?;
    limit
        .least_bytes
        .is_none()
        .then_some(u64::from(limit.bytes))
}
