//! Decides whether a node can stop without costing a quorum.
//!
//! Pods that terminate together take turns in the order of their deletion: each counts the earlier ones as gone.

use super::membership::Membership;
use crate::api::ApiError;
use crate::release::NodePod;
use hikyaku_proto::admin::{self as wire, Role};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

#[cfg(test)]
mod tests;

/// The fewest replicas that keep a quorum without one of them.
const REDUNDANT: usize = 3;

/// The first release whose preStop hook waits for a quorum.
const WAITS_SINCE: [u32; 2] = [0, 16];

/// How long a node must be useless before it stops: longer than a failover or a pause of another node.
const USELESS_FOR: Duration = Duration::from_secs(30);

/// The delay between nodes that terminate together: longer than a graceful shutdown.
pub const STAGGER: Duration = Duration::from_secs(40);

/// What stopping a node means for its groups, from the best case to the worst.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// They keep their quorums, or have too few replicas ever to do so.
    Spare,
    /// The other nodes are no quorum, but this one does not complete it either. A restart may be the repair.
    Useless,
    /// One would lose its quorum, for this reason.
    Needed(String),
}

impl Verdict {
    fn is_needed(&self) -> bool {
        matches!(self, Self::Needed(_))
    }
}

/// Decides how long a verdict must last before a node stops.
#[derive(Default)]
pub struct Patience {
    spare_since: Option<Instant>,
    useless_since: Option<Instant>,
    was_needed: bool,
}

impl Patience {
    /// Records a verdict, and returns whether the node may stop. `spare_for` is from [`Self::spare_for`].
    pub fn allows(&mut self, verdict: &Verdict, spare_for: Duration, now: Instant) -> bool {
        let since =
            |earlier: Option<Instant>, kind| (*verdict == kind).then(|| earlier.unwrap_or(now));
        self.spare_since = since(self.spare_since, Verdict::Spare);
        self.useless_since = since(self.useless_since, Verdict::Useless);
        self.was_needed |= verdict.is_needed();
        self.spare_since
            .is_some_and(|since| now >= since + spare_for)
            || self
                .useless_since
                .is_some_and(|since| now >= since + USELESS_FOR)
    }

    /// How long a node must be spare to be sure that no other is stopping. `pods` is `None` while they are unknown.
    pub fn spare_for(
        &self,
        up: &BTreeSet<u64>,
        pods: Option<&[NodePod]>,
        ordinal: u64,
    ) -> Duration {
        let Some(pods) = pods else {
            // The pods that know the order go first, and then the others by descending ordinal.
            return STAGGER + stagger(up, ordinal);
        };
        // A later pod stops out of turn if this one was waiting for it.
        let has_later = pods
            .iter()
            .any(|pod| stops_before(pods, ordinal, pod.ordinal));
        if self.was_needed && has_later {
            STAGGER
        } else {
            Duration::ZERO
        }
    }
}

/// How long the nodes with higher ordinals take to stop one at a time.
pub fn stagger(up: &BTreeSet<u64>, ordinal: u64) -> Duration {
    up.range(ordinal + 1..).map(|_| STAGGER).sum()
}

/// What is known of the pods after an attempt to read them has failed.
pub fn pods_after(error: &ApiError, known: Option<Vec<NodePod>>) -> Option<Vec<NodePod>> {
    match error {
        // The Role of a chart before 0.16.0 lacks the permission, and a rollback to it must not be slow.
        ApiError::Rejected { status: 403, .. } => Some(Vec::new()),
        // An expired token is not renewed, so the known pods would seem to be terminating for ever.
        ApiError::Rejected { status: 401, .. } => None,
        _ => known,
    }
}

/// What is expected of another pod by the time that a node stops.
#[derive(PartialEq)]
enum Outlook {
    Unchanged,
    Stopped,
    Healthy,
}

pub fn is_terminating(pods: &[NodePod], ordinal: u64) -> bool {
    turn(pods, ordinal).is_some()
}

/// The place of a terminating pod in the order of stopping.
fn turn(pods: &[NodePod], ordinal: u64) -> Option<(i64, Reverse<u64>)> {
    let pod = pods.iter().find(|pod| pod.ordinal == ordinal)?;
    Some((pod.deleted_at?, Reverse(ordinal)))
}

fn stops_before(pods: &[NodePod], other: u64, ordinal: u64) -> bool {
    turn(pods, other).is_some_and(|theirs| Some(theirs) < turn(pods, ordinal))
}

/// The verdict on a terminating pod. `pods` is empty if they are unknown.
pub fn by_replicas(cluster: &Membership, pods: &[NodePod], ordinal: u64) -> Verdict {
    let in_turn = |pod| without(cluster, pod, |other| stops_before(pods, other, pod));
    let verdict = in_turn(ordinal);
    if verdict.is_needed() && is_faulty(cluster, ordinal) {
        // Earlier pods may be waiting for this node, whose restart is then the only way forward.
        let stops = |other| stops_before(pods, other, ordinal) && !in_turn(other).is_needed();
        if !without(cluster, ordinal, stops).is_needed() {
            return Verdict::Useless;
        }
    }
    verdict
}

/// The verdict on a pod once the others for which `stops` holds have stopped.
fn without(cluster: &Membership, ordinal: u64, stops: impl Fn(u64) -> bool) -> Verdict {
    judge(cluster, ordinal, |other| {
        if stops(other) {
            Outlook::Stopped
        } else {
            Outlook::Unchanged
        }
    })
}

fn is_faulty(cluster: &Membership, ordinal: u64) -> bool {
    let mut own = cluster.members();
    own.any(|node| {
        cluster.ordinal(node) == Some(ordinal)
            && cluster.survey.groups.iter().any(|group| {
                let mut replicas = group.replicas.iter();
                replicas.any(|replica| {
                    replica.node == node.node && fault(group, replica, node).is_some()
                })
            })
    })
}

/// The verdict on a rollout without a survey, from the first nodes' admin ports and whether each accepts connections.
pub fn by_connections(ports: &[(&str, bool)]) -> Verdict {
    let closed = ports.iter().filter(|(_, is_open)| !is_open);
    match closed.collect::<Vec<_>>()[..] {
        [] => Verdict::Spare,
        [(address, _)] if ports.len() >= REDUNDANT => Verdict::Needed(format!(
            "stopping a node could cost a quorum: {address} accepts no connections"
        )),
        _ => Verdict::Useless,
    }
}

/// The same while no admin port accepts the pod's token, as during its rotation: the rule of the disruption budget.
pub fn by_readiness(name: &str, replicas: u64, pods: &[NodePod], ordinal: u64) -> Verdict {
    let is_ready = |ordinal| {
        pods.iter()
            .any(|pod| pod.ordinal == ordinal && pod.is_ready)
    };
    let mut others = (0..replicas).filter(|&other| other != ordinal);
    match others.find(|&other| !is_ready(other) || stops_before(pods, other, ordinal)) {
        None => Verdict::Spare,
        Some(other) if is_ready(ordinal) => Verdict::Needed(format!(
            "stopping {name}-{ordinal} could cost a quorum: {name}-{other} is not ready, or stops first"
        )),
        Some(_) => Verdict::Useless,
    }
}

/// The worst verdict on the nodes that do not wait. A rollout reaches a pod only once all higher ones are ready.
pub fn of_old_nodes(cluster: &Membership) -> Verdict {
    let old = cluster
        .members()
        .filter(|node| node.answers && !waits(node));
    let verdicts = old.filter_map(|node| cluster.ordinal(node)).map(|ordinal| {
        judge(cluster, ordinal, |other| {
            if other > ordinal {
                Outlook::Healthy
            } else {
                Outlook::Unchanged
            }
        })
    });
    // An isolated node sees only itself. Without an old node there is nothing to wait for, and the upgrade may be a repair.
    let best = if cluster.survey.current {
        Verdict::Spare
    } else {
        Verdict::Useless
    };
    verdicts
        .max()
        .map_or(Verdict::Spare, |worst| worst.max(best))
}

fn waits(node: &wire::Node) -> bool {
    let parts = node.release.split(|letter: char| !letter.is_ascii_digit());
    parts
        .filter_map(|part| part.parse::<u32>().ok())
        .ge(WAITS_SINCE)
}

fn judge(cluster: &Membership, ordinal: u64, outlook: impl Fn(u64) -> Outlook) -> Verdict {
    let survey = &cluster.survey;
    if cluster.members().count().min(survey.replication as usize) < REDUNDANT {
        return Verdict::Spare;
    }
    let name = &cluster.stateful_set;
    let (mut needed_by, mut causes, mut is_useless) = (0, BTreeSet::new(), false);
    for group in &survey.groups {
        // A damaged replica cannot vote, but counts towards the size of the group until it is removed.
        let voters = group.replicas.iter();
        let voters = voters.filter(|replica| {
            matches!(replica.role(), Role::Voter | Role::Leaving | Role::Damaged)
        });
        let quorum = voters.clone().count() / 2 + 1;
        let (mut reachable, mut staying, mut absent) = (0, 0, Vec::new());
        let (mut is_voter, mut is_healthy) = (false, false);
        for replica in voters {
            let Some(node) = cluster.members().find(|node| node.node == replica.node) else {
                continue;
            };
            let fault = fault(group, replica, node);
            reachable += usize::from(node.answers && replica.role() != Role::Damaged);
            let pod = cluster.ordinal(node);
            if pod == Some(ordinal) {
                is_voter = true;
                is_healthy |= fault.is_none();
                continue;
            }
            let cause = match pod.map_or(Outlook::Unchanged, &outlook) {
                Outlook::Unchanged => fault,
                Outlook::Stopped => fault.or(Some("stops first")),
                Outlook::Healthy => None,
            };
            match (cause, pod) {
                (None, _) => staying += 1,
                (Some(cause), Some(pod)) => absent.push(format!("{name}-{pod} {cause}")),
                (Some(cause), None) => absent.push(format!("{} {cause}", node.address)),
            }
        }
        if !is_voter || staying >= quorum {
            continue;
        }
        if is_healthy && reachable >= quorum {
            needed_by += 1;
            if absent.is_empty() {
                absent.push("replicas are still being copied".to_owned());
            }
            causes.extend(absent);
        } else {
            is_useless = true;
        }
    }
    match (needed_by, is_useless) {
        (0, false) => Verdict::Spare,
        (0, true) => Verdict::Useless,
        _ => Verdict::Needed(format!(
            "stopping {name}-{ordinal} would cost the quorum of {needed_by} of {} Raft groups: {}",
            survey.groups.len(),
            Vec::from_iter(causes).join(", ")
        )),
    }
}

/// Why a replica cannot acknowledge a write. A full disk or memory is no reason to wait: a rollout may be its remedy.
fn fault(group: &wire::Group, replica: &wire::Replica, node: &wire::Node) -> Option<&'static str> {
    if !node.answers {
        Some("is unreachable")
    } else if replica.role() == Role::Damaged {
        Some("has damaged replicas")
    } else if node.lags.iter().any(|lag| lag.partition == group.partition) {
        Some("has not caught up")
    } else {
        None
    }
}
