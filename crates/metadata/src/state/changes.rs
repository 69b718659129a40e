//! The changes that a catalogue copy has missed.
//!
//! A node keeps a copy of the catalogue with its revision; after a restart it asks only for later
//! changes.

use super::ClusterState;
use crate::record::cluster::ClusterRecord;
use crate::record::fingerprint::catalogue_digest;
use crate::record::queue::QueueRecord;
use crate::record::replicas::{GroupKey, Replicas};
use crate::record::tenant::TenantRecord;
use hikyaku_queue::QueueId;
use std::ops::{Bound, RangeBounds};

/// The size of a removed queue's id in a message, at most.
const REMOVAL_BYTES: usize = 10;

/// The answer to a copy at a given revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Changes<'a> {
    /// These changes bring the copy up to date.
    Since(Difference<'a>),
    /// Removals since that revision are forgotten: the copy must start again from revision 0.
    FullResync,
    /// The copy is ahead of this replica, which has not applied all entries yet.
    Ahead,
}

/// Records that were changed, and queues that were removed, after some revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference<'a> {
    /// The revision of the copy after these changes.
    pub revision: u64,
    /// The cluster with its nodes, when it changed.
    pub cluster: Option<&'a ClusterRecord>,
    /// Groups whose replicas changed. Groups are never removed.
    pub replicas: Vec<(GroupKey, &'a Replicas)>,
    /// Changed tenants with their access keys, by revision. Their records are never removed.
    pub tenants: Vec<&'a TenantRecord>,
    /// Changed queues, by revision.
    pub changed: Vec<&'a QueueRecord>,
    /// Removed queues; the copy may never have had them.
    pub removed: Vec<QueueId>,
}

impl ClusterState {
    /// The changes after `revision`; an empty copy has revision 0.
    pub fn changes_since(&self, revision: u64) -> Changes<'_> {
        self.changes_between(revision, self.revision, 0)
    }

    /// One page of changes: those after revision `after`, up to `end`. For the later pages of a full reload, `base`
    /// is the revision at which the first page was read; earlier removals do not matter to it.
    pub fn changes_between(&self, after: u64, end: u64, base: u64) -> Changes<'_> {
        if after > end {
            return Changes::Ahead;
        }
        let empty = after == 0;
        if !empty && after.max(base) < self.forgotten_revision {
            return Changes::FullResync;
        }
        let range = (Bound::Excluded(after), Bound::Included(end));
        let moved = self.groups.iter();
        let moved = moved.filter(|(_, replicas)| range.contains(&replicas.revision));
        let tenants = self.tenants.changed_after(after);
        let changed = self.revisions.range(range);
        let removed = self.removals.range(range).filter(|_| !empty);
        Changes::Since(Difference {
            revision: end,
            cluster: self
                .cluster()
                .filter(|_| range.contains(&self.cluster_revision)),
            replicas: moved.map(|(group, replicas)| (*group, replicas)).collect(),
            tenants: tenants.take_while(|it| it.revision <= end).collect(),
            changed: changed
                .filter_map(|(_, queue)| self.queue(*queue))
                .collect(),
            removed: removed.map(|(_, removal)| removal.queue).collect(),
        })
    }

    /// The revision at which the tenants, queues and removals after revision `after` reach `bytes` when encoded; the
    /// current one if they never do.
    pub fn page_end(&self, after: u64, bytes: usize) -> u64 {
        let (mut end, mut total) = (after, 0);
        while total < bytes {
            let rest = (Bound::Excluded(end), Bound::Unbounded);
            let tenant = self.tenants.changed_after(end).next();
            let queue = self
                .revisions
                .range(rest)
                .next()
                .map(|(_, it)| &self.queues[it]);
            let removal = self
                .removals
                .range(rest)
                .next()
                .map(|(revision, _)| *revision);
            let next = [
                tenant.map(|it| it.revision),
                queue.map(|it| it.revision),
                removal,
            ];
            let Some(next) = next.into_iter().flatten().min() else {
                return self.revision;
            };
            end = next;
            total += match (tenant, queue) {
                (Some(tenant), _) if tenant.revision == end => tenant.encode().len(),
                (_, Some(queue)) if queue.revision == end => queue.encode().len(),
                _ => REMOVAL_BYTES,
            };
        }
        end
    }

    /// The digest that a complete copy at the current revision has.
    pub fn digest(&self) -> u64 {
        let fingerprints = self.fingerprints ^ self.tenants.fingerprints;
        catalogue_digest(fingerprints, self.cluster(), &self.groups)
    }
}
