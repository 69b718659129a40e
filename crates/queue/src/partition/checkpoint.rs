//! The checkpoint of a partition, and its invariants.
//!
//! A checkpoint holds everything that applying entries depends on, and nothing else: replicas that
//! applied the same entries write the same bytes.

use std::collections::{BTreeMap, BTreeSet};

use super::agenda::Agenda;
use super::time_of_day::TimeOfDay;
use super::{Hosted, Partition, Tombstone};
use crate::applied::Applied;
use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;
use crate::command::LATEST_LOG_TIME;
use crate::format::{Feature, FormatLevel};
use crate::ids::{INDEX_LIMIT, QueueId};

use crate::messages::live_run::LiveRun;
use crate::messages::sizes::Sizes;
use crate::messages::transferred::TransferredMessages;
use crate::outbox::Outboxes;
use crate::requests::Requests;
use crate::slice::fair::FairGroups;
use crate::slice::scan_position::SCAN_START;
use crate::slice::timers::NextWork;
use crate::slice::{Messages, Slice, TaskProgress};

/// A partition without transferred messages; also readable by releases that do not know them.
const VERSION: u8 = 1;

/// Adds the transferred messages of the slices.
const TRANSFERRED_VERSION: u8 = 2;

/// Adds the message groups of standard queues.
const FAIR_VERSION: u8 = 3;

/// Adds the progress of move tasks, and the names that redrives gave.
const MOVE_TASK_VERSION: u8 = 4;

/// Adds the sizes of messages.
const SIZES_VERSION: u8 = 5;

/// Adds the time of day, once it differs from the log time.
const DAY_VERSION: u8 = 6;

/// Adds the format level, right after the version. From here on the level decides what follows.
const LEVEL_VERSION: u8 = 7;

/// In debug builds a partition is checked after each entry while it uses less memory than this.
const SMALL_BYTES: usize = 32 * 1024;

/// A larger one is checked once in so many entries.
const CHECK_INTERVAL: u64 = 4_096;

impl Partition {
    /// Writes the state in the lowest version that has room for it: 1; 2 with transferred messages;
    /// 3 with message groups of a standard queue; 4 with a move task, or messages that one has
    /// moved; 5 with messages whose size is counted; 6 once the time of day differs from the log
    /// time; 7 once an entry has carried the format level.
    pub fn encode(&self) -> Vec<u8> {
        let slices = || self.slices.values().map(|hosted| &*hosted.slice);
        let with_transferred: Vec<&Slice> = slices()
            .filter(|it| it.messages.transferred().len() > 0)
            .collect();
        let with_fair =
            slices().filter_map(|slice| Some((slice.descriptor.id, slice.messages.fair()?)));
        let with_fair: Vec<(QueueId, &FairGroups)> = with_fair.collect();
        let moving: Vec<&Slice> = slices().filter(|slice| slice.moving.is_some()).collect();
        let with_sizes: Vec<&Slice> = slices()
            .filter(|it| !it.messages.sizes().is_empty())
            .collect();
        let redriven = !moving.is_empty()
            || with_transferred
                .iter()
                .any(|slice| slice.messages.transferred().has_redriven());
        let version = match (with_transferred.is_empty(), with_fair.is_empty()) {
            _ if self.logged_level.is_some() => LEVEL_VERSION,
            _ if !self.time_of_day.is_empty() => DAY_VERSION,
            _ if !with_sizes.is_empty() => SIZES_VERSION,
            _ if redriven => MOVE_TASK_VERSION,
            (_, false) => FAIR_VERSION,
            (false, true) => TRANSFERRED_VERSION,
            (true, true) => VERSION,
        };
        let redriven = version >= MOVE_TASK_VERSION;
        let mut writer = Writer::versioned(version);
        // Growing a large buffer copies it and doubles the page faults. Unused capacity is never touched.
        writer.reserve(self.state_bytes() / 4 * 3);
        if let Some(level) = self.logged_level {
            level.write(&mut writer);
        }
        writer.partition(self.id);
        writer.byte(self.epoch);
        writer.number(self.applied.index);
        writer.number(self.applied.now);
        self.requests.write(&mut writer);
        writer.length(self.tombstones.len());
        for (queue, tombstone) in &self.tombstones {
            writer.queue(*queue);
            writer.number(tombstone.version);
            writer.number(tombstone.until);
        }
        writer.length(self.slices.len());
        for Hosted { slice, .. } in self.slices.values() {
            slice.write(&mut writer);
        }
        if version >= TRANSFERRED_VERSION {
            writer.length(with_transferred.len());
            for slice in with_transferred {
                writer.queue(slice.descriptor.id);
                slice.messages.transferred().write(&mut writer, redriven);
            }
        }
        if version >= FAIR_VERSION {
            writer.length(with_fair.len());
            for (queue, fair) in with_fair {
                writer.queue(queue);
                fair.write(&mut writer);
            }
        }
        if redriven {
            write_moving(&mut writer, &moving, self.format_level());
        }
        if version >= SIZES_VERSION {
            writer.length(with_sizes.len());
            for slice in with_sizes {
                writer.queue(slice.descriptor.id);
                slice.messages.sizes().write(&mut writer);
            }
        }
        if version >= DAY_VERSION {
            self.time_of_day.write(&mut writer);
        }
        if self.format_level().supports(Feature::ClockSteps) {
            writer.flag(self.net_step_ms.is_some());
            writer.signed(self.net_step_ms.unwrap_or(0));
        }
        if self.format_level().supports(Feature::HeldOutages) {
            self.held_time.write(&mut writer);
            self.resumed_at_index.write(&mut writer);
        }
        if self.format_level().supports(Feature::EffectiveTime) {
            self.last_correction.write(&mut writer);
        }
        if self.format_level().supports(Feature::Topics) {
            self.outboxes.write(&mut writer);
        }
        if self.format_level().supports(Feature::QueueOptions) {
            let with_options: Vec<&Slice> = slices().filter(|it| it.uses_options()).collect();
            writer.length(with_options.len());
            for slice in with_options {
                writer.queue(slice.descriptor.id);
                slice.write_options(&mut writer);
            }
        }
        if self.format_level().supports(Feature::FifoHandover) {
            self.write_handover(&mut writer);
        }
        writer.finish()
    }

    /// Reads what [`Partition::encode`] wrote, and checks it as [`Partition::validate`] does.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let version = bytes.first().copied().unwrap_or(VERSION);
        let known = version.clamp(VERSION, LEVEL_VERSION);
        let mut reader = Reader::versioned(bytes, known)?;
        let logged_level = match version {
            LEVEL_VERSION => Some(FormatLevel::read(&mut reader, "format level")?),
            _ => None,
        };
        let mut partition = Self::new(reader.partition()?);
        partition.logged_level = logged_level;
        partition.epoch = reader.byte("epoch")?;
        partition.applied = Applied {
            index: reader.number("applied index")?,
            now: reader.number("log time")?,
        };
        if partition.applied.now > LATEST_LOG_TIME || partition.applied.index >= INDEX_LIMIT {
            return Err(DecodeError::Impossible("index or log time"));
        }
        partition.requests = Requests::read(&mut reader)?;
        for _ in 0..reader.length("tombstones")? {
            let queue = reader.queue()?;
            let version = reader.number("tombstone's version")?;
            let until = reader.number("tombstone's end")?;
            partition
                .tombstones
                .insert(queue, Tombstone { version, until });
            partition.due_queues.insert((until, queue));
        }
        let mut slices = BTreeMap::new();
        for _ in 0..reader.length("slices")? {
            let slice = Slice::read(&mut reader)?;
            if slices.insert(slice.descriptor.id, slice).is_some() {
                return Err(DecodeError::Impossible("slice twice"));
            }
        }
        let redriven = version >= MOVE_TASK_VERSION;
        if version >= TRANSFERRED_VERSION {
            read_transferred(&mut reader, &mut slices, redriven)?;
        }
        if version >= FAIR_VERSION {
            read_fair(&mut reader, &mut slices)?;
        }
        if redriven {
            read_moving(&mut reader, &mut slices, partition.format_level())?;
        }
        if version >= SIZES_VERSION {
            read_sizes(&mut reader, &mut slices)?;
        }
        if version >= DAY_VERSION {
            partition.time_of_day = TimeOfDay::read(&mut reader)?;
        }
        if partition.format_level().supports(Feature::ClockSteps) {
            let has_stepped = reader.flag("clock step")?;
            partition.net_step_ms = has_stepped.then_some(reader.signed("clock step")?);
        }
        if partition.format_level().supports(Feature::HeldOutages) {
            partition.held_time = Coded::read(&mut reader, "held time")?;
            partition.resumed_at_index = Coded::read(&mut reader, "end of an outage")?;
        }
        if partition.format_level().supports(Feature::EffectiveTime) {
            partition.last_correction = Coded::read(&mut reader, "correction of the clocks")?;
        }
        if partition.format_level().supports(Feature::Topics) {
            partition.outboxes = Outboxes::read(&mut reader)?;
        }
        if partition.format_level().supports(Feature::QueueOptions) {
            for _ in 0..reader.length("slices with options")? {
                let slice = slices.get_mut(&reader.queue()?);
                let slice = slice.ok_or(DecodeError::Impossible("options without a slice"))?;
                slice.read_options(&mut reader)?;
            }
        }
        if partition.format_level().supports(Feature::FifoHandover) {
            partition.read_handover(&mut reader, &mut slices)?;
        }
        for (queue, slice) in slices {
            partition.host(queue, slice);
        }
        reader.finish()?;
        partition.check().map_err(DecodeError::Impossible)?;
        Ok(partition)
    }

    fn write_handover(&self, writer: &mut Writer) {
        let starts = self
            .queues()
            .filter_map(|queue| Some((queue, self.fifo(queue)?.generation_starts()?.clone())));
        Vec::from_iter(starts).write(writer);
        self.outboxes.write_handover(writer);
    }

    fn read_handover(
        &mut self,
        reader: &mut Reader<'_>,
        slices: &mut BTreeMap<QueueId, Slice>,
    ) -> Result<(), DecodeError> {
        for (queue, starts) in Vec::<(QueueId, _)>::read(reader, "generations")? {
            let Some(Slice {
                descriptor,
                messages: Messages::Fifo(fifo),
                ..
            }) = slices.get_mut(&queue)
            else {
                return Err(DecodeError::Impossible("generations without a FIFO slice"));
            };
            fifo.set_generation_starts(descriptor, self.id, starts);
        }
        self.outboxes.read_handover(reader)
    }

    /// Asserts every invariant of the partition. Debug builds do so after each entry, or less often
    /// once the partition is large.
    ///
    /// # Panics
    /// If one does not hold.
    pub fn validate(&self) {
        if let Err(broken) = self.check() {
            panic!("partition {}: {broken}", self.id);
        }
    }

    pub(super) fn validate_often(&self) {
        if self.state_bytes() <= SMALL_BYTES || self.applied.index.is_multiple_of(CHECK_INTERVAL) {
            self.validate();
        }
    }

    fn check(&self) -> Result<(), &'static str> {
        self.requests.check()?;
        self.outboxes.check(self.applied.index)?;
        if !self.transfers.is_empty() {
            return Err("no transfer is pending after an entry");
        }
        let mut due_queues = BTreeSet::new();
        let mut agenda = Agenda::default();
        let mut bytes = 0;
        for (queue, hosted) in &self.slices {
            hosted.slice.check(self.applied.now)?;
            agenda.update(*queue, NextWork::default(), hosted.slice.next_work());
            if *queue != hosted.slice.descriptor.id || self.tombstones.contains_key(queue) {
                return Err("a queue is hosted under its id, or has a tombstone");
            }
            let order = hosted.slice.descriptor.move_order.as_ref();
            let moving = hosted.slice.moving;
            if order.map(|it| it.task) != moving.map(|it| it.task) {
                return Err("a slice has the move task that its descriptor orders");
            }
            if moving.is_some_and(|it| it.before > self.applied.index) {
                return Err("no move task came with a later entry");
            }
            if (hosted.next_due, hosted.bytes) != (hosted.slice.next_due(), hosted.slice.bytes()) {
                return Err("a slice is indexed by its current keys");
            }
            let mut transferred = hosted
                .slice
                .by_priority()
                .flat_map(|it| it.transferred().names());
            if transferred.any(|name| name.index() > self.applied.index) {
                return Err("no message was transferred by a later entry");
            }
            due_queues.insert((hosted.next_due, *queue));
            bytes += hosted.bytes;
        }
        due_queues.extend(
            self.tombstones
                .iter()
                .map(|(queue, tombstone)| (tombstone.until, *queue)),
        );
        if due_queues != self.due_queues || agenda != self.agenda || bytes != self.slice_bytes {
            return Err("due_queues, the agenda and the memory estimate follow the slices");
        }
        self.check_names()
    }

    /// Each message exists once, and none is of an entry that was not applied yet.
    fn check_names(&self) -> Result<(), &'static str> {
        let (mut live, mut held) = (Vec::new(), 0);
        for Hosted { slice, .. } in self.slices.values() {
            slice.collect_live_runs(&mut live);
            let counts = slice.counts(self.applied.now);
            held += counts.visible + counts.in_flight + counts.delayed;
            held -= slice.lease_count(self.applied.now);
        }
        live.sort_unstable_by_key(|run| (run.first_index, run.ordinal));
        let messages: u64 = live
            .iter()
            .map(|run| run.entries * u64::from(run.count))
            .sum();
        if messages != held {
            return Err("the live runs are the messages of slices");
        }
        if !are_distinct(&live) {
            return Err("a message exists once");
        }
        let histories = self.slices.values().filter_map(|it| it.slice.history());
        let last = live.iter().map(LiveRun::last_index);
        let last = last.chain(histories.map(|it| it.last().index())).max();
        (last <= Some(self.applied.index))
            .then_some(())
            .ok_or("no message is ahead of the log")
    }
}

fn read_transferred(
    reader: &mut Reader<'_>,
    slices: &mut BTreeMap<QueueId, Slice>,
    redriven: bool,
) -> Result<(), DecodeError> {
    for _ in 0..reader.length("slices with transferred messages")? {
        let slice = slices.get_mut(&reader.queue()?);
        let slice = slice.ok_or(DecodeError::Impossible(
            "transferred messages without a slice",
        ))?;
        let transferred = TransferredMessages::read(reader, redriven)?;
        if transferred.len() == 0 || slice.messages.transferred().len() > 0 {
            return Err(DecodeError::Impossible("transferred messages of a slice"));
        }
        slice.messages.set_transferred(transferred);
    }
    Ok(())
}

fn read_fair(
    reader: &mut Reader<'_>,
    slices: &mut BTreeMap<QueueId, Slice>,
) -> Result<(), DecodeError> {
    for _ in 0..reader.length("slices with fair groups")? {
        let slice = slices.get_mut(&reader.queue()?);
        let slice = slice.ok_or(DecodeError::Impossible("fair groups without a slice"))?;
        slice.read_fair(reader)?;
    }
    Ok(())
}

fn write_moving(writer: &mut Writer, slices: &[&Slice], level: FormatLevel) {
    writer.length(slices.len());
    for slice in slices {
        let moving = slice.moving.expect("these have a task");
        writer.queue(slice.descriptor.id);
        writer.move_task(moving.task);
        writer.number(moving.before);
        writer.number(moving.total);
        if level.supports(Feature::CompleteRedrives) {
            moving.skipped_to.write(writer);
        }
    }
}

fn read_moving(
    reader: &mut Reader<'_>,
    slices: &mut BTreeMap<QueueId, Slice>,
    level: FormatLevel,
) -> Result<(), DecodeError> {
    for _ in 0..reader.length("slices with move tasks")? {
        let slice = slices.get_mut(&reader.queue()?);
        let slice = slice.ok_or(DecodeError::Impossible("a move task without a slice"))?;
        slice.moving = Some(TaskProgress {
            task: reader.move_task()?,
            before: reader.number("beginning of a move task")?,
            total: reader.number("messages moved")?,
            skipped_to: match level.supports(Feature::CompleteRedrives) {
                true => Coded::read(reader, "skipped messages")?,
                false => SCAN_START,
            },
        });
    }
    Ok(())
}

fn read_sizes(
    reader: &mut Reader<'_>,
    slices: &mut BTreeMap<QueueId, Slice>,
) -> Result<(), DecodeError> {
    for _ in 0..reader.length("slices with sizes")? {
        let slice = slices.get_mut(&reader.queue()?);
        let slice = slice.ok_or(DecodeError::Impossible("sizes without a slice"))?;
        let sizes = Sizes::read(reader)?;
        if sizes.is_empty() || !slice.messages.sizes().is_empty() {
            return Err(DecodeError::Impossible("sizes of a slice"));
        }
        slice.messages.set_sizes(sizes);
    }
    Ok(())
}

/// Whether no message is in two of these runs, which are sorted.
fn are_distinct(live: &[LiveRun]) -> bool {
    // Runs that may overlap the current one, by their first ordinal, with the ordinal after their
    // last one and their last entry. Runs that end before the current one are dropped when they are
    // found.
    let mut reaching: BTreeMap<u32, (u32, u64)> = BTreeMap::new();
    for run in live {
        let end = run.ordinal + run.count;
        while let Some((ordinal, (other_end, last))) = reaching.range(..end).next_back() {
            if *last < run.first_index {
                let ended = *ordinal;
                reaching.remove(&ended);
            } else if *other_end > run.ordinal {
                return false;
            } else {
                break;
            }
        }
        reaching.insert(run.ordinal, (end, run.last_index()));
    }
    true
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    use super::{LiveRun, are_distinct};

    fn runs() -> impl Strategy<Value = Vec<LiveRun>> {
        let run = (0..12_u64, 0..12_u32, 1..4_u64, 1..4_u32);
        let run = run.prop_map(|(first_index, ordinal, entries, count)| LiveRun {
            first_index,
            ordinal,
            entries,
            count,
        });
        proptest::collection::vec(run, 0..8)
    }

    proptest! {
        #[test]
        fn a_message_in_two_runs_is_found(mut runs in runs()) {
            runs.sort_unstable_by_key(|run| (run.first_index, run.ordinal));
            let names = runs.iter().flat_map(|run| {
                let ordinals = run.ordinal..run.ordinal + run.count;
                let entries = run.first_index..=run.last_index();
                entries.flat_map(move |index| ordinals.clone().map(move |ordinal| (index, ordinal)))
            });
            let names: Vec<(u64, u32)> = names.collect();
            let distinct: BTreeSet<_> = names.iter().collect();
            prop_assert_eq!(are_distinct(&runs), distinct.len() == names.len());
        }
    }
}
