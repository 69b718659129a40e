//! Opens a connection to the first address of PostgreSQL that accepts writes.

use std::error::Error;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fmt, io};

use tokio::net::lookup_host;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_postgres::config::{SslMode as Negotiation, TargetSessionAttrs};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;
use tracing::warn;
use zeroize::Zeroizing;

use super::conninfo;
use super::error::{ConnectError, DatabaseError, DatabaseUrlError, describe};
use super::options::{self, Host, Options, SOCKET_DIRECTORIES};
use super::tls::SslMode;

/// The default of `connect_timeout`, which applies to each address and includes TLS and the login.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The limit for resolving a host name, in which a resolver can try several name servers.
const LOOKUP_LIMIT: Duration = Duration::from_secs(20);

/// How to connect to PostgreSQL.
pub struct Database {
    options: Options,
    password_file: Option<PathBuf>,
}

/// An open connection, which closes when it is dropped.
pub(crate) struct Connection {
    pub(super) client: Client,
    driver: JoinHandle<()>,
}

impl Database {
    /// Reads a connection string of libpq, with defaults from its environment variables. A password file overrides
    /// other passwords, and is read for each connection.
    ///
    /// # Errors
    /// When the string is invalid, has an unsupported option, or its TLS options contradict each other.
    pub fn new(url: &str, password_file: Option<PathBuf>) -> Result<Self, DatabaseUrlError> {
        let mut options = options::parse(url, |name| env::var(name).ok())?;
        options
            .config
            .target_session_attrs(TargetSessionAttrs::ReadWrite);
        if options.hosts.iter().all(is_socket) {
            options.tls.mode = SslMode::Disable;
        }
        Ok(Self {
            options,
            password_file,
        })
    }

    /// As in libpq, the default `sslmode` accepts any server.
    pub(crate) fn warn_if_unauthenticated(&self) {
        if let Some(host) = self.options.unauthenticated_host() {
            warn!(
                host = host.name.as_str(),
                "the database is not authenticated, so an impostor could read the password and send messages; set sslmode=verify-full and sslrootcert"
            );
        }
    }

    pub(crate) async fn connect(&self) -> Result<Connection, DatabaseError> {
        let tls = MakeRustlsConnect::new(self.options.tls.load()?);
        let mut failures = Vec::new();
        for host in &self.options.hosts {
            let config = self.config(host)?;
            let mut fail =
                |error| failures.push((format!("{} port {}", host.name, host.port), error));
            let addresses = resolve(host).await.unwrap_or_else(|error| {
                fail(error);
                Vec::new()
            });
            for address in addresses {
                match self.log_in(config.clone(), address, &tls).await {
                    Ok(connection) => return Ok(connection),
                    Err(error) => fail(error),
                }
            }
        }
        Err(DatabaseError::Connect(failures))
    }

    fn config(&self, host: &Host) -> Result<Config, DatabaseError> {
        let mut config = self.options.config.clone();
        config.host(&host.name).port(host.port);
        if let Some(file) = &self.password_file {
            config.password(read_password(file)?.trim_end_matches(['\r', '\n']));
        } else if config.get_password().is_none()
            && let Some(file) = self.options.passfile.as_ref().filter(|file| file.exists())
            && let Ok(passwords) =
                read_password(file).inspect_err(|error| warn!(%error, "ignoring passfile"))
        {
            let account = env::var("USER").unwrap_or_default();
            let user = config.get_user().unwrap_or(&account);
            let name = match host.name.as_str() {
                name if SOCKET_DIRECTORIES.contains(&name) => "localhost",
                name => name,
            };
            let (port, database) = (host.port.to_string(), config.get_dbname().unwrap_or(user));
            if let Some(password) = conninfo::password(&passwords, [name, &port, database, user]) {
                config.password(password.as_bytes());
            }
        }
        Ok(config)
    }

    async fn log_in(
        &self,
        mut config: Config,
        address: Option<IpAddr>,
        tls: &MakeRustlsConnect,
    ) -> Result<Connection, ConnectError> {
        // As in libpq, Unix sockets ignore `sslmode`.
        let mut mode = SslMode::Disable;
        if let Some(address) = address {
            config.hostaddr(address);
            mode = self.options.tls.mode;
        }
        let limit = *config.get_connect_timeout().unwrap_or(&CONNECT_TIMEOUT);
        let connected = timeout(limit, negotiate(config, mode, tls)).await;
        connected
            .map_err(|_| ConnectError::Timeout(limit))?
            .map_err(ConnectError::Driver)
    }
}

/// Leaves out the password.
impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database")
            .field("hosts", &self.options.hosts)
            .field("tls", &self.options.tls)
            .finish_non_exhaustive()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

fn is_socket(host: &Host) -> bool {
    host.address.is_none() && host.name.starts_with('/')
}

/// The addresses of a host, where `None` stands for its Unix socket.
async fn resolve(host: &Host) -> Result<Vec<Option<IpAddr>>, ConnectError> {
    if host.address.is_some() || is_socket(host) {
        return Ok(vec![host.address]);
    }
    let found = timeout(LOOKUP_LIMIT, lookup_host((host.name.as_str(), host.port))).await;
    let found = found.unwrap_or_else(|elapsed| Err(elapsed.into()));
    Ok(found
        .map_err(ConnectError::Lookup)?
        .map(|address| Some(address.ip()))
        .collect())
}

fn read_password(file: &Path) -> Result<Zeroizing<String>, DatabaseError> {
    let password = hikyaku_text::read_text(file);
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
