//! Finds the destinations that have rows: in the index, or with [`Bounds`] while deleted rows cannot be vacuumed.
//!
//! Bounds are not used otherwise, because only a periodic full scan finds a row that appears with an old `seq`.

use std::time::Duration;

use tokio::time::Instant;
use tokio_postgres::types::Type;
use tracing::info;

use super::state::{Bloat, State};
use super::{Store, bigint};
use crate::database::bounds::{Bounds, Span};
use crate::database::error::DatabaseError;
use crate::database::statements::SCAN_ROWS_MAX;
use crate::database::transaction::{Parameters, Transactions};

/// How long the index is used after the bounds have failed.
const SUSPENSION: Duration = Duration::from_secs(60);

/// The pause after a full scan, as a multiple of its duration, and at least.
const FULL_SCAN_PAUSE: (u32, Duration) = (50, Duration::from_secs(5));

/// The pause after a poll of a bloated table, as a multiple of its duration, and at most.
const POLL_PAUSE: (u32, Duration) = (15, Duration::from_secs(5));

#[derive(Debug)]
pub(crate) struct Discovery {
    /// In the order of their names.
    pub(crate) destinations: Vec<String>,
    /// The shortest pause before the next poll.
    pub(crate) pause: Duration,
}

impl Store {
    /// The destinations with pending rows.
    pub(crate) async fn discover(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Discovery, DatabaseError> {
        let mut state = self.state.lock().await;
        let State {
            database, bloat, ..
        } = &mut *state;
        let started_at = Instant::now();
        if let (Some(bloat), Some(writers)) = (bloat.as_mut(), &self.statements.writers) {
            self.update_bounds(database, bloat, writers).await?;
        }
        let destinations = match bloat.as_ref().and_then(|bloat| bloat.bounds.as_ref()) {
            Some(bounds) => bounds.destinations(after, limit),
            None => self.tolerate_unreadable(self.destinations(database, after, limit).await)?,
        };
        let fastest = bloat.as_mut().and_then(|bloat| {
            bloat.polls.rotate_right(1);
            bloat.polls[0] = started_at.elapsed();
            bloat.polls.into_iter().min()
        });
        let pause = POLL_PAUSE.1.min(fastest.unwrap_or_default() * POLL_PAUSE.0);
        Ok(Discovery {
            destinations,
            pause,
        })
    }

    async fn destinations(
        &self,
        database: &Transactions,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<String>, DatabaseError> {
        let statement = &self.statements.destinations[usize::from(after.is_some())];
        let limit = bigint(limit);
        let parameters: &Parameters<'_> = &[(&after, Type::TEXT), (&limit, Type::INT8)];
        let records = self
            .run_locked(
                database,
                database.client().query_typed(statement, parameters),
            )
            .await?;
        let names = records.iter().map(|record| record.try_get(0));
        Ok(names.collect::<Result<_, _>>()?)
    }

    async fn update_bounds(
        &self,
        database: &Transactions,
        bloat: &mut Bloat,
        writers: &str,
    ) -> Result<(), DatabaseError> {
        let started_at = Instant::now();
        let is_full = bloat.full_scan_at <= started_at;
        let Some(mut bounds) = bloat.bounds.take().or_else(|| is_full.then(Bounds::new)) else {
            return Ok(());
        };
        let floor = bounds.floor();
        let from = if is_full { i64::MIN } else { floor };
        let are_valid = match self.scan(database, &mut bounds, from, writers).await {
            Err(error) if error.is_caused_by_row() => false,
            result => result?,
        };
        if !are_valid {
            info!("cannot skip the deleted rows at present");
            bloat.full_scan_at = Instant::now() + SUSPENSION;
            return Ok(());
        }
        if from == i64::MIN {
            bloat.full_scan_at = Instant::now()
                + FULL_SCAN_PAUSE
                    .1
                    .max(started_at.elapsed() * FULL_SCAN_PAUSE.0);
        }
        if bounds.is_advancing(floor) {
            bloat.polls = Default::default();
        }
        bloat.bounds = Some(bounds);
        Ok(())
    }

    /// Returns whether the bounds remain valid.
    async fn scan(
        &self,
        database: &Transactions,
        bounds: &mut Bounds,
        from: i64,
        writers: &str,
    ) -> Result<bool, DatabaseError> {
        let client = database.client();
        let parameters: &Parameters<'_> = &[(&from, Type::INT8)];
        let work = async {
            let (writers, records) = tokio::join!(
                biased;
                client.query_typed_one(writers, &[]),
                client.query_typed(&self.statements.scan, parameters)
            );
            Ok((writers?, records?))
        };
        let (writers, records) = self.run_locked(database, work).await?;
        let (mut spans, mut rows) = (Vec::new(), 0);
        for record in records {
            rows += record.try_get::<_, i64>(4)?;
            spans.push(Span {
                destination: record.try_get(0)?,
                group: record.try_get(1)?,
                first: record.try_get(2)?,
                last: record.try_get(3)?,
            });
        }
        Ok(rows < SCAN_ROWS_MAX && bounds.add_scan(writers.try_get(0)?, spans))
    }
}
