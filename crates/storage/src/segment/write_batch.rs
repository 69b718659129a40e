//! Write batches (group commit): what one write and one fdatasync cover. Format version 1.
//!
//! ```text
//! magic 4 | crc 4 | epoch 8 | salt 8 | offset 8 | durable before 8 | payload 4 | records 4 | zero 16
//! | records… | zeros up to the next sector
//! ```
//!
//! A batch starts on a sector, so a torn write never touches what was durable, and after a bad header
//! the next batch is found by looking at sectors only. Its header names the offset known
//! durable before it: the log's **mark**. A bad byte below a mark is damage, above the last mark it
//! is a torn write.

use crate::codec::{Reader, put_u32, put_u64};
use crate::disk::{DiskFile, write_all_at};
use crate::segment::record::{BodyLine, Record, Tag};
use bytes::Bytes;
use std::io::{self, IoSlice};

/// Batches start at multiples of this: what a power cut keeps or loses as a whole.
pub(crate) const SECTOR: u64 = 512;
/// The unit of the kernel's page cache. Segments are whole pages.
pub(crate) const PAGE: u64 = 4096;
/// Bytes of a batch's header.
pub(crate) const BATCH_HEADER: usize = 64;

const BATCH_MAGIC: u32 = 0x524b_5948;
/// Where the salt is in the header.
const SALT_OFFSET: usize = 16;
/// Shorter bodies are copied into the batch's buffer; a slice of their own would cost more.
const COPY_BELOW: usize = 512;
/// Room for a usual batch, so that its buffer does not have to grow.
const FIRST_BUFFER_BYTES: usize = 4 << 10;

/// The start of the next sector.
pub(crate) fn sector_up(offset: u64) -> u64 {
    offset.next_multiple_of(SECTOR)
}

/// The header of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchHeader {
    /// Where the batch starts in its segment.
    pub(crate) offset: u64,
    /// Everything below this offset was durable before the batch was written.
    pub(crate) durable_before: u64,
    /// Bytes of records.
    pub(crate) payload: u32,
    /// How many records.
    pub(crate) records: u32,
}

impl BatchHeader {
    /// Where the next batch starts.
    pub(crate) fn end(&self) -> u64 {
        sector_up(self.offset + BATCH_HEADER as u64 + u64::from(self.payload))
    }

    fn encode(&self, tag: Tag) -> [u8; BATCH_HEADER] {
        let mut out = Vec::with_capacity(BATCH_HEADER);
        put_u32(&mut out, BATCH_MAGIC);
        put_u32(&mut out, 0);
        for field in [tag.epoch, tag.salt, self.offset, self.durable_before] {
            put_u64(&mut out, field);
        }
        put_u32(&mut out, self.payload);
        put_u32(&mut out, self.records);
        let mut bytes = [0; BATCH_HEADER];
        bytes[..out.len()].copy_from_slice(&out);
        let crc = crc32c::crc32c(&bytes[8..]);
        bytes[4..8].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// The tag of the batch that starts at `offset`, if that is an intact batch of this epoch.
    pub(crate) fn tag_at(bytes: &[u8], epoch: u64, offset: u64) -> Option<Tag> {
        let salt = Reader::new(bytes.get(SALT_OFFSET..)?).u64()?;
        let tag = Tag { epoch, salt };
        BatchHeader::parse(bytes, tag, offset).map(|_| tag)
    }

    /// Parses the header of the batch that starts at `offset`.
    pub(crate) fn parse(bytes: &[u8], tag: Tag, offset: u64) -> Option<BatchHeader> {
        let bytes = bytes.get(..BATCH_HEADER)?;
        let mut reader = Reader::new(bytes);
        if reader.u32()? != BATCH_MAGIC || reader.u32()? != crc32c::crc32c(&bytes[8..]) {
            return None;
        }
        if reader.u64()? != tag.epoch || reader.u64()? != tag.salt || reader.u64()? != offset {
            return None;
        }
        Some(BatchHeader {
            offset,
            durable_before: reader.u64()?,
            payload: reader.u32()?,
            records: reader.u32()?,
        })
    }
}

enum Piece {
    /// A range of the buffer.
    Buffer(usize, usize),
    Body(Bytes),
}

/// Where a record was placed in its segment, with the crcs that the footer keeps.
#[derive(Clone, Debug)]
pub(crate) struct Placed {
    pub(crate) offset: u64,
    pub(crate) bodies: Vec<BodyLine>,
}

/// A batch being put together. Long bodies are not copied.
pub(crate) struct BatchBuilder {
    tag: Tag,
    offset: u64,
    buffer: Vec<u8>,
    pieces: Vec<Piece>,
    /// Bytes of records so far.
    payload: u64,
    records: u32,
}

impl BatchBuilder {
    pub(crate) fn new(tag: Tag, offset: u64) -> BatchBuilder {
        assert!(offset.is_multiple_of(SECTOR), "batches start on sectors");
        let mut buffer = Vec::with_capacity(FIRST_BUFFER_BYTES);
        buffer.resize(BATCH_HEADER, 0);
        BatchBuilder {
            tag,
            offset,
            buffer,
            pieces: vec![Piece::Buffer(0, BATCH_HEADER)],
            payload: 0,
            records: 0,
        }
    }

    pub(crate) fn payload(&self) -> u64 {
        self.payload
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// Where the batch starts.
    pub(crate) fn start(&self) -> u64 {
        self.offset
    }

    /// Where the next batch would start if the batch ended here.
    pub(crate) fn end(&self) -> u64 {
        sector_up(self.offset + BATCH_HEADER as u64 + self.payload)
    }

    pub(crate) fn push(&mut self, record: &Record<'_>) -> Placed {
        let offset = self.offset + BATCH_HEADER as u64 + self.payload;
        let length = record.encoded_len();
        let start = self.buffer.len();
        let lines = record.encode_head(self.tag, &mut self.buffer);
        self.extend_buffer(start);
        for body in record.bodies {
            self.push_body(body);
        }
        self.payload += length;
        self.records += 1;
        Placed {
            offset,
            bodies: lines,
        }
    }

    fn push_body(&mut self, body: &Bytes) {
        if body.len() >= COPY_BELOW {
            self.pieces.push(Piece::Body(body.clone()));
        } else {
            let start = self.buffer.len();
            self.buffer.extend_from_slice(body);
            self.extend_buffer(start);
        }
    }

    /// Covers the buffer from `start` on, joining the last piece when it ends there.
    fn extend_buffer(&mut self, start: usize) {
        let end = self.buffer.len();
        match self.pieces.last_mut() {
            Some(Piece::Buffer(_, last)) if *last == start => *last = end,
            _ => self.pieces.push(Piece::Buffer(start, end)),
        }
    }

    /// Completes the batch: its header and the zeros up to the next sector.
    pub(crate) fn finish(mut self, durable_before: u64) -> WriteBatch {
        let header = BatchHeader {
            offset: self.offset,
            durable_before,
            payload: u32::try_from(self.payload).expect("a batch fits its segment"),
            records: self.records,
        };
        self.buffer[..BATCH_HEADER].copy_from_slice(&header.encode(self.tag));
        let end = header.end();
        let start = self.buffer.len();
        let unpadded = self.offset + BATCH_HEADER as u64 + self.payload;
        self.buffer.resize(start + (end - unpadded) as usize, 0);
        self.extend_buffer(start);
        WriteBatch {
            offset: self.offset,
            end,
            buffer: self.buffer,
            pieces: self.pieces,
        }
    }
}

/// A complete batch, ready to be written (again and again, if the disk is full).
pub(crate) struct WriteBatch {
    offset: u64,
    end: u64,
    buffer: Vec<u8>,
    pieces: Vec<Piece>,
}

impl WriteBatch {
    /// Where the next batch starts.
    pub(crate) fn end(&self) -> u64 {
        self.end
    }

    /// Bytes on disk.
    pub(crate) fn len(&self) -> u64 {
        self.end - self.offset
    }

    /// Writes the batch where it belongs, with one call if the kernel takes it in one.
    pub(crate) fn write(&self, file: &dyn DiskFile) -> io::Result<()> {
        self.write_padded(file, self.end)
    }

    /// The same, but fills a page that the batch begins with zeros, as far as `limit`. The kernel reads a page that is written
    /// in part and is not cached, so in a reused segment each flush could wait for a read.
    pub(crate) fn write_padded(&self, file: &dyn DiskFile, limit: u64) -> io::Result<()> {
        static ZEROS: [u8; PAGE as usize] = [0; PAGE as usize];
        let mut slices: Vec<IoSlice<'_>> = Vec::with_capacity(self.pieces.len() + 1);
        for piece in &self.pieces {
            slices.push(match piece {
                Piece::Buffer(from, to) => IoSlice::new(&self.buffer[*from..*to]),
                Piece::Body(body) => IoSlice::new(body),
            });
        }
        let page_end = self.end.next_multiple_of(PAGE);
        let padding = page_end.min(limit).saturating_sub(self.end);
        if padding > 0 && page_end - self.offset >= PAGE {
            slices.push(IoSlice::new(&ZEROS[..padding as usize]));
        }
        write_all_at(file, &mut slices, self.offset)
    }
}
