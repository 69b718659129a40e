//! What a replica knows of its group's members.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftMetrics;
use openraft::{Instant as _, ServerState};

use crate::consensus::types::{LogId, TypeConfig};
use crate::group::GroupCore;

/// Entries that a replica may lack and still count as caught up: under load some are always on their
/// way, and the last of them take no longer than a vote.
pub const BEHIND_MAX: u64 = 64;

/// The members of a group, as one of its replicas knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// By replica id. During a change of voters, those before it and those after it.
    pub voters: BTreeMap<u64, Replica>,
    /// By replica id.
    pub learners: BTreeMap<u64, Replica>,
    /// A change is not complete: it is under way, or was cut short.
    pub changing: bool,
}

/// A member of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replica {
    /// The node it is placed on.
    pub node: u64,
    /// Entries that it has not confirmed to have on disk. `None` unless the replica that was asked
    /// leads.
    pub behind: Option<u64>,
    /// The leader has heard from it lately. False unless the replica that was asked leads.
    pub heard: bool,
}

impl Replica {
    /// Whether it has so much of the log that the group need not wait for it when it votes or leads.
    pub fn is_caught_up(&self) -> bool {
        self.heard && self.behind.is_some_and(|behind| behind <= BEHIND_MAX)
    }
}

/// What a replica knows of the membership.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub log_id: Option<LogId>,
    /// One set of voters, or two while they change.
    pub sets: Vec<BTreeSet<u64>>,
    pub nodes: BTreeMap<u64, u64>,
    /// It is committed.
    pub settled: bool,
    pub leads: bool,
    /// Entries that each member has not confirmed; empty unless this replica leads.
    pub behind: BTreeMap<u64, u64>,
    /// Members that the leader has heard from lately, itself included.
    pub heard: BTreeSet<u64>,
}

impl GroupCore {
    pub fn view(&self) -> View {
        let raft = self.raft();
        let metrics = raft.metrics();
        let seen = metrics.borrow_watched();
        View::of(&seen, self.with_allowance(self.silence_max))
    }

    /// Whether this replica leads, and has heard from a majority lately to which `replica` does not belong.
    pub fn leads_without(&self, replica: u64) -> bool {
        let raft = self.raft();
        let metrics = raft.metrics();
        let seen = metrics.borrow_watched();
        let heard = |it: &&u64| **it != replica && is_heard(&seen, **it, self.silence_max);
        let membership = seen.membership_config.membership();
        let mut sets = membership.get_joint_config().iter();
        seen.state == ServerState::Leader
            && sets.all(|set| 2 * set.iter().filter(heard).count() > set.len())
    }

    /// Whether this replica leads, and has heard from no majority for as long as `silence`.
    pub fn is_cut_off(&self, silence: Duration) -> bool {
        let silence = self.with_allowance(silence);
        let raft = self.raft();
        let metrics = raft.metrics();
        let seen = metrics.borrow_watched();
        let heard = |replica: &&u64| is_heard(&seen, **replica, silence);
        let mut sets = seen
            .membership_config
            .membership()
            .get_joint_config()
            .iter();
        seen.state == ServerState::Leader
            && sets.any(|set| 2 * set.iter().filter(heard).count() <= set.len())
    }

    /// Whether this replica still leads in `term`, long after it stopped its heartbeats for a transfer.
    pub fn has_failed_transfer(&self, term: u64) -> bool {
        self.transfer_term.load(Ordering::Relaxed) == term && self.is_cut_off(2 * self.silence_max)
    }

    /// Extends a timeout for the observed latency.
    pub fn with_allowance(&self, silence: Duration) -> Duration {
        silence + Duration::from_millis(self.allowance_ms.load(Ordering::Relaxed))
    }
}

/// Whether a leader has heard from a member within `silence`.
fn is_heard(seen: &RaftMetrics<TypeConfig>, replica: u64, silence: Duration) -> bool {
    let beats = seen.heartbeat.as_ref();
    let at = beats.and_then(|beats| *beats.get(&replica)?);
    replica == seen.id || at.is_some_and(|at| at.elapsed() < silence)
}

impl View {
    fn of(seen: &RaftMetrics<TypeConfig>, silence_max: Duration) -> Self {
        let membership = seen.membership_config.membership();
        let nodes: BTreeMap<u64, u64> = membership
            .nodes()
            .map(|(replica, placement)| (*replica, placement.node))
            .collect();
        let end = seen.last_log_index.map_or(0, |last| last + 1);
        let lacks = |replica: &u64, has: Option<u64>| {
            let own = *replica == seen.id;
            if own {
                0
            } else {
                end.saturating_sub(has.map_or(0, |has| has + 1))
            }
        };
        let behind = seen
            .replication
            .as_ref()
            .map_or_else(BTreeMap::new, |progress| {
                let confirmed =
                    |replica: &u64| progress.get(replica)?.as_ref().map(|id| id.index());
                let replicas = nodes.keys();
                replicas
                    .map(|replica| (*replica, lacks(replica, confirmed(replica))))
                    .collect()
            });
        let heard = seen.heartbeat.iter().flatten().filter(|(replica, at)| {
            let lately = at.is_some_and(|at| at.elapsed() <= silence_max);
            **replica == seen.id || lately
        });
        Self {
            heard: heard.map(|(replica, _)| *replica).collect(),
            leads: seen.state == ServerState::Leader,
            log_id: *seen.membership_config.log_id(),
            sets: membership.get_joint_config().clone(),
            nodes,
            settled: seen.committed_membership_config == seen.membership_config,
            behind,
        }
    }

    fn voters(&self) -> BTreeSet<u64> {
        self.sets.iter().flatten().copied().collect()
    }

    pub fn members(&self) -> Members {
        let voters = self.voters();
        let replica = |(replica, node): (&u64, &u64)| {
            let seen = Replica {
                node: *node,
                behind: self.behind.get(replica).copied(),
                heard: self.heard.contains(replica),
            };
            (*replica, seen)
        };
        let (voters, learners) = self
            .nodes
            .iter()
            .map(replica)
            .partition(|(replica, _)| voters.contains(replica));
        Members {
            voters,
            learners,
            changing: !self.settled || self.sets.len() > 1,
        }
    }

    /// Of the voters that may lead at once, the one whose node is preferred most; then the one that has
    /// the most of the log.
    pub fn best_successor<P: Ord>(
        &self,
        own: u64,
        wait_for_preferred: bool,
        preference: impl Fn(u64) -> P,
    ) -> Option<u64> {
        let members = self.members();
        // Of two sets, either may remain, so a voter of both is preferred.
        let may_leave = |replica: u64| !self.sets.iter().all(|set| set.contains(&replica));
        let voters = members.voters.iter();
        voters
            .filter(|(replica, _)| **replica != own)
            .map(|(replica, seen)| (seen, *replica))
            .filter(|(seen, _)| seen.is_caught_up() || (wait_for_preferred && seen.heard))
            .min_by_key(|(seen, replica)| {
                (
                    Reverse(preference(seen.node)),
                    may_leave(*replica),
                    seen.behind,
                    *replica,
                )
            })
            .filter(|(seen, _)| seen.is_caught_up())
            .map(|(_, replica)| replica)
    }

    /// Whether leadership may go to this voter: with any other the group would be without a leader
    /// until an election.
    pub fn is_fit(&self, replica: u64) -> bool {
        let voter = self.members().voters.get(&replica).copied();
        voter.is_some_and(|voter| voter.is_caught_up())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Voters 1, 2 and 3, each on the node ten times its number; 3 lacks two entries.
    fn three() -> View {
        View {
            sets: vec![BTreeSet::from([1, 2, 3])],
            nodes: BTreeMap::from([(1, 10), (2, 20), (3, 30)]),
            settled: true,
            behind: BTreeMap::from([(1, 0), (2, 0), (3, 2)]),
            heard: BTreeSet::from([1, 2, 3]),
            ..View::default()
        }
    }

    #[test]
    fn the_successor_is_the_most_advanced_that_was_heard() {
        let mut view = three();
        view.nodes.insert(4, 40);
        view.behind.insert(4, 0);
        view.heard.insert(4);
        let successor = |view: &View| view.best_successor(1, false, |_| ());
        assert_eq!(successor(&view), Some(2));
        assert_eq!(
            view.best_successor(1, false, |node| node),
            Some(3),
            "if that is preferred"
        );
        view.heard.remove(&2);
        assert_eq!(successor(&view), Some(3));
        assert!(!view.is_fit(2) && view.is_fit(3));
        view.behind.insert(3, BEHIND_MAX + 1);
        assert_eq!(successor(&view), None);
        view.heard.insert(2);
        view.behind.clear();
        assert_eq!(successor(&view), None);
    }

    #[test]
    fn any_voter_of_a_joint_membership_can_succeed_but_one_of_both_sets_is_preferred() {
        let mut view = three();
        view.nodes.insert(4, 40);
        view.behind.insert(4, 0);
        view.heard.insert(4);
        view.sets.insert(0, BTreeSet::from([1, 3, 4]));
        assert_eq!(view.best_successor(1, false, |_| ()), Some(3));
        view.heard.retain(|replica| [1, 4].contains(replica));
        assert_eq!(view.best_successor(1, false, |_| ()), Some(4));
    }

    #[test]
    fn a_preferred_successor_is_waited_for_if_so_asked() {
        let mut view = three();
        let successor = |view: &View, wait_for_preferred| {
            view.best_successor(1, wait_for_preferred, |node| node)
        };
        view.behind.insert(3, BEHIND_MAX + 1);
        assert_eq!(successor(&view, true), None);
        assert_eq!(successor(&view, false), Some(2));
        view.behind.insert(3, BEHIND_MAX);
        assert_eq!(successor(&view, true), Some(3));
        view.heard.remove(&3);
        assert_eq!(successor(&view, true), Some(2), "it may never come");
    }
}
