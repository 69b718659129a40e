//! Messages that were never received, as ranges of names.
//!
//! Under a steady load consecutive entries bring the same number of messages at the same ordinals.
//! One range covers up to 255 such entries in 16 bytes, so that a backlog costs memory per range and
//! not per message. Messages are added at the end and removed at the front, by a receive or at the
//! end of their retention. An operator may remove any of them.
//!
//! Invariants: names rise strictly through the ranges, and stamps never fall.

use crate::codec::{DecodeError, Reader, Writer};
use crate::ids::PackedName;
use crate::shared::SharedDeque;

const STAMP_BITS: u32 = 44;
const ENTRIES_LIMIT: u64 = 1 << 8;
const COUNT_LIMIT: u64 = 1 << 12;

/// Memory of one range. A deque doubles when it is full and halves at a quarter; this assumes three
/// quarters.
pub(crate) const NAME_RANGE_BYTES: usize = 16 * 4 / 3;

/// Consecutive entries with `count` messages each, from the same ordinal on, and one stamp.
///
/// Packed: 44 bits of stamp, 8 of entries, 12 of count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NameRange {
    first: PackedName,
    packed: u64,
}

impl NameRange {
    fn new(first: PackedName, sent_at: u64, entries: u64, count: u64) -> Self {
        assert!(sent_at < 1 << STAMP_BITS, "stamps have 44 bits");
        assert!(
            (1..ENTRIES_LIMIT).contains(&entries),
            "a range covers 1 to 255 entries"
        );
        assert!(
            (1..COUNT_LIMIT).contains(&count),
            "an entry of a range has 1 to 4095 messages"
        );
        Self {
            first,
            packed: sent_at << 20 | entries << 12 | count,
        }
    }

    pub fn first(self) -> PackedName {
        self.first
    }

    pub fn sent_at(self) -> u64 {
        self.packed >> 20
    }

    pub fn entries(self) -> u64 {
        self.packed >> 12 & 0xff
    }

    /// Messages in each entry.
    pub fn count(self) -> u64 {
        self.packed & 0xfff
    }

    pub fn messages(self) -> u64 {
        self.entries() * self.count()
    }

    fn last_index(self) -> u64 {
        self.first.index() + self.entries() - 1
    }

    /// Whether a message is in the range.
    pub fn contains(self, name: PackedName) -> bool {
        let ordinals = self.first.ordinal()..self.first.ordinal() + self.count() as u32;
        (self.first.index()..=self.last_index()).contains(&name.index())
            && ordinals.contains(&name.ordinal())
    }

    /// How many messages of the range come before this name.
    pub fn names_before(self, name: PackedName) -> u64 {
        let Some(entry) = name.index().checked_sub(self.first.index()) else {
            return 0;
        };
        if entry >= self.entries() {
            return self.messages();
        }
        let of_entry = name.ordinal().saturating_sub(self.first.ordinal());
        entry * self.count() + u64::from(of_entry).min(self.count())
    }

    pub fn names(self) -> impl Iterator<Item = PackedName> {
        (0..self.entries()).flat_map(move |entry| {
            (0..self.count()).map(move |nth| {
                PackedName::new(
                    self.first.index() + entry,
                    self.first.ordinal() + nth as u32,
                )
            })
        })
    }

    pub fn last(self) -> PackedName {
        PackedName::new(
            self.last_index(),
            self.first.ordinal() + self.count() as u32 - 1,
        )
    }

    /// The range without its first message, as up to two ranges: the rest of the first entry, and
    /// the entries after it.
    fn without_first(self) -> (Option<Self>, Option<Self>) {
        let (index, ordinal) = (self.first.index(), self.first.ordinal());
        let rest_of_entry = (self.count() > 1).then(|| {
            let first = PackedName::new(index, ordinal + 1);
            Self::new(first, self.sent_at(), 1, self.count() - 1)
        });
        let later_entries = (self.entries() > 1).then(|| {
            let first = PackedName::new(index + 1, ordinal);
            Self::new(first, self.sent_at(), self.entries() - 1, self.count())
        });
        (rest_of_entry, later_entries)
    }

    /// The range without one of its messages, as up to four ranges in order: the entries before that of the
    /// message, the two parts of its own entry, and the entries after it.
    pub fn without(self, name: PackedName) -> impl DoubleEndedIterator<Item = Self> {
        let (index, ordinal) = (self.first.index(), self.first.ordinal());
        let (entry, nth) = (name.index() - index, name.ordinal() - ordinal);
        let part = move |entry: u64, nth: u32, entries: u64, count: u64| {
            let first =
                (entries > 0 && count > 0).then(|| PackedName::new(index + entry, ordinal + nth));
            first.map(|first| Self::new(first, self.sent_at(), entries, count))
        };
        let (count, before) = (self.count(), u64::from(nth));
        let parts = [
            part(0, 0, entry, count),
            part(entry, 0, 1, before),
            part(entry, nth + 1, 1, count - before - 1),
            part(entry + 1, 0, self.entries() - entry - 1, count),
        ];
        parts.into_iter().flatten()
    }

    /// This range and the message `name` as one range, if the message follows directly.
    fn with(self, name: PackedName) -> Option<Self> {
        let continues = self.entries() == 1
            && name.index() == self.first.index()
            && u64::from(name.ordinal()) == u64::from(self.first.ordinal()) + self.count()
            && self.count() + 1 < COUNT_LIMIT;
        continues.then(|| Self::new(self.first, self.sent_at(), 1, self.count() + 1))
    }

    /// This range and the one-entry range `next` as one range, if they have the same shape.
    fn joined(self, next: Self) -> Option<Self> {
        let same_shape = next.entries() == 1
            && next.first.index() == self.last_index() + 1
            && next.first.ordinal() == self.first.ordinal()
            && next.count() == self.count()
            && next.sent_at() == self.sent_at()
            && self.entries() + 1 < ENTRIES_LIMIT;
        let entries = self.entries() + 1;
        same_shape.then(|| Self::new(self.first, self.sent_at(), entries, self.count()))
    }

    fn write(self, writer: &mut Writer) {
        writer.number(self.first.bits());
        writer.number(self.packed);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let first = PackedName::from_bits(reader.number("range's first name")?)
            .ok_or(DecodeError::Impossible("range's first name"))?;
        let range = Self {
            first,
            packed: reader.number("range's shape")?,
        };
        let last_ordinal = u64::from(first.ordinal()) + range.count();
        let fits = range.messages() > 0
            && last_ordinal <= u64::from(crate::ids::ORDINAL_LIMIT)
            && first.index() + range.entries() <= crate::ids::INDEX_LIMIT;
        fits.then_some(range)
            .ok_or(DecodeError::Impossible("range's shape"))
    }
}

/// Messages that were never received, ordered by name.
#[derive(Debug, Default, Clone)]
pub(crate) struct UntouchedMessages {
    ranges: SharedDeque<NameRange>,
    messages: u64,
}

impl UntouchedMessages {
    /// Adds a message after all others.
    pub fn push(&mut self, name: PackedName, sent_at: u64) {
        self.messages += 1;
        if let Some(last) = self.ranges.back_mut()
            && last.sent_at() == sent_at
            && let Some(longer) = last.with(name)
        {
            *last = longer;
            return;
        }
        self.join_last();
        self.ranges.push_back(NameRange::new(name, sent_at, 1, 1));
    }

    /// Joins the last two ranges. Called when a new entry begins: until then the last range may
    /// grow.
    fn join_last(&mut self) {
        let Some(before) = self.ranges.len().checked_sub(2) else {
            return;
        };
        if let Some(joined) = self.ranges[before].joined(self.ranges[before + 1]) {
            self.ranges.pop_back();
            self.ranges[before] = joined;
        }
    }

    /// Changes every stamp, by a function that keeps their order.
    pub fn restamp(&mut self, change: impl Fn(NameRange) -> u64) {
        let ranges = self.iter().map(|range| {
            NameRange::new(range.first, change(range), range.entries(), range.count())
        });
        self.ranges = ranges.collect();
    }

    pub fn front(&self) -> Option<NameRange> {
        self.ranges.front().copied()
    }

    pub fn back(&self) -> Option<NameRange> {
        self.ranges.back().copied()
    }

    pub fn contains(&self, name: PackedName) -> bool {
        let at = self.ranges.partition_point(|range| range.last() < name);
        self.ranges
            .get(at)
            .is_some_and(|range| range.contains(name))
    }

    /// The last message whose stamp is at most this one.
    pub fn last_stamped_until(&self, stamp: u64) -> Option<PackedName> {
        let count = self.ranges.partition_point(|it| it.sent_at() <= stamp);
        Some(self.ranges[count.checked_sub(1)?].last())
    }

    /// Removes the oldest message and returns it with its stamp.
    pub fn pop(&mut self) -> Option<(PackedName, u64)> {
        let range = self.front()?;
        match range.without_first() {
            (None, None) => _ = self.ranges.pop_front(),
            (Some(rest), None) | (None, Some(rest)) => self.ranges[0] = rest,
            (Some(rest_of_entry), Some(later_entries)) => {
                self.ranges[0] = later_entries;
                self.ranges.push_front(rest_of_entry);
            }
        }
        self.messages -= 1;
        Some((range.first, range.sent_at()))
    }

    /// Removes a message, wherever it is, and returns its stamp. Costs a search, and the move of the shorter
    /// part of the ranges.
    pub fn remove(&mut self, name: PackedName) -> Option<u64> {
        let at = self.ranges.partition_point(|range| range.last() < name);
        let range = *self.ranges.get(at).filter(|range| range.contains(name))?;
        self.ranges.remove(at);
        for (place, part) in (at..).zip(range.without(name)) {
            self.ranges.insert(place, part);
        }
        self.messages -= 1;
        Some(range.sent_at())
    }

    /// Drops the whole oldest range.
    pub fn drop_front(&mut self) {
        if let Some(range) = self.ranges.pop_front() {
            self.messages -= range.messages();
        }
    }

    pub fn messages(&self) -> u64 {
        self.messages
    }

    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// The number of ranges.
    pub fn len(&self) -> usize {
        self.ranges.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = NameRange> {
        self.ranges.iter().copied()
    }

    pub fn names(&self) -> impl Iterator<Item = (PackedName, u64)> {
        self.iter()
            .flat_map(|range| range.names().map(move |name| (name, range.sent_at())))
    }

    /// The messages after a name, without a visit to those before it.
    pub fn names_after(&self, name: PackedName) -> impl Iterator<Item = (PackedName, u64)> {
        let at = self.ranges.partition_point(|range| range.last() <= name);
        let ranges = self.ranges.iter_from(at).copied();
        let names = ranges.flat_map(|range| range.names().map(move |it| (it, range.sent_at())));
        names.skip_while(move |(it, _)| *it <= name)
    }

    pub fn check(&self) -> Result<(), &'static str> {
        if self.messages != self.iter().map(NameRange::messages).sum::<u64>() {
            return Err("the ranges' count of messages is wrong");
        }
        let rising = self
            .iter()
            .zip(self.iter().skip(1))
            .all(|(one, next)| one.last() < next.first() && one.sent_at() <= next.sent_at());
        rising
            .then_some(())
            .ok_or("names and stamps rise through the ranges")
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.ranges.len());
        self.iter().for_each(|range| range.write(writer));
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let ranges = SharedDeque::from_iter(reader.list("ranges", NameRange::read)?);
        let messages = ranges.iter().map(|it| it.messages()).sum();
        Ok(Self { ranges, messages })
    }
}
