//! Short transactions on one connection, each in one round trip.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::timeout;
use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{Client, Error, Row as Record};

use super::connection::Connection;
use super::error::DatabaseError;
use super::statements::{BEGIN, USE_STATISTICS};

/// How long a transaction may take before the connection counts as lost.
const TRANSACTION_LIMIT: Duration = Duration::from_secs(30);

/// A connection whose owner runs one transaction at a time.
pub(super) struct Transactions {
    connection: Connection,
    /// Set by a timeout, so that the transactions behind it do not each wait for their own.
    is_unresponsive: AtomicBool,
}

pub(super) type Parameters<'a> = [(&'a (dyn ToSql + Sync), Type)];

/// A `text`, `json` or `bytea` value.
pub(super) struct RawBytes<'a>(pub(super) &'a [u8]);

impl<'a> FromSql<'a> for RawBytes<'a> {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Self(raw))
    }

    fn accepts(kind: &Type) -> bool {
        [Type::TEXT, Type::JSON, Type::BYTEA].contains(kind)
    }
}

impl Transactions {
    pub(super) fn new(connection: Connection) -> Self {
        Self {
            connection,
            is_unresponsive: AtomicBool::new(false),
        }
    }

    /// For the statements that are passed to [`Self::run`].
    pub(super) fn client(&self) -> &Client {
        &self.connection.client
    }

    pub(super) async fn query(
        &self,
        statement: &str,
        parameters: &Parameters<'_>,
    ) -> Result<Vec<Record>, DatabaseError> {
        self.run(self.client().query_typed(statement, parameters))
            .await
    }

    /// Runs a query for one row, without restricting the planner.
    pub(super) async fn query_catalog(
        &self,
        statement: &str,
        parameters: &Parameters<'_>,
    ) -> Result<Record, DatabaseError> {
        let client = self.client();
        let work = async {
            let (set, record) = tokio::join!(
                biased;
                client.batch_execute(USE_STATISTICS),
                client.query_typed_one(statement, parameters)
            );
            set.and(record)
        };
        self.run(work).await
    }

    /// The driver sends statements in the order in which they are first polled, so `work` must issue all of its
    /// statements at its first poll. That also makes it safe to cancel. After an error, `COMMIT` rolls back.
    pub(super) async fn run<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, DatabaseError> {
        let client = self.client();
        let pipeline = async {
            let (begin, commit) = (client.batch_execute(BEGIN), client.batch_execute("COMMIT"));
            let (begun, result, committed) = tokio::join!(biased; begin, work, commit);
            begun
                .and(result)
                .and_then(|value| committed.map(|()| value))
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
