//! Adds the messages of a backup to the queues that a restore has created.
//!
//! Each is decrypted, and encrypted again if this cluster encrypts. A message goes to the same partition on every
//! attempt, whose high-water mark skips it if it is already there.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::try_join_all;
use hikyaku_cluster::extension::{SENT_AT_BYTES, stamp, unstamp};
use hikyaku_cluster::{CallError, KeyError, Node, SuppliedKeys, is_ciphertext};
use hikyaku_metadata::{KeyRing, MergeKeyRing, QueueRecord, TenantId};
use hikyaku_queue::{Feature, RestoredTimes, TimerCondition, TimerQuery};
use hikyaku_queue::{Item, MessageState, Name, PartitionId, PutTimer, RestoredAs, RestoredMessage};
use hikyaku_scheduler::schedule::Schedule;

use crate::commands::timers::read_timer_page;
use crate::firing::tick::tick_or_removal;
use crate::topics::render::render;
use crate::topics::restored::describe;

/// A message of a backup.
#[derive(Clone, Debug)]
pub struct Incoming {
    /// Its position among the messages of its queue, from 1.
    pub number: u64,
    /// What it was.
    pub kind: IncomingKind,
    /// Its body as it was stored.
    pub body: Bytes,
}

/// What a message of a backup was.
#[derive(Clone, Debug)]
pub enum IncomingKind {
    /// A message in a queue.
    Waiting {
        /// What the queue knew of it.
        state: MessageState,
        /// The time of its send, if that is not the one stored with the body.
        sent_at_ms: Option<u64>,
        /// The partition and the name of its latest redrive.
        redriven: Option<(PartitionId, Name)>,
    },
    /// A message of a history, with its wall-clock time.
    History(u64),
    /// An outbox item, with the `SequenceNumber` of its publish.
    Item(Item, u64),
    /// A schedule.
    Timer {
        /// Its size is set from its body.
        put: PutTimer,
        /// See [`RestoredTimes::held_outage_ms`].
        held_outage_ms: u64,
    },
}

/// What an [`Incoming`] becomes in this cluster.
enum Decoded {
    /// With its time of sending.
    Message(RestoredMessage, u64),
    Timer(DecodedTimer),
}

/// A schedule of a backup.
struct DecodedTimer {
    put: PutTimer,
    /// `None` if this release cannot read the definition.
    schedule: Option<Box<Schedule>>,
    held_outage_ms: u64,
}

/// Why messages were not restored.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RestoreMessagesError {
    /// A message can never be read here. Nothing of the batch was added.
    #[error("a message cannot be read: {0}")]
    Unreadable(String),
    /// The batch may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// A partition did not accept its messages.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// Like [`restore_messages`], but stores nothing. The queue need not exist.
pub async fn check_messages(
    node: &Node,
    queue: &QueueRecord,
    messages: Vec<Incoming>,
    keys: &SuppliedKeys,
    skips_unreadable: bool,
) -> Result<u32, RestoreMessagesError> {
    let mut skipped = 0;
    for message in messages {
        match decode_incoming(node, queue, message, keys).await {
            Ok(_) => {}
            Err(RestoreMessagesError::Unreadable(..)) if skips_unreadable => skipped += 1,
            Err(error) => return Err(error),
        }
        tokio::task::consume_budget().await;
    }
    Ok(skipped)
}

/// Adds consecutive messages to a queue. Returns how many were skipped as unreadable.
pub async fn restore_messages(
    node: &Node,
    queue: &QueueRecord,
    messages: Vec<Incoming>,
    keys: &SuppliedKeys,
    skips_unreadable: bool,
) -> Result<u32, RestoreMessagesError> {
    if messages
        .iter()
        .any(|it| !it.body.get(SENT_AT_BYTES..).is_some_and(is_ciphertext))
    {
        note_plaintext(node, queue.tenant).await?;
    }
    let (mut parts, mut skipped) = (BTreeMap::<_, Vec<_>>::new(), 0);
    let mut timers = BTreeMap::<_, Vec<_>>::new();
    for message in messages {
        let number = message.number;
        let (decoded, body) = match decode_incoming(node, queue, message, keys).await {
            Err(RestoreMessagesError::Unreadable(..)) if skips_unreadable => {
                skipped += 1;
                continue;
            }
            decoded => decoded?,
        };
        let sealed = node.seal(queue.tenant, body.into()).await;
        let body = sealed.map_err(|error| RestoreMessagesError::Unavailable(error.to_string()))?;
        match decoded {
            Decoded::Timer(timer) => {
                let partition = queue.timer_partition(&timer.put.key);
                timers.entry(partition).or_default().push((timer, body));
            }
            Decoded::Message(restored, sent_at_ms) => {
                let partition = match queue.is_fifo() {
                    true => node.partition_for(queue, restored.message.message_group.as_deref()),
                    false => queue.descriptor.spread[0],
                };
                let prepared = (number, restored, stamp(&body, sent_at_ms));
                parts.entry(partition).or_default().push(prepared);
            }
        }
        tokio::task::consume_budget().await;
    }
    let parts = parts.into_iter();
    try_join_all(parts.map(|(to, part)| node.restore_into(queue, to, part))).await?;
    let timers = timers.into_iter();
    try_join_all(timers.map(|(to, part)| restore_timers(node, queue, to, part))).await?;
    Ok(skipped)
}

/// Adds schedules to one partition. Their dates are compared with the partition's time, because this node's clock may be wrong.
async fn restore_timers(
    node: &Node,
    group: &QueueRecord,
    partition: PartitionId,
    timers: Vec<(DecodedTimer, Bytes)>,
) -> Result<(), CallError> {
    let no_timer = TimerQuery::Key(String::new());
    let now_ms = read_timer_page(node, group, partition, &no_timer)
        .await?
        .day_ms;
    let wall_ms = node.clock().wall_ms();
    let mut puts = Vec::new();
    for (mut timer, body) in timers {
        if let Some(schedule) = &timer.schedule {
            let times = RestoredTimes {
                written_ms: schedule.modified_ms,
                held_outage_ms: timer.held_outage_ms,
                now_ms,
                wall_ms,
            };
            correct_next_tick(node, group, schedule, times, &mut timer.put);
        }
        puts.push((timer.put, body));
        tokio::task::consume_budget().await;
    }
    node.restore_timers(group, partition, puts).await
}

/// Replaces a next tick that the backup's cluster has computed or postponed with clocks that were ahead.
fn correct_next_tick(
    node: &Node,
    group: &QueueRecord,
    schedule: &Schedule,
    times: RestoredTimes,
    put: &mut PutTimer,
) {
    let start_ms = put.restored_start_ms(times);
    let arn = schedule.arn(&group.tenant.to_string(), group.own_name(), &put.key);
    let Ok(timetable) = schedule.timetable(&arn) else {
        return;
    };
    if let Some(start_ms) = start_ms {
        let first = timetable.first(start_ms, put.last_tick_ms);
        put.next = tick_or_removal(node, schedule, true, first);
    } else if let Some(next) = put.next.as_mut().filter(|next| !next.is_removal())
        && let Some(planned) = timetable.at(next.at_ms, times.now_ms)
    {
        next.due_ms = next.due_ms.min(planned.due_ms);
    }
}

/// Records that a backup has plaintext of a tenant that encrypts here, so that no erasure is claimed for it.
async fn note_plaintext(node: &Node, tenant: TenantId) -> Result<(), RestoreMessagesError> {
    let is_noted = node
        .catalogue()
        .tenant(tenant)
        .is_some_and(|it| it.ring.plaintext_until_ms.is_some());
    if is_noted || !node.catalogue().encrypts(tenant) {
        return Ok(());
    }
    let ring = KeyRing {
        plaintext_until_ms: Some(node.clock().wall_ms()),
        ..KeyRing::default()
    };
    let merged = node.execute(MergeKeyRing { tenant, ring }).await;
    merged.map_err(|error| RestoreMessagesError::Unavailable(error.to_string()))
}

/// Also returns the plaintext body.
async fn decode_incoming(
    node: &Node,
    queue: &QueueRecord,
    message: Incoming,
    keys: &SuppliedKeys,
) -> Result<(Decoded, Vec<u8>), RestoreMessagesError> {
    let undecodable = || RestoreMessagesError::Unreadable("its format is unknown".to_owned());
    let (stamp_ms, body) = unstamp(message.body).ok_or_else(undecodable)?;
    let body = keys
        .open(body, node.keys())
        .await
        .map_err(|error| match error {
            KeyError::Unreachable(text) => RestoreMessagesError::Unavailable(text),
            lost => RestoreMessagesError::Unreadable(lost.to_string()),
        })?;
    let (decoded, kind, sent_at_ms) = match message.kind {
        IncomingKind::Waiting {
            state,
            sent_at_ms,
            redriven,
        } => {
            let decoded = describe(body.into(), queue, redriven);
            (decoded, RestoredAs::Waiting(state), sent_at_ms)
        }
        IncomingKind::Timer {
            mut put,
            held_outage_ms,
        } => {
            put.size_bytes = u32::try_from(put.key.len() + body.len()).unwrap_or(u32::MAX);
            if node.catalogue().formats().supports(Feature::TimerEndings) {
                put.condition = TimerCondition::Vacant;
            }
            let schedule = Schedule::decode(&body).ok();
            // The restore may have disabled it, or an earlier release may have left it without a removal.
            if (!put.is_enabled || put.next.is_none())
                && let Some(schedule) = &schedule
            {
                put.next = tick_or_removal(node, schedule, put.is_enabled, None).or(put.next);
            }
            let timer = DecodedTimer {
                put,
                schedule: schedule.map(Box::new),
                held_outage_ms,
            };
            return Ok((Decoded::Timer(timer), body.into()));
        }
        IncomingKind::History(at_ms) => {
            let decoded = describe(body.into(), queue, None);
            (decoded, RestoredAs::History { at_ms }, None)
        }
        IncomingKind::Item(item, sequence) => {
            let mut decoded = render(&item, sequence, &body, queue);
            // A restore neither hashes ids nor remembers them.
            if let Some((message, _)) = &mut decoded {
                message.deduplication_id = None;
            }
            (decoded, RestoredAs::Delivery, Some(node.clock().wall_ms()))
        }
    };
    let (message, body) = decoded.ok_or_else(undecodable)?;
    let restored = RestoredMessage { message, kind };
    Ok((
        Decoded::Message(restored, sent_at_ms.unwrap_or(stamp_ms)),
        body,
    ))
}
