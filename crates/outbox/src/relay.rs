//! The life cycle of a relay: connect, stand by, be active, reconnect and shut down.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hikyaku_client::{SqsConnector, monitoring};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use crate::database::{DatabaseError, Lease, Lock, Store, Token};
use crate::dispatcher::{BACKOFF, dispatch};
use crate::maintenance::maintain;
use crate::metrics::Metrics;
use crate::sender::Sender;
use crate::session::{Session, Settings, Shared};
use crate::unwritten::Unwritten;

/// From this many consecutive failures, even a transient one is logged as an error. PgBouncer reports all as transient.
const LASTING_FAILURES: u32 = 5;

/// The longest graceful shutdown. Docker kills a container after 10 s.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(8);

/// Why a relay did not start.
#[derive(Debug, thiserror::Error)]
pub enum RelayError {
    /// The port of the metrics is not available.
    #[error("cannot listen for metrics on {0}: {1}")]
    Listen(SocketAddr, io::Error),
    /// The first connection showed a mistake in the settings or the schema.
    #[error(transparent)]
    Database(#[from] DatabaseError),
}

/// Relays rows until `shutdown` completes.
///
/// # Errors
/// Only at the start. Once the relay has used the table, it retries after any error.
pub async fn relay(
    settings: Settings,
    endpoint: SqsConnector,
    shutdown: impl Future<Output = ()>,
) -> Result<(), RelayError> {
    settings.database.warn_if_unauthenticated();
    let listener = match settings.metrics_listen {
        Some(address) => {
            let listener = TcpListener::bind(address).await;
            Some(listener.map_err(|error| RelayError::Listen(address, error))?)
        }
        None => None,
    };
    let shared = Arc::new(Shared {
        sender: Sender::new(endpoint, settings.id_attribute.clone()),
        metrics: Metrics::new(Instant::now()),
        unwritten: Unwritten::default(),
        settings,
    });
    let (request_stop, stop) = watch::channel(false);
    let sessions = run_sessions(&shared, stop);
    tokio::pin!(sessions);
    let render = || shared.metrics.render(Instant::now());
    let readiness = || shared.metrics.readiness();
    tokio::select! {
        result = &mut sessions => return Ok(result?),
        never = monitoring::serve(listener, render, readiness) => match never {},
        () = shutdown => info!("shutting down"),
    }
    request_stop.send_replace(true);
    let is_late = timeout(SHUTDOWN_LIMIT, sessions).await.is_err();
    if is_late || !shared.unwritten.is_empty() {
        warn!("the database is unavailable or rows could not be deleted; they may be sent again");
    }
    Ok(())
}

async fn run_sessions(
    shared: &Arc<Shared>,
    mut stop: watch::Receiver<bool>,
) -> Result<(), DatabaseError> {
    let mut has_connected = false;
    let mut failures: u32 = 0;
    loop {
        let connected = tokio::select! {
            connected = connect(shared) => connected,
            () = until_true(&mut stop) => return Ok(()),
        };
        let result = match connected {
            Ok((session, lock)) => {
                (has_connected, failures) = (true, 0);
                shared.metrics.set_connected(true);
                let result = run_session(&session, lock, &mut stop).await;
                shared.metrics.set_connected(false);
                result
            }
            Err(error) if !has_connected && !error.is_transient() => return Err(error),
            Err(error) => Err(error),
        };
        let Err(error) = result else {
            return Ok(());
        };
        failures = failures.saturating_add(1);
        if error.is_transient() && failures < LASTING_FAILURES {
            warn!(error = error.to_string(), "database error; reconnecting");
        } else {
            error!(error = error.to_string(), "database error; reconnecting");
        }
        if timeout(BACKOFF.pause_after(failures), until_true(&mut stop))
            .await
            .is_ok()
        {
            return Ok(());
        }
    }
}

async fn connect(shared: &Arc<Shared>) -> Result<(Arc<Session>, Lock), DatabaseError> {
    let Settings {
        database, table, ..
    } = &shared.settings;
    let failover_timeout = shared.settings.failover_timeout;
    let token = Token::random();
    let store = Store::open(database.connect().await?, table, token).await?;
    store
        .check(shared.settings.metrics_listen.is_some())
        .await?;
    if !store.has_index().await? {
        warn!(
            "the table lacks the indexes of `hikyaku outbox --print-schema`, so a backlog will be slow"
        );
    }
    shared.unwritten.write(&store).await?;
    let lock = Lock::new(database.connect().await?, table, token, failover_timeout);
    let session = Session {
        shared: Arc::clone(shared),
        store,
        lease: Lease::default(),
    };
    Ok((Arc::new(session), lock))
}

/// Returns `Ok` only after a request to stop.
async fn run_session(
    session: &Arc<Session>,
    mut lock: Lock,
    stop: &mut watch::Receiver<bool>,
) -> Result<(), DatabaseError> {
    tokio::select! {
        acquired = acquire(session, &mut lock) => acquired?,
        error = maintain(session) => return Err(error),
        () = until_true(stop) => return Ok(()),
    }
    let metrics = &session.shared.metrics;
    info!(table = %session.shared.settings.table, "became the active relay");
    metrics.set_active(true);
    let stop_lanes = watch::Sender::new(false);
    let mut failure = None;
    // The lock is kept while the lanes finish, so that a standby does not repeat their sends.
    let supervision = async {
        let stopping = async {
            tokio::select! {
                error = maintain(session) => return error,
                () = until_true(stop) => {}
            }
            stop_lanes.send_replace(true);
            pending().await
        };
        failure = Some(tokio::select! {
            error = lock.hold(&session.lease, &session.store) => error,
            error = stopping => error,
        });
        // The lanes may take a while to notice.
        metrics.set_active(false);
        metrics.set_connected(false);
        stop_lanes.send_replace(true);
        pending::<!>().await
    };
    let relaying = async {
        dispatch(session, &stop_lanes).await?;
        session.shared.unwritten.write(&session.store).await
    };
    let result = tokio::select! {
        result = relaying => result,
        never = supervision => match never {},
    };
    metrics.set_active(false);
    failure.map_or(result, Err)
}

async fn acquire(session: &Session, lock: &mut Lock) -> Result<(), DatabaseError> {
    if lock.try_acquire(&session.lease).await? {
        return Ok(());
    }
    info!(table = %session.shared.settings.table, "another relay is active; standing by");
    loop {
        sleep(lock.interval()).await;
        if lock.try_acquire(&session.lease).await? {
            return Ok(());
        }
    }
}

async fn until_true(flag: &mut watch::Receiver<bool>) {
    // The sender outlives every receiver.
    let _ = flag.wait_for(|flag| *flag).await;
}
