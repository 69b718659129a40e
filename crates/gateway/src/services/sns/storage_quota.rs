//! Checks a publish against the storage limit of the topic's owner.

use hikyaku_delivery::{FanOut, cpu_bound};
use hikyaku_metadata::QueueRecord;
use hikyaku_sns::error::SnsError;
use hikyaku_sns::message::Message;
use hikyaku_sns::publication::{Occasion, Publication};
use hikyaku_sqs::message::stored::MessageId;

use super::call::Call;
use crate::limits::quotas;

/// Admits all copies of these messages at their delivered size, or none. Returns the bytes that each message counts per
/// subscriber until it is delivered.
pub(super) async fn admit(
    topic: &QueueRecord,
    topic_arn: &str,
    fan_out: &FanOut,
    messages: &[&Message<'_>],
    call: &Call<'_>,
) -> Result<Vec<usize>, SnsError> {
    let mut sizes: Vec<usize> = messages.iter().map(|message| message.size_bytes).collect();
    if quotas::storage_quota(call, topic.tenant).is_none() {
        return Ok(sizes);
    }
    let occasion = Occasion {
        topic_arn,
        base_url: call.base_url,
        timestamp_ms: call.node.clock().wall_ms(),
        trace_header: call.trace_header,
    };
    let has_archive = topic.options().history_seconds.is_some();
    let mut total = 0;
    for (position, (message, size)) in messages.iter().zip(&mut sizes).enumerate() {
        let unsigned = Publication::new(MessageId([0; 16]), message, occasion);
        let (copies, delivered) = cpu_bound::run(*size, || {
            fan_out.copies_of(position, &unsigned, topic.is_fifo())
        });
        // A waiting message has the texts of all protocols, so it can be the larger one.
        let bytes = delivered.max(copies * *size as u64);
        total += bytes;
        // A partition has one size for each message, and an archive must not be charged for envelopes.
        if has_archive {
            total += *size as u64;
        } else if let Some(mean) = bytes.checked_div(copies) {
            *size = mean as usize;
        }
    }
    for room in quotas::admit_messages(call, topic.tenant, std::iter::once(total)).await {
        room?;
    }
    Ok(sizes)
}
