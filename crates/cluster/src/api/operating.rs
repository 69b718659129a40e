//! What operators change in queues: they pause them, and remove, release and move single messages.
//!
//! Members of earlier releases cannot apply these commands, so they wait until every member knows them.

use std::time::Duration;

use hikyaku_metadata::{
    AcceptTransfers, Feature, FormatLevel, PauseQueue, PauseQueueError, QueueRecord,
};
use hikyaku_queue::{
    ChangeVisibilityError, ChosenMessage, Name, Operation, PartitionId, Place, QueueId,
    Reply as PartitionReply,
};
use tokio::time::Instant;

use super::queues::ControlError;
use crate::metadata::control_plane::ControlUnavailable;
use crate::node::Node;
use crate::router::{CallError, Request};

/// How long a command waits for the format level. A cluster that has just started, or whose last member was just
/// upgraded, raises it within seconds.
const FORMATS_WAIT: Duration = Duration::from_secs(5);

/// The pause between two looks at the level.
const FORMATS_PAUSE: Duration = Duration::from_millis(20);

/// How often a move is tried again after a partition was told to accept it.
const MOVE_ATTEMPTS: usize = 5;

/// Why an operator's change was not made, or not confirmed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OperateError {
    /// Some member of the cluster is of an earlier release.
    #[error("a cluster member runs an older release that does not support this command")]
    EarlierMember,
    /// The leader of this partition does not support the operation.
    #[error("the leader of partition {0} runs a release without this operation")]
    OlderLeader(PartitionId),
    /// The metadata refused or did not answer.
    #[error(transparent)]
    Control(#[from] ControlError<PauseQueueError>),
    /// The partition did not answer.
    #[error(transparent)]
    Call(#[from] CallError),
}

impl From<ControlUnavailable> for OperateError {
    fn from(unavailable: ControlUnavailable) -> Self {
        Self::Control(unavailable.into())
    }
}

impl Node {
    /// Pauses or resumes a queue or a message group. Returns when every partition obeys.
    pub async fn pause_queue(&self, change: PauseQueue) -> Result<(), OperateError> {
        self.wait_for_feature(Feature::Pause).await?;
        let queue = change.queue;
        let version = self.execute(change).await?;
        Ok(self.control().wait_delivered(queue, version).await?)
    }

    /// Removes messages of a queue in one partition. Returns which of them were there.
    pub async fn remove_messages(
        &self,
        queue: &QueueRecord,
        partition: PartitionId,
        messages: Vec<ChosenMessage>,
    ) -> Result<Vec<bool>, OperateError> {
        self.wait_for_feature(Feature::MessageOperations).await?;
        let request = self.request(queue, partition, Operation::Remove { messages });
        match self.router().call(&request).await?.reply {
            PartitionReply::Removed(removed) => Ok(removed),
            reply => Err(super::messages::unexpected(&reply).into()),
        }
    }

    /// Removes the first item of one of a partition's outboxes for a queue. A look at those items gives its place.
    pub async fn remove_outbox_head(
        &self,
        queue: &QueueRecord,
        partition: PartitionId,
        place: Place,
    ) -> Result<(), OperateError> {
        let operation = Operation::remove_outbox_head(queue.descriptor.id, place);
        let request = Request::new(partition, QueueId(0), operation);
        match self.router().call(&request).await?.reply {
            PartitionReply::Recorded => Ok(()),
            reply => Err(super::messages::unexpected(&reply).into()),
        }
    }

    /// Makes in-flight messages of a queue in one partition visible. Each delivery is given by message and receive
    /// number. Returns which of them were ended; the others had ended already.
    pub async fn release_messages(
        &self,
        queue: &QueueRecord,
        partition: PartitionId,
        deliveries: &[(Name, u32)],
    ) -> Result<Vec<bool>, OperateError> {
        let operation = Operation::release(queue.descriptor.id, deliveries);
        let request = Request {
            forced: true,
            ..self.request(queue, partition, operation)
        };
        match self.router().call(&request).await?.reply {
            PartitionReply::VisibilityChanged(results) => {
                if results.contains(&Err(ChangeVisibilityError::ForeignHandle)) {
                    return Err(OperateError::OlderLeader(partition));
                }
                Ok(results.iter().map(Result::is_ok).collect())
            }
            reply => Err(super::messages::unexpected(&reply).into()),
        }
    }

    /// Moves messages of a queue in one partition to another queue of the same kind. Returns which of them were
    /// moved; the others are in flight, or gone.
    pub async fn move_messages(
        &self,
        queue: &QueueRecord,
        partition: PartitionId,
        messages: Vec<ChosenMessage>,
        target: QueueId,
    ) -> Result<Vec<bool>, OperateError> {
        let request = self.request(queue, partition, Operation::Move { messages, target });
        self.run_move(&request, target).await
    }

    /// Like [`Node::move_messages`], including messages in flight. A leader before 0.4.0 leaves those.
    pub async fn force_move_messages(
        &self,
        queue: &QueueRecord,
        partition: PartitionId,
        messages: Vec<ChosenMessage>,
        target: QueueId,
    ) -> Result<Vec<bool>, OperateError> {
        let request = Request {
            forced: true,
            ..self.request(queue, partition, Operation::Move { messages, target })
        };
        self.run_move(&request, target).await
    }

    async fn run_move(
        &self,
        request: &Request,
        target: QueueId,
    ) -> Result<Vec<bool>, OperateError> {
        self.wait_for_feature(Feature::MessageOperations).await?;
        let partition = request.partition;
        if self
            .catalogue()
            .get(target)
            .is_some_and(|target| target.descriptor.keeps_groups_whole())
        {
            self.accept_transfers(target, partition).await?;
        }
        for _ in 0..MOVE_ATTEMPTS {
            match self.router().call(request).await?.reply {
                PartitionReply::Moved(moved) => return Ok(moved),
                PartitionReply::MoveBlocked(_) => self.accept_transfers(target, partition).await?,
                reply => return Err(super::messages::unexpected(&reply).into()),
            }
        }
        Err(CallError::Unavailable { no_effect: true }.into())
    }

    /// Lets a queue accept messages in a partition. Returns when every partition of the queue knows it.
    async fn accept_transfers(
        &self,
        queue: QueueId,
        partition: PartitionId,
    ) -> Result<(), OperateError> {
        let accept = AcceptTransfers { queue, partition };
        let version = self.control().execute(accept).await?;
        let version = version.ok_or(CallError::QueueGone)?;
        Ok(self.control().wait_delivered(queue, version).await?)
    }

    async fn wait_for_feature(&self, feature: Feature) -> Result<(), OperateError> {
        let is_supported = self.confirm_level(feature.level()).await?;
        is_supported
            .then_some(())
            .ok_or(OperateError::EarlierMember)
    }

    /// Like [`Self::wait_for_level`], but false only if the metadata leader confirms it, so a request may be rejected for it.
    pub async fn confirm_level(&self, level: FormatLevel) -> Result<bool, ControlUnavailable> {
        if self.wait_for_level(level).await {
            return Ok(true);
        }
        self.read_barrier().await?;
        Ok(self.catalogue().formats() >= level)
    }

    /// Whether this node's catalogue has this format level, or reaches it within [`FORMATS_WAIT`].
    pub async fn wait_for_level(&self, level: FormatLevel) -> bool {
        let until = Instant::now() + FORMATS_WAIT;
        while self.catalogue().formats() < level {
            if Instant::now() >= until {
                return false;
            }
            tokio::time::sleep(FORMATS_PAUSE).await;
        }
        true
    }
}
