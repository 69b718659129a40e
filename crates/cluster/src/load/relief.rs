//! Takes work off overloaded nodes and partitions.
//!
//! For each such source, the busiest first, the first of these steps that is possible applies:
//!
//! 1. Queues on one partition move to quieter leaders. Each move lowers the sum of the squares of the nodes' work, so
//!    moves end under a steady load.
//! 2. The heaviest queue widens to quieter leaders, up to one partition per node.
//! 3. If a partition's leader uses a whole core and has more to spare, a second partition on that leader takes half of the
//!    work. A partition proposes and applies its entries one after another, so it cannot use many cores.
//!
//! A queue with a very large backlog also widens, which distributes the backlog over more disks.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::{
    ClusterState, Feature, Mobility, NodeState, QueueRecord, SPREAD_MAX, TenantId, partition_rows,
};
use hikyaku_queue::{PartitionId, QueueId};

use super::change::{ChangeKind, SpreadChange};
use super::cluster_load::{BACKLOG_WIDENS, ClusterLoad, Partition, QueuePart};

/// The share of a source's work from which a queue widens.
const HEAVY_SHARE: f64 = 0.25;

/// The same for a queue that is already on several partitions, and therefore does not move.
pub(super) const WIDE_QUEUE_SHARE: f64 = 0.05;

/// A queue moves no further while so many of its former partitions still have messages.
const DRAINING_MAX: usize = 3;

/// The most partitions of one queue that a node leads.
pub(super) const PARTITIONS_PER_NODE_MAX: usize = 2;

/// A node counts as quieter with at most this share of the source's work and CPU use. The margin exceeds the noise of the reports.
const QUIETER: f64 = 0.9;

/// After a move, the new leader may have at most this share of the source's former work.
const QUIETER_AFTER_MOVE: f64 = 0.95;

/// The same for the work that the two nodes lead, if their CPUs are equally busy. A node can fill its CPUs with little work,
/// because its entries are then smaller. The wide margin keeps the noise of the reports from moving queues.
const LED_WORK_AFTER_MOVE: f64 = 0.8;

/// A move must lower the sum of squares by this multiple of the moved work times the source's work. The new replicas' nodes
/// are then at least 2.5 % quieter than the former ones, so the noise of the reports alone causes no move.
const SQUARES_GAIN_MIN: f64 = 0.2;

/// A queue with a smaller share of its partition's work is not worth a move.
const MOVED_SHARE_MIN: f64 = 0.002;

/// The most changes in one plan.
const CHANGES_MAX: usize = 128;

/// What earlier plans forbid.
#[derive(Clone, Copy)]
pub(super) struct Constraints<'a> {
    /// Whether the load of a tenant may change the placement.
    pub may_cause: &'a dyn Fn(TenantId) -> bool,
    pub has_moved_lately: &'a dyn Fn(QueueId) -> bool,
}

/// A plan.
#[derive(Default)]
pub(super) struct Relief {
    pub changes: Vec<SpreadChange>,
    /// The tenants whose load has caused the changes.
    pub causes: BTreeSet<TenantId>,
}

/// An overloaded node, or the leader of overloaded partitions.
struct Source {
    node: u64,
    /// The partitions whose work should fall.
    partitions: Vec<PartitionId>,
}

/// Where a queue may widen.
#[derive(Clone, Copy)]
struct Destinations<'a> {
    /// One partition of each node that is not clearly busier than the source, the quietest node first.
    candidates: &'a [PartitionId],
    /// A node with at most this work is quieter than the source.
    quieter_work: f64,
}

/// A plan while it is made.
struct Draft<'a> {
    state: &'a ClusterState,
    constraints: Constraints<'a>,
    /// The work of partitions and of nodes is as it will be after the changes so far.
    load: ClusterLoad,
    node_work: BTreeMap<u64, f64>,
    /// Set while only the queues of this tenant may change.
    only_owner: Option<TenantId>,
    relief: Relief,
}

impl Relief {
    /// Plans the changes for this load.
    pub fn plan(state: &ClusterState, load: &ClusterLoad, constraints: Constraints<'_>) -> Self {
        let mut draft = Draft {
            state,
            constraints,
            load: load.clone(),
            node_work: load.node_work(),
            only_owner: None,
            relief: Self::default(),
        };
        for source in draft.sources() {
            draft.relieve(&source);
        }
        draft.widen_large_backlogs();
        draft.relief
    }
}

/// The steps.
impl Draft<'_> {
    /// The tenant with the most work on the source pays for the changes, also for those of other tenants' queues. If it may
    /// cause no more, another heavy tenant can still pay for its own queues.
    fn relieve(&mut self, source: &Source) {
        let heavy_work = HEAVY_SHARE * self.node_work[&source.node];
        for (rank, (tenant, work)) in self.tenants_by_work(source).into_iter().enumerate() {
            if rank > 0 && work < heavy_work {
                break;
            }
            if !(self.constraints.may_cause)(tenant) {
                continue;
            }
            self.only_owner = (rank > 0).then_some(tenant);
            let has_changed = self.move_queues(source)
                || self.widen_heaviest(source)
                || self.split_partitions(source);
            self.only_owner = None;
            self.relief.causes.extend(has_changed.then_some(tenant));
            break;
        }
    }

    /// A source loses at most half of its work in one plan, since that may be enough.
    fn move_queues(&mut self, source: &Source) -> bool {
        let work_min = self.node_work[&source.node] / 2.0;
        let mut has_moved = false;
        for (from, part) in self.movable_queues(&source.partitions) {
            if self.node_work[&source.node] <= work_min {
                break;
            }
            let mut destinations = self.destinations(source.node).into_iter();
            if let Some(to) = destinations.find(|to| self.move_helps(source, part.work, from, *to))
            {
                has_moved |= self.change(part.queue, vec![to], ChangeKind::Move);
            }
        }
        has_moved
    }

    fn widen_heaviest(&mut self, source: &Source) -> bool {
        let source_work = self.node_work[&source.node];
        let mut queues = Vec::from_iter(self.load.queue_work_on(source.node));
        queues.retain(|(queue, work)| {
            let record = self.state.queue(*queue);
            let share_min = match record.is_some_and(|record| record.descriptor.spread.len() > 1) {
                true => WIDE_QUEUE_SHARE,
                false => HEAVY_SHARE,
            };
            *work >= share_min * source_work && self.has_work_in(*queue, &source.partitions)
        });
        queues.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        let mut candidates = self.destinations(source.node);
        candidates.retain(|to| QUIETER * self.node_work[&self.leader_of(*to)] <= source_work);
        let destinations = Destinations {
            candidates: &candidates,
            quieter_work: QUIETER * source_work,
        };
        queues
            .into_iter()
            .any(|(queue, _)| self.widen(queue, destinations))
    }

    fn split_partitions(&mut self, source: &Source) -> bool {
        if !self.load.uses_a_core(source.node) || self.load.cpu_pressure(source.node) >= 1.0 {
            return false;
        }
        let mut has_changed = false;
        for from in &source.partitions {
            has_changed |= self.split_partition(*from);
        }
        has_changed
    }

    fn split_partition(&mut self, from: PartitionId) -> bool {
        let Some(to) = self.idlest_sibling(from) else {
            return false;
        };
        let mut has_changed = false;
        for (_, part) in self.movable_queues(&[from]) {
            let source_work = self.load.partitions[&from].work;
            if self.load.partitions[&to].work + part.work <= QUIETER * (source_work - part.work) {
                has_changed |= self.change(part.queue, vec![to], ChangeKind::Move);
            }
        }
        if has_changed {
            return true;
        }
        let partition = &self.load.partitions[&from];
        let heaviest = partition.queues.first();
        let heaviest = heaviest.filter(|part| part.work >= HEAVY_SHARE * partition.work);
        let Some(record) = heaviest.and_then(|part| self.changeable(part.queue)) else {
            return false;
        };
        let mut spread = record.descriptor.spread.clone();
        let on_leader = spread
            .iter()
            .filter(|id| self.leader_of(**id) == partition.leader);
        let has_room = on_leader.count() < PARTITIONS_PER_NODE_MAX;
        let is_quieter = self.load.partitions[&to].work <= partition.work / 2.0;
        if !has_room || !is_quieter || !spread.contains(&from) || spread.contains(&to) {
            return false;
        }
        spread.push(to);
        self.change(record.descriptor.id, spread, ChangeKind::Widen)
    }

    fn widen_large_backlogs(&mut self) {
        let mut backlogs = BTreeMap::<QueueId, u64>::new();
        for part in self
            .load
            .partitions
            .values()
            .flat_map(|partition| &partition.queues)
        {
            *backlogs.entry(part.queue).or_default() += part.visible_messages;
        }
        for (queue, messages) in backlogs {
            let Some(record) = self.changeable(queue).filter(|_| messages > BACKLOG_WIDENS) else {
                continue;
            };
            let spread = &record.descriptor.spread;
            let is_large = messages > BACKLOG_WIDENS * spread.len() as u64;
            if !is_large || !(self.constraints.may_cause)(record.tenant) {
                continue;
            }
            let destinations = Destinations {
                candidates: &self.destinations(self.leader_of(spread[0])),
                quieter_work: f64::INFINITY,
            };
            if self.widen(queue, destinations) {
                self.relief.causes.insert(record.tenant);
            }
        }
    }

    /// Doubles a spread with the quietest leaders that it lacks.
    ///
    /// Each added partition replaces one whose leader has another partition of the queue, as after the cluster has changed
    /// its size.
    fn widen(&mut self, queue: QueueId, destinations: Destinations<'_>) -> bool {
        let Some(record) = self.changeable(queue) else {
            return false;
        };
        let current = &record.descriptor.spread;
        let added = self.added_partitions(record, destinations);
        let mut replaceable = match record.mobility() {
            Mobility::KeepsHome | Mobility::Free => added.len(),
            Mobility::Fixed | Mobility::OnlyWidens => 0,
        };
        let mut seen = BTreeSet::new();
        let mut spread = current.clone();
        spread.retain(|id| {
            let is_replaced = !seen.insert(self.leader_of(*id)) && replaceable > 0;
            replaceable -= usize::from(is_replaced);
            !is_replaced
        });
        spread.extend(added);
        self.change(queue, spread, ChangeKind::Widen)
    }

    /// Adds a change to the plan, and divides the queue's work evenly among its new partitions.
    fn change(&mut self, queue: QueueId, mut spread: Vec<PartitionId>, kind: ChangeKind) -> bool {
        let Some(record) = self.changeable(queue) else {
            return false;
        };
        spread.truncate(SPREAD_MAX as usize);
        if spread == record.descriptor.spread {
            return false;
        }
        let mut work = 0.0;
        for id in &record.descriptor.spread {
            let Some(partition) = self.load.partitions.get_mut(id) else {
                continue;
            };
            if let Some(part) = partition.queues.iter_mut().find(|part| part.queue == queue) {
                work += part.work;
                partition.work -= std::mem::take(&mut part.work);
            }
        }
        for id in &spread {
            if let Some(partition) = self.load.partitions.get_mut(id) {
                partition.work += work / spread.len() as f64;
            }
        }
        self.node_work = self.load.node_work();
        self.relief.changes.push(SpreadChange {
            queue,
            version: record.descriptor.version,
            spread,
            kind,
        });
        true
    }
}

/// Questions. A settled cluster has reported every partition, so indexing by partition cannot fail.
impl<'a> Draft<'a> {
    /// The sources, the one with the most work first.
    fn sources(&self) -> Vec<Source> {
        let mut sources = Vec::new();
        for &node in self.load.nodes.keys() {
            let is_short_of_cpu = self.load.cpu_pressure(node) >= 1.0;
            let overloads = |partition: &Partition| match is_short_of_cpu {
                true => partition.weight_on(node) > 0.0,
                false => partition.leader == node && partition.pressure() >= 1.0,
            };
            let partitions = self.load.partitions.iter();
            let partitions = partitions
                .filter(|(_, partition)| overloads(partition) && !partition.is_nearly_idle());
            let partitions: Vec<PartitionId> = partitions.map(|(id, _)| *id).collect();
            if !partitions.is_empty() {
                sources.push(Source { node, partitions });
            }
        }
        sources.sort_by(|one, other| {
            self.node_work[&other.node].total_cmp(&self.node_work[&one.node])
        });
        sources
    }

    /// The tenants with their work on a source, the heaviest first.
    fn tenants_by_work(&self, source: &Source) -> Vec<(TenantId, f64)> {
        let mut tenants = BTreeMap::<TenantId, f64>::new();
        for (queue, work) in self.load.queue_work_on(source.node) {
            if let Some(record) = self.state.queue(queue) {
                *tenants.entry(record.tenant).or_default() += work;
            }
        }
        let mut tenants = Vec::from_iter(tenants);
        tenants.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        tenants
    }

    /// The record of a queue that this plan may still change.
    fn changeable(&self, queue: QueueId) -> Option<&'a QueueRecord> {
        let changes = &self.relief.changes;
        if changes.len() == CHANGES_MAX || changes.iter().any(|change| change.queue == queue) {
            return None;
        }
        let record = self.state.queue(queue)?;
        let is_paid_for = self.only_owner.is_none_or(|owner| owner == record.tenant);
        let is_supported =
            !record.is_fifo() || self.state.formats().supports(Feature::FifoHandover);
        (is_paid_for && is_supported && record.mobility() != Mobility::Fixed).then_some(record)
    }

    /// The queues that have one of these partitions as their only one and may leave it, the heaviest first.
    fn movable_queues(&self, partitions: &[PartitionId]) -> Vec<(PartitionId, QueuePart)> {
        let mut movable = Vec::new();
        if !self.state.formats().supports(Feature::LoadPlacement) {
            return movable;
        }
        for id in partitions {
            let partition = &self.load.partitions[id];
            let may_move = |part: &&QueuePart| {
                part.work >= MOVED_SHARE_MIN * partition.work
                    && !(self.constraints.has_moved_lately)(part.queue)
                    && self.changeable(part.queue).is_some_and(|record| {
                        record.mobility() == Mobility::Free
                            && record.descriptor.spread == [*id]
                            && record.descriptor.draining.len() < DRAINING_MAX
                            // A queue would lose its counts with the partition, whereas a topic stays a guest there.
                            && (record.role().is_hidden() || !part.has_statistics)
                    })
            };
            let parts = partition.queues.iter().filter(may_move);
            movable.extend(parts.map(|part| (*id, *part)));
        }
        movable.sort_by(|(_, one), (_, other)| other.work.total_cmp(&one.work));
        movable
    }

    fn has_work_in(&self, queue: QueueId, partitions: &[PartitionId]) -> bool {
        let mut parts = partitions
            .iter()
            .flat_map(|id| &self.load.partitions[id].queues);
        parts.any(|part| part.queue == queue)
    }

    fn leader_of(&self, partition: PartitionId) -> u64 {
        self.load.partitions[&partition].leader
    }

    /// One partition of each other active node whose CPUs are not clearly busier, the quietest node first.
    ///
    /// A node's partition is the one with the most work that is not overloaded, so that commands share entries. Among nearly
    /// idle partitions, it is the one with the quietest followers.
    fn destinations(&self, source: u64) -> Vec<PartitionId> {
        let pressure_max = (self.load.cpu_pressure(source) / QUIETER).max(1.0);
        let takes_work = |node: u64| {
            let record = self.state.node(node);
            node != source
                && self.load.cpu_pressure(node) < pressure_max
                && record.is_some_and(|record| record.state == NodeState::Active)
        };
        let merit = |partition: &Partition| match partition.is_nearly_idle() {
            true => -partition
                .followers
                .iter()
                .map(|node| self.node_work[node])
                .sum::<f64>(),
            false => partition.work,
        };
        let mut by_leader = BTreeMap::<u64, (PartitionId, f64)>::new();
        for (id, partition) in &self.load.partitions {
            if takes_work(partition.leader) && partition.pressure() < 1.0 {
                let candidate = (*id, merit(partition));
                let best = by_leader.entry(partition.leader).or_insert(candidate);
                if candidate.1 > best.1 {
                    *best = candidate;
                }
            }
        }
        let mut leaders = Vec::from_iter(by_leader);
        leaders
            .sort_by(|(one, _), (other, _)| self.node_work[one].total_cmp(&self.node_work[other]));
        leaders.into_iter().map(|(_, (id, _))| id).collect()
    }

    /// The partitions that a queue gains when it widens. There are none unless a leader that it lacks is quieter.
    ///
    /// If few candidates would remain, it takes all of them, also those that are not quieter. It prefers the row with the
    /// most work. A whole row distributes its followers evenly, and a topic's copies stay on their node if its queues share it.
    fn added_partitions(
        &self,
        record: &QueueRecord,
        destinations: Destinations<'_>,
    ) -> Vec<PartitionId> {
        let current = &record.descriptor.spread;
        let leaders: BTreeSet<u64> = current.iter().map(|id| self.leader_of(*id)).collect();
        let mut added = destinations.candidates.to_vec();
        added.retain(|id| !leaders.contains(&self.leader_of(*id)));
        let quieter = added.partition_point(|id| {
            self.node_work[&self.leader_of(*id)] <= destinations.quieter_work
        });
        if quieter == 0 || added.len() > 2 * leaders.len() {
            added.truncate(quieter.min(leaders.len()));
        }
        let mut row = self.busiest_row();
        row.retain(|id| self.has_room_for(record.tenant, &self.load.partitions[id]));
        for id in &mut added {
            let leader = self.leader_of(*id);
            let in_row = row.iter().find(|other| self.leader_of(**other) == leader);
            *id = *in_row.unwrap_or(id);
        }
        added
    }

    fn busiest_row(&self) -> Vec<PartitionId> {
        let work = |row: &[PartitionId]| -> f64 {
            row.iter().map(|id| self.load.partitions[id].work).sum()
        };
        let rows = partition_rows(self.state).into_iter();
        rows.max_by(|one, other| work(one).total_cmp(&work(other)))
            .unwrap_or_default()
    }

    /// Whether a tenant's queue may widen to a partition.
    ///
    /// A leader that is short of CPU with less than one core gains nothing from a second partition. So its overloaded
    /// partition still has room, unless the queue's commands would delay those of another tenant there.
    fn has_room_for(&self, tenant: TenantId, partition: &Partition) -> bool {
        let leader = partition.leader;
        let lacks_only_cpu =
            self.load.cpu_pressure(leader) >= 1.0 && !self.load.uses_a_core(leader);
        let mut records = partition
            .queues
            .iter()
            .filter_map(|part| self.state.queue(part.queue));
        partition.pressure() < 1.0
            || (lacks_only_cpu && records.all(|record| record.tenant == tenant))
    }

    /// The partition with the least work among the others of the same leader.
    fn idlest_sibling(&self, of: PartitionId) -> Option<PartitionId> {
        let partitions = self.load.partitions.iter();
        let siblings = partitions
            .filter(|(id, partition)| **id != of && partition.leader == self.leader_of(of));
        let idlest = siblings.min_by(|(_, one), (_, other)| one.work.total_cmp(&other.work));
        idlest.map(|(id, _)| *id)
    }

    /// Whether moving this work relieves the source, goes to a quieter leader, and evens out the nodes.
    fn move_helps(&self, source: &Source, work: f64, from: PartitionId, to: PartitionId) -> bool {
        let from = &self.load.partitions[&from];
        let to = &self.load.partitions[&to];
        let after =
            |node: u64| self.node_work[&node] + work * (to.weight_on(node) - from.weight_on(node));
        let before = self.node_work[&source.node];
        let affected: BTreeSet<u64> = from
            .weights()
            .chain(to.weights())
            .map(|(node, _)| node)
            .collect();
        let squares_change: f64 = affected
            .into_iter()
            .map(|node| after(node).powi(2) - self.node_work[&node].powi(2))
            .sum();
        let is_quieter = if self.has_quieter_cpu(to.leader, source.node) {
            after(to.leader) <= QUIETER_AFTER_MOVE * before
        } else {
            self.led_work(to.leader) + work <= LED_WORK_AFTER_MOVE * self.led_work(source.node)
        };
        let evens_out = squares_change < -SQUARES_GAIN_MIN * work * before;
        after(source.node) < before && is_quieter && evens_out
    }

    fn has_quieter_cpu(&self, node: u64, source: u64) -> bool {
        self.load.cpu_pressure(node) <= QUIETER * self.load.cpu_pressure(source).max(1.0)
    }

    fn led_work(&self, node: u64) -> f64 {
        let partitions = self.load.partitions.values();
        let led = partitions.filter(|partition| partition.leader == node);
        led.map(|partition| partition.work).sum()
    }
}
