//! Which groups should be led by another node.

use super::draft::has_majority;
use super::observed::{Observed, PlacementLimits};
use super::step::Step;
use super::tally::{NO_GAIN, Scope, Tally};
use crate::record::node::NodeState;
use crate::record::replicas::{GroupKey, Replicas, Role};
use crate::state::ClusterState;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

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
    leads: Tally<'a>,
}

/// A possible transfer of a partition's leadership.
#[derive(Clone, Copy)]
struct Transfer {
    group: GroupKey,
    from: u64,
    to: u64,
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
        let mut leads = Tally::of_leaders(state);
        for (group, _, leader) in &led {
            leads.add(*group, *leader, 1);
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

    /// The partition whose transfer brings a leader into the leader zone, or else improves the balance most, and its
    /// next leader.
    fn unbalanced(&self) -> Option<(GroupKey, u64)> {
        if !self.is_settled() {
            return None;
        }
        let possible = self.possible();
        let best = self.enters_leader_zone(&possible);
        let best = best.or_else(|| self.within_a_row(&possible)).or_else(|| {
            let gain = |it: &Transfer| self.leads.gain(it.group, it.from, it.to);
            let better = possible.iter().copied().filter(|it| gain(it) > NO_GAIN);
            better.min_by_key(|it| (Reverse(gain(it)), it.group, it.to))
        });
        best.map(|it| (it.group, it.to))
    }

    /// The transfers that balancing may ask for.
    fn possible(&self) -> Vec<Transfer> {
        // The metadata keep their leader: a new one has to observe the nodes anew before it can replace
        // one that is lost. Nodes that disagree about the leader zone would also pass that leadership
        // back and forth.
        let settled = self
            .led
            .iter()
            .filter(|(group, replicas, _)| *group != GroupKey::Metadata && !replicas.is_moving());
        let transfers = settled.flat_map(|&(group, replicas, from)| {
            let nodes = self.successors(replicas, from, true);
            nodes.map(move |to| Transfer { group, from, to })
        });
        transfers
            .filter(|it| !self.seen.failed_to_lead.contains(&it.to))
            .filter(|transfer| {
                self.is_in_leader_zone(transfer.to) || !self.is_in_leader_zone(transfer.from)
            })
            .collect()
    }

    /// The transfer from another zone to the node of the leader zone that leads the fewest groups.
    fn enters_leader_zone(&self, possible: &[Transfer]) -> Option<Transfer> {
        let entering = possible.iter().copied().filter(|transfer| {
            self.is_in_leader_zone(transfer.to) && !self.is_in_leader_zone(transfer.from)
        });
        entering.min_by_key(|transfer| self.leads.load(transfer.group, transfer.to))
    }

    /// The first transfer of the shortest chain that improves the balance of a row. A row has so few
    /// partitions that an idle node often has no replica of those that the busiest one leads. Each
    /// transfer shortens the chain, so the next plans complete it.
    fn within_a_row(&self, possible: &[Transfer]) -> Option<Transfer> {
        let mut by_leader: BTreeMap<(Scope, u64), Vec<Transfer>> = BTreeMap::new();
        for transfer in possible {
            if let Some(row) = self.leads.row(transfer.group) {
                by_leader
                    .entry((row, transfer.from))
                    .or_default()
                    .push(*transfer);
            }
        }
        for transfers in by_leader.values_mut() {
            transfers.sort_by_key(|it| self.leads.load(it.group, it.to));
        }
        let chains = by_leader.iter().filter_map(|(&(row, start), firsts)| {
            let most = self.leads.count(row, start) - 2;
            let mut reached = BTreeSet::from([start]);
            // Breadth first: the length of a chain, its first transfer and the node at its end.
            let mut chains: VecDeque<_> = firsts.iter().map(|it| (1, *it, it.to)).collect();
            while most >= 0
                && let Some((length, first, end)) = chains.pop_front()
            {
                if self.leads.count(row, end) <= most {
                    return Some((length, first));
                }
                if reached.insert(end) {
                    let next = by_leader.get(&(row, end)).into_iter().flatten();
                    chains.extend(next.map(|it| (length + 1, first, it.to)));
                }
            }
            None
        });
        let shortest = chains.min_by_key(|(length, _)| *length);
        shortest.map(|(_, first)| first)
    }

    /// Whether no living node has joined or come back lately.
    fn is_settled(&self) -> bool {
        let mut reached = self.seen.reached_ms.iter();
        reached.all(|(node, ms)| {
            *ms >= self.limits.settle_ms || !self.seen.is_alive(*node, self.limits)
        })
    }

    /// The successor that leads the fewest groups, within the leader zone if possible.
    fn successor(
        &self,
        group: GroupKey,
        replicas: &Replicas,
        leader: u64,
        active: bool,
    ) -> Option<u64> {
        let nodes = self.successors(replicas, leader, active);
        nodes.min_by_key(|&node| {
            let is_outside = !self.is_in_leader_zone(node);
            (is_outside, self.leads.load(group, node), node)
        })
    }

    /// The nodes of the other voters that are alive. With `active` they must also be
    /// active and have disk space.
    fn successors(
        &self,
        replicas: &Replicas,
        leader: u64,
        active: bool,
    ) -> impl Iterator<Item = u64> {
        let voters = replicas.members.values().filter(move |member| {
            member.role == Role::Voter
                && member.node != leader
                && self.seen.is_alive(member.node, self.limits)
                && (!active || self.is_open(member.node))
        });
        voters.map(|member| member.node)
    }

    fn is_in_leader_zone(&self, node: u64) -> bool {
        let zone = self.limits.leader_zone.as_ref();
        zone.is_some_and(|zone| {
            self.state
                .node(node)
                .is_some_and(|record| record.zone == *zone)
        })
    }

    fn is_open(&self, node: u64) -> bool {
        self.is_active(node) && !self.seen.short_of_space.contains(&node)
    }

    fn is_active(&self, node: u64) -> bool {
        let record = self.state.node(node);
        record.is_some_and(|it| it.state == NodeState::Active)
    }
}
