//! Reads and changes the table in short transactions, one at a time on one connection.

mod discover;
mod read;
mod state;
mod unreadable;
mod write;

use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use tokio_postgres::types::Type;
use tokio_postgres::{Error, Row as Record};

pub(crate) use self::read::{Page, Read};
use self::state::State;
use super::bounds::Bounds;
use super::catalog;
use super::connection::Connection;
use super::error::DatabaseError;
use super::statements::Statements;
use super::table::TableName;
use super::token::Token;
use super::transaction::{Parameters, Transactions};

/// The pause after a measurement of a bloated table, as a multiple of its duration, and at most.
const MEASUREMENT_PAUSE: (u32, Duration) = (30, Duration::from_secs(15));

pub(crate) struct Store {
    /// Differs between tables, also on different servers.
    pub(crate) identity: String,
    state: Mutex<State>,
    table: TableName,
    statements: Statements,
    /// Yields whether this relay holds the lock on the server that runs it.
    holds_lock: String,
    read_failures: watch::Sender<String>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Backlog {
    pub(crate) oldest_age_seconds: Option<f64>,
    pub(crate) failed_rows: i64,
}

impl Store {
    pub(crate) async fn open(
        connection: Connection,
        table: &TableName,
        token: Token,
    ) -> Result<Self, DatabaseError> {
        let database = Transactions::new(connection);
        let layout = catalog::layout(&database, table).await?;
        let identity = catalog::identity(&database, table).await?;
        Ok(Self {
            identity,
            state: Mutex::new(State {
                database,
                bloat: None,
                horizon: None,
            }),
            table: table.clone(),
            statements: Statements::new(table, &layout),
            holds_lock: token.is_held_statement(),
            read_failures: watch::Sender::default(),
        })
    }

    /// Runs the relay's statements for no rows, so that a wrong type or a missing privilege shows before any send.
    pub(crate) async fn check(&self, measures: bool) -> Result<(), DatabaseError> {
        let (no_texts, no_numbers) = (Vec::<String>::new(), Vec::<i64>::new());
        let values: &Parameters<'_> = &[
            (&None::<&str>, Type::TEXT),
            (&no_texts, Type::TEXT_ARRAY),
            (&no_numbers, Type::INT8_ARRAY),
            (&0_i64, Type::INT8),
            (&i64::MAX, Type::INT8),
        ];
        let [text, texts, numbers, limit, from] =
            [0, 1, 2, 3, 4].map(|index: usize| &values[index]);
        let statements = &self.statements;
        let mut checks = vec![
            (&statements.destinations[1], vec![text, limit]),
            (
                &statements.groups[1],
                vec![text, texts, limit, text, numbers],
            ),
            (&statements.ungrouped, vec![text, numbers, limit, from]),
            (&statements.delete, vec![numbers, numbers]),
            (&statements.record_errors, vec![numbers, numbers, texts]),
        ];
        checks.extend(measures.then(|| (&statements.backlog, vec![from, limit])));
        for (statement, parameters) in checks {
            let parameters: Vec<_> = parameters.into_iter().cloned().collect();
            self.query(statement, &parameters).await?;
        }
        Ok(())
    }

    pub(crate) async fn has_index(&self) -> Result<bool, DatabaseError> {
        let plan = self.query(&self.statements.explain, &[]).await?;
        let sorts = |line: &str| line.contains("Sort Key:");
        Ok(!plan.iter().any(|line| line.try_get(0).is_ok_and(sorts)))
    }

    /// Looks for bloat, and returns the table and the role if row-level security can hide rows.
    pub(crate) async fn inspect(&self) -> Result<Option<String>, DatabaseError> {
        let mut state = self.state.lock().await;
        let health = catalog::health(&state.database, &self.table).await?;
        state.update_bloat(&health);
        Ok(health.hidden)
    }

    /// Also returns the shortest pause before the next measurement.
    pub(crate) async fn backlog(&self) -> Result<(Backlog, Duration), DatabaseError> {
        let state = self.state.lock().await;
        let (bloat, started_at) = (state.bloat.as_ref(), Instant::now());
        let from = bloat
            .and_then(|bloat| bloat.bounds.as_ref())
            .map_or(i64::MIN, Bounds::lowest);
        let parameters: &Parameters<'_> = &[(&from, Type::INT8), (&1_i64, Type::INT8)];
        let records = state
            .database
            .query(&self.statements.backlog, parameters)
            .await?;
        let record = records.first().expect("an aggregate has one row");
        let backlog = Backlog {
            oldest_age_seconds: record.try_get(0)?,
            failed_rows: record.try_get(1)?,
        };
        let pause = bloat.map(|_| {
            MEASUREMENT_PAUSE
                .1
                .min(started_at.elapsed() * MEASUREMENT_PAUSE.0)
        });
        Ok((backlog, pause.unwrap_or_default()))
    }

    /// No transaction runs until the result is dropped.
    pub(super) async fn pause(&self) -> impl Sized {
        self.state.lock().await
    }

    async fn query(
        &self,
        statement: &str,
        parameters: &Parameters<'_>,
    ) -> Result<Vec<Record>, DatabaseError> {
        let state = self.state.lock().await;
        state.database.query(statement, parameters).await
    }

    /// Commits a transaction, but returns its result only if this relay holds the lock on the server that ran it.
    async fn run_locked<T>(
        &self,
        database: &Transactions,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, DatabaseError> {
        let verified = async {
            let holds_lock = database.client().query_typed_one(&self.holds_lock, &[]);
            let (result, holds_lock) = tokio::join!(biased; work, holds_lock);
            let value = result?;
            Ok(holds_lock?.try_get::<_, bool>(0)?.then_some(value))
        };
        database.run(verified).await?.ok_or(DatabaseError::LockLost)
    }
}

fn bigint(limit: usize) -> i64 {
    i64::try_from(limit).unwrap_or(i64::MAX)
}
