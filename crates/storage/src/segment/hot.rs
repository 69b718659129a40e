//! The beginning and the end of hot segments, which the writer appends to.
//!
//! A hot segment begins with the markers of all groups, so that no older one is needed for them.

use crate::disk::{DiskFile, is_full, write_at};
use crate::segment::files::{Files, Purpose};
use crate::segment::footer::{Footer, Sections};
use crate::segment::group_index::{BodyAt, EntryAt};
use crate::segment::markers::Persisted;
use crate::segment::record::{Kind, Record, Tag};
use crate::segment::write_batch::{BatchBuilder, SECTOR};
use crate::segment::{FIRST_BATCH, Heat, Segment, SegmentHeader};
use crate::types::{Entry, GroupId, LogId};
use bytes::Bytes;
use std::io;
use std::sync::Arc;

/// A fresh hot segment.
pub(crate) struct Started {
    pub(crate) tag: Tag,
    pub(crate) file: Arc<dyn DiskFile>,
    /// How much the segment holds.
    pub(crate) bytes: u64,
    /// Where its first batch after the head starts.
    pub(crate) position: u64,
    pub(crate) sections: Sections,
    /// See [`super::files::Spare::is_recycled`].
    pub(crate) is_recycled: bool,
}

/// What the first batch after the head takes beside its records: its header and the ends of two sectors.
const FRAME: u64 = 4 * SECTOR;

/// Writes the head of a hot segment into a spare and makes it durable under its name. `carried`
/// are entries that recovery copies; they come before the markers, which already count them. A change of
/// `next_bytes` has room behind the head. `None` means that the disk is full.
pub(crate) fn start_segment(
    files: &Files,
    purpose: Purpose,
    next_bytes: u64,
    previous: Option<(u64, u64)>,
    persisted: &Persisted,
    carried: &[(GroupId, Entry)],
) -> io::Result<Option<Started>> {
    let tag = files.mint();
    let mut batch = BatchBuilder::new(tag, FIRST_BATCH);
    let mut sections = Sections::new();
    for (group, entry) in carried {
        let placed = place_entry(&mut batch, *group, entry);
        sections.entry(*group).or_default().push(placed);
    }
    for (group, markers) in &persisted.groups {
        let state = markers.encode();
        batch.push(&Record::marker(
            Kind::State,
            *group,
            LogId::default(),
            &state,
        ));
    }
    for group in &persisted.forgetting {
        batch.push(&Record::marker(Kind::Forget, *group, LogId::default(), &[]));
    }
    let position = batch.end();
    let Some(spare) = files.take(purpose, position + next_bytes + FRAME)? else {
        return Ok(None);
    };
    let written = write_at(&*spare.file, &SegmentHeader { tag, previous }.encode(), 0)
        .and_then(|()| batch.finish(FIRST_BATCH).write(&*spare.file))
        .inspect(|()| tracing::trace!(target: "crash_point", "segment_roll_head_written"))
        .and_then(|()| files.commit(&spare, tag, Heat::Hot));
    match written {
        Ok(()) => Ok(Some(Started {
            tag,
            file: spare.file,
            bytes: spare.bytes,
            position,
            sections,
            is_recycled: spare.is_recycled,
        })),
        Err(error) if is_full(&error) => {
            files.give(spare);
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Adds an entry to a batch and returns where it is.
pub(crate) fn place_entry(batch: &mut BatchBuilder, group: GroupId, entry: &Entry) -> EntryAt {
    let placed = batch.push(&entry_record(group, entry));
    let lines = placed.bodies.into_iter().enumerate();
    EntryAt {
        whole: true,
        id: entry.id,
        offset: placed.offset,
        head_len: entry.head.len() as u32,
        bodies: lines
            .map(|(n, line)| BodyAt {
                ordinal: n as u32,
                line,
            })
            .collect(),
    }
}

/// The record of an entry.
pub(crate) fn entry_record(group: GroupId, entry: &Entry) -> Record<'_> {
    Record {
        kind: Kind::Entry,
        group,
        id: entry.id,
        head: &entry.head,
        bodies: &entry.bodies,
    }
}

/// A hot segment that nothing is appended to any longer, its footer still in memory.
pub(crate) fn sealed_segment(
    tag: Tag,
    file: Arc<dyn DiskFile>,
    bytes: u64,
    end: u64,
    sections: &Sections,
) -> Segment {
    let encoded = Bytes::from(Footer::encode(tag, end, false, &[], sections));
    let footer = Footer::parse(&encoded).expect("a footer that was just encoded parses");
    Segment::new(Heat::Hot, file, bytes, footer, Some(encoded))
}
