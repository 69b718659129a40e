//! What the state machine needs to know of a queue.
//!
//! The metadata keep the descriptor in their record of the queue and give every change a higher
//! version. A slice applies commands under the version that it has, never under the caller's.

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, variants};
use crate::extensions::Extensions;
use crate::format::{Feature, FormatLevel};
use crate::ids::{MoveTaskId, PartitionId, QueueId};
use std::collections::{BTreeMap, BTreeSet};

/// A descriptor without draining partitions; also readable by releases that do not know them.
const VERSION: u8 = 1;

/// Adds the draining partitions.
const DRAINING_VERSION: u8 = 2;

/// Adds guests and redrive.
const REDRIVE_VERSION: u8 = 3;

/// Adds a move order.
const MOVE_VERSION: u8 = 4;

/// Adds what is paused.
const PAUSED_VERSION: u8 = 5;

/// Adds the extension block. New fields go there, not into another version.
const EXTENDED_VERSION: u8 = 6;

/// One version of a queue's configuration in the data plane.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Descriptor {
    /// The queue.
    pub id: QueueId,
    /// Rises with every change.
    pub version: u64,
    /// Whether the queue still exists.
    pub state: QueueState,
    /// Standard or FIFO; fixed at creation.
    pub kind: QueueKind,
    /// How long a received message stays invisible when the receive does not say, in milliseconds.
    pub visibility_timeout_ms: u64,
    /// How long a sent message stays invisible when the send does not say, in milliseconds.
    pub delay_ms: u64,
    /// How long a message is kept after it was sent, in milliseconds.
    pub retention_ms: u64,
    /// Rises with every purge; a slice then drops all its messages.
    pub purge_epoch: u64,
    /// How many messages may be in flight per slice at one time.
    pub in_flight_limit: u32,
    /// The partitions that the queue uses: each takes sends, and receives ask all of them.
    /// An active queue has at least one partition.
    pub spread: Vec<PartitionId>,
    /// Partitions that left the spread and may still have messages: they take no sends, and receives
    /// ask them until they are empty.
    pub draining: Vec<PartitionId>,
    /// Partitions that accept messages from other queues but no sends, and that receives ask too.
    /// For a dead-letter queue these are the partitions of its sources; for a source, those where
    /// its dead letters came back. Each keeps its own order: a message group may be in several of
    /// them.
    pub guests: Vec<PartitionId>,
    /// Where messages go that were received too often; `None` also while that queue does not exist.
    pub redrive: Option<Redrive>,
    /// The running move task of this dead-letter queue.
    pub move_order: Option<MoveOrder>,
    /// What is not handed out until an operator resumes it.
    pub paused: Paused,
    /// Fields of format level 5 and above.
    pub extensions: Extensions,
}

/// What receives do not hand out. Messages in flight can still be deleted or given another visibility
/// timeout, and sends go on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Paused {
    /// All messages.
    pub queue: bool,
    /// Those of these message groups of a FIFO queue.
    pub message_groups: BTreeSet<String>,
}

impl Paused {
    /// Whether nothing is paused.
    pub fn is_nothing(&self) -> bool {
        !self.queue && self.message_groups.is_empty()
    }
}

/// A move task, as every partition of a dead-letter queue gets it: to move back the messages that
/// were there when the order came.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveOrder {
    /// The task; a new one starts from the beginning.
    pub task: MoveTaskId,
    /// Whether the task was stopped and only waits for the partitions to report how much they moved.
    pub halted: bool,
    /// The queue that all messages go to; `None`: each to the queue whose dead letter it is.
    pub destination: Option<QueueId>,
    /// Those queues by name, as far as a partition has asked for them.
    pub sources: BTreeMap<String, QueueId>,
}

impl MoveOrder {
    /// Stands for a source that no longer exists, whose dead letters stay. Requires [`Feature::CompleteRedrives`].
    pub const DELETED_SOURCE: QueueId = QueueId(0);
}

/// The part of a redrive policy that the state machine needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Redrive {
    /// The dead-letter queue, of the same kind.
    pub target: QueueId,
    /// How often a message is handed out before the next receive makes it a dead letter.
    pub max_receive_count: u32,
    /// The name of the queue with the policy; its dead letters keep it, also after the queue is
    /// deleted.
    pub source: String,
}

/// Whether a queue exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueueState {
    /// The queue exists.
    Active,
    /// It was deleted: its slices are dropped and its id is never used again.
    Deleted,
}

/// The two kinds of queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueueKind {
    /// Best-effort order, no deduplication.
    Standard,
    /// Ordered message groups and deduplication.
    Fifo {
        /// Stays as at creation until every member of the cluster can change it.
        dedup_scope: DeduplicationScope,
    },
}

/// Where a deduplication id is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeduplicationScope {
    /// Across the queue.
    Queue,
    /// Within each message group.
    MessageGroup,
}

impl Descriptor {
    /// The descriptor of a deleted queue of which nothing else is known.
    pub fn of_a_gone_queue(id: QueueId) -> Self {
        Self {
            id,
            version: 1,
            state: QueueState::Deleted,
            kind: QueueKind::Standard,
            visibility_timeout_ms: 0,
            delay_ms: 0,
            retention_ms: 0,
            purge_epoch: 0,
            in_flight_limit: 0,
            spread: Vec::new(),
            draining: Vec::new(),
            guests: Vec::new(),
            redrive: None,
            move_order: None,
            paused: Paused::default(),
            extensions: Extensions::default(),
        }
    }

    /// Every partition that may have messages of the queue: the spread, draining partitions and
    /// guests.
    pub fn visited(&self) -> impl Iterator<Item = PartitionId> {
        let sent = self.spread.iter().chain(&self.draining);
        sent.chain(&self.guests).copied()
    }

    /// Whether the partition accepts messages that move to this queue from another one.
    pub fn accepts_transfers(&self, partition: PartitionId) -> bool {
        self.spread.contains(&partition) || self.guests.contains(&partition)
    }

    /// Lets the partition accept messages that move to this queue from another one.
    pub fn accept_transfers(&mut self, partition: PartitionId) {
        if !self.accepts_transfers(partition) {
            self.draining.retain(|it| *it != partition);
            self.guests.push(partition);
        }
    }

    /// Removes what a router of this level cannot decode. It need not know what is paused: partitions do.
    pub fn downgrade(&mut self, level: FormatLevel) {
        if !level.supports(Feature::Pause) {
            self.paused = Paused::default();
        }
        self.extensions.downgrade(level);
    }

    /// The stored and sent form, in the lowest version that has room for everything.
    pub fn encode(&self) -> Vec<u8> {
        let version = if !self.extensions.is_empty() {
            EXTENDED_VERSION
        } else if !self.paused.is_nothing() {
            PAUSED_VERSION
        } else if self.move_order.is_some() {
            MOVE_VERSION
        } else if self.redrive.is_some() || !self.guests.is_empty() {
            REDRIVE_VERSION
        } else if self.draining.is_empty() {
            VERSION
        } else {
            DRAINING_VERSION
        };
        let mut writer = Writer::versioned(version);
        self.write_first(&mut writer);
        if version >= DRAINING_VERSION {
            self.draining.write(&mut writer);
        }
        if version >= REDRIVE_VERSION {
            self.guests.write(&mut writer);
            self.redrive.write(&mut writer);
        }
        if version >= PAUSED_VERSION {
            writer.flag(self.move_order.is_some());
        }
        if let Some(order) = &self.move_order {
            order.write(&mut writer);
        }
        if version >= PAUSED_VERSION {
            writer.flag(self.paused.queue);
            writer.length(self.paused.message_groups.len());
            let groups = self.paused.message_groups.iter();
            groups.for_each(|group| writer.text(group));
        }
        if version >= EXTENDED_VERSION {
            writer.blob(&self.extensions.encode());
        }
        writer.finish()
    }

    /// Reads what [`Descriptor::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let version = bytes.first().copied().unwrap_or(VERSION);
        let known = version.clamp(VERSION, EXTENDED_VERSION);
        let mut reader = Reader::versioned(bytes, known)?;
        let mut descriptor = Self::read_first(&mut reader)?;
        if version >= DRAINING_VERSION {
            descriptor.draining = Vec::read(&mut reader, "draining")?;
        }
        if version >= REDRIVE_VERSION {
            descriptor.guests = Vec::read(&mut reader, "guests")?;
            descriptor.redrive = Option::read(&mut reader, "redrive")?;
        }
        if version == MOVE_VERSION || (version >= PAUSED_VERSION && reader.flag("move order")?) {
            descriptor.move_order = Some(MoveOrder::read(&mut reader, "move order")?);
        }
        if version >= PAUSED_VERSION {
            descriptor.paused = Paused {
                queue: reader.flag("paused")?,
                message_groups: read_groups(&mut reader)?,
            };
        }
        if version >= EXTENDED_VERSION {
            descriptor.extensions = Extensions::decode(reader.blob("extensions")?)?;
            descriptor.check_generations()?;
        }
        reader.finish()?;
        if descriptor.state == QueueState::Active && descriptor.spread.is_empty() {
            return Err(DecodeError::Impossible("an active queue with no spread"));
        }
        Ok(descriptor)
    }

    /// Writes what every version has.
    fn write_first(&self, writer: &mut Writer) {
        writer.queue(self.id);
        writer.number(self.version);
        self.state.write(writer);
        writer.byte(match self.kind {
            QueueKind::Standard => 1,
            QueueKind::Fifo {
                dedup_scope: DeduplicationScope::Queue,
            } => 2,
            QueueKind::Fifo {
                dedup_scope: DeduplicationScope::MessageGroup,
            } => 3,
        });
        writer.number(self.visibility_timeout_ms);
        writer.number(self.delay_ms);
        writer.number(self.retention_ms);
        writer.number(self.purge_epoch);
        writer.number(u64::from(self.in_flight_limit));
        self.spread.write(writer);
    }

    fn read_first(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            id: reader.queue()?,
            version: reader.number("descriptor version")?,
            state: QueueState::read(reader, "queue state")?,
            kind: match reader.byte("queue kind")? {
                1 => QueueKind::Standard,
                2 => QueueKind::Fifo {
                    dedup_scope: DeduplicationScope::Queue,
                },
                3 => QueueKind::Fifo {
                    dedup_scope: DeduplicationScope::MessageGroup,
                },
                other => return Err(DecodeError::UnknownTag("queue kind", other)),
            },
            visibility_timeout_ms: reader.number("visibility timeout")?,
            delay_ms: reader.number("delay")?,
            retention_ms: reader.number("retention")?,
            purge_epoch: reader.number("purge epoch")?,
            in_flight_limit: reader.small("in-flight limit")?,
            spread: Vec::read(reader, "spread")?,
            draining: Vec::new(),
            guests: Vec::new(),
            redrive: None,
            move_order: None,
            paused: Paused::default(),
            extensions: Extensions::default(),
        })
    }
}

/// In its own form, which has a version.
impl Coded for Descriptor {
    fn write(&self, writer: &mut Writer) {
        writer.blob(&self.encode());
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        Self::decode(reader.blob(what)?)
    }
}

fn read_groups(reader: &mut Reader<'_>) -> Result<BTreeSet<String>, DecodeError> {
    let mut groups = BTreeSet::new();
    for _ in 0..reader.length("paused message groups")? {
        if !groups.insert(reader.text("paused message group")?.to_owned()) {
            return Err(DecodeError::Impossible("a message group paused twice"));
        }
    }
    Ok(groups)
}

fields! { MoveOrder { task, halted, destination, sources } }
fields! { Redrive { target, max_receive_count, source } }

variants!(QueueState { 1 => Active, 2 => Deleted, });
