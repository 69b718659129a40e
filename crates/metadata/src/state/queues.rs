//! Queues: finding, adding, changing and removing their records.
//!
//! A changed descriptor becomes pending for the partitions of its queue.

use super::{ClusterState, DeletedQueue};
use crate::catalogue::table::Removal;
use crate::placement::rows::Rows;
use crate::placement::spread::{respread, spread_from};
use crate::record::hidden::QueueRole;
use crate::record::mobility::Mobility;
use crate::record::queue::QueueRecord;
use crate::record::tenant_id::TenantId;
use hikyaku_queue::{Descriptor, PartitionId, QueueId, QueueState};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

impl ClusterState {
    /// A live queue by id.
    pub fn queue(&self, queue: QueueId) -> Option<&QueueRecord> {
        self.records.queues.get(&queue)
    }

    /// A live queue by owner and name.
    pub fn queue_by_name(&self, tenant: TenantId, name: &str) -> Option<&QueueRecord> {
        let queue = self.names.get(&tenant)?.get(name)?;
        self.records.queues.get(queue)
    }

    /// A tenant's live queues whose names start with `prefix` and come after `after`, by name.
    pub fn list(
        &self,
        tenant: TenantId,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<&QueueRecord> {
        let Some(names) = self.names.get(&tenant) else {
            return Vec::new();
        };
        let start = match after {
            Some(after) if after >= prefix => Bound::Excluded(after),
            Some(_) | None => Bound::Included(prefix),
        };
        let names = names.range::<str, _>((start, Bound::Unbounded));
        let names = names
            .take_while(|(name, _)| name.starts_with(prefix))
            .take(limit);
        names
            .filter_map(|(_, queue)| self.records.queues.get(queue))
            .collect()
    }

    /// The descriptor of a live or deleted queue; `None` if the queue never existed or is forgotten.
    pub fn descriptor(&self, queue: QueueId) -> Option<&Descriptor> {
        let live = self
            .records
            .queues
            .get(&queue)
            .map(|record| &record.descriptor);
        live.or_else(|| self.deleted.get(&queue).map(|deleted| &deleted.descriptor))
    }

    /// How many queues of tenants have the partition in their spread.
    pub fn queues_on(&self, partition: PartitionId) -> usize {
        self.occupancy.get(partition)
    }

    /// The live queues from this id on, by id. They include topics and the other hidden queues.
    pub fn queues_from(&self, first: QueueId) -> impl Iterator<Item = &QueueRecord> {
        let queues = self.records.queues.by_key().range(first..);
        queues.map(|(_, record)| &**record)
    }

    /// Whether [`Respread`](crate::Respread) would let the queue leave the partitions in which it is only a guest.
    ///
    /// A delivery or a redrive that still needs such a partition makes the queue a guest there again.
    pub fn releases_guests(&self, record: &QueueRecord) -> bool {
        !record.descriptor.guests.is_empty()
            && record.role() == QueueRole::Queue
            && record.mobility() == Mobility::Free
            && record.active_move().is_none()
            && !self.has_sources(record)
    }

    pub(crate) fn next_queue_id(&mut self) -> QueueId {
        let queue = QueueId(self.next_queue);
        self.next_queue += 1;
        queue
    }

    /// How much longer the name of a removed queue cannot be used, in ms. That of a topic is free at once.
    pub(crate) fn name_taken_for(&self, tenant: TenantId, name: &str) -> Option<u64> {
        if QueueRole::split(name).0.is_hidden() {
            return None;
        }
        let revision = self.freed_names.get(&(tenant, name.to_owned()))?;
        let removal = self
            .records
            .queues
            .removals
            .get(revision)
            .expect("a freed name has its removal");
        let free_at = removal.at_ms.saturating_add(self.settings.cooldown_ms);
        (self.now < free_at).then(|| free_at - self.now)
    }

    /// Gives a descriptor a spread of this width, with the same home.
    pub(crate) fn resize_spread(&self, descriptor: &mut Descriptor, width: u32) {
        let spread = self.resized_spread(descriptor, width);
        respread(descriptor, spread);
    }

    pub(super) fn resized_spread(&self, descriptor: &Descriptor, width: u32) -> Vec<PartitionId> {
        let (queue, current) = (descriptor.id, &descriptor.spread);
        match Rows::of(self) {
            Some(rows) => rows.resize(queue, current, width, &[]),
            None => spread_from(current.first().copied(), queue, self.partitions(), width),
        }
    }

    pub(crate) fn add(&mut self, mut record: QueueRecord) {
        let queue = record.descriptor.id;
        let (tenant, name) = (record.tenant, record.name.clone());
        self.update_descriptor(&mut record);
        self.spread_to_sources(&mut record);
        record.revision = self.next_revision();
        self.freed_names
            .remove(&(record.tenant, record.name.clone()));
        self.names
            .entry(record.tenant)
            .or_default()
            .insert(record.name.clone(), queue);
        if record.is_changing_spread() {
            self.draining.insert(queue);
        }
        self.sources.index(&record);
        self.occupancy.index(&record);
        self.role_principals.index(&record);
        count_topic(&mut self.topic_counts, &record, 1);
        let replaced = self.records.queues.put(record);
        assert!(replaced.is_none(), "a queue id is given once");
        self.update_sources_of(tenant, &name);
        self.update_dead_letter_queue(queue);
    }

    /// Replaces the record of a live queue and returns the version of its descriptor, which rises
    /// only if the descriptor changed. Without any change nothing happens.
    pub(crate) fn change(&mut self, record: QueueRecord) -> u64 {
        let queue = record.descriptor.id;
        let changed = self.replace(record);
        // If redrive policies form a circle, the update may have changed this queue again.
        let version = self.records.queues[&queue].descriptor.version;
        if changed {
            self.update_dead_letter_queue(queue);
        }
        version
    }

    /// Replaces the record, but does not update its dead-letter queue. Returns whether anything
    /// changed.
    pub(crate) fn replace(&mut self, mut record: QueueRecord) -> bool {
        let queue = record.descriptor.id;
        self.update_descriptor(&mut record);
        self.spread_to_sources(&mut record);
        self.outdated.remove(&queue);
        let current = self.records.queues.get(&queue);
        let current = current.expect("only a live queue is changed");
        if record == *current {
            return false;
        }
        if record.descriptor != current.descriptor {
            let old_version = current.descriptor.version;
            record.descriptor.version = old_version + 1;
            self.deliver(&record.descriptor, old_version);
        }
        match record.is_changing_spread() {
            true => self.draining.insert(queue),
            false => self.draining.remove(&queue),
        };
        match record.active_move() {
            Some(_) => self.moving.insert((record.tenant, queue)),
            None => self.moving.remove(&(record.tenant, queue)),
        };
        record.revision = self.next_revision();
        let current = &self.records.queues[&queue];
        let has_moved = !current.descriptor.visited().eq(record.descriptor.visited());
        let has_other_target = current.settings.redrive_target != record.settings.redrive_target;
        let is_other_source = has_moved || has_other_target;
        let admits_others = current.settings.redrive_allow_policy
            != record.settings.redrive_allow_policy
            && self.checks_redrive_permission();
        let (tenant, name) = (record.tenant, record.name.clone());
        if current.descriptor.spread != record.descriptor.spread {
            self.occupancy.unindex(current);
            self.occupancy.index(&record);
        }
        if current.settings.policy != record.settings.policy {
            self.role_principals.unindex(current);
            self.role_principals.index(&record);
        }
        if is_other_source {
            self.sources.unindex(current);
            self.sources.index(&record);
        }
        let current = self.records.queues.put(record);
        if let Some(current) = current.filter(|_| is_other_source) {
            self.source_changed(&current);
        }
        if admits_others {
            self.update_sources_of(tenant, &name);
        }
        true
    }

    /// Removes a live queue and returns the version of the descriptor that marks it as deleted.
    pub(crate) fn remove(&mut self, queue: QueueId) -> Option<u64> {
        self.remove_subscriptions_of(queue);
        self.remove_rules_of(queue);
        let record = self.records.queues.remove(&queue)?;
        self.draining.remove(&queue);
        self.moving.remove(&(record.tenant, queue));
        let names = self
            .names
            .get_mut(&record.tenant)
            .expect("a live queue's tenant has names");
        names.remove(&record.name);
        if names.is_empty() {
            self.names.remove(&record.tenant);
        }
        self.sources.unindex(&record);
        self.occupancy.unindex(&record);
        self.role_principals.unindex(&record);
        count_topic(&mut self.topic_counts, &record, -1);
        self.outdated.remove(&queue);
        self.source_changed(&record);
        self.update_sources_of(record.tenant, &record.name);
        self.fail_moves_to(record.tenant, queue);

        let QueueRecord {
            tenant,
            name,
            mut descriptor,
            ..
        } = Arc::unwrap_or_clone(record);
        let old_version = descriptor.version;
        descriptor.version += 1;
        descriptor.state = QueueState::Deleted;
        descriptor.move_order = None;
        self.deliver(&descriptor, old_version);
        let version = descriptor.version;

        let revision = self.next_revision();
        self.freed_names.insert((tenant, name.clone()), revision);
        self.records.queues.removals.insert(
            revision,
            Removal {
                key: queue,
                remains: (tenant, name),
                at_ms: self.now,
            },
        );
        self.deleted.insert(
            queue,
            DeletedQueue {
                descriptor,
                revision,
            },
        );
        Some(version)
    }
}

/// Changes the count of its owner's topics, if the record is that of a topic.
pub(super) fn count_topic(
    counts: &mut BTreeMap<(TenantId, bool), u32>,
    record: &QueueRecord,
    change: i32,
) {
    if record.topic_name().is_some() {
        let key = (record.tenant, record.is_fifo());
        match counts.get(&key).unwrap_or(&0).saturating_add_signed(change) {
            0 => counts.remove(&key),
            count => counts.insert(key, count),
        };
    }
}
