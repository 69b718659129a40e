//! Reads the journals that were restored from other clusters.
//!
//! An entry has two positions: the original one, to which other entries may refer, and the stored one. Both rise.

use std::collections::BTreeMap;
use std::sync::Arc;

use hikyaku_metadata::{QueueRecord, TenantId};

use super::position::{JournalPosition, PositionMap};
use super::{JournalEntry, JournalError, JournalId, origin};
use crate::Records;

/// The entries of a journal that one other cluster wrote. It may have entries that are older than the journal's retention.
pub struct RestoredJournal<'a> {
    records: &'a Records,
    cluster: u128,
    queue: Arc<QueueRecord>,
}

impl Records {
    /// The clusters of which a journal was restored, as far as this node's catalogue shows, each with the time of the first.
    pub(crate) fn restored_clusters(&self) -> BTreeMap<u128, u64> {
        let catalogue = self.node.catalogue();
        let mut clusters = BTreeMap::new();
        for queue in catalogue.list(TenantId::SYSTEM, origin::NAME_PREFIX, None, usize::MAX) {
            if let Some((cluster, _)) = origin::parse_queue_name(&queue.name) {
                let first_ms = clusters.entry(cluster).or_insert(u64::MAX);
                *first_ms = queue.created_at_ms.min(*first_ms);
            }
        }
        clusters
    }

    /// A cluster's restored journal, if this node's catalogue has it.
    pub fn restored_journal(
        &self,
        journal: JournalId,
        cluster: u128,
    ) -> Option<RestoredJournal<'_>> {
        let name = origin::queue_name(cluster, journal.name);
        Some(RestoredJournal {
            records: self,
            cluster,
            queue: self.node.catalogue().find(TenantId::SYSTEM, &name)?,
        })
    }

    /// The restored journals of all clusters, by the time of their first entry. The order never changes.
    pub(crate) fn restored_journals(&self, journal: JournalId) -> Vec<RestoredJournal<'_>> {
        let clusters = self.restored_clusters().into_keys();
        let found = clusters.filter_map(|cluster| self.restored_journal(journal, cluster));
        let mut journals: Vec<_> = found.collect();
        journals.sort_by_key(RestoredJournal::start_ms);
        journals
    }
}

impl RestoredJournal<'_> {
    /// The cluster that wrote it.
    pub(crate) fn cluster(&self) -> u128 {
        self.cluster
    }

    /// Like [`Records::journal_read`], by stored positions.
    pub(crate) async fn read(
        &self,
        after: JournalPosition,
        limit: usize,
    ) -> Result<Vec<JournalEntry>, JournalError> {
        self.records.journal_barrier(&self.queue).await?;
        let mut entries = self
            .records
            .journal_entries(&self.queue, after, limit)
            .await?;
        for entry in &mut entries {
            (_, entry.body) = origin::decode(&entry.body).ok_or(JournalError::Undecodable)?;
        }
        Ok(entries)
    }

    /// A stored position before the first entry that is not earlier than what is sought, by up to one batch of the restore.
    pub(crate) async fn seek(
        &self,
        is_earlier: impl Fn(&JournalEntry) -> bool,
    ) -> Result<JournalPosition, JournalError> {
        self.records.journal_barrier(&self.queue).await?;
        let start = JournalPosition::default();
        let is_stored_earlier = |stored: &JournalEntry| {
            origin::decode(&stored.body)
                .is_some_and(|(_, body)| is_earlier(&JournalEntry { body, ..*stored }))
        };
        self.search(start, is_stored_earlier).await
    }

    /// Like [`Records::journal_read`] in the cluster that wrote it: by original positions.
    pub async fn read_original(
        &self,
        after: JournalPosition,
        limit: usize,
        known: &PositionMap,
    ) -> Result<Vec<JournalEntry>, JournalError> {
        let (records, queue, id) = (self.records, &self.queue, self.queue.descriptor.id);
        records.journal_barrier(queue).await?;
        let (floor, mut stored) = known.floor(id, after);
        let mut page_size = limit;
        if floor != after {
            let is_earlier =
                |entry: &JournalEntry| origin::decode(&entry.body).is_some_and(|it| it.0 <= after);
            stored = self.search(stored, is_earlier).await?;
            page_size = usize::MAX;
        }
        let mut entries = Vec::new();
        while entries.is_empty() {
            let page = records.journal_entries(queue, stored, page_size).await?;
            if page.is_empty() {
                break;
            }
            let mut last = floor;
            for entry in page {
                let decoded = origin::decode(&entry.body);
                let (position, body) = decoded.ok_or(JournalError::Undecodable)?;
                (last, stored) = (position, entry.position);
                if position <= after {
                    known.insert(id, position, stored);
                    continue;
                }
                let at_ms = entry.at_ms;
                entries.push(JournalEntry {
                    position,
                    at_ms,
                    body,
                });
                if entries.len() >= limit {
                    break;
                }
            }
            // The next read usually continues here.
            known.insert(id, last, stored);
        }
        Ok(entries)
    }

    /// The position before the last batch that begins with an earlier entry, but at least `start`.
    async fn search(
        &self,
        start: JournalPosition,
        is_earlier: impl Fn(&JournalEntry) -> bool,
    ) -> Result<JournalPosition, JournalError> {
        let (records, queue) = (self.records, &self.queue);
        let index = records
            .journal_search(queue, start.index(), is_earlier)
            .await?;
        Ok(JournalPosition::end_of(index.saturating_sub(1)).max(start))
    }

    fn start_ms(&self) -> Option<u64> {
        self.queue.tags.get(origin::START_TAG)?.parse().ok()
    }
}
