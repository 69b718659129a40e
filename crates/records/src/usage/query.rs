//! Sums hours into one page of records, ordered by period, tenant and queue.
//!
//! Of each stored hour, a page reads only the chunks that have its keys.

use std::ops::{ControlFlow, Range};

use hikyaku_metadata::TenantId;

use super::counts::{RETENTION_HOURS, Rows, Usage, UsageKey};
use super::entry::UsageEntry;
use super::history::{HourRows, Snapshot};
use super::store::{CHUNKS, ReadJournals, UsageError};
use crate::journal::JournalPosition;

/// Selects usage. Times are in hours since the epoch.
#[derive(Clone, Debug)]
pub struct UsageQuery {
    /// Only this tenant.
    pub tenant: Option<TenantId>,
    /// Only these hours.
    pub hours: Range<u64>,
    /// Periods begin at multiples of this length, and are clipped to `hours`. `None` for a single period.
    pub period_hours: Option<u64>,
    /// Whether each queue has its own rows. Otherwise all keys have an empty queue.
    pub by_queue: bool,
    /// Only rows after the one with this start of its period and this key.
    pub after: Option<(u64, UsageKey)>,
    /// The most rows.
    pub limit: usize,
}

/// The usage of one key in one period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsageRow {
    /// The period, in hours since the epoch.
    pub hours: Range<u64>,
    /// Whether all its hours are closed, and none has expired.
    pub is_complete: bool,
    /// The tenant and the queue.
    pub key: UsageKey,
    /// The sums.
    pub usage: Usage,
}

/// The sums of the lowest wanted keys of one period.
struct PeriodSums<'a> {
    query: &'a UsageQuery,
    after: Option<&'a UsageKey>,
    limit: usize,
    rows: Rows,
}

impl UsageQuery {
    /// Returns the first rows of the sum of this cluster and the restored ones.
    pub(crate) async fn run(
        &self,
        journals: &impl ReadJournals,
        snapshot: &Snapshot,
        restored: &[(impl ReadJournals, Snapshot)],
        current_hour: u64,
    ) -> Result<Vec<UsageRow>, UsageError> {
        let oldest = current_hour.saturating_sub(RETENTION_HOURS);
        let resumed = self.after.as_ref().map_or(0, |(start, _)| *start);
        let mut next = self.hours.start.max(oldest).max(resumed);
        let mut page = Vec::new();
        while page.len() < self.limit {
            let snapshots = restored.iter().map(|(_, it)| it).chain([snapshot]);
            let first = snapshots.filter_map(|it| it.first_hour_from(next)).min();
            let Some(first) = first.filter(|hour| self.hours.contains(hour)) else {
                break;
            };
            let hours = self.period_of(first);
            let after = self.after.as_ref().filter(|it| it.0 == hours.start);
            let mut sums = PeriodSums {
                query: self,
                after: after.map(|(_, key)| key),
                limit: self.limit - page.len(),
                rows: Rows::new(),
            };
            for (hour, rows) in snapshot.hours.range(first..hours.end) {
                sums.add_hour(journals, *hour, rows).await?;
            }
            for (journals, snapshot) in restored {
                for (hour, rows) in snapshot.hours.range(first..hours.end) {
                    sums.add_hour(journals, *hour, rows).await?;
                }
            }
            page.extend(sums.rows.into_iter().map(|(key, usage)| UsageRow {
                hours: hours.clone(),
                is_complete: oldest <= hours.start && hours.end <= snapshot.open_hour,
                key,
                usage,
            }));
            next = hours.end;
        }
        Ok(page)
    }

    fn period_of(&self, hour: u64) -> Range<u64> {
        let Some(length) = self.period_hours else {
            return self.hours.clone();
        };
        let start = hour - hour % length;
        start.max(self.hours.start)..(start + length).min(self.hours.end)
    }
}

impl PeriodSums<'_> {
    async fn add_hour(
        &mut self,
        journals: &impl ReadJournals,
        hour: u64,
        rows: &HourRows,
    ) -> Result<(), UsageError> {
        let tenant = self.query.tenant.unwrap_or(TenantId::DEFAULT);
        let first_key = UsageKey::of_tenant(tenant);
        let lowest = self.after.unwrap_or(&first_key).max(&first_key);
        let index = match rows {
            HourRows::Stored(index) => index,
            HourRows::InMemory(rows) => {
                self.add_rows(rows, lowest);
                return Ok(());
            }
        };
        let skipped = index.partition_point(|(first, _)| first <= lowest);
        for (first, after) in &index[skipped.saturating_sub(1)..] {
            if self.group_of(first).is_break() {
                break;
            }
            let rows = read_chunk(journals, hour, first, *after).await?;
            self.add_rows(&rows, lowest);
        }
        Ok(())
    }

    fn add_rows(&mut self, rows: &Rows, lowest: &UsageKey) {
        for (key, usage) in rows.range(lowest..) {
            let ControlFlow::Continue(group) = self.group_of(key) else {
                return;
            };
            if self.after.is_none_or(|after| group > *after) {
                self.rows.entry(group).or_default().add(usage);
            }
            // The highest key of a full page only decreases, so a key that is removed never returns with a partial sum.
            if self.rows.len() > self.limit {
                self.rows.pop_last();
            }
        }
    }

    /// The key under which a row is summed, unless it and all higher keys are beyond the page.
    fn group_of(&self, key: &UsageKey) -> ControlFlow<(), UsageKey> {
        let group = if self.query.by_queue {
            key.clone()
        } else {
            UsageKey::of_tenant(key.tenant)
        };
        let is_full = self.rows.len() == self.limit;
        let last = self.rows.last_key_value().filter(|_| is_full);
        if last.is_some_and(|(last, _)| group > *last)
            || self.query.tenant.is_some_and(|only| key.tenant > only)
        {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(group)
    }
}

async fn read_chunk(
    journals: &impl ReadJournals,
    hour: u64,
    first: &UsageKey,
    after: JournalPosition,
) -> Result<Rows, UsageError> {
    let entry = journals.read(CHUNKS, after, 1).await?.pop();
    match entry.map(|it| UsageEntry::decode(&it.body)).transpose()? {
        Some(UsageEntry::Chunk(chunk))
            if chunk.hour == hour && chunk.rows.keys().next() == Some(first) =>
        {
            Ok(chunk.rows)
        }
        Some(_) | None => Err(UsageError::Missing { hour }),
    }
}
