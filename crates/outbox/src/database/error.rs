//! Errors of the database and of its URL. None of them contains a password.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::time::Duration;

use tokio_postgres::error::SqlState;

/// SQLSTATE classes of errors that pass by themselves: connection, transaction state (a read-only replica), rollback,
/// resources, locks and operator intervention.
const TRANSIENT_CLASSES: [&str; 6] = ["08", "25", "40", "53", "55", "57"];

/// Why the database cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// No connection, TLS session or login, with the reason for each address.
    #[error("cannot connect to PostgreSQL {}", describe_each(.0))]
    Connect(Vec<(String, ConnectError)>),
    /// A statement failed, or the connection broke.
    #[error("PostgreSQL: {}", describe(.0))]
    Query(tokio_postgres::Error),
    /// The time is over.
    #[error("no response from PostgreSQL within {0:?}")]
    Timeout(Duration),
    /// A file with a password, key or certificates is of no use.
    #[error("cannot read {0}: {1}")]
    File(PathBuf, String),
    /// The table's advisory lock was released, or is on another server than the one that is read.
    #[error("lost the table's lock")]
    LockLost,
    /// A sent row, given by its `seq`, is still in the table after its deletion.
    #[error(
        "DELETE did not remove the sent row with seq {0}: check for row-level security without a DELETE policy, and \
         for a trigger or rule that suppresses it"
    )]
    NotDeleted(i64),
}

/// Why one address of the database cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The host name has no address.
    #[error("cannot resolve the name: {0}")]
    Lookup(io::Error),
    /// `connect_timeout` has passed.
    #[error("no login within {0:?}")]
    Timeout(Duration),
    /// The connection or the login was rejected, or the server is read-only.
    #[error("{}", describe(.0))]
    Driver(tokio_postgres::Error),
}

/// Why a connection URL is invalid. The URL is never shown.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DatabaseUrlError {
    /// Not a URL of PostgreSQL.
    #[error(
        "invalid database URL: expected postgres://USER@HOST[:PORT]/DATABASE[?OPTION=VALUE&...]"
    )]
    Form,
    /// The end of the password is unclear.
    #[error("invalid database URL: write an @ in the user name or password as %40")]
    AtSign,
    /// A part of the URL is invalid.
    #[error("invalid database URL: {0}")]
    Part(String),
    /// An option of libpq that must not be ignored.
    #[error(
        "the connection option `{0}` is not supported with this value, and ignoring it would be unsafe"
    )]
    Unsupported(&'static str),
    /// No service file defines the service.
    #[error("no valid definition of the service {0:?} found; PGSERVICEFILE names the file")]
    Service(String),
    /// An unknown `sslmode`.
    #[error(
        "invalid sslmode {0:?}: expected disable, allow, prefer, require, verify-ca or verify-full"
    )]
    SslMode(String),
    /// The mode verifies, but there is nothing to verify against.
    #[error("sslmode verify-ca and verify-full need sslrootcert: a PEM file, or `system`")]
    NoRoots,
    /// Anybody can get a certificate from a public CA.
    #[error("sslrootcert=system needs sslmode=verify-full")]
    WeakMode,
    /// Half of a client certificate.
    #[error("sslcert and sslkey must be set together")]
    Identity,
}

impl DatabaseError {
    pub(super) fn is_lock_timeout(&self) -> bool {
        matches!(self, Self::Query(error) if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE))
    }

    /// Whether the statement may succeed for other rows. Class 42 concerns the schema and the privileges, except when a
    /// policy rejects a changed row.
    pub(crate) fn is_caused_by_row(&self) -> bool {
        let Self::Query(error) = self else {
            return false;
        };
        !is_transient(error)
            && error.as_db_error().is_some_and(|reported| {
                !reported.code().code().starts_with("42")
                    || reported.routine() == Some("ExecWithCheckOptions")
            })
    }

    /// Whether the error can pass without a change of the settings or the schema.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Connect(failures) => failures.iter().all(|(_, failure)| match failure {
                ConnectError::Lookup(_) | ConnectError::Timeout(_) => true,
                ConnectError::Driver(error) => is_transient(error),
            }),
            Self::Query(error) => is_transient(error),
            Self::Timeout(_) | Self::LockLost => true,
            Self::File(..) | Self::NotDeleted(_) => false,
        }
    }
}

fn is_transient(error: &tokio_postgres::Error) -> bool {
    if let Some(reported) = error.as_db_error() {
        let mut classes = TRANSIENT_CLASSES.iter();
        // PgBouncer reports all its errors in the connection class.
        return classes.any(|class| reported.code().code().starts_with(class))
            && !reported.message().contains("authentication failed");
    }
    // TLS reports its errors as invalid data.
    let cause = error.source().and_then(|it| it.downcast_ref::<io::Error>());
    let is_invalid = |kind| matches!(kind, ErrorKind::InvalidData | ErrorKind::InvalidInput);
    error.is_closed() || cause.is_some_and(|cause| !is_invalid(cause.kind()))
}

impl From<tokio_postgres::Error> for DatabaseError {
    fn from(error: tokio_postgres::Error) -> Self {
        Self::Query(error)
    }
}

fn describe_each(failures: &[(String, ConnectError)]) -> String {
    let failures = failures
        .iter()
        .map(|(address, error)| format!("at {address}: {error}"));
    failures.collect::<Vec<_>>().join("; ")
}

/// Leaves out the server's detail, which can quote a row.
pub(super) fn describe(error: &tokio_postgres::Error) -> String {
    let Some(reported) = error.as_db_error() else {
        let cause = error.source();
        return cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"));
    };
    let (state, message) = (reported.code(), reported.message());
    if [SqlState::UNDEFINED_TABLE, SqlState::UNDEFINED_COLUMN].contains(state) {
        return format!("{message}; `hikyaku outbox --print-schema` prints the table's definition");
    }
    message.to_owned()
}
