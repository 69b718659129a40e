//! Adds the messages of a backup to the queues that a restore has created.
//!
//! Each is decrypted, and encrypted again if this cluster encrypts. A message goes to the same partition on every
//! attempt, whose high-water mark skips it if it is already there.

use std::collections::BTreeMap;
use std::iter::Peekable;

use bytes::Bytes;
use futures_util::future::try_join_all;
use hikyaku_metadata::{
    DeleteQueueError, Feature, FinishRestore, KeyRing, MergeKeyRing, QueueRecord, RestoreError,
    TenantId, TenantRecord,
};
use hikyaku_queue::{
    Item, MessageState, Name, Operation, PartitionId, PutTimer, PutTimers, QueueId, Reply, Restore,
    RestoredAs, RestoredMessage,
};

use super::messages::unexpected;
use super::queues::ControlError;
use crate::encryption::cipher::is_ciphertext;
use crate::encryption::error::KeyError;
use crate::encryption::supplied_keys::SuppliedKeys;
use crate::metadata::control_plane::ControlUnavailable;
use crate::node::Node;
use crate::partition::{DELIVERED_MAX, SENT_AT_BYTES, stamp, unstamp};
use crate::router::{CallError, Request};

/// About the most bytes of bodies in one command.
const COMMAND_BYTES: usize = 512 << 10;

/// A message of a backup.
#[derive(Clone, Debug)]
pub struct Incoming {
    /// Its position among the messages of its queue, from 1.
    pub number: u64,
    /// What it was.
    pub kind: IncomingKind,
    /// Its body as it was stored.
    pub body: Bytes,
}

/// What a message of a backup was.
#[derive(Clone, Debug)]
pub enum IncomingKind {
    /// A message in a queue.
    Waiting {
        /// What the queue knew of it.
        state: MessageState,
        /// The time of its send, if that is not the one stored with the body.
        sent_at_ms: Option<u64>,
        /// The partition and the name of its latest redrive.
        redriven: Option<(PartitionId, Name)>,
    },
    /// A message of a history, with its wall-clock time.
    History(u64),
    /// An outbox item, with the `SequenceNumber` of its publish.
    Item(Item, u64),
    /// A schedule. Its size is set from its body.
    Timer(PutTimer),
}

/// What an [`Incoming`] becomes in this cluster.
enum Decoded {
    /// With its time of sending.
    Message(RestoredMessage, u64),
    Timer(PutTimer),
}

/// Why messages were not restored.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RestoreMessagesError {
    /// A message can never be read here. Nothing of the batch was added.
    #[error("a message cannot be read: {0}")]
    Unreadable(String),
    /// The batch may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// A partition did not accept its messages.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// A message that is ready for its partition: its number, its part of the command, and its body with the time of sending.
pub(crate) type Prepared = (u64, RestoredMessage, Bytes);

impl Node {
    /// Whether the cluster's format level allows a restore. No command of a restore may be proposed otherwise.
    pub async fn supports_restore(&self) -> bool {
        self.wait_for_level(Feature::Restore.level()).await
    }

    /// Unwraps the data keys of a record for one request. Fails only if the key service is unreachable.
    pub async fn supply_keys(
        &self,
        owner: &TenantRecord,
        keys: &mut SuppliedKeys,
    ) -> Result<(), KeyError> {
        keys.add(owner, &self.view().keys).await
    }

    /// Like [`Node::restore_messages`], but stores nothing. The queue need not exist.
    pub async fn check_messages(
        &self,
        queue: &QueueRecord,
        messages: Vec<Incoming>,
        keys: &SuppliedKeys,
        skips_unreadable: bool,
    ) -> Result<u32, RestoreMessagesError> {
        let mut skipped = 0;
        for message in messages {
            match self.decode_incoming(queue, message, keys).await {
                Ok(_) => {}
                Err(RestoreMessagesError::Unreadable(..)) if skips_unreadable => skipped += 1,
                Err(error) => return Err(error),
            }
            tokio::task::consume_budget().await;
        }
        Ok(skipped)
    }

    /// Adds consecutive messages to a queue. Returns how many were skipped as unreadable.
    pub async fn restore_messages(
        &self,
        queue: &QueueRecord,
        messages: Vec<Incoming>,
        keys: &SuppliedKeys,
        skips_unreadable: bool,
    ) -> Result<u32, RestoreMessagesError> {
        if messages
            .iter()
            .any(|it| !it.body.get(SENT_AT_BYTES..).is_some_and(is_ciphertext))
        {
            self.note_plaintext(queue.tenant).await?;
        }
        let (mut parts, mut skipped) = (BTreeMap::<_, Vec<_>>::new(), 0);
        let mut timers = BTreeMap::<_, Vec<_>>::new();
        for message in messages {
            let number = message.number;
            let (decoded, body) = match self.decode_incoming(queue, message, keys).await {
                Err(RestoreMessagesError::Unreadable(..)) if skips_unreadable => {
                    skipped += 1;
                    continue;
                }
                decoded => decoded?,
            };
            let sealed = self.seal(queue.tenant, body.into()).await;
            let body =
                sealed.map_err(|error| RestoreMessagesError::Unavailable(error.to_string()))?;
            match decoded {
                Decoded::Timer(put) => {
                    let partition = queue.timer_partition(&put.key);
                    timers.entry(partition).or_default().push((put, body));
                }
                Decoded::Message(restored, sent_at_ms) => {
                    let partition = match queue.is_fifo() {
                        true => {
                            self.partition_for(queue, restored.message.message_group.as_deref())
                        }
                        false => queue.descriptor.spread[0],
                    };
                    let prepared = (number, restored, stamp(&body, sent_at_ms));
                    parts.entry(partition).or_default().push(prepared);
                }
            }
            tokio::task::consume_budget().await;
        }
        let parts = parts.into_iter();
        try_join_all(parts.map(|(to, part)| self.restore_into(queue, to, part))).await?;
        let timers = timers.into_iter();
        try_join_all(timers.map(|(to, part)| self.restore_timers(queue, to, part))).await?;
        Ok(skipped)
    }

    /// Records that a backup has plaintext of a tenant that encrypts here, so that no erasure is claimed for it.
    async fn note_plaintext(&self, tenant: TenantId) -> Result<(), RestoreMessagesError> {
        let is_noted = self
            .catalogue()
            .tenant(tenant)
            .is_some_and(|it| it.ring.plaintext_until_ms.is_some());
        if is_noted || !self.catalogue().encrypts(tenant) {
            return Ok(());
        }
        let ring = KeyRing {
            plaintext_until_ms: Some(self.clock().wall_ms()),
            ..KeyRing::default()
        };
        let merged = self.execute(MergeKeyRing { tenant, ring }).await;
        merged.map_err(|error| RestoreMessagesError::Unavailable(error.to_string()))
    }

    /// Also returns the plaintext body.
    async fn decode_incoming(
        &self,
        queue: &QueueRecord,
        message: Incoming,
        keys: &SuppliedKeys,
    ) -> Result<(Decoded, Vec<u8>), RestoreMessagesError> {
        let starting = || RestoreMessagesError::Unavailable("the node is starting".to_owned());
        let formats = self.relays().settings().ok_or_else(starting)?;
        let undecodable = || RestoreMessagesError::Unreadable("its format is unknown".to_owned());
        let (stamp_ms, body) = unstamp(message.body).ok_or_else(undecodable)?;
        let body = keys
            .open(body, &self.view().keys)
            .await
            .map_err(|error| match error {
                KeyError::Unreachable(text) => RestoreMessagesError::Unavailable(text),
                lost => RestoreMessagesError::Unreadable(lost.to_string()),
            })?;
        let (decoded, kind, sent_at_ms) = match message.kind {
            IncomingKind::Waiting {
                state,
                sent_at_ms,
                redriven,
            } => {
                let decoded = (formats.describe)(body.into(), queue, redriven);
                (decoded, RestoredAs::Waiting(state), sent_at_ms)
            }
            IncomingKind::Timer(mut put) => {
                put.size_bytes = u32::try_from(put.key.len() + body.len()).unwrap_or(u32::MAX);
                return Ok((Decoded::Timer(put), body.into()));
            }
            IncomingKind::History(at_ms) => {
                let decoded = (formats.describe)(body.into(), queue, None);
                (decoded, RestoredAs::History { at_ms }, None)
            }
            IncomingKind::Item(item, sequence) => {
                let decoded = (formats.render)(&item, sequence, &body, queue);
                (decoded, RestoredAs::Delivery, Some(self.clock().wall_ms()))
            }
        };
        let (message, body) = decoded.ok_or_else(undecodable)?;
        let restored = RestoredMessage { message, kind };
        Ok((
            Decoded::Message(restored, sent_at_ms.unwrap_or(stamp_ms)),
            body,
        ))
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
    async fn restore_timers(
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
    pub(crate) async fn restore_into(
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
