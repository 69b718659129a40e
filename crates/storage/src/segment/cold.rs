//! Writes a cold segment: bodies and entries that outlive the segment they were written in.
//!
//! A cold segment is written whole under its spare's name, with its footer, and then renamed, so
//! that it is either there and complete or not there. Its first record lists the segments that it
//! replaces: after a crash between the rename and their removal, recovery removes them.

use crate::codec::{Reader, put_u32, put_u64};
use crate::disk::free_queue::truncate_in_steps;
use crate::disk::write_at;
use crate::segment::files::{Files, Purpose, Spare};
use crate::segment::footer::{Footer, Sections};
use crate::segment::group_index::{BodyAt, EntryAt};
use crate::segment::record::{Kind, Record, RecordView, Tag};
use crate::segment::write_batch::BatchBuilder;
use crate::segment::{FIRST_BATCH, Heat, Segment, SegmentHeader};
use crate::types::{Entry, GroupId, LogId};
use bytes::Bytes;
use std::io;

/// Batches of a cold segment are written and synced when they have grown to this many bytes. The log's own syncs wait
/// while the disk writes them, so a single sync of a whole segment would pause every request.
const BATCH_BYTES: u64 = 1 << 20;

/// A record may have to start a batch of its own: a header and two paddings.
pub(crate) const FRAME: u64 = 2048;

/// A cold segment being written.
pub(crate) struct ColdWriter {
    spare: Spare,
    tag: Tag,
    batch: BatchBuilder,
    sections: Sections,
    replaces: Vec<u64>,
    /// Bytes that the segment may have.
    limit: u64,
    /// The file is truncated if the segment ends before this offset. A file of the full size can be reused.
    truncate_below: u64,
}

impl ColdWriter {
    /// Starts a segment with this tag that holds so many bytes or more. `None` means that the disk is full.
    pub(crate) fn start(
        files: &Files,
        (purpose, at_least): (Purpose, u64),
        tag: Tag,
        replaces: Vec<u64>,
    ) -> io::Result<Option<ColdWriter>> {
        let Some(spare) = files.take(purpose, at_least)? else {
            return Ok(None);
        };
        let mut batch = BatchBuilder::new(tag, FIRST_BATCH);
        let head = encode_replaces(&replaces);
        batch.push(&Record::marker(
            Kind::Replaces,
            GroupId(0),
            LogId::default(),
            &head,
        ));
        let sections = Sections::new();
        Ok(Some(ColdWriter {
            limit: spare.bytes,
            truncate_below: spare.bytes / 4 * 3,
            spare,
            tag,
            batch,
            sections,
            replaces,
        }))
    }

    /// The most that a segment takes whose records have so many bytes.
    pub(crate) fn bytes_for(record_bytes: u64) -> u64 {
        FIRST_BATCH + record_bytes + (record_bytes / BATCH_BYTES + 2) * FRAME
    }

    /// Makes `finish` free the unused end of the file, however small it is.
    pub(crate) fn without_slack(mut self) -> ColdWriter {
        self.truncate_below = self.limit;
        self
    }

    /// Whether a record of so many bytes still fits.
    pub(crate) fn fits(&self, record_len: u64) -> bool {
        self.batch.end() + record_len + FRAME <= self.limit
    }

    /// Adds a whole entry.
    pub(crate) fn push_entry(&mut self, group: GroupId, entry: &Entry) -> io::Result<u64> {
        let record = Record {
            kind: Kind::Entry,
            group,
            id: entry.id,
            head: &entry.head,
            bodies: &entry.bodies,
        };
        let ordinals: Vec<u32> = (0..entry.bodies.len() as u32).collect();
        self.push(&record, true, &ordinals)
    }

    /// Adds some bodies of an entry.
    pub(crate) fn push_bodies(
        &mut self,
        group: GroupId,
        id: LogId,
        bodies: &[(u32, Bytes)],
    ) -> io::Result<u64> {
        let mut head = Vec::with_capacity(bodies.len() * 4);
        bodies
            .iter()
            .for_each(|(ordinal, _)| put_u32(&mut head, *ordinal));
        let ordinals: Vec<u32> = bodies.iter().map(|(ordinal, _)| *ordinal).collect();
        let bodies: Vec<Bytes> = bodies.iter().map(|(_, body)| body.clone()).collect();
        let record = Record {
            kind: Kind::Cold,
            group,
            id,
            head: &head,
            bodies: &bodies,
        };
        self.push(&record, false, &ordinals)
    }

    fn push(&mut self, record: &Record<'_>, whole: bool, ordinals: &[u32]) -> io::Result<u64> {
        assert!(
            self.fits(record.encoded_len()),
            "the caller asked whether the record fits"
        );
        let placed = self.batch.push(record);
        let bodies = ordinals.iter().zip(placed.bodies);
        self.sections
            .entry(record.group)
            .or_default()
            .push(EntryAt {
                whole,
                id: record.id,
                offset: placed.offset,
                head_len: record.head.len() as u32,
                bodies: bodies
                    .map(|(ordinal, line)| BodyAt {
                        ordinal: *ordinal,
                        line,
                    })
                    .collect(),
            });
        if self.batch.payload() >= BATCH_BYTES {
            self.flush()?;
            self.spare.file.sync_data()?;
        }
        Ok(record.encoded_len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let next = BatchBuilder::new(self.tag, self.batch.end());
        let batch = std::mem::replace(&mut self.batch, next);
        // Nothing is durable before the whole segment is: no mark.
        batch.finish(0).write(&*self.spare.file)
    }

    /// Gives the spare back; nothing was written as far as the log knows.
    pub(crate) fn abandon(self, files: &Files) {
        files.give(self.spare);
    }

    /// Completes the segment and makes it durable under its name.
    pub(crate) fn finish(mut self, files: &Files) -> io::Result<Segment> {
        let footer = match self.write_rest(files) {
            Ok(footer) => footer,
            Err(error) => {
                if self.spare.bytes == self.limit {
                    files.give(self.spare);
                } else {
                    files.discard(self.spare);
                }
                files.discard_footer(self.tag.epoch)?;
                return Err(error);
            }
        };
        files.commit(&self.spare, self.tag, Heat::Cold)?;
        Ok(Segment::new(
            Heat::Cold,
            self.spare.file,
            self.spare.bytes,
            footer,
            None,
        ))
    }

    /// Writes the last batch, the header and the footer.
    fn write_rest(&mut self, files: &Files) -> io::Result<Footer> {
        if !self.batch.is_empty() {
            self.flush()?;
        }
        // Where the batch after the last one would start: there is none.
        let end = self.batch.start();
        let header = SegmentHeader {
            tag: self.tag,
            previous: None,
        };
        write_at(&*self.spare.file, &header.encode(), 0)?;
        if end < self.truncate_below {
            truncate_in_steps(&*self.spare.file, end)?;
            self.spare.bytes = end;
        }
        for entries in self.sections.values_mut() {
            entries.sort_by_key(|entry| entry.id.index);
        }
        let bytes = Bytes::from(Footer::encode(
            self.tag,
            end,
            false,
            &self.replaces,
            &self.sections,
        ));
        files.write_footer(self.tag.epoch, &bytes)?;
        if !self.replaces.is_empty() {
            tracing::trace!(target: "crash_point", "compaction_footer_written");
        }
        Ok(Footer::parse(&bytes).expect("a footer that was just encoded parses"))
    }
}

fn encode_replaces(epochs: &[u64]) -> Vec<u8> {
    let mut head = Vec::with_capacity(epochs.len() * 8);
    epochs.iter().for_each(|epoch| put_u64(&mut head, *epoch));
    head
}

/// The epochs in the first record of a cold segment.
pub(crate) fn replaced_epochs(record: &RecordView<'_>) -> Vec<u64> {
    let mut reader = Reader::new(record.head);
    std::iter::from_fn(|| reader.u64()).collect()
}
