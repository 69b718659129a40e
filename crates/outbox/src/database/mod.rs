//! Everything that concerns PostgreSQL.
//!
//! All of it works behind PgBouncer in transaction mode: statements are unnamed, and locks and settings last for one
//! transaction.

mod bounds;
mod catalog;
mod connection;
mod conninfo;
mod error;
mod layout;
mod lock;
mod options;
pub mod parsers;
mod statements;
mod store;
mod table;
mod tls;
mod token;
mod transaction;

pub use connection::Database;
pub use error::{ConnectError, DatabaseError, DatabaseUrlError};
pub(crate) use lock::{Lease, Lock};
pub(crate) use store::{Backlog, Page, Read, Store};
pub use table::{TableName, TableNameError};
pub(crate) use token::Token;
