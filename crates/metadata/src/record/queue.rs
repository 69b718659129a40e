//! What the cluster knows of one queue.
//!
//! Partitions get the descriptor; the [`Settings`] are only for clients and the gateway.

use crate::catalogue::record::{Checkpointed, Layout, Record};
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, variants};
use crate::record::fingerprint::{Fingerprint, Fnv};
use crate::record::hidden::QueueRole;
use crate::record::move_task::{MoveStatus, MoveTask};
use crate::record::tenant_id::TenantId;
use hikyaku_queue::{
    DeduplicationScope, Descriptor, FormatLevel, MoveTaskId, PartitionId, QueueId, QueueKind,
    QueueOptions,
};
use std::collections::BTreeMap;

/// Messages of one queue that may be in flight at once, on standard and FIFO alike.
pub const IN_FLIGHT_LIMIT: u32 = 120_000;

/// The most tags of a queue, as on SQS.
pub const TAGS_MAX: usize = 50;

/// One queue: its owner, its name, its descriptor and everything a client set on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueRecord {
    /// The owner.
    pub tenant: TenantId,
    /// The name, unique among the tenant's queues.
    pub name: String,
    /// The configuration that partitions apply.
    pub descriptor: Descriptor,
    /// The settings that only clients and the gateway read.
    pub settings: Settings,
    /// Tags by key.
    pub tags: BTreeMap<String, String>,
    /// The time of day at which the queue was created, in ms since the epoch.
    pub created_at_ms: u64,
    /// The time of day at which its attributes were last set, in ms since the epoch.
    pub modified_at_ms: u64,
    /// When it was last purged, in ms of the metadata group's time.
    pub purged_at_ms: Option<u64>,
    /// The metadata revision of the last change of this record.
    pub revision: u64,
    /// The message move tasks of this dead-letter queue, the latest first: one that is active, and some
    /// that have ended.
    pub moves: Vec<MoveTask>,
}

/// How FIFO throughput is limited. It sets no limit here; a change to the one per group widens the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FifoThroughputLimit {
    /// One limit for the queue.
    PerQueue,
    /// One limit for each message group.
    PerMessageGroupId,
}

/// Attributes that partitions do not need.
///
/// An empty text means that the attribute is not set: SQS removes an attribute by setting it to
/// nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The largest message, body and attributes, in bytes.
    pub max_message_bytes: u32,
    /// How long a receive waits when it does not say, in seconds.
    pub receive_wait_seconds: u32,
    /// Whether the hash of the body stands in for a missing deduplication id.
    pub content_based_deduplication: bool,
    /// The deduplication scope as clients set it; the one in the descriptor, which is updated later,
    /// applies.
    pub deduplication_scope: DeduplicationScope,
    /// How FIFO throughput is counted.
    pub fifo_throughput_limit: FifoThroughputLimit,
    /// The access policy, JSON.
    pub policy: String,
    /// The redrive policy, JSON.
    pub redrive_policy: String,
    /// The redrive allow policy, JSON.
    pub redrive_allow_policy: String,
    /// The KMS key; when set, `sqs_managed_sse` is false.
    pub kms_master_key_id: String,
    /// How long a KMS data key is used, in seconds.
    pub kms_data_key_reuse_seconds: u32,
    /// Whether `SqsManagedSseEnabled` is reported.
    pub sqs_managed_sse: bool,
    /// How many partitions the owner wants; zero leaves it to the cluster.
    pub spread_width: u32,
    /// The target of the redrive policy. The descriptor has it too while a queue of that name and
    /// kind exists.
    pub redrive_target: Option<RedriveTarget>,
}

/// Where a redrive policy sends messages, and when.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedriveTarget {
    /// The name of the dead-letter queue, of the same owner.
    pub queue: String,
    /// How often a message is received before it becomes a dead letter.
    pub max_receive_count: u32,
}

impl Default for Settings {
    /// The settings of a new queue without given attributes: SQS's defaults.
    fn default() -> Self {
        Self {
            max_message_bytes: 1_048_576,
            receive_wait_seconds: 0,
            content_based_deduplication: false,
            deduplication_scope: DeduplicationScope::Queue,
            fifo_throughput_limit: FifoThroughputLimit::PerQueue,
            policy: String::new(),
            redrive_policy: String::new(),
            redrive_allow_policy: String::new(),
            kms_master_key_id: String::new(),
            kms_data_key_reuse_seconds: 300,
            sqs_managed_sse: true,
            spread_width: 0,
            redrive_target: None,
        }
    }
}

/// Version 1 of records, and of checkpoints full of them, had no spread width.
pub(crate) const WITHOUT_SPREAD_WIDTH: u8 = 1;

/// Records up to version 2, and checkpoints up to version 3, had the redrive policy only as text.
/// Such a policy takes effect when it is set again.
pub(crate) const WITHOUT_REDRIVE_TARGET: u8 = 3;

/// Records without move tasks are written in this version, which earlier releases read. Records and
/// checkpoints share their version numbers, so there are no records of versions 3 and 5.
const WITHOUT_MOVE_TASKS: u8 = 4;

/// Adds the move tasks.
pub(crate) const WITH_MOVE_TASKS: u8 = 6;

impl QueueRecord {
    /// Whether it is a FIFO queue.
    pub fn is_fifo(&self) -> bool {
        matches!(self.descriptor.kind, QueueKind::Fifo { .. })
    }

    /// Whether it has draining partitions, or a handover in progress.
    pub(crate) fn is_changing_spread(&self) -> bool {
        !self.descriptor.draining.is_empty() || self.descriptor.is_handing_over()
    }

    /// Its options beyond those of SQS.
    pub fn options(&self) -> QueueOptions {
        QueueOptions::of(&self.descriptor.extensions)
    }

    /// The time of day since which its history has every message, at the time of day `now_ms`. It is before the queue's
    /// creation if the history is as old as the queue. `None` without a history.
    pub fn history_start_ms(&self, now_ms: u64) -> Option<u64> {
        let kept_ms = u64::from(self.options().history_seconds?) * 1_000;
        let start = self.descriptor.extensions.text(QueueOptions::HISTORY_START);
        let start = start.and_then(|it| it.parse().ok()).unwrap_or(0);
        Some(now_ms.saturating_sub(kept_ms).max(start))
    }

    /// What the record is used for.
    pub fn role(&self) -> QueueRole {
        QueueRole::split(&self.name).0
    }

    /// Its name without the prefix of its role.
    pub fn own_name(&self) -> &str {
        QueueRole::split(&self.name).1
    }

    /// The name of the topic, if it is the record of one.
    pub fn topic_name(&self) -> Option<&str> {
        let (role, name) = QueueRole::split(&self.name);
        (role == QueueRole::Topic).then_some(name)
    }

    /// Writes the record in its versioned form, for catalogue copies.
    pub fn encode(&self) -> Vec<u8> {
        let version = version_of([self], WITHOUT_MOVE_TASKS);
        let mut writer = Writer::versioned(version);
        self.write(&mut writer, version);
        writer.finish()
    }

    /// Reads what [`QueueRecord::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (mut reader, version) = Reader::up_to(bytes, WITH_MOVE_TASKS)?;
        let record = Self::read(&mut reader, version)?;
        reader.finish()?;
        Ok(record)
    }

    pub(crate) fn write(&self, writer: &mut Writer, version: u8) {
        self.tenant.write(writer);
        self.name.write(writer);
        self.descriptor.write(writer);
        self.settings.write(writer);
        self.tags.write(writer);
        self.created_at_ms.write(writer);
        self.modified_at_ms.write(writer);
        self.purged_at_ms.write(writer);
        self.revision.write(writer);
        if version >= WITH_MOVE_TASKS {
            self.moves.write(writer);
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>, version: u8) -> Result<Self, DecodeError> {
        Ok(Self {
            tenant: Coded::read(reader)?,
            name: Coded::read(reader)?,
            descriptor: Coded::read(reader)?,
            settings: Settings::read(reader, version)?,
            tags: Coded::read(reader)?,
            created_at_ms: reader.u64()?,
            modified_at_ms: reader.u64()?,
            purged_at_ms: Coded::read(reader)?,
            revision: reader.u64()?,
            moves: match version {
                WITH_MOVE_TASKS.. => Coded::read(reader)?,
                _ => Vec::new(),
            },
        })
    }
}

/// Nodes of different releases compare digests, so the hashed fields must never change.
impl Fingerprint for QueueRecord {
    fn fingerprint(&self) -> u64 {
        let numbers = [
            self.descriptor.id.0,
            self.descriptor.version,
            self.revision,
            self.tenant.number(),
            self.modified_at_ms,
        ];
        let hash = numbers.into_iter().fold(Fnv::EMPTY, Fnv::number);
        let hash = hash.bytes(self.name.as_bytes());
        hash.bytes(self.settings.policy.as_bytes()).0
    }
}

impl Record for QueueRecord {
    type Key = QueueId;
    /// The owner and the name, which cannot be reused at once.
    type Remains = (TenantId, String);

    fn key(&self) -> QueueId {
        self.descriptor.id
    }

    fn revision(&self) -> u64 {
        self.revision
    }

    fn downgrade(&mut self, level: FormatLevel) {
        self.descriptor.downgrade(level);
    }

    fn visible_from(&self) -> FormatLevel {
        self.role().level()
    }
}

impl Checkpointed for QueueRecord {
    fn write_in(&self, writer: &mut Writer, layout: Layout) {
        self.write(writer, layout.version);
    }

    fn read_in(reader: &mut Reader<'_>, layout: Layout) -> Result<Self, DecodeError> {
        Self::read(reader, layout.version)
    }
}

impl QueueRecord {
    /// The queue's active task.
    pub fn active_move(&self) -> Option<&MoveTask> {
        self.moves.first().filter(|task| task.is_active())
    }

    /// The active task, if it is this one.
    pub(crate) fn active_move_mut(&mut self, task: MoveTaskId) -> Option<&mut MoveTask> {
        let latest = self.moves.first_mut();
        latest.filter(|it| it.is_active() && it.id == task)
    }

    /// Stops a running task. It ends when all partitions have reported their progress.
    pub(crate) fn halt_move(&mut self, status: MoveStatus) {
        let running = |task: &&mut MoveTask| task.status == MoveStatus::Running;
        if let Some(task) = self.moves.first_mut().filter(running)
            && let Some(order) = &mut self.descriptor.move_order
        {
            task.status = status;
            order.halted = true;
        }
    }

    /// Ends the active task if every partition is done.
    pub(crate) fn end_move_when_done(&mut self) {
        let Some(task) = self.moves.first_mut().filter(|task| task.is_active()) else {
            return;
        };
        let done = |at: PartitionId| task.progress.get(&at).is_some_and(|it| it.done);
        if self.descriptor.visited().all(done) {
            task.status = match task.status {
                MoveStatus::Cancelling => MoveStatus::Cancelled,
                MoveStatus::Failing(reason) => MoveStatus::Failed(reason),
                _ => MoveStatus::Completed,
            };
            self.descriptor.move_order = None;
        }
    }
}

/// The lowest version that these records can be written in.
pub(crate) fn version_of<'a>(
    records: impl IntoIterator<Item = &'a QueueRecord>,
    without_move_tasks: u8,
) -> u8 {
    match records.into_iter().all(|it| it.moves.is_empty()) {
        true => without_move_tasks,
        false => WITH_MOVE_TASKS,
    }
}

variants!(FifoThroughputLimit, "FIFO throughput limit", {
    1 => PerQueue,
    2 => PerMessageGroupId,
});

impl Settings {
    fn write(&self, writer: &mut Writer) {
        writer.u32(self.max_message_bytes);
        writer.u32(self.receive_wait_seconds);
        writer.flag(self.content_based_deduplication);
        self.deduplication_scope.write(writer);
        self.fifo_throughput_limit.write(writer);
        writer.text(&self.policy);
        writer.text(&self.redrive_policy);
        writer.text(&self.redrive_allow_policy);
        writer.text(&self.kms_master_key_id);
        writer.u32(self.kms_data_key_reuse_seconds);
        writer.flag(self.sqs_managed_sse);
        writer.u32(self.spread_width);
        self.redrive_target.write(writer);
    }

    fn read(reader: &mut Reader<'_>, version: u8) -> Result<Self, DecodeError> {
        Ok(Self {
            max_message_bytes: reader.u32()?,
            receive_wait_seconds: reader.u32()?,
            content_based_deduplication: reader.flag()?,
            deduplication_scope: Coded::read(reader)?,
            fifo_throughput_limit: FifoThroughputLimit::read(reader)?,
            policy: reader.text()?,
            redrive_policy: reader.text()?,
            redrive_allow_policy: reader.text()?,
            kms_master_key_id: reader.text()?,
            kms_data_key_reuse_seconds: reader.u32()?,
            sqs_managed_sse: reader.flag()?,
            spread_width: match version {
                WITHOUT_SPREAD_WIDTH => 0,
                _ => reader.u32()?,
            },
            redrive_target: match version {
                ..=WITHOUT_REDRIVE_TARGET => None,
                _ => Coded::read(reader)?,
            },
        })
    }
}

fields! { RedriveTarget { queue, max_receive_count } }
