//! `hikyaku outbox`: relays the rows of a PostgreSQL table to queues and topics.

use super::run_on;
use crate::connection::connector::ConnectorArgs;
use anyhow::Context;
use clap::{Args, value_parser};
use hikyaku_outbox::{Database, Settings, TableName, relay};
use hikyaku_server::config::LogOutput;
use hikyaku_server::start_logging;
use hikyaku_units::{milliseconds, seconds, within};
use std::fmt;
use std::io::{Write, stdout};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use zeroize::Zeroizing;

/// One for a busy destination, and one for the database connections and the other destinations.
const THREADS: usize = 2;

/// The longest name of a message attribute, in bytes.
const ATTRIBUTE_NAME_MAX: usize = 256;

#[derive(Debug, Args)]
pub struct Outbox {
    /// The database, as `postgres://USER@HOST[:PORT]/DATABASE[?sslmode=MODE&sslrootcert=FILE]`. Pass the password in
    /// `PGPASSWORD` or a file: other local users can see command-line flags.
    #[arg(
        long,
        value_name = "URL",
        env = "DATABASE_URL",
        hide_env_values = true,
        required_unless_present = "print_schema",
        value_parser = |url: &str| Ok::<_, !>(SecretUrl(url.to_owned().into()))
    )]
    database_url: Option<SecretUrl>,

    /// The file that contains the database password. It is read again for each connection.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,

    /// The table, case-sensitive.
    #[arg(long, value_name = "[SCHEMA.]TABLE", default_value = "hikyaku_outbox")]
    table: TableName,

    /// Print the SQL that creates the table, and exit.
    #[arg(long)]
    print_schema: bool,

    /// The message attribute that carries the row's id; empty for none.
    #[arg(long, value_name = "NAME", default_value = "OutboxId", value_parser = id_attribute)]
    id_attribute: String,

    /// The maximum number of concurrent requests per destination.
    #[arg(long, value_name = "REQUESTS", default_value_t = 8, value_parser = value_parser!(u16).range(1..=256))]
    concurrency: u16,

    /// The pause between reads of an empty table, in milliseconds.
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 100, value_parser = within(milliseconds, 1..=3_600_000))]
    poll_interval_ms: u64,

    /// A standby takes over from a relay that is unresponsive for this many seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = within(seconds, 1..=3_600))]
    failover_timeout: u64,

    /// Serve Prometheus metrics at `/metrics`, and the probes `/livez` and `/readyz`, on this address.
    #[arg(long, value_name = "IP:PORT")]
    metrics_listen: Option<SocketAddr>,

    #[command(flatten)]
    connection: ConnectorArgs,
}

/// A URL that may contain a password. It is parsed later, because clap quotes an invalid value.
#[derive(Clone)]
struct SecretUrl(Zeroizing<String>);

impl fmt::Debug for SecretUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("SecretUrl")
    }
}

impl Outbox {
    pub fn run(self) -> anyhow::Result<()> {
        if self.print_schema {
            return Ok(stdout().write_all(self.table.schema().as_bytes())?);
        }
        let url = self.database_url.context("--database-url is required")?;
        let settings = Settings {
            database: Database::new(&url.0, self.password_file)?,
            table: self.table,
            concurrency: self.concurrency.into(),
            poll_interval: Duration::from_millis(self.poll_interval_ms),
            failover_timeout: Duration::from_secs(self.failover_timeout),
            id_attribute: Some(self.id_attribute).filter(|name| !name.is_empty()),
            metrics_listen: self.metrics_listen,
        };
        start_logging(&LogOutput::default())?;
        run_on(Builder::new_multi_thread().worker_threads(THREADS), async {
            let shutdown = shutdown_signal()?;
            let relay = async |connector| relay(settings, connector, shutdown).await;
            Ok(self.connection.with_connector(relay).await??)
        })
    }
}

/// Accepts the empty text and the names that SQS allows. Any other would make every row invalid.
fn id_attribute(name: &str) -> Result<String, &'static str> {
    let is_allowed = |it: char| it.is_alphanumeric() || matches!(it, '_' | '-' | '.');
    let lowercase = name.to_ascii_lowercase();
    if name.len() > ATTRIBUTE_NAME_MAX || !name.chars().all(is_allowed) {
        Err("an attribute name has up to 256 bytes of letters, digits, `_`, `-` and `.`")
    } else if name.starts_with('.') || name.ends_with('.') || name.contains("..") {
        Err("an attribute name cannot start or end with a period, or have two in a row")
    } else if lowercase.starts_with("aws.") || lowercase.starts_with("amazon.") {
        Err("attribute names that start with `AWS.` or `Amazon.` are reserved")
    } else {
        Ok(name.to_owned())
    }
}

/// Completes on SIGTERM or SIGINT.
fn shutdown_signal() -> std::io::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}
