//! A position in a journal, and its text form for cursors.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::MutexGuard;

use hikyaku_queue::{Name, Place, QueueId};
use hikyaku_tasks::Mutex;

/// A position in a journal: a log index, and an ordinal within that log entry. The default is the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JournalPosition(pub(super) u64);

/// A cache of where restored entries are stored, by their queue and their original position.
#[derive(Debug, Default)]
pub struct PositionMap(Mutex<BTreeMap<(QueueId, JournalPosition), JournalPosition>>);

/// A string that is not a [`JournalPosition`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a position in a journal")]
pub struct InvalidJournalPosition;

const ORDINAL_BITS: u32 = 16;
const ORDINAL_MAX: u64 = (1 << ORDINAL_BITS) - 1;

impl JournalPosition {
    /// The highest log index in the name of a message.
    pub(super) const INDEX_MAX: u64 = (1 << 40) - 1;

    pub(super) fn of(place: Place) -> Self {
        Self::named(place.name)
    }

    pub(super) fn named(name: Name) -> Self {
        Self(name.index << ORDINAL_BITS | u64::from(name.ordinal))
    }

    /// The position after everything in one log entry.
    pub(super) fn end_of(index: u64) -> Self {
        Self(index << ORDINAL_BITS | ORDINAL_MAX)
    }

    pub(super) fn index(self) -> u64 {
        self.0 >> ORDINAL_BITS
    }

    pub(super) fn place(self) -> Place {
        let name = Name {
            index: self.index(),
            ordinal: (self.0 & ORDINAL_MAX) as u32,
        };
        Place { head: name, name }
    }
}

impl PositionMap {
    pub(super) fn insert(
        &self,
        queue: QueueId,
        original: JournalPosition,
        stored: JournalPosition,
    ) {
        self.lock().insert((queue, original), stored);
    }

    /// The original and the stored position of the last known entry up to `original`, or else the start.
    pub(super) fn floor(
        &self,
        queue: QueueId,
        original: JournalPosition,
    ) -> (JournalPosition, JournalPosition) {
        let known = self.lock();
        let mut earlier = known.range((queue, JournalPosition::default())..=(queue, original));
        let last = earlier.next_back().map(|(key, stored)| (key.1, *stored));
        last.unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(QueueId, JournalPosition), JournalPosition>> {
        self.0.lock()
    }
}

/// Fourteen hexadecimal digits, which sort like the positions.
impl fmt::Display for JournalPosition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:014x}", self.0)
    }
}

impl FromStr for JournalPosition {
    type Err = InvalidJournalPosition;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let position = u64::from_str_radix(text, 16).ok().map(Self);
        position
            .filter(|it| it.index() <= Self::INDEX_MAX && it.to_string() == text)
            .ok_or(InvalidJournalPosition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_of_a_position_is_parsed() {
        for index in [0, 1, 0xabc, JournalPosition::INDEX_MAX] {
            let position = JournalPosition::end_of(index);
            assert_eq!(position.to_string().parse(), Ok(position));
            assert_eq!(JournalPosition::of(position.place()), position);
        }
        for text in ["", "1", "+0000000000001", "100000000000000", "é"] {
            assert_eq!(text.parse::<JournalPosition>(), Err(InvalidJournalPosition));
        }
    }
}
