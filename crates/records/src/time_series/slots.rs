//! The units of time of all series.

use std::ops::Range;

/// A period of [`SLOT_MS`], numbered from the epoch.
pub type Slot = u32;

pub const SLOT_SECONDS: u32 = 10;
pub const SLOT_MS: u64 = SLOT_SECONDS as u64 * 1_000;

/// Slots in a minute.
pub const MINUTE: u32 = 60 / SLOT_SECONDS;
/// Slots in a bucket, which is the resolution after the first hour.
pub const BUCKET: u32 = 5 * MINUTE;
pub const HOUR: u32 = 60 * MINUTE;
pub const DAY: u32 = 24 * HOUR;

/// How far back a chart goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeriesRange {
    /// In steps of ten seconds.
    Hour,
    /// In steps of five minutes.
    Day,
}

impl SeriesRange {
    /// Slots in a step.
    pub(super) fn step(self) -> u32 {
        match self {
            Self::Hour => 1,
            Self::Day => BUCKET,
        }
    }

    /// The first slot of a chart that ends before `end`.
    pub(super) fn start(self, end: Slot) -> Slot {
        let length = match self {
            Self::Hour => HOUR,
            Self::Day => DAY,
        };
        end.next_multiple_of(self.step()).saturating_sub(length)
    }

    /// The slots of each point. The last step may be shorter than the others.
    pub(super) fn steps(self, end: Slot) -> impl Iterator<Item = Range<Slot>> {
        let starts = (self.start(end)..end).step_by(self.step() as usize);
        starts.map(move |start| start..end.min(start + self.step()))
    }
}

/// The slot that contains a time.
pub fn slot_at(ms: u64) -> Slot {
    (ms / SLOT_MS) as Slot
}

/// The slot whose start is nearest to a time.
pub fn nearest_slot(ms: u64) -> Slot {
    slot_at(ms + SLOT_MS / 2)
}

/// When a slot starts, in ms since the epoch.
pub fn start_ms(slot: Slot) -> u64 {
    u64::from(slot) * SLOT_MS
}

/// The start of the latest bucket that is safely more than `age` slots before `now`.
pub fn bucket_before(now: Slot, age: u32) -> Slot {
    now.saturating_sub(age + MINUTE) / BUCKET * BUCKET
}
