//! Which groups should be led by another node.

use super::draft::has_majority;
use super::observed::{Observed, PlacementLimits};
use super::step::Step;
use crate::record::node::NodeState;
use crate::record::replicas::{GroupKey, Replicas, Role};
use crate::state::ClusterState;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The most urgent transfer of leadership. Groups that a step in `planned` moves are left out: the
/// new leader could be the replica that leaves.
pub(crate) fn transfer(
    state: &ClusterState,
    seen: &Observed,
    limits: &PlacementLimits,
    planned: &[Step],
) -> Option<Step> {
    let mut view = View::new(state, seen, limits);
    let moves = |step: &Step, group| matches!(step, Step::Move { group: it, .. } if *it == group);
    view.led
        .retain(|(group, ..)| !planned.iter().any(|step| moves(step, *group)));
    let (group, to_node) = view.banished().or_else(|| view.unbalanced())?;
    Some(Step::TransferLeader { group, to_node })
}

struct View<'a> {
    state: &'a ClusterState,
    seen: &'a Observed,
    limits: &'a PlacementLimits,
    /// Groups whose leaders are alive, with their replicas and leaders.
    led: Vec<(GroupKey, &'a Replicas, u64)>,
    /// How many groups each node leads.
    leads: BTreeMap<u64, usize>,
}

impl<'a> View<'a> {
    fn new(state: &'a ClusterState, seen: &'a Observed, limits: &'a PlacementLimits) -> Self {
        let groups = state.groups().iter();
        let led = groups.filter_map(|(group, replicas)| {
            let leader = *seen.leaders.get(group)?;
            let leads = replicas.on(leader).is_some()
                && seen.is_alive(leader, limits)
                && has_majority(replicas, seen, limits);
            leads.then_some((*group, replicas, leader))
        });
        let led: Vec<_> = led.collect();
        let mut leads = BTreeMap::new();
        for (_, _, leader) in &led {
            *leads.entry(*leader).or_default() += 1;
        }
        Self {
            state,
            seen,
            limits,
            led,
            leads,
        }
    }

    /// A group that its node must not lead any longer, and its next leader.
    fn banished(&self) -> Option<(GroupKey, u64)> {
        self.led.iter().find_map(|(group, replicas, leader)| {
            let leaves = replicas.joining().is_none()
                && replicas.leaving().is_some_and(|(_, it)| it.node == *leader);
            let successor = if leaves {
                let active = self.successor(*group, replicas, *leader, true);
                active.or_else(|| self.successor(*group, replicas, *leader, false))
            } else if self.is_active(*leader) {
                None
            } else {
                self.successor(*group, replicas, *leader, true)
            };
            successor.map(|node| (*group, node))
        })
    }

    /// A partition whose leader's node leads at least two groups more than another voter's node, and
    /// that node.
    fn unbalanced(&self) -> Option<(GroupKey, u64)> {
        if !self.is_settled() {
            return None;
        }
        // The metadata keep their leader: a new one has to observe the nodes anew before it can replace
        // one that is lost.
        let settled = self
            .led
            .iter()
            .filter(|(group, replicas, _)| *group != GroupKey::Metadata && !replicas.is_moving());
        let better = settled.filter_map(|(group, replicas, leader)| {
            let to = self.successor(*group, replicas, *leader, true)?;
            let gain = self.leads(*leader).checked_sub(self.leads(to))?;
            (gain >= 2 && !self.seen.failed_to_lead.contains(&to)).then_some((
                Reverse(gain),
                *group,
                to,
            ))
        });
        better.min().map(|(_, group, to)| (group, to))
    }

    /// Whether no living node has joined or come back lately.
    fn is_settled(&self) -> bool {
        let mut reached = self.seen.reached_ms.iter();
        reached.all(|(node, ms)| {
            *ms >= self.limits.settle_ms || !self.seen.is_alive(*node, self.limits)
        })
    }

    /// The other voter whose node leads the fewest groups, if it is alive and caught up. With
    /// `active` its node must also be active and have disk space.
    fn successor(
        &self,
        group: GroupKey,
        replicas: &Replicas,
        leader: u64,
        active: bool,
    ) -> Option<u64> {
        let caught_up = self.seen.caught_up.get(&group);
        let voters = replicas.members.values().filter(|member| {
            member.role == Role::Voter
                && member.node != leader
                && self.seen.is_alive(member.node, self.limits)
                && (!active || self.is_open(member.node))
                && caught_up.is_none_or(|nodes| nodes.contains(&member.node))
        });
        let nodes = voters.map(|member| member.node);
        nodes.min_by_key(|node| (self.leads(*node), *node))
    }

    fn is_open(&self, node: u64) -> bool {
        self.is_active(node) && !self.seen.short_of_space.contains(&node)
    }

    fn leads(&self, node: u64) -> usize {
        self.leads.get(&node).copied().unwrap_or(0)
    }

    fn is_active(&self, node: u64) -> bool {
        let record = self.state.node(node);
        record.is_some_and(|it| it.state == NodeState::Active)
    }
}
