//! The time of day, for the dates that clients read, as a difference to the log time.
//!
//! An entry may say how far the time of day is ahead of the log time from then on. Earlier entries
//! keep the difference that applied to them, so that the dates of a message never change. Before the
//! first such entry both times are the same, as in the first release.

use std::collections::BTreeMap;

use crate::codec::{DecodeError, Reader, Writer};

/// How long a difference is kept after it was replaced: as long as SQS keeps a message.
const KEPT_MS: u64 = 14 * 24 * 60 * 60 * 1_000;

/// The most differences kept. If wall clocks are set more often than once in 20 minutes for two
/// weeks, the dates of the oldest messages are no longer exact.
const KEPT_MAX: usize = 1_024;

/// The time of day minus the log time, in milliseconds, by the first log time that it applies to.
#[derive(Debug, Default, Clone)]
pub(crate) struct TimeOfDay(BTreeMap<u64, i64>);

impl TimeOfDay {
    /// The difference at the log time `time`.
    pub fn offset_at(&self, time: u64) -> i64 {
        let held = self.0.range(..=time).next_back();
        held.or_else(|| self.0.first_key_value())
            .map_or(0, |(_, offset)| *offset)
    }

    /// Sets the difference from `now` on.
    pub fn set(&mut self, now: u64, offset: i64) {
        self.0.entry(0).or_insert(0);
        if self.offset_at(now) == offset {
            return;
        }
        self.0.insert(now, offset);
        let old = now.saturating_sub(KEPT_MS);
        while self.0.keys().nth(1).is_some_and(|next| *next <= old) || self.0.len() > KEPT_MAX {
            self.0.pop_first();
        }
    }

    /// Whether no entry has set a difference.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.0.len());
        for (from, offset) in &self.0 {
            writer.number(*from);
            writer.signed(*offset);
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let held = reader.list("times of day", |reader| {
            Ok((
                reader.number("beginning of a time of day")?,
                reader.signed("time of day")?,
            ))
        })?;
        let count = held.len();
        let held: BTreeMap<u64, i64> = held.into_iter().collect();
        match held.len() == count && (1..=KEPT_MAX).contains(&count) {
            true => Ok(Self(held)),
            false => Err(DecodeError::Impossible("times of day")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_times_keep_what_held_for_them() {
        let mut day = TimeOfDay::default();
        assert_eq!(day.offset_at(5), 0);
        assert!(day.is_empty());
        day.set(50, 0);
        assert!(!day.is_empty());
        day.set(100, 7);
        day.set(200, -3);
        let offsets = [99, 100, 199, 200, u64::MAX].map(|time| day.offset_at(time));
        assert_eq!(offsets, [0, 7, 7, -3, -3]);
    }

    #[test]
    fn what_no_message_can_need_is_forgotten() {
        let mut day = TimeOfDay::default();
        for change in 0..3_000 {
            day.set(1_000 + change, change as i64 + 1);
        }
        assert_eq!(day.0.len(), KEPT_MAX);
        day.set(4_000 + KEPT_MS, 9);
        assert_eq!(day.0.len(), 2);
        assert_eq!(day.offset_at(3_999 + KEPT_MS), 3_000);
    }
}
