//! Reads what is left of a group's entries, for a forced recovery. Nothing is recorded as damage.
//!
//! A salvaged log ends before its first corrupted entry. The later entries are **stranded**: the footers still list them,
//! and compaction keeps them.

use crate::log::shared::Shared;
use crate::read::reader::{DISK_ERROR, body_of, read_parts};
use crate::types::{Entry, GroupId, LogId};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering;

impl Shared {
    /// Whether a stored entry lies beyond the end of a salvaged log.
    pub(crate) fn is_stranded(&self, group: GroupId, id: LogId) -> bool {
        let state = self.state();
        let known = state.groups.get(&group);
        self.has_loss_marker.load(Ordering::Acquire)
            && known.is_some_and(|known| Some(id) > known.markers.last)
    }

    /// See `GroupLog::entry_ids_after`.
    pub(crate) fn entry_ids_after(&self, group: GroupId, after: u64) -> io::Result<Vec<LogId>> {
        let markers = self
            .state()
            .groups
            .get(&group)
            .map(|known| known.markers.clone());
        let markers = markers.unwrap_or_default();
        let first = markers.first_index().max(after.saturating_add(1));
        let mut leaders: BTreeMap<_, _> = (first..u64::MAX)
            .map_while(|index| Some((index, markers.leader_of(index)?)))
            .collect();
        if self.has_loss_marker.load(Ordering::Acquire) {
            // At each index, the entry that was written last has replaced the others.
            for id in self.sealed_ids_from(group, first)? {
                if Some(id) > markers.last || markers.leader_of(id.index) == Some(id.leader) {
                    leaders.insert(id.index, id.leader);
                }
            }
        }
        let ids = leaders
            .into_iter()
            .map(|(index, leader)| LogId { leader, index });
        Ok(ids.collect())
    }

    /// The whole entries that the footers list from an index on, oldest segment first.
    fn sealed_ids_from(&self, group: GroupId, first: u64) -> io::Result<Vec<LogId>> {
        let segments: Vec<_> = self.state().sealed.values().cloned().collect();
        let mut ids = Vec::new();
        for segment in segments {
            if segment
                .spans
                .get(&group)
                .is_none_or(|span| span.high < first)
            {
                continue;
            }
            let Some(section) = self.section(&segment, group)? else {
                // Compaction has moved the entries meanwhile.
                return self.sealed_ids_from(group, first);
            };
            let entries = section.all().unwrap_or_default();
            let wanted = entries
                .iter()
                .filter(|entry| entry.whole && entry.id.index >= first);
            ids.extend(wanted.map(|entry| entry.id));
        }
        Ok(ids)
    }

    /// See `GroupLog::read_intact_parts`.
    pub(crate) fn read_intact_parts(&self, group: GroupId, id: LogId) -> io::Result<Option<Entry>> {
        if let Some(entry) = self.state().cache.get_by(group, id.index, id.leader) {
            return Ok(Some(entry.clone()));
        }
        let _read = self.files.watchdog.begin_read();
        let copies = self.copies(group, id).map_err(io::Error::other)?;
        for copy in copies.iter().filter(|copy| copy.at.whole) {
            let Some((head, found)) = read_parts(copy, group)? else {
                continue;
            };
            let mut bodies = Vec::with_capacity(found.len());
            for (ordinal, body) in (0..).zip(found) {
                match body.map_or_else(|| body_of(&copies, ordinal), Ok) {
                    Err(Some((_, _, DISK_ERROR))) => return Err(io::Error::other(DISK_ERROR)),
                    body => bodies.push(body.unwrap_or_default()),
                }
            }
            return Ok(Some(Entry { id, head, bodies }));
        }
        Ok(None)
    }
}
