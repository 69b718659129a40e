//! SetReplication: how many replicas each group is to have.

use crate::coded::{fields, variants};
use crate::record::replicas::MAX_REPLICATION;
use crate::state::ClusterState;

/// Sets how many replicas each group is to have; they are added or removed one by one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetReplication {
    /// The number, 1 to 7. If there are fewer storage nodes, groups get more replicas when nodes
    /// join.
    pub replication: u8,
}

/// Why the number was not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SetReplicationError {
    /// There is no cluster.
    #[error("the cluster is not bootstrapped yet")]
    NotFounded,
    /// The number is not from 1 to 7.
    #[error("the replication factor must be from 1 to {MAX_REPLICATION}, not {0}")]
    OutOfRange(u8),
}

impl SetReplication {
    pub(crate) fn apply(self, state: &mut ClusterState) -> Result<(), SetReplicationError> {
        let cluster = state.cluster().ok_or(SetReplicationError::NotFounded)?;
        if !(1..=MAX_REPLICATION).contains(&self.replication) {
            return Err(SetReplicationError::OutOfRange(self.replication));
        }
        if cluster.replication != self.replication {
            let mut cluster = cluster.clone();
            cluster.replication = self.replication;
            state.put_cluster(cluster);
        }
        Ok(())
    }
}

fields! { SetReplication { replication } }

variants!(SetReplicationError, "error of setting the replication", {
    1 => NotFounded,
    2 => OutOfRange(replication),
});
