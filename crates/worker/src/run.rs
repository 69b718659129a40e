//! A worker from its start to its shutdown.

use std::env;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::future::OptionFuture;
use futures_util::stream::FuturesUnordered;
use hikyaku_client::{SqsConnector, monitoring};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::error::WorkerError;
use crate::handler::Handler;
use crate::lambda::{Function, Instance};
use crate::options::{InvalidOptions, Options};
use crate::orphans;
use crate::queue::Queue;
use crate::service::{Caller, Service};
use crate::shutdown::{Phase, Shutdown, Signals};
use crate::slot::{self, Shared};
use crate::sqs::Sqs;
use crate::status::Status;
use crate::watchdog::Watchdog;

/// After a forced shutdown, the time to release the interrupted messages.
const RELEASE_LIMIT: Duration = Duration::from_secs(3);

/// The pause between checks for messages that have been held too long.
const HOLD_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How long a change of the queue's attributes takes to reach the worker.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// File descriptors for a slot's listener, connections and process, and for the rest of the worker.
const FILES_PER_SLOT: u64 = 8;
const FILES_RESERVED: u64 = 128;

/// Runtimes cannot send a secret, so the port is open to all who share the worker's loopback interface.
const OPEN_RUNTIME_API: &str = "the Lambda Runtime API has no authentication: other local users can take messages, unless the worker has its own container";

/// The files with which Docker and Podman mark a container.
const CONTAINER_FILES: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

/// Runs a worker until SIGTERM or SIGINT.
///
/// `watchdog` is a command that runs [`watchdog::run`](crate::watchdog::run) on its standard input.
/// `sdk_variables` give the SDK of a handler the endpoint and the credentials of `connector`.
///
/// # Errors
/// When the flags, the command or the queue are wrong, or the shutdown was forced. An outage is not an error.
pub async fn run(
    options: &Options,
    connector: SqsConnector,
    watchdog: Command,
    sdk_variables: Vec<(&'static str, String)>,
) -> Result<(), WorkerError> {
    // The allocator of this binary turns huge pages off for the process, and handlers would inherit that setting.
    #[cfg(target_os = "linux")]
    rustix::thread::disable_transparent_huge_pages(false).ok();
    let listener = OptionFuture::from(options.metrics_listen.map(TcpListener::bind)).await;
    let listener = listener
        .transpose()
        .map_err(|error| WorkerError::Setup("listen on --metrics-listen", error))?;
    let status = Status::default();
    tokio::select! {
        result = consume(options, &status, connector, watchdog, sdk_variables) => result,
        never = monitoring::serve(listener, || status.metrics(), || status.readiness()) => match never {},
    }
}

/// Finds the queue, and runs the slots with their kind of handler.
async fn consume(
    options: &Options,
    status: &Status,
    connector: SqsConnector,
    watchdog: Command,
    sdk_variables: Vec<(&'static str, String)>,
) -> Result<(), WorkerError> {
    let service = options
        .url
        .as_ref()
        .map(|url| Service::new(url, options, &status.is_reachable))
        .transpose()?;
    let mut signals =
        Signals::listen().map_err(|error| WorkerError::Setup("handle signals", error))?;
    let queue = tokio::select! {
        queue = Queue::open(Sqs::new(connector), &options.queue) => queue?,
        () = signals.next() => return Ok(()),
    };
    let queue = status.queue.get_or_init(|| queue);
    if queue.is_fifo() && !options.batch_window().is_zero() {
        return Err(InvalidOptions::WindowOnFifo.into());
    }
    options.check(queue.settings().batch_size)?;
    raise_open_files(options.concurrency());
    if let Some(service) = &service {
        return serve(options, queue, status, signals, || {
            Caller::new(service, &queue.source)
        })
        .await;
    }
    if is_in_container() {
        info!("{OPEN_RUNTIME_API}");
    } else {
        warn!("{OPEN_RUNTIME_API}");
    }
    let watchdog = Watchdog::start(watchdog)
        .map_err(|error| WorkerError::Setup("start the watchdog", error))?;
    let function = Function::new(
        options,
        &queue.source,
        watchdog,
        sdk_variables,
        &status.is_reachable,
    );
    tokio::select! {
        result = serve(options, queue, status, signals, || Instance::new(&function)) => result,
        never = orphans::reap(&function.watchdog) => match never {},
    }
}

fn is_in_container() -> bool {
    env::var_os("KUBERNETES_SERVICE_HOST").is_some()
        || CONTAINER_FILES.iter().any(|file| Path::new(file).exists())
}

async fn serve<H: Handler>(
    options: &Options,
    queue: &Queue,
    status: &Status,
    signals: Signals,
    handler: impl Fn() -> H,
) -> Result<(), WorkerError> {
    let shared = Shared::new(options, queue, status);
    let concurrency = options.concurrency();
    info!(queue = queue.source.arn, concurrency, "worker started");
    let slots: FuturesUnordered<_> = (0..concurrency)
        .map(|_| slot::run(&shared, handler()))
        .collect();
    tokio::select! {
        result = slots.fold(Ok(()), |first: Result<(), _>, next| async { first.and(next) }) => result,
        () = shut_down(&status.shutdown, signals, options.shutdown_timeout()) => Err(WorkerError::Forced),
        never = shared.leases.keep() => match never {},
        never = release_overdue(&shared) => match never {},
        never = refresh(queue) => match never {},
    }
}

/// Advances the phases of the shutdown. Returns when the slots have had all of their time.
pub(crate) async fn shut_down(shutdown: &Shutdown, mut signals: Signals, timeout: Duration) {
    if shutdown
        .until(Phase::Draining, signals.next())
        .await
        .is_some()
    {
        info!("shutting down");
        shutdown.advance_to(Phase::Draining);
    }
    tokio::select! {
        () = signals.next() => {}
        () = sleep(timeout) => {}
    }
    shutdown.advance_to(Phase::Forced);
    sleep(RELEASE_LIMIT).await;
}

async fn release_overdue(shared: &Shared<'_>) -> ! {
    loop {
        sleep(HOLD_CHECK_INTERVAL).await;
        let max_receive_count = shared.queue.settings().max_receive_count;
        let overdue = shared
            .circuit
            .borrow_mut()
            .take_overdue(max_receive_count, Instant::now());
        shared.release(&overdue).await;
    }
}

async fn refresh(queue: &Queue) -> ! {
    loop {
        sleep(REFRESH_INTERVAL).await;
        queue.refresh().await;
    }
}

/// Raises the limit only as far as needed, because handlers inherit it.
pub(crate) fn raise_open_files(concurrency: u16) {
    let needed = FILES_RESERVED + FILES_PER_SLOT * u64::from(concurrency);
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current.is_some_and(|current| current < needed) {
        let allowed = maximum.map_or(needed, |maximum| maximum.min(needed));
        let raised = setrlimit(
            Resource::Nofile,
            Rlimit {
                current: Some(allowed),
                maximum,
            },
        );
        if raised.is_err() || allowed < needed {
            warn!(
                needed,
                "the open file limit may be too low for --concurrency"
            );
        }
    }
}
