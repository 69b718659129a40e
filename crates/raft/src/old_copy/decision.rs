//! Whether a replica may take part, from what the others say of it and of themselves.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_proto::node::hosted_replica::Standing;
use hikyaku_storage::LogId;

use super::progress::Progress;
use crate::consensus::history::Comparison;

/// What one node answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It is of the first release: it remembers nothing, and its replicas always take part.
    Unaware,
    /// It is of this one.
    Known {
        /// What the replica that asks had confirmed, as far as this node knows.
        remembered: Progress,
        /// Its own replica of the group, if one is open.
        hosted: Option<OtherReplica>,
    },
}

/// A replica on another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OtherReplica {
    pub replica: u64,
    /// The end of its log.
    pub end: Progress,
    pub standing: Standing,
    /// It leads, and has a majority without the replica that asks.
    pub leads_without: bool,
    /// It has recently accepted a request from a leader.
    pub follows_leader: bool,
    /// Its committed entries, compared with those of the local replica.
    pub history: Comparison,
}

/// What is known for a replica that waits.
pub struct Evidence<'a> {
    pub replica: u64,
    /// How far its records reach.
    pub here: Progress,
    /// One set of replicas, or two while they change; none when it knows no members.
    pub voters: &'a [BTreeSet<u64>],
    /// Of the members, by replica.
    pub nodes: &'a BTreeMap<u64, u64>,
    pub asked: &'a BTreeSet<u64>,
    /// By node.
    pub answers: &'a BTreeMap<u64, Answer>,
    /// The voters that each responding node's replica knows.
    pub reported_voters: &'a BTreeMap<u64, Vec<BTreeSet<u64>>>,
    /// Nodes that did not answer yet need not be waited for.
    pub waited: bool,
    /// The replica is from a stale volume, whatever is remembered of it.
    pub is_stale: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Not enough is known.
    Wait,
    /// It has all that it confirmed, and takes part.
    Current,
    /// It is old, and the others are a majority without it: it is to be made anew.
    Replace,
    /// It is old, as too many others are, and all are there: the group starts from the one whose log ends
    /// at `from`, in a term above `term`.
    Restart { from: Option<LogId>, term: u64 },
}

impl Evidence<'_> {
    pub fn decide(&self) -> Decision {
        if !self.is_stale && !self.here.lacks(self.remembered()) {
            let all = self
                .asked
                .iter()
                .all(|node| self.answers.contains_key(node));
            let is_heard = self.is_majority_heard() || self.is_later_majority_heard();
            let enough = all || self.waited && is_heard;
            return if enough {
                Decision::Current
            } else {
                Decision::Wait
            };
        }
        let is_led = self.others().any(|it| it.leads_without);
        // A replica that was just opened has not yet published its voters, and its entries may be the only copy.
        if !is_led && self.voters.is_empty() && self.here.last.is_some() {
            return Decision::Wait;
        }
        if is_led || self.voters.iter().all(|set| self.is_majority_whole(set)) {
            return Decision::Replace;
        }
        let ends: Option<Vec<Progress>> = self
            .voters
            .iter()
            .flatten()
            .map(|it| self.end(*it))
            .collect();
        let Some(ends) = ends.filter(|_| !self.is_excluded()) else {
            return Decision::Wait;
        };
        let furthest = ends.into_iter().fold(self.here, Progress::max);
        Decision::Restart {
            from: furthest.last,
            term: furthest.max(self.remembered()).term,
        }
    }

    /// Whether every majority includes an intact voter, so that no acknowledged entry can be lost. The length of an
    /// intact log proves nothing, because the other voters may have lost every trace of later entries.
    pub fn is_covered(&self) -> bool {
        let intact = self
            .others()
            .filter(|other| other.standing == Standing::Current);
        let intact: Vec<OtherReplica> = intact.collect();
        let is_in_every_majority = |set: &BTreeSet<u64>| {
            let voters = intact.iter().filter(|other| set.contains(&other.replica));
            2 * voters.count() >= set.len()
        };
        // The lost entries may have changed the voters.
        let mut sets = self.later_voters().flatten().chain(self.voters);
        sets.all(is_in_every_majority)
    }

    /// Whether the replica has diverged from its group; `None` while more responses are needed. Only a majority
    /// with consistent histories revokes an earlier finding.
    pub fn has_diverged(&self, was_diverged: bool) -> Option<bool> {
        let conflicts = |it: &OtherReplica| {
            it.history == Comparison::Conflicting && it.standing != Standing::Diverged
        };
        if self.others().any(|it| conflicts(&it) && it.leads_without) {
            return Some(true);
        }
        if !was_diverged && !self.others().any(|it| conflicts(&it)) {
            return Some(false);
        }
        let is_consistent = |voter: &&u64| {
            **voter == self.replica
                || self
                    .others()
                    .any(|it| it.replica == **voter && it.history == Comparison::Consistent)
        };
        let is_majority =
            |set: &BTreeSet<u64>| 2 * set.iter().filter(is_consistent).count() > set.len();
        if !self.voters.is_empty() && self.voters.iter().all(is_majority) {
            return Some(false);
        }
        (was_diverged || self.waited).then_some(true)
    }

    /// Whether the replica is about to complete a majority without a voter that might know it to be stale.
    pub fn is_unverified(&self) -> bool {
        let is_missing = |voter: &u64| *voter != self.replica && self.answer_of(*voter).is_none();
        let has_leader = self
            .others()
            .any(|it| it.leads_without || it.follows_leader);
        !has_leader && self.may_vote() && self.voters.iter().flatten().any(is_missing)
    }

    /// Whether any replica knows this one as a voter. A learner may have become a voter since its log ends.
    pub fn may_vote(&self) -> bool {
        let mut sets = self.reported_voters.values().flatten().chain(self.voters);
        sets.any(|set| set.contains(&self.replica))
    }

    fn others(&self) -> impl Iterator<Item = OtherReplica> {
        self.answers.values().filter_map(|answer| match answer {
            Answer::Unaware => None,
            Answer::Known { hosted, .. } => *hosted,
        })
    }

    /// What the replica had confirmed, as far as any node knows.
    pub fn remembered(&self) -> Progress {
        let remembered = self.answers.values().map(|answer| match answer {
            Answer::Unaware => Progress::default(),
            Answer::Known { remembered, .. } => *remembered,
        });
        remembered.fold(Progress::default(), Progress::max)
    }

    fn is_majority_heard(&self) -> bool {
        let answered = |replica: &&u64| {
            let node = self.nodes.get(*replica);
            **replica == self.replica || node.is_some_and(|it| self.answers.contains_key(it))
        };
        let known = self.voters.iter().flatten().next().is_some();
        if known {
            let mut sets = self.voters.iter();
            sets.all(|set| 2 * set.iter().filter(answered).count() > set.len())
        } else {
            // Of all that could be asked, itself included.
            2 * (self.answers.len() + 1) > self.asked.len() + 1
        }
    }

    /// Whether the responses complete a majority of the voters that a replica with a longer log knows. The voters that
    /// were replaced while this replica was away may never respond again.
    fn is_later_majority_heard(&self) -> bool {
        let others = self.others().map(|other| other.replica);
        let heard: BTreeSet<u64> = others.chain([self.replica]).collect();
        let is_majority = |set: &BTreeSet<u64>| 2 * set.intersection(&heard).count() > set.len();
        self.later_voters().any(|sets| sets.iter().all(is_majority))
    }

    /// Whether the group has continued without this replica, as after a forced recovery.
    pub fn is_excluded(&self) -> bool {
        self.later_voters()
            .any(|sets| !sets.iter().any(|set| set.contains(&self.replica)))
    }

    /// The voters that each intact replica with a longer log knows.
    fn later_voters(&self) -> impl Iterator<Item = &Vec<BTreeSet<u64>>> {
        self.reported_voters.iter().filter_map(|(node, sets)| {
            let is_ahead = matches!(
                self.answers.get(node),
                Some(Answer::Known { hosted: Some(other), .. })
                    if other.standing == Standing::Current && other.end.last > self.here.last
            );
            (is_ahead && !sets.is_empty()).then_some(sets)
        })
    }

    /// Whether the others of a set that take part are a majority of it.
    fn is_majority_whole(&self, set: &BTreeSet<u64>) -> bool {
        let whole = |replica: &&u64| match self.answer_of(**replica) {
            Some(Answer::Unaware) => true,
            Some(Answer::Known { hosted, .. }) => {
                hosted.is_some_and(|it| it.replica == **replica && it.standing == Standing::Current)
            }
            None => false,
        };
        2 * set.iter().filter(whole).count() > set.len()
    }

    /// The end of a voter's log, once it knows itself how it stands.
    fn end(&self, replica: u64) -> Option<Progress> {
        if replica == self.replica {
            return Some(self.here);
        }
        let Answer::Known { hosted, .. } = self.answer_of(replica)? else {
            return None;
        };
        let decided = |it: &OtherReplica| matches!(it.standing, Standing::Current | Standing::Old);
        let hosted = hosted.filter(|it| it.replica == replica && decided(it));
        hosted.map(|it| it.end)
    }

    fn answer_of(&self, replica: u64) -> Option<Answer> {
        let other = (replica != self.replica).then_some(replica)?;
        self.answers.get(self.nodes.get(&other)?).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hikyaku_storage::LeaderId;

    /// An entry of that term at that index; the replica voted in no other.
    fn at(term: u64, index: u64) -> Progress {
        let leader = LeaderId { term, node: 0 };
        Progress {
            term,
            last: Some(LogId { leader, index }),
        }
    }

    fn says(remembered: Progress, replica: u64, end: Progress, standing: Standing) -> Answer {
        Answer::Known {
            remembered,
            hosted: Some(OtherReplica {
                replica,
                end,
                standing,
                leads_without: false,
                follows_leader: false,
                history: Comparison::Consistent,
            }),
        }
    }

    /// Replica 1 of 1, 2 and 3, each on the node ten times its number.
    fn decide(here: Progress, answers: &[(u64, Answer)], waited: bool) -> Decision {
        Evidence {
            replica: 1,
            here,
            voters: &[BTreeSet::from([1, 2, 3])],
            nodes: &BTreeMap::from([(1, 10), (2, 20), (3, 30)]),
            asked: &BTreeSet::from([20, 30]),
            answers: &answers.iter().copied().collect(),
            waited,
            reported_voters: &BTreeMap::new(),
            is_stale: false,
        }
        .decide()
    }

    #[test]
    fn who_has_all_that_is_remembered_takes_part() {
        let same = says(at(3, 90), 2, at(3, 99), Standing::Current);
        let nothing = says(Progress::default(), 3, at(3, 99), Standing::Checking);
        let both = [(20, same), (30, nothing)];
        assert_eq!(decide(at(3, 90), &both, false), Decision::Current);
        assert_eq!(decide(at(4, 90), &both, false), Decision::Current);
    }

    #[test]
    fn a_node_that_is_down_is_waited_for_a_little_and_a_majority_always() {
        let one = [(30, says(at(3, 90), 3, at(3, 99), Standing::Current))];
        assert_eq!(decide(at(3, 90), &one, false), Decision::Wait);
        assert_eq!(decide(at(3, 90), &one, true), Decision::Current);
        assert_eq!(decide(at(3, 90), &[], true), Decision::Wait);
    }

    #[test]
    fn a_stale_replica_keeps_its_entries_while_its_voters_are_unknown() {
        let decide = |here| {
            Evidence {
                replica: 1,
                here,
                voters: &[],
                nodes: &BTreeMap::new(),
                asked: &BTreeSet::new(),
                answers: &BTreeMap::new(),
                reported_voters: &BTreeMap::new(),
                waited: false,
                is_stale: true,
            }
            .decide()
        };
        assert_eq!(decide(at(3, 90)), Decision::Wait);
        assert_eq!(decide(Progress::default()), Decision::Replace);
    }

    #[test]
    fn a_divergence_is_not_revoked_while_the_voters_are_unknown() {
        let evidence = Evidence {
            replica: 1,
            here: at(3, 90),
            voters: &[],
            nodes: &BTreeMap::new(),
            asked: &BTreeSet::new(),
            answers: &BTreeMap::new(),
            reported_voters: &BTreeMap::new(),
            waited: false,
            is_stale: false,
        };
        assert_eq!(evidence.has_diverged(true), Some(true));
    }

    #[test]
    fn a_majority_of_later_voters_is_enough() {
        let with_new_replica = |remembered, end, standing, voters: &[&[u64]]| {
            let sets = voters.iter().map(|set| set.iter().copied().collect());
            Evidence {
                replica: 1,
                here: at(3, 90),
                voters: &[BTreeSet::from([1, 2, 3])],
                nodes: &BTreeMap::from([(1, 10), (2, 20), (3, 30)]),
                asked: &BTreeSet::from([20, 30]),
                answers: &BTreeMap::from([(40, says(remembered, 4, end, standing))]),
                reported_voters: &BTreeMap::from([(40, sets.collect())]),
                waited: true,
                is_stale: false,
            }
            .decide()
        };
        let (nothing, ahead, current) = (Progress::default(), at(3, 99), Standing::Current);
        let moved: &[&[u64]] = &[&[1, 2, 4]];
        assert_eq!(
            with_new_replica(nothing, ahead, current, moved),
            Decision::Current
        );
        for (case, decision) in [
            (
                "a learner",
                with_new_replica(nothing, ahead, current, &[&[1, 2, 3]]),
            ),
            (
                "joint",
                with_new_replica(nothing, ahead, current, &[&[1, 2, 3], &[1, 2, 4]]),
            ),
            (
                "an earlier release",
                with_new_replica(nothing, ahead, current, &[]),
            ),
            (
                "not ahead",
                with_new_replica(nothing, at(3, 90), current, moved),
            ),
            (
                "unconfirmed",
                with_new_replica(nothing, ahead, Standing::Checking, moved),
            ),
            ("stale", with_new_replica(at(3, 91), ahead, current, moved)),
        ] {
            assert_eq!(decision, Decision::Wait, "{case}");
        }
    }

    #[test]
    fn a_learner_that_was_promoted_meanwhile_is_unverified_without_all_voters() {
        let responder = says(Progress::default(), 1, at(3, 99), Standing::Current);
        let is_unverified = |reported: [u64; 3]| {
            Evidence {
                replica: 4,
                here: at(3, 90),
                voters: &[BTreeSet::from([1, 2, 3])],
                nodes: &BTreeMap::from([(1, 10), (2, 20), (3, 30), (4, 40)]),
                asked: &BTreeSet::from([10, 20, 30]),
                answers: &BTreeMap::from([(10, responder)]),
                reported_voters: &BTreeMap::from([(10, vec![reported.into()])]),
                waited: true,
                is_stale: false,
            }
            .is_unverified()
        };
        assert!(is_unverified([1, 2, 4]));
        assert!(!is_unverified([1, 2, 3]));
    }

    #[test]
    fn nodes_of_the_first_release_remember_nothing_and_raise_no_alarm() {
        let both = [(20, Answer::Unaware), (30, Answer::Unaware)];
        assert_eq!(decide(at(3, 90), &both, false), Decision::Current);
        let one = [
            (20, Answer::Unaware),
            (30, says(at(3, 91), 3, at(3, 99), Standing::Current)),
        ];
        assert_eq!(decide(at(3, 90), &one, false), Decision::Replace);
    }

    #[test]
    fn a_forgotten_vote_is_as_bad_as_a_forgotten_entry() {
        let voted = Progress {
            term: 4,
            ..at(3, 90)
        };
        for remembered in [at(3, 91), voted] {
            let answer = |replica| says(remembered, replica, at(3, 99), Standing::Current);
            let one = [(20, answer(2))];
            assert_eq!(
                decide(at(3, 90), &one, true),
                Decision::Wait,
                "3 may be old"
            );
            let both = [(20, answer(2)), (30, answer(3))];
            assert_eq!(decide(at(3, 90), &both, false), Decision::Replace);
        }
    }

    #[test]
    fn where_a_majority_is_old_the_group_starts_from_the_furthest_when_all_are_there() {
        let old = says(at(3, 95), 2, at(3, 95), Standing::Old);
        let whole = says(at(7, 400), 3, at(3, 120), Standing::Current);
        assert_eq!(decide(at(3, 90), &[(20, old)], true), Decision::Wait);
        let both = [(20, old), (30, whole)];
        let restart = Decision::Restart {
            from: at(3, 120).last,
            term: 7,
        };
        assert_eq!(decide(at(3, 90), &both, false), restart);
        let checking = says(at(7, 400), 3, at(3, 120), Standing::Checking);
        let both = [(20, old), (30, checking)];
        assert_eq!(decide(at(3, 90), &both, true), Decision::Wait);
    }

    #[test]
    fn a_loss_is_covered_only_if_every_majority_includes_an_intact_voter() {
        let is_covered = |voters: &[u64], later_voters: &[u64], standing| {
            let later_voters = vec![later_voters.iter().copied().collect()];
            Evidence {
                replica: 1,
                here: at(3, 90),
                voters: &[voters.iter().copied().collect()],
                nodes: &BTreeMap::from([(1, 10), (2, 20), (3, 30)]),
                asked: &BTreeSet::from([20, 30]),
                answers: &BTreeMap::from([(20, says(at(3, 90), 2, at(3, 99), standing))]),
                reported_voters: &BTreeMap::from([(20, later_voters)]),
                waited: true,
                is_stale: true,
            }
            .is_covered()
        };
        assert!(is_covered(&[1, 2], &[1, 2], Standing::Current));
        assert!(!is_covered(&[1, 2], &[1, 2], Standing::Old));
        assert!(!is_covered(&[1, 2, 3], &[1, 2, 3], Standing::Current));
        assert!(!is_covered(&[1, 2], &[1, 2, 3], Standing::Current));
    }

    /// The members have changed since the copy was taken: 3 is gone, and 9 leads.
    #[test]
    fn a_leader_with_a_majority_knows_better_than_the_copy_who_the_members_are() {
        let one = says(at(3, 91), 2, at(3, 99), Standing::Current);
        let hosted = OtherReplica {
            replica: 9,
            end: at(3, 99),
            standing: Standing::Current,
            leads_without: true,
            follows_leader: false,
            history: Comparison::Consistent,
        };
        let leader = Answer::Known {
            remembered: Progress::default(),
            hosted: Some(hosted),
        };
        assert_eq!(decide(at(3, 90), &[(20, one)], true), Decision::Wait);
        let both = [(20, one), (90, leader)];
        assert_eq!(decide(at(3, 90), &both, true), Decision::Replace);
        assert_eq!(decide(at(3, 91), &both, true), Decision::Current);
    }

    #[test]
    fn who_knows_no_members_asks_everybody() {
        let ask = |here, answers: &[(u64, Answer)], waited| {
            Evidence {
                replica: 1,
                here,
                voters: &[],
                nodes: &BTreeMap::new(),
                asked: &BTreeSet::from([20, 30]),
                answers: &answers.iter().copied().collect(),
                waited,
                reported_voters: &BTreeMap::new(),
                is_stale: false,
            }
            .decide()
        };
        let new = Progress::default();
        let nothing = Answer::Known {
            remembered: new,
            hosted: None,
        };
        assert_eq!(ask(new, &[(20, nothing)], false), Decision::Wait);
        assert_eq!(ask(new, &[(20, nothing)], true), Decision::Current);
        let known = says(at(3, 90), 2, at(3, 99), Standing::Current);
        assert_eq!(ask(new, &[(20, known)], false), Decision::Replace);
    }

    #[test]
    fn a_change_of_voters_takes_a_majority_of_both_sets() {
        let joint = [BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 4, 5])];
        let whole = |replica| says(at(3, 91), replica, at(3, 99), Standing::Current);
        let mut answers = BTreeMap::from([(20, whole(2)), (30, whole(3)), (40, whole(4))]);
        let nodes = (1..=5).map(|replica| (replica, replica * 10)).collect();
        let decide = |answers: &BTreeMap<u64, Answer>| {
            Evidence {
                replica: 1,
                here: at(3, 90),
                voters: &joint,
                nodes: &nodes,
                asked: &BTreeSet::from([20, 30, 40, 50]),
                answers,
                waited: true,
                reported_voters: &BTreeMap::new(),
                is_stale: false,
            }
            .decide()
        };
        assert_eq!(decide(&answers), Decision::Wait);
        answers.insert(50, whole(5));
        assert_eq!(decide(&answers), Decision::Replace);
    }
}
