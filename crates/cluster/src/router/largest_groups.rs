//! The largest message groups of a queue, requested from a partition's leader.

use hikyaku_proto::node as wire;
use hikyaku_queue::{GroupBacklog, PartitionId, QueueId};

use super::peek::{limit_from_wire, limit_to_wire};
use super::{ATTEMPT_LIMIT, CallError, Router};
use crate::partition::LargestGroups;

impl Router {
    /// The largest groups of a queue in a partition; `None` if its leader runs a release before 0.12.0.
    pub async fn largest_groups(
        &self,
        partition: PartitionId,
        queue: QueueId,
    ) -> Result<Option<LargestGroups>, CallError> {
        use wire::counts_response::Result as Response;
        let attempt = || async move {
            let route = self.route(partition)?;
            let leader = route.leader().node?;
            if leader == self.node {
                let handle = route
                    .replica()
                    .filter(|handle| handle.leadership().serving)?;
                return Some(Some(handle.largest_groups(queue).await));
            }
            let request = wire::CountsRequest {
                partition: partition.0,
                queue: queue.0,
                by_group: true,
                partitions: Vec::new(),
            };
            let response = self.peers.queue_counts(leader, request, ATTEMPT_LIMIT);
            match response.await.ok()?.result? {
                Response::Groups(groups) => Some(Some(groups_from_wire(groups))),
                Response::Counts(_) => Some(None),
                Response::Retry(_) => None,
            }
        };
        self.retry_read(partition, attempt).await
    }
}

/// The groups in a leader's response.
pub fn groups_to_wire(largest: LargestGroups) -> wire::LargestGroups {
    let groups = largest.groups.into_iter().map(|group| wire::GroupBacklog {
        held_by: limit_to_wire(group.held_by).into(),
        id: group.id,
        waiting: group.waiting,
        in_flight: group.in_flight,
    });
    wire::LargestGroups {
        groups: groups.collect(),
        queue_held_by: limit_to_wire(largest.queue_held_by).into(),
    }
}

fn groups_from_wire(largest: wire::LargestGroups) -> LargestGroups {
    let queue_held_by = limit_from_wire(largest.queue_held_by());
    let groups = largest.groups.into_iter().map(|group| GroupBacklog {
        held_by: limit_from_wire(group.held_by()),
        id: group.id,
        waiting: group.waiting,
        in_flight: group.in_flight,
    });
    LargestGroups {
        groups: groups.collect(),
        queue_held_by,
    }
}
