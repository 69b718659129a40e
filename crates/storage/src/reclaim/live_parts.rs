//! Tracks how many bytes are live in each *part*: what one group has in one segment.
//!
//! A checkpoint names the live bodies, but has no sizes. A part's first estimate therefore assumes that its bodies
//! have equal sizes. If that assumption can be far off, the sizes are read from the segment's footer.

use crate::checkpoint::live_bodies::LiveSet;
use crate::log::shared::Shared;
use crate::reclaim::compact::{Policy, copy_bytes};
use crate::segment::group_index::{EntryAt, Span};
use crate::segment::markers::leader_at;
use crate::segment::{Heat, Segment};
use crate::types::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// A pass of the reclaimer stops measuring after so many entries and bodies, because the pass also watches the free space.
const LINES_PER_PASS: u64 = 250_000;

/// What framing costs per surviving body, roughly, in bytes.
const FRAMING: u64 = 80;

/// A part of a hot segment is measured if at least one of so many bodies is live. Below that share, the estimate is a
/// small fraction of the part anyway, and consumers that keep up cause few reads.
const BODIES_PER_LIVE_BODY_MAX: u64 = 16;

/// A part is measured again when the bodies that have died since can amount to more than one in so many of its bytes.
const OUTDATED_DIVISOR: u64 = 8;

type PartKey = (GroupId, u64);

/// What is live in one part.
#[derive(Clone, Copy)]
pub(super) struct LivePart {
    /// The group's floor, or the part's last index if that is lower.
    upto: u64,
    /// The live bodies from the part's first index to `upto`. Other cold segments may hold some of them.
    names: u64,
    /// The bytes that a compaction would copy: the live bodies, and the entries above the floor.
    pub(super) bytes: u64,
    measurement: Option<Measurement>,
}

/// What the footer showed.
#[derive(Clone, Copy)]
struct Measurement {
    names: u64,
    bytes: u64,
    /// The most bytes that the death of one live body can free.
    largest_body: u64,
    /// Whether no body of the part survives.
    is_empty: bool,
}

impl Measurement {
    /// Whether the measurement still holds for a part that has so many names left.
    fn holds_for(&self, names: u64) -> bool {
        let freed_at_most = self.names.abs_diff(names) * self.largest_body;
        freed_at_most <= self.bytes / OUTDATED_DIVISOR
    }
}

/// A group's floor, and the bodies that its checkpoint names.
pub(super) struct GroupFloor<'a> {
    pub(super) group: GroupId,
    pub(super) index: u64,
    pub(super) live: &'a LiveSet,
}

#[derive(Default)]
pub(super) struct LiveParts {
    /// By the group and the segment's epoch.
    parts: BTreeMap<PartKey, LivePart>,
    pending: PendingParts,
}

impl LiveParts {
    /// Returns `None` if the part has no estimate that ends at `upto`.
    pub(super) fn get(&self, epoch: u64, group: GroupId, upto: u64) -> Option<LivePart> {
        let part = self.parts.get(&(group, epoch))?;
        (part.upto == upto).then_some(*part)
    }

    pub(super) fn has_pending(&self) -> bool {
        !self.pending.keys.is_empty()
    }

    /// Forgets all other segments.
    pub(super) fn retain(&mut self, epochs: &BTreeSet<u64>) {
        self.parts.retain(|(_, epoch), _| epochs.contains(epoch));
        self.pending
            .keys
            .retain(|(_, epoch)| epochs.contains(epoch));
    }

    /// Renews the estimate of a part. Reads nothing.
    pub(super) fn estimate(&mut self, segment: &Segment, floor: &GroupFloor<'_>) {
        let span = segment.spans.get(&floor.group);
        let Some(span) = span.filter(|span| span.low <= floor.index) else {
            return;
        };
        let key = (floor.group, segment.epoch());
        let upto = span.high.min(floor.index);
        let names = floor.live.count(span.low, upto);
        let before = self.get(segment.epoch(), floor.group, upto);
        let measurement = before.and_then(|part| part.measurement);
        let average = span.body_bytes / span.bodies.max(1) + FRAMING;
        let estimate = span.bytes_above(Some(floor.index)) + names.min(span.bodies) * average;
        let (bytes, needs_measurement) = match measurement {
            Some(measurement) if measurement.holds_for(names) => (measurement.bytes, false),
            Some(measurement) => (estimate.min(measurement.bytes), true),
            None => (estimate, may_be_overestimated(segment.heat, span, names)),
        };
        if needs_measurement && names > 0 {
            self.pending.keys.insert(key);
        }
        let part = LivePart {
            upto,
            names,
            bytes,
            measurement,
        };
        self.parts.insert(key, part);
    }

    /// Requests a measurement of a segment that has turned out to be fuller than its estimate.
    pub(super) fn request_measurement(&mut self, segment: &Segment) {
        let keys = segment.spans.keys().map(|group| (*group, segment.epoch()));
        self.pending.keys.extend(keys);
    }

    /// Measures some of the pending parts. `segments` is sorted by epoch, and `policy_of` reads a checkpoint. Blocks.
    ///
    /// A part that cannot be read keeps its estimate until its group's floor moves.
    pub(super) fn measure(
        &mut self,
        shared: &Shared,
        segments: &[Arc<Segment>],
        policy_of: impl Fn(GroupId) -> Policy,
    ) {
        let mut lines = 0;
        let mut latest_policy = None;
        while lines < LINES_PER_PASS
            && let Some((group, epoch)) = self.pending.take_next()
        {
            let position = segments.binary_search_by_key(&epoch, |segment| segment.epoch());
            if let Ok(segment) = position.map(|position| &segments[position])
                && let Some(span) = segment.spans.get(&group)
                && let Some(part) = self.parts.get_mut(&(group, epoch))
            {
                lines += span.entries + span.bodies;
                latest_policy.take_if(|(owner, _)| *owner != group);
                let (_, policy) = latest_policy.get_or_insert_with(|| (group, policy_of(group)));
                // A footer with holes may omit live bodies, and the read itself may rebuild the footer with holes.
                if !segment.footer.damaged
                    && let Some(entries) = read_lines(shared, segment, group)
                    && entries.len() as u64 == span.entries
                {
                    part.measure(&entries, policy);
                }
            }
        }
    }
}

impl LivePart {
    /// Whether no body at or below the floor is live.
    pub(super) fn is_empty(&self) -> bool {
        self.names == 0
            || self
                .measurement
                .is_some_and(|measurement| measurement.is_empty)
    }

    /// `entries` are the part's lines in the footer, in the order of their indexes.
    fn measure(&mut self, entries: &[EntryAt], policy: &Policy) {
        let Policy::KeepLive {
            floor,
            live,
            leaders,
        } = policy
        else {
            return;
        };
        let mut measurement = Measurement {
            names: self.names,
            bytes: 0,
            largest_body: 0,
            is_empty: false,
        };
        let mut cursor = live.cursor();
        for entry in entries {
            let index = entry.id.index;
            if index > *floor {
                measurement.bytes += entry.record_len();
            } else if leader_at(leaders, index) == Some(entry.id.leader) {
                cursor.advance_to(index);
                let mut bodies = entry.bodies.clone();
                bodies.retain(|body| cursor.contains(body.ordinal));
                if let Some(largest) = bodies.iter().max_by_key(|body| body.line.length) {
                    measurement.bytes += copy_bytes(&bodies);
                    measurement.largest_body =
                        measurement.largest_body.max(copy_bytes(&[*largest]));
                }
            }
        }
        // An empty part is freed without a compaction, so the compaction's own rule decides that.
        let has_no_survivors = |entry| policy.surviving_bodies(entry).is_empty();
        measurement.is_empty = measurement.bytes == 0 && entries.iter().all(has_no_survivors);
        self.bytes = measurement.bytes;
        self.measurement = Some(measurement);
    }
}

/// Reads a part's lines from the footer. Returns `None` if they cannot be read.
fn read_lines(shared: &Shared, segment: &Arc<Segment>, group: GroupId) -> Option<Vec<EntryAt>> {
    // A direct read leaves the footer cache to the receives. The read through the cache rebuilds a corrupted footer.
    match segment.load_section(shared.disk(), group) {
        Ok(Some(section)) => section.all(),
        _ => shared.section(segment, group).ok()??.all(),
    }
}

/// Whether the estimate of a part with so many live names can be high enough to prevent a compaction that is due.
fn may_be_overestimated(heat: Heat, span: &Span, names: u64) -> bool {
    match heat {
        Heat::Cold => true,
        Heat::Hot => names != span.bodies && names * BODIES_PER_LIVE_BODY_MAX >= span.bodies,
    }
}

/// The parts that wait for a measurement. They take turns group by group, so that one read of a checkpoint serves many
/// parts, and parts that change often cannot delay the other parts.
#[derive(Default)]
struct PendingParts {
    keys: BTreeSet<PartKey>,
    last_taken: Option<PartKey>,
}

impl PendingParts {
    fn take_next(&mut self) -> Option<PartKey> {
        let start = self.last_taken.map_or(Bound::Unbounded, Bound::Excluded);
        let later = self.keys.range((start, Bound::Unbounded)).next();
        let key = *later.or(self.keys.first())?;
        self.keys.remove(&key);
        self.last_taken = Some(key);
        Some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_that_is_always_pending_does_not_delay_a_later_part() {
        let busy = (GroupId(1), 1);
        let later = (GroupId(2), 1);
        let mut pending = PendingParts::default();
        pending.keys.extend([busy, later]);
        assert_eq!(pending.take_next(), Some(busy));

        pending.keys.insert(busy);

        assert_eq!(pending.take_next(), Some(later));
        assert_eq!(pending.take_next(), Some(busy));
        assert_eq!(pending.take_next(), None);
    }

    #[test]
    fn one_death_outdates_a_measurement_only_if_the_body_may_have_been_large() {
        let even = Measurement {
            names: 1_000,
            bytes: 1_000_000,
            largest_body: 1_000,
            is_empty: false,
        };
        let uneven = Measurement {
            largest_body: 900_000,
            ..even
        };

        assert!(even.holds_for(999));
        assert!(!even.holds_for(800));
        assert!(uneven.holds_for(1_000));
        assert!(!uneven.holds_for(999));
    }
}
