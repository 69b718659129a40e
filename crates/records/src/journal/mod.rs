//! Journals: replicated, append-only stores for the cluster's own data, such as usage and the audit log.
//!
//! A journal is a standard queue of [`TenantId::SYSTEM`] that is only sent to and peeked at, so its entries stay in the
//! log on disk until their retention ends. It stays on one partition, which gives it a single order.
//!
//! The journals of another cluster are restored beside this cluster's own, and never merged into them: positions and times
//! only have an order within one cluster.

mod origin;
pub(crate) mod position;
pub(crate) mod restore;
mod restored;

pub use position::{InvalidJournalPosition, JournalPosition, PositionMap};
pub use restored::RestoredJournal;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_cluster::{ControlUnavailable, Outgoing};
use hikyaku_metadata::{Attributes, CreateQueue, Feature, QueueRecord, TenantId};
use hikyaku_queue::{Look, MessageId};

use crate::Records;

/// The most bodies in one append.
pub const JOURNAL_APPEND_BODIES_MAX: usize = 10;

/// The most bytes in one append, and about the most in one read.
pub const JOURNAL_APPEND_BYTES_MAX: usize = 1 << 20;

/// The most entries in one read. The partition applies nothing while it lists them.
const READ_ENTRIES_MAX: usize = 1_000;

/// A journal. Its user defines it as a constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalId {
    /// The name of its queue.
    pub name: &'static str,
    /// How long an entry is kept, at least. It is fixed by the first append.
    pub retention: Duration,
}

/// An entry of a journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalEntry {
    /// Its position; a read after it begins with the next entry.
    pub position: JournalPosition,
    /// The wall clock of the append, in ms since the epoch.
    pub at_ms: u64,
    /// The bytes that were appended.
    pub body: Bytes,
}

/// Why a journal could not be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JournalError {
    /// The cluster's format level lacks [`Feature::Journals`]. Nothing was appended.
    #[error("the cluster is not finalized: upgrade all nodes, then run `hikyaku cluster finalize`")]
    NotFinalized,
    /// A leader did not respond in time, or has no space. An append may have taken effect.
    #[error("the metadata or the partition that stores the records is unavailable")]
    Unavailable,
    /// An entry from a backup is corrupted or from a newer release.
    #[error("cannot decode a restored usage or audit entry")]
    Undecodable,
}

impl From<ControlUnavailable> for JournalError {
    fn from(_: ControlUnavailable) -> Self {
        Self::Unavailable
    }
}

impl Records {
    /// Appends bodies atomically, and creates the journal on first use.
    ///
    /// # Panics
    /// Unless there are 1 to [`JOURNAL_APPEND_BODIES_MAX`] bodies with at most [`JOURNAL_APPEND_BYTES_MAX`] in all.
    pub async fn journal_append(
        &self,
        journal: JournalId,
        bodies: Vec<Bytes>,
    ) -> Result<(), JournalError> {
        let bytes: usize = bodies.iter().map(Bytes::len).sum();
        assert!(
            (1..=JOURNAL_APPEND_BODIES_MAX).contains(&bodies.len())
                && bytes <= JOURNAL_APPEND_BYTES_MAX,
            "an append fits into one command"
        );
        let queue = match self.find_journal(journal.name).await? {
            Some(queue) => queue,
            None => {
                let created = self.create_journal(journal.name, journal.retention, BTreeMap::new());
                created.await?
            }
        };
        let message = |body: Bytes| Outgoing {
            id: MessageId([0; 16]),
            size_bytes: body.len() as u32,
            body,
            delay_ms: None,
            message_group: None,
            deduplication_id: None,
            options: Default::default(),
        };
        let sent = self
            .node
            .send(&queue, bodies.into_iter().map(message).collect());
        match sent.await.into_iter().find_map(Result::err) {
            None => Ok(()),
            Some(error) => {
                tracing::debug!(journal = journal.name, %error, "failed to append to a journal");
                Err(JournalError::Unavailable)
            }
        }
    }

    /// Up to `limit` entries after a position, in the order of their appends. Sees every acknowledged append. It may
    /// return fewer, but none only at the end.
    pub async fn journal_read(
        &self,
        journal: JournalId,
        after: JournalPosition,
        limit: usize,
    ) -> Result<Vec<JournalEntry>, JournalError> {
        let Some(queue) = self.find_journal(journal.name).await? else {
            return Ok(Vec::new());
        };
        self.journal_barrier(&queue).await?;
        self.journal_entries(&queue, after, limit).await
    }

    /// The position before the first entry that is not earlier than what is sought. If earlier entries follow later ones,
    /// as after a wall clock was set back, it is one of the positions at which the entries stop being earlier.
    pub async fn journal_seek(
        &self,
        journal: JournalId,
        is_earlier: impl Fn(&JournalEntry) -> bool,
    ) -> Result<JournalPosition, JournalError> {
        let Some(queue) = self.find_journal(journal.name).await? else {
            return Ok(JournalPosition::default());
        };
        self.journal_barrier(&queue).await?;
        // An index has one time.
        let index = self.journal_search(&queue, 0, is_earlier);
        Ok(JournalPosition::end_of(index.await?))
    }

    /// The last log index after `start` whose first entry is earlier than what is sought, or else `start`.
    async fn journal_search(
        &self,
        queue: &QueueRecord,
        start: u64,
        is_earlier: impl Fn(&JournalEntry) -> bool,
    ) -> Result<u64, JournalError> {
        let (mut low, mut high) = (start, JournalPosition::INDEX_MAX);
        while low < high {
            // The end of the log is unknown, so the steps grow until one overshoots.
            let middle = low + ((high - low) / 2).min((low - start) * 16);
            let next = self.journal_entries(queue, JournalPosition::end_of(middle), 1);
            match next.await?.first().filter(|entry| is_earlier(entry)) {
                Some(earlier) => low = earlier.position.index(),
                None => high = middle,
            }
        }
        Ok(low)
    }

    async fn find_journal(&self, name: &str) -> Result<Option<Arc<QueueRecord>>, JournalError> {
        let queue = self.node.find_queue(TenantId::SYSTEM, name).await?;
        // A miss has passed a read barrier, so the format level is current.
        if queue.is_none() && !self.node.catalogue().formats().supports(Feature::Journals) {
            return Err(JournalError::NotFinalized);
        }
        Ok(queue)
    }

    async fn create_journal(
        &self,
        name: &str,
        retention: Duration,
        tags: BTreeMap<String, String>,
    ) -> Result<Arc<QueueRecord>, JournalError> {
        let create = CreateQueue {
            tenant: TenantId::SYSTEM,
            name: name.to_owned(),
            fifo: false,
            attributes: Attributes::internal(hikyaku_cluster::extension::millis(retention)),
            tags,
        };
        if let Err(error) = self.node.create_queue(create).await {
            tracing::debug!(journal = name, %error, "failed to create a journal");
        }
        let queue = self.find_journal(name).await?;
        queue.ok_or(JournalError::Unavailable)
    }

    /// Waits until the known leader of the journal's partition has confirmed its quorum: a peek does not check it.
    async fn journal_barrier(&self, queue: &QueueRecord) -> Result<(), JournalError> {
        let is_confirmed = self.node.confirm_leader(queue.descriptor.spread[0]).await;
        is_confirmed.then_some(()).ok_or(JournalError::Unavailable)
    }

    async fn journal_entries(
        &self,
        queue: &QueueRecord,
        after: JournalPosition,
        limit: usize,
    ) -> Result<Vec<JournalEntry>, JournalError> {
        let (partition, id) = (queue.descriptor.spread[0], queue.descriptor.id);
        let mut look = Look {
            after: Some(after.place()),
            max: limit.clamp(1, READ_ENTRIES_MAX),
            ..Look::default()
        };
        loop {
            let page = self
                .node
                .router()
                .peek(partition, id, &look, JOURNAL_APPEND_BYTES_MAX);
            let mut page = page.await.map_err(|_| JournalError::Unavailable)?;
            page.messages.retain(|entry| entry.unreadable.is_none());
            // A page is empty before the end if its entries expired while they were read.
            if page.messages.is_empty() && page.next.is_some() {
                look.after = page.next;
                continue;
            }
            let entries = page.messages.into_iter().map(|message| JournalEntry {
                position: JournalPosition::of(message.place),
                at_ms: message.sent_at_ms,
                body: message.body,
            });
            return Ok(entries.collect());
        }
    }
}
