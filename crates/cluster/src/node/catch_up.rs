//! Keeps a starting node unready until the cluster has regained the fault tolerance that the node's absence cost.
//!
//! Orchestrators stop the next node as soon as this one is ready. The check ends once it has passed for every group, so
//! a later failure of a peer never makes a node unready. Nothing inside the cluster waits for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_metadata::{ClusterRecord, GroupKey, ReplicaId, Replicas, Role};
use hikyaku_proto::node as wire;
use hikyaku_raft::RaftNode;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::metadata::catalogue_check::TRUSTED_FOR;
use crate::metadata::dissemination::Dissemination;
use crate::state_machines::group_number;

/// The pause between checks grows from the first to the second: most starts are quick, but a rebuild can take hours.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How long a leader may take to report its progress.
const RESPONSE_LIMIT: Duration = Duration::from_secs(3);

/// A replica has caught up when it trails its leader by at most this time. Under load it is never level.
const LAG_MAX: Duration = Duration::from_secs(5);

/// How long a leaderless group keeps the node unready; longer than an election. After that the node serves the other
/// groups, and checks this one when it has a leader again.
const ELECTION_LIMIT: Duration = Duration::from_secs(10);

/// The reason until the node has found itself in a current catalogue.
pub const JOINING: &str = "joining the cluster";

/// Why a group keeps this node unready, most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Wait {
    Diverged,
    /// The group still counts on this earlier node at the same address.
    Replacing(u64),
    Rebuilding,
    Behind,
}

/// The progress of one start.
#[derive(Clone)]
pub struct CatchUp {
    dissemination: Arc<Dissemination>,
    raft: Arc<RaftNode>,
    /// Whether the volume was empty, stale or corrupted.
    lost_replicas: bool,
    caught_up: BTreeSet<(GroupKey, ReplicaId)>,
    /// The leader's applied index that each replica has to reach, and when it was read.
    targets: BTreeMap<GroupKey, (u64, Instant)>,
    leaderless_since: BTreeMap<GroupKey, Instant>,
}

impl CatchUp {
    /// Must be called before replicas are opened.
    pub fn new(dissemination: Arc<Dissemination>, raft: Arc<RaftNode>) -> Self {
        Self {
            lost_replicas: raft.replicas().is_empty() || raft.lost_its_records(),
            dissemination,
            raft,
            caught_up: BTreeSet::new(),
            targets: BTreeMap::new(),
            leaderless_since: BTreeMap::new(),
        }
    }

    /// Publishes why the node is not ready, until it has caught up.
    pub async fn run(mut self, reason: watch::Sender<Option<String>>) {
        let view = Arc::clone(&self.dissemination.view);
        let started = Instant::now();
        loop {
            sleep((started.elapsed() / 20).clamp(PAUSE_MIN, PAUSE_MAX)).await;
            self.lost_replicas |= !self.unusable_replicas().is_empty();
            if !view.catalogue.is_confirmed_within(TRUSTED_FOR) {
                continue;
            }
            let cluster = view.catalogue.cluster();
            let Some(cluster) = cluster.filter(|it| it.node(view.node).is_some()) else {
                continue;
            };
            let groups = view.catalogue.groups();
            let mut waits = self.waits(&cluster, &groups);
            if waits.is_empty() {
                tracing::info!("replicas have caught up");
                reason.send_replace(None);
                return;
            }
            self.query_leaders(&waits).await;
            waits.retain(|group, wait| {
                let since = self.leaderless_since.get(group);
                matches!(wait, Wait::Replacing(_))
                    || since.is_none_or(|it| it.elapsed() < ELECTION_LIMIT)
            });
            let current = describe(&waits);
            if reason.send_replace(current.clone()) != current
                && let Some(reason) = current
            {
                tracing::info!(reason, "not ready");
            }
        }
    }

    /// The groups whose local replica is stale or corrupted, whether or not the metadata knows yet.
    fn unusable_replicas(&self) -> BTreeSet<u64> {
        let corrupted = self.raft.damaged().into_keys();
        corrupted.chain(self.raft.stale_replicas()).collect()
    }

    fn waits(
        &mut self,
        cluster: &ClusterRecord,
        groups: &BTreeMap<GroupKey, Replicas>,
    ) -> BTreeMap<GroupKey, Wait> {
        let node = self.dissemination.view.node;
        let (unusable, diverged) = (self.unusable_replicas(), self.raft.diverged_replicas());
        let applied = self.dissemination.applied();
        let predecessors = predecessors(cluster, node);
        let candidates = cluster.nodes.iter();
        let candidates =
            candidates.filter(|it| it.takes_replicas() && !predecessors.contains(&it.node));
        let candidates: Vec<u64> = candidates.map(|it| it.node).collect();
        let replication = usize::from(cluster.replication);
        // An intact node does not wait for replicas that a peer has lost, unless every node is needed for them.
        let owes_missing =
            candidates.contains(&node) && (self.lost_replicas || candidates.len() <= replication);
        let waits = groups.iter().filter_map(|(group, replicas)| {
            let number = group_number(*group);
            let local = replicas.on(node);
            let voter = local.filter(|(_, member)| votes(member.role));
            let members = replicas.members.values();
            // A predecessor that stays beside this node's voter can only be replaced by a further node.
            let replaced = members.clone().find(|it| {
                predecessors.contains(&it.node) && (voter.is_none() || it.role == Role::Leaving)
            });
            let is_corrupted = local.is_some_and(|(_, member)| member.role == Role::Damaged);
            let wait = if diverged.contains(&number) {
                Some(Wait::Diverged)
            } else if let Some(replaced) = replaced {
                Some(Wait::Replacing(replaced.node))
            } else if is_corrupted || unusable.contains(&number) {
                Some(Wait::Rebuilding)
            } else if let Some((replica, _)) = voter {
                let index = applied.iter().find(|it| it.group == number);
                let is_done = index.is_some_and(|it| self.advance(*group, replica, it.index));
                (!is_done).then_some(Wait::Behind)
            } else {
                let voters = members.filter(|it| votes(it.role)).count();
                (owes_missing && voters < replication).then_some(Wait::Rebuilding)
            };
            Some((*group, wait?))
        });
        waits.collect()
    }

    /// Records a replica's progress, and returns whether it has caught up. A target that it reached late is renewed.
    fn advance(&mut self, group: GroupKey, replica: ReplicaId, applied: u64) -> bool {
        if let Some(&(target, read_at)) = self.targets.get(&group)
            && applied >= target
        {
            self.targets.remove(&group);
            if read_at.elapsed() <= LAG_MAX {
                self.caught_up.insert((group, replica));
            }
        }
        self.caught_up.contains(&(group, replica))
    }

    /// Sets the missing targets, and notes the groups without a responding leader.
    async fn query_leaders(&mut self, waits: &BTreeMap<GroupKey, Wait>) {
        let view = &self.dissemination.view;
        let leaders = waits.keys();
        let leaders: BTreeSet<u64> = leaders
            .filter_map(|group| view.leader_of(group_number(*group)))
            .collect();
        let queries = leaders
            .into_iter()
            .map(|node| self.dissemination.progress_of(node, RESPONSE_LIMIT));
        let responses = join_all(queries).await;
        let now = Instant::now();
        let before = std::mem::take(&mut self.leaderless_since);
        for group in waits.keys() {
            let responses = responses.iter().flatten();
            match responses.filter_map(|it| leader_index(it, *group)).max() {
                Some(index) => {
                    let (target, _) = self.targets.entry(*group).or_insert((index, now));
                    // A recovery may have shortened the log.
                    *target = index.min(*target);
                }
                None => {
                    let since = before.get(group).copied().unwrap_or(now);
                    self.leaderless_since.insert(*group, since);
                }
            }
        }
    }
}

fn votes(role: Role) -> bool {
    matches!(role, Role::Voter | Role::Leaving)
}

/// The nodes that joined before `node` with the same address.
fn predecessors(cluster: &ClusterRecord, node: u64) -> BTreeSet<u64> {
    let address = cluster.node(node).map(|it| &it.address);
    let earlier = cluster.nodes.iter().take_while(|it| it.node != node);
    let same = earlier.filter(|it| !it.address.is_empty() && Some(&it.address) == address);
    same.map(|it| it.node).collect()
}

/// The applied index of a group, if the responding node leads it. 0 from a release that reports no progress.
pub(super) fn leader_index(response: &wire::WatchResponse, group: GroupKey) -> Option<u64> {
    let number = group_number(group);
    let applied = response.applied.iter().find(|it| it.group == number);
    let leads = response.led.iter().any(|it| it.group == number);
    leads.then(|| applied.map_or(0, |it| it.index))
}

fn describe(waits: &BTreeMap<GroupKey, Wait>) -> Option<String> {
    let (group, wait) = waits.iter().min_by_key(|(_, wait)| **wait)?;
    let groups = match waits.values().filter(|it| *it == wait).count() - 1 {
        0 => group.to_string(),
        others => format!("{group} and {others} more"),
    };
    Some(match wait {
        Wait::Diverged => format!("replicas have diverged: {groups}"),
        Wait::Replacing(node) => format!("replacing the replicas of node {node:016x}: {groups}"),
        Wait::Rebuilding => format!("rebuilding replicas: {groups}"),
        Wait::Behind => format!("replicas are catching up: {groups}"),
    })
}
