//! The replicas of the cluster's Raft groups.

use super::ClusterState;
use crate::placement::first_replicas::{Placement, place};
use crate::record::cluster::ClusterRecord;
use crate::record::replicas::{GroupKey, Member, MoveStepError, ReplicaId, Replicas};
use std::collections::BTreeMap;

impl ClusterState {
    /// The replicas of a group; none before the cluster is founded.
    pub fn replicas(&self, group: GroupKey) -> Option<&Replicas> {
        self.records.groups.get(&group)
    }

    /// Every group with its replicas, the metadata's first; none before the cluster is founded.
    pub fn groups(&self) -> &BTreeMap<GroupKey, Replicas> {
        &self.records.groups
    }

    /// How many replicas a node has, including joining and leaving ones.
    pub fn replicas_on(&self, node: u64) -> usize {
        let groups = self.records.groups.values();
        groups
            .filter(|replicas| replicas.on(node).is_some())
            .count()
    }

    /// Takes one step of a group's move and returns the new version of its replicas.
    pub(crate) fn step(
        &mut self,
        group: GroupKey,
        step: impl FnOnce(&Replicas) -> Result<Option<BTreeMap<ReplicaId, Member>>, MoveStepError>,
    ) -> Result<u64, MoveStepError> {
        let replicas = self.records.groups.get(&group);
        let replicas = replicas.ok_or(MoveStepError::NoSuchGroup(group))?;
        match step(replicas)? {
            Some(members) => Ok(self.put_members(group, members)),
            None => Ok(replicas.version),
        }
    }

    /// Sets the cluster and the first replicas of every group.
    pub(crate) fn found(&mut self, cluster: ClusterRecord, placement: &Placement) {
        self.put_cluster(cluster);
        self.records.groups = place(placement, self.cluster_revision);
    }

    /// Replaces the replicas of a group and returns their version.
    pub(crate) fn put_members(
        &mut self,
        group: GroupKey,
        members: BTreeMap<ReplicaId, Member>,
    ) -> u64 {
        let revision = self.next_revision();
        let replicas = self
            .records
            .groups
            .get_mut(&group)
            .expect("a move is of a group that exists");
        replicas.members = members;
        replicas.version += 1;
        replicas.revision = revision;
        replicas.version
    }
}
