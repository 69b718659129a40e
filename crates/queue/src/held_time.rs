//! The difference between the wall clocks and the time of day that a leader has not accepted yet.
//!
//! It is in the log, so that a leader after a restart can tell an earlier step of the wall clocks from the outage.
//!
//! During a held outage, a group has two times. The time of day decides what is due, because that cannot be undone. The
//! *effective time* includes the outage, and dates what is written, because a correction of the clocks can move a date back.

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields};

/// A smaller change of the time of day is no step, in ms. It arises when a clock is first synchronized, or a virtual machine
/// was paused.
pub const STEP_MS_MAX: u64 = 30_000;

/// See the module. The default means that the time of day follows the wall clocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HeldTime {
    /// How far the wall clocks are ahead of the time of day, in ms.
    pub ahead_ms: i64,
    /// The part of `ahead_ms` that arose while the group was running.
    pub step_ms: i64,
    /// Whether the group has had an outage whose length is not accepted yet.
    pub has_outage: bool,
}

impl HeldTime {
    /// How far the effective time is ahead of the time of day, in ms.
    pub fn outage_ms(self) -> u64 {
        if self.has_outage {
            self.ahead_ms.max(0).unsigned_abs()
        } else {
            0
        }
    }
}

/// A fall of the effective time, because the wall clocks were corrected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClockCorrection {
    /// The log time of its entry.
    pub logged_at: u64,
    /// How far the clocks were ahead.
    pub error_ms: u64,
}

fields! { ClockCorrection { logged_at, error_ms } }

/// An outage that a partition holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeldOutage {
    /// The index of the first entry after the outage.
    pub first_index: u64,
    /// See [`HeldTime::outage_ms`].
    pub length_ms: u64,
}

/// The shortest outage that explains wall clocks which are `ahead_ms` ahead of the time of day, in ms.
///
/// Before the outage they were `earlier_ms` ahead. They may have been corrected since then.
pub fn shortest_outage_ms(ahead_ms: i64, earlier_ms: i64) -> u64 {
    [ahead_ms, ahead_ms.saturating_sub(earlier_ms)]
        .into_iter()
        .filter(|outage_ms| outage_ms.saturating_add_unsigned(STEP_MS_MAX) >= 0)
        .min()
        .map_or(0, |outage_ms| outage_ms.max(0).unsigned_abs())
}

impl Coded for HeldTime {
    fn write(&self, writer: &mut Writer) {
        writer.signed(self.ahead_ms);
        writer.signed(self.step_ms);
        writer.flag(self.has_outage);
    }

    fn read(reader: &mut Reader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        Ok(Self {
            ahead_ms: reader.signed(what)?,
            step_ms: reader.signed(what)?,
            has_outage: reader.flag(what)?,
        })
    }
}
