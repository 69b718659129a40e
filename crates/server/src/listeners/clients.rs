//! The port of clients. It opens before the node is part of a cluster, so that `/readyz` can report what the node waits
//! for, and closes after the requests under way are answered.

use crate::config::Config;
use crate::credentials::access_keys::{AccessFiles, ReloadedAccess};
use crate::credentials::reload::Reloader;
use crate::credentials::tls::{Certificate, PairFiles, TlsError};
use crate::error::RunError;
use crate::platform::Platform;
use crate::process_metrics;
use crate::shutdown::Shutdown;
use hikyaku_cluster::Clock;
use hikyaku_delivery::ports::Ports;
use hikyaku_gateway::{Gateway, GatewayConfig, GatewayLimits, StartupGate};
use hikyaku_tasks::Task;
use rustls::ServerConfig;
use std::net::SocketAddr;
use std::num::{NonZeroU32, NonZeroU64};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The certificate of the port of clients, and the TLS configurations that use it.
pub(crate) struct Tls {
    certificate: Certificate,
    port: Arc<ServerConfig>,
    /// For the admin port, unless that has a certificate of its own.
    pub admin_port: Arc<ServerConfig>,
}

impl Tls {
    /// Reads the certificate and its key, which have to be valid now.
    pub(crate) fn open(files: PairFiles, clock: &Arc<dyn Clock>) -> Result<Self, TlsError> {
        let certificate = Certificate::of_clients_port(files, Arc::clone(clock))?;
        let port = Arc::new(certificate.client_port()?);
        let admin_port = Arc::new(certificate.admin_port()?);
        Ok(Self {
            certificate,
            port,
            admin_port,
        })
    }
}

/// The port of clients, and the gateway that serves it.
pub(crate) struct ClientListener {
    pub gateway: Arc<Gateway>,
    /// The bound address.
    pub address: SocketAddr,
    /// What the node waits for until it is part of a cluster.
    pub startup_status: watch::Sender<String>,
    stop: watch::Sender<bool>,
    serving: Task,
}

impl ClientListener {
    /// Opens the port; without `tls` connections are not encrypted. Until there is a node, requests are answered with
    /// errors that SDKs retry, unless `gate` holds them.
    pub(crate) fn open(
        platform: &dyn Platform,
        files: AccessFiles,
        tls: Option<Tls>,
        gate: StartupGate,
        reloader: &mut Reloader,
    ) -> Result<Self, RunError> {
        let config = &files.config;
        let access = files.read()?;
        let address = config.listen;
        let port = platform.open_client_port(address);
        let (address, serve) = port.map_err(|source| RunError::Listen { address, source })?;
        let stop = watch::Sender::new(false);
        let startup_status = watch::Sender::new("opening the volume".to_owned());
        let mut gateway = Gateway::without_node(
            startup_status.subscribe(),
            gateway_config(config, platform.delivery_ports()),
            access,
        )
        .with_startup_gate(gate)
        .with_reset_requests(platform.reset_requests());
        gateway.add_metrics(Arc::new(process_metrics::write));
        if let Some(tls) = tls {
            let metrics = tls.certificate.metrics();
            gateway = gateway.with_tls(tls.port);
            gateway.add_metrics(Arc::new(move |page| metrics.write(page)));
            reloader.add(tls.certificate);
        }
        let gateway = Arc::new(gateway);
        reloader.add(ReloadedAccess {
            gateway: Arc::clone(&gateway),
            files,
        });
        let serving = serve(Arc::clone(&gateway), stop.subscribe());
        let serving = platform
            .supervisor()
            .spawn_critical("client_listener", serving);
        Ok(Self {
            gateway,
            address,
            startup_status,
            stop,
            serving,
        })
    }

    /// Sends clients to other nodes until the port is to close. Then accepts no new connections, and answers the
    /// requests under way until the deadline.
    pub(crate) async fn close(mut self, shutdown: &mut Shutdown) {
        self.gateway.drain();
        tokio::time::sleep_until(shutdown.clients_close_at()).await;
        self.stop.send_replace(true);
        let ended = self.serving.join();
        let cut_off = match tokio::time::timeout_at(shutdown.clients_deadline(), ended).await {
            Ok(()) => 0,
            Err(_) => self.gateway.connections(),
        };
        shutdown.clients_closed(self.gateway.ended_polls(), cut_off);
        Task::stop_all([self.serving]).await;
    }
}

fn gateway_config(config: &Config, ports: Ports) -> GatewayConfig {
    let limits = &config.limits;
    GatewayConfig {
        public_url: config.public_url.as_ref().map(|it| it.0.clone()),
        trusted_proxies: config.trusted_proxies.clone(),
        cors_origins: config.cors_origins.iter().map(|it| it.0.clone()).collect(),
        region: config.region.clone(),
        organisation_id: config.auth.organisation_id.clone(),
        imitates_emulators: config.auth.is_development && config.auth.accept_any_credentials,
        creates_queues: config.auth.creates_queues && config.auth.accept_any_credentials,
        serves_metrics: config.metrics.on_client_port,
        shown_queues: config.metrics.queues.clone(),
        traced_ratio: (config.traces.endpoint.as_ref()).map(|_| config.traces.sample_ratio.0),
        topics: config.topics.for_gateway(limits.bodies_bytes, ports),
        limits: GatewayLimits {
            connections: limits.connections,
            connections_per_address: limits.connections_per_address,
            delayed_rejections: limits.delayed_rejections,
            request_bytes: limits.request_bytes,
            bodies_bytes: limits.bodies_bytes,
            unproved_bytes: limits.unproved_bytes,
            tenant_requests_per_second: limits.tenant_requests_per_second.and_then(NonZeroU32::new),
            tenant_queues: limits.tenant_queues.and_then(NonZeroU32::new),
            tenant_stored_bytes: limits.tenant_stored_bytes.and_then(NonZeroU64::new),
            header_bytes: limits.header_bytes,
            header_fields: limits.header_fields,
            header_timeout: Duration::from_millis(limits.header_timeout_ms),
            body_stall_timeout: Duration::from_millis(limits.body_stall_timeout_ms),
            read_timeout: Duration::from_millis(limits.read_timeout_ms),
            idle_timeout: Duration::from_millis(limits.idle_timeout_ms),
            drain_timeout: Duration::from_millis(limits.stop_timeout_ms),
            handshake_timeout: Duration::from_millis(config.tls.handshake_timeout_ms),
            ..GatewayLimits::default()
        },
    }
}
