//! Reclaim: which segments are free, which are worth compacting, which groups hold the log up.
//!
//! A body may go when the oldest checkpoint that is kept or pinned does not name it; an entry may go
//! when its group's durable purge mark has passed it. Both together are a group's **floor**: above
//! it entries are needed whole, at or below it only the bodies that the checkpoint names.
//!
//! Victims are picked by estimates per (segment, group) that are renewed when a group's floor moves
//! ([`live_parts`]); nothing is kept per message. The copying itself looks at every entry.

mod abandoned;
pub(crate) mod compact;
mod live_parts;
mod spares;

use crate::checkpoint;
use crate::checkpoint::live_bodies::LiveSet;
use crate::disk::is_full;
use crate::disk::space::SpaceLevel;
use crate::log::shared::Shared;
use crate::log::state::{Draining, Group};
use crate::reclaim::compact::{CompactError, Policy};
use crate::reclaim::live_parts::{GroupFloor, LiveParts};
use crate::segment::group_index::Span;
use crate::segment::record::Tag;
use crate::segment::{Heat, LOG_DIR, Segment};
use crate::types::{GroupId, LogId};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// So many small cold segments are merged even if that frees little.
const MERGE_SMALL: usize = 4;

/// A group's floor: entries up to the index may go but for what the checkpoint names.
pub(crate) type Floor = Option<(u64, LogId)>;

/// The reclaimer's own state.
#[derive(Default)]
pub(crate) struct Reclaimer {
    /// The floors that the estimates were made for.
    floors: BTreeMap<GroupId, Floor>,
    /// The segments that the estimates were made for.
    seen: BTreeSet<u64>,
    /// The estimates.
    live: LiveParts,
    /// Segments that cannot be copied: something in them is damaged.
    unmovable: BTreeSet<u64>,
    /// What was repaired when that was found.
    repaired: u64,
    /// Whether the log could have stranded entries at the last pass.
    was_salvaged: bool,
    /// Segments that turned out to be full of what is needed; until the floor of one of their groups moves, or a group is dropped.
    dense: BTreeSet<u64>,
    /// Segments that cannot even be shrunk for the current install; until a floor moves in them.
    unshrinkable: BTreeSet<u64>,
}

impl Reclaimer {
    /// Works until nothing is left to do but to free files, and frees one step of them. Returns whether there may be more
    /// steps. `pace` is called with the bytes copied, and may sleep.
    pub(crate) fn run(&mut self, shared: &Shared, pace: &dyn Fn(u64)) -> bool {
        loop {
            if shared.is_dead() || shared.stopping.load(Ordering::Acquire) {
                return false;
            }
            if !has_progressed(shared, self.pass(shared, pace)) {
                break;
            }
        }
        if shared.is_dead() {
            return false;
        }
        shared.check_space();
        self.ask_for_checkpoints(shared);
        has_progressed(shared, spares::free_step(shared))
    }

    fn pass(&mut self, shared: &Shared, pace: &dyn Fn(u64)) -> io::Result<bool> {
        // First, because even the footers may need this space.
        if self.free(shared, abandoned::take_segments(shared))? {
            spares::drain(shared)?;
            spares::free_urgent(shared)?;
        }
        save_footers(shared)?;
        if !shared.has_room() {
            shared.drop_older_checkpoints()?;
        }
        shared.remove_obsolete()?;
        spares::free_urgent(shared)?;
        let (tag, segments) = self.renew_estimates(shared);
        let (dead, others) = segments
            .into_iter()
            .partition(|segment| self.is_dead(segment));
        let freed = self.free(shared, dead)?;
        let compacted = self.compact(shared, tag, others, pace)?;
        spares::drain(shared)?;
        spares::refill(shared)?;
        spares::free_urgent(shared)?;
        // Much to reclaim takes long, and the disk may fill meanwhile.
        shared.check_space();
        let has_urgent_measurements = self.live.has_pending() && !shared.has_room();
        Ok(freed || compacted || has_urgent_measurements)
    }

    /// Recounts the groups whose floor moved, and returns the sealed segments, oldest first, and a
    /// tag for what is copied of them. All are of one moment: a floor says nothing about segments
    /// that were sealed after it was taken, nor about a replica that was opened after it.
    fn renew_estimates(&mut self, shared: &Shared) -> (Tag, Vec<Arc<Segment>>) {
        let is_salvaged = shared.has_loss_marker.load(Ordering::Acquire);
        let was_salvaged = std::mem::replace(&mut self.was_salvaged, is_salvaged);
        if shared.state().take_purged_unrepairable() || was_salvaged != is_salvaged {
            self.unmovable.clear();
        }
        let (tag, floors, segments) = {
            let state = shared.state();
            let floors: BTreeMap<GroupId, Floor> = state
                .groups
                .iter()
                .map(|(id, group)| (*id, group.floor()))
                .collect();
            let segments: Vec<_> = state.sealed.values().cloned().collect();
            (shared.files.mint(), floors, segments)
        };
        let epochs: BTreeSet<u64> = segments.iter().map(|segment| segment.epoch()).collect();
        self.live.retain(&epochs);
        self.unmovable.retain(|epoch| epochs.contains(epoch));
        shared.damage.keep_suspects(|epoch| epochs.contains(&epoch));
        let repaired = shared.damage.repaired();
        if std::mem::replace(&mut self.repaired, repaired) != repaired {
            self.unmovable.clear();
        }
        self.dense.retain(|epoch| epochs.contains(epoch));
        if self.floors.keys().any(|group| !floors.contains_key(group)) {
            self.dense.clear();
        }
        for (group, floor) in &floors {
            let moved = self.floors.get(group) != Some(floor);
            let Some((index, oldest)) = floor else {
                continue;
            };
            let unknown: Vec<&Arc<Segment>> = segments
                .iter()
                .filter(|segment| moved || !self.seen.contains(&segment.epoch()))
                .filter(|segment| segment.spans.get(group).is_some_and(|s| s.low <= *index))
                .collect();
            if unknown.is_empty() {
                continue;
            }
            for segment in &unknown {
                self.dense.remove(&segment.epoch());
                self.unshrinkable.remove(&segment.epoch());
            }
            if let Some(names) = names(shared, *group, *oldest) {
                let live = LiveSet::new(&names.live);
                let floor = GroupFloor {
                    group: *group,
                    index: *index,
                    live: &live,
                };
                for segment in unknown {
                    self.live.estimate(segment, &floor);
                }
            }
        }
        let policy_of = |group| policy(shared, group, floors.get(&group).copied());
        self.live.measure(shared, &segments, policy_of);
        self.floors = floors;
        self.seen = epochs;
        (tag, segments)
    }

    fn policy(&self, shared: &Shared, group: GroupId) -> Policy {
        policy(shared, group, self.floors.get(&group).copied())
    }

    /// The estimated bytes of a segment that are needed; none if it is free.
    fn needed(&self, segment: &Segment) -> Option<u64> {
        let groups = segment.spans.iter();
        groups
            .filter_map(|(group, span)| self.needed_by(segment.epoch(), *group, span))
            .reduce(|a, b| a + b)
    }

    /// The estimated bytes of a group's part that are needed; none if nothing is.
    fn needed_by(&self, epoch: u64, group: GroupId, span: &Span) -> Option<u64> {
        let Some((floor, _)) = self.floors.get(&group)? else {
            return Some(span.bytes);
        };
        if span.low > *floor {
            return Some(span.bytes);
        }
        // Not counted: everything may be needed.
        let Some(part) = self.live.get(epoch, group, span.high.min(*floor)) else {
            return Some(span.bytes);
        };
        if span.high <= *floor && part.is_empty() {
            return None;
        }
        Some(part.bytes.min(span.bytes))
    }

    /// Whether nothing in a segment is needed. One whose footer has holes may hold more than is listed.
    fn is_dead(&self, segment: &Segment) -> bool {
        !segment.footer.damaged && self.needed(segment).is_none()
    }

    /// Takes segments out of the log. Their files are reused when the last reader is done.
    fn free(&mut self, shared: &Shared, segments: Vec<Arc<Segment>>) -> io::Result<bool> {
        if segments.is_empty() {
            return Ok(false);
        }
        {
            let mut state = shared.state();
            segments.iter().for_each(|segment| {
                state.sealed.remove(&segment.epoch());
            });
        }
        let mut draining = Vec::with_capacity(segments.len());
        for segment in segments {
            let spare = shared.files.retire(segment.epoch(), segment.heat)?;
            draining.push(Draining { segment, spare });
            tracing::trace!(target: "crash_point", "compaction_segment_retired");
        }
        shared.disk().sync_dir(LOG_DIR)?;
        for Draining { segment, .. } in &draining {
            shared.files.discard_footer(segment.epoch())?;
        }
        shared.counters.segments_freed.add(draining.len() as u64);
        shared.state().draining.extend(draining);
        Ok(true)
    }

    /// Copies the survivors of sparse segments together and frees the segments.
    fn compact(
        &mut self,
        shared: &Shared,
        tag: Tag,
        segments: Vec<Arc<Segment>>,
        pace: &dyn Fn(u64),
    ) -> io::Result<bool> {
        let most = most_to_copy(shared, &segments);
        let sparsest = self.segment_to_shrink(shared, &segments);
        let mut victims = self.victims(shared, segments, most);
        let shrinks = victims.is_empty();
        if shrinks {
            victims.extend(sparsest);
        }
        if victims.is_empty() {
            return Ok(false);
        }
        let groups: BTreeSet<GroupId> = victims
            .iter()
            .flat_map(|segment| segment.spans.keys().copied())
            .collect();
        let mut policies = BTreeMap::new();
        for group in groups {
            policies.insert(group, self.policy(shared, group));
        }
        let damaged = victims
            .iter()
            .any(|it| shared.damage.is_suspect(it.epoch()));
        let outcome = if shrinks {
            compact::shrink(shared, tag, victims.remove(0), &policies, pace)
        } else {
            compact::compact(shared, tag, victims, &policies, most, damaged, pace)
        };
        match outcome {
            Ok((cold, victims)) => {
                if let Some(cold) = cold {
                    shared.state().seal(cold);
                    // From here on readers find the copies first: a later epoch is looked at first.
                }
                self.free(shared, victims)?;
                Ok(true)
            }
            Err(CompactError::Unmovable(epoch)) => {
                self.unmovable.insert(epoch);
                Ok(true)
            }
            Err(CompactError::Dense(epoch)) if shrinks => {
                self.unshrinkable.insert(epoch);
                Ok(true)
            }
            Err(CompactError::Dense(epoch)) => {
                self.dense.insert(epoch);
                if let Some(segment) = shared.state().sealed.get(&epoch) {
                    self.live.request_measurement(segment);
                }
                Ok(true)
            }
            Err(CompactError::Full) => Ok(false),
            Err(CompactError::Io(error)) => Err(error),
        }
    }

    /// The sparsest segment, while an install needs space. The sender may store the same backlog more densely.
    fn segment_to_shrink(
        &mut self,
        shared: &Shared,
        sealed: &[Arc<Segment>],
    ) -> Option<Arc<Segment>> {
        if !install_needs_space(shared) {
            self.unshrinkable.clear();
            return None;
        }
        let reaches_floor = |(group, span): (&GroupId, &Span)| {
            let floor = self.floors.get(group).copied().flatten();
            floor.is_some_and(|(index, _)| span.low <= index)
        };
        sealed
            .iter()
            .filter(|segment| !segment.footer.damaged && !self.unmovable.contains(&segment.epoch()))
            .filter(|segment| !self.unshrinkable.contains(&segment.epoch()))
            // A copy of the install's own segments would not be freed if the install fails.
            .filter(|segment| segment.heat == Heat::Hot || segment.spans.iter().any(reaches_floor))
            .min_by_key(|segment| self.needed(segment).unwrap_or(0) * 100 / segment.bytes.max(1))
            .cloned()
    }

    /// The oldest sparse segments whose survivors fit one new segment of `most` bytes, if that is worth it.
    fn victims(&self, shared: &Shared, sealed: Vec<Arc<Segment>>, most: u64) -> Vec<Arc<Segment>> {
        let usual = shared.files.usual_bytes();
        let small = |s: &Segment| s.heat == Heat::Cold && s.end < usual / 4;
        let (mut victims, mut needed, mut sizes, mut smalls) = (Vec::new(), 0, 0, 0);
        let mut sealed = sealed;
        sealed.retain(|it| !it.footer.damaged && !self.unmovable.contains(&it.epoch()));
        let damaged = sealed
            .iter()
            .find(|it| shared.damage.is_suspect(it.epoch()));
        if let Some(damaged) = damaged {
            return vec![damaged.clone()];
        }
        for segment in sealed {
            if self.dense.contains(&segment.epoch()) {
                continue;
            }
            let need = self.needed(&segment).unwrap_or(0);
            let limit = segment.bytes * u64::from(shared.config.compact_below_percent) / 100;
            let worth = need < limit || small(&segment);
            if worth && needed + need <= most / 10 * 8 {
                needed += need;
                sizes += segment.bytes;
                smalls += usize::from(small(&segment));
                victims.push(segment);
            }
        }
        let urgent = !shared.has_room();
        let goal = if urgent { usual / 8 } else { usual / 2 };
        let frees = sizes.saturating_sub(needed);
        let enough = frees >= goal && needed < sizes;
        if enough || smalls >= MERGE_SMALL {
            victims
        } else {
            Vec::new()
        }
    }

    /// When more than the budget is unpurged, names the groups that hold the oldest of it. Also names those with an
    /// unpurged entry that cannot be repaired.
    fn ask_for_checkpoints(&self, shared: &Shared) {
        let state = shared.state();
        let purged = |group: &GroupId| {
            let markers = state.groups.get(group).map(|group| &group.markers);
            markers.map(|markers| markers.purged.map(|id| id.index))
        };
        let mut total = 0;
        let mut oldest_first = Vec::new();
        for (group, span) in state.sealed.values().flat_map(|segment| &segment.spans) {
            let bytes = purged(group).map_or(0, |purged| span.bytes_above(purged));
            total += bytes;
            if bytes > 0 {
                oldest_first.push((*group, bytes));
            }
        }
        let groups = state.groups.iter();
        let unrepairable = groups.filter(|(id, group)| group.unrepairable > purged(id).flatten());
        let mut wanted: BTreeSet<GroupId> = unrepairable.map(|(id, _)| *id).collect();
        drop(state);
        shared.unpurged_bytes.store(total, Ordering::Relaxed);
        let mut excess = total.saturating_sub(shared.purge_budget());
        for (group, bytes) in oldest_first {
            if excess == 0 {
                break;
            }
            excess = excess.saturating_sub(bytes);
            wanted.insert(group);
        }
        let wanted: Vec<GroupId> = wanted.into_iter().collect();
        shared.wanted.send_if_modified(|old| {
            let changed = *old != wanted;
            *old = wanted;
            changed
        });
    }
}

/// Whether an install has run out of space, and the disk is still short of it.
fn install_needs_space(shared: &Shared) -> bool {
    let has_release = |group: &Group| group.release.is_some();
    !shared.has_room() && shared.state().groups.values().any(has_release)
}

/// Whether a piece of work did something. A full disk only interrupts it; any other error stops the log.
fn has_progressed(shared: &Shared, outcome: io::Result<bool>) -> bool {
    outcome.unwrap_or_else(|error| {
        if !is_full(&error) {
            shared.die("cannot reclaim log space", &error);
        }
        false
    })
}

/// Which entries survive of a group with this floor; `None` for a group that is gone.
pub(crate) fn policy(shared: &Shared, group: GroupId, floor: Option<Floor>) -> Policy {
    match floor {
        None => Policy::Drop,
        Some(None) => Policy::Keep,
        // The checkpoint was damaged since it was opened: what is live is unknown.
        Some(Some((floor, oldest))) => match names(shared, group, oldest) {
            None => Policy::Keep,
            Some(names) => Policy::KeepLive {
                floor,
                live: LiveSet::new(&names.live),
                leaders: names.leaders,
            },
        },
    }
}

/// What a checkpoint names; none if that cannot be read (its group may be dropped right now).
pub(crate) fn names(shared: &Shared, group: GroupId, id: LogId) -> Option<checkpoint::Names> {
    let release = shared
        .state()
        .groups
        .get(&group)
        .and_then(|known| known.release.clone());
    if let Some(release) = release.filter(|release| release.id == id) {
        return Some(release.names.clone());
    }
    match checkpoint::read_names(shared.disk(), group, id) {
        Ok(Some(names)) => Some(names),
        Ok(None) => {
            shared.drop_damaged(group, id);
            None
        }
        Err(error) => {
            tracing::warn!(%group, %id, %error, "failed to read the live messages of a checkpoint");
            None
        }
    }
}

/// Makes the footers of sealed segments durable.
fn save_footers(shared: &Shared) -> io::Result<()> {
    let segments: Vec<Arc<Segment>> = shared.state().sealed.values().cloned().collect();
    let mut saved = Vec::new();
    for segment in segments {
        if let Some(footer) = segment.unsaved_footer() {
            shared.files.write_footer(segment.epoch(), &footer)?;
            tracing::trace!(target: "crash_point", "segment_roll_footer_written");
            saved.push(segment);
        }
    }
    if !saved.is_empty() {
        shared.disk().sync_dir(LOG_DIR)?;
        saved.iter().for_each(|segment| segment.footer_saved());
    }
    Ok(())
}

/// How large a copy of survivors may be: as large as the largest segment, or as what is left on a full disk.
fn most_to_copy(shared: &Shared, segments: &[Arc<Segment>]) -> u64 {
    let usual = shared.files.usual_bytes();
    if shared.space.borrow().level == SpaceLevel::Reserve {
        return shared.files.largest_spare().unwrap_or(usual);
    }
    let sizes = segments.iter().map(|segment| segment.bytes);
    sizes.fold(usual, u64::max)
}
