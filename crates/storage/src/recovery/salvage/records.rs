//! Finds every intact record in a damaged hot segment, also behind the damage and inside a damaged batch.
//!
//! A record's checksum covers the segment's random salt, so no message body can pass for a record.

use crate::segment::FIRST_BATCH;
use crate::segment::footer::Sections;
use crate::segment::record::{RecordView, Tag};
use crate::segment::scan::{self, Content, FoundRecord};
use crate::segment::write_batch::{BatchHeader, SECTOR, sector_up};
use bytes::Bytes;

/// The intact records of a segment.
pub(super) struct IntactRecords<'a> {
    /// Runs of consecutive records, none of them empty. Records may be missing between two runs.
    pub(super) runs: Vec<Vec<FoundRecord<'a>>>,
    /// The end of the last sector that holds a batch or a record.
    pub(super) end: u64,
}

impl<'a> IntactRecords<'a> {
    pub(super) fn find(bytes: &'a Bytes, tag: Tag) -> IntactRecords<'a> {
        let mut runs = Vec::new();
        let mut run = Vec::new();
        let mut offset = FIRST_BATCH;
        let mut end = FIRST_BATCH;
        while offset < bytes.len() as u64 {
            if let Some((batch, records)) = batch_at(bytes, tag, offset) {
                run.extend(records);
                offset = batch.end();
                end = offset;
            } else if let Some(record) = record_at(bytes, tag, offset) {
                offset += record.view.length as u64;
                end = sector_up(offset);
                run.push(record);
            } else {
                if !run.is_empty() {
                    runs.push(std::mem::take(&mut run));
                }
                offset += distance_to_next_candidate(&bytes[offset as usize..]);
            }
        }
        if !run.is_empty() {
            runs.push(run);
        }
        IntactRecords { runs, end }
    }

    /// The content of the segment's footer.
    pub(super) fn sections(&self) -> Sections {
        let mut content = Content::default();
        for record in self.runs.iter().flatten() {
            content.add(record);
        }
        for entries in content.sections.values_mut() {
            entries.sort_by_key(|entry| entry.id.index);
        }
        content.sections
    }
}

/// Whether the first batch, which restates the markers of all groups, is intact.
pub(super) fn has_intact_head(bytes: &Bytes, tag: Tag) -> bool {
    batch_at(bytes, tag, FIRST_BATCH).is_some()
}

/// How far to advance from bytes that begin no record. Most of a segment may be zeros, and a record begins with only a
/// few of them.
fn distance_to_next_candidate(rest: &[u8]) -> u64 {
    if rest.starts_with(&[0; SECTOR as usize]) {
        SECTOR / 2
    } else {
        1
    }
}

fn batch_at(bytes: &Bytes, tag: Tag, offset: u64) -> Option<(BatchHeader, Vec<FoundRecord<'_>>)> {
    if !offset.is_multiple_of(SECTOR) {
        return None;
    }
    let batch = BatchHeader::parse(bytes.get(offset as usize..)?, tag, offset)?;
    Some((batch, scan::records(bytes, tag, &batch).ok()?))
}

fn record_at(bytes: &Bytes, tag: Tag, offset: u64) -> Option<FoundRecord<'_>> {
    let view = RecordView::parse(&bytes[offset as usize..], tag)?;
    let bodies = view.checked_bodies(&bytes.slice(offset as usize..));
    Some(FoundRecord {
        offset,
        view,
        bodies,
    })
}
