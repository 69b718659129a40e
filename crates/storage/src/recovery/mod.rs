//! Opening a log: what is durable, what was torn, what is damaged, and where to go on.
//!
//! The head of the newest hot segment restates every group's markers, so only that segment is read
//! whole; of all others the footers' headers suffice. In the newest segment, everything below the
//! last mark or the recorded extent was durable once: a bad or missing byte there is damage. Above it,
//! whole batches are kept and the first bad one is a torn write. What is kept above the mark may be in
//! the page cache only (the process died, not the machine), so it is copied into a fresh segment and
//! synced before any group opens: nothing may be confirmed that a later power cut could take.

pub(crate) mod salvage;
mod sealed;

use crate::checkpoint::{self, KEPT_CHECKPOINTS};
use crate::config::LogConfig;
use crate::disk::{Disk, read_exact_at};
use crate::error::OpenError;
use crate::extent::{Extent, ExtentFile};
use crate::integrity::damage::{Finding, Place};
use crate::log::state::{Active, Group, State};
use crate::log::writer::Writer;
use crate::read::read_ahead_cache::ReadAheadCache;
use crate::read::tail_cache::TailCache;
use crate::segment::FIRST_BATCH;
use crate::segment::files::{Files, Purpose};
use crate::segment::footer::Sections;
use crate::segment::hot::{Started, sealed_segment, start_segment};
use crate::segment::markers::Persisted;
use crate::segment::record::{Kind, Tag};
use crate::segment::scan::{self, Batches, FoundRecord};
use crate::segment::write_batch::BatchHeader;
use crate::types::{Entry, GroupId, LogId};
use bytes::Bytes;
use sealed::{Recovery, SegmentFile, damaged};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// An opened log, before its work starts.
pub(crate) struct Recovered {
    pub(crate) files: Files,
    pub(crate) state: State,
    pub(crate) writer: Writer,
    pub(crate) extent: ExtentFile,
    /// Damage that was found and does not keep the log from opening.
    pub(crate) findings: Vec<Finding>,
}

/// Opens the log on a disk, or founds one on an empty disk.
pub(crate) fn recover(disk: Arc<dyn Disk>, config: &LogConfig) -> Result<Recovered, OpenError> {
    let mut recovery = Recovery::begin(disk, config)?;
    let mut found = recovery.open_segments()?;
    if let Some((_, damage)) = found.unusable.pop() {
        return Err(damage);
    }
    let newest = found.pop_newest_hot();
    let synced_end = synced_end(Extent::read(&*recovery.disk)?, newest.as_ref())?;
    let mut sealed = recovery.load_sealed(&found, newest.as_ref())?;
    recovery.remove_replaced(&mut sealed)?;
    let tail = match &newest {
        Some(newest) => recovery.read_newest(newest, synced_end)?,
        None if sealed.is_empty() && checkpoint::groups(&*recovery.disk)?.is_empty() => {
            Tail::default()
        }
        None => {
            return Err(damaged(0, 0, "the active segment is missing", Vec::new()));
        }
    };
    let Tail {
        mut persisted,
        sections,
        carried,
        mark,
    } = tail;
    if !carried.is_empty() {
        tracing::trace!(target: "rare_path", "unproven_tail_copied");
    }
    let mut groups = recovery.checkpoints(&mut persisted)?;
    for (id, markers) in &persisted.groups {
        let group = groups.entry(*id).or_default();
        group.markers = markers.clone();
        group.durable_purged = markers.purged;
    }
    let previous = newest
        .as_ref()
        .map(|newest| (newest.header.tag.epoch, mark));
    let started = recovery.start(previous, &persisted, &surviving(carried, &persisted))?;
    let extent = Extent {
        epoch: started.tag.epoch,
        end: started.position,
    };
    let extent = ExtentFile::open(&*recovery.disk, extent)?;
    // Only now are the drops durable, whatever the page cache knew before.
    for group in std::mem::take(&mut persisted.forgetting) {
        checkpoint::remove_group(&*recovery.disk, group)?;
    }
    if let Some(newest) = newest {
        let mut bytes = newest.file.len()?;
        if mark < bytes / 4 * 3 {
            newest.file.truncate(mark)?;
            bytes = mark;
        }
        let segment = sealed_segment(newest.header.tag, newest.file, bytes, mark, &sections);
        sealed.insert(segment.epoch(), Arc::new(segment));
    }
    let mut state = State {
        groups,
        incarnations: BTreeMap::new(),
        sealed,
        active: Active {
            tag: started.tag,
            file: started.file.clone(),
            bytes: started.bytes,
            durable: started.position,
            sections: Arc::new(started.sections.clone()),
        },
        cache: TailCache::new(config.cache_bytes),
        ahead: ReadAheadCache::new(config.read_ahead_bytes),
        draining: Vec::new(),
        obsolete: Vec::new(),
    };
    state.disown_all();
    let writer = Writer::new(persisted, &started);
    Ok(Recovered {
        files: recovery.files,
        state,
        writer,
        extent,
        findings: recovery.findings,
    })
}

/// How far the newest hot segment is known to have been synced.
fn synced_end(extent: Option<Extent>, newest: Option<&SegmentFile>) -> Result<u64, OpenError> {
    let Some(Extent { epoch, end }) = extent else {
        return Ok(0);
    };
    let newest = newest.map(|segment| segment.header.tag.epoch);
    match newest.cmp(&Some(epoch)) {
        Ordering::Less => Err(damaged(epoch, 0, "the active segment is missing", vec![])),
        Ordering::Equal => Ok(end),
        // The record was not synced before a power cut, or an earlier release has run since.
        Ordering::Greater => Ok(0),
    }
}

/// What the newest hot segment holds.
#[derive(Default)]
struct Tail {
    persisted: Persisted,
    /// What lies below the last mark.
    sections: Sections,
    /// Entries above it, in order.
    carried: Vec<(GroupId, Entry)>,
    mark: u64,
}

impl Recovery {
    /// Reads the newest hot segment whole.
    fn read_newest(&mut self, newest: &SegmentFile, synced_end: u64) -> Result<Tail, OpenError> {
        let tag = newest.header.tag;
        let length = newest.file.len()?;
        let bytes = Bytes::from(read_exact_at(&*newest.file, length as usize, 0)?);
        let batches = Batches::find(&bytes, tag, FIRST_BATCH, length);
        let head = batches
            .found
            .first()
            .filter(|batch| batch.offset == FIRST_BATCH);
        let head_end = head.map_or(FIRST_BATCH + 1, BatchHeader::end);
        // The head was durable before the segment had its name.
        let mark = batches.last_mark().max(head_end).max(synced_end);
        let mut tail = Tail {
            mark,
            ..Tail::default()
        };
        if let Some(offset) = batches.damage_below(mark) {
            let groups = groups_in(&bytes, tag, &batches);
            return Err(damaged(
                tag.epoch,
                offset,
                "a durable batch is corrupted",
                groups,
            ));
        }
        let last = batches.found.last();
        let found_end = last.map_or(FIRST_BATCH, BatchHeader::end).min(length);
        if found_end < mark {
            let groups = groups_in(&bytes, tag, &batches);
            tracing::trace!(target: "rare_path", "lost_log_end_detected");
            let what = "acknowledged writes are missing from the end of the log";
            return Err(damaged(tag.epoch, found_end, what, groups));
        }
        let (proven, unproven) = batches
            .found
            .split_at(batches.found.partition_point(|batch| batch.offset < mark));
        for batch in proven {
            let found = scan::records(&bytes, tag, batch).map_err(|offset| {
                let groups = groups_in(&bytes, tag, &batches);
                damaged(tag.epoch, offset, "a durable record is corrupted", groups)
            })?;
            for record in &found {
                self.replay_proven(&mut tail, record, tag, &bytes)
                    .ok_or_else(|| nonsense(tag.epoch, record))?;
            }
        }
        let torn = batches
            .gaps
            .iter()
            .map(|(from, _)| *from)
            .find(|from| *from >= mark);
        let whole = unproven
            .iter()
            .take_while(|batch| torn.is_none_or(|at| batch.offset < at));
        for batch in whole {
            let Ok(found) = scan::records(&bytes, tag, batch) else {
                tracing::trace!(target: "rare_path", "torn_tail_cut");
                break;
            };
            if found.iter().any(|record| record.bodies.is_none()) {
                tracing::trace!(target: "rare_path", "torn_tail_cut");
                break;
            }
            for record in found {
                replay(&mut tail.persisted, &record).ok_or_else(|| nonsense(tag.epoch, &record))?;
                tail.carry(record);
            }
        }
        Ok(tail)
    }

    fn replay_proven(
        &mut self,
        tail: &mut Tail,
        record: &FoundRecord<'_>,
        tag: Tag,
        bytes: &Bytes,
    ) -> Option<()> {
        replay(&mut tail.persisted, record)?;
        if record.view.kind == Kind::Forget {
            tail.sections.remove(&record.view.group);
        }
        if let Some(entry) = record.entry_at() {
            if record.bodies.is_none() {
                // The framing is right: a reader will find the bad body and fetch it elsewhere.
                let place = Place::Segment(tag.epoch, record.offset);
                let names = record.damaged_bodies(bytes);
                self.findings
                    .push(Finding::Bodies(record.view.group, place, names));
            }
            let entries = tail.sections.entry(record.view.group).or_default();
            let keep = entries.partition_point(|old| old.id.index < entry.id.index);
            entries.truncate(keep);
            entries.push(entry);
        }
        Some(())
    }

    /// Finds every group's valid checkpoints and completes an install that a crash interrupted.
    /// What a dropped group left is passed over.
    fn checkpoints(
        &mut self,
        persisted: &mut Persisted,
    ) -> Result<BTreeMap<GroupId, Group>, OpenError> {
        self.disk.sync_dir(checkpoint::CHECKPOINT_DIR)?;
        let mut groups = BTreeMap::new();
        let found = checkpoint::groups(&*self.disk)?;
        for id in found {
            if persisted.forgetting.contains(&id) {
                continue;
            }
            self.disk.sync_dir(&checkpoint::group_dir(id))?;
            let (mut valid, damaged) = self.valid_checkpoints(id)?;
            let markers = persisted.groups.entry(id).or_default();
            if let Some(newest) = valid.last().copied()
                && markers.last.is_none_or(|last| last.index < newest.index)
            {
                tracing::trace!(target: "rare_path", "interrupted_install_completed");
                markers.purge(newest);
            }
            // An older one, from before an install, no longer reaches the log.
            let purged = markers.purged.map_or(0, |purged| purged.index);
            valid.retain(|id| id.index >= purged);
            valid.drain(..valid.len().saturating_sub(KEPT_CHECKPOINTS));
            if let (Some(intact), Some(corrupted)) = (valid.last(), damaged.last())
                && intact.index < corrupted.index
            {
                tracing::trace!(target: "rare_path", "older_checkpoint_used");
            }
            groups.insert(
                id,
                Group {
                    kept: valid,
                    damaged,
                    ..Group::default()
                },
            );
        }
        Ok(groups)
    }

    /// Those that are whole, and those that are not.
    fn valid_checkpoints(&mut self, group: GroupId) -> io::Result<(Vec<LogId>, Vec<LogId>)> {
        let (mut valid, mut damaged) = (Vec::new(), Vec::new());
        for id in checkpoint::list(&*self.disk, group)? {
            if checkpoint::read(&*self.disk, group, id)?.is_some() {
                valid.push(id);
            } else {
                self.findings.push(Finding::Checkpoint(group, id));
                damaged.push(id);
            }
        }
        Ok((valid, damaged))
    }

    fn start(
        &self,
        previous: Option<(u64, u64)>,
        persisted: &Persisted,
        carried: &[(GroupId, Entry)],
    ) -> io::Result<Started> {
        for owner in persisted.groups.values().filter_map(|known| known.owner) {
            // An epoch that tells replicas apart need not be one of a file.
            self.files.saw_epoch(owner.since.cold);
        }
        let full = || {
            io::Error::new(
                io::ErrorKind::StorageFull,
                "no disk space for a new segment",
            )
        };
        let (files, purpose) = (&self.files, Purpose::Compactor);
        let started = start_segment(files, purpose, 0, previous, persisted, carried)?;
        started.ok_or_else(full)
    }
}

impl Tail {
    fn carry(&mut self, record: FoundRecord<'_>) {
        let group = record.view.group;
        if record.view.kind == Kind::Forget {
            self.carried.retain(|(of, _)| *of != group);
        }
        if let (Kind::Entry, Some(bodies)) = (record.view.kind, record.bodies) {
            let head = Bytes::copy_from_slice(record.view.head);
            let entry = Entry {
                id: record.view.id,
                head,
                bodies,
            };
            self.carried.push((group, entry));
        }
    }
}

fn replay(persisted: &mut Persisted, record: &FoundRecord<'_>) -> Option<()> {
    if record.view.kind == Kind::Forget {
        persisted.forget(record.view.group);
        return Some(());
    }
    persisted.markers(record.view.group).replay(&record.view)
}

/// The groups that a segment can be seen to hold: its head restates every one.
fn groups_in(bytes: &Bytes, tag: Tag, batches: &Batches) -> Vec<GroupId> {
    let readable = batches
        .found
        .iter()
        .filter_map(|batch| scan::records(bytes, tag, batch).ok());
    let groups: BTreeSet<GroupId> = readable.flatten().map(|record| record.view.group).collect();
    groups.into_iter().collect()
}

/// The carried entries that are still part of their group's log, each once.
fn surviving(carried: Vec<(GroupId, Entry)>, persisted: &Persisted) -> Vec<(GroupId, Entry)> {
    let mut survivors = BTreeMap::new();
    for (group, entry) in carried {
        let markers = persisted.groups.get(&group);
        let leader = markers.and_then(|markers| markers.leader_of(entry.id.index));
        if leader == Some(entry.id.leader) {
            survivors.insert((group, entry.id.index), entry);
        }
    }
    survivors
        .into_iter()
        .map(|((group, _), entry)| (group, entry))
        .collect()
}

fn nonsense(segment: u64, record: &FoundRecord<'_>) -> OpenError {
    damaged(
        segment,
        record.offset,
        "a record is inconsistent with the log",
        vec![record.view.group],
    )
}
