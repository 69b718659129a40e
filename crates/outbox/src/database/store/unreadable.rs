//! Finds the rows that fail a read, such as by an expression of a view. PostgreSQL's error does not identify them.

use tokio_postgres::types::Type;

use super::Store;
use crate::database::error::DatabaseError;
use crate::row::{Attempt, Outcome};

/// The unreadable rows among consecutive rows of the table.
#[derive(Debug)]
pub(crate) struct Unreadable {
    /// With their destinations. A destination or group that is itself unreadable is left empty.
    pub(crate) rows: Vec<(String, Attempt)>,
    /// The last `seq` that was examined, or `None` at the end of the table.
    pub(crate) cursor: Option<i64>,
}

impl Store {
    /// Waits until a read has failed because of a row, and returns the error.
    pub(crate) async fn read_failure(&self) -> String {
        let mut failures = self.read_failures.subscribe();
        // The sender is in `self`. A failure that is missed here recurs with the next poll.
        let _ = failures.changed().await;
        self.read_failures.borrow().clone()
    }

    /// Turns such a failure into an empty result.
    pub(super) fn tolerate_unreadable<T: Default>(
        &self,
        result: Result<T, DatabaseError>,
    ) -> Result<T, DatabaseError> {
        match result {
            Err(error) if error.is_caused_by_row() => {
                self.read_failures.send_replace(error.to_string());
                Ok(T::default())
            }
            result => result,
        }
    }

    /// Bisects the next pending rows.
    pub(crate) async fn find_unreadable(&self, after: i64) -> Result<Unreadable, DatabaseError> {
        let records = self
            .query(&self.statements.pending, &[(&after, Type::INT8)])
            .await?;
        let seqs = records
            .iter()
            .map(|record| record.try_get(0))
            .collect::<Result<Vec<i64>, _>>()?;
        let (mut rows, mut parts) = (Vec::new(), vec![seqs.as_slice()]);
        while let Some(part) = parts.pop() {
            let result = self
                .query(&self.statements.probe, &[(&part, Type::INT8_ARRAY)])
                .await;
            match (result, part) {
                (Ok(_), _) => {}
                (Err(error), _) if part.is_empty() || !error.is_caused_by_row() => {
                    return Err(error);
                }
                (Err(error), &[seq]) => rows.push(self.describe_unreadable(seq, &error).await?),
                (Err(_), _) => parts.extend(part.chunks(part.len().div_ceil(2))),
            }
        }
        Ok(Unreadable {
            rows,
            cursor: seqs.last().copied(),
        })
    }

    async fn describe_unreadable(
        &self,
        seq: i64,
        error: &DatabaseError,
    ) -> Result<(String, Attempt), DatabaseError> {
        let records = self
            .query(&self.statements.key, &[(&seq, Type::INT8)])
            .await;
        let (destination, group): (Option<String>, _) =
            match self.tolerate_unreadable(records)?.first() {
                Some(record) => (record.try_get(0)?, record.try_get(1)?),
                None => (None, None),
            };
        let attempt = Attempt {
            seq,
            fingerprint: None,
            group,
            outcome: Outcome::Failed(format!("the row cannot be read: {error}")),
        };
        Ok((destination.unwrap_or_default(), attempt))
    }
}
