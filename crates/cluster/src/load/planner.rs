//! Decides when spreads change. It has no I/O, and gets the time from its caller.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hikyaku_metadata::{ClusterState, Feature, GroupKey};
use hikyaku_queue::{PartitionId, QueueId};
use tokio::time::Instant;

use super::budget::Budget;
use super::change::{ChangeKind, SpreadChange};
use super::cluster_load::ClusterLoad;
use super::narrowing::Narrowing;
use super::relief::{Constraints, Relief};

/// For so long after any change of placement, the reports still show the load before that change.
const SETTLE_TIME: Duration = Duration::from_secs(14);

/// A queue that has moved does not move again for so long.
const MOVE_COOLDOWN: Duration = Duration::from_mins(10);

/// The leader of each partition, and the version of its replicas.
type Layout = BTreeMap<PartitionId, (u64, u64)>;

/// What one metadata leader remembers between its plans.
pub struct Planner {
    layout: Layout,
    /// When the layout or a spread last changed.
    changed_at: Instant,
    nodes: BTreeSet<u64>,
    budget: Budget,
    moved_at: BTreeMap<QueueId, Instant>,
    narrowing: Narrowing,
}

impl Planner {
    /// The planner of a new metadata leader.
    pub fn new(now: Instant) -> Self {
        Self {
            layout: Layout::new(),
            changed_at: now,
            nodes: BTreeSet::new(),
            budget: Budget::default(),
            moved_at: BTreeMap::new(),
            narrowing: Narrowing::new(now),
        }
    }

    /// The changes that this load asks for. The caller makes them, and plans again every few seconds.
    pub fn plan(
        &mut self,
        state: &ClusterState,
        load: &ClusterLoad,
        now: Instant,
    ) -> Vec<SpreadChange> {
        self.narrowing.observe(load, now);
        self.moved_at.retain(|_, at| now < *at + MOVE_COOLDOWN);
        self.observe_nodes(state);
        if !self.is_settled(state, load, now) {
            return Vec::new();
        }
        let constraints = Constraints {
            may_cause: &|tenant| self.budget.allows(tenant, now),
            has_moved_lately: &|queue| self.moved_at.contains_key(&queue),
        };
        let relief = Relief::plan(state, load, constraints);
        for tenant in relief.causes {
            self.budget.charge(tenant, now);
        }
        let mut changes = relief.changes;
        if changes.is_empty() && state.formats().supports(Feature::LoadPlacement) {
            changes = self.narrowing.plan(state, now);
        }
        for change in &changes {
            self.narrowing.note(change, now);
            // A release shifts no load. A tenant can cause any number of them, so they must not delay other changes.
            if change.kind != ChangeKind::Release {
                self.changed_at = now;
            }
            if change.kind == ChangeKind::Move {
                self.moved_at.insert(change.queue, now);
            }
        }
        changes
    }

    /// After an operator has added or removed a node, the placement must follow, whatever tenants have caused before.
    fn observe_nodes(&mut self, state: &ClusterState) {
        let records = state
            .cluster()
            .into_iter()
            .flat_map(|cluster| &cluster.nodes);
        let records = records.filter(|record| record.storage && record.is_member());
        let nodes: BTreeSet<u64> = records.map(|record| record.node).collect();
        if nodes != self.nodes {
            self.nodes = nodes;
            self.budget = Budget::default();
            self.moved_at.clear();
        }
    }

    /// Whether the reports are complete, and describe the present placement.
    ///
    /// A failure, a restart or a replica move shifts load only for a while, so it must not change spreads.
    fn is_settled(&mut self, state: &ClusterState, load: &ClusterLoad, now: Instant) -> bool {
        let mut layout = Layout::new();
        let mut is_complete = true;
        for (group, replicas) in state.groups() {
            let GroupKey::Partition(id) = group else {
                continue;
            };
            let mut voters = replicas.voters();
            let has_reports = voters.all(|member| load.nodes.contains_key(&member.node));
            match load.partitions.get(id) {
                Some(partition) if has_reports && !replicas.is_moving() => {
                    layout.insert(*id, (partition.leader, replicas.version));
                }
                Some(_) | None => is_complete = false,
            }
        }
        if !is_complete || layout != self.layout {
            self.layout = layout;
            self.changed_at = now;
        }
        now >= self.changed_at + SETTLE_TIME
    }
}
