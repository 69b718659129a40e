//! Copies what survives of sparse segments into one cold segment.
//!
//! Every entry and body is checked before it is copied: damage never gets a fresh, valid checksum.
//! A segment in which something cannot be read is left as it is.

use crate::checkpoint::live_bodies::LiveSet;
use crate::disk::is_full;
use crate::log::shared::Shared;
use crate::segment::cold::ColdWriter;
use crate::segment::files::Purpose;
use crate::segment::group_index::{BodyAt, EntryAt};
use crate::segment::markers::leader_at;
use crate::segment::record::Tag;
use crate::segment::{Heat, Segment};
use crate::types::{GroupId, LeaderId, LogId};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// A segment is shrunk only if its copy takes at most this share of its size.
const SHRUNK_PERCENT_MAX: u64 = 97;

/// Which entries and bodies of a group survive.
pub(crate) enum Policy {
    /// The group is gone: nothing survives.
    Drop,
    /// Nothing may go.
    Keep,
    /// Above the floor everything survives, else the bodies that the oldest checkpoint names.
    KeepLive {
        floor: u64,
        live: LiveSet,
        leaders: Vec<(u64, LeaderId)>,
    },
}

impl Policy {
    pub(crate) fn keeps_whole(&self, index: u64) -> bool {
        match self {
            Policy::Drop => false,
            Policy::Keep => true,
            Policy::KeepLive { floor, .. } => index > *floor,
        }
    }

    /// Whether a body survives, with its entry or on its own.
    pub(crate) fn keeps_body(&self, entry: LogId, ordinal: u32) -> bool {
        match self {
            Policy::KeepLive {
                floor,
                live,
                leaders,
            } if entry.index <= *floor => {
                leader_at(leaders, entry.index) == Some(entry.leader)
                    && live.contains(entry.index, ordinal)
            }
            _ => self.keeps_whole(entry.index),
        }
    }

    /// The bodies of an entry that survive on their own.
    pub(crate) fn surviving_bodies(&self, at: &EntryAt) -> Vec<BodyAt> {
        if self.keeps_whole(at.id.index) {
            return at.bodies.clone();
        }
        let Policy::KeepLive { live, leaders, .. } = self else {
            return Vec::new();
        };
        if leader_at(leaders, at.id.index) != Some(at.id.leader) {
            return Vec::new();
        }
        let alive = |body: &&BodyAt| live.contains(at.id.index, body.ordinal);
        at.bodies.iter().filter(alive).copied().collect()
    }
}

/// Why segments were not compacted.
#[derive(Debug)]
pub(crate) enum CompactError {
    /// The segment holds something damaged, or is damaged and holds too much.
    Unmovable(u64),
    /// The copy of this segment alone would take about as much as the segment, or as the largest copy may take.
    Dense(u64),
    /// There is no space for the copies.
    Full,
    /// The disk failed.
    Io(io::Error),
}

impl From<io::Error> for CompactError {
    fn from(error: io::Error) -> CompactError {
        if is_full(&error) {
            CompactError::Full
        } else {
            CompactError::Io(error)
        }
    }
}

/// Something that is copied.
struct Survivor {
    segment: Arc<Segment>,
    group: GroupId,
    at: EntryAt,
    /// The bodies to copy; none means the whole entry.
    bodies: Option<Vec<BodyAt>>,
}

impl Survivor {
    /// Bytes that the copy takes, at most.
    fn cost(&self) -> u64 {
        match &self.bodies {
            None => self.at.record_len(),
            Some(bodies) => copy_bytes(bodies),
        }
    }
}

/// Bytes that a copy of these bodies of one entry takes, at most.
pub(super) fn copy_bytes(bodies: &[BodyAt]) -> u64 {
    let ordinals = bodies.len() as u64 * 4;
    let bytes: u64 = bodies
        .iter()
        .map(|body| u64::from(body.line.length) + 8)
        .sum();
    bytes + ordinals + 64
}

/// Copies the survivors of the victims. Returns the cold segment, if anything survived, and the
/// victims that it replaces: fewer than given if not all fit. The tag is of the moment of which the
/// victims are: it tells what they hold from what a replica wrote that was opened since. The cold segment
/// may have `most` bytes. `anyway` copies a segment that gets no smaller, because it is damaged.
pub(crate) fn compact(
    shared: &Shared,
    tag: Tag,
    victims: Vec<Arc<Segment>>,
    policies: &BTreeMap<GroupId, Policy>,
    most: u64,
    anyway: bool,
    pace: &dyn Fn(u64),
) -> Result<(Option<Segment>, Vec<Arc<Segment>>), CompactError> {
    let mut survivors = Vec::new();
    let mut replaced = Vec::new();
    let mut cost = 0;
    for victim in victims {
        let found = survivors_of(shared, &victim, policies)?;
        let more: u64 = found.iter().map(Survivor::cost).sum();
        if cost + more > most / 10 * 9 {
            if replaced.is_empty() {
                // A larger copy may be had when the disk is not full.
                return Err(if most < victim.bytes {
                    CompactError::Full
                } else if anyway {
                    CompactError::Unmovable(victim.epoch())
                } else {
                    CompactError::Dense(victim.epoch())
                });
            }
            break;
        }
        cost += more;
        survivors.extend(found);
        replaced.push(victim);
    }
    if survivors.is_empty() {
        return Ok((None, replaced));
    }
    // Estimates go by averages; this is exact. A compaction makes a cold segment of a hot one, or one
    // of several, or a clearly smaller one: so reclaim ends.
    if !anyway
        && let [alone] = &replaced[..]
        && alone.heat == Heat::Cold
        && cost > alone.end / 4 * 3
    {
        return Err(CompactError::Dense(alone.epoch()));
    }
    let epochs = replaced.iter().map(|segment| segment.epoch()).collect();
    let room = (Purpose::Compactor, cost / 9 * 10);
    let Some(cold) = ColdWriter::start(&shared.files, room, tag, epochs)? else {
        return Err(CompactError::Full);
    };
    let segment = write_segment(shared, cold, survivors, pace)?;
    Ok((Some(segment), replaced))
}

/// Like [`compact`], for one segment that is too dense for it. The copy is always smaller, so reclaim ends.
pub(crate) fn shrink(
    shared: &Shared,
    tag: Tag,
    victim: Arc<Segment>,
    policies: &BTreeMap<GroupId, Policy>,
    pace: &dyn Fn(u64),
) -> Result<(Option<Segment>, Vec<Arc<Segment>>), CompactError> {
    let survivors = survivors_of(shared, &victim, policies)?;
    if survivors.is_empty() {
        return Ok((None, vec![victim]));
    }
    let bytes = ColdWriter::bytes_for(survivors.iter().map(Survivor::cost).sum());
    if bytes > victim.bytes * SHRUNK_PERCENT_MAX / 100 {
        return Err(CompactError::Dense(victim.epoch()));
    }
    let room = (Purpose::Compactor, bytes);
    let Some(cold) = ColdWriter::start(&shared.files, room, tag, vec![victim.epoch()])? else {
        return Err(CompactError::Full);
    };
    let segment = write_segment(shared, cold.without_slack(), survivors, pace)?;
    Ok((Some(segment), vec![victim]))
}

fn write_segment(
    shared: &Shared,
    mut cold: ColdWriter,
    mut survivors: Vec<Survivor>,
    pace: &dyn Fn(u64),
) -> Result<Segment, CompactError> {
    // Whole entries first, so that single bodies of the same entry are seen to be there already.
    survivors.sort_by_key(|s| (s.group, s.at.id.index, s.at.id.leader, s.bodies.is_some()));
    match copy_all(shared, &mut cold, &survivors, pace) {
        Ok(bytes) => {
            let segment = cold.finish(&shared.files)?;
            tracing::trace!(target: "crash_point", "compaction_copy_durable");
            shared.counters.bytes_compacted.add(bytes);
            Ok(segment)
        }
        Err(error) => {
            cold.abandon(&shared.files);
            Err(error)
        }
    }
}

fn survivors_of(
    shared: &Shared,
    victim: &Arc<Segment>,
    policies: &BTreeMap<GroupId, Policy>,
) -> Result<Vec<Survivor>, CompactError> {
    let unmovable = || CompactError::Unmovable(victim.epoch());
    let mut survivors = Vec::new();
    for group in victim.spans.keys() {
        let policy = policies.get(group).ok_or_else(unmovable)?;
        if matches!(policy, Policy::Drop) {
            continue;
        }
        let section = shared
            .section(victim, *group)
            .ok()
            .flatten()
            .ok_or_else(unmovable)?;
        for at in section.all().ok_or_else(unmovable)? {
            let whole = at.whole && policy.keeps_whole(at.id.index);
            let bodies = (!whole).then(|| policy.surviving_bodies(&at));
            if bodies.as_ref().is_some_and(Vec::is_empty) {
                continue;
            }
            survivors.push(Survivor {
                segment: victim.clone(),
                group: *group,
                at,
                bodies,
            });
        }
    }
    Ok(survivors)
}

fn copy_all(
    shared: &Shared,
    cold: &mut ColdWriter,
    survivors: &[Survivor],
    pace: &dyn Fn(u64),
) -> Result<u64, CompactError> {
    let mut seen: BTreeSet<(GroupId, LogId, u32)> = BTreeSet::new();
    let mut total = 0;
    for survivor in survivors {
        if !cold.fits(survivor.cost()) {
            return Err(CompactError::Unmovable(survivor.segment.epoch()));
        }
        let copied = copy(shared, cold, survivor, &mut seen)?;
        total += copied;
        pace(copied);
    }
    Ok(total)
}

fn copy(
    shared: &Shared,
    cold: &mut ColdWriter,
    survivor: &Survivor,
    seen: &mut BTreeSet<(GroupId, LogId, u32)>,
) -> Result<u64, CompactError> {
    let Survivor {
        segment,
        group,
        at,
        bodies,
    } = survivor;
    let unmovable = || CompactError::Unmovable(segment.epoch());
    let mut first = |ordinal: u32| seen.insert((*group, at.id, ordinal));
    let Some(bodies) = bodies else {
        // Damaged here, it may be whole elsewhere, or not be needed by now.
        let entry = match shared.load_entry(*group, at.id) {
            Ok(Some(entry)) => entry,
            // A forced recovery may need the head of this entry.
            Ok(None) if shared.is_stranded(*group, at.id) => return Err(unmovable()),
            Ok(None) => return copy_intact_bodies(shared, cold, survivor),
            Err(_) => return Err(unmovable()),
        };
        at.bodies.iter().for_each(|body| {
            first(body.ordinal);
        });
        return Ok(cold.push_entry(*group, &entry)?);
    };
    let mut copies = Vec::with_capacity(bodies.len());
    for body in bodies.iter().filter(|body| first(body.ordinal)) {
        // Whichever copy is right.
        let bytes = shared.load_body(*group, at.id, body.ordinal);
        copies.push((body.ordinal, bytes.map_err(|_| unmovable())?));
    }
    if copies.is_empty() {
        Ok(0)
    } else {
        Ok(cold.push_bodies(*group, at.id, &copies)?)
    }
}

/// Copies what is left of a corrupted entry that is no longer in the log. The policy is older than the purge, or an
/// install has suspended it, so any of the bodies may be live.
fn copy_intact_bodies(
    shared: &Shared,
    cold: &mut ColdWriter,
    survivor: &Survivor,
) -> Result<u64, CompactError> {
    let Survivor {
        segment, group, at, ..
    } = survivor;
    let mut intact = Vec::new();
    for body in &at.bodies {
        match shared.load_body(*group, at.id, body.ordinal) {
            Ok(bytes) => intact.push((body.ordinal, bytes)),
            // This may be the last intact copy.
            Err(error) if error.may_be_transient() => {
                return Err(CompactError::Unmovable(segment.epoch()));
            }
            // A corrupted body is recorded as damage, and repaired if another replica still has it.
            Err(_) => {}
        }
    }
    if intact.is_empty() {
        return Ok(0);
    }
    let ordinal_bytes = (intact.len() * size_of::<u32>()) as u64;
    if !cold.fits(survivor.cost() + ordinal_bytes) {
        return Err(CompactError::Unmovable(segment.epoch()));
    }
    Ok(cold.push_bodies(*group, at.id, &intact)?)
}
