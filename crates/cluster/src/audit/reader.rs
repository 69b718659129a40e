//! Reads pages of the audit log, and merges each intent with its outcome.
//!
//! A request is listed where its first record is. A page reads on past its end for the outcomes of its intents, and the
//! next page skips those. An outcome that was stored more than [`WINDOW_MS`] after its request began is beyond that
//! search, and is listed again under the same id.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use hikyaku_metadata::Feature;

use super::record::{AuditRecord, decode_entry};
use super::writer::JOURNAL;
use crate::journal::{InvalidJournalPosition, JournalError, JournalPosition};
use crate::node::Node;

/// How far the time of an append may be from the start of its request before the record counts as late, in ms. It
/// covers the default request budget and clock skew.
const WINDOW_MS: u64 = 30_000;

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

/// Records in the order in which they were stored.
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

impl Node {
    /// A page of the wanted records. It has every record whose request has returned, unless the journal had stalled.
    pub async fn read_audit_log(
        &self,
        query: &AuditQuery,
        is_wanted: impl Fn(&AuditRecord) -> bool,
    ) -> Result<AuditPage, AuditReadError> {
        if self.wait_for_level(Feature::Journals.level()).await {
            self.audit_buffer().flush().await;
        }
        let mut cursor = match query.cursor {
            Some(cursor) => cursor,
            None => {
                let from_ms = query.range_ms.start.saturating_sub(WINDOW_MS);
                let after = self.journal_seek(JOURNAL, from_ms).await?;
                AuditCursor { after, skip: 0 }
            }
        };
        let mut scan = Scan::new(query, is_wanted);
        for reads in 1..=READS_MAX {
            let entries = self.journal_read(JOURNAL, cursor.after, usize::MAX).await?;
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

impl fmt::Display for AuditCursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.after, self.skip)
    }
}

impl FromStr for AuditCursor {
    type Err = InvalidJournalPosition;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (after, skip) = text.split_once('-').ok_or(InvalidJournalPosition)?;
        Ok(Self {
            after: after.parse()?,
            skip: skip.parse().map_err(|_| InvalidJournalPosition)?,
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
