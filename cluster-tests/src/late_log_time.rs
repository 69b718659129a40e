//! Decides whether a group's leader fell behind in log time only after one of its followers did.
//!
//! A heartbeat from before a sleep of all machines can set a follower back. According to the manual, the next leader may
//! then skip the sleep. A leader that skips the sleep while no follower is behind has no such reason.

use hikyaku_queue::STEP_MS_MAX;

/// The cluster holds no smaller lag. The margin covers the skew of the wall clocks.
const HELD_LAG_MS_MIN: u64 = STEP_MS_MAX - 1_000;

/// What one node takes for the log time of a group.
#[derive(Clone, Copy)]
pub struct Estimate {
    /// The log time.
    pub time_ms: u64,
    /// The node's part in the group.
    pub role: Role,
}

/// A node's part in a group.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The node sets the log time.
    Leader,
    /// The node has a replica, so a new leader may use its estimate.
    Follower,
    /// The node only hears the leader's announcements.
    Outsider,
}

/// Which replicas of a group are so far behind that the cluster would hold the difference.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lateness {
    /// No replica is late.
    #[default]
    None,
    /// A follower is late, and no leader has been.
    Follower,
    /// A leader became late while a follower was. This state is final.
    LeaderAfterFollower,
    /// A leader became late before any follower. This state is final.
    LeaderFirst,
}

/// Follows the estimates of one group, from a sleep on.
#[derive(Default)]
pub struct GroupTimes {
    /// The greatest lead of an estimate over the true time. It outlasts the nodes that knew the correct log time.
    correct_offset_ms: Option<i64>,
    lateness: Lateness,
}

impl GroupTimes {
    /// The state after the latest step.
    pub fn lateness(&self) -> Lateness {
        self.lateness
    }

    /// Ends a period of observation. An outage may stop log time before the next period.
    pub fn forget_correct_time(&mut self) {
        self.correct_offset_ms = None;
    }

    /// Takes the estimates after a step of the simulation. `true_time_ms` counts all sleeps.
    pub fn observe(&mut self, true_time_ms: u64, estimates: &[Estimate]) {
        let offset_ms =
            |estimate: &Estimate| estimate.time_ms.cast_signed() - true_time_ms.cast_signed();
        let offsets_ms = estimates.iter().map(offset_ms);
        let Some(correct_ms) = offsets_ms.chain(self.correct_offset_ms).max() else {
            return;
        };
        self.correct_offset_ms = Some(correct_ms);
        let is_late = |role| {
            let mut of_role = estimates.iter().filter(|estimate| estimate.role == role);
            of_role.any(|estimate| correct_ms.abs_diff(offset_ms(estimate)) >= HELD_LAG_MS_MIN)
        };
        self.lateness = match self.lateness {
            Lateness::LeaderAfterFollower | Lateness::LeaderFirst => self.lateness,
            Lateness::Follower if is_late(Role::Leader) => Lateness::LeaderAfterFollower,
            Lateness::None if is_late(Role::Leader) => Lateness::LeaderFirst,
            Lateness::None | Lateness::Follower if is_late(Role::Follower) => Lateness::Follower,
            Lateness::None | Lateness::Follower => Lateness::None,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::Role::{Follower, Leader, Outsider};
    use super::*;

    const CORRECT: u64 = 0;
    const LATE: u64 = STEP_MS_MAX;

    /// Each step lists the role and the lag of each node. Before the steps, one follower had the correct time.
    fn lateness_after(steps: &[&[(Role, u64)]]) -> Lateness {
        let mut times = GroupTimes::default();
        let first_step: &[(Role, u64)] = &[(Follower, CORRECT)];
        for (second, nodes) in (0..).zip([first_step].iter().chain(steps)) {
            let true_time_ms = second * 1_000;
            let estimate = |&(role, lag_ms): &(Role, u64)| Estimate {
                time_ms: 100_000 + true_time_ms - lag_ms,
                role,
            };
            let estimates: Vec<Estimate> = nodes.iter().map(estimate).collect();
            times.observe(true_time_ms, &estimates);
        }
        times.lateness()
    }

    #[test]
    fn late_followers_explain_a_late_leader_although_no_node_has_the_correct_time() {
        let lateness = lateness_after(&[
            &[(Follower, LATE), (Follower, LATE)],
            &[(Leader, LATE), (Follower, LATE)],
        ]);
        assert_eq!(lateness, Lateness::LeaderAfterFollower);
    }

    #[test]
    fn a_late_follower_explains_another_node_that_leads_with_its_time() {
        let lateness = lateness_after(&[
            &[(Follower, CORRECT), (Follower, LATE)],
            &[(Leader, LATE), (Follower, LATE)],
        ]);
        assert_eq!(lateness, Lateness::LeaderAfterFollower);
    }

    #[test]
    fn followers_of_a_late_leader_do_not_explain_the_next_leader() {
        let lateness = lateness_after(&[&[(Leader, LATE)], &[(Follower, LATE)], &[(Leader, LATE)]]);
        assert_eq!(lateness, Lateness::LeaderFirst);
    }

    #[test]
    fn a_follower_that_was_corrected_explains_nothing() {
        let lateness = lateness_after(&[
            &[(Follower, LATE)],
            &[(Follower, CORRECT)],
            &[(Leader, LATE)],
        ]);
        assert_eq!(lateness, Lateness::LeaderFirst);
    }

    #[test]
    fn a_node_without_a_replica_explains_nothing() {
        let lateness = lateness_after(&[&[(Outsider, LATE)], &[(Leader, LATE)]]);
        assert_eq!(lateness, Lateness::LeaderFirst);
    }
}
