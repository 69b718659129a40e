//! The nodes of the cluster.

use super::ClusterState;
use crate::record::node::{NodeRecord, NodeState};
use crate::record::replicas::ReplicaId;

impl ClusterState {
    /// A node by id, decommissioned or not.
    pub fn node(&self, node: u64) -> Option<&NodeRecord> {
        self.cluster()?.node(node)
    }

    /// See [`crate::ClusterRecord::is_bootstrap_replica`].
    pub fn is_bootstrap_replica(&self, replica: ReplicaId) -> bool {
        self.cluster()
            .is_some_and(|cluster| cluster.is_bootstrap_replica(replica))
    }

    /// Adds or replaces the record of a node.
    pub(crate) fn put_node(&mut self, record: NodeRecord) {
        let mut cluster = self
            .cluster()
            .expect("nodes are of founded clusters")
            .clone();
        match cluster.nodes.iter_mut().find(|it| it.node == record.node) {
            Some(known) => *known = record,
            None => cluster.nodes.push(record),
        }
        self.put_cluster(cluster);
    }

    /// The nodes that may be given replicas: all but decommissioned ones.
    pub fn members(&self) -> impl Iterator<Item = u64> {
        let nodes = self.cluster().into_iter().flat_map(|it| &it.nodes);
        let members = nodes.filter(|it| it.state != NodeState::Decommissioned);
        members.map(|it| it.node)
    }
}
