//! Has groups go on that lost most of their replicas for good, when an operator says so.
//!
//! No group decides that by itself: to it, nodes that are gone for good look like nodes that are cut off. So the
//! operator names the lost nodes. All others have to answer, since one that is silent may have the most complete
//! copy of a group.
//!
//! Stale replicas may resume their group by themselves at any moment. So the nodes first hold the stale replicas of the
//! groups to be recovered, and only what the nodes report after that decides.
//!
//! Each group that cannot go on does so from the most complete copy that is left, which becomes its only voter: the
//! metadata first, which are then told that the lost nodes are given up. The groups get new replicas as after any other
//! loss. Each step may be repeated, so a recovery that was cut short goes on when it is asked for again.

pub mod empty_replicas;
mod error;
mod outlook;
mod placement;
pub mod report;
mod roster;
mod survey;
mod timeouts;

use std::collections::{BTreeMap, BTreeSet};

use futures_util::StreamExt;
use hikyaku_metadata::{ClusterRecord, GroupKey, NodeRecord, ReplicaId};
use hikyaku_proto::node::{ContinueAloneRequest, RecoveredLog};
use tokio::time::Instant;

use crate::node::Node;
use crate::state_machines::group_number;
pub use error::RecoveryError;
use error::blocked_by;
use outlook::{Copy, Outlook, outlook};
use report::Rollback;
use survey::Survey;
use timeouts::{SETTLE_INTERVAL, SETTLE_LIMIT};

/// Groups that are recovered at once.
const GROUPS_AT_ONCE: usize = 8;

/// What an operator orders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryOrder {
    /// The nodes that will never come back with their volumes.
    pub lost: BTreeSet<u64>,
    /// Partitions of which no replica is left start anew, without messages.
    pub start_empty: bool,
    /// Nothing is changed.
    pub plan_only: bool,
}

/// A group that could not go on by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredGroup {
    /// The group.
    pub group: GroupKey,
    /// The node whose replica it goes on from, and the index of the last entry there. `None`: no replica is left.
    pub from: Option<(u64, u64)>,
    /// What the recovery may undo; only for the metadata.
    pub rollback: Option<Rollback>,
    /// How many log entries are known to be lost. `None` in a plan, and if unknown.
    pub lost_entries: Option<u64>,
}

/// What is left of the groups, and which of them need a recovery.
struct Plan {
    survey: Survey,
    /// The groups that cannot go on, the metadata first, each with its most complete copy.
    stuck: Vec<(GroupKey, Option<Copy>)>,
    /// The groups that have one voter already.
    alone: Vec<(GroupKey, Copy)>,
}

impl RecoveredGroup {
    fn record(&mut self, log: Option<RecoveredLog>) {
        if let (Some((_, last_index)), Some(log)) = (&mut self.from, log) {
            *last_index = log.last_index;
            self.lost_entries = Some(log.lost_entries);
        }
    }
}

impl Node {
    /// Has all groups go on that cannot do so without the lost nodes. Returns those groups, the metadata first.
    ///
    /// What only lost nodes had is gone. They must never come back with their volumes.
    ///
    /// # Errors
    /// See [`RecoveryError`].
    pub async fn recover(
        &self,
        order: &RecoveryOrder,
    ) -> Result<Vec<RecoveredGroup>, RecoveryError> {
        let roster = self.roster(&order.lost).await?;
        let Plan {
            survey,
            mut stuck,
            alone,
        } = self.plan_and_hold(&roster, order).await?;
        let recovered = stuck.iter().map(|(group, copy)| RecoveredGroup {
            group: *group,
            from: copy.as_ref().map(|copy| {
                let last = copy.replica.last.map_or(0, |(_, index)| index);
                (copy.node, last)
            }),
            rollback: None,
            lost_entries: None,
        });
        let mut recovered: Vec<RecoveredGroup> = recovered.collect();
        if let Some((GroupKey::Metadata, Some(copy))) = stuck.first() {
            let rollback = Rollback::plan(self.view(), copy.node, &order.lost).await;
            recovered[0].rollback = Some(rollback.map_err(RecoveryError::Silent)?);
        }
        if order.plan_only {
            return Ok(recovered);
        }
        // Nothing else can be changed before the metadata have a leader.
        if let Some((GroupKey::Metadata, Some(copy))) = stuck.first() {
            let log = self
                .continue_alone(GroupKey::Metadata, copy, &survey)
                .await?;
            recovered[0].record(log);
            self.leave_metadata_to(copy, survey.copies(GroupKey::Metadata));
        } else if let Some((GroupKey::Metadata, copy)) = alone.first() {
            self.leave_metadata_to(copy, survey.copies(GroupKey::Metadata));
        }
        self.wait_for_metadata().await?;
        self.wait_for_announcements(&survey.nodes()).await;
        let survey = &survey;
        let lost = &order.lost;
        for (group, copy) in &mut stuck {
            if copy.is_none() {
                *copy = self.failed_copy(*group, survey).cloned();
            }
        }
        // The lost nodes are given up first. The groups get new replicas as soon as they have fewer than they should, and
        // those must not be placed on nodes that never come back.
        let mut places = Vec::new();
        for (group, copy) in &stuck {
            places.push(match copy {
                Some(copy) => {
                    // Metadata that was rolled back may not list it, and its node may then drop it.
                    self.register(*group, copy.place()).await;
                    Ok(copy.place())
                }
                None => self.place_anew(*group, lost).await,
            });
        }
        // A group that fails must not keep the others from recovering.
        let mut failures = BTreeMap::new();
        match self.give_up(lost).await {
            Err(error @ RecoveryError::Node(_)) => {
                failures.insert(GroupKey::Metadata, error);
            }
            given_up => given_up?,
        }
        for (group, copy) in alone {
            if let Err(error) = self.finish(group, &copy, survey.copies(group), lost).await {
                failures.insert(group, error);
            }
        }
        let work = stuck.into_iter().zip(places).enumerate();
        let work = work.map(|(position, ((group, copy), place))| async move {
            let recovery = async {
                let place = place?;
                let mut kept = None;
                match copy {
                    Some(_) if group == GroupKey::Metadata => {}
                    Some(copy) => kept = self.continue_alone(group, &copy, survey).await?,
                    None => self.start_empty(group, place, survey).await?,
                }
                self.keep_only(group, place).await.map(|()| kept)
            };
            (position, recovery.await)
        });
        let mut work = futures_util::stream::iter(work).buffer_unordered(GROUPS_AT_ONCE);
        while let Some((position, outcome)) = work.next().await {
            match outcome {
                Ok(kept) => recovered[position].record(kept),
                Err(error) => {
                    failures.insert(recovered[position].group, error);
                }
            }
        }
        RecoveryError::check(failures)?;
        if let Some(rollback) = recovered.first_mut().and_then(|it| it.rollback.as_mut()) {
            rollback.complete(self.view()).await;
        }
        Ok(recovered)
    }

    /// Plans until the stale replicas of all groups in the plan were held before they were examined. A dry run holds none.
    async fn plan_and_hold(
        &self,
        roster: &BTreeSet<u64>,
        order: &RecoveryOrder,
    ) -> Result<Plan, RecoveryError> {
        let mut held = Vec::new();
        // Each further round holds at least one more group.
        loop {
            let survey = self.survey_replicas(roster, &held).await?;
            let plan = self.plan(survey, order)?;
            let stuck = plan.stuck.iter().map(|(group, _)| group_number(*group));
            let unheld: Vec<u64> = stuck.filter(|group| !held.contains(group)).collect();
            if order.plan_only || unheld.is_empty() {
                return Ok(plan);
            }
            held.extend(unheld);
        }
    }

    fn plan(&self, survey: Survey, order: &RecoveryOrder) -> Result<Plan, RecoveryError> {
        let (mut stuck, mut alone) = (Vec::new(), Vec::new());
        for group in self.catalogue().groups().into_keys() {
            let copies = survey.copies(group);
            match outlook(copies) {
                Outlook::GoesOn(copy) => {
                    if copy.is_only_voter() {
                        alone.push((group, copy.clone()));
                    }
                }
                // Such a replica could not be told to step aside, and might later elect a second leader.
                Outlook::Stuck(_)
                    if group == GroupKey::Metadata
                        && let Some(copy) = copies.iter().find(|copy| copy.fails_to_open()) =>
                {
                    let reason = blocked_by(copy.node, "its replica fails to open");
                    return Err(RecoveryError::Replica { group, reason });
                }
                Outlook::Stuck(copy) => stuck.push((group, Some(copy.clone()))),
                Outlook::Lost if group == GroupKey::Metadata => {
                    return Err(RecoveryError::MetadataLost);
                }
                Outlook::Lost if order.plan_only || order.start_empty => stuck.push((group, None)),
                Outlook::Lost => return Err(RecoveryError::NothingLeft(group)),
            }
        }
        Ok(Plan {
            survey,
            stuck,
            alone,
        })
    }

    /// A failed replica without any state starts empty where it is, since there may be no other node. The metadata has to
    /// list that replica, or be able to add it.
    fn failed_copy<'a>(&self, group: GroupKey, survey: &'a Survey) -> Option<&'a Copy> {
        let cluster = self.catalogue().cluster()?;
        let members = self.catalogue().replicas(group)?.members;
        survey.copies(group).iter().find(|copy| {
            let (replica, node) = copy.place();
            let can_be_added = !cluster.is_bootstrap_replica(replica)
                && cluster.node(node).is_some_and(NodeRecord::keeps_replicas);
            copy.replica.has_failed && (members.contains_key(&replica) || can_be_added)
        })
    }

    /// Makes a replica the only voter of its group.
    async fn continue_alone(
        &self,
        group: GroupKey,
        copy: &Copy,
        survey: &Survey,
    ) -> Result<Option<RecoveredLog>, RecoveryError> {
        self.check_entries_remain(group, copy).await?;
        let order = ContinueAloneRequest {
            group: group_number(group),
            replica: copy.replica.replica,
            above_term: survey.known_term(group),
            nodes: survey.copies(group).iter().map(|copy| copy.node).collect(),
        };
        self.make_only_voter(copy.node, order)
            .await
            .map_err(|reason| RecoveryError::Replica { group, reason })
    }

    async fn make_only_voter(
        &self,
        node: u64,
        order: ContinueAloneRequest,
    ) -> Result<Option<RecoveredLog>, String> {
        let recovered = match self.raft() {
            Some(raft) if node == self.id() => raft.recover_replica(order).await,
            Some(_) | None => self.view().peers.recover_replica(node, order).await,
        };
        recovered.map_err(|reason| blocked_by(node, &reason))
    }

    /// Gives up the local replica of the metadata if it is left out. While that replica is open, this node expects the
    /// log time from it, and can send no command.
    fn leave_metadata_to(&self, only_voter: &Copy, copies: &[Copy]) {
        let local = copies.iter().find(|copy| copy.node == self.id());
        if let Some(raft) = self.raft()
            && local.is_some_and(|copy| copy.is_left_out_by(only_voter))
        {
            raft.give_up_left_out(group_number(GroupKey::Metadata));
        }
    }

    async fn wait_for_metadata(&self) -> Result<(), RecoveryError> {
        let deadline = Instant::now() + SETTLE_LIMIT;
        while self.control().barrier().await.is_err() {
            if Instant::now() >= deadline {
                return Err(RecoveryError::Metadata);
            }
            tokio::time::sleep(SETTLE_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits until the metadata lists these nodes. A node that the metadata has lost announces itself again. If it does
    /// not, only the groups that continue from its replicas fail.
    async fn wait_for_announcements(&self, nodes: &BTreeSet<u64>) {
        let deadline = Instant::now() + SETTLE_LIMIT;
        let lists_all =
            |cluster: ClusterRecord| nodes.iter().all(|node| cluster.node(*node).is_some());
        while !self.catalogue().cluster().is_some_and(lists_all) && Instant::now() < deadline {
            tokio::time::sleep(SETTLE_INTERVAL).await;
        }
    }

    /// Makes a new, empty replica the only voter of its group.
    async fn start_empty(
        &self,
        group: GroupKey,
        (replica, node): (ReplicaId, u64),
        survey: &Survey,
    ) -> Result<(), RecoveryError> {
        tracing::warn!(%group, "no replica survives; recreating the group empty");
        let order = ContinueAloneRequest {
            group: group_number(group),
            replica: replica.0,
            above_term: survey.known_term(group),
            nodes: vec![node],
        };
        let deadline = Instant::now() + SETTLE_LIMIT;
        // The node opens the replica when it hears of it.
        while let Err(reason) = self.make_only_voter(node, order.clone()).await {
            if Instant::now() >= deadline {
                return Err(RecoveryError::Replica { group, reason });
            }
            tokio::time::sleep(SETTLE_INTERVAL).await;
        }
        Ok(())
    }
}
