//! The replicas that were on the volume when the node started. They are of the same age: if one is stale, all are.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hikyaku_storage::{GroupId, Log, LogId};

use super::progress::Progress;
use super::remembered::ReplicaKey;

/// The volume as the node found it.
#[derive(Clone)]
pub struct Volume {
    log: Log,
    /// The last entry that each replica had.
    at_start: BTreeMap<ReplicaKey, Option<LogId>>,
    has_warned: Arc<AtomicBool>,
}

impl Volume {
    /// Must be called before any group is opened.
    pub fn new(log: Log, node: u64) -> Self {
        // Early releases stored no owner. Their replicas have the id of their node.
        let replicas = log.replicas().into_iter();
        let at_start = replicas
            .map(|(group, owner)| ((group.0, owner.unwrap_or(node)), end_of(&log, group).last));
        let at_start = at_start.collect();
        Self {
            log,
            at_start,
            has_warned: Arc::default(),
        }
    }

    /// Logs, once per process, that a replica votes although a node that might know it to be stale has not responded.
    pub fn warn_unverified(&self) {
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "resuming without a node that could detect a stale volume; if this volume is an older image, \
                 acknowledged messages may be lost: start the missing nodes, and restart consumers (docs/recovery.md)"
            );
        }
    }

    /// Whether the replica was on the volume at the start.
    pub fn had(&self, replica: ReplicaKey) -> bool {
        self.at_start.contains_key(&replica)
    }

    /// Whether the replica had entries at the start.
    pub fn had_entries(&self, replica: ReplicaKey) -> bool {
        self.at_start.get(&replica).is_some_and(Option::is_some)
    }

    /// The intact replicas, open or not, that have received no entry since the start, and the ends of their logs.
    pub fn unchanged(&self) -> BTreeMap<ReplicaKey, Progress> {
        let owners = self.log.replicas();
        let unchanged = self
            .at_start
            .iter()
            .filter_map(|(&(group, replica), last)| {
                let id = GroupId(group);
                let is_here = owners.get(&id)?.is_none_or(|owner| owner == replica);
                let end = end_of(&self.log, id);
                let is_unchanged = is_here && end.last == *last && !self.log.group(id).is_lost();
                is_unchanged.then_some(((group, replica), end))
            });
        unchanged.collect()
    }
}

/// A crash after installing a snapshot leaves the log behind the checkpoint until the group is opened.
pub(super) fn end_of(log: &Log, group: GroupId) -> Progress {
    let log = log.group(group);
    let last = log.checkpoint_ids().into_iter().max();
    Progress::end_of(&log).max(Progress { term: 0, last })
}
