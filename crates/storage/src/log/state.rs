//! What memory knows of a log: its groups, its segments, and the changes that wait to be written.

use crate::checkpoint::Names;
use crate::disk::DiskFile;
use crate::read::read_ahead_cache::ReadAheadCache;
use crate::read::tail_cache::{Sequence, TailCache};
use crate::segment::Segment;
use crate::segment::footer::Sections;
use crate::segment::markers::Markers;
use crate::segment::owner::Owner;
use crate::segment::record::Tag;
use crate::types::{Done, Entry, GroupId, LogId};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// A change of a group's log, in the order of the queue.
#[derive(Debug)]
pub(crate) enum Change {
    Append(Vec<Entry>),
    Vote(Bytes),
    Truncate(Option<LogId>),
    Purge(LogId),
    /// The group is this replica's.
    Own(Owner),
    /// The group is dropped; its checkpoint files follow.
    Forget,
    /// The files of a dropped group are gone: nothing has to remember it any longer.
    Forgotten,
    /// Writes nothing; answered when everything before it is durable.
    Barrier,
}

/// A change that waits to be written.
pub(crate) struct Pending {
    pub(crate) group: GroupId,
    pub(crate) change: Change,
    pub(crate) done: Option<Done>,
    /// The tail cache's entries before this are on disk once the change is.
    pub(crate) sequence: Sequence,
}

/// What waits for the writer.
#[derive(Default)]
pub(crate) struct Queue {
    pub(crate) pending: VecDeque<Pending>,
    /// Rides along with the next batch; only the newest of a group matters.
    pub(crate) committed: BTreeMap<GroupId, Option<LogId>>,
    /// The writer has ended: nothing is taken any longer.
    pub(crate) closed: bool,
}

/// A group, as memory knows it.
#[derive(Default)]
pub(crate) struct Group {
    /// As submitted: what the group reads back.
    pub(crate) markers: Markers,
    /// The purge mark that is durable: reclaim may rely on it.
    pub(crate) durable_purged: Option<LogId>,
    /// Valid kept checkpoints, oldest first.
    pub(crate) kept: Vec<LogId>,
    /// About the size of the checkpoint that was last loaded or written, or that did not fit on the disk.
    pub(crate) checkpoint_bytes: u64,
    /// Checkpoints that are not whole; their files stay until a new one is written.
    pub(crate) damaged: Vec<LogId>,
    /// Checkpoints held for snapshots, with the number of pins.
    pub(crate) pins: BTreeMap<u64, (LogId, usize)>,
    /// Installs under way: their bodies are named by no checkpoint yet.
    pub(crate) installs: usize,
    /// The highest unpurged index with a body that no replica has. That entry cannot be compacted.
    pub(crate) unrepairable: Option<u64>,
    /// Set while an install needs the space of the bodies that its snapshot does not name.
    pub(crate) release: Option<Arc<Release>>,
    /// The epochs of the segments that a forced recovery has checked, each with the group's last entry at that time.
    pub(crate) checked_segments: BTreeMap<u64, Option<LogId>>,
}

/// A snapshot that decides which bodies of a group's purged entries are kept, in place of the oldest checkpoint.
pub(crate) struct Release {
    pub(crate) id: LogId,
    pub(crate) names: Names,
}

impl Group {
    /// All checkpoints whose names must not be reclaimed, oldest first.
    pub(crate) fn held(&self) -> Vec<LogId> {
        let pinned = self.pins.values().map(|(id, _)| *id);
        let mut held: Vec<LogId> = self.kept.iter().copied().chain(pinned).collect();
        held.sort_by_key(|id| id.index);
        held.dedup();
        held
    }

    /// Entries up to here may be reclaimed but for the bodies that the returned checkpoint names.
    pub(crate) fn floor(&self) -> Option<(u64, LogId)> {
        let (index, oldest) = self.checkpointed_floor()?;
        match (self.installs, &self.release) {
            (0, _) => Some((index, oldest)),
            (1, Some(release)) => Some((index.min(release.id.index), release.id)),
            _ => None,
        }
    }

    /// The floor while no install is under way.
    pub(crate) fn checkpointed_floor(&self) -> Option<(u64, LogId)> {
        let oldest = *self.held().first()?;
        let purged = self.durable_purged?;
        Some((purged.index.min(oldest.index), oldest))
    }

    /// The floor that the group would have without this checkpoint and all older checkpoints.
    pub(crate) fn floor_after(&self, checkpoint: LogId) -> Option<(u64, LogId)> {
        let held = self.held();
        let next = *held.iter().find(|id| id.index > checkpoint.index)?;
        let purged = self.durable_purged?;
        Some((purged.index.min(next.index), next))
    }
}

/// The segment that the writer appends to.
pub(crate) struct Active {
    pub(crate) tag: Tag,
    pub(crate) file: Arc<dyn DiskFile>,
    /// What its file takes on the disk.
    pub(crate) bytes: u64,
    /// Up to here it is durable.
    pub(crate) durable: u64,
    /// What is durable in it. Shared so that sealing encodes it without holding the lock.
    pub(crate) sections: Arc<Sections>,
}

/// A segment that was freed while readers may still hold it.
pub(crate) struct Draining {
    pub(crate) segment: Arc<Segment>,
    pub(crate) spare: u64,
}

/// What readers see.
pub(crate) struct State {
    pub(crate) groups: BTreeMap<GroupId, Group>,
    /// How many replicas of a group were dropped since the log was opened, if any were: handles of
    /// earlier incarnations change nothing.
    pub(crate) incarnations: BTreeMap<GroupId, u64>,
    pub(crate) sealed: BTreeMap<u64, Arc<Segment>>,
    pub(crate) active: Active,
    pub(crate) cache: TailCache,
    pub(crate) ahead: ReadAheadCache,
    pub(crate) draining: Vec<Draining>,
    /// Checkpoint files that nothing holds any longer.
    pub(crate) obsolete: Vec<(GroupId, LogId)>,
}

impl State {
    /// Forgets the unrepairable entries that are no longer needed. Returns whether there were any.
    pub(crate) fn take_purged_unrepairable(&mut self) -> bool {
        let mut has_taken = false;
        for group in self.groups.values_mut() {
            let floor = group.floor().map(|(index, _)| index);
            has_taken |= group
                .unrepairable
                .take_if(|index| Some(*index) <= floor)
                .is_some();
        }
        has_taken
    }

    /// What the log takes on the disk without its spares.
    pub(crate) fn log_bytes(&self) -> u64 {
        let sealed = self.sealed.values().map(|segment| segment.bytes);
        let draining = self.draining.iter().map(|it| it.segment.bytes);
        self.active.bytes + sealed.chain(draining).sum::<u64>()
    }

    /// An entry that this leader wrote, if it is in memory.
    pub(crate) fn in_memory(&self, group: GroupId, id: LogId) -> Option<&Entry> {
        let tail = self.cache.get_by(group, id.index, id.leader);
        tail.or_else(|| {
            self.ahead
                .get(group, id.index)
                .filter(|entry| entry.id == id)
        })
    }

    /// Applies a submitted change to what the group reads back.
    pub(crate) fn submitted(&mut self, id: GroupId, change: &Change) {
        let group = self.groups.entry(id).or_default();
        match change {
            Change::Append(entries) => {
                for entry in entries {
                    group.markers.append(entry.id);
                    self.cache.push(id, entry.clone());
                }
            }
            Change::Vote(vote) => group.markers.vote = Some(vote.clone()),
            Change::Truncate(last_kept) => {
                group.markers.truncate(*last_kept);
                self.cache.truncate(id, group.markers.next_index());
            }
            Change::Purge(upto) => group.markers.purge(*upto),
            Change::Own(owner) => {
                group.markers.owner = Some(*owner);
                self.disown(id);
            }
            Change::Forget => {
                // Pins and installs of the dropped replica are ignored from now on.
                *group = Group::default();
                *self.incarnations.entry(id).or_default() += 1;
                self.cache.forget(id);
                self.ahead.forget(id);
                self.obsolete.retain(|(group, _)| *group != id);
            }
            Change::Barrier => {}
            Change::Forgotten => {
                if group.markers == Markers::default() {
                    self.groups.remove(&id);
                }
            }
        }
    }

    /// Which incarnation of a group new handles are for.
    pub(crate) fn incarnation(&self, group: GroupId) -> u64 {
        self.incarnations.get(&group).copied().unwrap_or(0)
    }

    /// Takes a segment into the log, without what dropped replicas left in it.
    pub(crate) fn seal(&mut self, mut segment: Segment) {
        let markers = |group: &GroupId| self.groups.get(group).map(|group| &group.markers);
        let strangers: Vec<GroupId> = segment
            .spans
            .keys()
            .filter(|group| markers(group).is_some_and(|markers| !owns(markers, &segment)))
            .copied()
            .collect();
        for group in strangers {
            segment.spans.remove(&group);
        }
        self.sealed.insert(segment.epoch(), segment.into());
    }

    /// Takes out of the sealed segments what a group's owner does not own.
    pub(crate) fn disown(&mut self, group: GroupId) {
        let Some(known) = self.groups.get(&group) else {
            return;
        };
        for segment in self.sealed.values_mut() {
            if segment.spans.contains_key(&group) && !owns(&known.markers, segment) {
                *segment = segment.without(group).into();
            }
        }
    }

    /// The same for every group.
    pub(crate) fn disown_all(&mut self) {
        let groups: Vec<GroupId> = self.groups.keys().copied().collect();
        groups.into_iter().for_each(|group| self.disown(group));
    }
}

fn owns(markers: &Markers, segment: &Segment) -> bool {
    let since = markers.owner.map(|owner| owner.since);
    since.is_none_or(|since| since.covers(segment))
}
