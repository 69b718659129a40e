//! How SQS messages count towards the storage quota of their queue's owner.

use hikyaku_metadata::QueueRecord;
use hikyaku_sqs::message::CheckedMessage;

use crate::limits::quotas::{self, QuotaExceeded};
use crate::services::sqs::call::Call;

/// The size of a message as SQS measures it: body and attributes, in bytes.
pub(crate) fn size_bytes(message: &CheckedMessage<'_>) -> usize {
    message.body.as_str().len() + message.attributes.size_bytes()
}

/// Checks the quota for each of these messages: one result for each, in their order.
pub(crate) async fn admit(
    call: &Call<'_>,
    queue: &QueueRecord,
    messages: &[&CheckedMessage<'_>],
) -> Vec<Result<(), QuotaExceeded>> {
    let sizes = messages.iter().map(|message| size_bytes(message) as u64);
    quotas::admit_messages(call, queue.tenant, sizes).await
}
