//! Reads the batches of a segment and tells a torn write from damage.
//!
//! Pure: bytes in, findings out. Framing is robust because batches start on sectors: after a bad
//! header the next good one is looked for, sector by sector.

use crate::segment::cold::replaced_epochs;
use crate::segment::footer::Sections;
use crate::segment::group_index::{BodyAt, EntryAt};
use crate::segment::record::{Kind, RecordView, Tag};
use crate::segment::write_batch::{BATCH_HEADER, BatchHeader, SECTOR};
use crate::types::BodyName;
use bytes::Bytes;

/// The batches found in a stretch of a segment.
#[derive(Debug, Default)]
pub(crate) struct Batches {
    pub(crate) found: Vec<BatchHeader>,
    /// Stretches between batches where no batch header could be read.
    pub(crate) gaps: Vec<(u64, u64)>,
}

impl Batches {
    /// Finds the batches that start in `from..end`.
    pub(crate) fn find(bytes: &[u8], tag: Tag, from: u64, end: u64) -> Batches {
        let mut batches = Batches::default();
        let mut at = from;
        let mut lost: Option<u64> = None;
        let end = end.min(bytes.len() as u64);
        while at < end {
            match BatchHeader::parse(&bytes[at as usize..], tag, at) {
                Some(header) => {
                    if let Some(since) = lost.take() {
                        batches.gaps.push((since, at));
                    }
                    batches.found.push(header);
                    at = header.end();
                }
                None => {
                    lost.get_or_insert(at);
                    at += SECTOR;
                }
            }
        }
        batches
    }

    /// Everything below this offset was once known to be durable.
    pub(crate) fn last_mark(&self) -> u64 {
        self.found
            .iter()
            .map(|batch| batch.durable_before)
            .max()
            .unwrap_or(0)
    }

    /// The first gap that begins below the mark.
    pub(crate) fn damage_below(&self, mark: u64) -> Option<u64> {
        self.gaps
            .iter()
            .map(|(from, _)| *from)
            .find(|from| *from < mark)
    }
}

/// A record in a segment's bytes.
pub(crate) struct FoundRecord<'a> {
    pub(crate) offset: u64,
    pub(crate) view: RecordView<'a>,
    /// All bodies are there and right.
    pub(crate) bodies: Option<Vec<Bytes>>,
}

impl FoundRecord<'_> {
    /// The names of the bodies that are not right.
    pub(crate) fn damaged_bodies(&self, bytes: &Bytes) -> Vec<BodyName> {
        let from = self.offset as usize;
        let record = bytes.slice(from..from + self.view.length);
        let found = self.view.bodies_found(&record);
        let ordinals = self.view.ordinals().into_iter().zip(found);
        ordinals
            .filter(|(_, body)| body.is_none())
            .map(|(ordinal, _)| (self.view.id, ordinal))
            .collect()
    }

    /// The record's line in a footer; none for a marker.
    pub(crate) fn entry_at(&self) -> Option<EntryAt> {
        let whole = match self.view.kind {
            Kind::Entry => true,
            Kind::Cold => false,
            _ => return None,
        };
        let lines = self.view.ordinals().into_iter().zip(&self.view.bodies);
        Some(EntryAt {
            whole,
            id: self.view.id,
            offset: self.offset,
            head_len: self.view.head.len() as u32,
            bodies: lines
                .map(|(ordinal, line)| BodyAt {
                    ordinal,
                    line: *line,
                })
                .collect(),
        })
    }
}

/// The records of a batch. `Err` holds the offset of the first that cannot be read.
pub(crate) fn records<'a>(
    bytes: &'a Bytes,
    tag: Tag,
    batch: &BatchHeader,
) -> Result<Vec<FoundRecord<'a>>, u64> {
    let mut at = batch.offset + BATCH_HEADER as u64;
    let end = at + u64::from(batch.payload);
    let mut found = Vec::with_capacity(batch.records.min(4096) as usize);
    for _ in 0..batch.records {
        let rest = bytes.get(at as usize..end as usize).ok_or(at)?;
        let view = RecordView::parse(rest, tag).ok_or(at)?;
        let length = view.length as u64;
        if at + length > end {
            return Err(at);
        }
        let bodies = view.checked_bodies(&bytes.slice(at as usize..(at + length) as usize));
        found.push(FoundRecord {
            offset: at,
            view,
            bodies,
        });
        at += length;
    }
    Ok(found)
}

/// What a sealed segment holds, found by reading all of it.
#[derive(Debug, Default)]
pub(crate) struct Content {
    pub(crate) sections: Sections,
    pub(crate) replaces: Vec<u64>,
    /// Where the records end.
    pub(crate) end: u64,
    /// Some record or batch could not be read.
    pub(crate) damaged: bool,
}

/// Reads a sealed segment whose footer is lost. `end` is where its records end, if that is known.
pub(crate) fn content(bytes: &Bytes, tag: Tag, from: u64, end: Option<u64>) -> Content {
    let batches = Batches::find(bytes, tag, from, end.unwrap_or(bytes.len() as u64));
    let last = batches.found.last().map_or(from, BatchHeader::end);
    let mut content = Content {
        end: end.unwrap_or(last),
        // Batches may be missing in a gap or, when the end is known, at the end.
        damaged: !batches.gaps.is_empty() || end.is_some_and(|end| last < end),
        ..Content::default()
    };
    for batch in &batches.found {
        match records(bytes, tag, batch) {
            Ok(found) => found.iter().for_each(|record| content.add(record)),
            Err(_) => content.damaged = true,
        }
    }
    for entries in content.sections.values_mut() {
        entries.sort_by_key(|entry| entry.id.index);
    }
    content
}

impl Content {
    pub(crate) fn add(&mut self, record: &FoundRecord<'_>) {
        if record.view.kind == Kind::Replaces {
            self.replaces = replaced_epochs(&record.view);
        }
        if record.view.kind == Kind::Forget {
            self.sections.remove(&record.view.group);
        }
        if let Some(entry) = record.entry_at() {
            // A body that is wrong is found when it is read: its line has its checksum.
            // Entries that were truncated stay listed: their leader tells them apart.
            self.sections
                .entry(record.view.group)
                .or_default()
                .push(entry);
        }
    }
}
