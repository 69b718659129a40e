//! The other nodes of the cluster: where they are, and how connections to them are opened.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_storage::DiskSpace;
use hikyaku_tasks::{Mutex, Supervisor};
use hyper_util::rt::TokioIo;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::Instant;
use tonic::codegen::http::Uri;
use tonic::metadata::MetadataMap;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::certificate::{PeerCertificate, WrongCertificate};
use super::connection::{
    ConnectError, Destination, HeadWriter, PeerChannel, PeerStream, StreamKind,
};
use super::grpc_stream;
use super::identity::{Identity, Process, Sender};
use super::inbound_streams::InboundStreams;
use super::latency::Latency;
use super::memory_pressure::MemoryPressure;
use super::net::{BoxedStream, FarEnd, Net, endpoint, rerouted};
use super::plain::{self, OpenError};
use super::processes::Processes;
use super::progress::Progress;
use super::request_stream::{RequestStream, StreamSettings};
use super::route::PeerRoute;
use super::stats::RequestCounters;
use crate::config::MESSAGE_BYTES_MAX;

/// How often an idle connection for forwarded requests is probed, and how long the probe may take: a
/// peer that lost its power leaves no reset behind.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a stream of commands may take to open, or to respond to a probe.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest wait for one large response. Other traffic on the channel must not extend a wait indefinitely.
const LARGE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Larger batches save no work, and delay what is queued behind them.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// Connections that a node relays for others. Each takes two file descriptors.
const RELAYED_MAX: usize = 256;

/// The other nodes of the cluster. Cheap to clone; clones share what they know.
#[derive(Clone)]
pub struct Peers(Arc<Shared>);

struct Shared {
    supervisor: Supervisor,
    net: Arc<dyn Net>,
    identity: Identity,
    known: Mutex<BTreeMap<u64, Peer>>,
    processes: Mutex<Processes>,
    inbound_streams: InboundStreams,
    sent: RequestCounters,
    relay_permits: Arc<Semaphore>,
    listener: OnceLock<mpsc::Sender<BoxedStream>>,
    message_bytes_max: AtomicUsize,
}

/// One of the peers, as the streams to it see it. They do not keep the others alive.
struct OnePeer {
    peers: Weak<Shared>,
    node: u64,
}

impl Destination for OnePeer {
    fn open(&self, kind: StreamKind) -> BoxFuture<'_, Result<PeerStream, ConnectError>> {
        Box::pin(async move {
            let peers = self.peers.upgrade().map(Peers);
            let peers = peers.ok_or(ConnectError::Unknown(self.node))?;
            peers.open(self.node, kind).await
        })
    }

    fn latency(&self) -> Latency {
        let latency = self
            .peers
            .upgrade()
            .map(Peers)
            .map(|peers| peers.latency(self.node));
        latency.unwrap_or_default()
    }

    fn reached(&self) {
        if let Some(peers) = self.peers.upgrade().map(Peers) {
            peers.set_reached(self.node);
        }
    }

    fn removal(&self) -> BoxFuture<'static, ()> {
        match self.peers.upgrade().map(Peers) {
            Some(peers) => Box::pin(peers.removal(self.node)),
            None => Box::pin(std::future::ready(())),
        }
    }

    fn set_memory_pressure(&self, pressure: MemoryPressure) {
        if let Some(peers) = self.peers.upgrade().map(Peers)
            && let Some(peer) = peers.lock().get_mut(&self.node)
        {
            peer.memory_pressure = pressure;
        }
    }

    fn has_space(&self, space: Option<DiskSpace>) {
        if let Some(peers) = self.peers.upgrade().map(Peers) {
            peers.set_space(self.node, space);
        }
    }
}

struct Peer {
    /// Where it is reached.
    address: String,
    /// Its address in the metadata, which do not know yet when it has moved.
    told: String,
    route: Arc<PeerRoute>,
    /// The name in its certificate, once that is known.
    certificate_name: Option<String>,
    /// When the stream of votes and heartbeats to it was opened last.
    reached: Option<Instant>,
    /// On its disk, as it said last; none when it says nothing.
    space: Option<DiskSpace>,
    /// As it last reported.
    memory_pressure: MemoryPressure,
    /// For requests that are not Raft's. It connects on first use and again after a failure.
    channel: Option<Channel>,
    /// When data last arrived on `channel`.
    received: Progress,
    /// For commands to partitions that it leads.
    forward: Option<RequestStream>,
    /// Dropped with the peer, which ends the streams to it.
    known: watch::Sender<()>,
}

impl Peers {
    /// Peers of this node by node id and `host:port`.
    pub fn new(
        net: Arc<dyn Net>,
        identity: Identity,
        addresses: impl IntoIterator<Item = (u64, String)>,
    ) -> Self {
        Self::supervised(Supervisor::default(), net, identity, addresses)
    }

    /// The same with the supervisor of the process, under which all tasks of the node then run.
    pub fn supervised(
        supervisor: Supervisor,
        net: Arc<dyn Net>,
        identity: Identity,
        addresses: impl IntoIterator<Item = (u64, String)>,
    ) -> Self {
        let peers = Self(Arc::new(Shared {
            supervisor,
            net,
            identity,
            known: Mutex::default(),
            processes: Mutex::default(),
            inbound_streams: InboundStreams::default(),
            sent: RequestCounters::default(),
            relay_permits: Arc::new(Semaphore::new(RELAYED_MAX)),
            listener: OnceLock::new(),
            message_bytes_max: AtomicUsize::new(MESSAGE_BYTES_MAX),
        }));
        for (node, address) in addresses {
            peers.set_address(node, address);
        }
        peers
    }

    /// The identity of this node.
    pub fn identity(&self) -> &Identity {
        &self.0.identity
    }

    /// Largest message sent to or accepted from a peer, in bytes.
    pub fn message_bytes_max(&self) -> usize {
        self.0.message_bytes_max.load(Ordering::Relaxed)
    }

    /// The size at which a batch or page is closed, in bytes. The item that crosses it still fits into the message.
    pub fn batch_bytes(&self) -> usize {
        BATCH_BYTES_MAX.min(self.message_bytes_max() / 4)
    }

    /// Sets the message limit, before the first connection. A Raft node sets it from its configuration.
    pub fn set_message_bytes_max(&self, bytes: usize) {
        self.0.message_bytes_max.store(bytes, Ordering::Relaxed);
    }

    /// Notes where the cluster says that a node is (`host:port`). It holds until the cluster says something
    /// else, or the node is found elsewhere. What goes on at its old address goes on.
    pub fn set_address(&self, node: u64, address: String) {
        let mut known = self.lock();
        match known.get_mut(&node) {
            Some(peer) if peer.told == address => {}
            Some(peer) => {
                peer.told.clone_from(&address);
                peer.move_to(address);
            }
            None => {
                let peer = Peer {
                    told: address.clone(),
                    route: Arc::default(),
                    address,
                    certificate_name: None,
                    reached: None,
                    space: None,
                    memory_pressure: MemoryPressure::default(),
                    channel: None,
                    received: Progress::default(),
                    forward: None,
                    known: watch::Sender::new(()),
                };
                known.insert(node, peer);
            }
        }
    }

    /// Notes where the cluster said that a node is before this one was started. What was heard since counts
    /// more.
    pub fn remember_address(&self, node: u64, address: String) {
        if let Some(peer) = self.lock().get_mut(&node) {
            peer.told = address;
            return;
        }
        self.set_address(node, address);
    }

    /// Notes that a known node was found at another address than the cluster says.
    pub(super) fn found_at(&self, node: u64, address: String) {
        if let Some(peer) = self.lock().get_mut(&node) {
            peer.move_to(address);
        }
    }

    /// Where a node is reached, if that is known.
    pub fn address(&self, node: u64) -> Option<String> {
        Some(self.lock().get(&node)?.address.clone())
    }

    /// Forgets a node: its address and the name in its certificate. Streams to it end, and requests
    /// to it fail at once, until its address is set again.
    pub fn remove(&self, node: u64) {
        let gone = self.lock().remove(&node);
        // Not dropped under the lock: what ends with it may ask for a peer once more.
        drop(gone);
    }

    /// When a node was reached anew: by the first stream to it, or the first after a loss. So the node that
    /// was restarted last was reached last.
    pub fn reached(&self, node: u64) -> Option<Instant> {
        self.lock().get(&node)?.reached
    }

    fn set_reached(&self, node: u64) {
        if let Some(peer) = self.lock().get_mut(&node) {
            peer.reached = Some(Instant::now());
        }
    }

    /// The space on a node's disk, as it said last; `None` when that is unknown.
    pub fn space(&self, node: u64) -> Option<DiskSpace> {
        self.lock().get(&node)?.space
    }

    /// Whether a node takes new messages, as far as its disk goes. What is unknown counts as enough.
    pub fn has_space(&self, node: u64) -> bool {
        self.space(node).is_none_or(|space| !space.refuses_sends())
    }

    /// The nodes that are short of space.
    pub fn short_of_space(&self) -> Vec<u64> {
        let known = self.lock();
        let short = known.iter().filter(|(_, peer)| {
            let space = peer.space;
            space.is_some_and(DiskSpace::refuses_sends)
        });
        short.map(|(node, _)| *node).collect()
    }

    /// The nodes that are short of memory.
    pub(crate) fn memory_pressure(&self) -> BTreeMap<u64, MemoryPressure> {
        let known = self.lock();
        let short = known
            .iter()
            .filter(|(_, it)| it.memory_pressure.throttles_any());
        short
            .map(|(node, it)| (*node, it.memory_pressure.clone()))
            .collect()
    }

    fn set_space(&self, node: u64, space: Option<DiskSpace>) {
        if let Some(peer) = self.lock().get_mut(&node) {
            peer.space = space;
        }
    }

    /// Completes when `node` is removed; at once when it is not known.
    pub(super) fn removal(&self, node: u64) -> impl Future<Output = ()> + Send + use<> {
        let known = self.lock().get(&node).map(|peer| peer.known.subscribe());
        async move {
            if let Some(mut known) = known {
                // Nothing is ever sent: it can only end.
                while known.changed().await.is_ok() {}
            }
        }
    }

    /// From now on connections from and to `node`, whose address must be known, need a certificate for `name`
    /// (a DNS name or an IP address). Connections without TLS have none, and are not checked.
    pub fn pin(&self, node: u64, name: &str) {
        if let Some(peer) = self.lock().get_mut(&node)
            && peer.certificate_name.as_deref() != Some(name)
        {
            peer.certificate_name = Some(name.to_owned());
            peer.leave_connections();
        }
    }

    /// Checks the head of a request that arrived, and the certificate of its sender.
    pub(crate) fn admit(&self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let node = self.identity().check(request.metadata())?;
        let process = Process::named_in(request.metadata())?;
        let far_end = request.extensions().get::<FarEnd>();
        let certificate = far_end.and_then(|end| end.certificate.as_ref());
        self.check_certificate(certificate, node)
            .map_err(|error| Status::permission_denied(error.to_string()))?;
        request.extensions_mut().insert(Sender { node, process });
        Ok(request)
    }

    /// Checks that `certificate` is the one of `node`.
    pub(crate) fn check_certificate(
        &self,
        certificate: Option<&PeerCertificate>,
        node: u64,
    ) -> Result<(), WrongCertificate> {
        let known = self.lock();
        let pinned = known
            .get(&node)
            .and_then(|peer| peer.certificate_name.as_deref());
        match (certificate, pinned) {
            (Some(certificate), Some(name)) if !certificate.is_for(name) => {
                let name = name.to_owned();
                Err(WrongCertificate { node, name })
            }
            (Some(_) | None, _) => Ok(()),
        }
    }

    /// The nodes whose address is known, but for this one.
    pub fn nodes(&self) -> Vec<u64> {
        let known = self.lock();
        let others = known.keys().filter(|node| **node != self.0.identity.node());
        others.copied().collect()
    }

    /// The shared channel to `node` for requests that are not Raft's; `None` when its address is not
    /// known.
    pub(crate) fn channel(&self, node: u64) -> Option<PeerChannel> {
        let mut known = self.lock();
        let peer = known.get_mut(&node)?;
        let channel = peer.channel.get_or_insert_with(|| {
            endpoint()
                .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
                .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
                .keep_alive_while_idle(true)
                .connect_with_connector_lazy(self.connector(node, Some(peer.received.clone())))
        });
        let channel = channel.clone();
        drop(known);
        Some(self.with_head(node, channel))
    }

    /// Waits for a response on the shared channel that may be large: for `limit`, and beyond it while data arrives.
    pub(crate) async fn while_receiving<T>(
        &self,
        node: u64,
        limit: Duration,
        response: impl Future<Output = T>,
    ) -> Option<T> {
        let received = self.lock().get(&node)?.received.clone();
        let limit = self.latency(node).extend(limit);
        let response = received.unless_stalled(Instant::now(), limit, response);
        tokio::time::timeout(limit.max(LARGE_RESPONSE_TIMEOUT), response)
            .await
            .ok()?
    }

    /// The stream of commands to `node`; `None` when its address is not known.
    pub(crate) fn forward(&self, node: u64) -> Option<RequestStream> {
        let mut known = self.lock();
        let peer = known.get_mut(&node)?;
        let stream = peer.forward.get_or_insert_with(|| {
            let counters = self.0.sent.forward.clone();
            let destination = self.destination(node);
            let (stream, task) = RequestStream::new(
                node,
                StreamKind::Forward,
                StreamSettings {
                    timeout: FORWARD_TIMEOUT,
                    window: Duration::ZERO,
                    batch_bytes: self.batch_bytes(),
                },
                destination,
                None,
                counters,
            );
            // It ends with the last handle of the stream.
            self.supervisor()
                .spawn_critical("peer_stream", task)
                .detach();
            stream
        });
        Some(stream.clone())
    }

    /// Applies the failure policies of this node's tasks.
    pub fn supervisor(&self) -> &Supervisor {
        &self.0.supervisor
    }

    /// Counts the requests that are not Raft's.
    pub(super) fn sent(&self) -> &RequestCounters {
        &self.0.sent
    }

    fn downgrade(&self) -> Weak<Shared> {
        Arc::downgrade(&self.0)
    }

    /// A node, for a stream to it.
    pub(crate) fn destination(&self, node: u64) -> Arc<dyn Destination> {
        let peers = self.downgrade();
        Arc::new(OnePeer { peers, node })
    }

    /// Opens a stream to `node` on a connection of its own, so that no stream waits for another's bytes.
    async fn open(&self, node: u64, kind: StreamKind) -> Result<PeerStream, ConnectError> {
        let address = self.address(node).ok_or(ConnectError::Unknown(node))?;
        let mut head = MetadataMap::new();
        self.identity().write_head(node, &mut head);
        let opening = async {
            let route = self.route(node)?;
            let replaced = route.replaced(route.current());
            let stream = self.dial(node, false).await?;
            tokio::select! {
                opened = plain::open(stream, &head, self.message_bytes_max()) => opened,
                () = replaced => Err(rerouted().into()),
            }
        };
        match opening.await {
            Ok(Some(stream)) => Ok(stream),
            Ok(None) => {
                let channel = self.connect(node).await?;
                let opened = grpc_stream::open(channel, kind, self.message_bytes_max()).await;
                opened.map_err(|status| ConnectError::Refused {
                    node,
                    cause: status.message().to_owned(),
                })
            }
            Err(OpenError::Refused(cause)) => Err(ConnectError::Refused { node, cause }),
            Err(OpenError::Io(error)) => Err(ConnectError::Failed {
                node,
                address,
                cause: root_cause(&error),
            }),
        }
    }

    /// A new connection, if its far end has the certificate of `node`.
    pub(super) fn checked(&self, stream: BoxedStream, node: u64) -> io::Result<BoxedStream> {
        let checked = self.check_certificate(stream.certificate(), node);
        checked.map_err(|error| io::Error::new(io::ErrorKind::PermissionDenied, error))?;
        Ok(stream)
    }

    /// Opens a connection to `node` for gRPC that nothing else uses.
    pub(crate) async fn connect(&self, node: u64) -> Result<PeerChannel, ConnectError> {
        let address = self.lock().get(&node).map(|peer| peer.address.clone());
        let address = address.ok_or(ConnectError::Unknown(node))?;
        let connector = self.connector(node, None);
        match endpoint().connect_with_connector(connector).await {
            Ok(channel) => Ok(self.with_head(node, channel)),
            Err(error) => Err(ConnectError::Failed {
                node,
                address,
                cause: root_cause(&error),
            }),
        }
    }

    pub(crate) fn net(&self) -> &Arc<dyn Net> {
        &self.0.net
    }

    fn connector(
        &self,
        node: u64,
        progress: Option<Progress>,
    ) -> impl tower::Service<
        Uri,
        Response = TokioIo<BoxedStream>,
        Error = io::Error,
        Future = Connecting,
    > + Send
    + 'static {
        // The channel that holds this is itself held by the peers.
        let peers = self.downgrade();
        tower::service_fn(move |_: Uri| -> Connecting {
            let (peers, progress) = (peers.clone(), progress.clone());
            Box::pin(async move {
                let gone = || io::Error::from(io::ErrorKind::NotConnected);
                let peers = peers.upgrade().map(Peers).ok_or_else(gone)?;
                let stream = peers.dial(node, true).await?;
                Ok(TokioIo::new(stream.recording(progress)))
            })
        })
    }

    pub(super) fn with_head(&self, receiver: u64, channel: Channel) -> PeerChannel {
        let identity = self.0.identity.clone();
        let head_writer = HeadWriter { identity, receiver };
        InterceptedService::new(channel, head_writer)
    }

    /// The route to `node`; fails if it is not a known peer.
    pub(super) fn route(&self, node: u64) -> io::Result<Arc<PeerRoute>> {
        let route = self.lock().get(&node).map(|peer| Arc::clone(&peer.route));
        route.ok_or_else(|| io::Error::other(ConnectError::Unknown(node)))
    }

    /// One permit for each connection that may be relayed.
    pub(super) fn relay_permits(&self) -> Arc<Semaphore> {
        Arc::clone(&self.0.relay_permits)
    }

    /// Where reverse connections go, once this node listens.
    pub(super) fn listener(&self) -> &OnceLock<mpsc::Sender<BoxedStream>> {
        &self.0.listener
    }

    /// The request streams that peers have opened to this node.
    pub(crate) fn inbound_streams(&self) -> &InboundStreams {
        &self.0.inbound_streams
    }

    /// What is known of the processes of other nodes.
    pub(super) fn processes(&self) -> MutexGuard<'_, Processes> {
        self.0.processes.lock()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Peer>> {
        self.0.known.lock()
    }
}

impl Peer {
    fn move_to(&mut self, address: String) {
        if self.address != address {
            self.address = address;
            self.leave_connections();
        }
    }

    /// New requests open new connections; what is under way goes on over the old ones.
    fn leave_connections(&mut self) {
        self.channel = None;
        self.forward = None;
    }
}

/// The transport's own errors only say that they are errors of the transport.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

type Connecting = BoxFuture<'static, io::Result<TokioIo<BoxedStream>>>;
