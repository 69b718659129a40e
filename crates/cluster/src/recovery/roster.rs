//! Finds the nodes that may have replicas.
//!
//! The local catalogue is not enough. Without a metadata leader it can be old, and lack the nodes that joined later.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use hikyaku_metadata::ClusterRecord;

use super::error::RecoveryError;
use super::timeouts::ANSWER_LIMIT;
use crate::node::Node;

/// The nodes that may have replicas, and are not lost.
pub struct Roster {
    /// The storage nodes that the local catalogue lists.
    pub listed: BTreeSet<u64>,
    /// The nodes that the local catalogue lacks.
    pub unlisted: BTreeSet<u64>,
}

impl Node {
    /// Fails if a node that was named as lost is reachable, or if no reachable node knows it.
    pub(super) async fn roster(&self, lost: &BTreeSet<u64>) -> Result<Roster, RecoveryError> {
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
        let named = listed.union(&unlisted).filter(|node| lost.contains(node));
        let probes = named.map(|&node| async move { self.is_there(node).await.then_some(node) });
        if let Some(reachable) = join_all(probes).await.into_iter().flatten().next() {
            return Err(RecoveryError::NotLost(reachable));
        }
        Ok(Roster {
            listed: &listed - lost,
            unlisted: &unlisted - lost,
        })
    }

    /// The members that a reachable node knows, and that `cluster` lacks.
    async fn unlisted_nodes(&self, cluster: &ClusterRecord, lost: &BTreeSet<u64>) -> BTreeSet<u64> {
        let view = self.view();
        let mut members = BTreeSet::from_iter(self.raft().map(|_| self.id()));
        let mut visited = lost.clone();
        // A response can reveal the addresses of further nodes.
        loop {
            let mut nodes = view.peers.nodes();
            nodes.retain(|node| visited.insert(*node));
            if nodes.is_empty() {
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
