//! The *head* of an entry carries its log time and its commands. The bodies of sent messages follow
//! the head in the entry; the state machine never reads them.

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::command::{Command, LATEST_LOG_TIME};
use crate::format::{Feature, FormatLevel};
use crate::held_time::HeldTime;
use crate::ids::ORDINAL_LIMIT;

const HEAD_VERSION: u8 = 1;

/// The encoded size of a command for one message.
const USUAL_COMMAND_BYTES: usize = 64;

/// Adds the time of day after the log time.
const DATED_HEAD_VERSION: u8 = 2;

/// Adds the format level after the time of day.
const LEVEL_HEAD_VERSION: u8 = 3;

/// Has the same fields, and says that the time of day changes because the wall clocks stepped.
const STEP_HEAD_VERSION: u8 = 4;

/// Adds two fields after the commands: whether the wall clocks stepped, and the held time.
const HOLD_HEAD_VERSION: u8 = 5;

/// The commands of an entry: a slice, or an iterator over parts of other values.
pub trait Commands<'a>:
    IntoIterator<Item = &'a Command, IntoIter: ExactSizeIterator + Clone>
{
}

impl<'a, T> Commands<'a> for T where
    T: IntoIterator<Item = &'a Command, IntoIter: ExactSizeIterator + Clone>
{
}

/// Encodes the head of an entry: format version, log time and commands. The caller appends the
/// bodies, one per [`SendMessage`](crate::SendMessage), in order.
///
/// # Panics
/// If the log time is beyond [`LATEST_LOG_TIME`] or there are more messages than an entry can name.
/// Such a head in the log would be refused by every replica for ever.
pub fn encode_head<'a>(now: u64, commands: impl Commands<'a>) -> Vec<u8> {
    write_head(HEAD_VERSION, now, None, None, commands).finish()
}

/// Like [`encode_head`], and says how far the time of day is ahead of the log time from this entry
/// on, in milliseconds. The first release cannot read it.
///
/// # Panics
/// As [`encode_head`].
pub fn encode_dated_head<'a>(now: u64, day_offset_ms: i64, commands: impl Commands<'a>) -> Vec<u8> {
    write_head(DATED_HEAD_VERSION, now, Some(day_offset_ms), None, commands).finish()
}

/// Like [`encode_dated_head`], and raises the partition's format level, starting with these commands.
///
/// # Panics
/// As [`encode_head`], and if partitions of this release cannot store the level.
pub fn encode_head_with_level<'a>(
    now: u64,
    day_offset_ms: i64,
    level: FormatLevel,
    commands: impl Commands<'a>,
) -> Vec<u8> {
    assert!(
        level.supports(Feature::PartitionLevel) && level <= FormatLevel::LATEST,
        "a leader logs only a level that it can apply"
    );
    write_head(
        LEVEL_HEAD_VERSION,
        now,
        Some(day_offset_ms),
        Some(level),
        commands,
    )
    .finish()
}

/// Like [`encode_head_with_level`], when the time of day changes by a step of the wall clocks, in which no time has passed.
///
/// # Panics
/// As [`encode_head`], and if the level lacks [`Feature::ClockSteps`].
pub fn encode_step_head<'a>(
    now: u64,
    day_offset_ms: i64,
    level: FormatLevel,
    commands: impl Commands<'a>,
) -> Vec<u8> {
    assert!(
        level.supports(Feature::ClockSteps) && level <= FormatLevel::LATEST,
        "every replica can read the head"
    );
    write_head(
        STEP_HEAD_VERSION,
        now,
        Some(day_offset_ms),
        Some(level),
        commands,
    )
    .finish()
}

/// The times of an entry that changes the held time.
#[derive(Debug, Clone, Copy)]
pub struct HoldHead {
    /// Log time, in ms.
    pub now: u64,
    /// The time of day minus log time, in ms.
    pub day_offset_ms: i64,
    /// Whether that difference changes because the wall clocks stepped.
    pub is_step: bool,
    /// The partition's format level from this entry on.
    pub level: FormatLevel,
    /// What is held from this entry on.
    pub held: HeldTime,
}

/// Like [`encode_head_with_level`], and replaces the held time.
///
/// # Panics
/// As [`encode_head`], and if the level lacks [`Feature::HeldOutages`].
pub fn encode_hold_head<'a>(head: HoldHead, commands: impl Commands<'a>) -> Vec<u8> {
    assert!(
        head.level.supports(Feature::HeldOutages) && head.level <= FormatLevel::LATEST,
        "every replica can read the head"
    );
    let mut writer = write_head(
        HOLD_HEAD_VERSION,
        head.now,
        Some(head.day_offset_ms),
        Some(head.level),
        commands,
    );
    writer.flag(head.is_step);
    head.held.write(&mut writer);
    writer.finish()
}

fn write_head<'a>(
    version: u8,
    now: u64,
    day_offset_ms: Option<i64>,
    level: Option<FormatLevel>,
    commands: impl Commands<'a>,
) -> Writer {
    let commands = commands.into_iter();
    assert!(
        now <= LATEST_LOG_TIME,
        "the partition's clock stays below the latest log time"
    );
    assert!(
        message_count(commands.clone()) <= ORDINAL_LIMIT as usize,
        "a batch has far fewer messages than there are ordinals"
    );
    let mut writer = Writer::versioned(version);
    writer.number(now);
    if let Some(offset_ms) = day_offset_ms {
        writer.signed(offset_ms);
    }
    if let Some(level) = level {
        level.write(&mut writer);
    }
    writer.length(commands.len());
    writer.reserve(commands.len() * USUAL_COMMAND_BYTES);
    commands.for_each(|command| command.write(&mut writer));
    writer
}

/// The head of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Head {
    pub now: u64,
    /// The time of day minus log time, milliseconds, when it changes with this entry.
    pub day_offset_ms: Option<i64>,
    /// Whether it changes because the wall clocks stepped, and not because the partition was stopped.
    pub is_step: bool,
    /// The held time, when it changes with this entry.
    pub held: Option<HeldTime>,
    /// The format level, when it rises with this entry.
    pub level: Option<FormatLevel>,
    pub commands: Vec<Command>,
}

/// Reads the log time and the commands of a head of any version.
pub fn decode_head(head: &[u8]) -> Result<(u64, Vec<Command>), DecodeError> {
    let head = read_head(head)?;
    Ok((head.now, head.commands))
}

/// Whether this head sets the time of day.
pub fn is_dated_head(head: &[u8]) -> bool {
    head.first() >= Some(&DATED_HEAD_VERSION)
}

pub(crate) fn read_head(head: &[u8]) -> Result<Head, DecodeError> {
    let version = head.first().copied().unwrap_or(HEAD_VERSION);
    let known = version.clamp(HEAD_VERSION, HOLD_HEAD_VERSION);
    let mut reader = Reader::versioned(head, known)?;
    let now = reader.number("log time")?;
    if now > LATEST_LOG_TIME {
        return Err(DecodeError::Impossible("log time"));
    }
    let day_offset_ms = match known {
        DATED_HEAD_VERSION.. => Some(reader.signed("time of day")?),
        _ => None,
    };
    let level = match known {
        LEVEL_HEAD_VERSION.. => Some(FormatLevel::read(&mut reader, "format level")?),
        _ => None,
    };
    let commands = Vec::read(&mut reader, "command")?;
    let mut is_step = known == STEP_HEAD_VERSION;
    let mut held = None;
    if known == HOLD_HEAD_VERSION {
        if level < Some(Feature::HeldOutages.level()) {
            return Err(DecodeError::Impossible("held time"));
        }
        is_step = reader.flag("clock step")?;
        held = Some(HeldTime::read(&mut reader, "held time")?);
    }
    reader.finish()?;
    if message_count(commands.iter()) > ORDINAL_LIMIT as usize {
        return Err(DecodeError::Impossible("messages in one entry"));
    }
    Ok(Head {
        now,
        day_offset_ms,
        is_step,
        held,
        level,
        commands,
    })
}

fn message_count<'a>(commands: impl Iterator<Item = &'a Command>) -> usize {
    commands.map(Command::message_count).sum()
}
