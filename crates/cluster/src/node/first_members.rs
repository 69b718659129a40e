//! Gives the groups of a new cluster their first members.
//!
//! All founding nodes compute the same placement, and any of them may give a group its members: the first
//! entry is the same, and Raft elects one leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::{GroupKey, Placement, founding_leaders, founding_placement};
use hikyaku_raft::ProposeError;

use crate::metadata::cluster_view::ClusterView;
use crate::node::local_replicas::LocalReplicas;
use crate::node::settings::StartError;
use crate::state_machines::group_number;

/// How long a group may stay without members before the next node gives it some. Longer than the start of a
/// node and an election.
const FOUNDER_LIMIT: Duration = Duration::from_secs(5);

/// How often to check whether all groups have members.
const FOUNDED_INTERVAL: Duration = Duration::from_millis(200);

impl LocalReplicas {
    /// The placement of the first replicas.
    pub fn founding_placement(&self) -> Placement {
        let founders = self.settings.founders.iter();
        let zones = founders.map(|(node, _)| (*node, String::new())).collect();
        founding_placement(&zones, self.settings.partitions, self.settings.replication)
    }

    /// The first leader of each group gives it its members, and the others learn of it from that node.
    /// If they do not, it may have lost its volume. Then the next one gives the group the same
    /// members, which does no harm should both do it.
    pub async fn found_groups(&self, placement: &Placement) -> Result<(), StartError> {
        for (group, leader) in &founding_leaders(placement) {
            if self.is_closed(*group).await {
                continue;
            }
            let nodes = &placement[group];
            let others = nodes.iter().filter(|node| *node != leader);
            let mut in_turn = std::iter::once(leader).chain(others);
            let place = in_turn.position(|node| *node == self.settings.node);
            let voters: BTreeMap<u64, u64> = nodes.iter().map(|node| (*node, *node)).collect();
            match place {
                None => {}
                Some(0) => {
                    let number = group_number(*group);
                    let founded = self.view.found_group(*group, voters).await;
                    founded.map_err(|source| StartError::Found {
                        group: number,
                        source,
                    })?;
                }
                Some(place) => {
                    let pause = FOUNDER_LIMIT * u32::try_from(place).unwrap_or(u32::MAX);
                    let (view, group) = (Arc::clone(&self.view), *group);
                    let found = move |(view, voters): (Arc<ClusterView>, _)| async move {
                        tokio::time::sleep(pause).await;
                        if view.has_members(group) == Some(false) {
                            tracing::warn!(%group, "bootstrapping a Raft group because its first node has not done so");
                            // Fails if the replica was closed meanwhile, which is fine.
                            drop(view.found_group(group, voters).await);
                        }
                    };
                    if let Some(open) = self.open.lock().await.get_mut(&group) {
                        let supervisor = self.view.peers.supervisor();
                        open.tasks.push(supervisor.spawn_restarting(
                            "group_bootstrap",
                            (view, voters),
                            found,
                        ));
                    }
                }
            }
        }
        Ok(())
    }

    /// Waits until all groups that the founding placed here have their first members.
    pub async fn groups_founded(&self) {
        if !self.settings.founds_groups {
            return;
        }
        let placement = self.founding_placement();
        while placement
            .keys()
            .any(|group| self.view.has_members(*group) == Some(false))
        {
            tokio::time::sleep(FOUNDED_INTERVAL).await;
        }
    }
}

impl ClusterView {
    /// Gives a group its first members, through its replica here.
    async fn found_group(
        &self,
        group: GroupKey,
        voters: BTreeMap<u64, u64>,
    ) -> Result<(), ProposeError> {
        let absent = Err(ProposeError::NotLeader { leader_node: None });
        match group {
            GroupKey::Metadata => match self.control.route().replica() {
                Some(replica) => replica.found(voters).await,
                None => absent,
            },
            GroupKey::Partition(partition) => match self.router.partition(partition) {
                Some(handle) => handle.group().found(voters).await,
                None => absent,
            },
        }
    }

    /// Whether the replica of a group here knows any members; `None` when there is no replica.
    fn has_members(&self, group: GroupKey) -> Option<bool> {
        let members = match group {
            GroupKey::Metadata => self.control.route().replica()?.voters(),
            GroupKey::Partition(partition) => self.router.partition(partition)?.group().voters(),
        };
        Some(!members.is_empty())
    }
}
