//! Moves replicas when nodes join, leave or fail. Runs on the metadata leader.
//!
//! The planner in `hikyaku-metadata` decides what moves. Each move is in the replicated state before it
//! begins, and its steps are confirmed there, so that the next leader continues it. The voters of a group are
//! changed by the group's own leader, which is only asked to.
//!
//! The planner counts a node as alive for some seconds after it has died, and a move that needs a dead node waits for a minute.
//! So a move begins only if the nodes that it needs respond once more. Otherwise it is left to a later plan.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use hikyaku_metadata::{
    AbandonMove, Command, FormatLevel, GroupKey, Metadata, NodeState, Observed, PlacementLimits,
    ReplicaId, ReplicaPromoted, ReplicaRemoved, Replicas, SetNodeState, StartMove, Step, plan,
};
use hikyaku_proto::node as wire;
use hikyaku_raft::until_tick;
use tokio::time::Instant;

use crate::clock::millis;
use crate::controller::transfer_backoff::TransferBackoff;
use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::dissemination::Dissemination;
use crate::metadata::placement_changes::PlacementChange;
use crate::state_machines::group_number;

/// How often the placement is checked.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long a group's leader may take to change the voters before it is asked again. A replica that joins has
/// to catch up meanwhile.
const CHANGE_LIMIT: Duration = Duration::from_secs(20);

/// How long the transfer of a leadership may take.
const TRANSFER_LIMIT: Duration = Duration::from_secs(2);

/// How long a node may take to respond before a move. The requests that show whether a node is alive have the same limit.
const RESPONSE_LIMIT: Duration = Duration::from_secs(3);

/// Runs on every node with a replica of the metadata, and acts only on the leader.
#[derive(Clone)]
pub struct ReplicaBalancer {
    /// What is known of the cluster.
    pub view: Arc<ClusterView>,
    /// Tells when each node was heard last.
    pub dissemination: Arc<Dissemination>,
    /// How many replicas may move at once, and how soon.
    pub limits: PlacementLimits,
}

impl ReplicaBalancer {
    /// Runs until it is dropped.
    pub async fn run(self) {
        // The term in which this node leads, and since when.
        let mut leading: Option<(u64, Instant)> = None;
        // Each move runs by itself, so that one that waits delays no other.
        let mut moves_under_way = FuturesUnordered::new();
        let mut groups_under_way = BTreeSet::new();
        let mut transfers = TransferBackoff::default();
        loop {
            match self.view.control.leads() {
                Some((term, _)) => {
                    let since = match leading {
                        Some((known, since)) if known == term => since,
                        Some(_) | None => Instant::now(),
                    };
                    leading = Some((term, since));
                    self.plan(since, &mut transfers).await;
                    for (group, replicas) in self.moving() {
                        if groups_under_way.insert(group) {
                            moves_under_way.push(self.advance_move(group, replicas));
                        }
                    }
                }
                None => {
                    leading = None;
                    moves_under_way.clear();
                    groups_under_way.clear();
                }
            }
            let next = tokio::time::timeout(INTERVAL, moves_under_way.next()).await;
            if let Ok(Some(group)) = next {
                groups_under_way.remove(&group);
            } else if moves_under_way.is_empty() {
                tokio::time::sleep(until_tick(INTERVAL)).await;
            }
        }
    }

    async fn plan(&self, since: Instant, transfers: &mut TransferBackoff) {
        let planned = self.view.control.with_metadata(|metadata| {
            let mut seen = self.observed(metadata, since);
            transfers.observe(&seen.leaders);
            let nodes = seen.silent_ms.keys().copied();
            let conditions = &self.view.conditions;
            let mut stalled: BTreeSet<u64> = nodes
                .clone()
                .filter(|node| conditions.has_stalled_disk(*node))
                .collect();
            if conditions.is_raised(ConditionKind::DiskStalled) {
                stalled.insert(self.view.node);
            }
            let running = seen
                .silent_ms
                .values()
                .filter(|silent_ms| **silent_ms <= self.limits.alive_within_ms);
            transfers.observe_stalls(&stalled, running.count());
            seen.failed_to_lead = nodes.filter(|node| !transfers.allows(*node)).collect();
            let steps = plan(metadata, &seen, &self.limits).into_iter();
            Vec::from_iter(steps.map(|step| (step, self.needed_nodes(step, metadata, &seen))))
        });
        let checks = planned
            .into_iter()
            .flatten()
            .map(|(step, nodes)| async move { self.all_respond(nodes).await.then_some(step) });
        for step in join_all(checks).await.into_iter().flatten() {
            self.execute_step(step, transfers).await;
        }
    }

    /// The nodes that a planned move relies on: its target, and the nodes that count as alive and keep their replicas.
    fn needed_nodes(&self, step: Step, metadata: &Metadata, seen: &Observed) -> Vec<u64> {
        let Step::Move {
            group,
            add_on,
            remove,
            ..
        } = step
        else {
            return Vec::new();
        };
        metadata.groups()[&group]
            .members
            .iter()
            .filter(|(replica, _)| Some(**replica) != remove)
            .map(|(_, member)| member.node)
            .filter(|node| seen.is_alive(*node, &self.limits))
            .chain(add_on)
            .collect()
    }

    async fn all_respond(&self, nodes: Vec<u64>) -> bool {
        let queries = nodes.into_iter().map(|node| {
            let request = wire::WatchRequest::default();
            self.dissemination.query(node, request, RESPONSE_LIMIT)
        });
        join_all(queries).await.iter().all(Option::is_some)
    }

    /// The groups with a move under way.
    fn moving(&self) -> Vec<(GroupKey, Replicas)> {
        let moving = self.view.control.with_metadata(|metadata| {
            let groups = metadata.groups().iter();
            let moving = groups.filter(|(_, replicas)| replicas.is_moving());
            moving
                .map(|(group, replicas)| (*group, replicas.clone()))
                .collect()
        });
        moving.unwrap_or_default()
    }

    /// What this node has observed of the others since it leads.
    fn observed(&self, metadata: &Metadata, since: Instant) -> Observed {
        let nodes = metadata.cluster().map(|cluster| &cluster.nodes);
        let silent = |node: u64| {
            if node == self.view.node {
                return Some(0);
            }
            // An older node that joined just as the level rose counts as down: it must get no replicas.
            let supported = FormatLevel(self.dissemination.known_formats(node).unwrap_or(0));
            let is_usable = supported.max(FormatLevel::FIRST) >= metadata.formats();
            silence(
                self.dissemination.heard(node).filter(|_| is_usable),
                since,
                self.limits.alive_within_ms,
            )
        };
        let nodes = nodes.into_iter().flatten().filter(|record| record.storage);
        let silent = nodes.filter_map(|it| Some((it.node, silent(it.node)?)));
        let peers = &self.view.peers;
        let reached = peers.nodes().into_iter().filter_map(|node| {
            let at = peers.reached(node)?;
            Some((node, millis(at.elapsed())))
        });
        let lead = |(group, leader): (GroupKey, Option<u64>)| Some((group, leader?));
        let partitions = metadata.groups().keys().map(|group| {
            let node = match group {
                GroupKey::Metadata => self.view.control.route().leader().node,
                GroupKey::Partition(partition) => {
                    let route = self.view.router.route(*partition);
                    route.and_then(|route| route.leader().node)
                }
            };
            (*group, node)
        });
        let own = self
            .dissemination
            .space()
            .filter(|space| space.refuses_sends());
        let short_of_space = peers
            .short_of_space()
            .into_iter()
            .chain(own.map(|_| self.view.node));
        Observed {
            silent_ms: silent.collect(),
            reached_ms: reached.collect(),
            leaders: partitions.filter_map(lead).collect(),
            failed_to_lead: BTreeSet::new(),
            short_of_space: short_of_space.collect(),
        }
    }

    async fn execute_step(&self, step: Step, transfers: &mut TransferBackoff) {
        match step {
            Step::Move {
                group,
                version,
                add_on,
                remove,
            } => {
                let add =
                    add_on.map(|node| (ReplicaId(self.view.entropy.draw_nonzero_u64()), node));
                let add_on = add_on.map(|node| format!("{node:016x}"));
                tracing::info!(%group, add_on, ?remove, "moving a replica");
                let start = StartMove {
                    group,
                    version,
                    add,
                    remove,
                };
                self.view.placement_changes.count(PlacementChange::Replica);
                self.execute(Command::StartMove(start)).await;
            }
            Step::Abandon {
                group,
                version,
                reason,
            } => {
                tracing::warn!(%group, %reason, "abandoning a replica move");
                let abandon = AbandonMove { group, version };
                self.execute(Command::AbandonMove(abandon)).await;
            }
            Step::TransferLeader { group, to_node } => {
                if self.transfer(group, to_node).await {
                    self.view.placement_changes.count(PlacementChange::Leader);
                    transfers.started(group, to_node);
                }
            }
            Step::CompleteDecommission { node } => {
                tracing::info!(node = format_args!("{node:016x}"), "decommissioned a node");
                let state = NodeState::Decommissioned;
                let set = SetNodeState { node, state };
                self.execute(Command::SetNodeState(set)).await;
            }
        }
    }

    /// Takes the next step of a group's move, or pauses when that is not possible now.
    ///
    /// A replica is only removed once the group itself has decided to go on without it. A group whose voters are mostly
    /// damaged decides nothing any more, so it keeps them all: they may still be recovered by hand.
    async fn advance_move(&self, group: GroupKey, replicas: Replicas) -> GroupKey {
        let version = replicas.version;
        let joining = replicas.joining();
        let set = self.set_voters(group, replicas.next_voters()).await;
        let leaving = replicas.leaving().or(replicas.abandoned());
        let gone = leaving.or(replicas.damaged());
        match (set, joining, gone) {
            (true, Some((replica, _)), _) => {
                let promoted = ReplicaPromoted {
                    group,
                    replica,
                    version,
                };
                self.execute(Command::ReplicaPromoted(promoted)).await;
            }
            (true, None, Some((replica, _))) => {
                let removed = ReplicaRemoved {
                    group,
                    replica,
                    version,
                };
                self.execute(Command::ReplicaRemoved(removed)).await;
            }
            (false, _, _) | (true, None, None) => tokio::time::sleep(INTERVAL).await,
        }
        group
    }

    /// Gives a group these voters. `false` when that is not possible now.
    async fn set_voters(&self, group: GroupKey, voters: BTreeMap<u64, u64>) -> bool {
        let number = group_number(group);
        let Some(leader) = self.view.leader_of(number) else {
            return false;
        };
        let reason = if leader == self.view.node {
            let set = self.view.set_voters_here(number, voters, CHANGE_LIMIT);
            set.await.err()
        } else {
            let voters = voters.into_iter();
            let request = wire::SetVotersRequest {
                group: number,
                voters: voters
                    .map(|(replica, node)| wire::Placed { replica, node })
                    .collect(),
                budget_ms: millis(CHANGE_LIMIT),
            };
            let limit = CHANGE_LIMIT + TRANSFER_LIMIT;
            match self.view.peers.set_voters(leader, request, limit).await {
                Ok(answer) => (!answer.done).then_some(answer.reason),
                Err(error) => Some(error.to_string()),
            }
        };
        if let Some(reason) = &reason {
            tracing::info!(%group, reason, "voter change is not complete yet");
        }
        reason.is_none()
    }

    /// Returns whether the leader began the transfer.
    async fn transfer(&self, group: GroupKey, node: u64) -> bool {
        let number = group_number(group);
        let asked = match self.view.leader_of(number) {
            Some(leader) if leader == self.view.node => self.view.transfer_here(number, node).await,
            Some(leader) => {
                let request = wire::TransferLeaderRequest {
                    group: number,
                    node,
                };
                let peers = &self.view.peers;
                let answer = peers.transfer_leader(leader, request, TRANSFER_LIMIT).await;
                answer.is_ok_and(|answer| answer.asked)
            }
            None => false,
        };
        let node = format_args!("{node:016x}");
        tracing::debug!(%group, node, asked, "requested a leadership transfer");
        asked
    }

    async fn execute(&self, command: Command) {
        match self.view.control.execute(command).await {
            Err(_) => tracing::debug!("a replica move step was not confirmed"),
            Ok(reply) => tracing::debug!(?reply, "completed a replica move step"),
        }
    }
}

/// How long a node has been silent, in ms. `heard` is its last answer, and `since` the time from which this
/// node leads. `None` when it has not led long enough to tell: the leader alone asks all nodes, and a node
/// that was not asked counts neither as dead nor as alive.
fn silence(heard: Option<Instant>, since: Instant, alive_within_ms: u64) -> Option<u64> {
    let silent = heard.map(|at| millis(at.elapsed()));
    if silent.is_some_and(|ms| ms <= alive_within_ms) {
        return silent;
    }
    let asked = heard.map_or(since, |at| at.max(since));
    let ms = millis(asked.elapsed());
    (ms > alive_within_ms).then_some(ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALIVE_WITHIN_MS: u64 = 10_000;

    /// The silence of a node that answered last so many seconds ago, when this node has led for so many
    /// seconds.
    fn silent(heard: Option<u64>, led: u64) -> Option<u64> {
        let now = Instant::now();
        let ago = |seconds| now - Duration::from_secs(seconds);
        silence(heard.map(ago), ago(led), ALIVE_WITHIN_MS)
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn who_was_not_heard_yet_is_neither_alive_nor_dead() {
        tokio::time::advance(Duration::from_secs(1_000)).await;
        assert_eq!(silent(None, 0), None);
        assert_eq!(silent(None, 10), None);
        assert_eq!(silent(None, 11), Some(11_000));
    }

    #[tokio::test(crate = "seeded", start_paused = true)]
    async fn silence_counts_from_the_answer_or_the_leadership() {
        tokio::time::advance(Duration::from_secs(1_000)).await;
        assert_eq!(silent(Some(3), 500), Some(3_000));
        assert_eq!(silent(Some(3), 1), Some(3_000));
        assert_eq!(silent(Some(70), 500), Some(70_000));
        assert_eq!(silent(Some(70), 20), Some(20_000));
        assert_eq!(silent(Some(70), 5), None);
    }
}
