//! Requests between nodes that are not Raft's: commands for a partition's leader, control-plane
//! commands, read barriers.
//!
//! The transport only carries them: implementations of [`NodeCalls`] answer them.

use std::future::Future;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hikyaku_proto::node as wire;
use hikyaku_proto::node::node_client::NodeClient;
use hikyaku_proto::node::node_server::{Node as NodeRpc, NodeServer};
use hikyaku_proto::node::peer_answer::Answer;
use hikyaku_proto::node::peer_request::Request as Content;
use tonic::{Request, Response, Status};

use super::connection::PeerChannel;
use super::identity::Sender;
use super::peers::Peers;

/// Waits for a response. For a `large` one the limit counts from the last data received.
macro_rules! wait {
    (($peers:expr, $($argument:expr),+)) => { $peers.within($($argument),+) };
    (large ($peers:expr, $($argument:expr),+)) => { $peers.unless_stalled($($argument),+) };
}

/// Declares the requests that nodes answer for each other: the trait that answers them, the methods that ask, and the
/// gRPC service between the two. The methods box their futures, so that the gRPC client is compiled only in this crate.
macro_rules! node_requests {
    ($($(#[$doc:meta])+ $name:ident($request:ident) -> $response:ident $(, $size:ident)?;)*) => {
        /// What a node does for other nodes. Failures are part of the responses: an answer always comes.
        pub trait NodeCalls: Send + Sync + 'static {
            /// Runs a command on a partition this node leads.
            fn submit(&self, request: wire::SubmitRequest) -> BoxFuture<'_, wire::SubmitResponse>;

            /// Runs a receive that may wait.
            fn park(&self, request: wire::ParkRequest) -> BoxFuture<'_, wire::SubmitResponse>;

            /// Waits until one of several partitions here has messages of a queue, or rejects its probe.
            fn probe_batch(
                &self,
                request: wire::ProbeBatchRequest,
            ) -> BoxFuture<'_, wire::ProbeBatchResponse>;

            /// Runs a control-plane command for node `sender`; this node should lead the metadata.
            fn control(
                &self,
                sender: u64,
                request: wire::ControlRequest,
            ) -> BoxFuture<'_, wire::ControlResponse>;

            $(
                $(#[$doc])+
                fn $name(&self, request: wire::$request) -> BoxFuture<'_, wire::$response>;
            )*
        }

        impl Peers {
            $(
                #[doc = concat!("Asks `node` for [`NodeCalls::", stringify!($name), "`].")]
                pub fn $name(
                    &self,
                    node: u64,
                    request: wire::$request,
                    limit: Duration,
                ) -> BoxFuture<'_, Result<wire::$response, PeerError>> {
                    Box::pin(async move {
                        let mut client = self.node_client(node)?;
                        wait!($($size)? (self, node, limit, client.$name(request))).await
                    })
                }
            )*
        }

        #[tonic::async_trait]
        impl NodeRpc for NodeService {
            async fn control(
                &self,
                request: Request<wire::ControlRequest>,
            ) -> Result<Response<wire::ControlResponse>, Status> {
                let sender = request.extensions().get::<Sender>();
                let sender = sender.map(|sender| sender.node);
                let sender = sender
                    .ok_or_else(|| Status::internal("the request headers were not validated"))?;
                let answer = self.calls()?.control(sender, request.into_inner());
                Ok(Response::new(answer.await))
            }

            $(
                async fn $name(
                    &self,
                    request: Request<wire::$request>,
                ) -> Result<Response<wire::$response>, Status> {
                    let answer = self.calls()?.$name(request.into_inner());
                    Ok(Response::new(answer.await))
                }
            )*
        }
    };
}

node_requests! {
    /// Counts the messages of a queue's slice.
    queue_counts(CountsRequest) -> CountsResponse;

    /// Shows the oldest messages of a queue's slice; this node should lead its partition.
    peek(PeekRequest) -> PeekResponse, large;

    /// Says what the queues of a tenant have in the partitions that this node leads.
    queue_numbers(QueueNumbersRequest) -> QueueNumbersResponse, large;

    /// Reports the recent outcomes and consumers of queues, as this node has observed them.
    consumption(ConsumptionRequest) -> ConsumptionResponse, large;

    /// Says how many bytes each tenant has stored in the partitions that this node leads.
    stored_bytes(StoredBytesRequest) -> StoredBytesResponse;

    /// Takes a node's demand for the limits of tenants, and returns its shares; this node should lead the metadata.
    report_demand(DemandRequest) -> DemandResponse;

    /// Returns a tenant's rates and connections across the cluster; this node should lead the metadata.
    tenant_load(TenantLoadRequest) -> TenantLoadResponse;

    /// Adds a process's samples to the time series on this node.
    report_samples(SamplesRequest) -> SamplesResponse;

    /// Reads the time series on this node.
    time_series(TimeSeriesRequest) -> TimeSeriesResponse;

    /// Confirms what of the metadata is committed; this node should lead it.
    barrier(BarrierRequest) -> BarrierResponse;

    /// Answers with what this node leads and what changed in the metadata, as soon as something did.
    watch(WatchRequest) -> WatchResponse, large;

    /// Lists the voters and descriptors of a partition; this node should lead it.
    inventory(InventoryRequest) -> InventoryResponse;

    /// Looks up a queue that the metadata lost in this node's catalogue copy.
    lost_queue(LostQueueRequest) -> LostQueueResponse;

    /// Reports on the keys of an issuer, and fetches them on request; this node should lead the metadata.
    issuer_keys(IssuerKeysRequest) -> IssuerKeysResponse;

    /// Discovers the issuer URL of the Kubernetes cluster in which this node runs.
    own_issuer(OwnIssuerRequest) -> OwnIssuerResponse;

    /// Names the records of this node's catalogue copy that are newer than a revision.
    newer_records(NewerRecordsRequest) -> NewerRecordsResponse, large;

    /// Reads a page of a partition's state; this node should lead the partition.
    read_snapshot(BackupSnapshotRequest) -> BackupSnapshotResponse, large;

    /// Reads stored bodies of a partition.
    read_bodies(BackupBodiesRequest) -> BackupBodiesResponse, large;

    /// Waits until all partitions of a queue obey a version of its descriptor; this node should lead the metadata.
    delivered(DeliveredRequest) -> DeliveredResponse;

    /// Reads the descriptor of a queue; this node should lead the metadata.
    describe(DescribeRequest) -> DescribeResponse;

    /// Gives a group that this node leads the voters it is to have.
    set_voters(SetVotersRequest) -> SetVotersResponse;

    /// Hands leadership of a group that this node leads to another node.
    transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse;

    /// Replaces the damaged replicas of a group by the one that a recovery continues from; this node should lead the metadata.
    replace_replicas(ReplaceReplicasRequest) -> ReplaceReplicasResponse;

    /// Lets this node open the empty replica with which a recovery recreates a group.
    allow_empty_replica(AllowEmptyReplicaRequest) -> AllowEmptyReplicaResponse;
}

/// A request to another node that was not answered. It may have had its effect.
#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    /// The node's address is not known.
    #[error("the address of node {0:016x} is unknown")]
    Unknown(u64),
    /// No answer came in time.
    #[error("the request to node {0:016x} timed out")]
    TimedOut(u64),
    /// The node does not know this request.
    #[error("node {0:016x} runs an older release")]
    Unsupported(u64),
    /// The connection failed or the node refused.
    #[error("node {node:016x}: {message}")]
    Failed {
        /// The node asked.
        node: u64,
        /// What the transport said.
        message: String,
    },
}

impl Peers {
    /// The requests sent since the start: those on the forward streams (`forward`), and the other [`NodeCalls`] (`rpc`).
    pub fn requests_by_kind(&self) -> [(&'static str, u64); 2] {
        let sent = self.sent();
        [
            ("forward", sent.forward.read().requests),
            ("rpc", sent.calls.load(Ordering::Relaxed)),
        ]
    }

    fn node_client(&self, node: u64) -> Result<NodeClient<PeerChannel>, PeerError> {
        let channel = self.channel(node).ok_or(PeerError::Unknown(node))?;
        self.sent().calls.fetch_add(1, Ordering::Relaxed);
        Ok(NodeClient::new(channel)
            .max_decoding_message_size(self.message_bytes_max())
            .max_encoding_message_size(self.message_bytes_max()))
    }

    async fn unless_stalled<T>(
        &self,
        node: u64,
        limit: Duration,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, PeerError> {
        outcome(node, self.while_receiving(node, limit, call).await)
    }

    /// Asks `node` to run a command.
    pub async fn submit(
        &self,
        node: u64,
        request: wire::SubmitRequest,
        limit: Duration,
    ) -> Result<wire::SubmitResponse, PeerError> {
        self.forwarded_within(node, limit, Content::Submit(request), submit_response)
            .await
    }

    /// Parks a receive at `node`.
    pub async fn park(
        &self,
        node: u64,
        request: wire::ParkRequest,
        limit: Duration,
    ) -> Result<wire::SubmitResponse, PeerError> {
        self.forwarded_within(node, limit, Content::Park(request), submit_response)
            .await
    }

    /// Parks a batch of probes at `node`. Fails at once if the node runs a release before 0.24.0.
    pub async fn probe_batch(
        &self,
        node: u64,
        request: wire::ProbeBatchRequest,
        limit: Duration,
    ) -> Result<wire::ProbeBatchResponse, PeerError> {
        let extract = |answer: Answer| match answer {
            Answer::ProbeBatch(response) => Some(response),
            _ => None,
        };
        self.forwarded_within(node, limit, Content::ProbeBatch(request), extract)
            .await
    }

    /// Like [`Self::queue_counts`], on the forward stream. Fails at once if the node runs a release before 0.24.0.
    pub async fn forward_counts(
        &self,
        node: u64,
        request: wire::CountsRequest,
        limit: Duration,
    ) -> Result<wire::CountsResponse, PeerError> {
        let limit = self.latency(node).extend(limit);
        let extract = |answer: Answer| match answer {
            Answer::Counts(response) => Some(response),
            _ => None,
        };
        self.forwarded_within(node, limit, Content::Counts(request), extract)
            .await
    }

    async fn forwarded_within<T>(
        &self,
        node: u64,
        limit: Duration,
        content: Content,
        extract: impl FnOnce(Answer) -> Option<T>,
    ) -> Result<T, PeerError> {
        let failed = |message| PeerError::Failed { node, message };
        let stream = self.forward(node).ok_or(PeerError::Unknown(node))?;
        match tokio::time::timeout(limit, stream.call(content)).await {
            Ok(Ok(answered)) => match answered.answer {
                Answer::Failure(failure) => Err(failed(failure.detail)),
                answer => extract(answer)
                    .ok_or_else(|| failed("the response does not match the request".to_owned())),
            },
            Ok(Err(lost)) => Err(failed(lost.to_string())),
            Err(_) => Err(PeerError::TimedOut(node)),
        }
    }

    /// Asks `node` to run a control-plane command.
    pub async fn control(
        &self,
        node: u64,
        request: wire::ControlRequest,
        limit: Duration,
    ) -> Result<wire::ControlResponse, PeerError> {
        let mut client = self.node_client(node)?;
        self.within(node, limit, client.control(request)).await
    }

    /// Waits for the response of a node: for `limit`, extended by the latency to it.
    pub(crate) async fn within<T>(
        &self,
        node: u64,
        limit: Duration,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, PeerError> {
        let limit = self.latency(node).extend(limit);
        outcome(node, tokio::time::timeout(limit, call).await.ok())
    }
}

fn submit_response(answer: Answer) -> Option<wire::SubmitResponse> {
    match answer {
        Answer::Submitted(response) => Some(response),
        _ => None,
    }
}

fn outcome<T>(node: u64, response: Option<Result<Response<T>, Status>>) -> Result<T, PeerError> {
    match response.ok_or(PeerError::TimedOut(node))? {
        Ok(response) => Ok(response.into_inner()),
        Err(status) if status.code() == tonic::Code::Unimplemented => {
            Err(PeerError::Unsupported(node))
        }
        Err(status) => Err(PeerError::Failed {
            node,
            message: status.message().to_owned(),
        }),
    }
}

/// The handler of requests, once it is set.
pub type HandlerSlot = Arc<OnceLock<Arc<dyn NodeCalls>>>;

/// The gRPC face of a [`NodeCalls`].
pub struct NodeService {
    handler: HandlerSlot,
}

impl NodeService {
    pub fn server(handler: HandlerSlot, message_bytes_max: usize) -> NodeServer<Self> {
        NodeServer::new(Self { handler })
            .max_decoding_message_size(message_bytes_max)
            .max_encoding_message_size(message_bytes_max)
    }

    fn calls(&self) -> Result<&Arc<dyn NodeCalls>, Status> {
        let starting = || Status::unavailable("this node is still starting");
        self.handler.get().ok_or_else(starting)
    }
}
