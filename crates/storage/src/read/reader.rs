//! Reading entries and bodies: from memory, or by one checked read from a segment.
//!
//! What is read must name the group, index and leader that were asked for, and every crc must be right;
//! otherwise the answer is an error, never bytes, and the damage is recorded.
//!
//! Whole copies and copies of single bodies complete each other: an entry is whole when its head is
//! right in one copy and each of its bodies in any.

use crate::disk::{read_exact_at, read_up_to};
use crate::error::ReadError;
use crate::integrity::damage::{Grade, Place, damaged};
use crate::log::shared::Shared;
use crate::read::copies::Copy;
use crate::segment::record::{Kind, RecordView};
use crate::types::{Entry, GroupId, LogId};
use bytes::Bytes;
use std::io;
use std::ops::Range;

/// What a read of entries does about a damaged body, besides recording the damage.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DamagedBodies {
    Fail,
    LeaveEmpty,
}

impl Shared {
    /// Entries from `range` on, at least one if there is one, then as many as fit `max_bytes`.
    pub(crate) fn read_entries(
        &self,
        group: GroupId,
        range: Range<u64>,
        max_bytes: usize,
        damaged_bodies: DamagedBodies,
    ) -> Result<Vec<Entry>, ReadError> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut bytes = 0;
        let mut index = {
            let state = self.state();
            let Some(known) = state.groups.get(&group) else {
                return Ok(entries);
            };
            range.start.max(known.markers.first_index())
        };
        while index < range.end {
            let entry = match self.read_entry(group, index) {
                Err(ReadError::Bodies { entry, .. })
                    if damaged_bodies == DamagedBodies::LeaveEmpty =>
                {
                    self.load_without_damaged_bodies(group, entry)?
                }
                read => read?,
            };
            let Some(entry) = entry else {
                break;
            };
            bytes += entry.payload_bytes();
            if bytes > max_bytes && !entries.is_empty() {
                break;
            }
            entries.push(entry);
            index += 1;
        }
        Ok(entries)
    }

    /// One unpurged entry; none past the end of the log.
    fn read_entry(&self, group: GroupId, index: u64) -> Result<Option<Entry>, ReadError> {
        let id = {
            let state = self.state();
            let known = state.groups.get(&group);
            let Some(leader) = known.and_then(|group| group.markers.leader_of(index)) else {
                return Ok(None);
            };
            if let Some(entry) = state.cache.get_by(group, index, leader) {
                self.counters.cache_hits.add(1);
                return Ok(Some(entry.clone()));
            }
            LogId { leader, index }
        };
        self.counters.cache_misses.add(1);
        let _read = self.files.watchdog.begin_read();
        self.load_entry(group, id)
    }

    /// One unpurged entry, from the disk. None if it was purged or truncated meanwhile: then it is
    /// rightly missing.
    pub(crate) fn load_entry(&self, group: GroupId, id: LogId) -> Result<Option<Entry>, ReadError> {
        let copies = self.copies(group, id)?;
        let (place, error) = match self.assemble(group, id, &copies) {
            Ok(entry) => return Ok(Some(entry)),
            Err(found) => found,
        };
        let leader = {
            let state = self.state();
            let known = state.groups.get(&group);
            known.and_then(|group| group.markers.leader_of(id.index))
        };
        if leader != Some(id.leader) {
            return Ok(None);
        }
        match &error {
            ReadError::Bodies { ordinals, .. } => {
                let names = ordinals.iter().map(|ordinal| (id, *ordinal));
                self.damage.bodies(group, place, names);
            }
            ReadError::Damaged { what, .. } => self.damage.lost(group, Grade::Log, place, what),
            // It may pass; what does not is found again.
            ReadError::Gone { .. } | ReadError::Io(_) => {}
        }
        Err(error)
    }

    /// An entry in which each damaged body is empty.
    fn load_without_damaged_bodies(
        &self,
        group: GroupId,
        id: LogId,
    ) -> Result<Option<Entry>, ReadError> {
        for copy in self.copies(group, id)?.iter().filter(|copy| copy.at.whole) {
            if let Some((head, bodies)) = read_parts(copy, group)? {
                let bodies = bodies.into_iter().map(Option::unwrap_or_default).collect();
                return Ok(Some(Entry { id, head, bodies }));
            }
        }
        // The entry was purged meanwhile, or its head is damaged now too.
        self.load_entry(group, id)
    }

    /// Puts an entry together from its copies; what is wrong with it, and where, if that fails.
    fn assemble(
        &self,
        group: GroupId,
        id: LogId,
        copies: &[Copy],
    ) -> Result<Entry, (Place, ReadError)> {
        let missing = damaged(group, id.index, 0, 0, "no segment holds the entry");
        let mut worst = (Place::Segment(0, 0), missing);
        for copy in copies.iter().filter(|copy| copy.at.whole) {
            let place = Place::Segment(copy.tag.epoch, copy.at.offset);
            let (head, found) = match read_parts(copy, group) {
                Ok(Some(parts)) => parts,
                Ok(None) => {
                    let (epoch, offset) = (copy.tag.epoch, copy.at.offset);
                    worst = (
                        place,
                        damaged(group, id.index, epoch, offset, "checksum mismatch"),
                    );
                    continue;
                }
                Err(error) => {
                    worst = (place, error.into());
                    continue;
                }
            };
            let ordinals = 0u32..;
            let bodies: Vec<Option<Bytes>> = ordinals
                .zip(found)
                .map(|(ordinal, body)| body.or_else(|| body_of(copies, ordinal).ok()))
                .collect();
            let lacks = |body: &Option<Bytes>| body.is_none();
            let ordinals: Vec<u32> = (0u32..)
                .zip(&bodies)
                .filter_map(|(ordinal, body)| lacks(body).then_some(ordinal))
                .collect();
            if ordinals.is_empty() {
                let bodies = bodies.into_iter().flatten().collect();
                return Ok(Entry { id, head, bodies });
            }
            let entry = id;
            return Err((
                place,
                ReadError::Bodies {
                    group,
                    entry,
                    ordinals,
                },
            ));
        }
        Err(worst)
    }

    /// One body, wherever a copy of it lies.
    pub(crate) fn read_body(
        &self,
        group: GroupId,
        id: LogId,
        ordinal: u32,
    ) -> Result<Bytes, ReadError> {
        let gone = ReadError::Gone {
            group,
            entry: id,
            ordinal,
        };
        let in_order = {
            let mut state = self.state();
            if !state.groups.contains_key(&group) {
                // A replica that was dropped may have left it.
                return Err(gone);
            }
            if let Some(entry) = state.in_memory(group, id) {
                self.counters.cache_hits.add(1);
                let body = entry.bodies.get(ordinal as usize).cloned().ok_or(gone)?;
                if state.cache.get_by(group, id.index, id.leader).is_some() {
                    return Ok(body);
                }
                drop(state);
                // A slice would keep everything that was read ahead with it in memory.
                return Ok(Bytes::copy_from_slice(&body));
            }
            state.ahead.miss(group, id.index)
        };
        self.counters.cache_misses.add(1);
        let _read = self.files.watchdog.begin_read();
        let copies = self.copies(group, id)?;
        if in_order {
            for copy in copies.iter().filter(|copy| copy.at.body(ordinal).is_some()) {
                if let Ok(Some(body)) = self.read_ahead(group, copy, ordinal) {
                    return Ok(body);
                }
            }
        }
        self.body_from(group, id, ordinal, &copies)
    }

    /// The length of a body that is not in memory, from the footers.
    pub(crate) fn body_len_on_disk(
        &self,
        group: GroupId,
        id: LogId,
        ordinal: u32,
    ) -> Option<usize> {
        if self.state().in_memory(group, id).is_some() {
            return None;
        }
        let _read = self.files.watchdog.begin_read();
        let copies = self.copies(group, id).ok()?;
        let (_, line) = copies.iter().find_map(|copy| copy.at.body(ordinal))?;
        Some(line.length as usize)
    }

    /// One body, from the disk.
    pub(crate) fn load_body(
        &self,
        group: GroupId,
        id: LogId,
        ordinal: u32,
    ) -> Result<Bytes, ReadError> {
        let copies = self.copies(group, id)?;
        self.body_from(group, id, ordinal, &copies)
    }

    fn body_from(
        &self,
        group: GroupId,
        id: LogId,
        ordinal: u32,
        copies: &[Copy],
    ) -> Result<Bytes, ReadError> {
        let index = id.index;
        let wrong = match body_of(copies, ordinal) {
            Ok(body) => return Ok(body),
            Err(wrong) => wrong,
        };
        // A record that could not be read may have held this body: missing may mean damaged.
        let holes = || {
            let state = self.state();
            let mut sealed = state.sealed.values();
            sealed.find(|s| s.footer.damaged).map(|s| s.epoch())
        };
        let (epoch, offset, what) = match wrong {
            Some(wrong) => wrong,
            None => match holes() {
                Some(epoch) => (
                    epoch,
                    0,
                    "the entry was not found, and this segment is corrupted",
                ),
                None if self.lacks_bodies(group) => (0, 0, "no segment holds the body"),
                None => {
                    return Err(ReadError::Gone {
                        group,
                        entry: id,
                        ordinal,
                    });
                }
            },
        };
        let place = Place::Segment(epoch, offset);
        self.damage.bodies(group, place, [(id, ordinal)]);
        Err(damaged(group, index, epoch, offset, what))
    }
}

/// What is wrong with a body whose bytes the disk did not return.
pub(crate) const DISK_ERROR: &str = "the disk returned a read error";

impl ReadError {
    /// Whether the bytes of a body were not seen, so that they may be intact.
    pub fn may_be_transient(&self) -> bool {
        matches!(
            self,
            Self::Io(_)
                | Self::Damaged {
                    what: DISK_ERROR,
                    ..
                }
        )
    }
}

/// Where a body is wrong in a segment, and what is wrong with it.
type Wrong = (u64, u64, &'static str);

/// A body out of the first copy in which it is right; else where it is wrong, if it is anywhere.
pub(crate) fn body_of(copies: &[Copy], ordinal: u32) -> Result<Bytes, Option<Wrong>> {
    let mut wrong: Option<Wrong> = None;
    for copy in copies {
        let Some((offset, line)) = copy.at.body(ordinal) else {
            continue;
        };
        // A disk that cannot read a sector has lost it as well as one that reads something else.
        let what = match read_exact_at(&*copy.file, line.length as usize, offset) {
            Ok(bytes) if crc32c::crc32c(&bytes) == line.crc => return Ok(Bytes::from(bytes)),
            Ok(_) => "a message body is corrupted",
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => "the file is truncated",
            Err(_) => DISK_ERROR,
        };
        // A corrupted copy must not hide that an earlier copy may be intact.
        if matches!(wrong, Some((_, _, DISK_ERROR))) {
            continue;
        }
        // The place is that of the record, as the scrub reports it too: it is counted once.
        wrong = Some((copy.tag.epoch, copy.at.offset, what));
    }
    Err(wrong)
}

/// The head of an entry, and those of its bodies that are right.
type Parts = (Bytes, Vec<Option<Bytes>>);

/// Reads a whole copy of an entry. `Ok(None)` means that its record is damaged, bodies aside.
pub(super) fn read_parts(copy: &Copy, group: GroupId) -> io::Result<Option<Parts>> {
    let at = &copy.at;
    let mut bytes = vec![0; at.record_len() as usize];
    let got = read_up_to(&*copy.file, &mut bytes, at.offset)?;
    bytes.truncate(got);
    let bytes = Bytes::from(bytes);
    let view = RecordView::parse(&bytes, copy.tag);
    let view = view.filter(|it| it.kind == Kind::Entry && it.group == group && it.id == at.id);
    Ok(view.map(|view| {
        let head = bytes.slice(view.bodies_at - view.head.len()..view.bodies_at);
        (head, view.bodies_found(&bytes))
    }))
}
