//! Finds the bodies that a checkpoint names and no segment holds.
//!
//! Nothing lists the segments that should exist, so a body whose segment is missing looks like one that was deleted and
//! reclaimed. Each replica is checked once after the log was opened: by the scrub, or earlier by a read that finds nothing.

use crate::checkpoint::live_bodies::LiveSet;
use crate::integrity::damage::Place;
use crate::log::shared::{Shared, lock};
use crate::reclaim::compact::Policy;
use crate::reclaim::names;
use crate::segment::group_index::EntryAt;
use crate::segment::markers::leader_at;
use crate::types::{BodyName, GroupId, LogId};

/// One check reports so many missing bodies; the next finds more when these are repaired.
const REPORTED_MAX: usize = 65_536;

impl Shared {
    /// Whether the replica lacks bodies that it needs.
    pub(crate) fn lacks_bodies(&self, group: GroupId) -> bool {
        let mut checked = lock(&self.missing_bodies);
        let incarnation = self.state().incarnation(group);
        let lacks = checked.entry((group, incarnation));
        *lacks.or_insert_with(|| self.report_missing_bodies(group, incarnation))
    }

    /// Checks the replicas that have not been found complete yet.
    pub(crate) fn check_presence(&self, groups: &[GroupId]) {
        lock(&self.missing_bodies).retain(|_, lacks| !*lacks);
        for group in groups {
            self.lacks_bodies(*group);
        }
    }

    /// Whether a check has found bodies missing.
    pub(crate) fn is_known_to_lack_bodies(&self) -> bool {
        lock(&self.missing_bodies).values().any(|lacks| *lacks)
    }

    fn report_missing_bodies(&self, group: GroupId, incarnation: u64) -> bool {
        let Some(checkpoint) = self.pin(group, incarnation) else {
            return false;
        };
        let missing = self
            .find_missing_bodies(group, checkpoint)
            .unwrap_or_default();
        let is_damaged = !missing.is_empty() && !self.may_name_released_bodies(group, checkpoint);
        self.unpin(group, incarnation, checkpoint);
        let lacks = is_damaged && self.state().incarnation(group) == incarnation;
        if lacks {
            self.damage.bodies(group, Place::Replica(group), missing);
        }
        lacks
    }

    /// `None` if the checkpoint cannot be read.
    fn find_missing_bodies(&self, group: GroupId, checkpoint: LogId) -> Option<Vec<BodyName>> {
        let named = names(self, group, checkpoint)?;
        let live = LiveSet::new(&named.live);
        let policy = Policy::KeepLive {
            floor: u64::MAX,
            live: live.clone(),
            leaders: named.leaders.clone(),
        };
        // Counting is much quicker than looking up each body.
        if self.count_bodies(group, &policy) == live.count(0, checkpoint.index) {
            return Some(Vec::new());
        }
        let names = live.names_from(0, 0).filter_map(|(index, ordinal)| {
            let leader = leader_at(&named.leaders, index)?;
            Some((LogId { leader, index }, ordinal))
        });
        let mut looked_up = (None, Ok(Vec::new()));
        let missing = names.filter(|(entry, ordinal)| {
            if looked_up.0 != Some(*entry) {
                looked_up = (Some(*entry), self.copies(group, *entry));
            }
            let copies = looked_up.1.as_ref();
            copies.is_ok_and(|copies| copies.iter().all(|copy| copy.at.body(*ordinal).is_none()))
        });
        Some(missing.take(REPORTED_MAX).collect())
    }

    /// The copies that the segments have of the bodies that `policy` keeps.
    fn count_bodies(&self, group: GroupId, policy: &Policy) -> u64 {
        let count = |entries: &[EntryAt]| -> usize {
            let kept = entries.iter().map(|entry| policy.surviving_bodies(entry));
            kept.map(|bodies| bodies.len()).sum()
        };
        let (active, sealed): (_, Vec<_>) = {
            let state = self.state();
            let sealed = state.sealed.values().cloned();
            (state.active.sections.clone(), sealed.collect())
        };
        let in_active = active.get(&group).map_or(0, |entries| count(entries));
        drop(active);
        let with_group = sealed
            .iter()
            .filter(|segment| segment.spans.contains_key(&group));
        let sections = with_group.filter_map(|segment| self.section(segment, group).ok()??.all());
        let in_sealed: usize = sections.map(|entries| count(&entries)).sum();
        (in_active + in_sealed) as u64
    }
}
