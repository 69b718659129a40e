//! Finds the nodes that may have replicas.
//!
//! The local catalogue is not enough. Without a metadata leader it can be old, and lack the nodes that joined later.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use hikyaku_metadata::ClusterRecord;

use super::error::RecoveryError;
use super::timeouts::ANSWER_LIMIT;
use crate::node::Node;

impl Node {
    /// The nodes that may have replicas, and are not lost. Fails if a node that was named as lost is reachable or unknown,
    /// or if a node that the local catalogue lacks is neither reachable nor named as lost.
    pub(super) async fn roster(
        &self,
        lost: &BTreeSet<u64>,
    ) -> Result<BTreeSet<u64>, RecoveryError> {
        let cluster = self.catalogue().cluster().ok_or(RecoveryError::Unfounded)?;
        let unlisted = self.unlisted_nodes(&cluster, lost).await;
        let is_known = |node: u64| cluster.node(node).is_some() || unlisted.contains(&node);
        if let Some(node) = lost.iter().find(|node| !is_known(**node)) {
            return Err(RecoveryError::NoSuchNode(*node));
        }
        let records = cluster.nodes.iter();
        let listed: BTreeSet<u64> = records
            .filter(|record| record.is_member() && record.storage)
            .map(|record| record.node)
            .collect();
        let nodes = &listed | &unlisted;
        let probed = &(&nodes & lost) | &unlisted;
        let probes = probed
            .into_iter()
            .map(|node| async move { self.is_there(node).await.then_some(node) });
        let reachable: BTreeSet<u64> = join_all(probes).await.into_iter().flatten().collect();
        if let Some(node) = reachable.intersection(lost).next() {
            return Err(RecoveryError::NotLost(*node));
        }
        let silent = &(&unlisted - lost) - &reachable;
        if !silent.is_empty() {
            return Err(RecoveryError::SilentUnlisted(silent));
        }
        Ok(&nodes - lost)
    }

    /// The members that `cluster` lacks, but that this node has met or that a reachable node lists.
    async fn unlisted_nodes(&self, cluster: &ClusterRecord, lost: &BTreeSet<u64>) -> BTreeSet<u64> {
        let view = self.view();
        let mut members = BTreeSet::from_iter(self.raft().map(|_| self.id()));
        let mut visited = lost.clone();
        // A response can reveal the addresses of further nodes.
        loop {
            let mut nodes = view.peers.nodes();
            nodes.retain(|node| visited.insert(*node));
            if nodes.is_empty() {
                members.extend(view.peers.nodes());
                members.retain(|node| cluster.node(*node).is_none());
                return members;
            }
            let addresses = nodes
                .into_iter()
                .filter_map(|node| view.peers.address(node));
            let requests = addresses
                .map(|address| async move { view.meet_members_at(&address, ANSWER_LIMIT).await });
            members.extend(join_all(requests).await.into_iter().flatten());
        }
    }

    async fn is_there(&self, node: u64) -> bool {
        node == self.id() || self.view().peers.is_there(node, ANSWER_LIMIT).await
    }
}
