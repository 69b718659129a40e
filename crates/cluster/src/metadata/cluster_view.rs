//! What this node knows of the cluster, and its access to the rest of it.

use std::sync::Arc;

use hikyaku_raft::Peers;

use crate::clock::LogClock;
use crate::encryption::data_keys::DataKeys;
use crate::health::Conditions;
use crate::limits::background::Background;
use crate::metadata::catalogue::Catalogue;
use crate::metadata::control_plane::ControlPlane;
use crate::metadata::held_snapshots::HeldSnapshots;
use crate::router::Router;

/// Shared by the tasks of a node.
pub struct ClusterView {
    /// This node.
    pub node: u64,
    /// The other nodes.
    pub peers: Peers,
    /// The partitions and who leads them.
    pub router: Arc<Router>,
    /// The metadata and who leads them.
    pub control: Arc<ControlPlane>,
    /// The copy of the metadata that is read here.
    pub catalogue: Arc<Catalogue>,
    /// Encrypts and decrypts bodies.
    pub keys: Arc<DataKeys>,
    /// The faults that this process has detected.
    pub conditions: Arc<Conditions>,
    /// Shares background work between tenants.
    pub background: Background,
    /// The snapshots that backups are reading.
    pub snapshots: HeldSnapshots,
}

impl ClusterView {
    /// The clocks of the metadata and of all partitions.
    pub fn clocks(&self) -> impl Iterator<Item = &LogClock> {
        let partitions = self.router.routes().iter().map(|route| &**route.clock());
        partitions.chain([&**self.control.route().clock()])
    }
}
