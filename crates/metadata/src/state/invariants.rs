//! The invariants of the metadata.
//!
//! Debug builds check them as they apply entries. A checkpoint is checked when it is read, in every
//! build: if an invariant is broken, the checkpoint is damaged and the replica is replaced.

use super::occupancy::Occupancy;
use super::redrive::sources::Sources;
use super::{ClusterState, DeletedQueue};
use crate::ensure::{Checked, ensure};
use crate::record::move_task::{MOVE_TASKS_LISTED, MoveStatus, MoveTask};
use crate::record::node::NodeState;
use crate::record::queue::{FifoThroughputLimit, QueueRecord};
use crate::record::replicas::{GroupKey, MAX_REPLICATION, Replicas, Role};
use hikyaku_queue::{DeduplicationScope, Descriptor, Feature, QueueKind, QueueState};
use std::collections::BTreeSet;

/// An upper bound for counters that rise by one: far from an overflow.
const COUNTER_LIMIT: u64 = 1 << 62;

impl ClusterState {
    /// Checks every invariant.
    pub(crate) fn check(&self) -> Checked {
        for record in self.records.queues.values() {
            self.check_record(record)?;
        }
        for deleted in self.deleted.values() {
            self.check_deleted(deleted)?;
        }
        self.check_counters()?;
        self.check_nodes()?;
        self.check_tenants()?;
        self.check_subscriptions()?;
        self.check_rules()?;
        self.check_identities()?;
        for replicas in self.records.groups.values() {
            self.check_replicas(replicas)?;
        }
        for table in self.records.tables() {
            table.check(self.revision, self.forgotten_revision, self.now)?;
        }
        self.check_indexes()?;
        self.check_removals()?;
        self.check_pending()
    }

    fn check_counters(&self) -> Checked {
        let placed = self.records.cluster.is_none() || self.partitions() > 0;
        ensure(placed, "a founded cluster has partitions")?;
        ensure(
            self.revision < COUNTER_LIMIT && self.next_queue < COUNTER_LIMIT,
            "changes and queues are counted one by one",
        )
    }

    fn check_nodes(&self) -> Checked {
        let Some(cluster) = &self.records.cluster else {
            return ensure(
                self.records.groups.is_empty(),
                "groups are of founded clusters",
            );
        };
        ensure(
            (1..=MAX_REPLICATION).contains(&cluster.replication),
            "a group is to have a few replicas",
        )?;
        let mut nodes = BTreeSet::new();
        ensure(
            cluster.nodes.iter().all(|record| nodes.insert(record.node)),
            "a node has one record",
        )?;
        ensure(
            self.records
                .groups
                .keys()
                .copied()
                .eq(GroupKey::all(cluster.partitions)),
            "every group of the cluster has its replicas",
        )
    }

    fn check_replicas(&self, replicas: &Replicas) -> Checked {
        let with = |role| {
            let members = replicas.members.values();
            members.filter(|member| member.role == role).count()
        };
        let (joining, leaving) = (with(Role::Joining), with(Role::Leaving));
        ensure(
            joining.max(leaving) + with(Role::Abandoned) <= 1,
            "a group makes one move at a time",
        )?;
        ensure(
            replicas.voters().next().is_some(),
            "a group has a replica that votes",
        )?;
        let mut nodes = BTreeSet::new();
        for member in replicas.members.values() {
            ensure(
                nodes.insert(member.node),
                "a node has one replica of a group",
            )?;
            let record = self.node(member.node);
            let record = record.ok_or("replicas are on nodes that exist")?;
            ensure(
                record.storage && record.state != NodeState::Decommissioned,
                "replicas are on nodes that host some",
            )?;
        }
        ensure(
            (1..COUNTER_LIMIT).contains(&replicas.version) && replicas.revision <= self.revision,
            "replicas are counted, and of the past",
        )
    }

    fn check_record(&self, record: &QueueRecord) -> Checked {
        let queue = record.descriptor.id;
        let active = record.descriptor.state == QueueState::Active;
        ensure(active, "a record is of a live queue")?;
        let named = self.queue_by_name(record.tenant, &record.name) == Some(record);
        ensure(named, "a live queue is found by its name")?;
        // At higher levels the time of day differs from the group's time, and wall clocks may be set
        // back.
        ensure(
            self.formats.supports(Feature::WallClockTime) || record.modified_at_ms <= self.now,
            "no record is from the future",
        )?;
        let settings = &record.settings;
        ensure(
            settings.kms_master_key_id.is_empty() || !settings.sqs_managed_sse,
            "a queue has one kind of encryption",
        )?;
        ensure(
            settings.fifo_throughput_limit == FifoThroughputLimit::PerQueue
                || settings.deduplication_scope == DeduplicationScope::MessageGroup,
            "throughput is limited per message group only if deduplication is",
        )?;
        ensure(
            self.draining.contains(&queue) == record.is_changing_spread(),
            "queues with draining partitions are found",
        )?;
        ensure(
            self.outdated.contains(&queue) == self.outdated(queue).is_some(),
            "a queue matches its policy and its sources, or is listed as outdated",
        )?;
        self.check_moves(record)?;
        self.check_descriptor(&record.descriptor)
    }

    fn check_moves(&self, record: &QueueRecord) -> Checked {
        let active = record.active_move();
        ensure(
            self.moving.contains(&(record.tenant, record.descriptor.id)) == active.is_some(),
            "queues with an active move task are found",
        )?;
        let order = record.descriptor.move_order.as_ref();
        let ordered = order.map(|order| (order.task, order.halted));
        ensure(
            ordered == active.map(|task| (task.id, task.status != MoveStatus::Running)),
            "a descriptor orders the active move task",
        )?;
        ensure(
            !record.moves.iter().skip(1).any(MoveTask::is_active),
            "only the latest move task is active",
        )?;
        ensure(
            record.moves.len() <= MOVE_TASKS_LISTED + 1,
            "few move tasks are listed",
        )
    }

    fn check_deleted(&self, deleted: &DeletedQueue) -> Checked {
        let DeletedQueue {
            descriptor,
            revision,
        } = deleted;
        ensure(
            descriptor.state == QueueState::Deleted,
            "a deleted queue's descriptor says so",
        )?;
        ensure(
            !self.records.queues.by_key().contains_key(&descriptor.id),
            "a deleted queue is not alive",
        )?;
        ensure(
            self.records.queues.removals.contains_key(revision)
                || self.pending.contains_key(&descriptor.id),
            "a deleted queue is kept while remembered or pending",
        )?;
        self.check_descriptor(descriptor)
    }

    fn check_descriptor(&self, descriptor: &Descriptor) -> Checked {
        ensure(descriptor.id.0 < self.next_queue, "queue ids are counted")?;
        ensure(
            descriptor.version < COUNTER_LIMIT && descriptor.purge_epoch < COUNTER_LIMIT,
            "versions and purges are counted one by one",
        )?;
        let cluster = self.records.cluster.as_ref();
        let cluster = cluster.ok_or("queues are made in founded clusters")?;
        ensure(!descriptor.spread.is_empty(), "a queue has a partition")?;
        let mut visited = BTreeSet::new();
        for partition in descriptor.visited() {
            ensure(
                partition.0 < cluster.partitions,
                "a spread is of partitions that exist",
            )?;
            ensure(
                visited.insert(partition),
                "a partition is in the spread, draining or a guest, once",
            )?;
        }
        ensure(
            descriptor.draining.is_empty()
                || descriptor.kind == QueueKind::Standard
                || descriptor.generation_number() > 0,
            "a FIFO queue changes its spread only with a new generation",
        )
    }

    fn check_indexes(&self) -> Checked {
        let named: usize = self.names.values().map(|names| names.len()).sum();
        ensure(
            named == self.records.queues.by_key().len(),
            "names are of live queues",
        )?;
        ensure(
            self.names.values().all(|names| !names.is_empty()),
            "a tenant without queues has no names",
        )?;
        let mut sources = Sources::default();
        let mut occupancy = Occupancy::default();
        for record in self.records.queues.values() {
            sources.index(record);
            occupancy.index(record);
        }
        ensure(
            occupancy == self.occupancy,
            "the queue counts of partitions match the records",
        )?;
        ensure(
            sources == self.sources,
            "the index of sources matches the records",
        )?;
        ensure(
            self.cluster_revision <= self.revision,
            "the cluster is not newer than the revision",
        )?;
        ensure(
            self.formats.supports(Feature::IncrementalUpdates) || self.outdated.is_empty(),
            "at the first level no queue is outdated",
        )?;
        let mut draining = self.draining.iter();
        ensure(
            draining.all(|queue| self.records.queues.by_key().contains_key(queue)),
            "only live queues have draining partitions",
        )?;
        let mut moving = self.moving.iter();
        ensure(
            moving.all(|(_, queue)| self.records.queues.by_key().contains_key(queue)),
            "only live queues have move tasks",
        )
    }

    fn check_removals(&self) -> Checked {
        ensure(
            self.forgotten_revision <= self.revision,
            "forgotten removals are not newer than the revision",
        )?;
        for removal in self.records.queues.removals.values() {
            ensure(
                self.deleted.contains_key(&removal.key),
                "a removed queue is remembered",
            )?;
        }
        for ((tenant, name), revision) in &self.freed_names {
            let removal = self.records.queues.removals.get(revision);
            let removal = removal.ok_or("a freed name has its removal")?;
            ensure(
                (removal.remains.0, &removal.remains.1) == (*tenant, name),
                "the removal of a freed name has that name",
            )?;
            ensure(
                self.queue_by_name(*tenant, name).is_none(),
                "no live queue has a freed name",
            )?;
        }
        Ok(())
    }

    fn check_pending(&self) -> Checked {
        for (queue, partitions) in &self.pending {
            let descriptor = self.descriptor(*queue);
            let descriptor = descriptor.ok_or("a pending queue has a descriptor")?;
            ensure(
                !partitions.is_empty(),
                "a pending queue waits for a partition",
            )?;
            for (partition, confirmed) in partitions {
                ensure(
                    descriptor.visited().any(|visited| visited == *partition),
                    "a pending partition may have messages of the queue",
                )?;
                ensure(
                    *confirmed < descriptor.version,
                    "a pending partition has not confirmed the current version",
                )?;
            }
        }
        Ok(())
    }
}
