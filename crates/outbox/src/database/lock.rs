//! The advisory lock that makes one relay the active one.
//!
//! It belongs to an open transaction on a connection of its own, which takes no snapshot or table lock between its
//! statements and so does not hinder vacuum. PostgreSQL ends it if the relay stops sending heartbeats.
//!
//! A pooler can move the relay's other connection to another server at any transaction. So the lock's transaction also
//! holds a [`Token`], and each read verifies that the token is held on its own server.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::SimpleQueryMessage;

use super::connection::Connection;
use super::error::DatabaseError;
use super::store::Store;
use super::table::TableName;
use super::token::Token;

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
    /// The start time of the server that responded last.
    server: Option<String>,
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
        Token(token): Token,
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
                "SELECT CASE WHEN current_setting('transaction_read_only')::boolean THEN false \
                             WHEN pg_try_advisory_xact_lock({NAMESPACE}, {table}::regclass::oid::int) \
                             THEN pg_try_advisory_xact_lock({token}) END, pg_postmaster_start_time()"
            ),
            server: None,
        }
    }

    pub(crate) fn interval(&self) -> Duration {
        INTERVAL_MAX.min(self.failover_timeout / 4)
    }

    pub(crate) async fn try_acquire(&mut self, lease: &Lease) -> Result<bool, DatabaseError> {
        let (begin, previous) = (self.begin.clone(), self.server.clone());
        let mut is_held = self.take(&begin, lease).await?;
        if is_held && previous.is_some() && previous != self.server {
            // The relay that holds the lock on the previous server needs time to notice, and to delete what it sent.
            sleep(self.interval() * 2).await;
            is_held = self.take("", lease).await?;
        }
        if !is_held {
            self.query("ROLLBACK").await?;
        }
        Ok(is_held)
    }

    /// Sends heartbeats until the lock is lost.
    pub(crate) async fn hold(&mut self, lease: &Lease, store: &Store) -> DatabaseError {
        let mut began_at = Instant::now();
        let error = loop {
            sleep(self.interval()).await;
            let mut prefix = String::new();
            // A read between the two transactions would find the token free.
            let paused = match began_at.elapsed() >= TRANSACTION_AGE_MAX {
                true => timeout(self.interval(), store.pause()).await.ok(),
                false => None,
            };
            if paused.is_some() {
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

    async fn take(&mut self, prefix: &str, lease: &Lease) -> Result<bool, DatabaseError> {
        let sent_at = Instant::now();
        let messages = self.query(&format!("{prefix} {}", self.take)).await?;
        let mut is_held = false;
        for message in &messages {
            if let SimpleQueryMessage::Row(row) = message {
                is_held = row.get(0) == Some("t");
                self.server = row.get(1).map(str::to_owned);
            }
        }
        lease.set(is_held.then(|| sent_at + self.failover_timeout));
        Ok(is_held)
    }

    async fn query(&self, text: &str) -> Result<Vec<SimpleQueryMessage>, DatabaseError> {
        let limit = self.failover_timeout;
        let messages = timeout(limit, self.connection.client.simple_query(text)).await;
        Ok(messages.map_err(|_| DatabaseError::Timeout(limit))??)
    }
}
