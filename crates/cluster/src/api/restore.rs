//! The commands of a restore: they add prepared messages and timers to partitions, and open or abandon a queue.

use std::iter::Peekable;

use bytes::Bytes;
use futures_util::future::try_join_all;
use hikyaku_metadata::{
    DeleteQueueError, Feature, FinishRestore, QueueRecord, RestoreError, TenantRecord,
};
use hikyaku_queue::{
    Operation, PartitionId, PutTimer, PutTimers, QueueId, Reply, Restore, RestoredMessage,
};

use super::messages::unexpected;
use super::queues::ControlError;
use crate::encryption::error::KeyError;
use crate::encryption::supplied_keys::SuppliedKeys;
use crate::metadata::control_plane::ControlUnavailable;
use crate::node::Node;
use crate::partition::DELIVERED_MAX;
use crate::router::{CallError, Request};

/// About the most bytes of bodies in one command.
const COMMAND_BYTES: usize = 512 << 10;

/// A message that is ready for its partition: its number, its part of the command, and its body with the time of sending.
pub type Prepared = (u64, RestoredMessage, Bytes);

impl Node {
    /// Whether the cluster's format level allows a restore. No command of a restore may be proposed otherwise.
    pub async fn supports_restore(&self) -> Result<bool, ControlUnavailable> {
        self.confirm_level(Feature::Restore.level()).await
    }

    /// Unwraps the data keys of a record for one request. Fails only if the key service is unreachable.
    pub async fn supply_keys(
        &self,
        owner: &TenantRecord,
        keys: &mut SuppliedKeys,
    ) -> Result<(), KeyError> {
        keys.add(owner, &self.view().keys).await
    }

    /// Takes the items of the next command: at least one, if there is any.
    fn next_command<T>(
        &self,
        rest: &mut Peekable<impl Iterator<Item = (T, Bytes)>>,
    ) -> (Vec<T>, Vec<Bytes>) {
        let bytes_max = COMMAND_BYTES.min(self.view().peers.batch_bytes() / 2);
        let (mut items, mut bodies, mut bytes) = (Vec::new(), Vec::new(), 0);
        while let Some((item, body)) = rest.next_if(|(_, body)| {
            bodies.is_empty() || (bodies.len() < DELIVERED_MAX && bytes + body.len() <= bytes_max)
        }) {
            bytes += body.len();
            items.push(item);
            bodies.push(body);
        }
        (items, bodies)
    }

    /// Adds timers with their sealed definitions to one partition of a schedule group.
    pub async fn restore_timers(
        &self,
        group: &QueueRecord,
        partition: PartitionId,
        timers: Vec<(PutTimer, Bytes)>,
    ) -> Result<(), CallError> {
        let mut rest = timers.into_iter().peekable();
        while rest.peek().is_some() {
            let (timers, bodies) = self.next_command(&mut rest);
            let operation = Operation::PutTimers(PutTimers {
                timers,
                timers_max: None,
            });
            let request = Request {
                bodies,
                ..self.request(group, partition, operation)
            };
            match self.router().call(&request).await?.reply {
                Reply::TimersChanged(_) => {}
                reply => return Err(unexpected(&reply)),
            }
        }
        Ok(())
    }

    /// Adds messages to one partition of a queue, in order. Returns its high-water mark.
    pub async fn restore_into(
        &self,
        queue: &QueueRecord,
        partition: PartitionId,
        messages: Vec<Prepared>,
    ) -> Result<u64, CallError> {
        let numbered = |(number, message, body): Prepared| ((number, message), body);
        let mut rest = messages.into_iter().map(numbered).peekable();
        loop {
            let (messages, bodies) = self.next_command(&mut rest);
            let request = Request {
                bodies,
                ..self.request(queue, partition, Operation::Restore(Restore { messages }))
            };
            match self.router().call(&request).await?.reply {
                Reply::Restored { mark } if rest.peek().is_none() => return Ok(mark),
                Reply::Restored { .. } => {}
                reply => return Err(unexpected(&reply)),
            }
        }
    }

    /// The highest number that a partition of the queue has taken.
    pub async fn restore_mark(&self, queue: &QueueRecord) -> Result<u64, CallError> {
        let spread = queue.descriptor.spread.iter();
        let marks = try_join_all(spread.map(|it| self.restore_into(queue, *it, Vec::new())));
        Ok(marks.await?.into_iter().max().unwrap_or(0))
    }

    /// Deletes a queue, topic or buffer, unless this node's catalogue shows its restore as finished.
    pub async fn abandon_restore(&self, queue: QueueId) -> Result<(), ControlUnavailable> {
        let record = self.catalogue().get(queue);
        if !record.is_some_and(|record| record.is_restoring()) {
            return Ok(());
        }
        match self.delete_queue(queue).await {
            Ok(()) | Err(ControlError::Refused(DeleteQueueError::NoSuchQueue(_))) => Ok(()),
            Err(ControlError::Unavailable(error)) => Err(error),
        }
    }

    /// Opens a restored queue. Returns when every partition knows.
    pub async fn finish_restore(
        &self,
        finish: FinishRestore,
    ) -> Result<(), ControlError<RestoreError>> {
        let version = self.execute(finish).await?;
        Ok(self.control().wait_delivered(finish.queue, version).await?)
    }
}
