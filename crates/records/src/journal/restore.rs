//! Restores the journals of a backup, as separate internal queues that are named after the cluster that wrote them.
//!
//! An entry's original position is its number for the queue's high-water mark. It is therefore added once, whichever
//! backups have it and however often they are restored.

use std::time::Duration;

use bytes::Bytes;
use hikyaku_cluster::extension::{Prepared, millis, stamp};
use hikyaku_queue::{
    MessageId, MessageOptions, MessageState, Name, RestoredAs, RestoredMessage, SendMessage,
};

use super::position::JournalPosition;
use super::{JournalEntry, JournalError, origin};
use crate::Records;

/// The longest retention of any journal. It also applies to usage reports, which are all that is left of the last hour.
const RETENTION: Duration = Duration::from_hours(92 * 24);

/// What the names of the internal queues begin with that only wait for their entries to expire.
const RECOVERED_PREFIX: &str = "recovered-";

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
        let (at_ms, body) = hikyaku_cluster::extension::unstamp(stored)?;
        Some(Self {
            position,
            at_ms,
            body,
        })
    }
}

impl Records {
    /// Adds consecutive entries of a journal, except those that this cluster has or that have expired.
    pub async fn restore_journal(
        &self,
        source: JournalSource,
        entries: Vec<RestoredEntry>,
    ) -> Result<(), JournalError> {
        let earlier = origin::parse_queue_name(&source.journal);
        let (cluster, journal) = earlier.unwrap_or((source.cluster, &source.journal));
        if cluster == self.node.cluster_id() || journal.starts_with(RECOVERED_PREFIX) {
            return Ok(());
        }
        // Each restore begins a new retention, so entries would otherwise pass from cluster to cluster forever.
        let oldest_ms = self
            .node
            .clock()
            .wall_ms()
            .saturating_sub(millis(RETENTION));
        let entries = entries.into_iter().filter(|it| it.at_ms >= oldest_ms);
        let entries = entries.map(|entry| original(entry, earlier.is_some()));
        let entries = entries.collect::<Option<Vec<_>>>();
        let entries = entries.ok_or(JournalError::Undecodable)?;
        let Some(first) = entries.first() else {
            return Ok(());
        };
        let name = origin::queue_name(cluster, journal);
        let queue = match self.find_journal(&name).await? {
            Some(queue) => queue,
            None => {
                let tags = [(origin::START_TAG.to_owned(), first.at_ms.to_string())];
                self.create_journal(&name, RETENTION, tags.into()).await?
            }
        };
        let messages = entries.into_iter().map(prepare).collect();
        let restored = self
            .node
            .restore_into(&queue, queue.descriptor.spread[0], messages);
        restored.await.map(drop).map_err(|error| {
            tracing::debug!(journal = name, %error, "failed to restore entries of a journal");
            JournalError::Unavailable
        })
    }
}

/// An entry as the cluster that wrote it had it; `None` if this release cannot read it.
fn original(entry: RestoredEntry, was_restored: bool) -> Option<JournalEntry> {
    let (position, body) = match was_restored {
        true => origin::decode(&entry.body)?,
        false => (JournalPosition::named(entry.position), entry.body),
    };
    Some(JournalEntry {
        position,
        at_ms: entry.at_ms,
        body,
    })
}

fn prepare(entry: JournalEntry) -> Prepared {
    let body = origin::encode(entry.position, &entry.body);
    let message = SendMessage {
        id: MessageId([0; 16]),
        size_bytes: body.len() as u32,
        delay_ms: None,
        message_group: None,
        deduplication_id: None,
        options: MessageOptions::default(),
    };
    let kind = RestoredAs::Waiting(MessageState::default());
    let message = RestoredMessage { message, kind };
    (entry.position.0, message, stamp(&body, entry.at_ms))
}
