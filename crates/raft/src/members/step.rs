//! The next step of a change of a group's members.

use std::collections::{BTreeMap, BTreeSet};

use openraft::ChangeMembers;

use crate::consensus::types::Placement;
use crate::members::view::View;

/// What a change of voters needs next.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// It is done.
    Nothing,
    /// The last change must be committed first.
    Settle,
    /// A newcomer must catch up first, or a voter without which the goal has no quorum must respond.
    CatchUp {
        replica: u64,
        behind: u64,
    },
    Propose(ChangeMembers<u64, Placement>),
    /// Writes a joint membership of these sets of voters, and stays in it.
    Join(Vec<BTreeSet<u64>>),
}

/// Like [`next_step`], for a goal whose voter `leaving` is removed by the next change.
///
/// A group of three that replaces a voter would have four in between. The old and the new voter often share a zone, and
/// the other two would be no majority without that zone. So the group stops in the joint membership of the sets before
/// and after the replacement. With three, five or seven voters, every majority of the goal is a quorum of that membership.
///
/// The former voters are written last, because a leader before 0.31.0 leaves a joint membership through its last set. It
/// would otherwise remove `leaving`, and then wait for ever to add it again if it is dead.
pub fn next_step_of_replacement(
    view: &View,
    goal: &BTreeMap<u64, u64>,
    leaving: u64,
) -> Result<Step, String> {
    let step = next_step(view, goal)?;
    let wanted: BTreeSet<u64> = goal.keys().copied().collect();
    let mut after = wanted.clone();
    after.remove(&leaving);
    let is_replacement = |before: &BTreeSet<u64>| {
        before.contains(&leaving)
            && before.is_subset(&wanted)
            && before.len() == after.len()
            && before.len() % 2 == 1
            && before.len() > 1
    };
    Ok(match (&view.sets[..], step) {
        ([begun, before], Step::Propose(_)) if is_replacement(before) && *begun == after => {
            Step::Nothing
        }
        ([before], Step::Propose(changes)) if is_replacement(before) && sets_voters(&changes) => {
            Step::Join(vec![after, before.clone()])
        }
        (_, step) => step,
    })
}

fn sets_voters(changes: &ChangeMembers<u64, Placement>) -> bool {
    match changes {
        ChangeMembers::Batch(changes) => changes.iter().any(sets_voters),
        changes => matches!(changes, ChangeMembers::ReplaceAllVoters(_)),
    }
}

/// The step that leads from `view` towards `goal`, or why there is none.
pub fn next_step(view: &View, goal: &BTreeMap<u64, u64>) -> Result<Step, String> {
    check(view, goal)?;
    let wanted: BTreeSet<u64> = goal.keys().copied().collect();
    // A wanted voter that is removed on the way must be added again, which waits while it is dead. So few are removed.
    let closeness = |set: &&BTreeSet<u64>| (**set == wanted, set.intersection(&wanted).count());
    let closest = view.sets.iter().max_by_key(closeness);
    let voters = &closest.cloned().unwrap_or_default();
    if voters.is_disjoint(&wanted) {
        return Err(format!(
            "the change would remove all current voters {voters:?}"
        ));
    }
    if !view.settled {
        return Ok(Step::Settle);
    }
    if view.sets.len() > 1 {
        // Leaves the joint membership through the set that is closest to the goal, or else through the last one.
        let voters = ChangeMembers::ReplaceAllVoters(voters.clone());
        return Ok(Step::Propose(voters));
    }
    let strangers: BTreeSet<u64> = view
        .nodes
        .keys()
        .filter(|replica| !wanted.contains(replica) && !voters.contains(replica))
        .copied()
        .collect();
    let missing: BTreeMap<u64, Placement> = goal
        .iter()
        .filter(|(replica, _)| !view.nodes.contains_key(replica))
        .map(|(replica, node)| (*replica, Placement { node: *node }))
        .collect();
    if !missing.is_empty() {
        let missing = ChangeMembers::AddNodes(missing);
        return Ok(Step::Propose(without(strangers, missing)));
    }
    let learners = view.members().learners;
    let furthest = wanted
        .difference(voters)
        .filter_map(|replica| learners.get(replica).map(|seen| (seen, *replica)))
        .filter(|(seen, _)| !seen.is_caught_up())
        .map(|(seen, replica)| (seen.behind.unwrap_or(u64::MAX), replica))
        .max();
    let silent: Vec<u64> = wanted.difference(&view.heard).copied().collect();
    let loses_quorum = *voters != wanted && 2 * silent.len() >= wanted.len();
    let needed = silent.first().filter(|_| loses_quorum);
    let needed = needed.map(|replica| (view.behind.get(replica).copied().unwrap_or(0), *replica));
    Ok(match furthest.or(needed) {
        Some((behind, replica)) => Step::CatchUp { replica, behind },
        _ if *voters != wanted => {
            let voters = ChangeMembers::ReplaceAllVoters(wanted);
            Step::Propose(without(strangers, voters))
        }
        _ if strangers.is_empty() => Step::Nothing,
        _ => Step::Propose(ChangeMembers::RemoveNodes(strangers)),
    })
}

/// A change, and before it the removal of learners that are not wanted.
fn without(
    strangers: BTreeSet<u64>,
    change: ChangeMembers<u64, Placement>,
) -> ChangeMembers<u64, Placement> {
    if strangers.is_empty() {
        return change;
    }
    ChangeMembers::Batch(vec![ChangeMembers::RemoveNodes(strangers), change])
}

/// What no group can have.
fn check(view: &View, goal: &BTreeMap<u64, u64>) -> Result<(), String> {
    if goal.is_empty() {
        return Err("a group needs at least one voter".to_owned());
    }
    let nodes: BTreeSet<u64> = goal.values().copied().collect();
    if nodes.len() < goal.len() {
        return Err("two voters cannot be on the same node".to_owned());
    }
    for (replica, node) in goal {
        if let Some(placed) = view.nodes.get(replica).filter(|placed| *placed != node) {
            return Err(format!(
                "replica {replica:x} is on node {placed:016x}, not {node:x}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::view::BEHIND_MAX;

    /// Voters 1, 2 and 3, all caught up.
    fn three() -> View {
        View {
            sets: vec![BTreeSet::from([1, 2, 3])],
            nodes: goal(&[1, 2, 3]),
            settled: true,
            behind: BTreeMap::from([(1, 0), (2, 0), (3, 2)]),
            heard: BTreeSet::from([1, 2, 3]),
            ..View::default()
        }
    }

    /// Each on the node ten times its number.
    fn goal(replicas: &[u64]) -> BTreeMap<u64, u64> {
        replicas
            .iter()
            .map(|replica| (*replica, replica * 10))
            .collect()
    }

    fn step(view: &View, replicas: &[u64]) -> Step {
        next_step(view, &goal(replicas)).expect("not refused")
    }

    fn replace(replicas: &[u64]) -> ChangeMembers<u64, Placement> {
        ChangeMembers::ReplaceAllVoters(replicas.iter().copied().collect())
    }

    fn remove(replicas: &[u64]) -> ChangeMembers<u64, Placement> {
        ChangeMembers::RemoveNodes(replicas.iter().copied().collect())
    }

    fn learner(mut view: View, replica: u64, behind: u64) -> View {
        view.nodes.insert(replica, replica * 10);
        view.behind.insert(replica, behind);
        view.heard.insert(replica);
        view
    }

    #[test]
    fn a_newcomer_is_added_then_caught_up_then_a_voter() {
        let wanted = [2, 3, 4];
        let missing = ChangeMembers::AddNodes(BTreeMap::from([(4, Placement { node: 40 })]));
        assert_eq!(step(&three(), &wanted), Step::Propose(missing));
        let behind = learner(three(), 4, BEHIND_MAX + 1);
        let lags = Step::CatchUp {
            replica: 4,
            behind: BEHIND_MAX + 1,
        };
        assert_eq!(step(&behind, &wanted), lags);
        let mut silent = learner(three(), 4, 0);
        silent.heard.remove(&4);
        let lags = Step::CatchUp {
            replica: 4,
            behind: 0,
        };
        assert_eq!(step(&silent, &wanted), lags);
        let caught_up = learner(three(), 4, BEHIND_MAX);
        assert_eq!(step(&caught_up, &wanted), Step::Propose(replace(&wanted)));
    }

    #[test]
    fn a_replacement_stops_in_a_joint_membership() {
        let replace_first = |view: &View| next_step_of_replacement(view, &goal(&[1, 2, 3, 4]), 1);
        assert_eq!(replace_first(&three()), Ok(step(&three(), &[1, 2, 3, 4])));
        let behind = learner(three(), 4, BEHIND_MAX + 1);
        assert!(matches!(replace_first(&behind), Ok(Step::CatchUp { .. })));

        let mut view = learner(three(), 4, 0);
        let sets = vec![BTreeSet::from([2, 3, 4]), BTreeSet::from([1, 2, 3])];
        assert_eq!(replace_first(&view), Ok(Step::Join(sets.clone())));
        view.sets = sets;
        assert_eq!(replace_first(&view), Ok(Step::Nothing));
        view.settled = false;
        assert_eq!(replace_first(&view), Ok(Step::Settle));
    }

    /// Voter 4 replaces voter 1, and voter 2 is damaged meanwhile.
    #[test]
    fn an_interrupted_replacement_keeps_the_old_voter_until_the_new_one_is_promoted() {
        let mut view = learner(three(), 4, 0);
        let joint = next_step_of_replacement(&view, &goal(&[1, 2, 3, 4]), 1);
        let Ok(Step::Join(sets)) = joint else {
            panic!("{joint:?}");
        };
        view.sets = sets;
        let before_promotion = next_step_of_replacement(&view, &goal(&[1, 3, 4]), 1);
        assert_eq!(before_promotion, Ok(Step::Propose(replace(&[1, 2, 3]))));
        assert_eq!(step(&view, &[3, 4]), Step::Propose(replace(&[2, 3, 4])));
        assert_eq!(step(&view, &[1, 3]), Step::Propose(replace(&[1, 2, 3])));
    }

    /// A joint membership would need all three replicas.
    #[test]
    fn a_replacement_of_one_of_two_voters_passes_through_three() {
        let mut view = three();
        view.sets = vec![BTreeSet::from([1, 2])];
        let step = next_step_of_replacement(&view, &goal(&[1, 2, 3]), 1);
        assert_eq!(step, Ok(Step::Propose(replace(&[1, 2, 3]))));
    }

    #[test]
    fn a_voter_stays_while_the_others_would_have_no_quorum() {
        let mut view = three();
        view.heard.remove(&2);
        let waits = Step::CatchUp {
            replica: 2,
            behind: 0,
        };
        assert_eq!(step(&view, &[1, 2]), waits);
        assert_eq!(step(&view, &[1, 3]), Step::Propose(replace(&[1, 3])));
    }

    #[test]
    fn nothing_is_proposed_over_a_change_that_is_not_committed() {
        let mut view = three();
        view.settled = false;
        assert_eq!(step(&view, &[1, 2, 3]), Step::Settle);
        assert_eq!(step(&view, &[1, 2]), Step::Settle);
    }

    #[test]
    fn a_change_left_half_way_goes_forward_back_or_forward_first() {
        let mut view = learner(three(), 4, 0);
        view.sets.push(BTreeSet::from([2, 3, 4]));
        assert_eq!(step(&view, &[2, 3, 4]), Step::Propose(replace(&[2, 3, 4])));
        assert_eq!(step(&view, &[1, 2, 3]), Step::Propose(replace(&[1, 2, 3])));
        assert_eq!(step(&view, &[2, 3, 5]), Step::Propose(replace(&[2, 3, 4])));
    }

    #[test]
    fn who_is_not_wanted_is_removed_at_the_first_occasion() {
        let view = learner(three(), 9, 700);
        assert_eq!(step(&view, &[1, 2, 3]), Step::Propose(remove(&[9])));
        let both = ChangeMembers::Batch(vec![remove(&[9]), replace(&[1, 2])]);
        assert_eq!(step(&view, &[1, 2]), Step::Propose(both));
        let missing = ChangeMembers::AddNodes(BTreeMap::from([(4, Placement { node: 40 })]));
        let both = ChangeMembers::Batch(vec![remove(&[9]), missing]);
        assert_eq!(step(&view, &[1, 2, 4]), Step::Propose(both));
    }

    #[test]
    fn voters_as_wanted_need_nothing_however_far_behind() {
        let mut view = three();
        view.behind.insert(3, 1_000_000);
        assert_eq!(step(&view, &[1, 2, 3]), Step::Nothing);
    }

    #[test]
    fn what_no_group_can_have_is_refused() {
        let refused = |goal: BTreeMap<u64, u64>| next_step(&three(), &goal).expect_err("refused");
        refused(BTreeMap::new());
        refused(goal(&[4, 5, 6]));
        refused(BTreeMap::from([(1, 10), (4, 10)]));
        refused(BTreeMap::from([(1, 10), (2, 21)]));
        let mut joint = three();
        joint.sets.push(BTreeSet::from([3, 4]));
        next_step(&joint, &goal(&[5, 6])).expect_err("no voter of either set would stay");
    }
}
