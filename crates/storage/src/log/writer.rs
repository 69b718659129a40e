//! The writer: turns what waits into batches, one write and one fdatasync each.
//!
//! It alone appends to the active segment, in the order of the queue, and answers in that order. It
//! keeps every group's markers *as written* and restates them at the head of each new segment.
//!
//! A full disk is not an error: the batch waits and is tried again. Any other failure of a write or
//! a sync ends the process, because what is on the disk is unknown from then on.

use crate::disk::{DiskFile, is_full};
use crate::extent::Extent;
use crate::log::shared::{Shared, lock};
use crate::log::state::{Active, Change, Pending, State};
use crate::log::zero_fill::ZeroFill;
use crate::segment::files::Purpose;
use crate::segment::footer::Sections;
use crate::segment::group_index::EntryAt;
use crate::segment::hot::{Started, entry_record, place_entry, sealed_segment, start_segment};
use crate::segment::markers::{Markers, Persisted};
use crate::segment::record::{Kind, Record, Tag};
use crate::segment::write_batch::{BatchBuilder, SECTOR, WriteBatch};
use crate::types::{Done, GroupId, LogId};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// What a step of the writer did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Nothing waits.
    Idle,
    /// Something was written; there may be more.
    Wrote,
    /// The disk is full; try again later.
    Full,
    /// The disk failed; never try again.
    Dead,
}

/// What becomes visible once a batch is durable.
enum Effect {
    Placed(GroupId, EntryAt),
    /// Entries from this index on are void.
    Truncated(GroupId, u64),
    Purged(GroupId, LogId),
    /// The entries of the group in the active segment are not needed any longer.
    Forgotten(GroupId),
}

/// A batch and what follows from it.
struct Composed {
    /// None if only barriers waited.
    batch: Option<WriteBatch>,
    effects: Vec<Effect>,
    done: Vec<Done>,
    operations: u64,
    sequence: u64,
}

enum Composition {
    Nothing,
    /// The next change needs a new segment.
    NoSpace,
    WriteBatch(Composed),
}

/// The writer's own state.
pub(crate) struct Writer {
    persisted: Persisted,
    tag: Tag,
    file: Arc<dyn DiskFile>,
    /// How much the active segment holds.
    bytes: u64,
    /// Where the next batch starts.
    position: u64,
    /// Everything below is durable.
    durable: u64,
    zero_fill: ZeroFill,
    /// Taken from the queue, not composed yet.
    carry: VecDeque<Pending>,
    /// Composed, waiting for a full disk.
    unwritten: Option<Composed>,
    /// The last batch was a closing mark.
    marked: bool,
}

/// Bytes that a change takes in a batch.
fn cost(group: GroupId, change: &Change) -> u64 {
    let marker =
        |head: &[u8]| Record::marker(Kind::Vote, group, LogId::default(), head).encoded_len();
    match change {
        Change::Append(entries) => entries
            .iter()
            .map(|entry| entry_record(group, entry).encoded_len())
            .sum(),
        Change::Vote(vote) => marker(vote),
        Change::Own(owner) => marker(&owner.encode()),
        Change::Truncate(_) | Change::Purge(_) | Change::Forget => marker(NAMED),
        Change::Forgotten | Change::Barrier => 0,
    }
}

/// The head of a marker that names an entry; a marker that names none has an empty head.
const NAMED: &[u8] = &[1];

fn head_of(id: Option<LogId>) -> &'static [u8] {
    if id.is_some() { NAMED } else { &[] }
}

impl Writer {
    pub(crate) fn new(persisted: Persisted, started: &Started) -> Writer {
        Writer {
            persisted,
            tag: started.tag,
            file: started.file.clone(),
            bytes: started.bytes,
            position: started.position,
            durable: started.position,
            zero_fill: ZeroFill::new(started),
            carry: VecDeque::new(),
            unwritten: None,
            marked: false,
        }
    }

    /// Writes one batch, or starts the next segment, if something waits.
    pub(crate) fn step(&mut self, shared: &Shared) -> Step {
        if shared.is_dead() {
            self.give_up();
            return Step::Dead;
        }
        let composed = match self.unwritten.take() {
            Some(composed) => composed,
            None if shared.rotate.swap(false, Ordering::AcqRel) => return self.rotate(shared),
            None => match self.compose(shared) {
                Composition::Nothing => return Step::Idle,
                Composition::NoSpace => return self.rotate(shared),
                Composition::WriteBatch(composed) => composed,
            },
        };
        if let Some(batch) = &composed.batch {
            let begun = tokio::time::Instant::now();
            match batch.write_padded(&*self.file, self.bytes) {
                Ok(()) => {}
                Err(error) if is_full(&error) => {
                    self.unwritten = Some(composed);
                    return full(shared);
                }
                Err(error) => return dead(shared, "cannot write the log", &error),
            }
            tracing::trace!(target: "crash_point", "append_written");
            let written = self.position..batch.end();
            if let Err(error) = self.zero_fill.after(written, &*self.file) {
                return dead(shared, "cannot write the log", &error);
            }
            if let Err(error) = self.file.sync_data() {
                return dead(shared, "cannot sync the log", &error);
            }
            self.position = batch.end();
            self.durable = self.position;
            if let Err(error) = shared.extent.record(self.extent()) {
                return dead(shared, "cannot record the extent of the log", &error);
            }
            self.marked = false;
            shared.counters.syncs.add(1);
            let elapsed = begun.elapsed();
            shared.counters.count_flush(elapsed);
            // A simulated flush takes its time before this step.
            let duration = elapsed + shared.disk().simulated_flush_time();
            lock(&shared.flush_time).record(batch.len(), duration, begun + elapsed);
            shared.counters.bytes_appended.add(batch.len());
        }
        shared.counters.operations.add(composed.operations);
        let mut state = shared.state();
        publish(
            &mut state,
            self.durable,
            composed.effects,
            composed.sequence,
        );
        shared.note_backlog(&state);
        drop(state);
        composed.done.into_iter().for_each(|done| done(Ok(())));
        Step::Wrote
    }

    fn extent(&self) -> Extent {
        Extent {
            epoch: self.tag.epoch,
            end: self.durable,
        }
    }

    /// Forgets what waits, unanswered.
    pub(crate) fn give_up(&mut self) {
        self.carry.clear();
        self.unwritten = None;
    }

    /// Takes the queued operations for the next batch, unless some are left over. Returns whether there are any.
    pub(crate) fn take_pending(&mut self, shared: &Shared) -> bool {
        if self.carry.is_empty() {
            std::mem::swap(&mut self.carry, &mut shared.queue().pending);
        }
        !self.carry.is_empty()
    }

    fn compose(&mut self, shared: &Shared) -> Composition {
        if !self.take_pending(shared) {
            return Composition::Nothing;
        }
        let mut batch = BatchBuilder::new(self.tag, self.position);
        let (mut effects, mut done) = (Vec::new(), Vec::new());
        let (mut operations, mut sequence) = (0, 0);
        while let Some(next) = self.carry.front() {
            let cost = cost(next.group, &next.change);
            let too_long = batch.payload() + cost > shared.config.max_batch_bytes;
            let too_far = batch.end() + cost + SECTOR > self.bytes;
            if too_far || (too_long && !batch.is_empty()) {
                break;
            }
            let Some(next) = self.carry.pop_front() else {
                break;
            };
            self.write(&mut batch, next.group, next.change, &mut effects);
            done.extend(next.done);
            operations += 1;
            sequence = next.sequence;
        }
        if operations == 0 {
            return Composition::NoSpace;
        }
        self.write_committed(shared, &mut batch);
        let batch = (!batch.is_empty()).then(|| batch.finish(self.durable));
        Composition::WriteBatch(Composed {
            batch,
            effects,
            done,
            operations,
            sequence,
        })
    }

    fn write(
        &mut self,
        batch: &mut BatchBuilder,
        group: GroupId,
        change: Change,
        effects: &mut Vec<Effect>,
    ) {
        let markers = self.persisted.markers(group);
        let mut marker = |kind, id: Option<LogId>, head: &[u8]| {
            batch.push(&Record::marker(kind, group, id.unwrap_or_default(), head));
        };
        match change {
            Change::Append(entries) => {
                for entry in &entries {
                    markers.append(entry.id);
                    effects.push(Effect::Placed(group, place_entry(batch, group, entry)));
                }
            }
            Change::Vote(vote) => {
                marker(Kind::Vote, None, &vote);
                markers.vote = Some(vote);
            }
            Change::Truncate(last_kept) => {
                marker(Kind::Truncate, last_kept, head_of(last_kept));
                markers.truncate(last_kept);
                effects.push(Effect::Truncated(group, markers.next_index()));
            }
            Change::Purge(upto) => {
                marker(Kind::Purge, Some(upto), NAMED);
                markers.purge(upto);
                effects.push(Effect::Purged(group, upto));
            }
            Change::Barrier => {}
            Change::Own(owner) => {
                marker(Kind::Owner, None, &owner.encode());
                markers.owner = Some(owner);
            }
            Change::Forget => {
                marker(Kind::Forget, None, &[]);
                self.persisted.forget(group);
                effects.push(Effect::Forgotten(group));
            }
            Change::Forgotten => {
                if *markers == Markers::default() {
                    self.persisted.groups.remove(&group);
                }
            }
        }
    }

    /// Lets the committed marks ride along, as far as they fit. One that is ahead of what is
    /// written waits: after a crash it would point past the log.
    fn write_committed(&mut self, shared: &Shared, batch: &mut BatchBuilder) {
        shared.queue().committed.retain(|group, committed| {
            let markers = self.persisted.markers(*group);
            let ahead = committed.map(|id| id.index) > markers.last.map(|id| id.index);
            let head = head_of(*committed);
            let id = committed.unwrap_or_default();
            let record = Record::marker(Kind::Committed, *group, id, head);
            let full = batch.end() + record.encoded_len() + SECTOR > self.bytes;
            if ahead || full {
                return true;
            }
            batch.push(&record);
            markers.commit(*committed);
            false
        });
    }

    /// Whether nothing was written since the last closing mark.
    pub(crate) fn is_marked(&self) -> bool {
        self.marked
    }

    /// Leaves a closing mark: what is durable is then proven by the log itself.
    pub(crate) fn mark(&mut self, shared: &Shared, sync: bool) {
        if self.marked || shared.is_dead() || self.unwritten.is_some() {
            return;
        }
        let mut batch = BatchBuilder::new(self.tag, self.position);
        if batch.end() > self.bytes {
            return;
        }
        self.write_committed(shared, &mut batch);
        let batch = batch.finish(self.durable);
        let written = batch.write_padded(&*self.file, self.bytes);
        let written = if sync {
            written.and_then(|()| self.file.sync_data())
        } else {
            written
        };
        match written {
            Ok(()) => {
                self.position = batch.end();
                self.marked = true;
            }
            Err(error) if is_full(&error) => {}
            Err(error) => shared.die("cannot write a durability mark", &error),
        }
    }

    /// Seals the active segment and starts the next.
    fn rotate(&mut self, shared: &Shared) -> Step {
        // An idle mark is not synced, but the sealed length includes it.
        if self.durable < self.position {
            if let Err(error) = self.file.sync_data() {
                return dead(shared, "cannot sync the log", &error);
            }
            self.durable = self.position;
            shared.counters.syncs.add(1);
            // Creating a spare takes another flush, which is timed separately.
            shared.files.watchdog.begin_write();
        }
        let previous = Some((self.tag.epoch, self.position));
        let next = self.carry.front();
        let next_bytes = next.map_or(0, |next| cost(next.group, &next.change));
        let (files, markers) = (&shared.files, &self.persisted);
        let started =
            match start_segment(files, Purpose::Writer, next_bytes, previous, markers, &[]) {
                Ok(Some(started)) => started,
                Ok(None) => return full(shared),
                Err(error) => return dead(shared, "cannot start a segment", &error),
            };
        tracing::trace!(target: "crash_point", "segment_roll_durable");
        self.seal(shared, &started);
        self.zero_fill = ZeroFill::new(&started);
        self.tag = started.tag;
        self.file = started.file;
        self.bytes = started.bytes;
        self.position = started.position;
        self.durable = started.position;
        if let Err(error) = shared.extent.record(self.extent()) {
            return dead(shared, "cannot record the extent of the log", &error);
        }
        self.marked = false;
        shared.counters.syncs.add(1);
        shared.reclaim_signal.raise();
        Step::Wrote
    }

    fn seal(&self, shared: &Shared, next: &Started) {
        // Only the writer changes the sections, so nothing is added while they are encoded.
        let sections = shared.state().active.sections.clone();
        let sealed = sealed_segment(
            self.tag,
            self.file.clone(),
            self.bytes,
            self.position,
            &sections,
        );
        let mut state = shared.state();
        state.seal(sealed);
        state.active = Active {
            tag: next.tag,
            file: next.file.clone(),
            bytes: next.bytes,
            durable: next.position,
            sections: Arc::new(Sections::new()),
        };
        // The sections are an allocation per entry, and readers must not wait while they are freed.
        drop(state);
        drop(sections);
    }
}

fn publish(state: &mut State, durable: u64, effects: Vec<Effect>, sequence: u64) {
    state.active.durable = durable;
    let sections = Arc::make_mut(&mut state.active.sections);
    for effect in effects {
        match effect {
            Effect::Placed(group, entry) => sections.entry(group).or_default().push(entry),
            Effect::Truncated(group, next) => {
                if let Some(entries) = sections.get_mut(&group) {
                    let keep = entries.partition_point(|entry| entry.id.index < next);
                    entries.truncate(keep);
                }
            }
            Effect::Forgotten(group) => {
                sections.remove(&group);
                // A purge of the dropped replica may have been published just now.
                if let Some(group) = state.groups.get_mut(&group) {
                    group.durable_purged = None;
                }
            }
            Effect::Purged(group, upto) => {
                tracing::trace!(target: "crash_point", "compaction_purge_durable");
                if let Some(group) = state.groups.get_mut(&group) {
                    let newer = group
                        .durable_purged
                        .is_none_or(|old| old.index < upto.index);
                    group.durable_purged = if newer {
                        Some(upto)
                    } else {
                        group.durable_purged
                    };
                }
            }
        }
    }
    sections.retain(|_, entries| !entries.is_empty());
    state.cache.publish(sequence);
}

fn full(shared: &Shared) -> Step {
    shared.counters.full_disk_waits.add(1);
    shared.note_full_disk();
    shared.reclaim_signal.raise();
    Step::Full
}

fn dead(shared: &Shared, what: &str, error: &io::Error) -> Step {
    shared.die(what, error);
    Step::Dead
}
