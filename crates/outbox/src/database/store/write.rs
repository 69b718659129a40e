//! Writes outcomes to the table. A row that cannot be changed does not keep the others from being written.

use std::collections::{HashMap, HashSet};

use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error};

use super::state::State;
use super::{Page, Read, Store};
use crate::database::error::DatabaseError;
use crate::database::statements::LIMIT_LOCK_WAITS;
use crate::database::table::RETRYING;
use crate::database::transaction::Parameters;
use crate::row::{Attempt, Outcome};

/// The most characters of a reason in the `error` column. An endpoint may quote a whole attribute.
const REASON_CHARACTERS_MAX: usize = 1_000;

/// After this many rejected rows, the cause is taken to be the table. Finding each takes several transactions.
const REJECTED_ROWS_MAX: usize = 100;

const UPDATE_SUPPRESSED: &str =
    "UPDATE had no effect: check for row-level security, a trigger or a rule";

#[derive(Debug, Default)]
pub(crate) struct Commit {
    pub(crate) page: Option<Page>,
    /// The `seq` of each outcome that was not written, because another transaction has locked its row.
    pub(crate) locked: HashSet<i64>,
    /// The same for the outcomes that a constraint, trigger or policy rejected, with the error.
    pub(crate) rejected: HashMap<i64, String>,
}

impl Commit {
    pub(crate) fn is_written(&self, seq: i64) -> bool {
        !self.locked.contains(&seq) && !self.rejected.contains_key(&seq)
    }
}

impl Store {
    /// Deletes the sent rows and records the errors of the others, and then reads. If rows are locked or rejected, it
    /// leaves out them and the read.
    pub(crate) async fn write_and_read(
        &self,
        attempts: &[Attempt],
        read: Option<Read<'_>>,
    ) -> Result<Commit, DatabaseError> {
        match self.write_unlocked(attempts.iter().collect(), read).await {
            Err(error) if attempts.is_empty() => Ok(Commit {
                page: Some(self.tolerate_unreadable(Err(error))?),
                ..Commit::default()
            }),
            Err(error) if error.is_caused_by_row() => self.write_by_bisection(attempts).await,
            result => result,
        }
    }

    async fn write_by_bisection(&self, attempts: &[Attempt]) -> Result<Commit, DatabaseError> {
        // The reason for a retry is left out: it holds nothing back, and the log has it too.
        let lasting = attempts
            .iter()
            .filter(|attempt| !matches!(attempt.outcome, Outcome::Retry(_)));
        let (sent, failed): (Vec<_>, Vec<_>) =
            lasting.partition(|attempt| attempt.outcome == Outcome::Sent);
        let mut parts = vec![failed.as_slice(), sent.as_slice()];
        parts.retain(|part| !part.is_empty());
        let mut commit = Commit::default();
        while let Some(part) = parts.pop() {
            let is_exhausted = commit.rejected.len() >= REJECTED_ROWS_MAX;
            match self.write_unlocked(part.to_vec(), None).await {
                Ok(written) => {
                    commit.locked.extend(written.locked);
                    commit.rejected.extend(written.rejected);
                }
                Err(error) if !error.is_caused_by_row() => return Err(error),
                // Each further send would be repeated by the next relay.
                Err(error) if is_exhausted && part[0].outcome == Outcome::Sent => {
                    return Err(error);
                }
                Err(error) if is_exhausted || part.len() == 1 => {
                    commit
                        .rejected
                        .extend(part.iter().map(|attempt| (attempt.seq, error.to_string())));
                }
                Err(_) => parts.extend(part.chunks(part.len().div_ceil(2))),
            }
        }
        Ok(commit)
    }

    async fn write_unlocked(
        &self,
        mut attempts: Vec<&Attempt>,
        mut read: Option<Read<'_>>,
    ) -> Result<Commit, DatabaseError> {
        let mut locked = HashSet::new();
        let mut limits_waits = !attempts.is_empty();
        loop {
            match self
                .try_write_and_read(&attempts, read.take(), limits_waits)
                .await
            {
                Err(error) if limits_waits && error.is_lock_timeout() => {}
                result => return result.map(|commit| Commit { locked, ..commit }),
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
    ) -> Result<Commit, DatabaseError> {
        let mut state = self.state.lock().await;
        let State {
            database, bloat, ..
        } = &mut *state;
        let bounds = bloat.as_mut().and_then(|bloat| bloat.bounds.as_mut());
        let client = database.client();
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
                    Some(read) => self.read(client, read, bounds.as_deref()).await.map(Some),
                    None => Ok(None),
                }
            };
            let (limited, undeleted, unmarked, page) = tokio::join!(
                biased;
                limit,
                self.delete(client, attempts),
                self.record_errors(client, attempts),
                page
            );
            Ok::<_, Error>((limited.and(undeleted)?, unmarked?, page?))
        };
        let (undeleted, unmarked, page) = match read.is_some() {
            true => self.run_locked(database, work).await?,
            false => database.run(work).await?,
        };
        if let Some(seq) = undeleted {
            return Err(DatabaseError::NotDeleted(seq));
        }
        if let (Some(page), Some(bounds), Some(read)) = (&page, bounds, &read) {
            page.raise(bounds, read);
        }
        Ok(Commit {
            page: page.filter(|_| unmarked.is_empty()),
            locked: HashSet::new(),
            rejected: unmarked
                .into_iter()
                .map(|seq| (seq, UPDATE_SUPPRESSED.to_owned()))
                .collect(),
        })
    }

    /// Returns a row that is still there. The count of deleted rows would not do: the application may delete rows too.
    async fn delete(&self, client: &Client, attempts: &[&Attempt]) -> Result<Option<i64>, Error> {
        let sent = attempts.iter().filter(|it| it.outcome == Outcome::Sent);
        let (seqs, fingerprints): (Vec<_>, Vec<_>) = sent
            .map(|attempt| (attempt.seq, attempt.fingerprint))
            .unzip();
        if seqs.is_empty() {
            return Ok(None);
        }
        let parameters: &Parameters<'_> =
            &[(&seqs, Type::INT8_ARRAY), (&fingerprints, Type::INT8_ARRAY)];
        let (deleted, undeleted) = tokio::join!(
            biased;
            client.execute_typed(&self.statements.delete, parameters),
            client.query_typed(&self.statements.undeleted, parameters)
        );
        let undeleted = deleted.and(undeleted)?;
        undeleted.first().map(|it| it.try_get(0)).transpose()
    }

    /// Returns the failed rows that are still pending, and would be read again without end.
    async fn record_errors(
        &self,
        client: &Client,
        attempts: &[&Attempt],
    ) -> Result<Vec<i64>, Error> {
        let failed = attempts.iter();
        let failed = failed.filter_map(|attempt| {
            Some((
                attempt.seq,
                attempt.fingerprint,
                error_text(&attempt.outcome)?,
            ))
        });
        let (seqs, fingerprints, errors): (Vec<_>, Vec<_>, Vec<_>) = failed.collect();
        if seqs.is_empty() {
            return Ok(Vec::new());
        }
        let parameters: &Parameters<'_> = &[
            (&seqs, Type::INT8_ARRAY),
            (&fingerprints, Type::INT8_ARRAY),
            (&errors, Type::TEXT_ARRAY),
        ];
        let (recorded, unmarked) = tokio::join!(
            biased;
            client.execute_typed(&self.statements.record_errors, parameters),
            client.query_typed(&self.statements.unmarked, parameters)
        );
        recorded
            .and(unmarked)?
            .iter()
            .map(|record| record.try_get(0))
            .collect()
    }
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
