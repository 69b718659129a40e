//! Restores the journals of a backup, as separate internal queues that are named after their cluster.

use std::collections::BTreeMap;

use bytes::Bytes;
use hikyaku_metadata::{Attributes, CreateQueue, TenantId};
use hikyaku_queue::{
    MessageId, MessageOptions, MessageState, Name, RestoredAs, RestoredMessage, SendMessage,
};

use super::JournalError;
use crate::node::Node;
use crate::partition::stamp;

const RESTORED_PREFIX: &str = "restored-";
const RETENTION_MS: u64 = 92 * 86_400_000;

/// A journal of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalSource {
    /// The cluster that was backed up.
    pub cluster: u128,
    /// The name of the journal's queue there.
    pub journal: String,
}

/// An entry of a journal of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredEntry {
    /// Its position in the cluster that was backed up.
    pub position: Name,
    /// The wall clock of its append, in ms since the epoch.
    pub at_ms: u64,
    /// The bytes that were appended.
    pub body: Bytes,
}

impl RestoredEntry {
    /// From a body as it was stored.
    pub fn of_stored(position: Name, stored: Bytes) -> Option<Self> {
        let (at_ms, body) = crate::partition::unstamp(stored)?;
        Some(Self {
            position,
            at_ms,
            body,
        })
    }
}

impl Node {
    /// Adds consecutive entries of a journal, each at most once.
    pub async fn restore_journal(
        &self,
        source: JournalSource,
        entries: Vec<RestoredEntry>,
    ) -> Result<(), JournalError> {
        let name = format!(
            "{RESTORED_PREFIX}{:032x}-{}",
            source.cluster, source.journal
        );
        let create = CreateQueue {
            tenant: TenantId::SYSTEM,
            name,
            fifo: false,
            attributes: Attributes::internal(RETENTION_MS),
            tags: BTreeMap::new(),
        };
        let queue = self.create_queue(create).await.ok();
        let queue = queue.and_then(|it| self.catalogue().get(it));
        let queue = queue.ok_or(JournalError::Unavailable)?;
        let prepared = entries.into_iter().map(|entry| {
            let message = SendMessage {
                id: MessageId([0; 16]),
                size_bytes: entry.body.len() as u32,
                delay_ms: None,
                message_group: None,
                deduplication_id: None,
                options: MessageOptions::default(),
            };
            let kind = RestoredAs::Waiting(MessageState::default());
            let number = entry.position.index << 16 | u64::from(entry.position.ordinal);
            (
                number,
                RestoredMessage { message, kind },
                stamp(&entry.body, entry.at_ms),
            )
        });
        let restored = self.restore_into(&queue, queue.descriptor.spread[0], prepared.collect());
        restored
            .await
            .map(drop)
            .map_err(|_| JournalError::Unavailable)
    }
}
