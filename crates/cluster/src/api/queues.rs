//! Queues, for the gateway: create, find, list, change, purge, delete.

use std::sync::Arc;

use hikyaku_metadata::{
    AttributeError, Attributes, CancelMoveTask, CancelMoveTaskError, ChangeOptions,
    ChangeOptionsError, CreateQueue, CreateQueueError, CreateQueueWithin, DeleteQueue,
    DeleteQueueError, Feature, FormatLevel, PurgeQueue, PurgeQueueError, QueueRecord,
    ReplacePolicy, ReplacePolicyError, SetAttributes, SetAttributesError, StartMoveTask,
    StartMoveTaskError, TagQueue, TagQueueError, TenantId, TypedCommand, UntagQueue,
    UntagQueueError,
};
use hikyaku_queue::QueueId;

use crate::metadata::control_plane::ControlUnavailable;
use crate::node::Node;

/// A command for the metadata that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControlError<E: std::error::Error> {
    /// The metadata refused it. Nothing was changed.
    #[error(transparent)]
    Refused(E),
    /// No answer in time. The change may have been made.
    #[error(transparent)]
    Unavailable(ControlUnavailable),
}

impl<E: std::error::Error> From<ControlUnavailable> for ControlError<E> {
    fn from(unavailable: ControlUnavailable) -> Self {
        Self::Unavailable(unavailable)
    }
}

impl Node {
    /// Runs a command that the metadata may reject.
    pub async fn execute<T, E: std::error::Error>(
        &self,
        command: impl TypedCommand<Reply = Result<T, E>>,
    ) -> Result<T, ControlError<E>> {
        let result = self.control().execute(command).await?;
        result.map_err(ControlError::Refused)
    }

    /// Keeps attributes out of the log while some member could not decode them.
    pub async fn check_level<E: std::error::Error + From<AttributeError>>(
        &self,
        attributes: &Attributes,
    ) -> Result<(), ControlError<E>> {
        self.require_level(attributes.tagged.required_level()).await
    }

    async fn require_level<E: std::error::Error + From<AttributeError>>(
        &self,
        level: FormatLevel,
    ) -> Result<(), ControlError<E>> {
        match self.confirm_level(level).await? {
            true => Ok(()),
            false => Err(ControlError::Refused(
                AttributeError::RequiresLevel(level).into(),
            )),
        }
    }

    /// The queue of that name, for operations on messages. The metadata leader is asked only when this node's
    /// copy lacks it.
    pub async fn find_queue(
        &self,
        tenant: TenantId,
        name: &str,
    ) -> Result<Option<Arc<QueueRecord>>, ControlUnavailable> {
        match self.catalogue().find(tenant, name) {
            Some(queue) => Ok(Some(queue)),
            None => self.read_queue(tenant, name).await,
        }
    }

    /// The queue of that name. Sees every change answered before.
    pub async fn read_queue(
        &self,
        tenant: TenantId,
        name: &str,
    ) -> Result<Option<Arc<QueueRecord>>, ControlUnavailable> {
        self.control().barrier().await?;
        Ok(self.catalogue().find(tenant, name))
    }

    /// A tenant's queues by name: those that start with `prefix`, after `after`, at most `limit`. Sees every
    /// change answered before.
    pub async fn list_queues(
        &self,
        tenant: TenantId,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Arc<QueueRecord>>, ControlUnavailable> {
        self.control().barrier().await?;
        Ok(self.catalogue().list(tenant, prefix, after, limit))
    }

    /// Creates a queue, or returns the one that has this name and the same attributes.
    pub async fn create_queue(
        &self,
        queue: CreateQueue,
    ) -> Result<QueueId, ControlError<CreateQueueError>> {
        self.create_queue_within(queue, None).await
    }

    /// Like [`Node::create_queue`], with a limit on the tenant's queues that is enforced once the cluster is finalized.
    pub async fn create_queue_within(
        &self,
        queue: CreateQueue,
        limit: Option<u64>,
    ) -> Result<QueueId, ControlError<CreateQueueError>> {
        self.check_level::<CreateQueueError>(&queue.attributes)
            .await?;
        let is_exact = self.catalogue().formats().supports(Feature::TenantLimits);
        let created = match limit.filter(|_| is_exact) {
            Some(limit) => {
                self.execute(CreateQueueWithin {
                    create: queue,
                    limit,
                })
                .await?
            }
            None => self.execute(queue).await?,
        };
        Ok(created.queue)
    }

    /// Deletes a queue. Returns when no partition serves it any more.
    pub async fn delete_queue(&self, queue: QueueId) -> Result<(), ControlError<DeleteQueueError>> {
        let version = self.execute(DeleteQueue { queue }).await?;
        Ok(self.control().wait_delivered(queue, version).await?)
    }

    /// Removes all messages that were sent before the call. Messages sent meanwhile may be removed too.
    pub async fn purge_queue(&self, queue: QueueId) -> Result<(), ControlError<PurgeQueueError>> {
        let version = self.execute(PurgeQueue { queue }).await?;
        Ok(self.control().wait_delivered(queue, version).await?)
    }

    /// Sets attributes. Returns when every partition applies them.
    pub async fn set_attributes(
        &self,
        change: SetAttributes,
    ) -> Result<(), ControlError<SetAttributesError>> {
        self.check_level::<SetAttributesError>(&change.attributes)
            .await?;
        let queue = change.queue;
        let version = self.execute(change).await?;
        Ok(self.control().wait_delivered(queue, version).await?)
    }

    /// Fails unless the format level lets tags set options.
    pub async fn check_option_tags(&self) -> Result<(), ControlError<SetAttributesError>> {
        self.require_level(Feature::OptionTags.level()).await
    }

    /// Sets attributes and tags, if the queue is still as it was read. Returns when every partition applies them.
    pub async fn change_options(
        &self,
        change: ChangeOptions,
    ) -> Result<(), ControlError<ChangeOptionsError>> {
        let level = change.attributes.tagged.required_level();
        self.require_level::<ChangeOptionsError>(level.max(Feature::OptionTags.level()))
            .await?;
        let queue = change.queue;
        let version = self.execute(change).await?;
        Ok(self.control().wait_delivered(queue, version).await?)
    }

    /// Replaces the access policy of a queue, if it is still the one that was read.
    pub async fn replace_policy(
        &self,
        change: ReplacePolicy,
    ) -> Result<(), ControlError<ReplacePolicyError>> {
        self.execute(change).await
    }

    /// Starts to move dead letters back. Returns when every partition knows which messages to move: later
    /// ones stay.
    pub async fn start_move_task(
        &self,
        start: StartMoveTask,
    ) -> Result<(), ControlError<StartMoveTaskError>> {
        let version = self.execute(start).await?;
        Ok(self.control().wait_delivered(start.queue, version).await?)
    }

    /// Cancels a move task. Returns about how many messages it has moved.
    pub async fn cancel_move_task(
        &self,
        cancel: CancelMoveTask,
    ) -> Result<u64, ControlError<CancelMoveTaskError>> {
        self.execute(cancel).await
    }

    /// Adds tags to a queue.
    pub async fn tag_queue(&self, change: TagQueue) -> Result<(), ControlError<TagQueueError>> {
        self.execute(change).await
    }

    /// Takes tags off a queue.
    pub async fn untag_queue(
        &self,
        change: UntagQueue,
    ) -> Result<(), ControlError<UntagQueueError>> {
        self.execute(change).await
    }
}
