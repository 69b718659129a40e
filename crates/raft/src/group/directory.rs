//! The groups of this node by id.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_tasks::RwLock;
use tokio::sync::Notify;

use crate::group::GroupCore;
use crate::group::failures::Failures;

/// The groups that are open here. Clones share them.
#[derive(Clone, Default)]
pub struct Directory {
    groups: Arc<RwLock<BTreeMap<u64, Arc<GroupCore>>>>,
    opened: Arc<Notify>,
    /// The replicas that cannot run.
    pub failures: Arc<Failures>,
}

/// A request names a replica that is not on this node.
#[derive(Debug, thiserror::Error)]
pub enum NoSuchReplica {
    #[error("this node has no replica of group {0:x}")]
    Group(u64),
    #[error("the local replica of group {group:x} is {here:x}, not {meant:x}")]
    Replica { group: u64, here: u64, meant: u64 },
    #[error("the local replica of group {0:x} may be stale and rejects requests")]
    Unchecked(u64),
}

impl Directory {
    pub fn insert(&self, group: Arc<GroupCore>) {
        self.groups.write().insert(group.id, group);
        self.wake_checker();
    }

    /// Completes [`Self::opened`], so that replicas are checked now.
    pub fn wake_checker(&self) {
        self.opened.notify_one();
    }

    /// Completes when a group was opened since the last time. For one caller.
    pub async fn opened(&self) {
        self.opened.notified().await;
    }

    pub fn remove(&self, group: u64) -> Option<Arc<GroupCore>> {
        self.groups.write().remove(&group)
    }

    pub fn all(&self) -> Vec<Arc<GroupCore>> {
        self.groups.read().values().cloned().collect()
    }

    /// The replica of a group, whichever it is.
    pub fn group(&self, group: u64) -> Option<Arc<GroupCore>> {
        let groups = self.groups.read();
        groups.get(&group).cloned()
    }

    /// The replica that a request of another one is for, if it takes part in its group.
    pub fn get(&self, group: u64, replica: u64) -> Result<Arc<GroupCore>, NoSuchReplica> {
        let groups = self.groups.read();
        let core = groups.get(&group).ok_or(NoSuchReplica::Group(group))?;
        if core.replica != replica {
            return Err(NoSuchReplica::Replica {
                group,
                here: core.replica,
                meant: replica,
            });
        }
        if !core.participation.takes_requests() {
            return Err(NoSuchReplica::Unchecked(group));
        }
        Ok(Arc::clone(core))
    }
}
