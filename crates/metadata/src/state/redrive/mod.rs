//! Redrive policies: which queue sends its dead letters where.
//!
//! A policy has the name of its dead-letter queue, but partitions need the id. So the descriptor of
//! a source changes when a queue of that name is created or deleted, as on AWS, where a policy has
//! an ARN, and when that queue no longer admits the source or admits it again.
//!
//! A queue may be the dead-letter queue of ten thousand others. From format level 2 on one entry
//! updates only some of the queues that depend on a change. The others are *outdated*; later entries
//! and housekeeping update them. Until then a source sends its dead letters to the old queue, or
//! keeps them.
//!
//! A dead letter leaves its queue in an entry of its own partition. So a dead-letter queue is in every partition of its
//! sources: where it has no sends of its own it is a guest. It stays there when the source is
//! deleted.

use crate::record::queue::QueueRecord;
use crate::record::redrive_permission::admits;
use crate::record::tenant_id::TenantId;
use crate::state::ClusterState;
use hikyaku_queue::{Feature, PartitionId, QueueId, QueueKind, Redrive};

pub(crate) mod sources;
pub(crate) mod steps;
#[cfg(test)]
mod tests;

/// The most outdated queues that one entry updates: some milliseconds of work. Few in the tests of
/// this crate, so that some queues are left.
pub(crate) const UPDATES_PER_ENTRY: usize = if cfg!(test) { 3 } else { 256 };

impl ClusterState {
    /// The redrive part of a queue's descriptor, as queues are named now.
    fn redrive(&self, record: &QueueRecord) -> Option<Redrive> {
        let target = record.settings.redrive_target.as_ref()?;
        let named = self.queue_by_name(record.tenant, &target.queue)?;
        if self.checks_redrive_permission()
            && !admits(
                &named.settings.redrive_allow_policy,
                record.tenant,
                &record.name,
            )
        {
            return None;
        }
        (named.is_fifo() == record.is_fifo()).then(|| Redrive {
            target: named.descriptor.id,
            max_receive_count: target.max_receive_count,
            source: record.name.clone(),
        })
    }

    /// Updates the parts of a descriptor that depend on other queues' names and on the queue's
    /// settings.
    pub(crate) fn update_descriptor(&self, record: &mut QueueRecord) {
        record.descriptor.redrive = self.redrive(record);
        let kind = self.kind(record);
        if kind != record.descriptor.kind && self.formats.supports(Feature::ConvertedIds) {
            record.descriptor.keep_all_ids();
        }
        record.descriptor.kind = kind;
        self.update_width(record);
        let is_held = self.has_closed_fifo_target(record);
        record.descriptor.set_held_source(is_held);
        let is_exact = self.has_exact_limits(record);
        record.descriptor.set_exact_limits(is_exact);
        // During a handover, a group can use up its tokens in two partitions.
        let shares_rates =
            record.descriptor.is_handing_over() && record.options().limits.is_per_group();
        if shares_rates || self.sources_split_groups(record) {
            record.descriptor.allow_split_groups();
        }
    }

    /// Whether dead letters may split the groups of a queue whose descriptor does not say so yet.
    fn sources_split_groups(&self, record: &QueueRecord) -> bool {
        self.formats.supports(Feature::ExactLimits)
            && record.descriptor.keeps_groups_whole()
            && self.has_sources(record)
    }

    /// Prepares a queue for messages that move to it in any partition.
    pub(crate) fn allow_split_groups(&self, record: &mut QueueRecord) {
        if self.formats.supports(Feature::ExactLimits) {
            record.descriptor.allow_split_groups();
        }
    }

    fn has_exact_limits(&self, record: &QueueRecord) -> bool {
        self.formats.supports(Feature::ExactLimits) && record.options().limits.is_any()
    }

    /// Whether its dead letters would overtake those that a restore has yet to add.
    fn has_closed_fifo_target(&self, record: &QueueRecord) -> bool {
        let redrive = record.descriptor.redrive.as_ref();
        let target = redrive.and_then(|redrive| self.queue(redrive.target));
        target.is_some_and(|target| target.is_fifo() && target.descriptor.is_closed())
    }

    /// The kind that a queue's settings ask for. Partitions of the first release cannot change the
    /// deduplication scope, so it changes from level 2 on.
    fn kind(&self, record: &QueueRecord) -> QueueKind {
        match record.descriptor.kind {
            QueueKind::Fifo { .. } if self.updates_in_steps() => QueueKind::Fifo {
                dedup_scope: record.settings.deduplication_scope,
            },
            kind => kind,
        }
    }

    /// Makes a dead-letter queue a guest in the partitions of its sources.
    pub(crate) fn spread_to_sources(&self, record: &mut QueueRecord) {
        let mut missing_guests: Vec<_> = self.missing_guests(record).collect();
        // In the order of the sources, and of the partitions of each, as earlier releases did.
        missing_guests.sort_unstable_by_key(|(partition, source)| {
            let mut visited = self.records.queues[source].descriptor.visited();
            (*source, visited.position(|it| it == *partition))
        });
        let descriptor = &mut record.descriptor;
        let missing_guests = missing_guests.into_iter().map(|(partition, _)| partition);
        descriptor.guests.extend(missing_guests);
        // A partition has one role: in the spread, draining, or guest.
        let guests = std::mem::take(&mut descriptor.guests);
        let is_guest = |it: &PartitionId| !descriptor.spread.contains(it);
        descriptor.guests = guests.into_iter().filter(is_guest).collect();
        let guests = &descriptor.guests;
        descriptor.draining.retain(|it| !guests.contains(it));
    }

    /// Partitions with sources of a dead-letter queue that do not accept its dead letters yet, each
    /// with the first such source.
    fn missing_guests(&self, record: &QueueRecord) -> impl Iterator<Item = (PartitionId, QueueId)> {
        let partitions = self.sources.partitions(record);
        partitions.filter(|(partition, _)| {
            steps::count();
            !record.descriptor.accepts_transfers(*partition)
        })
    }

    /// Whether outdated queues are updated in steps; at level 1 one entry updates all of them.
    fn updates_in_steps(&self) -> bool {
        self.formats.supports(Feature::IncrementalUpdates)
    }

    /// Whether dead letters stay in a source that the dead-letter queue does not admit.
    pub(crate) fn checks_redrive_permission(&self) -> bool {
        self.formats.supports(Feature::RedrivePermission)
    }

    /// Adds a queue to the outdated ones, or removes it, as its record says.
    fn mark_if_outdated(&mut self, queue: QueueId) {
        match self.outdated(queue).is_some() {
            true => self.outdated.insert(queue),
            false => self.outdated.remove(&queue),
        };
    }

    /// Called when a source has changed or was removed: its former dead-letter queue may no longer
    /// be outdated.
    pub(crate) fn source_changed(&mut self, source: &QueueRecord) {
        let target = source.settings.redrive_target.as_ref();
        let target = target.and_then(|it| self.queue_by_name(source.tenant, &it.queue));
        if let Some(target) = target.map(|it| it.descriptor.id)
            && self.updates_in_steps()
        {
            self.mark_if_outdated(target);
        }
    }

    /// Updates up to `limit` outdated queues.
    pub(crate) fn update_outdated(&mut self, limit: &mut usize) {
        while *limit > 0
            && let Some(queue) = self.outdated.pop_first()
        {
            *limit -= 1;
            // `change` updates the descriptor, and marks the queues that depend on this one.
            let record = self.records.queues.get(&queue).cloned();
            record.map(|record| self.change(record));
        }
    }

    /// Finds the outdated queues after a checkpoint was read.
    pub(crate) fn find_outdated(&mut self) {
        let queues = self.records.queues.by_key().keys().copied();
        let outdated = queues.filter(|queue| self.outdated(*queue).is_some());
        self.outdated = outdated.collect();
    }

    /// The record of a live queue whose descriptor does not match its policy and its sources.
    pub(crate) fn outdated(&self, queue: QueueId) -> Option<&QueueRecord> {
        steps::count();
        let record = self.records.queues.get(&queue)?;
        let is_current = self.missing_guests(record).next().is_none()
            && self.redrive(record) == record.descriptor.redrive
            && self.has_closed_fifo_target(record) == record.descriptor.is_held_source()
            && self.has_exact_limits(record) == record.descriptor.has_exact_limits()
            && !self.sources_split_groups(record)
            && self.due_width(record).is_none()
            && self.kind(record) == record.descriptor.kind;
        (!is_current).then_some(record)
    }

    /// Updates the dead-letter queue of a changed source, then that one's own dead-letter queue, and
    /// so on. This ends even when policies form a circle, because an up-to-date queue does not
    /// change.
    pub(crate) fn update_dead_letter_queue(&mut self, source: QueueId) {
        let mut source = source;
        loop {
            let target = self.dead_letter_queue(source);
            let target = target.and_then(|target| self.outdated(target));
            let Some(target) = target.cloned() else {
                return;
            };
            source = target.descriptor.id;
            if self.updates_in_steps() {
                self.outdated.insert(source);
                return;
            }
            // `replace` also removes the queue from the outdated ones.
            self.replace(target);
        }
    }

    /// The queue that a source's policy names. It is in the partitions of sources that it does not admit,
    /// too, so that it can admit them again at any time.
    fn dead_letter_queue(&self, source: QueueId) -> Option<QueueId> {
        let record = self.records.queues.get(&source)?;
        if !self.checks_redrive_permission() {
            return record.descriptor.redrive.as_ref().map(|it| it.target);
        }
        let target = record.settings.redrive_target.as_ref()?;
        let named = self.queue_by_name(record.tenant, &target.queue)?;
        Some(named.descriptor.id)
    }

    /// Updates the sources whose policy has `name`, after a queue of that name was created or
    /// deleted, or admits other sources.
    pub(crate) fn update_sources_of(&mut self, tenant: TenantId, name: &str) {
        let sources: Vec<QueueId> = self.sources.queues(tenant, name).collect();
        if self.updates_in_steps() {
            return sources
                .into_iter()
                .for_each(|queue| self.mark_if_outdated(queue));
        }
        for queue in sources {
            let record = self.outdated(queue).cloned();
            // `change` updates the descriptor.
            record.map(|record| self.change(record));
        }
    }
}
