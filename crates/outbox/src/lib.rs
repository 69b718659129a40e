//! Relays the rows of a PostgreSQL table to queues and topics, at least once and in order per group.
//!
//! The relay that holds the table's advisory lock is active, and the others are standbys (`relay`). The active one
//! runs a *lane* for each destination that has rows (`dispatcher`), so that destinations do not wait for each other.
//! A lane sends batches while it reads further rows and deletes the acknowledged ones (`lane`).
//!
//! Invariants:
//!
//! - A row is deleted only after its send was acknowledged, and only by its own `seq` and fingerprint.
//! - Rows are sent only if they were read from the server on which the relay holds the lock.
//! - A group is not read while one of its outcomes is unwritten, so a row that cannot be deleted is not sent again.
//! - A group is always read from its oldest row. Rows commit out of order, so no read skips a `seq` that may still appear.
//! - A row is sent only after the previous row of its group was acknowledged. With a stable deduplication id, a
//!   FIFO destination therefore keeps the order even while two relays overlap.
//!
//! Never here: anything of the server, session state in PostgreSQL, or bodies and passwords in logs.

mod buffer;
mod database;
mod deduplication;
mod destination;
mod dispatcher;
mod lane;
mod maintenance;
mod message;
mod metrics;
mod queue_traits;
mod relay;
mod row;
mod sender;
mod session;
mod unwritten;
mod wire;

#[doc(hidden)]
pub use database::parsers;
pub use database::{
    ConnectError, Database, DatabaseError, DatabaseUrlError, TableName, TableNameError,
};
pub use relay::{RelayError, relay};
pub use session::Settings;
