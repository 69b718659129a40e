//! Reads pages of the audit log, and merges each intent with its outcome.
//!
//! A request is listed where its first record is. A page reads on past its end for the outcomes of its intents, and the
//! next page skips those. An outcome that was stored more than [`WINDOW_MS`] after its request began is beyond that
//! search, and is listed again under the same id.
//!
//! The logs of restored clusters are read first, each to its end, and then this cluster's own.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use hikyaku_cluster::extension::millis;
use hikyaku_metadata::{Feature, TenantId};

use super::record::{AuditRecord, decode_entry};
use super::writer::JOURNAL;
use crate::Records;
use crate::journal::{
    InvalidJournalPosition, JournalEntry, JournalError, JournalPosition, RestoredJournal,
};

/// How far the time of an append may be from the start of its request before the record counts as late, in ms. It
/// covers the default request budget and clock skew.
const WINDOW_MS: u64 = 30_000;

/// How long a page waits for the latest erasures of labels. Longer than an election.
const ERASURES_LIMIT: Duration = Duration::from_secs(2);

/// The reads of the journal that fill one page. Each has up to 1,000 entries and about one MiB.
const PAGE_READS_MAX: usize = 16;

/// The reads for one page, including those that look for outcomes.
const READS_MAX: usize = 80;

/// Selects a page of the audit log.
#[derive(Clone, Debug)]
pub struct AuditQuery {
    /// The range of times, in ms since the epoch. A late record counts at the time when it was stored, so that
    /// consecutive ranges miss none.
    pub range_ms: Range<u64>,
    /// Where the previous page ended.
    pub cursor: Option<AuditCursor>,
    /// The most records.
    pub limit: usize,
}

/// Records in the order in which they were stored, cluster by cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditPage {
    /// There may be none although more follow.
    pub records: Vec<AuditRecord>,
    /// Where the next page begins; `None` at the end.
    pub next: Option<AuditCursor>,
}

/// A position in the audit log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuditCursor {
    after: JournalPosition,
    /// How many records of the next entry were read.
    skip: usize,
    /// In a restored log: its cluster, and the start of the range in ms, at which the following logs are entered.
    restored: Option<(u128, u64)>,
}

/// Why the audit log could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditReadError {
    /// The journal could not be read.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// An entry has an unknown format.
    #[error("this release cannot decode the audit records at position {0}")]
    Undecodable(JournalPosition),
    /// The cursor is in a restored log that this cluster does not have.
    #[error("the cursor is from another cluster")]
    ForeignCursor,
}

/// A page while it is read.
struct Scan<'a, F> {
    query: &'a AuditQuery,
    is_wanted: F,
    page: AuditPage,
    /// The index of each id in the page.
    indexes: BTreeMap<String, usize>,
    /// The intents in the page that lack an outcome, by the time after which that is late, and their index.
    open: BTreeSet<(u64, usize)>,
    /// Whether the page takes no more requests.
    is_closed: bool,
}

impl<'a, F: Fn(&AuditRecord) -> bool> Scan<'a, F> {
    fn new(query: &'a AuditQuery, is_wanted: F) -> Self {
        Self {
            query,
            is_wanted,
            page: AuditPage::default(),
            indexes: BTreeMap::new(),
            open: BTreeSet::new(),
            is_closed: false,
        }
    }

    /// Takes the record at `cursor`, which was stored at `at_ms`.
    fn take(&mut self, cursor: AuditCursor, at_ms: u64, record: AuditRecord) {
        let late_after_ms = record.time_ms.saturating_add(WINDOW_MS);
        if let Some(&index) = self.indexes.get(&record.id) {
            if record.outcome.is_some() {
                self.open.remove(&(late_after_ms, index));
                self.page.records[index] = record;
            }
            return;
        }
        if at_ms >= self.query.range_ms.end.saturating_add(WINDOW_MS) {
            self.close(None);
        }
        let is_late = at_ms > late_after_ms;
        let time_ms = if is_late { at_ms } else { record.time_ms };
        if self.is_closed
            || (record.follows_intent && !is_late)
            || !self.query.range_ms.contains(&time_ms)
            || !(self.is_wanted)(&record)
        {
            return;
        }
        let index = self.page.records.len();
        if index == self.query.limit {
            return self.close(Some(cursor));
        }
        if record.outcome.is_none() {
            self.open.insert((late_after_ms, index));
        }
        self.indexes.insert(record.id.clone(), index);
        self.page.records.push(record);
    }

    fn close(&mut self, next: Option<AuditCursor>) {
        if !std::mem::replace(&mut self.is_closed, true) {
            self.page.next = next;
        }
    }

    /// Whether no record that was stored after `at_ms` can change the page.
    fn is_complete(&self, at_ms: u64) -> bool {
        let latest = self.open.last();
        self.is_closed && latest.is_none_or(|(late_after_ms, _)| at_ms > *late_after_ms)
    }

    fn into_page(mut self) -> AuditPage {
        // An outcome may name another tenant than its intent.
        self.page.records.retain(self.is_wanted);
        self.page
    }
}

impl Records {
    /// A page of the wanted records. It has every record whose request has returned, unless the journal had stalled.
    pub async fn read_audit_log(
        &self,
        query: &AuditQuery,
        is_wanted: impl Fn(&AuditRecord) -> bool + Sync,
    ) -> Result<AuditPage, AuditReadError> {
        if self.node.wait_for_level(Feature::Journals.level()).await {
            self.audit_buffer.flush().await;
        }
        let mut query = query.clone();
        let mut restored = self.restored_logs(query.cursor).await?;
        if let Some((_, start_ms)) = query.cursor.and_then(|it| it.restored) {
            query.range_ms.start = query.range_ms.start.max(start_ms);
        }
        // The retention of a restored log begins with its restore.
        let oldest_ms = self
            .node
            .clock()
            .wall_ms()
            .saturating_sub(millis(JOURNAL.retention));
        let mut records = Vec::new();
        loop {
            let log = restored.next();
            let mut part = query.clone();
            part.limit -= records.len();
            if log.is_some() {
                part.range_ms.start = part.range_ms.start.max(oldest_ms);
            }
            let page = self.read_log(log.as_ref(), &part, &is_wanted).await?;
            records.extend(page.records);
            if page.next.is_some() || log.is_none() {
                let next = page.next;
                return Ok(AuditPage { records, next });
            }
            query.cursor = None;
        }
    }

    /// The log cannot be rewritten, so its readers apply an erasure.
    pub async fn omit_erased_labels(&self, records: &mut [AuditRecord]) {
        let is_label = |name: &str| name.starts_with("labels.");
        if !records
            .iter()
            .any(|record| record.details.keys().any(|name| is_label(name)))
        {
            return;
        }
        // Without a metadata quorum, the erasures that this node knows of apply.
        let _ = tokio::time::timeout(ERASURES_LIMIT, self.node.read_barrier()).await;
        for record in records {
            let id = record
                .tenant
                .as_deref()
                .and_then(|id| TenantId::parse(id).ok());
            let tenant = id.and_then(|id| self.node.catalogue().tenant(id));
            if tenant.is_some_and(|tenant| tenant.labels_erased_at_ms.is_some()) {
                record.details.retain(|name, _| !is_label(name));
            }
        }
    }

    /// The restored logs that are still to be read at a cursor.
    async fn restored_logs(
        &self,
        cursor: Option<AuditCursor>,
    ) -> Result<std::vec::IntoIter<RestoredJournal<'_>>, AuditReadError> {
        let Some(cursor) = cursor else {
            return Ok(self.restored_journals(JOURNAL).into_iter());
        };
        let Some((cluster, _)) = cursor.restored else {
            return Ok(Vec::new().into_iter());
        };
        // The cursor may come from a node with a newer catalogue.
        self.node.read_barrier().await.map_err(JournalError::from)?;
        let mut logs = self.restored_journals(JOURNAL);
        let current = logs.iter().position(|it| it.cluster() == cluster);
        let current = current.ok_or(AuditReadError::ForeignCursor)?;
        Ok(logs.split_off(current).into_iter())
    }

    /// A page of a restored log, or else of this cluster's own.
    async fn read_log(
        &self,
        restored: Option<&RestoredJournal<'_>>,
        query: &AuditQuery,
        is_wanted: impl Fn(&AuditRecord) -> bool,
    ) -> Result<AuditPage, AuditReadError> {
        let from_ms = query.range_ms.start.saturating_sub(WINDOW_MS);
        let is_earlier = |entry: &JournalEntry| is_before(entry, from_ms);
        let mut cursor = match (query.cursor, restored) {
            (Some(cursor), _) => cursor,
            (None, Some(log)) => AuditCursor {
                after: log.seek(is_earlier).await?,
                skip: 0,
                restored: Some((log.cluster(), query.range_ms.start)),
            },
            (None, None) => AuditCursor {
                after: self.journal_seek(JOURNAL, is_earlier).await?,
                ..AuditCursor::default()
            },
        };
        let mut scan = Scan::new(query, is_wanted);
        for reads in 1..=READS_MAX {
            let entries = match restored {
                Some(log) => log.read(cursor.after, usize::MAX).await?,
                None => self.journal_read(JOURNAL, cursor.after, usize::MAX).await?,
            };
            if entries.is_empty() {
                break;
            }
            for entry in entries {
                let records = decode_entry(&entry.body);
                let records = records.ok_or(AuditReadError::Undecodable(entry.position))?;
                for (skip, record) in records.into_iter().enumerate().skip(cursor.skip) {
                    scan.take(AuditCursor { skip, ..cursor }, entry.at_ms, record);
                }
                if scan.is_complete(entry.at_ms) {
                    return Ok(scan.into_page());
                }
                (cursor.after, cursor.skip) = (entry.position, 0);
            }
            if reads == PAGE_READS_MAX {
                scan.close(Some(cursor));
            }
        }
        Ok(scan.into_page())
    }
}

/// Whether an entry and its records are older than a time. While the cluster holds an outage, an entry's own time lacks
/// that outage.
fn is_before(entry: &JournalEntry, time_ms: u64) -> bool {
    entry.at_ms < time_ms
        && decode_entry(&entry.body)
            .iter()
            .flatten()
            .all(|record| record.time_ms < time_ms)
}

impl fmt::Display for AuditCursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.after, self.skip)?;
        match self.restored {
            Some((cluster, start_ms)) => write!(formatter, "-{cluster:x}-{start_ms}"),
            None => Ok(()),
        }
    }
}

impl FromStr for AuditCursor {
    type Err = InvalidJournalPosition;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts: Vec<&str> = text.splitn(4, '-').collect();
        let (after, skip, restored) = match parts[..] {
            [after, skip] => (after, skip, None),
            [after, skip, cluster, start_ms] => {
                let cluster = u128::from_str_radix(cluster, 16).ok();
                let restored = cluster.zip(start_ms.parse().ok());
                (after, skip, Some(restored.ok_or(InvalidJournalPosition)?))
            }
            _ => return Err(InvalidJournalPosition),
        };
        Ok(Self {
            after: after.parse()?,
            skip: skip.parse().map_err(|_| InvalidJournalPosition)?,
            restored,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The stored time, the id, the outcome, and whether it follows an intent. All requests began at time 0.
    type Stored = (u64, &'static str, Option<&'static str>, bool);

    /// The ids and outcomes in all pages of a range.
    fn list(journal: &[Stored], range_ms: Range<u64>, limit: usize) -> Vec<String> {
        let query = AuditQuery {
            range_ms,
            cursor: None,
            limit,
        };
        let (mut listed, mut next) = (Vec::new(), Some(AuditCursor::default()));
        while let Some(start) = next {
            let mut scan = Scan::new(&query, |_: &AuditRecord| true);
            for (skip, stored) in journal.iter().enumerate().skip(start.skip) {
                let (at_ms, id, outcome, follows_intent) = *stored;
                let record = AuditRecord {
                    id: id.to_owned(),
                    outcome: outcome.map(str::to_owned),
                    follows_intent,
                    ..AuditRecord::default()
                };
                scan.take(AuditCursor { skip, ..start }, at_ms, record);
                if scan.is_complete(at_ms) {
                    break;
                }
            }
            let page = scan.into_page();
            let show = |it: AuditRecord| it.id + it.outcome.as_deref().unwrap_or("?");
            listed.extend(page.records.into_iter().map(show));
            next = page.next;
        }
        listed
    }

    #[test]
    fn each_request_is_listed_once_at_any_page_size() {
        let journal = [
            (1, "a", None, false),
            (1, "b", None, false),
            (2, "c", None, false),
            (3, "d", Some("-"), false),
            (4, "c", Some("+"), true),
            (5, "a", Some("-"), true),
            (6, "e", Some("+"), false),
        ];
        for limit in 1..=6 {
            assert_eq!(list(&journal, 0..1, limit), ["a-", "b?", "c+", "d-", "e+"]);
        }
        assert_eq!(list(&journal, 1..u64::MAX, 9), [""; 0]);
    }

    #[test]
    fn cursors_keep_their_text() {
        for text in ["0000000007ffff-2", "0000000007ffff-2-ab-1000"] {
            assert_eq!(text.parse::<AuditCursor>().unwrap().to_string(), text);
        }
        for end in ["", "-2-ab", "-2-x-1", "-2-ab-", "-2-ab-1-1"] {
            assert!(
                format!("0000000007ffff{end}")
                    .parse::<AuditCursor>()
                    .is_err()
            );
        }
    }

    #[test]
    fn a_late_outcome_is_in_the_range_in_which_it_was_stored() {
        let late = WINDOW_MS * 3;
        let journal = [
            (1, "a", None, false),
            (late - 1, "b", Some("+"), false),
            (late, "a", Some("+"), true),
        ];
        assert_eq!(list(&journal, 0..WINDOW_MS, 9), ["a?"]);
        assert_eq!(list(&journal, late..late + 1, 9), ["a+"]);
        assert_eq!(list(&journal, 0..u64::MAX, 1), ["a?", "b+", "a+"]);
    }
}
