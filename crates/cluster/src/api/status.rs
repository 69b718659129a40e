//! The state of the whole cluster, for operators.
//!
//! The metadata are read behind a barrier if a leader answers in time. Otherwise the last known ones are
//! used: an operator needs the answer most when the cluster has no leader. Each node is asked itself whether
//! it is alive, what it leads and how far its replicas are.
//!
//! Under load every replica is a little behind. One *lags* when it still lacks what others had applied a
//! second before.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use hikyaku_metadata::{ClusterRecord, FormatLevel, GroupKey, Replicas, Role};
use hikyaku_proto::node as wire;
use hikyaku_raft::{DiskSpace, space_from_wire};

use crate::health::{Condition, ConditionKind};
use crate::load::{ClusterLoad, LimitedQueue, limited_queues};
use crate::metadata::catalogue::Catalogue;
use crate::metadata::control_plane::ControlPlane;
use crate::node::Node;
use crate::state_machines::group_with_number;

/// How long the metadata leader and each node may take to answer. Longer than an election.
pub(super) const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// How long replicas that are behind have to catch up before they count as lagging. Healthy ones need only the
/// first pause.
const CATCH_UP: [Duration; 2] = [Duration::from_millis(150), Duration::from_millis(850)];

/// How long each node may take to respond for a preview, so that an operator sees it within a second.
const PREVIEW_LIMIT: Duration = Duration::from_millis(400);

/// Nodes that are asked at once.
pub(super) const ASKED_AT_ONCE: usize = 64;

/// The cluster at one moment.
pub struct ClusterStatus {
    /// Whether the metadata are certainly the newest.
    pub current: bool,
    /// The format level. It may be too low unless `current` is set.
    pub format_level: FormatLevel,
    /// Whether new messages are encrypted. It may be outdated unless `current` is set.
    pub encrypts: bool,
    /// The cluster and its nodes.
    pub cluster: ClusterRecord,
    /// Every group with its replicas, the metadata's first. Replicas that their node found to be old copies
    /// are shown as damaged, even if the metadata do not know it yet.
    pub groups: BTreeMap<GroupKey, Replicas>,
    /// The groups that each node leads, with the term. Only nodes that answered.
    pub led: BTreeMap<u64, BTreeMap<GroupKey, u64>>,
    /// The replicas that lag, by node: how many entries they lack.
    pub lags: BTreeMap<u64, BTreeMap<GroupKey, u64>>,
    /// The conditions of nodes and routers, ordered by node and kind.
    pub conditions: Vec<Condition>,
    /// The space on the disks of the nodes that answered.
    pub space: BTreeMap<u64, DiskSpace>,
    /// The version and the commit of the program on the nodes that answered and know it.
    pub releases: BTreeMap<u64, String>,
    /// The ids of the backups whose restore is running or was interrupted.
    pub unfinished_restores: Vec<String>,
    /// The share of its CPU limit that each node uses, for the nodes that answered and know it.
    pub cpu_shares: BTreeMap<u64, f64>,
    /// The queues, topics and buses whose only partition limits them.
    pub limited_queues: Vec<LimitedQueue>,
}

/// The answer of one node.
struct NodeAnswer {
    led: BTreeMap<GroupKey, u64>,
    applied: BTreeMap<GroupKey, u64>,
    /// Groups whose replica on the node comes from an old copy of its disk.
    old_copies: Vec<GroupKey>,
    conditions: Vec<wire::Condition>,
    space: Option<DiskSpace>,
    release: String,
    load: Option<wire::NodeLoad>,
}

impl NodeAnswer {
    /// Whether the node's replica of a group is stale, or is a voter that its stale volume no longer runs.
    fn is_stale(&self, node: u64, group: GroupKey, role: Role) -> bool {
        let kind = ConditionKind::StaleVolume.name();
        // A node also relays the conditions of other nodes.
        let has_stale_volume = self
            .conditions
            .iter()
            .any(|condition| condition.node == node && condition.kind == kind);
        let is_missing =
            matches!(role, Role::Voter | Role::Leaving) && !self.applied.contains_key(&group);
        self.old_copies.contains(&group) || (has_stale_volume && is_missing)
    }
}

impl ClusterStatus {
    /// Whether a node answered.
    pub fn answers(&self, node: u64) -> bool {
        self.led.contains_key(&node)
    }

    /// The leader of a group and its term. Of several answers the highest term counts.
    pub fn leader(&self, group: GroupKey) -> Option<(u64, u64)> {
        let led = self.led.iter();
        let claims = led.filter_map(|(node, led)| Some((*led.get(&group)?, *node)));
        claims.max().map(|(term, node)| (node, term))
    }

    /// How many groups a node leads.
    pub fn leads(&self, node: u64) -> usize {
        let groups = self.groups.keys();
        groups
            .filter(|group| self.leader(**group).is_some_and(|(it, _)| it == node))
            .count()
    }

    /// How many replicas a node has, with those that are joining or leaving.
    pub fn replicas_on(&self, node: u64) -> usize {
        let groups = self.groups.values();
        groups
            .filter(|replicas| replicas.on(node).is_some())
            .count()
    }
}

impl Node {
    /// Asks the whole cluster; `None` when this node knows of none yet. Takes a few seconds at most, even if
    /// nodes do not answer.
    pub async fn cluster_status(&self) -> Option<ClusterStatus> {
        let current = is_current(self.control()).await;
        self.survey(current, ANSWER_LIMIT, &CATCH_UP).await
    }

    /// The status as far as it is known at once. A node without a response may only be slow, and no lag is measured.
    pub async fn cluster_preview(&self) -> Option<ClusterStatus> {
        let mut status = self.survey(false, PREVIEW_LIMIT, &[]).await?;
        status.lags.clear();
        Some(status)
    }

    async fn survey(
        &self,
        current: bool,
        limit: Duration,
        catch_up: &[Duration],
    ) -> Option<ClusterStatus> {
        let (mut cluster, mut groups) = known(self.catalogue()).await?;
        // The metadata of a cluster of copied volumes have the id of the original cluster.
        cluster.cluster_id = self.cluster_id();
        let asked = cluster.nodes.iter().filter(|record| record.is_member());
        let asked: Vec<u64> = asked.map(|record| record.node).collect();
        let answers = self.ask_all(asked, limit).await;
        for (group, replicas) in &mut groups {
            for member in replicas.members.values_mut() {
                let answer = answers.get(&member.node);
                if answer.is_some_and(|answer| answer.is_stale(member.node, *group, member.role)) {
                    member.role = Role::Damaged;
                }
            }
        }
        let reached = reached(&answers);
        let mut lags = lags(&answers, &reached, &groups);
        for pause in catch_up {
            if lags.is_empty() {
                break;
            }
            tokio::time::sleep(*pause).await;
            // A node that does not answer now keeps its first lag.
            for (node, answer) in self.ask_all(lags.keys().copied().collect(), limit).await {
                lags.insert(node, behind(node, &answer, &reached, &groups));
            }
            retain_voters(&mut lags, &self.catalogue().groups());
        }
        let space = answers.iter();
        let space = space
            .filter_map(|(node, answer)| Some((*node, answer.space?)))
            .collect();
        let releases = answers
            .iter()
            .filter(|(_, answer)| !answer.release.is_empty());
        let releases = releases.map(|(node, answer)| (*node, answer.release.clone()));
        let releases = releases.collect();
        let reports = answers
            .iter()
            .filter_map(|(node, answer)| Some((*node, answer.load.clone()?)));
        let load = ClusterLoad::new(reports.collect(), &groups);
        Some(ClusterStatus {
            cpu_shares: load.cpu_shares(),
            limited_queues: limited_queues(&load, |queue| self.catalogue().get(queue)),
            current,
            format_level: self.catalogue().formats(),
            encrypts: self.catalogue().activation().is_some(),
            cluster,
            groups,
            conditions: self.merge_conditions(&answers),
            led: answers
                .into_iter()
                .map(|(node, answer)| (node, answer.led))
                .collect(),
            lags,
            space,
            releases,
            unfinished_restores: Vec::from_iter(self.catalogue().unfinished_restores()),
        })
    }

    /// Each condition once. Relayed ones count only for processes that did not respond themselves.
    fn merge_conditions(&self, answers: &BTreeMap<u64, NodeAnswer>) -> Vec<Condition> {
        let responded = |node| node == self.id() || answers.contains_key(&node);
        let received = answers.iter().flat_map(|(from, answer)| {
            let conditions = answer.conditions.iter();
            conditions.filter(move |it| it.node == *from || !responded(it.node))
        });
        let own = self.conditions().report(self.id()).conditions;
        let unique: BTreeMap<_, _> = received
            .chain(&own)
            .map(|it| ((it.node, it.kind.clone()), it.detail.clone()))
            .collect();
        unique
            .into_iter()
            .map(|((node, kind), detail)| Condition { node, kind, detail })
            .collect()
    }

    async fn ask_all(&self, nodes: Vec<u64>, limit: Duration) -> BTreeMap<u64, NodeAnswer> {
        futures_util::stream::iter(nodes)
            .map(|node| async move { Some((node, self.ask(node, limit).await?)) })
            .buffer_unordered(ASKED_AT_ONCE)
            .filter_map(std::future::ready)
            .collect()
            .await
    }

    async fn ask(&self, node: u64, limit: Duration) -> Option<NodeAnswer> {
        let request = wire::WatchRequest {
            progress: true,
            load: true,
            ..wire::WatchRequest::default()
        };
        let answer = self.dissemination().query(node, request, limit).await?;
        let led = answer.led.iter();
        let applied = answer.applied.iter();
        let old_copies = answer.old_copies.iter();
        Some(NodeAnswer {
            led: led
                .map(|led| (group_with_number(led.group), led.term))
                .collect(),
            applied: applied
                .map(|applied| (group_with_number(applied.group), applied.index))
                .collect(),
            old_copies: old_copies.map(|group| group_with_number(*group)).collect(),
            conditions: answer.conditions,
            space: space_from_wire(answer.space),
            release: answer.release,
            load: answer.load,
        })
    }
}

/// The highest applied index of each group.
fn reached(answers: &BTreeMap<u64, NodeAnswer>) -> BTreeMap<GroupKey, u64> {
    let mut reached = BTreeMap::new();
    for (group, index) in answers.values().flat_map(|answer| &answer.applied) {
        let furthest = reached.entry(*group).or_default();
        *furthest = (*index).max(*furthest);
    }
    reached
}

fn lags(
    answers: &BTreeMap<u64, NodeAnswer>,
    reached: &BTreeMap<GroupKey, u64>,
    groups: &BTreeMap<GroupKey, Replicas>,
) -> BTreeMap<u64, BTreeMap<GroupKey, u64>> {
    let lags = answers
        .iter()
        .map(|(node, answer)| (*node, behind(*node, answer, reached, groups)));
    lags.filter(|(_, behind)| !behind.is_empty()).collect()
}

/// How many entries the voters on a node lack. A replica that is joining is not expected to have caught up.
fn behind(
    node: u64,
    answer: &NodeAnswer,
    reached: &BTreeMap<GroupKey, u64>,
    groups: &BTreeMap<GroupKey, Replicas>,
) -> BTreeMap<GroupKey, u64> {
    let expected = reached
        .iter()
        .filter(|(group, _)| is_voter(node, **group, groups));
    // A voter that is not open has applied nothing. A node that names no release may not report its progress at all.
    let not_open = (!answer.release.is_empty()).then_some(0);
    let lacks = expected.filter_map(|(group, furthest)| {
        let index = answer.applied.get(group).copied().or(not_open)?;
        Some((*group, furthest.saturating_sub(index)))
    });
    lacks.filter(|(_, entries)| *entries > 0).collect()
}

fn is_voter(node: u64, group: GroupKey, groups: &BTreeMap<GroupKey, Replicas>) -> bool {
    let placed = groups.get(&group).and_then(|replicas| replicas.on(node));
    placed.is_some_and(|(_, member)| member.role == Role::Voter)
}

/// Drops the lag of replicas that have been moved away since it was measured: they receive no further entries.
fn retain_voters(
    lags: &mut BTreeMap<u64, BTreeMap<GroupKey, u64>>,
    groups: &BTreeMap<GroupKey, Replicas>,
) {
    lags.retain(|node, lag| {
        lag.retain(|group, _| is_voter(*node, *group, groups));
        !lag.is_empty()
    });
}

async fn is_current(control: &ControlPlane) -> bool {
    let barrier = tokio::time::timeout(ANSWER_LIMIT, control.barrier()).await;
    matches!(barrier, Ok(Ok(())))
}

/// The cluster and its groups as last known here. A node that has just started is given time to learn of them.
async fn known(catalogue: &Catalogue) -> Option<(ClusterRecord, BTreeMap<GroupKey, Replicas>)> {
    let mut placed = catalogue.watch_placed();
    let founded = placed.wait_for(|_| catalogue.cluster().is_some());
    // When the time is over, the answer is `None` below.
    let _ = tokio::time::timeout(ANSWER_LIMIT, founded).await;
    let cluster = catalogue.cluster()?;
    Some((cluster, catalogue.groups()))
}

#[cfg(test)]
mod tests {
    use hikyaku_metadata::{Member, ReplicaId};

    use super::*;

    #[test]
    fn a_voter_that_is_missing_from_a_stale_volume_is_stale() {
        let rebuilt = group_with_number(1);
        let missing = group_with_number(2);
        let mut answer = NodeAnswer {
            led: BTreeMap::new(),
            applied: [(rebuilt, 5)].into(),
            old_copies: Vec::new(),
            conditions: Vec::new(),
            space: None,
            release: String::new(),
            load: None,
        };
        assert!(!answer.is_stale(1, missing, Role::Voter));
        answer.conditions.push(wire::Condition {
            node: 1,
            kind: "stale_volume".to_owned(),
            ..wire::Condition::default()
        });
        assert!(answer.is_stale(1, missing, Role::Voter));
        assert!(!answer.is_stale(1, missing, Role::Joining));
        assert!(!answer.is_stale(2, missing, Role::Voter));
        assert!(!answer.is_stale(1, rebuilt, Role::Voter));
    }

    #[test]
    fn a_replica_that_was_moved_away_does_not_lag() {
        let group = group_with_number(1);
        let members = [(1, Role::Voter), (2, Role::Leaving)];
        let members = members.map(|(node, role)| (ReplicaId(node), Member { node, role }));
        let replicas = Replicas {
            members: members.into(),
            version: 2,
            revision: 2,
        };
        let mut lags = [1, 2, 3].map(|node| (node, [(group, 5)].into())).into();
        retain_voters(&mut lags, &[(group, replicas)].into());
        assert_eq!(lags, [(1, [(group, 5)].into())].into());
    }
}
