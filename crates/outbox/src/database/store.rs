//! Reads and changes the table in short transactions, one at a time on one connection.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error, Row as Record};

use super::connection::Connection;
use super::error::DatabaseError;
use super::statements::{BEGIN, LIMIT_LOCK_WAITS, PAGE_BYTES, Statements};
use super::table::{RETRYING, TableName};
use crate::buffer::Busy;
use crate::row::{Attempt, Outcome, Row};

/// How long a transaction may take before the connection counts as lost.
const TRANSACTION_LIMIT: Duration = Duration::from_secs(30);

/// The most characters of a reason in the `error` column. An endpoint may quote a whole attribute.
const REASON_CHARACTERS_MAX: usize = 1_000;

pub(crate) struct Store {
    connection: Mutex<Connection>,
    /// Set by a timeout, so that the transactions behind it do not each wait for their own.
    is_unresponsive: AtomicBool,
    statements: Statements,
}

/// Selects the oldest rows of a destination's next groups, and its oldest rows without a group.
#[derive(Debug)]
pub(crate) struct Read<'a> {
    pub(crate) destination: &'a str,
    /// The cursor of the previous page.
    pub(crate) after: Option<String>,
    pub(crate) busy: Busy,
    /// For each of the two kinds.
    pub(crate) rows_max: usize,
}

#[derive(Debug)]
pub(crate) struct Page {
    /// The rows of each group are adjacent and in order.
    pub(crate) rows: Vec<Row>,
    /// The last group, if others may follow.
    pub(crate) cursor: Option<String>,
    pub(crate) has_more_ungrouped: bool,
}

#[derive(Debug)]
pub(crate) struct Commit {
    pub(crate) page: Option<Page>,
    /// The `seq` of each outcome that was not written, because another transaction has locked its row.
    pub(crate) locked: HashSet<i64>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    pub(crate) oldest_age_seconds: Option<f64>,
    pub(crate) failed_rows: i64,
}

type Parameters<'a> = [(&'a (dyn ToSql + Sync), Type)];

impl Store {
    pub(crate) fn new(connection: Connection, table: &TableName) -> Self {
        Self {
            connection: Mutex::new(connection),
            is_unresponsive: AtomicBool::new(false),
            statements: Statements::new(table),
        }
    }

    /// Fails if the relay could send rows but not delete them, which would repeat them without end.
    pub(crate) async fn check(&self) -> Result<(), DatabaseError> {
        let connection = self.connection.lock().await;
        let client = &connection.client;
        self.transaction(client, client.batch_execute(&self.statements.check))
            .await
    }

    pub(crate) async fn has_index(&self) -> Result<bool, DatabaseError> {
        let plan = self.query(&self.statements.explain, &[]).await?;
        let sorts = |line: &str| line.contains("Sort Key:");
        Ok(!plan.iter().any(|line| line.try_get(0).is_ok_and(sorts)))
    }

    /// The destinations with pending rows, in the order of their names.
    pub(crate) async fn destinations(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<String>, DatabaseError> {
        let statement = &self.statements.destinations[usize::from(after.is_some())];
        let (after, limit) = (after.unwrap_or_default(), bigint(limit));
        let parameters: &Parameters<'_> = &[(&after, Type::TEXT), (&limit, Type::INT8)];
        let records = self.query(statement, parameters).await?;
        let names = records.iter().map(|record| record.try_get(0));
        Ok(names.collect::<Result<_, _>>()?)
    }

    pub(crate) async fn backlog(&self) -> Result<Backlog, DatabaseError> {
        let records = self.query(&self.statements.backlog, &[]).await?;
        let record = records.first().expect("a SELECT without FROM has one row");
        Ok(Backlog {
            oldest_age_seconds: record.try_get(0)?,
            failed_rows: record.try_get(1)?,
        })
    }

    /// Deletes the sent rows and records the errors of the others, and then reads. If it meets a lock, it leaves out
    /// the locked rows and the read.
    pub(crate) async fn write_and_read(
        &self,
        attempts: &[Attempt],
        mut read: Option<Read<'_>>,
    ) -> Result<Commit, DatabaseError> {
        let mut attempts: Vec<_> = attempts.iter().collect();
        let mut locked = HashSet::new();
        let mut limits_waits = !attempts.is_empty();
        loop {
            match self
                .try_write_and_read(&attempts, read.take(), limits_waits)
                .await
            {
                Err(error) if limits_waits && error.is_lock_timeout() => {}
                result => return result.map(|page| Commit { page, locked }),
            }
            let seqs: Vec<_> = attempts.iter().map(|it| it.seq).collect();
            let parameters: &Parameters<'_> = &[(&seqs, Type::INT8_ARRAY)];
            for record in self.query(&self.statements.locked, parameters).await? {
                locked.insert(record.try_get::<_, i64>(0)?);
            }
            attempts.retain(|it| !locked.contains(&it.seq));
            // Otherwise the lock has ended or was not on these rows, and waiting is all that helps.
            limits_waits = attempts.len() < seqs.len();
        }
    }

    async fn try_write_and_read(
        &self,
        attempts: &[&Attempt],
        read: Option<Read<'_>>,
        limits_waits: bool,
    ) -> Result<Option<Page>, DatabaseError> {
        let connection = self.connection.lock().await;
        let client = &connection.client;
        let work = async {
            let limit = async {
                if limits_waits {
                    client.batch_execute(LIMIT_LOCK_WAITS).await
                } else {
                    Ok(())
                }
            };
            let page = async {
                match &read {
                    Some(read) => self.read(client, read).await.map(Some),
                    None => Ok(None),
                }
            };
            let (limited, undeleted, recorded, page) = tokio::join!(
                biased;
                limit,
                self.delete(client, attempts),
                self.record_errors(client, attempts),
                page
            );
            let undeleted = limited.and(undeleted)?;
            recorded.and(page).map(|page| (undeleted, page))
        };
        let (undeleted, page) = self.transaction(client, work).await?;
        undeleted.map_or(Ok(page), |seq| Err(DatabaseError::NotDeleted(seq)))
    }

    /// Returns a row that is still there. The count of deleted rows would not do: the application may delete rows too.
    async fn delete(&self, client: &Client, attempts: &[&Attempt]) -> Result<Option<i64>, Error> {
        let sent = attempts.iter().filter(|it| it.outcome == Outcome::Sent);
        let (seqs, ids): (Vec<_>, Vec<_>) = sent.map(|it| (it.seq, &it.id)).unzip();
        if seqs.is_empty() {
            return Ok(None);
        }
        let parameters: &Parameters<'_> = &[(&seqs, Type::INT8_ARRAY), (&ids, Type::TEXT_ARRAY)];
        let (deleted, undeleted) = tokio::join!(
            biased;
            client.execute_typed(&self.statements.delete, parameters),
            client.query_typed(&self.statements.undeleted, parameters)
        );
        let undeleted = deleted.and(undeleted)?;
        undeleted.first().map(|it| it.try_get(0)).transpose()
    }

    async fn record_errors(&self, client: &Client, attempts: &[&Attempt]) -> Result<(), Error> {
        let failed = attempts.iter();
        let failed = failed.filter_map(|it| Some((it.seq, &it.id, error_text(&it.outcome)?)));
        let (seqs, ids, errors): (Vec<_>, Vec<_>, Vec<_>) = failed.collect();
        if seqs.is_empty() {
            return Ok(());
        }
        let parameters: &Parameters<'_> = &[
            (&seqs, Type::INT8_ARRAY),
            (&ids, Type::TEXT_ARRAY),
            (&errors, Type::TEXT_ARRAY),
        ];
        let recorded = client.execute_typed(&self.statements.record_errors, parameters);
        recorded.await.map(drop)
    }

    async fn read(&self, client: &Client, read: &Read<'_>) -> Result<Page, Error> {
        let statement = &self.statements.groups[usize::from(read.after.is_some())];
        let after = read.after.as_deref().unwrap_or_default();
        let limit = bigint(read.rows_max);
        let of_groups: &Parameters<'_> = &[
            (&read.destination, Type::TEXT),
            (&read.busy.groups, Type::TEXT_ARRAY),
            (&limit, Type::INT8),
            (&after, Type::TEXT),
        ];
        let of_ungrouped: &Parameters<'_> = &[
            (&read.destination, Type::TEXT),
            (&read.busy.ungrouped_rows, Type::INT8_ARRAY),
            (&limit, Type::INT8),
        ];
        let (grouped, ungrouped) = tokio::join!(
            biased;
            client.query_typed(statement, of_groups),
            client.query_typed(&self.statements.ungrouped, of_ungrouped)
        );
        let (grouped, ungrouped) = (grouped?, ungrouped?);
        let cursor = match grouped.last() {
            Some(last) if is_full(&grouped, read.rows_max)? => last.try_get(0)?,
            Some(_) | None => None,
        };
        let rows = grouped.iter().chain(&ungrouped).map(row);
        Ok(Page {
            rows: rows
                .filter_map(Result::transpose)
                .collect::<Result<_, _>>()?,
            cursor,
            has_more_ungrouped: is_full(&ungrouped, read.rows_max)?,
        })
    }

    async fn query(
        &self,
        statement: &str,
        parameters: &Parameters<'_>,
    ) -> Result<Vec<Record>, DatabaseError> {
        let connection = self.connection.lock().await;
        let client = &connection.client;
        self.transaction(client, client.query_typed(statement, parameters))
            .await
    }

    /// Runs a transaction in one round trip. The driver sends statements in the order in which they are first polled,
    /// so `work` must issue all of its statements at its first poll. That also makes it safe to cancel.
    /// After an error, `COMMIT` rolls back.
    async fn transaction<T>(
        &self,
        client: &Client,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, DatabaseError> {
        let pipeline = async {
            let (begin, commit) = (client.batch_execute(BEGIN), client.batch_execute("COMMIT"));
            let (begun, result, committed) = tokio::join!(biased; begin, work, commit);
            begun.and(result).and_then(|it| committed.map(|()| it))
        };
        if !self.is_unresponsive.load(Ordering::Relaxed)
            && let Ok(result) = timeout(TRANSACTION_LIMIT, pipeline).await
        {
            return Ok(result?);
        }
        self.is_unresponsive.store(true, Ordering::Relaxed);
        Err(DatabaseError::Timeout(TRANSACTION_LIMIT))
    }
}

fn bigint(limit: usize) -> i64 {
    i64::try_from(limit).unwrap_or(i64::MAX)
}

/// Whether a page ended at one of its limits.
fn is_full(records: &[Record], rows_max: usize) -> Result<bool, Error> {
    let bytes = records.last().map(|last| last.try_get::<_, i64>(6));
    Ok(records.len() >= rows_max || bytes.transpose()?.is_some_and(|it| it >= PAGE_BYTES))
}

/// `None` for the placeholder of a skipped group.
fn row(record: &Record) -> Result<Option<Row>, Error> {
    let Some(seq) = record.try_get(1)? else {
        return Ok(None);
    };
    Ok(Some(Row {
        seq,
        group: record.try_get(0)?,
        id: record.try_get::<_, Option<String>>(2)?.unwrap_or_default(),
        body: record.try_get(3)?,
        attributes: record.try_get(4)?,
        bytes: usize::try_from(record.try_get::<_, i32>(5)?).unwrap_or_default(),
    }))
}

/// The value of the `error` column. It is printable ASCII, which every database encoding can store.
fn error_text(outcome: &Outcome) -> Option<String> {
    let (prefix, reason) = match outcome {
        Outcome::Sent => return None,
        Outcome::Failed(reason) => ("", reason),
        Outcome::Retry(reason) => (RETRYING, reason),
    };
    let mut text = prefix.to_owned();
    for character in reason.chars().take(REASON_CHARACTERS_MAX) {
        match character {
            ' '..='~' => text.push(character),
            _ => text.extend(character.escape_default()),
        }
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::{Outcome, REASON_CHARACTERS_MAX, error_text};

    #[test]
    fn any_reason_can_be_stored() {
        let failed = |reason: &str| error_text(&Outcome::Failed(reason.to_owned())).unwrap();
        assert_eq!(failed("\"a\"\0\n😀"), r#""a"\u{0}\n\u{1f600}"#);
        assert_eq!(failed(&"a".repeat(5_000)).len(), REASON_CHARACTERS_MAX);
        let retry = error_text(&Outcome::Retry("a".to_owned()));
        assert_eq!(retry.as_deref(), Some("retrying: a"));
    }
}
