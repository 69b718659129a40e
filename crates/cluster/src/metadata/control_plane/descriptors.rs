//! Reads a queue's newest descriptor, and waits until the queue's partitions have a descriptor.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hikyaku_metadata::Metadata;
use hikyaku_proto::node as wire;
use hikyaku_queue::{Descriptor, QueueId};
use hikyaku_raft::Group;
use tokio::time::Instant;

use super::{ATTEMPT_LIMIT, ControlPlane, ControlUnavailable, LAST_PAUSE, NotHere};
use crate::clock::millis;
use crate::state_machines::MetadataMachine;

/// What the metadata knows about a queue id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Description {
    /// The newest descriptor of a live or a recently deleted queue.
    Known(Box<Descriptor>),
    /// The queue was deleted a while ago, and never returns.
    Forgotten,
    /// No queue has got this id yet. If a rollback has lost a queue with this id, the metadata may still recreate that queue.
    Unassigned,
}

impl Description {
    fn of(metadata: &Metadata, queue: QueueId) -> Self {
        match metadata.descriptor(queue) {
            Some(descriptor) => Self::Known(Box::new(descriptor.clone())),
            None if queue < metadata.next_queue() => Self::Forgotten,
            None => Self::Unassigned,
        }
    }

    /// The form in which the metadata leader sends it.
    pub(crate) fn to_wire(&self) -> wire::Described {
        let descriptor = match self {
            Self::Known(descriptor) => descriptor.encode().into(),
            Self::Forgotten | Self::Unassigned => Bytes::new(),
        };
        wire::Described {
            descriptor,
            is_unassigned: *self == Self::Unassigned,
        }
    }

    /// `None` if the descriptor cannot be decoded.
    fn from_wire(described: &wire::Described) -> Option<Self> {
        if described.is_unassigned {
            return Some(Self::Unassigned);
        }
        if described.descriptor.is_empty() {
            return Some(Self::Forgotten);
        }
        let descriptor = Descriptor::decode(&described.descriptor)
            .inspect_err(|error| tracing::error!(%error, "failed to decode a queue descriptor"));
        Some(Self::Known(Box::new(descriptor.ok()?)))
    }
}

impl ControlPlane {
    /// Waits until every partition of the queue has this version of its descriptor.
    pub fn wait_delivered(
        &self,
        queue: QueueId,
        version: u64,
    ) -> BoxFuture<'_, Result<(), ControlUnavailable>> {
        Box::pin(async move {
            if let Some(delivered) = self.delivered_here(queue, version, self.budget).await {
                return if delivered {
                    Ok(())
                } else {
                    Err(ControlUnavailable)
                };
            }
            let deadline = Instant::now() + self.budget;
            while Instant::now() < deadline {
                let limit = ATTEMPT_LIMIT.min(deadline.saturating_duration_since(Instant::now()));
                let request = wire::DeliveredRequest {
                    queue: queue.0,
                    version,
                    budget_ms: millis(limit),
                };
                if let Some(leader) = self.route.leader().node
                    && let delivery = self.peers.delivered(leader, request, limit)
                    && let Some(Ok(answer)) = self.route.unless_replaced(leader, delivery).await
                    && answer.delivered
                {
                    return Ok(());
                }
                self.wait_for_change(LAST_PAUSE).await;
            }
            Err(ControlUnavailable)
        })
    }

    /// Whether the descriptor reaches every partition within `budget`, as the replica here sees it; `None`
    /// when there is no current replica here.
    pub async fn delivered_here(
        &self,
        queue: QueueId,
        version: u64,
        budget: Duration,
    ) -> Option<bool> {
        let group = self.current_replica()?;
        let mut applied = group.watch_applied();
        let delivered = async {
            while !group.with_machine(|machine| machine.0.is_delivered(queue, version)) {
                if applied.changed().await.is_err() {
                    return false;
                }
            }
            true
        };
        Some(
            tokio::time::timeout(budget, delivered)
                .await
                .unwrap_or(false),
        )
    }

    /// The newest descriptor of a queue, even of a deleted one.
    pub fn describe(
        &self,
        queue: QueueId,
    ) -> BoxFuture<'_, Result<Description, ControlUnavailable>> {
        Box::pin(async move {
            if self.current_replica().is_some() {
                self.barrier().await?;
                if let Some(group) = self.current_replica() {
                    return Ok(group.with_machine(|machine| Description::of(&machine.0, queue)));
                }
            }
            let deadline = Instant::now() + self.budget;
            loop {
                if let Some(description) = self.describe_there(queue).await {
                    return Ok(description);
                }
                if Instant::now() + LAST_PAUSE >= deadline {
                    return Err(ControlUnavailable);
                }
                self.wait_for_change(LAST_PAUSE).await;
            }
        })
    }

    async fn describe_there(&self, queue: QueueId) -> Option<Description> {
        let leader = self.route.leader().node?;
        let request = wire::DescribeRequest { queue: queue.0 };
        let answer = self.peers.describe(leader, request, ATTEMPT_LIMIT);
        let answer = self.route.unless_replaced(leader, answer).await?;
        let wire::describe_response::Result::Described(described) = answer.ok()?.result? else {
            return None;
        };
        Description::from_wire(&described)
    }

    /// The newest descriptor of a queue, if this node leads the metadata.
    pub async fn describe_here(&self, queue: QueueId) -> Result<Description, NotHere> {
        self.barrier_here().await?;
        let look = |metadata: &Metadata| Description::of(metadata, queue);
        self.with_metadata(look).ok_or_else(|| self.elsewhere())
    }

    /// The replica here, if it is at least as new as the copy. One that is joining or leaving the group may
    /// be older.
    fn current_replica(&self) -> Option<Group<MetadataMachine>> {
        let group = self.route.replica()?;
        let applied = group.watch_applied().borrow().index;
        (applied >= *self.catalogue.watch_synced().borrow()).then_some(group)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_description_survives_the_wire() {
        let known = Description::Known(Box::new(Descriptor::of_a_gone_queue(QueueId(7))));
        for description in [known, Description::Forgotten, Description::Unassigned] {
            let received = Description::from_wire(&description.to_wire());
            assert_eq!(received, Some(description));
        }
    }
}
