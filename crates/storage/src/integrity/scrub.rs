//! Reads all that is kept on the disk, slowly, and checks it: damage is found while other replicas are whole.
//!
//! A pass goes through the sealed segments, oldest first, with their headers and footers, then through
//! the active segment as far as it is durable, then through the checkpoints. A segment's batches are
//! read in the order of the file. When one is wrong, the footer says which entries and bodies are in the
//! segment: each that is still needed is read from any copy, as a reader would do, and recorded as damage
//! when no copy is whole.
//!
//! A wrong marker, or a wrong record that is not needed, costs nothing in a sealed segment: the head of
//! each later segment restates all markers. The segment is written anew all the same, so that damage
//! does not pile up. In the active segment such damage would cost every replica of the node at its
//! next start; here the next segment is begun at once, which restates what may be lost.

use crate::checkpoint;
use crate::disk::{DiskFile, read_up_to, write_at};
use crate::integrity::damage::Place;
use crate::log::shared::Shared;
use crate::reclaim::policy;
use crate::segment::footer::Footer;
use crate::segment::group_index::EntryAt;
use crate::segment::record::Tag;
use crate::segment::scan;
use crate::segment::write_batch::{BATCH_HEADER, BatchHeader, SECTOR};
use crate::segment::{FIRST_BATCH, Heat, Segment, SegmentHeader, footer_path};
use crate::types::GroupId;
use bytes::Bytes;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Checkpoints are read in pieces of so many bytes.
const PIECE_BYTES: usize = 256 << 10;

/// The scrubber. It keeps nothing from one pass to the next.
#[derive(Default)]
pub(crate) struct Scrubber;

impl Scrubber {
    /// Reads everything once. `pace` is called with the bytes read, and may sleep.
    pub(crate) fn pass(&mut self, shared: &Shared, pace: &dyn Fn(u64)) {
        let pace = |bytes: u64| {
            shared.counters.scrubbed_bytes.add(bytes);
            pace(bytes);
        };
        let ends = || shared.is_dead() || shared.stopping.load(Ordering::Acquire);
        shared.check_presence(&groups(shared));
        let mut next = 0;
        while let Some(segment) = segment_from(shared, next) {
            if ends() {
                return;
            }
            next = segment.epoch() + 1;
            if let Err(error) = scrub_segment(shared, &segment, &pace) {
                tracing::warn!(segment = segment.epoch(), %error, "failed to scrub a segment");
            }
        }
        scrub_active(shared, &pace);
        for group in groups(shared) {
            if ends() {
                return;
            }
            scrub_checkpoints(shared, group, &pace);
        }
    }
}

/// Checks what a group needs of the newest sealed hot segment that has entries of it.
pub(crate) fn check_newest_segment(shared: &Shared, group: GroupId) -> io::Result<()> {
    let newest = {
        let state = shared.state();
        let mut sealed = state.sealed.values();
        let found =
            sealed.rfind(|segment| segment.heat == Heat::Hot && segment.spans.contains_key(&group));
        found.cloned()
    };
    if let Some(segment) = newest {
        let section = shared.section(&segment, group)?;
        let entries = section.and_then(|section| section.all());
        check(shared, group, &entries.unwrap_or_default());
    }
    Ok(())
}

/// See `GroupLog::check_more_bodies`.
pub(crate) fn check_more_bodies(shared: &Shared, group: GroupId) -> io::Result<bool> {
    let state = shared.state();
    let Some(known) = state.groups.get(&group) else {
        return Ok(false);
    };
    let floor = known.floor();
    let last = known.markers.last;
    let unchecked = state.sealed.values().find(|segment| {
        segment.spans.contains_key(&group)
            && known.checked_segments.get(&segment.epoch()) != Some(&last)
    });
    let unchecked = unchecked.cloned();
    let active = state.active.sections.get(&group).cloned();
    drop(state);
    let policy = policy(shared, group, Some(floor));
    let read_bodies = |entries: &[EntryAt]| {
        for entry in entries.iter().filter(|entry| Some(entry.id) <= last) {
            for body in policy.surviving_bodies(entry) {
                // A failure is recorded as damage.
                let _ = shared.load_body(group, entry.id, body.ordinal);
            }
        }
    };
    let Some(segment) = unchecked else {
        read_bodies(&active.unwrap_or_default());
        return Ok(false);
    };
    let section = shared.section(&segment, group)?;
    let entries = section.and_then(|section| section.all());
    read_bodies(&entries.unwrap_or_default());
    if let Some(known) = shared.state().groups.get_mut(&group) {
        known.checked_segments.insert(segment.epoch(), last);
    }
    Ok(true)
}

fn segment_from(shared: &Shared, epoch: u64) -> Option<Arc<Segment>> {
    let state = shared.state();
    let mut segments = state.sealed.range(epoch..);
    segments.next().map(|(_, segment)| segment.clone())
}

fn groups(shared: &Shared) -> Vec<GroupId> {
    shared.state().groups.keys().copied().collect()
}

fn scrub_segment(shared: &Shared, segment: &Arc<Segment>, pace: &dyn Fn(u64)) -> io::Result<()> {
    let epoch = segment.epoch();
    scrub_header(shared, segment)?;
    if segment.unsaved_footer().is_none() && !footer_is_whole(shared, segment, pace)? {
        // Reclaim may have removed the footer with the segment meanwhile.
        if !shared.state().sealed.contains_key(&epoch) {
            return Ok(());
        }
        shared.rebuild_footer(segment)?;
    }
    let chain = Chain {
        file: &*segment.file,
        tag: segment.tag,
        end: segment.end,
    };
    let wrong = chain.wrong(pace)?;
    if wrong.is_empty() || !shared.state().sealed.contains_key(&epoch) {
        return Ok(());
    }
    shared.damage.suspect(epoch);
    let checked = segment.spans.keys().try_for_each(|group| {
        let section = shared.section(segment, *group)?;
        let entries = section.and_then(|section| section.all());
        check(shared, *group, &entries.unwrap_or_default());
        Ok::<(), io::Error>(())
    });
    report(shared, epoch, &wrong);
    checked?;
    shared.reclaim_signal.raise();
    Ok(())
}

/// Reports where a segment is wrong. Last, so that the affected groups are recorded before.
fn report(shared: &Shared, epoch: u64, wrong: &[(u64, &'static str)]) {
    for (offset, what) in wrong {
        shared.damage.derived(Place::Segment(epoch, *offset), what);
    }
}

/// Checks the header, which only repeats what the log knows: a wrong one is written anew.
fn scrub_header(shared: &Shared, segment: &Segment) -> io::Result<()> {
    let mut sector = vec![0; SECTOR as usize];
    read_up_to(&*segment.file, &mut sector, 0)?;
    if SegmentHeader::parse(&sector).is_ok_and(|header| header.tag == segment.tag) {
        return Ok(());
    }
    let place = Place::Segment(segment.epoch(), 0);
    shared
        .damage
        .derived(place, "the segment header is corrupted");
    let before = || {
        let state = shared.state();
        let mut older = state.sealed.range(..segment.epoch()).rev();
        let hot = older.find(|(_, it)| it.heat == Heat::Hot);
        hot.map(|(epoch, it)| (*epoch, it.end))
    };
    let header = SegmentHeader {
        tag: segment.tag,
        previous: (segment.heat == Heat::Hot).then(before).flatten(),
    };
    let written = write_at(&*segment.file, &header.encode(), 0);
    if let Err(error) = written.and_then(|()| segment.file.sync_data()) {
        shared.die("cannot write the header of a segment", &error);
        return Err(error);
    }
    shared.damage.made_anew(1);
    Ok(())
}

/// Whether the footer on the disk is the one that is in memory, with all its sections.
fn footer_is_whole(shared: &Shared, segment: &Segment, pace: &dyn Fn(u64)) -> io::Result<bool> {
    let file = match shared.disk().open(&footer_path(segment.epoch())) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    let mut bytes = vec![0; file.len()? as usize];
    let got = read_up_to(&*file, &mut bytes, 0)?;
    pace(got as u64);
    bytes.truncate(got);
    let bytes = Bytes::from(bytes);
    let Some(footer) = Footer::parse(&bytes).filter(|footer| footer.tag == segment.tag) else {
        return Ok(false);
    };
    let mut groups = footer.spans().into_keys();
    Ok(groups.all(|group| {
        let place = footer.place(group);
        let section = place.and_then(|(offset, len)| {
            let from = usize::try_from(offset).ok()?;
            let to = from.checked_add(len).filter(|to| *to <= bytes.len())?;
            footer.section(group, &bytes.slice(from..to))
        });
        section.is_some()
    }))
}

fn scrub_active(shared: &Shared, pace: &dyn Fn(u64)) {
    let (tag, file, end, sections) = {
        let state = shared.state();
        let active = &state.active;
        (
            active.tag,
            active.file.clone(),
            active.durable,
            active.sections.clone(),
        )
    };
    let chain = Chain {
        file: &*file,
        tag,
        end,
    };
    let mut sector = vec![0; SECTOR as usize];
    let found = read_up_to(&*file, &mut sector, 0).and_then(|_| chain.wrong(pace));
    let wrong = match found {
        Ok(mut wrong) => {
            if !SegmentHeader::parse(&sector).is_ok_and(|header| header.tag == tag) {
                wrong.push((0, "the segment header is corrupted"));
            }
            wrong
        }
        Err(error) => {
            tracing::warn!(segment = tag.epoch, %error, "failed to scrub a segment");
            return;
        }
    };
    if wrong.is_empty() {
        return;
    }
    tracing::trace!(target: "rare_path", "corrupted_active_segment_found");
    shared.damage.suspect(tag.epoch);
    shared.rotate.store(true, Ordering::Release);
    shared.writer_signal.raise();
    for (group, entries) in sections.iter() {
        check(shared, *group, entries);
    }
    report(shared, tag.epoch, &wrong);
}

/// Reads what is still needed of these entries, as readers do, which records what is wrong.
fn check(shared: &Shared, group: GroupId, entries: &[EntryAt]) {
    let (floor, markers) = {
        let state = shared.state();
        let Some(known) = state.groups.get(&group) else {
            return;
        };
        (known.floor(), known.markers.clone())
    };
    let policy = policy(shared, group, Some(floor));
    for at in entries {
        let current = markers.leader_of(at.id.index) == Some(at.id.leader);
        if at.whole && current {
            // The result is recorded as damage, if it is any.
            let _ = shared.load_entry(group, at.id);
        } else if !policy.keeps_whole(at.id.index) {
            for body in policy.surviving_bodies(at) {
                let _ = shared.load_body(group, at.id, body.ordinal);
            }
        }
    }
}

fn scrub_checkpoints(shared: &Shared, group: GroupId, pace: &dyn Fn(u64)) {
    let kept = {
        let state = shared.state();
        let known = state.groups.get(&group);
        known.map(|group| group.held()).unwrap_or_default()
    };
    for id in kept {
        match checkpoint::is_whole(shared.disk(), group, id, PIECE_BYTES, pace) {
            Ok(true) => {}
            Ok(false) => shared.drop_damaged(group, id),
            // Removed meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(%group, %id, %error, "failed to scrub a checkpoint")
            }
        }
    }
}

/// The batches of a segment, up to where they end.
struct Chain<'a> {
    file: &'a dyn DiskFile,
    tag: Tag,
    end: u64,
}

impl Chain<'_> {
    /// Where something is wrong, and what.
    fn wrong(&self, pace: &dyn Fn(u64)) -> io::Result<Vec<(u64, &'static str)>> {
        let mut wrong = Vec::new();
        let mut at = FIRST_BATCH;
        let mut lost = false;
        while at < self.end {
            let Some(batch) = self.header(at)? else {
                if !std::mem::replace(&mut lost, true) {
                    wrong.push((at, "a batch cannot be read"));
                }
                at += SECTOR;
                pace(SECTOR);
                continue;
            };
            lost = false;
            if let Some(found) = self.wrong_in(&batch)? {
                wrong.push(found);
            }
            pace(batch.end() - at);
            at = batch.end();
        }
        Ok(wrong)
    }

    fn header(&self, at: u64) -> io::Result<Option<BatchHeader>> {
        let mut bytes = [0; BATCH_HEADER];
        read_up_to(self.file, &mut bytes, at)?;
        let header = BatchHeader::parse(&bytes, self.tag, at);
        Ok(header.filter(|batch| batch.end() <= self.end))
    }

    fn wrong_in(&self, batch: &BatchHeader) -> io::Result<Option<(u64, &'static str)>> {
        let mut bytes = vec![0; (batch.end() - batch.offset) as usize];
        let got = read_up_to(self.file, &mut bytes, batch.offset)?;
        bytes.truncate(got);
        let within = BatchHeader {
            offset: 0,
            ..*batch
        };
        let bytes = Bytes::from(bytes);
        Ok(match scan::records(&bytes, self.tag, &within) {
            Err(at) => Some((batch.offset + at, "a record cannot be read")),
            Ok(records) => records
                .iter()
                .find(|record| record.bodies.is_none())
                .map(|record| {
                    (
                        batch.offset + record.offset,
                        "a message body in a record is corrupted",
                    )
                }),
        })
    }
}
