//! Restores the messages of queues and the entries of journals.

use futures_util::{StreamExt, TryStreamExt, stream};
use hikyaku_cluster::{
    AuditRule, CallError, Incoming, IncomingKind, JournalError, JournalSource, Node,
    RestoreMessagesError, RestoredEntry,
};
use hikyaku_metadata::QueueRole;
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::saved_message::Kind;
use hikyaku_queue::{
    Item, MessageState, Name, PartitionId, Priority, Purpose, QueueId, SubscriptionId,
};
use tonic::Status;

use super::target::finalized_node;
use crate::operations::request::unavailable;
use crate::service::Call;

/// The queues of one request that are written at the same time.
const CONCURRENT_QUEUES: usize = 64;

/// The longest name of a queue, in bytes.
const QUEUE_NAME_MAX: usize = 128;

pub(crate) async fn restore(
    call: &mut Call<'_>,
    request: wire::RestoreMessagesRequest,
) -> Result<wire::RestoreMessagesResponse, Status> {
    let node = finalized_node(call).await?;
    let count: usize = request.batches.iter().map(|it| it.messages.len()).sum();
    call.audit.record("messages", count);
    call.audit.begin(AuditRule::Buffered).await?;
    node.read_barrier().await.map_err(unavailable)?;
    let batches = stream::iter(request.batches).map(|it| restore_batch(&node, it));
    let progress = batches.buffered(CONCURRENT_QUEUES).try_collect().await?;
    Ok(wire::RestoreMessagesResponse { progress })
}

async fn restore_batch(
    node: &Node,
    batch: wire::RestoredBatch,
) -> Result<wire::RestoredProgress, Status> {
    let count = batch.messages.len();
    let is_rising = batch.numbers.is_sorted_by(|one, next| one < next);
    if batch.bodies.len() != count || batch.numbers.len() != count || !is_rising {
        return Err(invalid());
    }
    let mut progress = wire::RestoredProgress::default();
    if !batch.journal.is_empty() {
        return restore_journal(node, batch).await.map(|()| progress);
    }
    let queue = node.catalogue().get(QueueId(batch.queue));
    let queue = queue
        .ok_or_else(|| Status::failed_precondition("a queue was deleted during its restore"))?;
    let failure = |error: RestoreMessagesError| {
        let text = format!("queue {} of tenant {}: {error}", queue.name, queue.tenant);
        match error {
            RestoreMessagesError::Unreadable(..)
            | RestoreMessagesError::Call(
                CallError::QueueGone | CallError::DiskFull | CallError::MemoryFull,
            ) => Status::failed_precondition(text),
            RestoreMessagesError::Unavailable(_) | RestoreMessagesError::Call(_) => {
                Status::unavailable(text)
            }
        }
    };
    if !queue.is_restoring() {
        let text = format!(
            "queue {} of tenant {} is not being restored; another run may have finished it",
            queue.name, queue.tenant
        );
        return Err(Status::failed_precondition(text));
    }
    if count == 0 {
        progress.mark = node
            .restore_mark(&queue)
            .await
            .map_err(|it| failure(it.into()))?;
        return Ok(progress);
    }
    let parts = batch
        .numbers
        .into_iter()
        .zip(batch.messages)
        .zip(batch.bodies);
    let messages = parts.map(|((number, message), body)| {
        let kind = kind_of(message.kind?)?;
        let fits = match queue.role() {
            QueueRole::Queue | QueueRole::Buffer => true,
            QueueRole::Topic => matches!(kind, IncomingKind::History(_)),
        };
        fits.then_some(Incoming { number, kind, body })
    });
    let messages = messages.collect::<Option<_>>().ok_or_else(invalid)?;
    let restored = node.restore_messages(&queue, messages, batch.skips_unreadable);
    progress.unreadable = restored.await.map_err(failure)?;
    Ok(progress)
}

async fn restore_journal(node: &Node, batch: wire::RestoredBatch) -> Result<(), Status> {
    let cluster = <[u8; 16]>::try_from(&batch.cluster_id[..]).map_err(|_| invalid())?;
    let entries = batch.messages.iter().zip(batch.bodies);
    let entries = entries.map(|(message, body)| RestoredEntry::of_stored(name(message.name), body));
    let entries = entries.collect::<Option<_>>().ok_or_else(invalid)?;
    let source = JournalSource {
        cluster: u128::from_be_bytes(cluster),
        journal: batch.journal,
    };
    let restored = node.restore_journal(source, entries).await;
    restored.map_err(|error| match error {
        JournalError::Unavailable => Status::unavailable(error.to_string()),
        JournalError::NotFinalized | JournalError::Undecodable => {
            Status::failed_precondition(error.to_string())
        }
    })
}

fn kind_of(kind: Kind) -> Option<IncomingKind> {
    Some(match kind {
        Kind::HistoryAtMs(at_ms) => IncomingKind::History(at_ms),
        Kind::Item(item) => {
            let purpose = match wire::SavedPurpose::try_from(item.purpose).ok()? {
                wire::SavedPurpose::Queue => Purpose::Queue,
                wire::SavedPurpose::Buffer => Purpose::Buffer,
                wire::SavedPurpose::DeadLetter => Purpose::DeadLetter,
                wire::SavedPurpose::Replay => Purpose::Replay,
            };
            let subscription = SubscriptionId(item.subscription[..].try_into().ok()?);
            let detached = Item::detached(
                item.number,
                subscription,
                item.format.try_into().ok()?,
                purpose,
            );
            IncomingKind::Item(detached, item.sequence)
        }
        Kind::Waiting(saved) if saved.dead_letter_source().len() > QUEUE_NAME_MAX => return None,
        Kind::Waiting(saved) => IncomingKind::Waiting {
            sent_at_ms: saved.sent_at_ms,
            redriven: (saved.redriven > 0)
                .then(|| (PartitionId(saved.redriven_partition), name(saved.redriven))),
            state: MessageState {
                priority: match saved.priority {
                    Some(number) => Priority::new(number.try_into().ok()?)?,
                    None => Priority::default(),
                },
                due_at_ms: saved.due_at_ms,
                is_scheduled: saved.is_scheduled,
                expires_at_ms: saved.expires_at_ms,
                receive_count: saved.receive_count,
                first_received_at_ms: saved.first_received_at_ms,
                dead_letter_source: saved.dead_letter_source,
                is_expired: saved.is_expired,
            },
        },
    })
}

fn name(packed: u64) -> Name {
    Name {
        index: packed >> 16,
        ordinal: (packed & 0xffff) as u32,
    }
}

fn invalid() -> Status {
    Status::invalid_argument("malformed batch of restored messages")
}
