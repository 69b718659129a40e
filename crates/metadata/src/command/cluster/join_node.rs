//! JoinNode: a node joins the cluster, or reports a new address.

use crate::coded::{fields, variants};
use crate::record::node::{NODE_TEXT_BYTES_MAX, NODES_MAX, NodeRecord, NodeState};
use crate::state::ClusterState;
use hikyaku_queue::Feature;

/// Adds a node, or updates a known one. A new node is active; a known one keeps its state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinNode {
    /// The id stored in the node's volume.
    pub node: u64,
    /// `host:port` of its peer listener.
    pub address: String,
    /// Nodes of the same zone may fail together; empty if unknown.
    pub zone: String,
    /// The name in its certificate. A node that changes it must present a certificate with both
    /// names; the node that receives the request checks that.
    pub certificate_name: Option<String>,
    /// Whether it hosts replicas.
    pub storage: bool,
}

/// What the cluster knew of the node before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Joined {
    /// Nothing.
    New,
    /// The node, with another address, zone, certificate or storage role.
    Changed,
    /// The node, with the same data.
    Known,
}

/// Why a node was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum JoinNodeError {
    /// The cluster is not founded.
    #[error("the cluster is not bootstrapped yet")]
    NotFounded,
    /// The node was decommissioned; its old volume must not be used again.
    #[error("node {0:016x} was decommissioned")]
    Decommissioned(u64),
    /// The node has another certificate name.
    #[error("node {0:016x} presented a different certificate name than before")]
    OtherCertificate(u64),
    /// The node hosts replicas and cannot become a pure router.
    #[error("node {node:016x} still has {replicas} replicas, so it cannot join as a router")]
    HasReplicas {
        /// The node.
        node: u64,
        /// How many replicas are on it.
        replicas: u32,
    },
    /// The cluster has had [`NODES_MAX`] nodes.
    #[error(
        "the cluster has reached its limit of {NODES_MAX} nodes, including decommissioned ones"
    )]
    TooManyNodes,
    /// The address, the zone or the certificate name is too long.
    #[error(
        "an address, zone or certificate name of {0} bytes exceeds the maximum of {NODE_TEXT_BYTES_MAX}"
    )]
    TextTooLong(u32),
    /// The node does not support the cluster's format level. The leader checks this before it proposes.
    #[error(
        "the cluster uses format level {0}, which this release does not support: upgrade this node"
    )]
    ReleaseTooOld(u32),
}

impl JoinNode {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<Joined, JoinNodeError> {
        let cluster = state.cluster().ok_or(JoinNodeError::NotFounded)?;
        let known = cluster.node(self.node);
        let node_state = known.map_or(NodeState::Active, |record| record.state);
        if node_state == NodeState::Decommissioned {
            return Err(JoinNodeError::Decommissioned(self.node));
        }
        self.check_texts()?;
        let pinned = known.and_then(|record| record.certificate_name.as_ref());
        let renames =
            state.formats().supports(Feature::CertificateRename) && self.certificate_name.is_some();
        if pinned.is_some() && pinned != self.certificate_name.as_ref() && !renames {
            return Err(JoinNodeError::OtherCertificate(self.node));
        }
        if known.is_none() && cluster.nodes.len() >= NODES_MAX {
            return Err(JoinNodeError::TooManyNodes);
        }
        let replicas = state.replicas_on(self.node) as u32;
        if !self.storage && replicas > 0 {
            let node = self.node;
            return Err(JoinNodeError::HasReplicas { node, replicas });
        }
        let record = NodeRecord {
            node: self.node,
            address: self.address,
            zone: self.zone,
            certificate_name: self.certificate_name,
            storage: self.storage,
            state: node_state,
        };
        let joined = match known {
            None => Joined::New,
            Some(known) if *known == record => return Ok(Joined::Known),
            Some(_) => Joined::Changed,
        };
        state.put_node(record);
        Ok(joined)
    }

    fn check_texts(&self) -> Result<(), JoinNodeError> {
        let certificate_name = self.certificate_name.as_deref().unwrap_or_default();
        let texts = [&*self.address, &*self.zone, certificate_name];
        match texts.into_iter().find(|it| it.len() > NODE_TEXT_BYTES_MAX) {
            None => Ok(()),
            Some(text) => {
                let length = u32::try_from(text.len()).unwrap_or(u32::MAX);
                Err(JoinNodeError::TextTooLong(length))
            }
        }
    }
}

fields! { JoinNode { node, address, zone, certificate_name, storage } }

variants!(Joined, "way to join", {
    1 => New,
    2 => Changed,
    3 => Known,
});

variants!(JoinNodeError, "error of joining", {
    1 => NotFounded,
    2 => Decommissioned(node),
    3 => OtherCertificate(node),
    4 => HasReplicas { node, replicas },
    5 => TooManyNodes,
    6 => TextTooLong(length),
    7 => ReleaseTooOld(level),
});
