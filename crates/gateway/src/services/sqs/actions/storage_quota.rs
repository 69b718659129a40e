//! How SQS messages count towards the storage quota of their queue's owner.

use hikyaku_metadata::{Limit, QueueRecord};
use hikyaku_sqs::message::CheckedMessage;
use hikyaku_sqs::message::trace::counted_trace_bytes;

use crate::limits::quotas::{self, QuotaExceeded};
use crate::services::sqs::call::Call;

/// The size of a message as SQS measures it: body and attributes, in bytes.
pub(crate) fn size_bytes(message: &CheckedMessage<'_>) -> usize {
    message.body.as_str().len() + message.attributes.size_bytes()
}

/// The bytes that a message counts while it is stored. Group and deduplication ids can be far longer than the body, so
/// they count if the owner has a limit of its own, not with `limits.tenant_stored_bytes` alone. A long trace header always counts.
pub(crate) fn stored_bytes(
    call: &Call<'_>,
    queue: &QueueRecord,
    message: &CheckedMessage<'_>,
) -> usize {
    let group = message.message_group.as_ref().map(|it| it.as_str());
    let deduplication = message.deduplication_id.as_ref().map(|it| it.as_str());
    let id_bytes: usize = group.into_iter().chain(deduplication).map(str::len).sum();
    let limits = || call.node.catalogue().limits_of(queue.tenant);
    let counts_ids = id_bytes > 0 && limits().get(Limit::StoredBytes).is_some();
    let trace_header = message.trace_header.as_ref();
    let trace_bytes = trace_header.map_or(0, |header| counted_trace_bytes(header.as_str()));
    size_bytes(message) + trace_bytes + if counts_ids { id_bytes } else { 0 }
}

/// Checks the quota for each of these messages: one result for each, in their order.
pub(crate) async fn admit(
    call: &Call<'_>,
    queue: &QueueRecord,
    messages: &[&CheckedMessage<'_>],
) -> Vec<Result<(), QuotaExceeded>> {
    let sizes = messages
        .iter()
        .map(|it| stored_bytes(call, queue, it) as u64);
    quotas::admit_messages(call, queue.tenant, sizes).await
}

/// Takes back an admitted message that its queue has rejected. Otherwise the sends to one full queue would use up the
/// quota of its owner's other queues.
pub(crate) fn release(call: &Call<'_>, queue: &QueueRecord, message: &CheckedMessage<'_>) {
    let bytes = stored_bytes(call, queue, message) as u64;
    call.node.stored_bytes().release(queue.tenant, bytes);
}
