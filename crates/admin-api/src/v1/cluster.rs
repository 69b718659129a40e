//! The status of the cluster.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The status of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Cluster {
    /// Its id.
    pub id: String,
    /// Whether it has no problems.
    pub healthy: bool,
    /// Its problems, each with its remedy. The wording may change.
    pub problems: Vec<String>,
    /// The queues, topics and buses that one partition limits, each with its remedy. The wording may change.
    #[serde(default)]
    pub bottlenecks: Vec<String>,
    /// How many more nodes may fail while every queue stays available.
    pub fault_tolerance: u64,
    /// The replication factor.
    pub replication: u32,
    /// The format level in effect.
    pub format_level: Option<u32>,
    /// Whether `hikyaku cluster finalize` would raise the format level.
    pub finalize_pending: Option<bool>,
    /// Whether new messages are encrypted at rest.
    pub encrypts: Option<bool>,
    /// Its nodes, except decommissioned ones.
    pub nodes: Vec<ClusterNode>,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ClusterNode {
    /// Its id.
    pub id: String,
    /// Its peer address.
    pub address: String,
    /// Its zone.
    pub zone: Option<String>,
    /// `active`, `cordoned`, `draining` or `decommissioning`.
    pub state: String,
    /// Whether it responded during this request.
    pub reachable: bool,
    /// The version and commit of its binary.
    pub release: Option<String>,
    /// The number of its replicas.
    pub replicas: u32,
    /// The number of Raft groups that it leads.
    pub leaders: u32,
    /// The free space on its disk.
    pub free_bytes: Option<u64>,
    /// How much of its CPU limit it has used in about the last ten seconds.
    pub cpu_percent: Option<u32>,
}
