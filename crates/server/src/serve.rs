//! Runs a node as a process: with a runtime, log output and signal handlers.
//!
//! The first SIGTERM or SIGINT starts an orderly stop. A second one ends the process at once, which is safe: acknowledged
//! writes are on disk. After SIGHUP a daemon reads its files again; a process in a terminal stops, unless it was started
//! with SIGHUP ignored, as `nohup` does.

use crate::config::{Config, ConfigError, Limits, Loaded, Origin, TopicsConfig};
use crate::dev_server::{self, DevHooks};
use crate::error::RunError;
use crate::fault_signals;
use crate::open_files::{self, Descriptors};
use crate::platform::{OperatingSystem, Platform};
use crate::run::run_on;
use crate::secret_memory;
use crate::telemetry;
use std::num::NonZeroUsize;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{oneshot, watch};
use tracing::{info, warn};

/// Why a process did not run to its orderly end.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The configuration is valid, but a node cannot serve with it.
    #[error(transparent)]
    Configuration(#[from] ConfigError),
    /// The runtime or its signal handlers cannot be started.
    #[error("cannot start the runtime: {0}")]
    Runtime(std::io::Error),
    /// Log output has been started before.
    #[error("cannot initialize logging: {0}")]
    Telemetry(#[from] tracing_subscriber::util::TryInitError),
    /// The node failed.
    #[error(transparent)]
    Run(#[from] RunError),
}

/// The exit code after a second signal: 128 plus the number of SIGINT, as in shells.
const FORCED_EXIT: i32 = 130;

/// The variable in which tokio finds its number of threads.
const TOKIO_THREADS: &str = "TOKIO_WORKER_THREADS";

/// mimalloc keeps the memory that an idle thread once allocated, until the thread ends. With tokio's ten seconds,
/// periodic jobs would keep the threads of a past burst of reads alive.
const BLOCKING_THREAD_KEEP_ALIVE: Duration = Duration::from_millis(500);

/// What SIGHUP does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnHangup {
    /// It stops the node in order, as for a process in a terminal.
    Stop,
    /// The node reads its files again, as a daemon does.
    Reload,
}

/// Runs a node with this configuration until a signal or an operator stops it.
pub fn serve(loaded: Loaded, on_hangup: OnHangup) -> Result<(), ServeError> {
    serve_with(loaded, on_hangup, None)
}

/// Like [`serve`]; with `hooks`, as a development server.
pub fn serve_with(
    mut loaded: Loaded,
    on_hangup: OnHangup,
    hooks: Option<Arc<dyn DevHooks>>,
) -> Result<(), ServeError> {
    loaded.check_servable()?;
    telemetry::start(&loaded.config.log)?;
    // First, because the image's default command runs this way.
    warn_if_unauthenticated(&loaded.config);
    for warning in exposures(&loaded.config) {
        warn!(warning, "configuration warning");
    }
    if hooks.is_none() {
        secret_memory::protect(&loaded.config);
        if admin_port_bypasses_keys(&loaded.config) {
            warn!(
                "the admin port has no token: any user of this machine can read every message without an access key; \
                 set admin.token_file"
            );
        }
    }
    for warning in &loaded.warnings {
        warn!(warning, "configuration warning");
    }
    for (key, value, origin) in loaded.lines() {
        if matches!(origin, Origin::Derived(..)) {
            info!(key = key.name, value, %origin, "lowered a default to fit the available resources");
        }
    }
    limit_connections(&mut loaded.config.limits, &mut loaded.config.topics);
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.thread_keep_alive(BLOCKING_THREAD_KEEP_ALIVE);
    if let Some(threads) = threads(&loaded.config.limits) {
        runtime.worker_threads(threads);
    }
    let runtime = runtime.enable_all().build().map_err(ServeError::Runtime)?;
    runtime.block_on(async {
        let mut signals = Signals {
            terminate: signal(SignalKind::terminate()).map_err(ServeError::Runtime)?,
            interrupt: signal(SignalKind::interrupt()).map_err(ServeError::Runtime)?,
            hangup: None,
            on_hangup,
            reloads: watch::Sender::new(0),
        };
        if on_hangup == OnHangup::Reload || !is_hangup_ignored() {
            let hangup = signal(SignalKind::hangup()).map_err(ServeError::Runtime)?;
            signals.hangup = Some(hangup);
        }
        let faults = (std::process::id() == 1).then(fault_signals::listen);
        let faults = faults.transpose().map_err(ServeError::Runtime)?;
        let platform = Arc::new(OperatingSystem::default());
        let supervisor = platform.supervisor();
        let _faults = faults.map(|faults| supervisor.spawn_critical("fault_signals", faults));
        let reloads = signals.reloads.subscribe();
        let (stop, stopped) = oneshot::channel();
        let _signals = supervisor.spawn_critical("signals", signals.watch(stop));
        let shutdown = async {
            // The task sends before it ends, so there is no error to handle.
            let _ = stopped.await;
        };
        let config = loaded.config;
        Ok(match hooks {
            Some(hooks) => dev_server::run(supervisor, config, shutdown, reloads, hooks).await,
            None => run_on(platform, config, shutdown, reloads, None).await,
        }?)
    })
}

/// Warns if other machines can use the client port without credentials.
fn warn_if_unauthenticated(config: &Config) {
    let listen = config.listen;
    if config.auth.accept_any_credentials && !listen.ip().is_loopback() {
        warn!(
            %listen,
            all_addresses = listen.ip().is_unspecified(),
            "authentication is disabled: any client that can reach the client port has full access"
        );
    }
}

/// Whether clients need access keys, but operators no token.
fn admin_port_bypasses_keys(config: &Config) -> bool {
    let is_open = config.admin.listen.is_some() && config.admin.token_file.is_none();
    is_open && !config.auth.accept_any_credentials
}

/// The ways to gain access that this configuration opens and the node cannot check.
fn exposures(config: &Config) -> Vec<&'static str> {
    let mut found = Vec::new();
    if !config.trusted_proxies.is_empty() {
        found.push("trusted_proxies must set or strip the X-Forwarded-* headers, or clients can forge aws:SourceIp and aws:SecureTransport");
    }
    found
}

/// How many threads run the node; `None` if tokio is to read its own variable.
///
/// Half of the processors: a message passes a dozen tasks, and to wake another thread for the next one costs more than
/// most of them do. The kernel, the log's own thread and checkpoints have use for the other half.
fn threads(limits: &Limits) -> Option<usize> {
    if limits.threads.is_some() || std::env::var_os(TOKIO_THREADS).is_some() {
        return limits.threads;
    }
    let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    Some((processors / 2).max(1))
}

/// Lowers the limits of clients and HTTP subscriptions if the process may not open enough files.
fn limit_connections(limits: &mut Limits, topics: &mut TopicsConfig) {
    let open_files = open_files::raise();
    let wanted = Descriptors {
        connections: limits.connections,
        webhooks: topics.webhook_descriptors,
        rejections: limits.delayed_rejections,
    };
    let Descriptors {
        connections,
        webhooks,
        rejections,
    } = wanted.within(open_files);
    limits.delayed_rejections = rejections;
    topics.webhook_descriptors = webhooks;
    if connections < limits.connections {
        let wanted = limits.connections;
        warn!(
            wanted,
            connections,
            open_files,
            "the open file limit is too low for limits.connections; lowering the connection limit"
        );
        limits.connections = connections;
    }
}

struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Option<Signal>,
    on_hangup: OnHangup,
    /// Changes with each SIGHUP that reads files again.
    reloads: watch::Sender<u64>,
}

impl Signals {
    async fn watch(mut self, stop: oneshot::Sender<()>) {
        let name = self.next_end().await;
        info!(signal = name, "stopping");
        // An error means that the node has stopped by itself.
        let _ = stop.send(());
        let name = self.next_end().await;
        warn!(
            signal = name,
            "received a second signal; exiting immediately"
        );
        std::process::exit(FORCED_EXIT);
    }

    /// Waits for a signal that stops the process. Dropping a branch loses no signal: it stays pending in its stream.
    async fn next_end(&mut self) -> &'static str {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => return "SIGTERM",
                _ = self.interrupt.recv() => return "SIGINT",
                () = next(&mut self.hangup) => {}
            }
            match self.on_hangup {
                OnHangup::Stop => return "SIGHUP",
                OnHangup::Reload => {
                    info!(
                        signal = "SIGHUP",
                        "reloading certificates, sealing keys, access keys and policies; other settings require a \
                         restart"
                    );
                    self.reloads.send_modify(|count| *count += 1);
                }
            }
        }
    }
}

/// Waits for a signal; for ever if there is no handler for it.
async fn next(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => {
            signal.recv().await;
        }
        None => std::future::pending().await,
    }
}

/// Whether the process was started with SIGHUP ignored, as by `nohup`.
pub fn is_hangup_ignored() -> bool {
    match std::fs::read_to_string("/proc/self/status") {
        Ok(status) => is_first_signal_ignored(&status),
        Err(_) => survives_hangup(Command::new("/bin/sh")),
    }
}

/// For systems without `/proc`, such as macOS: a shell inherits an ignored SIGHUP, and then survives one from itself.
fn survives_hangup(mut shell: Command) -> bool {
    let ended = shell.args(["-c", "kill -HUP $$"]).output();
    ended.is_ok_and(|output| output.status.success())
}

/// SIGHUP is the first signal, and the lowest bit.
fn is_first_signal_ignored(status: &str) -> bool {
    let mut lines = status.lines();
    let ignored = lines.find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & 1 != 0)
}

#[cfg(test)]
mod tests {
    use super::{Config, exposures, is_first_signal_ignored};

    #[test]
    fn trusted_proxies_are_warned_of() {
        let mut config = Config::default();
        assert!(exposures(&config).is_empty());
        config.trusted_proxies.push("10.0.0.0/8".parse().unwrap());
        assert!(exposures(&config)[0].contains("X-Forwarded"));
    }

    #[test]
    fn an_open_admin_port_is_warned_of_only_if_clients_need_keys() {
        let mut config = Config::default();
        config.admin.listen = Some(([127, 0, 0, 1], 9326).into());
        config.auth.accept_any_credentials = true;
        assert!(!super::admin_port_bypasses_keys(&config));
        config.auth.accept_any_credentials = false;
        assert!(super::admin_port_bypasses_keys(&config));
        config.admin.token_file = Some("admin.token".into());
        assert!(!super::admin_port_bypasses_keys(&config));
    }

    #[test]
    fn an_ignored_sighup_is_recognised() {
        for (mask, ignored) in [("0000000000000001", true), ("0000000000001000", false)] {
            let status = format!("Name:\thikyaku\nSigIgn:\t{mask}\nSigCgt:\t0\n");
            assert_eq!(is_first_signal_ignored(&status), ignored);
        }
        assert!(!is_first_signal_ignored(""));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn an_ignored_sighup_is_recognised_without_proc() {
        for (flag, ignored) in [
            ("--ignore-signal=HUP", true),
            ("--default-signal=HUP", false),
        ] {
            let mut shell = super::Command::new("env");
            shell.args([flag, "/bin/sh"]);
            assert_eq!(super::survives_hangup(shell), ignored);
        }
    }
}
