//! Everything that concerns PostgreSQL.
//!
//! All of it works behind PgBouncer in transaction mode: statements are unnamed, and locks and settings last for one
//! transaction.

mod connection;
mod conninfo;
mod error;
mod lock;
mod options;
mod statements;
mod store;
mod table;
mod tls;

pub use connection::Database;
pub use error::{ConnectError, DatabaseError, DatabaseUrlError};
pub(crate) use lock::{Lease, Lock};
pub(crate) use store::{Backlog, Page, Read, Store};
pub use table::{TableName, TableNameError};
