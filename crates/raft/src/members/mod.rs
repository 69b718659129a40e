//! Changes the members of a group.
//!
//! A change of voters is driven in small steps, each decided anew from what the group's membership is
//! by then: newcomers become learners, catch up, become voters together with the
//! removal of all that are not wanted. So a change that was cut short anywhere, by a deadline or by a
//! new leader, goes on where it was when it is asked for again; and one that is no longer wanted is
//! undone by asking for the old voters.
//!
//! Two leaders never make two sets of voters out of one that have no majority in common: openraft writes a new
//! set at once only if each of its majorities overlaps each of the old set's, as when one voter is added or
//! removed, and only after the leader has committed an entry of its own term. Otherwise a joint membership of
//! both comes first.
//!
//! A newcomer is counted only when it has nearly all of the log: a voter without it would take part
//! in no quorum for as long as it takes to send it.

pub mod space;
mod space_rules;
mod step;
pub mod two_voters;
pub mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::EntryPayload;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::{ClientWriteResponse, Precondition};
use tokio::time::Instant;

use crate::consensus::types::{Membership, Placement, TypeConfig};
use crate::group::{Group, GroupCore};
use crate::machine::Machine;
use crate::members::step::{Step, next_step, next_step_of_replacement};
use crate::members::view::{Members, View};

/// How often a change checks its progress.
const LOOK: Duration = Duration::from_millis(20);

/// The voters that a group is to have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterGoal {
    /// The node of each replica id.
    pub voters: BTreeMap<u64, u64>,
    /// The voter that a newcomer replaces, and that the next change will remove. The group then keeps its quorum if
    /// both of them fail.
    pub leaving: Option<u64>,
}

/// Why leadership stays.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum TransferError {
    /// This replica does not lead, or its core is gone.
    #[error("not the leader")]
    NotLeader,
    /// It is no voter, lacks too much of the log, or is not heard from.
    #[error("replica {0:x} is not ready to become leader")]
    Unfit(u64),
}

/// Why the voters are not those that were asked for. Whatever the reason, asking again goes on where
/// the change is.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum MembersError {
    /// This replica does not lead (any longer).
    #[error("not the leader; the leader is on node {leader_node:?}")]
    NotLeader {
        /// Where to go, when known.
        leader_node: Option<u64>,
    },
    /// A newcomer did not catch up before the deadline, or is not heard from. It is a learner and goes
    /// on catching up. Or it is a silent voter without which the new voters would have no quorum.
    #[error("replica {replica:x} is {behind} entries behind")]
    Lagging {
        /// The one that is furthest behind.
        replica: u64,
        /// Entries that it has not confirmed.
        behind: u64,
    },
    /// The group cannot have these voters, or not from where it is.
    #[error("rejected: {0}")]
    Refused(String),
    /// The caller did not confirm that it still wants these voters.
    #[error("the metadata did not confirm these voters")]
    Unconfirmed,
    /// The deadline passed, or leadership was lost, while a step was under way.
    #[error("the outcome is unknown")]
    Unknown,
}

impl<M: Machine> Group<M> {
    /// The members, as this replica knows them; the newest that it has heard of, committed or not.
    pub fn members(&self) -> Members {
        self.core().view().members()
    }

    /// The voter that leadership can go to at the least cost: caught up, heard from lately, and with
    /// the most of the log. `None` when this replica does not lead, or no voter is fit.
    ///
    /// Of several that are fit, the one whose node has the highest `preference`. With `wait_for_preferred`
    /// there is no successor while the voter with the highest preference is heard from but not caught up.
    pub fn best_successor<P: Ord>(
        &self,
        wait_for_preferred: bool,
        preference: impl Fn(u64) -> P,
    ) -> Option<u64> {
        let core = self.core();
        core.view()
            .best_successor(core.replica, wait_for_preferred, preference)
    }

    /// Asks the group to hand leadership to a voter.
    ///
    /// # Errors
    /// When this replica does not lead, or the other could not lead at once.
    pub async fn transfer_leader(&self, replica: u64) -> Result<(), TransferError> {
        let view = self.core().view();
        if !view.leads {
            return Err(TransferError::NotLeader);
        }
        if !view.is_fit(replica) {
            return Err(TransferError::Unfit(replica));
        }
        let term = self.leadership().term;
        self.core().transfer_term.store(term, Ordering::Relaxed);
        let transfer = self.core().raft().trigger().transfer_leader(replica).await;
        transfer.map_err(|_| TransferError::NotLeader)
    }

    /// Makes the replicas of `goal` the voters, and the only members; the leader's to do.
    ///
    /// Newcomers must be open on their nodes ([`RaftNode::open_group`]). They are added as learners;
    /// when they have caught up the voters are changed, and all others are removed
    /// altogether. A leader that is not in the goal answers what it owes, and then hands over.
    ///
    /// Asking again is harmless at any time and goes on with what is left to do, also on another
    /// leader; asking for the voters before abandons the change. `Ok` when the change is committed.
    ///
    /// It awaits `is_wanted` before each step. The step has no effect if the members have changed
    /// since that call began, so an outdated goal cannot undo the steps of a later one.
    ///
    /// [`RaftNode::open_group`]: crate::RaftNode::open_group
    pub async fn set_voters_while<F: Future<Output = bool>>(
        &self,
        goal: VoterGoal,
        deadline: Instant,
        is_wanted: impl Fn() -> F,
    ) -> Result<(), MembersError> {
        let change = Change {
            core: self.core(),
            goal: goal.voters,
            leaving: goal.leaving,
            deadline,
        };
        change.run(is_wanted).await
    }
}

/// A change of voters that was asked for.
struct Change<'a> {
    core: &'a Arc<GroupCore>,
    goal: BTreeMap<u64, u64>,
    leaving: Option<u64>,
    deadline: Instant,
}

/// The result of writing a membership.
type Written =
    Result<ClientWriteResponse<TypeConfig>, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>;

impl Change<'_> {
    async fn run<F: Future<Output = bool>>(
        &self,
        is_wanted: impl Fn() -> F,
    ) -> Result<(), MembersError> {
        loop {
            let view = self.look()?;
            let step = match self.leaving {
                Some(leaving) => next_step_of_replacement(&view, &self.goal, leaving),
                None => next_step(&view, &self.goal),
            };
            let step = step.map_err(MembersError::Refused)?;
            if matches!(step, Step::Propose(_) | Step::Join(_)) && !is_wanted().await {
                return Err(MembersError::Unconfirmed);
            }
            let raft = self.core.raft();
            // Two that change the members at once must not undo each other's steps.
            let unchanged = [Precondition::LastMembershipLogId {
                last_membership_log_id: view.log_id,
            }];
            let progress = match step {
                Step::Nothing => Progress::Reached,
                Step::Propose(changes) => {
                    let write = raft.change_membership_if(changes, false, unchanged);
                    self.propose(write).await?
                }
                Step::Join(sets) => {
                    let joint = self.membership_of(sets)?;
                    let write = raft.append_membership(joint, EntryPayload::Blank, unchanged);
                    self.propose(write).await?
                }
                Step::Settle => Progress::Waits(MembersError::Unknown),
                Step::CatchUp { replica, behind } => {
                    Progress::Waits(MembersError::Lagging { replica, behind })
                }
            };
            let waits_for = match progress {
                Progress::Reached => return Ok(()),
                Progress::Committed => continue,
                Progress::Waits(reason) => reason,
            };
            if Instant::now() >= self.deadline {
                return Err(waits_for);
            }
            tokio::time::sleep_until(self.deadline.min(Instant::now() + LOOK)).await;
        }
    }

    fn look(&self) -> Result<View, MembersError> {
        let mut view = self.core.view();
        if !view.leads {
            let leader_node = self.core.leadership.borrow().leader_node;
            return Err(MembersError::NotLeader { leader_node });
        }
        // Before it has applied an entry of its own term it does not know what is committed.
        view.settled &= self.core.leadership.borrow().serving;
        Ok(view)
    }

    /// A membership with these sets of voters, whose only members are those of the goal.
    fn membership_of(&self, sets: Vec<BTreeSet<u64>>) -> Result<Membership, MembersError> {
        let members = self.goal.iter();
        let members = members.map(|(replica, node)| (*replica, Placement { node: *node }));
        Membership::new(sets, members.collect::<BTreeMap<_, _>>())
            .map_err(|error| MembersError::Refused(error.to_string()))
    }

    async fn propose(
        &self,
        write: impl Future<Output = Written>,
    ) -> Result<Progress, MembersError> {
        tracing::trace!(target: "crash_point", "membership_step_begun");
        let Ok(outcome) = tokio::time::timeout_at(self.deadline, write).await else {
            return Err(MembersError::Unknown);
        };
        let error = match outcome {
            Ok(written) => {
                let now = written.membership.as_ref();
                let reached = now.is_some_and(|now| self.is_goal(now));
                return Ok(if reached {
                    tracing::trace!(target: "crash_point", "membership_change_committed");
                    Progress::Reached
                } else {
                    tracing::trace!(target: "crash_point", "membership_step_committed");
                    Progress::Committed
                });
            }
            Err(RaftError::APIError(error)) => error,
            // The core is gone; what it had begun may go on elsewhere.
            Err(RaftError::Fatal(_)) => return Err(MembersError::Unknown),
        };
        match error {
            // A leader that has just begun, or hears from too few, refuses; the next check shows whether it
            // still leads.
            ClientWriteError::ForwardToLeader(_)
            | ClientWriteError::PreconditionFailed(_)
            | ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_)
                | ChangeMembershipError::UncommittedLeaderLog(_),
            ) => Ok(Progress::Waits(MembersError::Unknown)),
            ClientWriteError::LogEntryDiscarded(_) => Err(MembersError::Unknown),
            ClientWriteError::ChangeMembershipError(
                refusal @ (ChangeMembershipError::EmptyMembership(_)
                | ChangeMembershipError::LearnerNotFound(_)
                | ChangeMembershipError::UnsupportedMembershipTransition(_)
                | ChangeMembershipError::NodeMetadataChanged(_)
                | ChangeMembershipError::UnprovenReadWriteIntersection(_)
                | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
                | ChangeMembershipError::UserDefined(_)),
            ) => Err(MembersError::Refused(refusal.to_string())),
        }
    }

    fn is_goal(&self, membership: &Membership) -> bool {
        let sets = membership.get_joint_config();
        let wanted: BTreeSet<u64> = self.goal.keys().copied().collect();
        let members = membership.nodes().map(|(replica, _)| *replica);
        sets.len() == 1 && sets[0] == wanted && members.eq(wanted.iter().copied())
    }
}

/// What came of a step.
enum Progress {
    /// The goal.
    Reached,
    Committed,
    /// It had no effect; later it may. The error is for the caller if the deadline passes first.
    Waits(MembersError),
}
