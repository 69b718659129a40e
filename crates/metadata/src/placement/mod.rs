//! Placement: of queues on partitions, and of the replicas of Raft groups on nodes.

pub(crate) mod balancer;
pub(crate) mod first_replicas;
pub(crate) mod recovery;
pub(crate) mod rows;
pub(crate) mod spread;
