//! A plan while it is made: the cluster as it will be after all moves that are planned or under way.

use super::observed::{Observed, PlacementLimits};
use super::step::{AbandonReason, Step};
use super::tally::{NO_GAIN, Scope, Tally};
use crate::record::cluster::ClusterRecord;
use crate::record::node::NodeRecord;
use crate::record::replicas::{GroupKey, Member, ReplicaId, Replicas, Role};
use crate::state::ClusterState;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Draft<'a> {
    cluster: &'a ClusterRecord,
    groups: &'a BTreeMap<GroupKey, Replicas>,
    seen: &'a Observed,
    limits: &'a PlacementLimits,
    nodes: BTreeMap<u64, &'a NodeRecord>,
    /// Groups that may move.
    free: BTreeSet<GroupKey>,
    /// Replicas per node.
    load: Tally<'a>,
    /// Moves in which a node gains a replica, or loses one while it is alive.
    busy: BTreeMap<u64, usize>,
    /// Moves that may still be planned.
    moves_left: usize,
    pub(crate) steps: Vec<Step>,
}

/// Nodes that may fail together: a named zone, or a single node whose zone is unknown.
type Zone<'a> = (&'a str, Option<u64>);

impl<'a> Draft<'a> {
    pub(crate) fn new(
        state: &'a ClusterState,
        cluster: &'a ClusterRecord,
        seen: &'a Observed,
        limits: &'a PlacementLimits,
    ) -> Self {
        let groups = state.groups();
        let mut draft = Self {
            cluster,
            groups,
            seen,
            limits,
            nodes: cluster.nodes.iter().map(|it| (it.node, it)).collect(),
            free: BTreeSet::new(),
            load: Tally::of_replicas(state),
            busy: BTreeMap::new(),
            moves_left: limits.moves,
            steps: Vec::new(),
        };
        for (group, replicas) in groups {
            draft.take_in(*group, replicas);
        }
        draft
    }

    fn take_in(&mut self, group: GroupKey, replicas: &Replicas) {
        let staying = replicas
            .members
            .values()
            .filter(|it| it.role != Role::Leaving);
        for member in staying {
            self.load.add(group, member.node, 1);
        }
        // A move that waits for a majority does not count towards any limit.
        if !has_majority(replicas, self.seen, self.limits) {
            return;
        }
        if !replicas.is_moving() {
            self.free.insert(group);
            return;
        }
        self.moves_left = self.moves_left.saturating_sub(1);
        let members = replicas.members.values();
        for member in members.filter(|it| it.role != Role::Voter) {
            self.occupy(member.node);
        }
    }

    pub(crate) fn plans_moves(&self) -> bool {
        let mut steps = self.steps.iter();
        steps.any(|step| matches!(step, Step::Move { .. }))
    }

    /// Abandons moves whose joining replica is on a node that failed or is to lose its replicas, and
    /// moves whose leaving replica is needed for a majority again.
    pub(crate) fn abandon(&mut self) {
        for (group, replicas) in self.groups {
            let reason = match (replicas.joining(), replicas.leaving()) {
                (Some((_, member)), _) if self.is_given_up(member.node) => {
                    Some(AbandonReason::TargetLost)
                }
                (Some((_, member)), _) => {
                    let is_leaving = !self.nodes[&member.node].keeps_replicas();
                    is_leaving.then_some(AbandonReason::TargetLeaving)
                }
                (None, Some((_, member))) => {
                    let others = replicas.voters().filter(|it| it.node != member.node);
                    let (with_move_abandoned, rest): (Vec<&Member>, Vec<&Member>) = others
                        .partition(|it| it.role == Role::Damaged || self.is_given_up(it.node));
                    (with_move_abandoned.len() >= rest.len()).then_some(AbandonReason::VoterNeeded)
                }
                (None, None) => None,
            };
            // The last intact replica stays without a majority too, because the group then shrinks to that replica.
            let would_leave_no_voter = replicas.next_voters().is_empty();
            if let Some(reason) = reason
                && (would_leave_no_voter || has_majority(replicas, self.seen, self.limits))
            {
                let (group, version) = (*group, replicas.version);
                self.steps.push(Step::Abandon {
                    group,
                    version,
                    reason,
                });
            }
        }
    }

    pub(crate) fn drain(&mut self) {
        let cluster = self.cluster;
        for record in cluster.nodes.iter().filter(|it| !it.keeps_replicas()) {
            if self.load.count(Scope::All, record.node) > 0 {
                self.replace_all(record.node);
            }
        }
    }

    pub(crate) fn replace_dead(&mut self) {
        let silent = self.seen.silent_ms.iter();
        let patience_ms =
            |node: u64| match self.seen.lost_its_volume(self.cluster, node, self.limits) {
                true => self.limits.abandon_after_ms,
                false => self.limits.replace_after_ms,
            };
        let dead = silent.filter(|(node, silent)| **silent >= patience_ms(**node));
        let mut dead: Vec<(Reverse<u64>, u64)> = dead
            .map(|(node, silent)| (Reverse(*silent), *node))
            .collect();
        dead.sort_unstable();
        for (_, node) in dead {
            let planned = self.steps.len();
            self.replace_all(node);
            let mut moving = self.groups.values().filter(|it| {
                let leaving = it.leaving().map(|(_, member)| member.node);
                leaving == Some(node) && has_majority(it, self.seen, self.limits)
            });
            if self.steps.len() > planned || moving.next().is_some() {
                return;
            }
        }
    }

    fn replace_all(&mut self, node: u64) {
        for group in self.free_groups() {
            if let Some((replica, _)) = self.groups[&group].on(node)
                && self.may_lose(node)
            {
                self.replace(group, replica, node);
            }
        }
    }

    fn replace(&mut self, group: GroupKey, replica: ReplicaId, node: u64) {
        let replicas = &self.groups[&group];
        if replicas.members.len() > self.wished() {
            if self.survives_without(replicas, node) {
                self.plan_move(group, None, Some((replica, node)));
            }
        } else if let Some((_, target)) = self.target(group, Some(node)) {
            // Otherwise a group of two would lose its quorum permanently with the new replica's disk.
            let is_needed = replicas.members.len() < self.wished() && self.is_alive(node);
            self.plan_move(group, Some(target), (!is_needed).then_some((replica, node)));
        }
    }

    pub(crate) fn add_missing(&mut self) {
        let mut groups = self.free_groups();
        groups.retain(|group| self.groups[group].members.len() < self.wished());
        groups.sort_by_key(|group| self.groups[group].members.len());
        for group in groups {
            if let Some((_, target)) = self.target(group, None) {
                self.plan_move(group, Some(target), None);
            }
        }
    }

    pub(crate) fn remove_surplus(&mut self) {
        for group in self.free_groups() {
            let replicas = &self.groups[&group];
            if replicas.members.len() <= self.wished() {
                continue;
            }
            let leader = self.seen.leaders.get(&group);
            // Silent replicas go first, so that the others are still a majority.
            let worst = replicas.members.iter().min_by_key(|(_, member)| {
                let node = member.node;
                (
                    self.is_alive(node),
                    Reverse(self.in_zone_of(replicas, node, None)),
                    Reverse(self.load.load(group, node)),
                    leader == Some(&node),
                    node,
                )
            });
            if let Some((replica, member)) = worst
                && self.may_lose(member.node)
            {
                self.plan_move(group, None, Some((*replica, member.node)));
            }
        }
    }

    pub(crate) fn spread_over_zones(&mut self) {
        for group in self.free_groups() {
            let replicas = &self.groups[&group];
            if !self.is_whole(replicas) {
                continue;
            }
            let members = replicas.members.iter();
            let crowded = members
                .filter(|(_, it)| self.is_open(it.node))
                .max_by_key(|(_, it)| {
                    let in_zone = self.in_zone_of(replicas, it.node, None);
                    (in_zone, self.load.load(group, it.node), Reverse(it.node))
                });
            let Some((replica, member)) = crowded else {
                continue;
            };
            let in_zone = self.in_zone_of(replicas, member.node, None);
            if let Some((fewest, target)) = self.target(group, Some(member.node))
                && fewest + 2 <= in_zone
            {
                self.plan_move(group, Some(target), Some((*replica, member.node)));
            }
        }
    }

    pub(crate) fn balance(&mut self) {
        while self.moves_left > 0 {
            let heaviest = self.heaviest(Scope::InUse);
            let Some((group, from, to)) = heaviest.or_else(|| self.heaviest(Scope::All)) else {
                return;
            };
            let (replica, _) = self.groups[&group]
                .on(from)
                .expect("it is moved from there");
            self.plan_move(group, Some(to), Some((replica, from)));
        }
    }

    /// Moves a group from a node that is full within `scope` to an emptier one, trying the fullest and
    /// the emptiest first.
    fn heaviest(&self, scope: Scope) -> Option<(GroupKey, u64, u64)> {
        let with_load = |node: &u64| (self.load.count(scope, *node), *node);
        let givers = self.nodes.keys().filter(|node| self.is_open(**node));
        let mut givers: Vec<(i64, u64)> = givers.map(with_load).collect();
        givers.sort_unstable_by_key(|(load, node)| (Reverse(*load), *node));
        let takers = self.nodes.keys();
        let takers = takers.filter(|node| self.is_open(**node) && self.has_space(**node));
        let mut takers: Vec<(i64, u64)> = takers.map(with_load).collect();
        takers.sort_unstable();
        for (from_load, from) in givers {
            let emptier = takers.iter().take_while(|(load, _)| load + 2 <= from_load);
            for (_, to) in emptier {
                if let Some(group) = self.movable(from, *to) {
                    return Some((group, from, *to));
                }
            }
        }
        None
    }

    /// The partition whose move between the nodes improves the balance most, preferably one that the
    /// first node does not lead.
    fn movable(&self, from: u64, to: u64) -> Option<GroupKey> {
        let groups = self.free.iter().filter(|group| {
            let replicas = &self.groups[group];
            **group != GroupKey::Metadata
                && replicas.on(from).is_some()
                && replicas.on(to).is_none()
                && self.load.gain(**group, from, to) > NO_GAIN
                && self.is_whole(replicas)
                && self.in_zone_of(replicas, to, Some(from)) < self.in_zone_of(replicas, from, None)
        });
        let led = |group: &&GroupKey| self.seen.leaders.get(group) == Some(&from);
        let gain = |group: &&GroupKey| Reverse(self.load.gain(**group, from, to));
        groups
            .min_by_key(|group| (gain(group), led(group), **group))
            .copied()
    }

    fn plan_move(
        &mut self,
        group: GroupKey,
        add_on: Option<u64>,
        remove: Option<(ReplicaId, u64)>,
    ) {
        if self.moves_left == 0 {
            return;
        }
        self.moves_left -= 1;
        self.free.remove(&group);
        if let Some(node) = add_on {
            self.load.add(group, node, 1);
            self.occupy(node);
        }
        if let Some((_, node)) = remove {
            self.load.add(group, node, -1);
            self.occupy(node);
        }
        self.steps.push(Step::Move {
            group,
            version: self.groups[&group].version,
            add_on,
            remove: remove.map(|(replica, _)| replica),
        });
    }

    fn occupy(&mut self, node: u64) {
        *self.busy.entry(node).or_default() += 1;
    }
}

/// Questions.
impl<'a> Draft<'a> {
    fn wished(&self) -> usize {
        self.cluster.replication.into()
    }

    fn free_groups(&self) -> Vec<GroupKey> {
        self.free.iter().copied().collect()
    }

    fn is_alive(&self, node: u64) -> bool {
        self.seen.is_alive(node, self.limits)
    }

    fn is_given_up(&self, node: u64) -> bool {
        self.seen.is_silent_for(node, self.limits.abandon_after_ms)
    }

    fn is_idle(&self, node: u64) -> bool {
        let busy = self.busy.get(&node).copied().unwrap_or(0);
        busy < self.limits.moves_per_node
    }

    /// Whether the node may lose another replica now; for a silent node this is no work.
    fn may_lose(&self, node: u64) -> bool {
        !self.is_alive(node) || self.is_idle(node)
    }

    /// Whether the node may gain a replica, or lose one only for balance.
    fn is_open(&self, node: u64) -> bool {
        self.nodes[&node].takes_replicas() && self.is_alive(node) && self.is_idle(node)
    }

    fn has_space(&self, node: u64) -> bool {
        !self.seen.short_of_space.contains(&node)
    }

    fn zone(&self, node: u64) -> Zone<'a> {
        match &*self.nodes[&node].zone {
            "" => ("", Some(node)),
            zone => (zone, None),
        }
    }

    /// How many replicas of the group are in the zone of `node`, without the one on `without`.
    fn in_zone_of(&self, replicas: &Replicas, node: u64, without: Option<u64>) -> usize {
        let zone = self.zone(node);
        let members = replicas.members.values();
        let others = members.filter(|it| Some(it.node) != without);
        others.filter(|it| self.zone(it.node) == zone).count()
    }

    /// The best node for a replica of the group that replaces the one on `without`, and how many
    /// others are in its zone. A busy node is skipped, but no node in a worse zone is taken instead.
    fn target(&self, group: GroupKey, without: Option<u64>) -> Option<(usize, u64)> {
        let replicas = &self.groups[&group];
        let nodes = self.nodes.values().filter(|record| {
            let node = record.node;
            record.takes_replicas()
                && self.is_alive(node)
                && self.has_space(node)
                && replicas.on(node).is_none()
        });
        let candidates: Vec<(usize, u64)> = nodes
            .map(|record| (self.in_zone_of(replicas, record.node, without), record.node))
            .collect();
        let fewest = candidates.iter().map(|(in_zone, _)| *in_zone).min()?;
        if self.waits_for_a_better_zone(replicas, fewest, without) {
            return None;
        }
        let best = candidates
            .into_iter()
            .filter(|(in_zone, node)| *in_zone == fewest && self.is_idle(*node));
        best.min_by_key(|(_, node)| (self.load.load(group, *node), *node))
    }

    /// Whether a new replica would give a quorum to a zone with `in_zone` other replicas, although a
    /// silent node of a better zone may come back. The replica replaces the one on `without`.
    fn waits_for_a_better_zone(
        &self,
        replicas: &Replicas,
        in_zone: usize,
        without: Option<u64>,
    ) -> bool {
        let is_ordered = without.is_some_and(|node| !self.nodes[&node].keeps_replicas());
        let size = replicas.members.len();
        let next_size = size + usize::from(without.is_none());
        let had_quorum = in_zone * 2 > size;
        let gets_quorum = (in_zone + 1) * 2 > next_size;
        if is_ordered || had_quorum || !gets_quorum {
            return false;
        }
        self.nodes.values().any(|record| {
            let node = record.node;
            let is_free = record.takes_replicas() && replicas.on(node).is_none();
            (is_free || Some(node) == without)
                && !self.is_alive(node)
                && !self.seen.lost_its_volume(self.cluster, node, self.limits)
                && self.in_zone_of(replicas, node, without) < in_zone
        })
    }

    /// Whether every voter is alive. One whose address a new node has taken may be lost, however recently it was heard.
    fn is_whole(&self, replicas: &Replicas) -> bool {
        let mut members = replicas.members.values();
        members.all(|it| {
            self.is_alive(it.node) && !self.seen.has_successor(self.cluster, it.node, self.limits)
        })
    }

    fn survives_without(&self, replicas: &Replicas, node: u64) -> bool {
        let others = replicas.voters().filter(|it| it.node != node);
        is_majority(others, self.seen, self.limits)
    }
}

/// Whether most voters are alive.
pub(crate) fn has_majority(replicas: &Replicas, seen: &Observed, limits: &PlacementLimits) -> bool {
    is_majority(replicas.voters(), seen, limits)
}

fn is_majority<'a>(
    voters: impl Iterator<Item = &'a Member>,
    seen: &Observed,
    limits: &PlacementLimits,
) -> bool {
    let (mut alive, mut all) = (0, 0);
    for voter in voters {
        all += 1;
        let votes = voter.role != Role::Damaged;
        alive += usize::from(votes && seen.is_alive(voter.node, limits));
    }
    alive * 2 > all
}
