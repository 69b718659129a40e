//! Turns a log that does not open into one that does, and keeps all that is intact.
//!
//! A salvaged replica may lack votes and entries that it has acknowledged. So the caller marks every replica as stale,
//! and those marks are durable before the log opens again. One new segment then restates the salvaged markers. After a
//! crash before that step, the log is still damaged, and is salvaged again.

mod groups;
mod records;

use super::sealed::{Recovery, SegmentFile, SegmentFiles};
use crate::checkpoint;
use crate::config::LogConfig;
use crate::disk::{Disk, read_exact_at};
use crate::error::OpenError;
use crate::extent::Extent;
use crate::integrity::{loss_marker, quarantine};
use crate::note;
use crate::segment::files::Purpose;
use crate::segment::footer::Footer;
use crate::segment::markers::Persisted;
use crate::segment::owner::{Owner, Since};
use crate::segment::{Heat, LOG_DIR, segment_path, spare_path};
use crate::types::{GroupId, GroupState, LogId};
use bytes::Bytes;
use groups::FoundGroups;
use records::IntactRecords;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// What is intact in a damaged log. The log opens after [`Salvage::write`].
pub struct Salvage {
    recovery: Recovery,
    persisted: Persisted,
    /// The newest intact checkpoint of each group.
    checkpoints: BTreeMap<GroupId, LogId>,
    /// The highest intact entry of each group in the segments that were read.
    highest_entries: BTreeMap<GroupId, LogId>,
    /// New footers for the hot segments that have none.
    footers: BTreeMap<u64, Bytes>,
    /// The newest usable hot segment, and the end of its records.
    newest: Option<(u64, u64)>,
    /// The paths of the segments that hold intact entries behind a missing one.
    stranded: BTreeSet<String>,
    /// The paths of the segments that cannot be read at all.
    unusable: Vec<String>,
}

/// One replica in a damaged log.
pub struct SalvagedReplica {
    /// Its group.
    pub group: GroupId,
    /// What is left of its markers.
    pub state: GroupState,
    /// Its highest intact entry, if a missing entry separates that one from its log.
    pub stranded: Option<LogId>,
    /// The `meta` of its newest intact checkpoint.
    pub checkpoint_meta: Option<Bytes>,
}

impl Salvage {
    /// Reads a log for which `Log::open` has returned [`OpenError::Damaged`]. Blocks.
    pub fn read(disk: Arc<dyn Disk>, config: &LogConfig) -> Result<Salvage, OpenError> {
        let mut recovery = Recovery::begin(disk, config)?;
        let mut segments = recovery.open_segments()?;
        if let Some(extent) = Extent::read(&*recovery.disk)? {
            recovery.files.saw_epoch(extent.epoch);
        }
        let unusable = segments.unusable.drain(..).map(|(path, _)| path);
        let mut salvage = Salvage {
            recovery,
            persisted: Persisted::default(),
            checkpoints: BTreeMap::new(),
            highest_entries: BTreeMap::new(),
            footers: BTreeMap::new(),
            newest: None,
            stranded: BTreeSet::new(),
            unusable: unusable.collect(),
        };
        let mut groups = FoundGroups::default();
        let (base_epoch, hot) = take_hot_since_intact_head(&mut segments)?;
        for segment in &hot {
            salvage.read_hot(segment, &hot, &mut groups)?;
        }
        // Compaction may have moved later entries out of hot segments that no longer exist.
        segments.usable.retain(|epoch, _| *epoch > base_epoch);
        for cold in salvage.recovery.load_sealed(&segments, None)?.values() {
            groups.add_cold(&*salvage.recovery.disk, cold)?;
        }
        for group in checkpoint::groups(&*salvage.recovery.disk)? {
            let (valid, _) = salvage.recovery.valid_checkpoints(group)?;
            if let Some(newest) = valid.last() {
                salvage.checkpoints.insert(group, *newest);
            }
        }
        salvage.highest_entries = groups.highest_entries();
        let (persisted, stranded) = groups.assemble(&salvage.checkpoints);
        salvage.persisted = persisted;
        for epoch in stranded {
            let cold = segments.usable.get(&epoch);
            let heat = cold.map_or(Heat::Hot, |segment| segment.heat);
            salvage.stranded.insert(segment_path(epoch, heat));
        }
        Ok(salvage)
    }

    fn read_hot(
        &mut self,
        segment: &SegmentFile,
        all_hot: &[SegmentFile],
        groups: &mut FoundGroups,
    ) -> io::Result<()> {
        let tag = segment.header.tag;
        let mut predecessors = all_hot.iter().filter_map(|next| next.header.previous);
        let stated_end = predecessors.find_map(|(epoch, end)| (epoch == tag.epoch).then_some(end));
        let footer = self.recovery.load_footer(segment, stated_end)?;
        let sealed_end = footer.as_ref().map(|footer| footer.end).or(stated_end);
        let bytes = read_segment(segment, sealed_end)?;
        let records = IntactRecords::find(&bytes, tag);
        groups.add_hot(tag.epoch, &records);
        let end = sealed_end.unwrap_or(records.end);
        if footer.is_none() {
            let encoded = Footer::encode(tag, end, false, &[], &records.sections());
            self.footers.insert(tag.epoch, Bytes::from(encoded));
        }
        self.newest = Some((tag.epoch, end));
        Ok(())
    }

    /// The replicas of which something is left.
    pub fn replicas(&self) -> io::Result<Vec<SalvagedReplica>> {
        let mut replicas = Vec::new();
        for (group, markers) in &self.persisted.groups {
            let checkpoint_meta = match self.checkpoints.get(group) {
                Some(id) => checkpoint::read_meta(&*self.recovery.disk, *group, *id)?,
                None => None,
            };
            let highest = self.highest_entries.get(group).copied();
            replicas.push(SalvagedReplica {
                group: *group,
                state: markers.state(),
                stranded: highest.filter(|entry| Some(*entry) > markers.last),
                checkpoint_meta,
            });
        }
        Ok(replicas)
    }

    /// Replaces the vote of a group. `replica` becomes the owner of its records if the owner was lost.
    pub fn set_vote(&mut self, group: GroupId, replica: u64, vote: Bytes) {
        let markers = self.persisted.markers(group);
        let since = Since::default();
        markers.owner.get_or_insert(Owner { replica, since });
        markers.vote = Some(vote);
    }

    /// The note beside the log, as `Log::note` returns it.
    pub fn note(&self) -> io::Result<Option<Bytes>> {
        note::read(&*self.recovery.disk)
    }

    /// Replaces the note, and then makes the log open again. `Log::lost_its_records` is true afterwards. Blocks.
    pub fn write(self, note: &[u8]) -> io::Result<()> {
        let Recovery { disk, files, .. } = &self.recovery;
        // On a full disk, the space of this spare takes the small files.
        if files.spare_count() > 1
            && let Some(spare) = files.take(Purpose::Compactor, 0)?
        {
            drop(spare.file);
            disk.remove(&spare_path(spare.number))?;
            disk.sync_dir(LOG_DIR)?;
        }
        loss_marker::set(&**disk)?;
        note::replace(&**disk, note)?;
        for path in &self.stranded {
            quarantine::copy_segment(&**disk, path)?;
        }
        for (epoch, footer) in &self.footers {
            files.write_footer(*epoch, footer)?;
        }
        disk.sync_dir(LOG_DIR)?;
        let started = self.recovery.start(self.newest, &self.persisted, &[])?;
        // Nothing is appended to this segment, and `Log::open` needs space for the next one.
        started.file.truncate(started.position)?;
        started.file.sync_data()?;
        for path in &self.unusable {
            quarantine::move_segment(&**disk, path)?;
        }
        // The log no longer reaches back to the older checkpoints.
        for (group, newest) in &self.checkpoints {
            for id in checkpoint::list(&**disk, *group)? {
                if id.index < newest.index {
                    disk.remove(&checkpoint::path(*group, id))?;
                }
            }
        }
        tracing::trace!(target: "rare_path", "log_salvaged");
        Ok(())
    }
}

/// Takes the newest hot segment with an intact head and all later ones, oldest first. Also returns the epoch of that
/// segment, or 0 if no head is intact.
fn take_hot_since_intact_head(segments: &mut SegmentFiles) -> io::Result<(u64, Vec<SegmentFile>)> {
    let mut taken = Vec::new();
    while let Some(segment) = segments.pop_newest_hot() {
        // Its last records may be in the page cache only.
        segment.file.sync_data()?;
        let tag = segment.header.tag;
        let has_head = records::has_intact_head(&read_segment(&segment, None)?, tag);
        taken.insert(0, segment);
        if has_head {
            return Ok((tag.epoch, taken));
        }
    }
    Ok((0, taken))
}

fn read_segment(segment: &SegmentFile, end: Option<u64>) -> io::Result<Bytes> {
    let length = segment.file.len()?.min(end.unwrap_or(u64::MAX));
    read_exact_at(&*segment.file, length as usize, 0).map(Bytes::from)
}
