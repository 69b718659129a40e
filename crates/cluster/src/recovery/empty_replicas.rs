//! The replicas that a recovery recreates empty on this node.
//!
//! A node reports a voter that its volume lacks as damaged, because that voter may have forgotten votes and entries. A
//! replica whose id a recovery has just drawn has forgotten nothing. If the node restarts before it has opened such a
//! replica, it reports the replica, and the next recovery draws another id.

use std::collections::BTreeMap;

use hikyaku_metadata::{GroupKey, ReplicaId};
use hikyaku_proto::node::AllowEmptyReplicaRequest;
use hikyaku_tasks::Mutex;

use crate::state_machines::group_with_number;

/// The latest such replica of each group.
#[derive(Default)]
pub struct EmptyReplicas(Mutex<BTreeMap<GroupKey, ReplicaId>>);

impl EmptyReplicas {
    pub fn allow(&self, request: AllowEmptyReplicaRequest) {
        let group = group_with_number(request.group);
        self.0.lock().insert(group, ReplicaId(request.replica));
    }

    /// Ends the permission. A replica that has been open may have votes and entries to forget.
    pub fn record_opened(&self, group: GroupKey, replica: ReplicaId) {
        let mut replicas = self.0.lock();
        if replicas.get(&group) == Some(&replica) {
            replicas.remove(&group);
        }
    }

    pub fn contains(&self, group: GroupKey, replica: ReplicaId) -> bool {
        self.0.lock().get(&group) == Some(&replica)
    }
}
