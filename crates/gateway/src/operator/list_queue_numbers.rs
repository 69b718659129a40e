//! `ListQueueNumbers`.

use hikyaku_admin_api::operations::{ListQueueNumbers, QueuePage};
use hikyaku_admin_api::{Handover, QueueStats};
use hikyaku_metadata::{KeptWidth, QueueRecord};
use hikyaku_queue::{Descriptor, GroupFilter};
use hikyaku_sqs::error::SqsError;

use super::call::Call;
use crate::services::sqs::errors;

/// The maximum number of queues in one response.
const QUEUES_MAX: usize = 10_000;

pub(super) async fn list(
    request: ListQueueNumbers,
    call: &Call<'_>,
) -> Result<QueuePage, SqsError> {
    let page_size = request
        .max_results
        .map_or(QUEUES_MAX, |max| max.get().min(QUEUES_MAX));
    let (node, tenant) = (call.node, call.tenant.id);
    let listing = node.list_queues(
        tenant,
        &request.queue_name_prefix,
        request.next_token.as_deref(),
        page_size + 1,
    );
    let mut records = listing.await.map_err(errors::of_control)?;
    let truncated = records.len() > page_size;
    records.truncate(page_size);
    let numbers = node.queue_numbers(tenant).await;
    let encrypted = node.catalogue().encrypts(tenant);
    let has_always_encrypted = node
        .catalogue()
        .activation()
        .is_some_and(|it| it.is_from_start());
    let queues = records.iter().map(|record| {
        let found = numbers.queues.get(&record.descriptor.id);
        let found = found.copied().unwrap_or_default();
        let target = record.settings.redrive_target.as_ref();
        let has_limit = record.options().length.is_any();
        QueueStats {
            name: record.name.clone(),
            fifo: record.is_fifo(),
            visible: found.counts.visible,
            held: Some(found.counts.held),
            in_flight: found.counts.in_flight,
            delayed: found.counts.delayed,
            oldest_seconds: Some(found.oldest_ms as f64 / 1_000.0),
            bytes: Some(found.stored_bytes),
            limit_used_percent: has_limit.then_some(found.counts.limit_used_percent),
            sent_per_second: Some(rounded(found.rates.sent)),
            deleted_per_second: Some(rounded(found.rates.deleted)),
            growing: Some(found.is_growing()),
            dead_letter_queue: target.map(|target| target.queue.clone()),
            paused: Some(record.descriptor.paused.queue),
            paused_message_groups: Some(record.descriptor.paused.message_groups.clone()),
            restoring_from: record.restoring_from(),
            partitions: Some(record.descriptor.visited().count()),
            handovers: record
                .descriptor
                .is_handing_over()
                .then(|| handovers(&record.descriptor)),
            keeps_width: keeps_width(record),
            encrypted: Some(encrypted),
            may_have_plaintext: Some(!has_always_encrypted),
        }
    });
    Ok(QueuePage {
        queues: queues.collect(),
        truncated,
        next_token: records
            .last()
            .filter(|_| truncated)
            .map(|it| it.name.clone()),
        complete: records
            .iter()
            .all(|record| numbers.covers(&record.descriptor)),
    })
}

fn handovers(descriptor: &Descriptor) -> Vec<Handover> {
    let formers = descriptor.former_spreads();
    let later = formers.iter().skip(1).map(|former| &former.partitions);
    let changes = formers.iter().zip(later.chain([&descriptor.spread]));
    let handovers = changes.map(|(former, later)| {
        let remainder = &former.remainder;
        let message_groups = (remainder.groups != GroupFilter::All).then_some(remainder.group_count);
        let waits_for = match message_groups {
            None => "the former partitions to report, or to have under 100,000 message groups with earlier messages".to_owned(),
            Some(1) => "the earlier messages of 1 message group".to_owned(),
            Some(groups @ 2..) => format!("the earlier messages of {groups} message groups"),
            Some(0) if remainder.has_ids => "the end of the deduplication window; no message waits".to_owned(),
            Some(0) => "the change before it".to_owned(),
        };
        Handover {
            from_partitions: former.partitions.len(),
            to_partitions: later.len(),
            message_groups,
            waits_for,
        }
    });
    handovers.collect()
}

fn keeps_width(record: &QueueRecord) -> Option<String> {
    let reason = record.kept_width().filter(|_| record.is_fifo())?;
    let is_as_asked = reason == KeptWidth::QueueScope && record.settings.spread_width <= 1;
    (!is_as_asked).then(|| reason.to_string())
}

/// Rounds to one decimal place: a rate is an average of a few seconds.
fn rounded(rate: f64) -> f64 {
    (rate * 10.0).round() / 10.0
}
