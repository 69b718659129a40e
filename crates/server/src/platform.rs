//! What a node needs of its machine. The default methods use the operating system, and the simulation replaces them all.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hikyaku_cluster::{
    ApplyObserver, CatalogueCopy, Clock, Entropy, IssuerClient, Processor, SystemClock,
    SystemEntropy,
};
use hikyaku_delivery::ports::Ports;
use hikyaku_gateway::{Gateway, ResetRequests, TcpPort, listen_tcp};
use hikyaku_raft::Net;
use hikyaku_records::{Records, Resources};
use hikyaku_storage::{CatalogueError, Disk, Log, RealDisk, Work};
use hikyaku_tasks::Supervisor;
use rustls::ServerConfig;
use tokio::sync::watch;

use crate::config::Config;
use crate::credentials::issuers::HttpIssuers;
use crate::error::RunError;
use crate::listeners::admin_socket::{self, ServeOperators};
use crate::listeners::tcp::Tcp;
use crate::volume::{catalogue_store, file_system, permissions};
use crate::{fault_layer, process_resources};

/// Serves an open client port until the receiver is true.
pub type ServeClients =
    Box<dyn FnOnce(Arc<Gateway>, watch::Receiver<bool>) -> BoxFuture<'static, ()> + Send>;

pub(crate) fn serve_clients(port: TcpPort) -> io::Result<(SocketAddr, ServeClients)> {
    Ok((
        port.local_addr()?,
        Box::new(|gateway, stop| gateway.serve_tcp(port, stop)),
    ))
}

/// The machine of one process.
pub trait Platform: Send + Sync + 'static {
    /// The supervisor of the process's tasks.
    fn supervisor(&self) -> Supervisor;

    /// Its clocks. Called once.
    fn clock(&self) -> Arc<dyn Clock> {
        fault_layer::wrap_clock(Arc::new(SystemClock::new()))
    }

    /// The id for a new volume, or for a router.
    fn new_node_id(&self) -> u64 {
        SystemEntropy.draw_nonzero_u64()
    }

    /// The network between nodes, below TLS.
    fn net(&self) -> Arc<dyn Net> {
        Arc::new(Tcp)
    }

    /// Opens the client port, and returns its bound address.
    fn open_client_port(&self, address: SocketAddr) -> io::Result<(SocketAddr, ServeClients)> {
        serve_clients(listen_tcp(address)?)
    }

    /// Takes clients' requests to replace the node with an empty one. `None` rejects them.
    fn reset_requests(&self) -> Option<ResetRequests> {
        None
    }

    /// Opens the admin port, if the configuration has one.
    fn open_admin_port(
        &self,
        config: &Config,
        tls: Option<Arc<ServerConfig>>,
        gateway: Arc<Gateway>,
    ) -> Result<Option<ServeOperators>, RunError> {
        let open = |address| admin_socket::open(address, &config.admin, tls, gateway);
        config.admin.listen.map(open).transpose()
    }

    /// The connections and signatures of HTTP subscriptions.
    fn delivery_ports(&self) -> Ports {
        Ports::default()
    }

    /// Fetches the keys of issuers.
    fn issuers(&self) -> Arc<dyn IssuerClient> {
        Arc::new(HttpIssuers::from_environment())
    }

    /// Opens the volume, and says where its work runs.
    fn open_disk(&self, config: &Config) -> io::Result<(Arc<dyn Disk>, Work)> {
        permissions::create_private(&config.data_dir)?;
        file_system::warn_if_unsuitable(&config.data_dir);
        let disk = Arc::new(RealDisk::open(&config.data_dir)?);
        Ok((fault_layer::wrap_disk(disk), Work::Thread))
    }

    /// Opens the copy of the catalogue, which may be deleted while the node does not run. Blocks.
    fn open_catalogue(&self, config: &Config) -> Result<Arc<dyn CatalogueCopy>, CatalogueError> {
        catalogue_store::open(&config.data_dir.join("catalogue.sled"))
    }

    /// The file that keeps a storage node's time series between a graceful shutdown and the next start.
    fn series_file(&self, config: &Config) -> Option<PathBuf> {
        Some(config.data_dir.join("time-series.json"))
    }

    /// The CPUs of the process, by whose use the cluster places queues.
    fn processor(&self) -> Option<Arc<dyn Processor>> {
        Some(Arc::new(crate::processor::SystemProcessor::detect()))
    }

    /// Measures the process for the console. A router has no log.
    fn resources(
        &self,
        config: &Config,
        gateway: Arc<Gateway>,
        log: Option<Log>,
    ) -> Box<dyn Resources> {
        process_resources::of(config, gateway, log)
    }

    /// Observes what the partitions apply.
    fn observer(&self) -> Option<Arc<dyn ApplyObserver>> {
        None
    }

    /// Called when the node begins to serve.
    fn started(&self, _records: &Arc<Records>, _gateway: Arc<Gateway>, _log: Option<Log>) {}
}

/// The real machine.
#[derive(Default)]
pub struct OperatingSystem(Supervisor);

impl Platform for OperatingSystem {
    fn supervisor(&self) -> Supervisor {
        self.0.clone()
    }
}
