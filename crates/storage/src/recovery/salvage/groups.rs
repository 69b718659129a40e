//! Rebuilds the markers of each group from the records and checkpoints that are left.
//!
//! A group's log continues from its newest checkpoint for as long as each entry is known to follow the previous one. So
//! a damaged record costs only the later entries of its own group, and none that a checkpoint covers.

use super::records::IntactRecords;
use crate::disk::Disk;
use crate::segment::Segment;
use crate::segment::markers::{Markers, Persisted};
use crate::segment::record::{Kind, RecordView};
use crate::types::{GroupId, LogId};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// What was found of all groups.
#[derive(Default)]
pub(super) struct FoundGroups(BTreeMap<GroupId, FoundGroup>);

#[derive(Default)]
struct FoundGroup {
    /// The markers at the head of a segment, with any later vote and owner.
    markers: Markers,
    /// The entries that were written after that head.
    entries: Vec<FoundEntry>,
    /// The last commit mark after that head.
    committed: Option<LogId>,
    /// The end of the group's log at the record that is being read; `None` if unknown.
    tail: Option<LogId>,
}

#[derive(Clone, Copy)]
struct FoundEntry {
    id: LogId,
    /// The entry before this one; `None` if unknown.
    previous: Option<LogId>,
    segment: u64,
}

impl FoundGroups {
    /// Adds a hot segment. Hot segments are added in order, and before cold ones.
    pub(super) fn add_hot(&mut self, epoch: u64, records: &IntactRecords<'_>) {
        for run in &records.runs {
            // The damage began inside the bodies of such a record.
            let is_cut = run.last().is_some_and(|record| record.bodies.is_none());
            for record in &run[..run.len() - usize::from(is_cut)] {
                let group = self.0.entry(record.view.group).or_default();
                group.add_record(&record.view, epoch);
            }
            self.0.values_mut().for_each(|group| group.tail = None);
        }
    }

    /// Adds the whole entries of a cold segment.
    pub(super) fn add_cold(&mut self, disk: &dyn Disk, segment: &Segment) -> io::Result<()> {
        for id in segment.spans.keys() {
            let group = self.0.entry(*id).or_default();
            let owner = group.markers.owner;
            if owner.is_some_and(|owner| !owner.since.covers(segment)) {
                continue;
            }
            let section = segment.load_section(disk, *id)?;
            let entries = section.and_then(|section| section.all());
            for entry in entries.iter().flatten().filter(|entry| entry.whole) {
                group.add_entry(entry.id, segment.epoch());
            }
            group.tail = None;
        }
        Ok(())
    }

    /// The highest entry that was found of each group.
    pub(super) fn highest_entries(&self) -> BTreeMap<GroupId, LogId> {
        let highest = self.0.iter().filter_map(|(id, group)| {
            let entry = group.entries.iter().map(|entry| entry.id).max()?;
            Some((*id, entry))
        });
        highest.collect()
    }

    /// Returns the markers of all groups, and the segments with entries that no log reaches.
    pub(super) fn assemble(
        mut self,
        checkpoints: &BTreeMap<GroupId, LogId>,
    ) -> (Persisted, BTreeSet<u64>) {
        for (id, checkpoint) in checkpoints {
            self.0.entry(*id).or_default().start_at(*checkpoint);
        }
        let mut persisted = Persisted::default();
        let mut stranded = BTreeSet::new();
        for (id, mut group) in self.0 {
            group.append_entries();
            let entries = group.entries.iter();
            let unreached = entries.filter(|entry| Some(entry.id) > group.markers.last);
            stranded.extend(unreached.map(|entry| entry.segment));
            if group.markers != Markers::default() {
                persisted.groups.insert(id, group.markers);
            }
        }
        (persisted, stranded)
    }
}

impl FoundGroup {
    fn add_record(&mut self, record: &RecordView<'_>, segment: u64) {
        let named = (!record.head.is_empty()).then_some(record.id);
        match record.kind {
            Kind::Entry => self.add_entry(record.id, segment),
            Kind::Truncate => self.tail = named,
            Kind::Committed => self.committed = named,
            Kind::Vote => {
                self.markers.replay(record);
            }
            Kind::Owner if self.markers.owner.is_none() => {
                self.markers.replay(record);
            }
            // A second owner means that the record which dropped the first one is lost.
            Kind::State | Kind::Forget | Kind::Owner => {
                *self = FoundGroup::default();
                self.markers.replay(record);
                self.tail = self.markers.last;
            }
            Kind::Purge | Kind::Cold | Kind::Replaces => {}
        }
    }

    fn add_entry(&mut self, id: LogId, segment: u64) {
        let tail = self.tail.replace(id);
        self.entries.push(FoundEntry {
            id,
            previous: tail.filter(|tail| tail.index + 1 == id.index),
            segment,
        });
    }

    /// Purges the log up to a checkpoint, because a lost record may have done so.
    fn start_at(&mut self, checkpoint: LogId) {
        let markers = &mut self.markers;
        if markers.purged > Some(checkpoint) {
            return;
        }
        if id_at(markers, checkpoint.index) != Some(checkpoint) {
            markers.truncate(None);
        }
        markers.purge(checkpoint);
        markers.commit(markers.committed.max(Some(checkpoint)));
    }

    /// Appends entries in the order of their leaders, so that those of a later leader replace conflicting ones.
    fn append_entries(&mut self) {
        let markers = &mut self.markers;
        self.entries.sort_by_key(|entry| entry.id);
        for entry in &self.entries {
            let index_before = entry.id.index.checked_sub(1);
            let before = index_before.and_then(|index| id_at(markers, index));
            if Some(entry.id) > markers.last && entry.follows(before, markers.committed) {
                markers.truncate(before);
                markers.append(entry.id);
            }
            if self.committed == markers.last {
                markers.commit(self.committed);
            }
        }
    }
}

impl FoundEntry {
    /// Whether this entry continues a log that has `before` at the previous index.
    fn follows(&self, before: Option<LogId>, committed: Option<LogId>) -> bool {
        let Some(id_before) = before else {
            return self.id.index == 0 && committed.is_none();
        };
        if before < committed {
            return false;
        }
        match self.previous {
            Some(previous) => previous == id_before,
            // A lost record may have replaced any other entry.
            None => id_before.leader == self.id.leader || before == committed,
        }
    }
}

fn id_at(markers: &Markers, index: u64) -> Option<LogId> {
    let unpurged = markers
        .leader_of(index)
        .map(|leader| LogId { leader, index });
    unpurged.or(markers.purged.filter(|purged| purged.index == index))
}
