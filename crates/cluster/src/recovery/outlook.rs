//! Whether a group can go on by itself, from what its replicas say that are left.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::{Member, ReplicaId, Role};
use hikyaku_raft::Survivor;

/// A replica that is left, and its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copy {
    pub node: u64,
    pub replica: Survivor,
}

impl Copy {
    /// The replica's id and node.
    pub fn place(&self) -> (ReplicaId, u64) {
        (ReplicaId(self.replica.replica), self.node)
    }

    /// Whether it still counts itself as a voter, although `only_voter` has continued without it.
    pub fn is_left_out_by(&self, only_voter: &Copy) -> bool {
        let mut sets = self.replica.voters.iter();
        self.node != only_voter.node && sets.any(|set| set.contains(&self.replica.replica))
    }

    /// Whether it has entries, and its node keeps trying to open it.
    pub fn fails_to_open(&self) -> bool {
        let replica = &self.replica;
        replica.is_old && !replica.has_failed && replica.last.is_some() && replica.voters.is_empty()
    }

    /// Whether its group has no other voter, as far as it knows.
    pub fn is_only_voter(&self) -> bool {
        self.replica.voters == [BTreeSet::from([self.replica.replica])]
    }

    /// Whether it is the last of two voters. It then has all committed entries, and may make itself the only voter at
    /// any moment.
    fn is_last_of_two_voters(&self, copies: &[Copy]) -> bool {
        let own = &self.replica;
        let voters = BTreeSet::from_iter(own.voters.iter().flatten());
        let is_in_every_quorum =
            voters.len() == 2 && own.voters.iter().all(|set| set.contains(&own.replica));
        let is_running_voter =
            |other: &Survivor| voters.contains(&other.replica) && !other.has_failed;
        let has_moved_on = |other: &Survivor| other.has_moved_on_from(own.last, &own.voters);
        let mut others = copies
            .iter()
            .map(|copy| &copy.replica)
            .filter(|other| other.replica != own.replica);
        !own.is_old
            && is_in_every_quorum
            && !others.any(|other| is_running_voter(other) || has_moved_on(other))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outlook<'a> {
    /// A majority of the voters is left, with this as the most complete copy.
    GoesOn(&'a Copy),
    /// Too few are left. This is the most complete copy, or one that has all committed entries.
    Stuck(&'a Copy),
    /// No replica with entries is left.
    Lost,
}

/// Discards the failed replicas that their group has continued without. `members` is what the metadata lists.
///
/// Metadata that was rolled back lacks the latest voters, or lists them as joining. Such a failed replica may be the most
/// complete one, so it is discarded only if the other replicas form a quorum.
pub fn discard_superseded(copies: &mut Vec<Copy>, members: &BTreeMap<ReplicaId, Member>) {
    let listing = |copy: &Copy| {
        let (replica, node) = copy.place();
        members.get(&replica).filter(|member| member.node == node)
    };
    copies
        .retain(|copy| !copy.replica.has_failed || !listing(copy).is_some_and(Member::is_given_up));
    let is_listed_voter = |copy: &Copy| {
        listing(copy).is_some_and(|member| matches!(member.role, Role::Voter | Role::Leaving))
    };
    let mut others = copies.clone();
    others.retain(|copy| !copy.replica.has_failed || is_listed_voter(copy));
    if matches!(outlook(&others), Outlook::GoesOn(_)) {
        *copies = others;
    }
}

/// The outlook of a group of which these replicas are left. The members are those that the most complete copy knows.
pub fn outlook(copies: &[Copy]) -> Outlook<'_> {
    let with_entries = copies.iter().filter(|copy| copy.replica.last.is_some());
    // Even if another log is longer: choosing that log could leave the group with two replicas that each vote alone.
    let mut candidates = with_entries.clone();
    if let Some(last_voter) = candidates.find(|copy| copy.is_last_of_two_voters(copies)) {
        return Outlook::Stuck(last_voter);
    }
    // Of two that are equal, one that still has all that it confirmed; then a voter, as a learner may have been abandoned.
    let completeness = |Copy { replica, .. }: &&Copy| {
        let mut voters = replica.voters.iter().flatten();
        let votes = voters.any(|voter| *voter == replica.replica);
        (replica.last, !replica.is_old, votes)
    };
    let Some(best) = with_entries.clone().max_by_key(completeness) else {
        return Outlook::Lost;
    };
    let whole = |voter: &&u64| {
        let mut copies = copies.iter().map(|copy| &copy.replica);
        copies.any(|it| it.replica == **voter && !it.is_old)
    };
    let is_majority = |set: &BTreeSet<u64>| 2 * set.iter().filter(whole).count() > set.len();
    let has_quorum = |copy: &Copy| {
        let sets = &copy.replica.voters;
        !sets.is_empty() && sets.iter().all(is_majority)
    };
    // A failed replica cannot tell the others of voters that only it knows.
    let running = with_entries.filter(|copy| !copy.replica.has_failed);
    if has_quorum(best) && running.max_by_key(completeness).is_some_and(has_quorum) {
        Outlook::GoesOn(best)
    } else {
        Outlook::Stuck(best)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A replica on the node ten times its number, whose log ends there.
    fn copy(replica: u64, last: (u64, u64), is_old: bool, voters: &[&[u64]]) -> Copy {
        let sets = voters.iter().map(|set| set.iter().copied().collect());
        Copy {
            node: replica * 10,
            replica: Survivor {
                group: 7,
                replica,
                last: Some(last),
                is_old,
                has_failed: false,
                voters: sets.collect(),
                known_term: last.0,
            },
        }
    }

    const THREE: &[&[u64]] = &[&[1, 2, 3]];

    #[test]
    fn a_replica_that_fails_to_open_is_chosen_only_if_it_has_the_most_entries() {
        for (index, chosen) in [(90, 0), (91, 1)] {
            let copies = [
                copy(1, (3, 90), false, THREE),
                copy(2, (3, index), true, &[]),
            ];
            assert!(copies[1].fails_to_open());
            assert_eq!(outlook(&copies), Outlook::Stuck(&copies[chosen]));
        }
    }

    #[test]
    fn a_majority_goes_on_by_itself() {
        let two = [
            copy(1, (3, 90), false, THREE),
            copy(2, (3, 99), false, THREE),
        ];
        assert_eq!(outlook(&two), Outlook::GoesOn(&two[1]));
        let one = [copy(1, (3, 90), false, THREE)];
        assert_eq!(outlook(&one), Outlook::Stuck(&one[0]));
    }

    #[test]
    fn an_old_copy_is_no_part_of_a_majority_but_may_be_the_most_complete() {
        let old = [
            copy(1, (3, 90), true, THREE),
            copy(2, (3, 99), false, THREE),
        ];
        assert_eq!(outlook(&old), Outlook::Stuck(&old[1]));
        let old = [
            copy(1, (4, 90), true, THREE),
            copy(2, (3, 99), false, THREE),
        ];
        assert_eq!(outlook(&old), Outlook::Stuck(&old[0]));
        let same = [
            copy(1, (3, 99), false, THREE),
            copy(2, (3, 99), true, THREE),
        ];
        assert_eq!(outlook(&same), Outlook::Stuck(&same[0]));
    }

    #[test]
    fn the_newest_members_count_and_both_sets_while_they_change() {
        let moved = [
            copy(1, (3, 90), false, THREE),
            copy(4, (3, 99), false, &[&[4]]),
        ];
        assert_eq!(outlook(&moved), Outlook::GoesOn(&moved[1]));
        let joint: &[&[u64]] = &[&[1, 2, 3], &[1, 4, 5]];
        let changing = [
            copy(1, (3, 90), false, joint),
            copy(2, (3, 90), false, joint),
        ];
        assert_eq!(outlook(&changing), Outlook::Stuck(&changing[1]));
    }

    #[test]
    fn a_voter_is_preferred_to_a_learner_with_the_same_log() {
        let same = [
            copy(1, (3, 99), false, THREE),
            copy(4, (3, 99), false, THREE),
        ];
        assert_eq!(outlook(&same), Outlook::Stuck(&same[0]));
    }

    #[test]
    fn the_last_of_two_voters_is_chosen_unless_it_may_lack_committed_entries() {
        const TWO: &[&[u64]] = &[&[1, 2]];
        let growing: &[&[u64]] = &[&[1, 2], &[1, 2, 3]];
        let recovered: &[&[u64]] = &[&[2]];
        for (is_stale, later_voters, chosen) in [
            (false, TWO, 0),
            (false, growing, 0),
            (false, recovered, 1),
            (true, TWO, 1),
        ] {
            let mut failed = copy(2, (3, 99), true, later_voters);
            failed.replica.has_failed = true;
            let copies = [copy(1, (3, 90), is_stale, TWO), failed];
            assert_eq!(outlook(&copies), Outlook::Stuck(&copies[chosen]));
        }
    }

    #[test]
    fn a_failed_replica_is_discarded_if_it_was_given_up_or_is_no_voter_beside_a_quorum() {
        let mut failed = copy(4, (3, 99), true, &[&[2, 3, 4]]);
        failed.replica.has_failed = true;
        let first = copy(1, (3, 90), false, THREE);
        let second = copy(2, (3, 90), false, THREE);
        for (role, has_quorum, is_kept) in [
            (None, false, true),
            (None, true, false),
            (Some(Role::Joining), false, true),
            (Some(Role::Joining), true, false),
            (Some(Role::Voter), true, true),
            (Some(Role::Damaged), false, false),
        ] {
            let member = role.map(|role| (ReplicaId(4), Member { node: 40, role }));
            let mut copies = vec![failed.clone(), first.clone()];
            copies.extend(has_quorum.then(|| second.clone()));
            discard_superseded(&mut copies, &member.into_iter().collect());
            assert_eq!(copies.contains(&failed), is_kept, "{role:?}, {has_quorum}");
        }
    }

    #[test]
    fn voters_that_only_a_failed_replica_knows_form_no_quorum() {
        let joint: &[&[u64]] = &[&[1, 2, 5], &[2, 3, 4]];
        let mut failed = copy(4, (3, 99), true, &[&[2, 3, 4]]);
        failed.replica.has_failed = true;
        let copies = [
            copy(2, (3, 90), false, joint),
            copy(3, (3, 90), false, joint),
            failed,
        ];
        assert_eq!(outlook(&copies), Outlook::Stuck(&copies[2]));
    }

    #[test]
    fn a_replica_without_entries_saves_nothing() {
        assert_eq!(outlook(&[]), Outlook::Lost);
        let mut empty = copy(1, (0, 0), false, &[]);
        empty.replica.last = None;
        assert_eq!(outlook(&[empty]), Outlook::Lost);
    }
}
