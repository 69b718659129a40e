//! A batch counts as one request for every ten messages, so that a large one gains its tenant nothing under a limit.
//!
//! The pipeline has admitted it as one request. The rest is debt: a batch that exceeds the burst could never start
//! otherwise, and the size of a receive is known only afterwards.

use hikyaku_cluster::RequestClass;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::batch_weight;

use crate::services::sqs::call::Call;
use crate::trace;

/// Counts the entries of a batch, or the messages of a receive, in its span, usage, fair share and rate limits.
pub(super) fn count_batch(
    call: &Call<'_>,
    queue: &QueueRecord,
    class: RequestClass,
    messages: usize,
) {
    trace::count_messages(messages);
    let extra_requests = batch_weight(messages) - 1;
    if extra_requests == 0 {
        return;
    }
    call.tally.add_requests(extra_requests);
    if let Some(limiter) = call.limiter {
        limiter.charge_requests(call.tenant.id, extra_requests as u64);
        call.node
            .charge_requests(queue.tenant, class, extra_requests as u64);
    }
}
