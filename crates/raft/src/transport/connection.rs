//! A connection to another node, and what a stream over it needs to know of that node.

use std::pin::Pin;

use futures_util::Sink;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use hikyaku_proto::node as wire;
use hikyaku_storage::DiskSpace;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::identity::Identity;
use super::latency::Latency;
use super::memory_pressure::MemoryPressure;

/// A channel whose requests carry the head for one receiver.
pub type PeerChannel = InterceptedService<Channel, HeadWriter>;

/// Writes the head of each request to one receiver.
#[derive(Clone)]
pub struct HeadWriter {
    pub identity: Identity,
    pub receiver: u64,
}

impl Interceptor for HeadWriter {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        self.identity
            .write_head(self.receiver, request.metadata_mut());
        Ok(request)
    }
}

/// What a stream carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamKind {
    /// Votes, heartbeats and transfers; kept alive, and the voters' clocks are read over it.
    Control,
    /// Entries.
    Append,
    /// Commands for partitions that the peer leads.
    Forward,
}

/// An open stream: what goes to the peer, and what comes from it.
pub struct PeerStream {
    pub outbound: Pin<Box<dyn Sink<wire::Requests, Error = Status> + Send>>,
    pub inbound: BoxStream<'static, Result<wire::Answers, Status>>,
}

/// Why there is no connection to a peer.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("the address of node {0:016x} is unknown")]
    Unknown(u64),
    #[error("cannot connect to node {node:016x} at {address}: {cause}")]
    Failed {
        node: u64,
        address: String,
        cause: String,
    },
    #[error("node {node:016x} rejected the stream: {cause}")]
    Refused { node: u64, cause: String },
}

/// The node at the far end of a stream that is opened again and again.
pub trait Destination: Send + Sync + 'static {
    /// Opens a stream on a connection of its own.
    fn open(&self, kind: StreamKind) -> BoxFuture<'_, Result<PeerStream, ConnectError>>;

    /// The round trips to the node.
    fn latency(&self) -> Latency;

    /// Notes that the stream of votes and heartbeats was opened.
    fn reached(&self);

    /// Completes when the node is removed; at once when it is not known.
    fn removal(&self) -> BoxFuture<'static, ()>;

    /// Notes what the node said of the space on its disk.
    fn has_space(&self, space: Option<DiskSpace>);

    /// Records whose messages the node has no memory for.
    fn set_memory_pressure(&self, pressure: MemoryPressure);
}
