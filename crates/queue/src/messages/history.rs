//! The messages that were sent to a queue or published to a topic, kept for replays.
//!
//! It holds names only, as ranges. Stamps are times of day, rounded up and never falling; the exact time and the message
//! group are read from the body. A step of the wall clocks moves the stamps, but not the times in the bodies.

use crate::codec::{DecodeError, Reader, Writer};
use crate::command::LATEST_LOG_TIME;
use crate::ids::PackedName;
use crate::messages::live_run::LiveRun;
use crate::messages::sizes::Sizes;
use crate::messages::tracked::STAMP_MS;
use crate::messages::untouched::{NAME_RANGE_BYTES, UntouchedMessages};

/// Widens a period for the rounding of stamps, and for small differences between clocks, in ms.
const MARGIN_MS: u64 = 2 * STAMP_MS;

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct History {
    names: UntouchedMessages,
    sizes: Sizes,
}

/// The part of a history that has every message of a period, and perhaps a few more.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Span {
    /// The name before its first message.
    pub after: PackedName,
    /// Its last message.
    pub through: PackedName,
}

impl History {
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Adds a message whose name is higher than all others.
    pub fn push(&mut self, name: PackedName, day_ms: u64, size_bytes: u32) {
        let stamp = day_ms.min(LATEST_LOG_TIME).next_multiple_of(STAMP_MS);
        let latest = self.names.back().map_or(0, |it| it.sent_at());
        self.names.push(name, stamp.max(latest));
        self.sizes.add(name, size_bytes);
    }

    pub fn contains(&self, name: PackedName) -> bool {
        self.names.contains(name)
    }

    pub fn remove(&mut self, name: PackedName) {
        if self.names.remove(name).is_some() {
            self.sizes.take(name);
        }
    }

    /// The stamp of the oldest message.
    pub fn oldest(&self) -> Option<u64> {
        self.names.front().map(|it| it.sent_at())
    }

    /// The name of the latest message, or one below all names.
    pub fn last(&self) -> PackedName {
        let last = self.names.back().map(|it| it.last());
        last.unwrap_or(PackedName::BEFORE_ALL)
    }

    /// The name of the latest message before an entry, or one below all names. It visits every earlier range.
    pub fn last_before(&self, index: u64) -> PackedName {
        let earlier = self
            .names
            .iter()
            .take_while(|range| range.last().index() < index);
        earlier.fold(PackedName::BEFORE_ALL, |_, range| range.last())
    }

    /// Moves the stamps with a step of the time of day, so that the messages of the entries from `first_index` on keep their
    /// age. A step back must move all stamps.
    pub fn follow_step(&mut self, step_ms: i64, first_index: u64) {
        self.names.restamp(|range| {
            let moved_ms = if range.last().index() < first_index {
                0
            } else {
                step_ms
            };
            range
                .sent_at()
                .saturating_add_signed(moved_ms)
                .min(LATEST_LOG_TIME)
        });
    }

    /// Drops up to `budget` ranges that were sent at or before `horizon`.
    pub fn trim(&mut self, horizon: u64, budget: usize) {
        for _ in 0..budget {
            let Some(range) = self.names.front().filter(|it| it.sent_at() <= horizon) else {
                return;
            };
            self.sizes.take_range(range);
            self.names.drop_front();
        }
    }

    pub fn span(&self, from_ms: u64, until_ms: u64) -> Span {
        let last = |stamp| self.names.last_stamped_until(stamp);
        let last = |stamp| last(stamp).unwrap_or(PackedName::BEFORE_ALL);
        Span {
            after: last(from_ms.saturating_sub(MARGIN_MS)),
            through: last(until_ms.saturating_add(MARGIN_MS)),
        }
    }

    /// How many messages the whole history has.
    pub fn messages(&self) -> u64 {
        self.names.messages()
    }

    /// How many messages a span has. It visits every range.
    pub fn count(&self, Span { after, through }: Span) -> u64 {
        let ranges = self.names.iter();
        let ranges = ranges.filter(|it| it.last() > after && it.first() <= through);
        ranges.map(|it| it.messages()).sum()
    }

    /// The names after one, in order.
    pub fn after(&self, name: PackedName) -> impl Iterator<Item = PackedName> {
        self.names.names_after(name).map(|(name, _)| name)
    }

    /// The stamps of those names.
    pub fn stamps_after(&self, name: PackedName) -> impl Iterator<Item = u64> {
        self.names.names_after(name).map(|(_, stamp)| stamp)
    }

    /// All names in order, with their stamps.
    pub fn stamped(&self) -> impl Iterator<Item = (PackedName, u64)> {
        self.names.names()
    }

    pub fn stored_bytes(&self) -> u64 {
        self.sizes.total()
    }

    /// Estimated memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.names.len() * NAME_RANGE_BYTES + self.sizes.bytes()
    }

    pub fn collect_live_runs(&self, live: &mut Vec<LiveRun>) {
        live.extend(self.names.iter().map(LiveRun::from));
    }

    pub fn check(&self) -> Result<(), &'static str> {
        self.names.check()?;
        self.sizes.check(self.names.iter(), std::iter::empty())
    }

    pub fn write(&self, writer: &mut Writer) {
        self.names.write(writer);
        self.sizes.write(writer);
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            names: UntouchedMessages::read(reader)?,
            sizes: Sizes::read(reader)?,
        })
    }
}
