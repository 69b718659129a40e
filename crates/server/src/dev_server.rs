//! A development server: one node after another on the same ports.
//!
//! A reset stops the node, erases its volume and starts a new one, so no message, delivery, cooldown or counter outlasts
//! it. Meanwhile the ports stay open, and new connections wait in their backlogs.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt;
use hikyaku_gateway::{ResetRequest, ResetRequests, TcpPort, bind_tcp, listen_tcp};
use hikyaku_tasks::{Supervisor, blocking};
use tokio::sync::{mpsc, oneshot, watch};

use crate::config::Config;
use crate::error::RunError;
use crate::platform::{Platform, ServeClients, serve_clients};
use crate::run::run_on;
use crate::startup::{LocalTenant, Setup, StartupHook};
use crate::volume::erase::{erase, is_half_erased};

/// What the command that runs a development server adds to it. Each method gets the configuration with the bound addresses.
pub trait DevHooks: Send + Sync + 'static {
    /// Called once, when the ports are open.
    fn listening(&self, config: &Config);

    /// Runs before the first request, and again in each reset. If it fails the first time, the server exits.
    fn setup(&self, config: &Config, tenant: LocalTenant) -> Setup;

    /// Called once, when requests are served.
    fn ready(&self, config: &Config);
}

/// The real machine, with a client port that outlasts each node.
struct DevPlatform {
    supervisor: Supervisor,
    client_port: TcpPort,
    reset_requests: Option<ResetRequests>,
}

impl Platform for DevPlatform {
    fn supervisor(&self) -> Supervisor {
        self.supervisor.clone()
    }

    fn open_client_port(&self, _: SocketAddr) -> io::Result<(SocketAddr, ServeClients)> {
        serve_clients(self.client_port.try_clone()?)
    }

    fn reset_requests(&self) -> Option<ResetRequests> {
        self.reset_requests.clone()
    }
}

/// Runs nodes until `stop_signal` completes, or one of them stops for another reason than a reset.
pub(crate) async fn run(
    supervisor: Supervisor,
    mut config: Config,
    stop_signal: impl Future<Output = ()> + Send + 'static,
    reloads: watch::Receiver<u64>,
    hooks: Arc<dyn DevHooks>,
) -> Result<(), RunError> {
    let (sender, mut requests) = mpsc::unbounded_channel();
    let platform = Arc::new(DevPlatform {
        supervisor,
        client_port: bind_ports(&mut config)?,
        reset_requests: is_resettable(&config).then(|| sender.clone()),
    });
    let stop_signal = stop_signal.boxed().shared();
    let mut waiting = Vec::new();
    if is_half_erased(&config.data_dir) {
        erase_volume(&config).await?;
    }
    loop {
        let hook = startup_hook(&hooks, &config, std::mem::take(&mut waiting));
        let (stop_for_reset, reset_signal) = oneshot::channel();
        let signal = stop_signal.clone();
        let stop = async move {
            tokio::select! {
                () = signal => {}
                _ = reset_signal => {}
            }
        };
        let node = run_on(
            platform.clone(),
            config.clone(),
            stop,
            reloads.clone(),
            Some(hook),
        );
        let mut node = Box::pin(node);
        tokio::select! {
            ended = &mut node => return ended,
            Some(request) = requests.recv() => waiting.push(request),
        }
        tracing::info!("resetting: deleting all data");
        // An error means that the node is stopping already.
        let is_running = stop_for_reset.send(()).is_ok();
        node.await?;
        if !is_running {
            return Ok(());
        }
        // Requests that arrived during the shutdown share this reset.
        waiting.extend(std::iter::from_fn(|| requests.try_recv().ok()));
        erase_volume(&config).await?;
    }
}

async fn erase_volume(config: &Config) -> Result<(), RunError> {
    let path = config.data_dir.clone();
    blocking(move || erase(&path).map_err(|source| RunError::Volume { path, source })).await
}

/// Only where every client may delete all queues anyway, and no other node has a replica.
fn is_resettable(config: &Config) -> bool {
    config.auth.accept_any_credentials && is_alone(config)
}

fn is_alone(config: &Config) -> bool {
    let cluster = &config.cluster;
    config.roles.storage && cluster.peers.is_empty() && cluster.peer_listen.is_none()
}

/// Binds both ports, and replaces port 0 in the configuration with the chosen one.
fn bind_ports(config: &mut Config) -> Result<TcpPort, RunError> {
    let address = config.listen;
    let failed = |source| RunError::Listen { address, source };
    let client_port = listen_tcp(address).map_err(failed)?;
    config.listen = client_port.local_addr().map_err(failed)?;
    let admin = &mut config.admin;
    if let (Some(address), None) = (admin.listen, &admin.listener) {
        let failed = |source| RunError::ListenForOperators { address, source };
        let listener = bind_tcp(address).and_then(|listener| listener.into_std());
        let listener = listener.map_err(failed)?;
        admin.listen = Some(listener.local_addr().map_err(failed)?);
        admin.listener = Some(Arc::new(listener));
    }
    Ok(client_port)
}

/// `waiting` are the requests whose reset this node completes. The first node has none.
fn startup_hook(
    hooks: &Arc<dyn DevHooks>,
    config: &Config,
    waiting: Vec<ResetRequest>,
) -> StartupHook {
    let is_first = waiting.is_empty();
    let for_setup = Arc::new((Arc::clone(hooks), config.clone()));
    let for_ready = Arc::clone(&for_setup);
    let (report_failure, mut failure) = oneshot::channel();
    StartupHook {
        setup: Box::new(move |tenant| {
            let (hooks, config) = &*for_setup;
            if is_first {
                hooks.listening(config);
                return hooks.setup(config, tenant);
            }
            let setup = hooks.setup(config, tenant);
            // The setup may need something that the reset has deleted, which only a running server can get back.
            Box::pin(async move {
                if let Err(error) = setup.await {
                    report_failure.send(format!("{error:#}")).ok();
                }
                Ok(())
            })
        }),
        awaits_finalization: config.cluster.auto_finalize && is_alone(config),
        ready: Box::new(move || {
            let (hooks, config) = &*for_ready;
            if is_first {
                hooks.ready(config);
            }
            let result = failure.try_recv().map_or(Ok(()), Err);
            if let Err(error) = &result {
                tracing::error!(error, "the setup failed after a reset");
            }
            for request in waiting {
                // An error means that its client has disconnected.
                request.send(result.clone()).ok();
            }
        }),
    }
}
