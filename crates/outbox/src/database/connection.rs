//! Opens connections to PostgreSQL.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fmt, fs, io};

use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::config::{Host, SslMode as Negotiation};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;
use tracing::warn;
use zeroize::Zeroizing;

use super::error::{DatabaseError, DatabaseUrlError, describe};
use super::tls::{SslMode, TlsOptions};
use super::url;

const DEFAULT_PORT: u16 = 5432;

/// The default of `connect_timeout`, which applies to each address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The limit for a whole connection attempt, with all addresses, TLS and the login.
const LOGIN_LIMIT: Duration = Duration::from_secs(30);

/// How to connect to PostgreSQL.
pub struct Database {
    config: Config,
    tls: TlsOptions,
    password_file: Option<PathBuf>,
}

/// An open connection, which closes when it is dropped.
pub(crate) struct Connection {
    pub(super) client: Client,
    driver: JoinHandle<()>,
}

impl Database {
    /// Reads a libpq URL, with defaults from `PGPASSWORD` and the `PGSSL` variables. A password file overrides other
    /// passwords, and is read for each connection.
    ///
    /// # Errors
    /// When the URL is invalid, or its TLS options contradict each other.
    pub fn new(url: &str, password_file: Option<PathBuf>) -> Result<Self, DatabaseUrlError> {
        let (mut config, mut tls) = url::parse(url, |name| env::var(name).ok())?;
        if config.get_connect_timeout().is_none() {
            config.connect_timeout(CONNECT_TIMEOUT);
        }
        // As in libpq, Unix sockets ignore `sslmode`.
        let mut hosts = config.get_hosts().iter();
        if config.get_hostaddrs().is_empty() && hosts.all(|host| matches!(host, Host::Unix(_))) {
            tls.mode = SslMode::Disable;
        }
        Ok(Self {
            config,
            tls,
            password_file,
        })
    }

    pub(crate) async fn connect(&self) -> Result<Connection, DatabaseError> {
        let mut config = self.config.clone();
        if let Some(file) = &self.password_file {
            config.password(read_password(file)?.trim_end_matches(['\r', '\n']));
        }
        let tls = MakeRustlsConnect::new(self.tls.load()?);
        let connected = timeout(LOGIN_LIMIT, negotiate(config, self.tls.mode, &tls)).await;
        let connected = connected.map_err(|_| DatabaseError::Timeout(LOGIN_LIMIT))?;
        connected.map_err(|error| DatabaseError::Connect(self.addresses(), error))
    }

    /// The hosts and ports that the driver tries.
    fn addresses(&self) -> String {
        let name = |host: &Host| match host {
            Host::Tcp(name) => name.clone(),
            Host::Unix(directory) => directory.display().to_string(),
        };
        let hosts: Vec<String> = match self.config.get_hostaddrs() {
            [] => self.config.get_hosts().iter().map(name).collect(),
            addresses => addresses.iter().map(ToString::to_string).collect(),
        };
        let ports = self.config.get_ports();
        let address = |(index, host): (usize, &String)| {
            let port = ports.get(index).or(ports.first()).unwrap_or(&DEFAULT_PORT);
            format!("{host} port {port}")
        };
        let addresses: Vec<_> = hosts.iter().enumerate().map(address).collect();
        addresses.join(", ")
    }
}

/// Leaves out the password.
impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database")
            .field("hosts", &self.config.get_hosts())
            .field("tls", &self.tls)
            .finish_non_exhaustive()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

fn read_password(file: &Path) -> Result<Zeroizing<String>, DatabaseError> {
    let password = fs::read_to_string(file).map(Zeroizing::new);
    password.map_err(|error| DatabaseError::File(file.to_owned(), error.to_string()))
}

/// `allow` and `prefer` try the other transport if the first one is rejected.
async fn negotiate(
    mut config: Config,
    mode: SslMode,
    tls: &MakeRustlsConnect,
) -> Result<Connection, tokio_postgres::Error> {
    let (first, second) = match mode {
        SslMode::Disable => (Negotiation::Disable, None),
        SslMode::Allow => (Negotiation::Disable, Some(Negotiation::Require)),
        SslMode::Prefer => (Negotiation::Prefer, Some(Negotiation::Disable)),
        SslMode::Require | SslMode::VerifyCa | SslMode::VerifyFull => (Negotiation::Require, None),
    };
    let error = match open(config.ssl_mode(first), tls).await {
        Ok(connection) => return Ok(connection),
        Err(error) => error,
    };
    let Some(second) = second.filter(|_| rejects_transport(&error)) else {
        return Err(error);
    };
    match open(config.ssl_mode(second), tls).await {
        Ok(connection) => {
            if mode == SslMode::Prefer {
                warn!(error = describe(&error), "connected without TLS");
            }
            Ok(connection)
        }
        Err(other) if other.code() == Some(&SqlState::INVALID_PASSWORD) => Err(other),
        Err(_) => Err(error),
    }
}

/// Whether the TLS handshake failed, or `pg_hba.conf` has no matching line.
fn rejects_transport(error: &tokio_postgres::Error) -> bool {
    let cause = error.source().and_then(|it| it.downcast_ref::<io::Error>());
    let cause = cause.and_then(io::Error::get_ref);
    cause.is_some_and(|cause| cause.is::<rustls::Error>())
        || error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
}

async fn open(
    config: &Config,
    tls: &MakeRustlsConnect,
) -> Result<Connection, tokio_postgres::Error> {
    let (client, connection) = config.connect(tls.clone()).await?;
    let driver = tokio::spawn(async move {
        // The client learns only that the connection is closed.
        if let Err(error) = connection.await {
            warn!(error = describe(&error), "lost a database connection");
        }
    });
    Ok(Connection { client, driver })
}
