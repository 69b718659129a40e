//! The position of a partition in its log, and its main clock.
//!
//! **Log time** is that clock: milliseconds since the epoch, carried by each entry, never falling.
//! The leader chooses it. A deadline passes when an entry with a later log time is applied, at the
//! same entry on every replica; it needs no entry of its own. Long delays and histories use the time
//! of day, which entries also carry. Nothing in this crate reads a clock outside the log.

/// The last entry that a partition has applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Applied {
    /// Log index of the last entry.
    pub index: u64,
    /// Log time.
    pub now: u64,
}
