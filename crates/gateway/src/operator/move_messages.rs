//! `MoveMessages`.
//!
//! Messages move as in a redrive: with body, attributes and message group, under a new id, and each within one log entry,
//! so that none is lost or duplicated. In-flight messages move only by force.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_admin_api::operations::{MoveMessages, MovedMessages};
use hikyaku_cluster::{CallError, OperateError};
use hikyaku_metadata::QueueRecord;
use hikyaku_sqs::error::SqsError;

use super::call::Call;
use super::error::of_operation;
use super::selection::{Match, batches, select};

const NO_ROOM: &str = "memory or disk space is short, and a moved message takes more room: consume messages, and try again";

pub(super) async fn move_selected(
    request: MoveMessages,
    call: &Call<'_>,
) -> Result<MovedMessages, SqsError> {
    let destination = match &request.destination_queue_url {
        Some(name) => Some(call.read_queue(name).await?),
        None => None,
    };
    let selected = select(&request.selection, call).await?;
    if request.force {
        check_leaders(&selected.messages)?;
    }
    let mut by_target: BTreeMap<String, Vec<Match>> = BTreeMap::new();
    for message in selected.messages {
        let target = match &destination {
            Some(queue) => queue.name.clone(),
            None => message
                .peeked
                .dead_letter_source
                .clone()
                .unwrap_or_default(),
        };
        by_target.entry(target).or_default().push(message);
    }
    let (mut moved, mut left) = (Vec::new(), Vec::new());
    for (name, messages) in by_target {
        let target = match &destination {
            Some(queue) => Ok(Arc::clone(queue)),
            None if name.is_empty() => Err(SqsError::no_dead_letter_queue()),
            None => call.read_queue(&name).await,
        };
        let target = match target.and_then(|target| checked(&selected.queue, target)) {
            Ok(target) => target.descriptor.id,
            Err(error) if destination.is_some() => return Err(error),
            Err(_) => {
                left.extend(messages.iter().map(|it| it.skipped(no_source(&name))));
                continue;
            }
        };
        for (partition, batch) in batches(&messages) {
            let chosen = batch.iter().map(|it| it.chosen()).collect();
            let (node, queue) = (call.node, &selected.queue);
            let results = match request.force {
                true => {
                    node.force_move_messages(queue, partition, chosen, target)
                        .await
                }
                false => node.move_messages(queue, partition, chosen, target).await,
            };
            let results = match results {
                // An error would hide the messages that have moved.
                Err(OperateError::Call(CallError::MemoryFull | CallError::DiskFull))
                    if !moved.is_empty() =>
                {
                    left.extend(
                        batch
                            .iter()
                            .map(|message| message.skipped(NO_ROOM.to_owned())),
                    );
                    continue;
                }
                results => results.map_err(of_operation)?,
            };
            for (message, is_moved) in batch.iter().zip(results) {
                match is_moved {
                    true => moved.push(message.id()),
                    false => left.push(message.skipped(not_moved(message, request.force))),
                }
            }
        }
    }
    Ok(MovedMessages {
        moved,
        left,
        progress: selected.progress,
    })
}

/// Fails if a message is in flight at a leader that cannot move it by force. Such a leader reports no receive numbers.
fn check_leaders(messages: &[Match]) -> Result<(), SqsError> {
    let is_older = |it: &&Match| it.message.is_in_flight() && it.message.receive_number.is_none();
    match messages.iter().find(is_older) {
        Some(it) => Err(of_operation(OperateError::OlderLeader(it.peeked.partition))),
        None => Ok(()),
    }
}

/// Why a message cannot return to the source queue `name`, which is empty if it has none.
fn no_source(name: &str) -> String {
    match name {
        "" => "it is not a dead letter: specify a destination queue".to_owned(),
        _ => format!("its source queue {name} no longer exists, or is of another type"),
    }
}

/// Why the partition did not move a message.
fn not_moved(Match { message, peeked }: &Match, force: bool) -> String {
    if peeked.is_removed() {
        return "it was purged or has expired; release it to free its slot".to_owned();
    }
    if message.is_in_flight() && !force {
        let seconds = message.visible_in_seconds;
        return format!(
            "it is in flight for another {seconds}s; move it by force, or wait until it is visible"
        );
    }
    "a consumer received or deleted it, or its partition has too many moves in progress: try again"
        .to_owned()
}

/// The target, if messages of the queue can move there.
fn checked(queue: &QueueRecord, target: Arc<QueueRecord>) -> Result<Arc<QueueRecord>, SqsError> {
    if queue.descriptor.id == target.descriptor.id {
        return Err(SqsError::move_to_source());
    }
    match queue.is_fifo() == target.is_fifo() {
        true => Ok(target),
        false => Err(SqsError::move_to_other_type()),
    }
}
