//! The sizes of a slice's messages, without one number per message.
//!
//! Messages with consecutive names share a *window*, which has their number and the sum of their
//! bytes. A message that is removed takes an equal share of the bytes with it. Once all messages of
//! a window are gone, each byte was counted exactly once.
//!
//! Until then a share may differ from the message's real size. A window therefore holds only
//! messages of one [`size_class`]: the error is below a factor of four, or below 4 KiB where all
//! messages are smaller than that.
//!
//! Messages of releases that did not count sizes are in no window and count nothing.
//!
//! Invariants: every other message of the slice is in the last window that starts at or before its
//! name; no window is empty; `total` is the sum of their bytes.

use crate::codec::{DecodeError, Reader, Writer};
use crate::ids::PackedName;
use crate::messages::chunked_map::ChunkedMap;
use crate::messages::untouched::NameRange;

/// Messages in a window: one costs 18 bytes of memory, a fiftieth of a byte for each.
const WINDOW_MESSAGES: u32 = 1 << 10;

/// What one message counts at most: four times what SQS allows, so that a window's bytes have 32 bits.
const MESSAGE_BYTES_MAX: u32 = (1 << 22) - 1;

/// Smaller messages share windows whatever their size: separate windows would cost too much memory.
const SMALL_BITS: u32 = 12;

/// Memory of one window: its entry in a map that is 7/8 full.
const WINDOW_BYTES: usize = 16 * 8 / 7;

/// The number and the total size of some messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Window {
    messages: u32,
    bytes: u32,
}

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct Sizes {
    /// By the name of the first message that was in it.
    windows: ChunkedMap<PackedName, Window>,
    total: u64,
    /// The number of windows above the smallest class. It is not stored.
    large_windows: usize,
}

/// Which messages may share a window: those below 4 KiB, and then by factors of four.
fn size_class(bytes: u32) -> u32 {
    (u32::BITS - (bytes >> SMALL_BITS).leading_zeros()).div_ceil(2)
}

impl Window {
    fn is_large(self) -> bool {
        size_class(self.bytes / self.messages) > 0
    }

    fn takes(self, bytes: u32) -> bool {
        // The mean of messages of one class is in that class.
        let is_alike = size_class(self.bytes / self.messages) == size_class(bytes);
        self.messages < WINDOW_MESSAGES && is_alike
    }
}

impl Sizes {
    /// Counts a message whose name is higher than all others.
    pub fn add(&mut self, name: PackedName, bytes: u32) {
        let bytes = bytes.min(MESSAGE_BYTES_MAX);
        self.total += u64::from(bytes);
        match self.windows.last_mut().filter(|last| last.takes(bytes)) {
            Some(last) => {
                last.messages += 1;
                last.bytes += bytes;
            }
            None => self.insert(name, Window { messages: 1, bytes }),
        }
    }

    fn insert(&mut self, start: PackedName, window: Window) {
        self.large_windows += usize::from(window.is_large());
        self.windows.insert(start, window);
    }

    /// Whether any message has 4 KiB or more.
    pub fn has_large(&self) -> bool {
        self.large_windows > 0
    }

    /// The bytes that a message counts.
    pub fn estimate(&self, name: PackedName) -> u32 {
        let window = self.windows.last_until(name);
        window.map_or(0, |(_, window)| window.bytes / window.messages)
    }

    /// Removes a message and returns the bytes that it counted.
    pub fn take(&mut self, name: PackedName) -> u32 {
        match self.windows.last_until(name) {
            Some((start, _)) => self.take_from(start, 1),
            None => 0,
        }
    }

    /// Removes the messages of a range.
    pub fn take_range(&mut self, range: NameRange) {
        for (start, messages) in self.windows_of(range) {
            self.take_from(start, messages);
        }
    }

    /// The windows that the messages of a range are in, with the number in each.
    fn windows_of(&self, range: NameRange) -> Vec<(PackedName, u32)> {
        let first = self.windows.last_until(range.first());
        let from = first.map_or(range.first(), |(start, _)| start);
        let starts = self.windows.range_from(from).map(|(start, _)| start);
        let starts: Vec<PackedName> = starts.take_while(|start| *start <= range.last()).collect();
        let ends = starts.iter().skip(1).map(|end| range.names_before(*end));
        let ends = ends.chain([range.messages()]);
        let counted = starts.iter().zip(ends);
        let counted = counted.map(|(start, end)| (*start, end - range.names_before(*start)));
        let counted = counted.filter(|(_, messages)| *messages > 0);
        counted
            .map(|(start, messages)| (start, messages as u32))
            .collect()
    }

    fn take_from(&mut self, start: PackedName, messages: u32) -> u32 {
        let window = self
            .windows
            .get_mut(start)
            .expect("the window was just found");
        let share = u64::from(window.bytes) * u64::from(messages) / u64::from(window.messages);
        // At most all bytes of a window, which have 32 bits.
        let share = share as u32;
        let before = *window;
        window.messages -= messages;
        window.bytes -= share;
        if window.messages == 0 {
            self.large_windows = self
                .large_windows
                .saturating_sub(usize::from(before.is_large()));
            self.windows.remove(start);
        }
        self.total -= u64::from(share);
        share
    }

    /// The bytes of all messages.
    pub fn total(&self) -> u64 {
        self.total
    }

    pub fn is_empty(&self) -> bool {
        self.windows.len() == 0
    }

    /// Estimated memory, in bytes.
    pub fn bytes(&self) -> usize {
        self.windows.len() * WINDOW_BYTES
    }

    /// Whether the windows hold exactly these messages: whole ranges and single ones.
    pub fn check(
        &self,
        ranges: impl Iterator<Item = NameRange>,
        single: impl Iterator<Item = PackedName>,
    ) -> Result<(), &'static str> {
        let mut found: ChunkedMap<PackedName, u64> = ChunkedMap::default();
        let mut count = |start: PackedName, messages: u32| {
            let before = found.get(start).unwrap_or(0);
            found.insert(start, before + u64::from(messages));
        };
        let in_ranges = ranges.flat_map(|range| self.windows_of(range));
        in_ranges.for_each(|(start, messages)| count(start, messages));
        let single = single.filter_map(|name| self.windows.last_until(name));
        single.for_each(|(start, _)| count(start, 1));
        let counted = self.windows.iter();
        let counted = counted.map(|(start, window)| (start, u64::from(window.messages)));
        if !found.iter().eq(counted) {
            return Err("the windows of sizes have the slice's messages");
        }
        let bytes = self.windows.iter().map(|(_, it)| u64::from(it.bytes));
        (bytes.sum::<u64>() == self.total)
            .then_some(())
            .ok_or("the bytes of a slice are those of its windows")
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.windows.len());
        for (start, window) in self.windows.iter() {
            writer.number(start.bits());
            writer.number(u64::from(window.messages));
            writer.number(u64::from(window.bytes));
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut sizes = Self::default();
        for (start, window) in reader.list("windows of sizes", read_window)? {
            let rises = sizes.windows.last().is_none_or(|(last, _)| last < start);
            if !rises {
                return Err(DecodeError::Impossible("order of windows of sizes"));
            }
            sizes.insert(start, window);
            sizes.total += u64::from(window.bytes);
        }
        Ok(sizes)
    }
}

fn read_window(reader: &mut Reader<'_>) -> Result<(PackedName, Window), DecodeError> {
    let impossible = DecodeError::Impossible("window of sizes");
    let start = PackedName::from_bits(reader.number("start of a window")?);
    let window = Window {
        messages: reader.small("messages of a window")?,
        bytes: reader.small("bytes of a window")?,
    };
    let fits = (1..=WINDOW_MESSAGES).contains(&window.messages)
        && u64::from(window.bytes) <= u64::from(window.messages) * u64::from(MESSAGE_BYTES_MAX);
    match start {
        Some(start) if fits => Ok((start, window)),
        Some(_) | None => Err(impossible),
    }
}

#[cfg(test)]
mod tests {
    use super::{MESSAGE_BYTES_MAX, Sizes, WINDOW_MESSAGES, size_class};
    use crate::ids::PackedName;
    use crate::messages::untouched::UntouchedMessages;
    use proptest::collection::vec;
    use proptest::prelude::*;

    #[test]
    fn classes_begin_at_4_kib_and_grow_by_four() {
        let class = |kib: u32| size_class(kib << 10);
        assert_eq!([0, 1, 3].map(class), [0; 3]);
        assert_eq!(size_class(4_095), 0);
        assert_eq!([4, 15].map(class), [1; 2]);
        assert_eq!([16, 63].map(class), [2; 2]);
        assert_eq!([64, 255, 256, 1_023, 1_024].map(class), [3, 3, 4, 4, 5]);
    }

    #[test]
    fn messages_of_one_size_count_exactly() {
        let mut sizes = Sizes::default();
        let names = || (0..5_000).map(|index| PackedName::new(index, 0));
        names().for_each(|name| sizes.add(name, 333));
        assert_eq!(
            sizes.windows.len() as u32,
            5_000_u32.div_ceil(WINDOW_MESSAGES)
        );
        for (taken, name) in names().enumerate() {
            assert_eq!(sizes.total(), (5_000 - taken as u64) * 333);
            assert_eq!(sizes.take(name), 333);
        }
        assert!(sizes.is_empty() && sizes.total() == 0);
    }

    #[test]
    fn what_is_too_large_counts_the_most_that_one_can() {
        let mut sizes = Sizes::default();
        for index in 0..u64::from(WINDOW_MESSAGES) {
            sizes.add(PackedName::new(index, 0), u32::MAX);
        }
        let all = u64::from(WINDOW_MESSAGES) * u64::from(MESSAGE_BYTES_MAX);
        assert_eq!(sizes.total(), all);
    }

    #[test]
    fn what_was_not_counted_takes_nothing_along() {
        let mut sizes = Sizes::default();
        sizes.add(PackedName::new(10, 0), 7);
        assert_eq!(sizes.take(PackedName::new(9, 65_535)), 0);
        assert_eq!(sizes.take(PackedName::new(10, 0)), 7);
    }

    /// Messages by index, ordinal and size, of which some leave one by one and the others as runs.
    fn sent() -> impl Strategy<Value = Vec<(u32, Vec<u32>)>> {
        let size = prop_oneof![3 => 1..200_u32, 1 => 1..1_048_577_u32];
        vec((0..3_u32, vec(size, 1..6)), 1..200)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

        #[test]
        fn each_byte_is_counted_once_however_messages_leave(sent in sent(), alone in vec(any::<bool>(), 7)) {
            let mut sizes = Sizes::default();
            let mut ranges = UntouchedMessages::default();
            let mut single = Vec::new();
            let mut real = 0;
            for (index, (ordinal, messages)) in (1..).zip(&sent) {
                for (ordinal, bytes) in (*ordinal..).zip(messages) {
                    let name = PackedName::new(index, ordinal);
                    sizes.add(name, *bytes);
                    real += u64::from(*bytes);
                    match alone[(index as usize + ordinal as usize) % 7] {
                        true => single.push((name, *bytes)),
                        false => ranges.push(name, 0),
                    }
                }
            }
            prop_assert_eq!(sizes.total(), real);
            let names = single.iter().map(|(name, _)| *name);
            prop_assert_eq!(sizes.check(ranges.iter(), names), Ok(()));
            for (nth, (name, bytes)) in single.iter().enumerate() {
                let share = sizes.take(*name);
                let alike = size_class(share) == size_class(*bytes);
                prop_assert!(alike, "{} counted {}", bytes, share);
                let left = single[nth + 1..].iter().map(|(name, _)| *name);
                prop_assert_eq!(sizes.check(ranges.iter(), left), Ok(()));
            }
            while let Some(range) = ranges.front() {
                sizes.take_range(range);
                ranges.drop_front();
                prop_assert_eq!(sizes.check(ranges.iter(), [].into_iter()), Ok(()));
            }
            prop_assert!(!sizes.has_large());
            prop_assert!(sizes.is_empty());
            prop_assert_eq!(sizes.total(), 0);
        }
    }
}
