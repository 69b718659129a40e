//! Scheduled messages: those that enter their queue only when their delay ends, so that their retention and their
//! position in a FIFO group start then.
//!
//! Invariants: every message is in the order of its clock; only messages here have a group here.

use std::sync::Arc;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, variants};
use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;
use crate::messages::live_run::{LiveRun, collect_sorted};
use crate::options::Priority;
use crate::shared::SharedMap;

/// Memory of one message: 32 bytes by name, and 16 by time in a map that is two thirds full.
const SCHEDULED_BYTES: usize = 32 + 16 * 3 / 2;
/// Memory of a message's group besides its text: 24 bytes in a map that is nearly full, and its allocation.
const GROUP_BYTES: usize = 24 * 8 / 7 + 16;

/// The clock that ends a delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clock {
    /// Log time, which no wall clock moves, and which covers an outage of as long as a short delay.
    Log,
    /// The time of day, which an outage of any length does not shift.
    Day,
}

/// One time on both clocks, in ms.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    pub now: u64,
    pub day_ms: u64,
}

/// A scheduled message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Scheduled {
    pub clock: Clock,
    pub due: u64,
    pub size_bytes: u32,
    /// Zero without one.
    pub ttl_seconds: u32,
    pub priority: Priority,
}

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct ScheduledMessages {
    by_name: ChunkedMap<PackedName, Scheduled>,
    /// One order for each clock.
    by_due: [ChunkedMap<(u64, PackedName), ()>; 2],
    groups: SharedMap<PackedName, Box<str>>,
    group_bytes: usize,
    stored_bytes: u64,
}

impl Moment {
    pub fn on(self, clock: Clock) -> u64 {
        match clock {
            Clock::Log => self.now,
            Clock::Day => self.day_ms,
        }
    }
}

impl ScheduledMessages {
    pub fn len(&self) -> u64 {
        self.by_name.len() as u64
    }

    pub fn contains(&self, name: PackedName) -> bool {
        self.by_name.get(name).is_some()
    }

    pub fn size_bytes(&self, name: PackedName) -> Option<u32> {
        self.by_name.get(name).map(|message| message.size_bytes)
    }

    /// Adds a message that is not here yet.
    pub fn insert(&mut self, name: PackedName, message: Scheduled, group: Option<&str>) {
        self.by_name.insert(name, message);
        self.by_due[message.clock as usize].insert((message.due, name), ());
        self.stored_bytes += u64::from(message.size_bytes);
        if let Some(group) = group {
            self.group_bytes += group.len();
            self.groups.insert(name, group.into());
        }
    }

    /// Removes a message, and returns it with its group.
    pub fn remove(&mut self, name: PackedName) -> Option<(Scheduled, Option<Arc<str>>)> {
        let message = self.by_name.remove(name)?;
        self.by_due[message.clock as usize].remove((message.due, name));
        self.stored_bytes -= u64::from(message.size_bytes);
        let group = self.groups.remove(&name);
        self.group_bytes -= group.as_deref().map_or(0, str::len);
        Some((message, group.map(Arc::from)))
    }

    /// Cancels every time to live. It visits every message.
    pub fn cancel_ttls(&mut self) {
        self.by_name.update_all(|it| it.ttl_seconds = 0);
    }

    /// Moves the due times with a step of the time of day, for the messages of the entries from `first_index` on.
    pub fn follow_step(&mut self, step_ms: i64, first_index: u64) {
        let by_day = &mut self.by_due[Clock::Day as usize];
        for ((due, name), ()) in std::mem::take(by_day).iter() {
            let moved_ms = if name.index() < first_index {
                0
            } else {
                step_ms
            };
            let due = due.saturating_add_signed(moved_ms);
            by_day.insert((due, name), ());
            self.by_name
                .get_mut(name)
                .expect("a due message exists")
                .due = due;
        }
    }

    pub fn group(&self, name: PackedName) -> Option<&str> {
        self.groups.get(&name).map(|it| &**it)
    }

    /// When the next message on a clock is due.
    pub fn next_due(&self, clock: Clock) -> Option<u64> {
        self.by_due[clock as usize].first().map(|((at, _), ())| at)
    }

    /// The message that has been due for longest, and for how many ms.
    pub fn due(&self, moment: Moment) -> Option<(PackedName, u64)> {
        let overdue = |clock: Clock| {
            let ((due, name), ()) = self.by_due[clock as usize].first()?;
            Some((std::cmp::Reverse(moment.on(clock).checked_sub(due)?), name))
        };
        let both = [Clock::Log, Clock::Day].into_iter().filter_map(overdue);
        both.min().map(|(overdue, name)| (name, overdue.0))
    }

    /// The messages after a name, by name.
    pub fn after(&self, name: PackedName) -> impl Iterator<Item = (PackedName, Scheduled)> {
        let from = self.by_name.range_from(name);
        from.skip_while(move |(found, _)| *found <= name)
    }

    pub fn stored_bytes(&self) -> u64 {
        self.stored_bytes
    }

    /// Estimated memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.by_name.len() * SCHEDULED_BYTES + self.groups.len() * GROUP_BYTES + self.group_bytes
    }

    pub fn collect_live_runs(&self, live: &mut Vec<LiveRun>) {
        collect_sorted(self.by_name.iter().map(|(name, _)| name), live);
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.by_name.len());
        let mut groups = self.groups.iter().peekable();
        for (name, message) in self.by_name.iter() {
            (name, message).write(writer);
            let group = groups.next_if(|(other, _)| *other == name);
            writer.flag(group.is_some());
            if let Some((_, group)) = group {
                writer.text(group);
            }
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut messages = Self::default();
        for _ in 0..reader.length("scheduled messages")? {
            let (name, message) = Coded::read(reader, "scheduled message")?;
            let group = reader.flag("group")?.then(|| reader.text("group"));
            if messages.contains(name) {
                return Err(DecodeError::Impossible("a message scheduled twice"));
            }
            messages.insert(name, message, group.transpose()?);
        }
        Ok(messages)
    }
}

fields! { Scheduled { clock, due, size_bytes, ttl_seconds, priority } }
variants!(Clock { 1 => Log, 2 => Day, });
