//! Counts the replicas or the leaders on each node, in nested sets of groups.

use crate::placement::rows::Rows;
use crate::record::replicas::GroupKey;
use crate::state::ClusterState;
use std::collections::BTreeMap;

/// A set of groups that is balanced by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    /// The partitions of one row that hold queues.
    Row(u32),
    /// The partitions that hold queues.
    InUse,
    /// All groups.
    All,
}

/// How much a move improves the balance of a row, of the partitions in use, and of all groups. It compares in this
/// order, and a move is worth making if its gain exceeds [`NO_GAIN`].
pub(super) type Gain = [i64; 3];

pub(super) const NO_GAIN: Gain = [0; 3];

pub(super) struct Tally<'a> {
    state: &'a ClusterState,
    rows: Option<Rows<'a>>,
    by_row: bool,
    counts: BTreeMap<(Scope, u64), i64>,
}

impl<'a> Tally<'a> {
    pub(super) fn of_leaders(state: &'a ClusterState) -> Self {
        Self {
            state,
            rows: Rows::of(state),
            by_row: true,
            counts: BTreeMap::new(),
        }
    }

    /// Ignores rows: they change with the number of nodes, and moving a replica copies its data.
    pub(super) fn of_replicas(state: &'a ClusterState) -> Self {
        Self {
            by_row: false,
            ..Self::of_leaders(state)
        }
    }

    /// The sets that a group belongs to, in the order of a [`Gain`].
    fn scopes(&self, group: GroupKey) -> [Option<Scope>; 3] {
        let row = match (group, self.rows) {
            (GroupKey::Partition(it), Some(rows)) if self.state.queues_on(it) > 0 => {
                Some(Scope::Row(rows.row(it)))
            }
            _ => None,
        };
        let in_use = row.map(|_| Scope::InUse);
        [row.filter(|_| self.by_row), in_use, Some(Scope::All)]
    }

    /// The row in which a group is balanced, if any.
    pub(super) fn row(&self, group: GroupKey) -> Option<Scope> {
        self.scopes(group)[0]
    }

    pub(super) fn add(&mut self, group: GroupKey, node: u64, amount: i64) {
        for scope in self.scopes(group).into_iter().flatten() {
            *self.counts.entry((scope, node)).or_default() += amount;
        }
    }

    pub(super) fn count(&self, scope: Scope, node: u64) -> i64 {
        self.counts.get(&(scope, node)).copied().unwrap_or(0)
    }

    /// What a node has in each set that the group belongs to. The node with the lowest load suits the group best.
    pub(super) fn load(&self, group: GroupKey, node: u64) -> [i64; 3] {
        let count = |scope: Option<Scope>| scope.map_or(0, |it| self.count(it, node));
        self.scopes(group).map(count)
    }

    /// The gain of moving a group between two nodes: for each set, half of what the sum of the squared counts falls by.
    pub(super) fn gain(&self, group: GroupKey, from: u64, to: u64) -> Gain {
        let gain = |scope| self.count(scope, from) - self.count(scope, to) - 1;
        self.scopes(group).map(|scope| scope.map_or(0, gain))
    }
}
