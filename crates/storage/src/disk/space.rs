//! What is left on the disk, and what it is left for.
//!
//! Receives and deletes make room, and they are entries too: a disk on which no entry fits stays full. So
//! new messages are refused while there is a reserve, and a disk that has nothing but its reserve takes
//! only what cannot be stored without it.

/// What a node's disk still takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpaceLevel {
    /// Nothing is left but the reserve for receives and deletes.
    Reserve,
    /// New messages are refused where this node is needed to store them.
    Low,
    /// Everything.
    #[default]
    Enough,
}

/// The space on a node's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskSpace {
    /// Bytes that are free.
    pub free_bytes: u64,
    /// What they are enough for.
    pub level: SpaceLevel,
}

impl DiskSpace {
    /// Whether new messages are refused where this node is needed to store them.
    pub fn refuses_sends(self) -> bool {
        self.level != SpaceLevel::Enough
    }
}

/// What the log needs of its disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Needs {
    /// The size of the next segment.
    pub(crate) segment_bytes: u64,
    /// Free beside it, for new messages to be taken.
    pub(crate) min_free_bytes: u64,
    /// The most that deleting all messages could free.
    pub(crate) reclaimable_bytes: u64,
}

impl Needs {
    /// How much has to be free for new messages. A disk that was short needs a segment more, so that
    /// the answer does not change with every segment, unless the log has no segment left to free.
    pub(crate) fn for_messages(self, was_short: bool) -> u64 {
        let can_free_more = self.reclaimable_bytes >= self.segment_bytes;
        let more = if was_short && can_free_more {
            self.segment_bytes
        } else {
            0
        };
        let needed = self.segment_bytes.saturating_add(self.min_free_bytes);
        needed.saturating_add(more)
    }

    /// With fewer free bytes, the level is [`SpaceLevel::Reserve`].
    pub(crate) fn reserve_bytes(self) -> u64 {
        self.segment_bytes.saturating_add(self.min_free_bytes / 2)
    }

    /// What so many free bytes are enough for. `before` is the level until now.
    pub(crate) fn level(self, before: SpaceLevel, free_bytes: u64, has_spares: bool) -> SpaceLevel {
        if !has_spares || free_bytes < self.reserve_bytes() {
            SpaceLevel::Reserve
        } else if free_bytes < self.for_messages(before != SpaceLevel::Enough) {
            SpaceLevel::Low
        } else {
            SpaceLevel::Enough
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEEDS: Needs = Needs {
        segment_bytes: 10,
        min_free_bytes: 100,
        reclaimable_bytes: 50,
    };

    #[test]
    fn new_messages_end_before_the_reserve_is_touched() {
        let level = |free| NEEDS.level(SpaceLevel::Enough, free, true);
        assert_eq!(level(110), SpaceLevel::Enough);
        assert_eq!(level(109), SpaceLevel::Low);
        assert_eq!(level(59), SpaceLevel::Reserve);
        assert_eq!(
            NEEDS.level(SpaceLevel::Enough, 1_000, false),
            SpaceLevel::Reserve
        );
    }

    #[test]
    fn a_disk_that_was_short_has_to_get_a_segment_more() {
        let level = |free| NEEDS.level(SpaceLevel::Low, free, true);
        assert_eq!(level(119), SpaceLevel::Low);
        assert_eq!(level(120), SpaceLevel::Enough);
    }
}
