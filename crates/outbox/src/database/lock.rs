//! The advisory lock that makes one relay the active one.
//!
//! It belongs to an open transaction on a connection of its own, which takes no snapshot or table lock between its
//! statements and so does not hinder vacuum. PostgreSQL ends it if the relay stops sending heartbeats.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::SimpleQueryMessage;

use super::connection::Connection;
use super::error::DatabaseError;
use super::table::TableName;

/// The first key of the lock, "hiky" in ASCII. The second is the table's OID.
const NAMESPACE: i32 = 0x6869_6b79;

/// The longest pause between heartbeats, and between the attempts of a standby.
const INTERVAL_MAX: Duration = Duration::from_secs(1);

/// The transaction is replaced at this age, so that limits and alerts for long transactions do not trigger.
const TRANSACTION_AGE_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Lock {
    connection: Connection,
    failover_timeout: Duration,
    /// Starts the transaction.
    begin: String,
    /// Takes the lock, or confirms it.
    take: String,
}

/// The time until which no other relay takes over from a relay that is connected. It stops a relay that resumes after
/// a pause from sending the rows in its memory.
#[derive(Debug, Default)]
pub(crate) struct Lease(Mutex<Option<Instant>>);

impl Lease {
    pub(crate) fn is_valid(&self) -> bool {
        let end = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        end.is_some_and(|end| Instant::now() < end)
    }

    fn set(&self, end: Option<Instant>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = end;
    }
}

impl Lock {
    pub(crate) fn new(
        connection: Connection,
        table: &TableName,
        failover_timeout: Duration,
    ) -> Self {
        let (timeout_ms, table) = (failover_timeout.as_millis(), table.literal());
        Self {
            connection,
            failover_timeout,
            begin: format!(
                "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = {timeout_ms};"
            ),
            take: format!(
                "SELECT pg_try_advisory_xact_lock({NAMESPACE}, {table}::regclass::oid::int)"
            ),
        }
    }

    pub(crate) fn interval(&self) -> Duration {
        INTERVAL_MAX.min(self.failover_timeout / 4)
    }

    pub(crate) async fn try_acquire(&mut self, lease: &Lease) -> Result<bool, DatabaseError> {
        let is_held = self.take(&self.begin, lease).await?;
        if !is_held {
            self.query("ROLLBACK").await?;
        }
        Ok(is_held)
    }

    /// Sends heartbeats until the lock is lost.
    pub(crate) async fn hold(&mut self, lease: &Lease) -> DatabaseError {
        let mut began_at = Instant::now();
        let error = loop {
            sleep(self.interval()).await;
            let mut prefix = String::new();
            if began_at.elapsed() >= TRANSACTION_AGE_MAX {
                // In one message, so that the lock is free for only microseconds.
                (prefix, began_at) = (format!("COMMIT; {}", self.begin), Instant::now());
            }
            match self.take(&prefix, lease).await {
                Ok(true) => {}
                Ok(false) => break DatabaseError::LockLost,
                Err(error) => break error,
            }
        };
        lease.set(None);
        error
    }

    async fn take(&self, prefix: &str, lease: &Lease) -> Result<bool, DatabaseError> {
        let sent_at = Instant::now();
        let messages = self.query(&format!("{prefix} {}", self.take)).await?;
        let is_held = messages.iter().any(
            |message| matches!(message, SimpleQueryMessage::Row(row) if row.get(0) == Some("t")),
        );
        lease.set(is_held.then(|| sent_at + self.failover_timeout));
        Ok(is_held)
    }

    async fn query(&self, text: &str) -> Result<Vec<SimpleQueryMessage>, DatabaseError> {
        let limit = self.failover_timeout;
        let messages = timeout(limit, self.connection.client.simple_query(text)).await;
        Ok(messages.map_err(|_| DatabaseError::Timeout(limit))??)
    }
}
