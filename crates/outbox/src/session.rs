//! The settings of a relay, and what its tasks share while it is connected.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::database::{Database, Lease, Store, TableName};
use crate::metrics::Metrics;
use crate::sender::Sender;
use crate::unwritten::Unwritten;

/// What a relay does.
#[derive(Debug)]
pub struct Settings {
    /// The database of the table.
    pub database: Database,
    /// The table whose rows are relayed.
    pub table: TableName,
    /// The most requests in progress for each destination; at least 1.
    pub concurrency: usize,
    /// The pause between reads that find no rows.
    pub poll_interval: Duration,
    /// How long an unresponsive relay keeps the table's lock.
    pub failover_timeout: Duration,
    /// The message attribute that carries the row's id, if any.
    pub id_attribute: Option<String>,
    /// Where to serve `/metrics`, `/livez` and `/readyz`.
    pub metrics_listen: Option<SocketAddr>,
}

/// The state that outlives a connection to the database.
pub(crate) struct Shared {
    pub(crate) settings: Settings,
    pub(crate) sender: Sender,
    pub(crate) metrics: Metrics,
    pub(crate) unwritten: Unwritten,
}

/// One connection to the database.
pub(crate) struct Session {
    pub(crate) shared: Arc<Shared>,
    pub(crate) store: Store,
    pub(crate) lease: Lease,
}
