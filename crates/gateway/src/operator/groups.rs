//! The lists of the message groups of a queue that are blocked, and of the largest.

use std::num::NonZeroUsize;

use hikyaku_admin_api::operations::{
    BlockedGroup, BlockedGroups, GroupBacklog, LargestGroups, ListBlockedGroups, ListLargestGroups,
    OldestMessage,
};
use hikyaku_cluster::PeekedMessage;
use hikyaku_queue::PeekFilter;
use hikyaku_sqs::error::{ErrorCode, SqsError};

use super::call::Call;
use super::error::of_operation;
use super::selection::{Scan, attribute_of, decode};

/// The default and maximum page size.
const GROUPS_MAX: usize = 1_000;

pub(super) async fn list_blocked(
    request: ListBlockedGroups,
    call: &Call<'_>,
) -> Result<BlockedGroups, SqsError> {
    let queue = call.read_queue(&request.queue_url).await?;
    if !queue.is_fifo() {
        let name = &queue.name;
        let text =
            format!("{name} is a standard queue. Only FIFO queues have blocked message groups.");
        return Err(SqsError::new(ErrorCode::UnsupportedOperation, text));
    }
    let max = request
        .max_results
        .map_or(GROUPS_MAX, NonZeroUsize::get)
        .min(GROUPS_MAX);
    let scan = Scan {
        filter: PeekFilter::BlockedGroups,
        group: None,
        position: request.position.as_deref(),
        max,
        scan_max: max,
    };
    let (groups, progress) = scan.run(&queue, call, |it| group(it, call)).await?;
    Ok(BlockedGroups {
        groups,
        position: progress.position,
    })
}

fn group(oldest: PeekedMessage, call: &Call<'_>) -> Option<BlockedGroup> {
    // The age of an unreadable message is unknown.
    let readable = decode(&oldest, call).filter(|_| oldest.unreadable.is_none());
    let oldest_message = readable.map(|message| OldestMessage {
        in_flight: message.is_in_flight(),
        message_id: message.message_id,
        sent_timestamp: oldest.sent_at_ms,
        receive_count: oldest.receive_count,
        visible_in_seconds: message.visible_in_seconds,
        receive_number: message.receive_number,
        consumer: message.consumer,
    });
    let group = oldest.group?;
    Some(BlockedGroup {
        message_group_id: group.id,
        paused: group.paused,
        in_flight: group.in_flight,
        waiting: group.waiting,
        oldest_message,
    })
}

pub(super) async fn list_largest(
    request: ListLargestGroups,
    call: &Call<'_>,
) -> Result<LargestGroups, SqsError> {
    let queue = call.read_queue(&request.queue_url).await?;
    let largest = call
        .node
        .largest_groups(&queue)
        .await
        .map_err(of_operation)?;
    let paused = &queue.descriptor.paused;
    let groups = largest.groups.into_iter().map(|group| GroupBacklog {
        paused: paused.queue || paused.message_groups.contains(&group.id),
        message_group_id: group.id,
        waiting: group.waiting,
        in_flight: group.in_flight,
        held_by: group.held_by.map(attribute_of),
    });
    Ok(LargestGroups {
        groups: groups.collect(),
        queue_held_by: largest.queue_held_by.map(attribute_of),
    })
}
