//! What waits for the end of a restore: the retention and timers of the restored queue, and the sources of a FIFO
//! dead-letter queue, whose new dead letters would overtake the restored ones.

use crate::descriptor::Descriptor;
use crate::exact_limits::{EXACT_LIMITS, SPLIT_GROUPS};
use crate::extensions::ExtensionTag;
use crate::format::{Feature, FormatLevel};
use crate::handover::{KEEPS_ALL_IDS, WIDENING_DUE};

/// Of a restored queue: whether it is still closed.
const CLOSED: ExtensionTag = ExtensionTag::new(Feature::RestoreHolds, 50);

/// Of a source that is paused for its dead-letter queue: whether it stays paused afterwards.
const HELD_SOURCE: ExtensionTag = ExtensionTag::new(Feature::RestoreHolds, 51);

impl Descriptor {
    /// Whether its retention starts when a restore opens it.
    pub fn defers_retention(&self) -> bool {
        self.flag(CLOSED).is_some()
    }

    /// Whether it defers its retention, and the restore has not opened it yet.
    pub fn is_closed(&self) -> bool {
        self.flag(CLOSED) == Some(true)
    }

    /// Closes or opens a restored queue. Requires [`Feature::RestoreHolds`].
    pub fn set_closed(&mut self, is_closed: bool) {
        self.set_flag(CLOSED, Some(is_closed));
    }

    /// Whether it is paused until its dead-letter queue opens.
    pub fn is_held_source(&self) -> bool {
        self.flag(HELD_SOURCE).is_some()
    }

    /// Begins or ends that pause.
    pub fn set_held_source(&mut self, is_held: bool) {
        let has_own_pause = self.has_own_pause();
        self.set_flag(HELD_SOURCE, is_held.then_some(has_own_pause));
        self.paused.queue = is_held || has_own_pause;
    }

    /// Whether it is paused regardless of its dead-letter queue.
    pub fn has_own_pause(&self) -> bool {
        self.flag(HELD_SOURCE).unwrap_or(self.paused.queue)
    }

    /// Pauses or resumes it. For a held source, that takes effect when the hold ends.
    pub fn set_own_pause(&mut self, is_paused: bool) {
        match self.is_held_source() {
            true => self.set_flag(HELD_SOURCE, Some(is_paused)),
            false => self.paused.queue = is_paused,
        }
    }

    /// Whether a router of this level knows all the fields that it has to. Only partitions enforce holds and limits.
    pub fn is_routable_at(&self, level: FormatLevel) -> bool {
        let mut fields = self.extensions.iter();
        fields.all(|(tag, _)| {
            tag.level() <= level
                || [
                    CLOSED,
                    HELD_SOURCE,
                    EXACT_LIMITS,
                    SPLIT_GROUPS,
                    WIDENING_DUE,
                    KEEPS_ALL_IDS,
                ]
                .contains(&tag)
        })
    }

    /// Timers drop messages and make dead letters, even in a paused queue.
    pub(crate) fn holds_timers(&self) -> bool {
        self.is_closed() || self.is_held_source()
    }

    fn flag(&self, tag: ExtensionTag) -> Option<bool> {
        self.extensions.get(tag).map(|value| value == b"1")
    }

    fn set_flag(&mut self, tag: ExtensionTag, flag: Option<bool>) {
        let value = flag.map(|flag| vec![b'0' + u8::from(flag)]);
        self.extensions.set(tag, value);
    }
}
