//! Collects what the remaining nodes have of each group.

use std::collections::{BTreeMap, BTreeSet};

use hikyaku_metadata::GroupKey;
use hikyaku_raft::Survivor;
use tokio::time::Instant;

use super::error::{RecoveryError, blocked_by};
use super::outlook::{Copy, discard_superseded};
use super::timeouts::{ANSWER_LIMIT, SETTLE_INTERVAL, SETTLE_LIMIT};
use crate::node::Node;
use crate::state_machines::{group_number, group_with_number};

/// The replicas that are left, by group.
#[derive(Default)]
pub struct Survey {
    copies: BTreeMap<GroupKey, Vec<Copy>>,
    known_terms: BTreeMap<GroupKey, u64>,
}

impl Survey {
    /// The replicas of a group that have not been superseded.
    pub fn copies(&self, group: GroupKey) -> &[Copy] {
        self.copies.get(&group).map_or(&[], Vec::as_slice)
    }

    /// The nodes that have a replica.
    pub fn nodes(&self) -> BTreeSet<u64> {
        self.copies
            .values()
            .flatten()
            .map(|copy| copy.node)
            .collect()
    }

    /// The highest term that any replica knows, superseded or not. A group has to continue above that term. Otherwise a
    /// later recovery could prefer a superseded replica to the group's new entries.
    pub fn known_term(&self, group: GroupKey) -> u64 {
        self.known_terms.get(&group).copied().unwrap_or(0)
    }

    fn add(&mut self, copy: Copy) {
        let group = group_with_number(copy.replica.group);
        let known_term = self.known_term(group).max(copy.replica.known_term);
        self.known_terms.insert(group, known_term);
        self.copies.entry(group).or_default().push(copy);
    }
}

impl Node {
    /// Queries all nodes of the roster. Each node first holds its stale replicas of the groups `held`.
    pub(super) async fn survey_replicas(
        &self,
        roster: &BTreeSet<u64>,
        held: &[u64],
    ) -> Result<Survey, RecoveryError> {
        let requests = roster
            .iter()
            .map(|&node| async move { (node, self.survivors_on(node, held).await) });
        let mut survey = Survey::default();
        for (node, survivors) in futures_util::future::join_all(requests).await {
            for replica in survivors? {
                survey.add(Copy { node, replica });
            }
        }
        for (group, copies) in &mut survey.copies {
            let replicas = self.catalogue().replicas(*group);
            let members = replicas.map(|replicas| replicas.members);
            discard_superseded(copies, &members.unwrap_or_default());
        }
        Ok(survey)
    }

    /// Fails if a replica has lost entries since the survey. A release before 0.32.1 can delete a replica that the
    /// recovered metadata does not list, and then opens the replica empty when the recovery lists it.
    pub(super) async fn check_entries_remain(
        &self,
        group: GroupKey,
        copy: &Copy,
    ) -> Result<(), RecoveryError> {
        let failure = |reason: &str| RecoveryError::Replica {
            group,
            reason: blocked_by(copy.node, reason),
        };
        let deadline = Instant::now() + SETTLE_LIMIT;
        // A node lists no replica while it reopens one that this recovery has chosen for another group.
        let survivors = loop {
            match self.survivors_on(copy.node, &[]).await {
                Ok(survivors) => break survivors,
                Err(_) if Instant::now() < deadline => tokio::time::sleep(SETTLE_INTERVAL).await,
                Err(RecoveryError::Silent(cause)) => {
                    return Err(failure(&format!(
                        "it did not list its replicas ({cause}); run the command again"
                    )));
                }
                Err(_) => {
                    return Err(failure(
                        "it is still opening its replicas; run the command again",
                    ));
                }
            }
        };
        let current = survivors.iter().find(|survivor| {
            survivor.group == group_number(group) && survivor.replica == copy.replica.replica
        });
        if current.and_then(|survivor| survivor.last) >= copy.replica.last {
            return Ok(());
        }
        Err(failure("its replica was deleted; run the command again"))
    }

    async fn survivors_on(&self, node: u64, held: &[u64]) -> Result<Vec<Survivor>, RecoveryError> {
        match self.raft() {
            Some(raft) if node == self.id() => {
                raft.hold_stale_replicas(held);
                raft.survivors().ok_or(RecoveryError::Opening)
            }
            Some(_) | None => {
                let peers = &self.view().peers;
                let request = peers.hold_and_list_survivors(node, held.to_vec(), ANSWER_LIMIT);
                request.await.map_err(RecoveryError::Silent)
            }
        }
    }
}
