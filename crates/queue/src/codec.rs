//! How values become bytes and come back.
//!
//! Whole numbers are LEB128 varints, byte strings carry their length first, choices are one byte
//! whose numbers are written out beside each type and never used again for something else. The
//! reader trusts nothing: a length is compared with what is left before anything is allocated.

use crate::batch::BATCH_SIZE_MAX;
use crate::ids::{MessageId, MoveTaskId, Name, PartitionId, QueueId, RequestId};

/// Why bytes are not an encoding of the expected value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end inside a value.
    #[error("unexpected end of data in {0}")]
    UnexpectedEnd(&'static str),
    /// The encoding was written by a version this program does not know.
    #[error("unknown encoding version {0}")]
    UnknownVersion(u8),
    /// The cluster was finalized by a newer release.
    #[error(
        "the cluster uses format level {0}, which this release does not support: upgrade this node"
    )]
    NewerLevel(u32),
    /// A choice byte has no meaning.
    #[error("unknown {0}: {1}")]
    UnknownTag(&'static str, u8),
    /// A value was read whole but cannot be right.
    #[error("invalid value: {0}")]
    Impossible(&'static str),
    /// Bytes are left over after the value.
    #[error("{0} trailing bytes")]
    LeftOver(usize),
}

/// The bit of each byte of a varint that announces another byte.
const CONTINUED: u64 = 0x8080_8080_8080_8080;

/// Moves each seven of 56 bits into a byte of their own.
fn spread(value: u64) -> u64 {
    let halves = (value & 0x0fff_ffff) | ((value & 0x00ff_ffff_f000_0000) << 4);
    let quarters = (halves & 0x0000_3fff_0000_3fff) | ((halves & 0x0fff_c000_0fff_c000) << 2);
    (quarters & 0x007f_007f_007f_007f) | ((quarters & 0x3f80_3f80_3f80_3f80) << 1)
}

/// The inverse of [`spread`].
fn gather(word: u64) -> u64 {
    let quarters = (word & 0x007f_007f_007f_007f) | ((word & 0x7f00_7f00_7f00_7f00) >> 1);
    let halves = (quarters & 0x0000_3fff_0000_3fff) | ((quarters & 0x3fff_0000_3fff_0000) >> 2);
    (halves & 0x0fff_ffff) | ((halves & 0x0fff_ffff_0000_0000) >> 4)
}

/// Appends values to a growing buffer.
#[derive(Debug, Default, Clone)]
pub(crate) struct Writer {
    bytes: Vec<u8>,
}

impl Writer {
    pub fn versioned(version: u8) -> Self {
        // Room for a usual command or reply, which would otherwise be reallocated several times.
        let mut bytes = Vec::with_capacity(128);
        bytes.push(version);
        Self { bytes }
    }

    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }

    /// Takes the bytes, and keeps the buffer for the next value.
    pub fn take_copy(&mut self) -> Box<[u8]> {
        let copy = self.bytes.as_slice().into();
        self.bytes.clear();
        copy
    }

    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    pub fn byte(&mut self, value: u8) {
        self.bytes.push(value);
    }

    pub fn flag(&mut self, value: bool) {
        self.byte(u8::from(value));
    }

    #[inline]
    pub fn number(&mut self, value: u64) {
        match value {
            ..0x80 => self.bytes.push(value as u8),
            _ => self.long_number(value),
        }
    }

    fn long_number(&mut self, mut value: u64) {
        // Up to eight bytes are written as one word. A handle alone has two times of six.
        if value < 1 << 56 {
            let bytes = value.ilog2() as usize / 7 + 1;
            let word = spread(value) | (CONTINUED >> 8 >> (64 - 8 * bytes));
            let end = self.bytes.len() + bytes;
            self.bytes.extend_from_slice(&word.to_le_bytes());
            return self.bytes.truncate(end);
        }
        while value >= 0x80 {
            self.bytes.push((value as u8) | 0x80);
            value >>= 7;
        }
        self.bytes.push(value as u8);
    }

    /// Small numbers of either sign take little space.
    pub fn signed(&mut self, value: i64) {
        self.number(((value << 1) ^ (value >> 63)).cast_unsigned());
    }

    pub fn length(&mut self, value: usize) {
        self.number(value as u64);
    }

    pub fn optional_number(&mut self, value: Option<u64>) {
        self.flag(value.is_some());
        if let Some(value) = value {
            self.number(value);
        }
    }

    pub fn blob(&mut self, value: &[u8]) {
        self.length(value.len());
        self.bytes.extend_from_slice(value);
    }

    pub fn text(&mut self, value: &str) {
        self.blob(value.as_bytes());
    }

    pub fn queue(&mut self, value: QueueId) {
        self.number(value.0);
    }

    pub fn partition(&mut self, value: PartitionId) {
        self.number(u64::from(value.0));
    }

    pub fn request_id(&mut self, value: RequestId) {
        self.bytes.extend_from_slice(&value.0.to_be_bytes());
    }

    pub fn move_task(&mut self, value: MoveTaskId) {
        self.bytes.extend_from_slice(&value.0.to_be_bytes());
    }

    pub fn message_id(&mut self, value: MessageId) {
        self.bytes.extend_from_slice(&value.0);
    }

    pub fn name(&mut self, value: Name) {
        self.number(value.index);
        self.number(u64::from(value.ordinal));
    }
}

/// Takes values off the front of a byte string.
#[derive(Debug)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Opens an encoding whose first byte must be `version`.
    pub fn versioned(bytes: &'a [u8], version: u8) -> Result<Self, DecodeError> {
        let mut reader = Self { rest: bytes };
        match reader.byte("version")? {
            found if found == version => Ok(reader),
            found => Err(DecodeError::UnknownVersion(found)),
        }
    }

    pub fn finish(self) -> Result<(), DecodeError> {
        match self.rest.len() {
            0 => Ok(()),
            left => Err(DecodeError::LeftOver(left)),
        }
    }

    fn take(&mut self, count: usize, what: &'static str) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self
            .rest
            .split_at_checked(count)
            .ok_or(DecodeError::UnexpectedEnd(what))?;
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self, what: &'static str) -> Result<[u8; N], DecodeError> {
        let taken = self.take(N, what)?;
        taken
            .try_into()
            .map_err(|_| DecodeError::UnexpectedEnd(what))
    }

    pub fn byte(&mut self, what: &'static str) -> Result<u8, DecodeError> {
        Ok(self.array::<1>(what)?[0])
    }

    /// Passes over the next byte if it is this one.
    pub fn skips(&mut self, byte: u8) -> bool {
        let rest = self.rest.strip_prefix(&[byte]);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    pub fn flag(&mut self, what: &'static str) -> Result<bool, DecodeError> {
        match self.byte(what)? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(DecodeError::UnknownTag(what, other)),
        }
    }

    pub fn signed(&mut self, what: &'static str) -> Result<i64, DecodeError> {
        let folded = self.number(what)?;
        Ok((folded >> 1).cast_signed() ^ -(folded & 1).cast_signed())
    }

    #[inline]
    pub fn number(&mut self, what: &'static str) -> Result<u64, DecodeError> {
        if let [byte @ 0..0x80, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok(u64::from(*byte));
        }
        if let Some(word) = self.rest.first_chunk().copied().map(u64::from_le_bytes)
            && let ends @ 1.. = !word & CONTINUED
        {
            self.rest = &self.rest[ends.trailing_zeros() as usize / 8 + 1..];
            return Ok(gather(word & (ends ^ (ends - 1))));
        }
        self.number_bytewise(what)
    }

    fn number_bytewise(&mut self, what: &'static str) -> Result<u64, DecodeError> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte(what)?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                return Err(DecodeError::Impossible(what));
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(DecodeError::Impossible(what))
    }

    pub fn small<T: TryFrom<u64>>(&mut self, what: &'static str) -> Result<T, DecodeError> {
        T::try_from(self.number(what)?).map_err(|_| DecodeError::Impossible(what))
    }

    /// The length of a list whose items take at least one byte each: never more than is left, so a
    /// damaged length cannot ask for memory.
    pub fn length(&mut self, what: &'static str) -> Result<usize, DecodeError> {
        let length: usize = self.small(what)?;
        if length > self.rest.len() {
            return Err(DecodeError::UnexpectedEnd(what));
        }
        Ok(length)
    }

    pub fn list<T>(
        &mut self,
        what: &'static str,
        mut item: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let length = self.length(what)?;
        // The length is untrusted, so the reservation is in proportion to the input, and longer lists grow as they are read.
        const RESERVED_PER_BYTE: usize = 32;
        let affordable = self.rest.len() * RESERVED_PER_BYTE / size_of::<T>().max(1);
        let mut items = Vec::with_capacity(length.min(affordable).min(BATCH_SIZE_MAX.into()));
        for _ in 0..length {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub fn optional_number(&mut self, what: &'static str) -> Result<Option<u64>, DecodeError> {
        Ok(if self.flag(what)? {
            Some(self.number(what)?)
        } else {
            None
        })
    }

    pub fn blob(&mut self, what: &'static str) -> Result<&'a [u8], DecodeError> {
        let length = self.length(what)?;
        self.take(length, what)
    }

    pub fn text(&mut self, what: &'static str) -> Result<&'a str, DecodeError> {
        std::str::from_utf8(self.blob(what)?).map_err(|_| DecodeError::Impossible(what))
    }

    pub fn queue(&mut self) -> Result<QueueId, DecodeError> {
        Ok(QueueId(self.number("queue id")?))
    }

    pub fn partition(&mut self) -> Result<PartitionId, DecodeError> {
        Ok(PartitionId(self.small("partition id")?))
    }

    pub fn request_id(&mut self) -> Result<RequestId, DecodeError> {
        Ok(RequestId(u128::from_be_bytes(self.array("request id")?)))
    }

    pub fn move_task(&mut self) -> Result<MoveTaskId, DecodeError> {
        Ok(MoveTaskId(u128::from_be_bytes(self.array("move task")?)))
    }

    pub fn message_id(&mut self) -> Result<MessageId, DecodeError> {
        Ok(MessageId(self.array("message id")?))
    }

    pub fn name(&mut self) -> Result<Name, DecodeError> {
        let index = self.number("name's index")?;
        let ordinal = self.small("name's ordinal")?;
        Ok(Name { index, ordinal })
    }
}

#[cfg(test)]
mod tests {
    use super::{DecodeError, Reader, Writer};
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn numbers_come_back(value: u64) {
            let mut writer = Writer::versioned(7);
            writer.number(value);
            let bytes = writer.finish();
            let mut reader = Reader::versioned(&bytes, 7).unwrap();
            prop_assert_eq!(reader.number("value"), Ok(value));
            prop_assert_eq!(reader.finish(), Ok(()));
        }
    }

    #[test]
    fn numbers_of_every_length_are_leb128_whatever_follows() {
        for (bits, pattern) in (0..64).flat_map(|bits| {
            [u64::MAX, 1 << 63, 0x9e37_79b9_7f4a_7c15].map(|pattern| (bits, pattern))
        }) {
            let value = pattern >> bits;
            let groups = (0..=value.ilog2() / 7).map(|group| value >> (7 * group));
            let expected = groups.map(|rest| (rest as u8 & 0x7f) | (u8::from(rest > 0x7f) << 7));
            let mut writer = Writer::default();
            writer.number(value);
            let bytes = writer.finish();
            assert_eq!(bytes, Vec::from_iter(expected));
            for after in [&[][..], &[0; 8], &[0xff; 8]] {
                let mut reader = Reader {
                    rest: &[&bytes[..], after].concat(),
                };
                assert_eq!(reader.number("value"), Ok(value));
                assert_eq!(reader.rest, after);
            }
        }
    }

    #[test]
    fn refuses_a_number_longer_than_64_bits() {
        let mut bytes = vec![1];
        bytes.extend([0xff; 9]);
        bytes.push(0x02);
        let mut reader = Reader::versioned(&bytes, 1).unwrap();
        assert_eq!(
            reader.number("value"),
            Err(DecodeError::Impossible("value"))
        );
    }

    #[test]
    fn refuses_a_length_beyond_the_bytes() {
        let bytes = [1, 0xff, 0xff, 0xff, 0x7f];
        let mut reader = Reader::versioned(&bytes, 1).unwrap();
        assert_eq!(reader.blob("blob"), Err(DecodeError::UnexpectedEnd("blob")));
    }
}
