//! Restores the messages of queues and the entries of journals.

use futures_util::{StreamExt, TryStreamExt, stream};
use hikyaku_cluster::{CallError, Node, SuppliedKeys};
use hikyaku_delivery::restore::{
    Incoming, IncomingKind, RestoreMessagesError, check_messages, restore_messages,
};
use hikyaku_metadata::{QueueRecord, QueueRole, RecordChange, Update};
use hikyaku_proto::admin as wire;
use hikyaku_proto::admin::saved_message::Kind;
use hikyaku_queue::{
    Item, MessageState, Name, PartitionId, Priority, Purpose, PutTimer, QueueId, SubscriptionId,
    Tick, TimerCondition,
};
use hikyaku_records::Records;
use hikyaku_records::{AuditRule, JournalError, JournalSource, RestoredEntry};
use tonic::Status;

use super::records::decode;
use super::target::{finalized_node, require_encryption};
use crate::operations::request::unavailable;
use crate::service::Call;

/// The queues of one request that are written at the same time.
const CONCURRENT_QUEUES: usize = 64;

/// The longest name of a queue or schedule, in bytes.
const QUEUE_NAME_MAX: usize = 128;

pub(crate) async fn restore(
    call: &mut Call<'_>,
    request: wire::RestoreMessagesRequest,
) -> Result<wire::RestoreMessagesResponse, Status> {
    let node = finalized_node(call).await?;
    let count: usize = request.batches.iter().map(|it| it.messages.len()).sum();
    call.audit.record("messages", count);
    if !request.checks.is_empty() {
        call.audit.record("dry_run", true);
    }
    call.audit.begin(AuditRule::Buffered).await?;
    node.read_barrier().await.map_err(unavailable)?;
    let keys = supplied_keys(&node, &request.key_owners).await?;
    let records = call.service.records()?;
    let batches = stream::iter(request.batches).map(|batch| restore_batch(&records, batch, &keys));
    let mut progress: Vec<_> = batches.buffered(CONCURRENT_QUEUES).try_collect().await?;
    for check in request.checks {
        progress.push(check_batch(&node, check, &keys).await?);
    }
    Ok(wire::RestoreMessagesResponse { progress })
}

async fn supplied_keys(node: &Node, owners: &[wire::SavedRecord]) -> Result<SuppliedKeys, Status> {
    let mut keys = SuppliedKeys::default();
    for owner in owners {
        let RecordChange::Tenant(Update::Put(owner)) = decode(owner)? else {
            return Err(invalid());
        };
        let supplied = node.supply_keys(&owner, &mut keys).await;
        supplied.map_err(|outage| Status::unavailable(outage.to_string()))?;
    }
    if keys.has_usable() {
        require_encryption(node)?;
    }
    Ok(keys)
}

async fn check_batch(
    node: &Node,
    check: wire::CheckedBatch,
    keys: &SuppliedKeys,
) -> Result<wire::RestoredProgress, Status> {
    let batch = check.batch.filter(is_well_formed).ok_or_else(invalid)?;
    let RecordChange::Queue(Update::Put(queue)) = decode(&check.queue.ok_or_else(invalid)?)? else {
        return Err(invalid());
    };
    let skips_unreadable = batch.skips_unreadable;
    let checked = check_messages(
        node,
        &queue,
        incoming(&queue, batch)?,
        keys,
        skips_unreadable,
    );
    Ok(wire::RestoredProgress {
        unreadable: checked.await.map_err(|error| failure(&queue, error))?,
        ..Default::default()
    })
}

async fn restore_batch(
    records: &Records,
    batch: wire::RestoredBatch,
    keys: &SuppliedKeys,
) -> Result<wire::RestoredProgress, Status> {
    if !is_well_formed(&batch) {
        return Err(invalid());
    }
    let mut progress = wire::RestoredProgress::default();
    if !batch.journal.is_empty() {
        return restore_journal(records, batch).await.map(|()| progress);
    }
    let node = records.node();
    let queue = node.catalogue().get(QueueId(batch.queue));
    let queue = queue
        .ok_or_else(|| Status::failed_precondition("a queue was deleted during its restore"))?;
    if !queue.is_restoring() {
        let text = format!(
            "queue {} of tenant {} is not being restored; another run may have finished it",
            queue.name, queue.tenant
        );
        return Err(Status::failed_precondition(text));
    }
    if batch.messages.is_empty() {
        let failed = |error: CallError| failure(&queue, error.into());
        progress.mark = node.restore_mark(&queue).await.map_err(failed)?;
        let counts = node.counts(&queue).await.map_err(failed)?;
        progress.messages = Some(counts.visible + counts.in_flight + counts.delayed);
        return Ok(progress);
    }
    let skips_unreadable = batch.skips_unreadable;
    let restored = restore_messages(
        node,
        &queue,
        incoming(&queue, batch)?,
        keys,
        skips_unreadable,
    );
    progress.unreadable = restored.await.map_err(|error| failure(&queue, error))?;
    Ok(progress)
}

fn is_well_formed(batch: &wire::RestoredBatch) -> bool {
    let count = batch.messages.len();
    let is_rising = batch.numbers.is_sorted_by(|one, next| one < next);
    batch.bodies.len() == count && batch.numbers.len() == count && is_rising
}

fn incoming(queue: &QueueRecord, batch: wire::RestoredBatch) -> Result<Vec<Incoming>, Status> {
    let parts = batch
        .numbers
        .into_iter()
        .zip(batch.messages)
        .zip(batch.bodies);
    let messages = parts.map(|((number, message), body)| {
        let kind = kind_of(message.kind?)?;
        let fits = match queue.role() {
            QueueRole::Queue | QueueRole::Buffer => !matches!(kind, IncomingKind::Timer { .. }),
            QueueRole::ScheduleGroup => matches!(kind, IncomingKind::Timer { .. }),
            QueueRole::Bus => false,
            QueueRole::Topic => matches!(kind, IncomingKind::History(_)),
        };
        fits.then_some(Incoming { number, kind, body })
    });
    messages.collect::<Option<_>>().ok_or_else(invalid)
}

fn failure(queue: &QueueRecord, error: RestoreMessagesError) -> Status {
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
}

async fn restore_journal(records: &Records, batch: wire::RestoredBatch) -> Result<(), Status> {
    let cluster = <[u8; 16]>::try_from(&batch.cluster_id[..]).map_err(|_| invalid())?;
    let entries = batch.messages.iter().zip(batch.bodies);
    let entries = entries.map(|(message, body)| RestoredEntry::of_stored(name(message.name), body));
    let entries = entries.collect::<Option<_>>().ok_or_else(invalid)?;
    let source = JournalSource {
        cluster: u128::from_be_bytes(cluster),
        journal: batch.journal,
    };
    let restored = records.restore_journal(source, entries).await;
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
        Kind::Timer(timer) if !(1..=QUEUE_NAME_MAX).contains(&timer.key.len()) => return None,
        Kind::Timer(timer) => IncomingKind::Timer {
            held_outage_ms: timer.held_outage_ms,
            put: PutTimer {
                key: timer.key,
                // A repeated request adds nothing.
                condition: TimerCondition::Absent,
                size_bytes: 0,
                is_enabled: timer.is_enabled,
                next: timer.next_tick_ms.map(|at_ms| Tick {
                    at_ms,
                    due_ms: timer.due_at_ms,
                }),
                last_tick_ms: timer.last_tick_ms,
            },
        },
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
