//! Changes of a group's voters and leader, made on the node that leads it.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_raft::{Group, Machine, MembersError, VoterGoal};
use tokio::time::{Instant, timeout_at};

use crate::metadata::cluster_view::ClusterView;
use crate::state_machines::{METADATA_GROUP, group_with_number};

impl ClusterView {
    /// The node that leads the group with this number.
    pub fn leader_of(&self, group: u64) -> Option<u64> {
        if group == METADATA_GROUP {
            return self.control.route().leader().node;
        }
        let route = self.router.routes().iter().find(|it| it.group() == group);
        route?.leader().node
    }

    /// Gives a group that is led here these voters, or says why it cannot.
    pub async fn set_voters_here(
        &self,
        group: u64,
        voters: BTreeMap<u64, u64>,
        budget: Duration,
    ) -> Result<(), String> {
        let absent = || "this node has no replica of the group".to_owned();
        let deadline = Instant::now() + budget;
        if group == METADATA_GROUP {
            let replica = self.control.route().replica().ok_or_else(absent)?;
            return self.set_voters(&replica, group, voters, deadline).await;
        }
        let route = self.router.routes().iter().find(|it| it.group() == group);
        let handle = route.and_then(|route| route.replica()).ok_or_else(absent)?;
        self.set_voters(handle.group(), group, voters, deadline)
            .await
    }

    /// A request can come from a former metadata leader, or be overtaken. It would then undo a step that the metadata has
    /// recorded, such as the removal of a replica. So the current metadata has to confirm each step.
    async fn set_voters<M: Machine>(
        &self,
        replica: &Group<M>,
        group: u64,
        voters: BTreeMap<u64, u64>,
        deadline: Instant,
    ) -> Result<(), String> {
        let is_wanted = || async {
            let barrier = timeout_at(deadline, self.control.barrier()).await;
            let replicas = self.catalogue.replicas(group_with_number(group));
            barrier == Ok(Ok(()))
                && replicas.is_some_and(|replicas| replicas.next_voters() == voters)
        };
        // This also brings the catalogue up to date.
        if !is_wanted().await {
            return Err(MembersError::Unconfirmed.to_string());
        }
        let replicas = self.catalogue.replicas(group_with_number(group));
        let leaving = replicas.and_then(|replicas| replicas.leaving());
        let leaving = leaving.map(|(replica, _)| replica.0);
        let goal = VoterGoal {
            voters: voters.clone(),
            leaving: leaving.filter(|replica| voters.contains_key(replica)),
        };
        let set = replica.set_voters_while(goal, deadline, is_wanted);
        set.await.map_err(|error| error.to_string())
    }

    /// Asks a group that is led here to transfer leadership to a node. Returns whether it was asked.
    pub async fn transfer_here(&self, group: u64, node: u64) -> bool {
        if self.conditions.has_stalled_disk(node) {
            return false;
        }
        if group == METADATA_GROUP {
            return match self.control.route().replica() {
                Some(group) => transfer(&group, node).await,
                None => false,
            };
        }
        let route = self.router.routes().iter().find(|it| it.group() == group);
        match route.and_then(|route| route.replica()) {
            Some(handle) => transfer(handle.group(), node).await,
            None => false,
        }
    }
}

async fn transfer<M: Machine>(group: &Group<M>, node: u64) -> bool {
    let voters = group.voters();
    let Some((replica, _)) = voters.iter().find(|(_, placed)| **placed == node) else {
        return false;
    };
    let asked = group.transfer_leader(*replica).await;
    if let Err(error) = &asked {
        tracing::info!(group = group.id(), node = format_args!("{node:016x}"), %error, "failed to transfer leadership");
    }
    asked.is_ok()
}
