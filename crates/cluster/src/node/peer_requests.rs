//! Answers the requests of other nodes.

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hikyaku_metadata::{self as metadata, Envelope, TenantId};
use hikyaku_proto::node as wire;
use hikyaku_proto::node::submit_response::Result as SubmitResult;
use hikyaku_queue::{BATCH_SIZE_MAX, Command, FormatLevel, Operation, PartitionId, QueueId, Reply};
use hikyaku_raft::NodeCalls;
use tokio::time::Instant;

use crate::consumer::Consumer;
use crate::formats::older_peers::{
    can_read, downgrade_delivery, downgrade_route, reject_join, reject_option_tags,
    router_supports_queue,
};
use crate::issuers::fetcher::Fetcher;
use crate::limits::body_memory::{BodyMemory, BodyPermit};
use crate::limits::response_room::ResponseRoom;
use crate::limits::tenants::reports::DemandReports;
use crate::metadata::cluster_view::ClusterView;
use crate::metadata::control_plane::ControlUnavailable;
use crate::metadata::dissemination::Dissemination;
use crate::node::rejections::{malformed, refused, retry, retry_elsewhere};
use crate::partition::{DELIVERED_MAX, NoRoom, SubmitError};
use crate::receive_guard::UnreadReceive;
use crate::router::counts::counts_to_wire;
use crate::router::largest_groups::groups_to_wire;
use crate::router::peek::{look_from_wire, messages_to_wire};
use crate::router::queue_numbers::{QueueSet, numbers_to_wire};
use crate::trace;

/// The longest wait that another node may ask for: the 20 seconds of SQS, and time for the way.
const WAIT_MAX: Duration = Duration::from_secs(25);

/// The longest time limit that another node may set.
const BUDGET_MAX: Duration = Duration::from_secs(60);

/// Most bytes of bodies in one command: a mebibyte of messages, with room for what is stored beside them. An
/// entry that the log refused would stop the group.
const BODY_BYTES_MAX: usize = 4 << 20;

/// Allowance for the fields of a peeked message other than its body.
const PEEKED_BYTES: usize = 512;

/// Answers from the replicas on this node.
pub struct PeerRequestHandler {
    /// What this node knows of the cluster.
    pub view: Arc<ClusterView>,
    /// What this node tells the others.
    pub dissemination: Arc<Dissemination>,
    /// Takes the other nodes' demand for the limits of tenants.
    pub demand: Arc<DemandReports>,
    /// Fetches the keys of issuers.
    pub issuers: Arc<Fetcher>,
}

impl PeerRequestHandler {
    /// The share of a queue's owner, for a response that fits into `room_bytes` and into a peer message.
    fn response_memory(&self, queue: QueueId, room_bytes: u64) -> BodyMemory {
        let most_bytes = match usize::try_from(room_bytes) {
            Ok(0) | Err(_) => usize::MAX,
            Ok(bytes) => bytes,
        };
        let most_bytes = most_bytes.min(self.view.peers.message_bytes_max() / 2);
        let record = self.view.catalogue.get(queue);
        let owner = record.map_or(TenantId::NONE, |record| record.tenant);
        self.view.body_memory_of(owner).at_most(most_bytes)
    }

    async fn run(
        &self,
        partition: u32,
        command: &[u8],
        bodies: Vec<Bytes>,
        (consumer, room_bytes, known_formats, forced): (&str, u64, u32, bool),
        wait: Duration,
        budget: Duration,
    ) -> SubmitResult {
        let Some(handle) = self.view.router.partition(PartitionId(partition)) else {
            return retry(None, true);
        };
        let mut command = match Command::decode(command) {
            Ok(command) if command.message_count() == bodies.len() => command,
            Ok(_) => return malformed("the number of message bodies does not match the command"),
            Err(error) => return malformed(error),
        };
        let bodies_max = match command.operation {
            Operation::Send { .. } | Operation::Deliver(_) => usize::from(BATCH_SIZE_MAX),
            _ => DELIVERED_MAX,
        };
        let body_bytes: usize = bodies.iter().map(Bytes::len).sum();
        if bodies.len() > bodies_max || body_bytes > BODY_BYTES_MAX {
            return malformed("the command is too large for one log entry");
        }
        match router_supports_queue(&self.view, &handle, &command, known_formats).await {
            Ok(true) => {}
            Ok(false) => {
                tracing::warn!(
                    queue = command.queue.0,
                    "rejected a router that is too old for the queue; upgrade it"
                );
                return refused(wire::Reason::Unspecified, 0);
            }
            Err(ControlUnavailable) => return retry(None, true),
        }
        let memory = self.view.router.body_memory();
        // Small bodies get memory even while large ones wait for the disks.
        let permit = (body_bytes > 0).then(|| memory.take(body_bytes));
        if matches!(permit, Some(None)) {
            return refused(wire::Reason::Overloaded, 0);
        }
        let now = Instant::now();
        let wait_until = (!wait.is_zero()).then(|| now + wait.min(WAIT_MAX));
        let consumer = Consumer::from_wire(consumer);
        let unread = UnreadReceive {
            partition: PartitionId(partition),
            queue: command.queue,
            receive: command.request_id,
            deliveries: Vec::new(),
            level: FormatLevel::FIRST,
            returnable_until: now + budget.min(BUDGET_MAX),
        };
        let mut room = ResponseRoom::default();
        if let Operation::Receive { limit, .. } = &mut command.operation
            && let Some(wanted) = *limit
        {
            let share = self.response_memory(unread.queue, room_bytes);
            let Some(found) = ResponseRoom::within(&share, wanted) else {
                return refused(
                    wire::Reason::Overloaded,
                    wanted.least_bytes.map_or(0, u64::from),
                );
            };
            room = found;
            *limit = room.limit;
        }
        let submitted = handle.submit(command, bodies, wait_until, consumer, forced);
        match tokio::time::timeout(budget.min(BUDGET_MAX), submitted).await {
            Ok(Ok(answered)) => {
                let now_ms = answered.now_ms;
                let mut sent_at_ms = Vec::new();
                let mut bodies = Vec::new();
                let mut permits = Vec::new();
                let mut reply = answered.reply;
                downgrade_route(&mut reply, known_formats);
                if let Some(unconfirmed) = answered.unconfirmed {
                    let share = self.response_memory(unread.queue, room_bytes);
                    let read = pin!(handle.read_bodies(unconfirmed, &share, &room));
                    let Some(read) = handle.unless_disk_hangs(read).await else {
                        return retry(None, false);
                    };
                    let mut read = match read {
                        Ok(read) => read,
                        Err(NoRoom { bytes }) => {
                            return refused(wire::Reason::Overloaded, bytes as u64);
                        }
                    };
                    for delivered in &mut read {
                        downgrade_delivery(delivered, known_formats);
                    }
                    // Its long poll began before encryption was enabled.
                    if !can_read(known_formats, read.iter().map(|it| &*it.body)) {
                        self.view.router.unread.add(unread);
                        return refused(wire::Reason::Unspecified, 0);
                    }
                    let kept;
                    (kept, sent_at_ms, bodies, permits) = read
                        .into_iter()
                        .map(|read| (read.delivery, read.sent_at_ms, read.body, read.permit))
                        .collect();
                    reply = Reply::Received(kept);
                }
                let reply = Bytes::from_owner(CountedReply {
                    reply: reply.encode(),
                    _permits: permits,
                });
                SubmitResult::Answer(wire::Answer {
                    receivable: answered.receivable,
                    reply,
                    bodies,
                    now_ms,
                    sent_at_ms,
                })
            }
            Ok(Err(SubmitError::NotLeader {
                leader_node,
                no_effect,
            })) => retry(leader_node, no_effect),
            Ok(Err(SubmitError::Overloaded)) => refused(wire::Reason::Overloaded, 0),
            Ok(Err(SubmitError::DiskFull)) => refused(wire::Reason::DiskFull, 0),
            Ok(Err(SubmitError::MemoryFull)) => refused(wire::Reason::MemoryFull, 0),
            Err(_) => retry(None, false),
        }
    }
}

/// A reply that keeps the memory of its bodies counted until the response is written.
struct CountedReply {
    reply: Vec<u8>,
    _permits: Vec<BodyPermit>,
}

impl AsRef<[u8]> for CountedReply {
    fn as_ref(&self) -> &[u8] {
        &self.reply
    }
}

/// Whether the command would change the address or the certificate of another node than the sender.
fn speaks_for_another(envelope: &Envelope, sender: u64) -> bool {
    matches!(&envelope.command, metadata::Command::JoinNode(join) if join.node != sender)
}

impl NodeCalls for PeerRequestHandler {
    fn submit(&self, request: wire::SubmitRequest) -> BoxFuture<'_, wire::SubmitResponse> {
        Box::pin(async move {
            let _span = trace::begin_remote_answer(&request.traceparent, request.partition);
            let budget = Duration::from_millis(request.budget_ms);
            let result = self.run(
                request.partition,
                &request.command,
                request.bodies,
                (
                    &request.consumer,
                    request.room_bytes,
                    request.known_formats,
                    request.forced,
                ),
                Duration::ZERO,
                budget,
            );
            wire::SubmitResponse {
                result: Some(result.await),
            }
        })
    }

    fn park(&self, request: wire::ParkRequest) -> BoxFuture<'_, wire::SubmitResponse> {
        Box::pin(async move {
            let _span = trace::begin_remote_answer(&request.traceparent, request.partition);
            let wait = Duration::from_millis(request.wait_ms);
            let budget = Duration::from_millis(request.budget_ms);
            let result = self.run(
                request.partition,
                &request.command,
                Vec::new(),
                (
                    &request.consumer,
                    request.room_bytes,
                    request.known_formats,
                    false,
                ),
                wait,
                budget,
            );
            wire::SubmitResponse {
                result: Some(result.await),
            }
        })
    }

    fn probe_batch(
        &self,
        batch: wire::ProbeBatchRequest,
    ) -> BoxFuture<'_, wire::ProbeBatchResponse> {
        Box::pin(self.view.router.probe_batch_here(batch))
    }

    fn queue_counts(&self, request: wire::CountsRequest) -> BoxFuture<'_, wire::CountsResponse> {
        use wire::counts_response::Result as Answer;
        Box::pin(async move {
            let handle = self.view.router.partition(PartitionId(request.partition));
            // A caller that lists partitions ignores `result`.
            let handle = handle.filter(|_| request.partitions.is_empty());
            let queue = QueueId(request.queue);
            let result = match handle.filter(|handle| handle.leadership().serving) {
                Some(handle) if request.by_group => {
                    Answer::Groups(groups_to_wire(handle.largest_groups(queue).await))
                }
                Some(handle) => Answer::Counts(counts_to_wire(handle.counts(queue))),
                None => Answer::Retry(wire::Retry {
                    leader_node: 0,
                    no_effect: true,
                }),
            };
            wire::CountsResponse {
                partitions: self.view.router.counts_for_peer(&request.partitions, queue),
                result: Some(result),
            }
        })
    }

    fn peek(&self, request: wire::PeekRequest) -> BoxFuture<'_, wire::PeekResponse> {
        use wire::peek_response::Result as Answer;
        Box::pin(async move {
            let handle = self.view.router.partition(PartitionId(request.partition));
            let most_bytes = usize::try_from(request.most_bytes).unwrap_or(usize::MAX);
            let (queue, known_formats) = (QueueId(request.queue), request.known_formats);
            let mut look = look_from_wire(request);
            let peeked = match handle.filter(|handle| handle.serves_peek(look.filter)) {
                Some(handle) => {
                    let share = self.view.peers.message_bytes_max() / 4;
                    let most_bytes = most_bytes.min(BODY_BYTES_MAX).min(share);
                    look.max = look.max.min(share / PEEKED_BYTES);
                    let mut peeked = handle.peek(queue, &look, most_bytes).await;
                    // A release before 0.21.0 would take an unreadable entry of a journal for an empty one.
                    let record = self.view.catalogue.get(queue);
                    if record.is_some_and(|record| record.tenant == TenantId::SYSTEM) {
                        peeked.messages.retain(|entry| entry.unreadable.is_none());
                    }
                    Some(peeked)
                }
                None => None,
            };
            let peeked =
                peeked.filter(|it| can_read(known_formats, it.messages.iter().map(|it| &*it.body)));
            let result = match peeked {
                Some(peeked) => Answer::Peeked(messages_to_wire(peeked)),
                None => Answer::Retry(wire::Retry {
                    leader_node: 0,
                    no_effect: true,
                }),
            };
            wire::PeekResponse {
                result: Some(result),
            }
        })
    }

    fn queue_numbers(
        &self,
        request: wire::QueueNumbersRequest,
    ) -> BoxFuture<'_, wire::QueueNumbersResponse> {
        let ClusterView {
            router, catalogue, ..
        } = &*self.view;
        let ids: Vec<_> = request.queues.iter().copied().map(QueueId).collect();
        let set = TenantId::parse(&request.tenant).map_or(QueueSet::Ids(&ids), QueueSet::Tenant);
        let queues = router.queue_numbers_here(set, catalogue);
        let page = numbers_to_wire(queues, &request, self.view.peers.message_bytes_max());
        Box::pin(std::future::ready(page))
    }

    fn consumption(
        &self,
        request: wire::ConsumptionRequest,
    ) -> BoxFuture<'_, wire::ConsumptionResponse> {
        Box::pin(std::future::ready(self.view.consumption_here(&request)))
    }

    fn stored_bytes(
        &self,
        request: wire::StoredBytesRequest,
    ) -> BoxFuture<'_, wire::StoredBytesResponse> {
        let page = self
            .view
            .router
            .stored_bytes_page(&request, &self.view.catalogue);
        Box::pin(std::future::ready(page))
    }

    fn report_demand(&self, request: wire::DemandRequest) -> BoxFuture<'_, wire::DemandResponse> {
        Box::pin(std::future::ready(self.demand.respond(&request)))
    }

    fn report_samples(
        &self,
        request: wire::SamplesRequest,
    ) -> BoxFuture<'_, wire::SamplesResponse> {
        match self.view.collector.get().and_then(Weak::upgrade) {
            Some(collector) => collector.record(request),
            None => Box::pin(async { Default::default() }),
        }
    }

    fn time_series(
        &self,
        request: wire::TimeSeriesRequest,
    ) -> BoxFuture<'_, wire::TimeSeriesResponse> {
        match self.view.collector.get().and_then(Weak::upgrade) {
            Some(collector) => collector.read(request),
            None => Box::pin(async { Default::default() }),
        }
    }

    fn tenant_load(
        &self,
        request: wire::TenantLoadRequest,
    ) -> BoxFuture<'_, wire::TenantLoadResponse> {
        Box::pin(std::future::ready(self.demand.respond_with_load(&request)))
    }

    fn control(
        &self,
        sender: u64,
        request: wire::ControlRequest,
    ) -> BoxFuture<'_, wire::ControlResponse> {
        use wire::control_response::Result as Answer;
        Box::pin(async move {
            let envelope = Envelope::decode(&request.command);
            if let Ok(envelope) = &envelope
                && let Some(rejection) = reject_join(&self.view, envelope, request.known_formats)
                    .await
                    .or_else(|| reject_option_tags(&self.view, envelope, request.known_formats))
            {
                let result = Some(Answer::Answer(rejection));
                return wire::ControlResponse { result };
            }
            let result = match envelope {
                Ok(envelope) if speaks_for_another(&envelope, sender) => {
                    let sender = format_args!("{sender:016x}");
                    tracing::error!(
                        sender,
                        "rejected a node's attempt to change another node's address"
                    );
                    Answer::Retry(wire::Retry {
                        leader_node: 0,
                        no_effect: true,
                    })
                }
                Ok(envelope) => match self.view.control.execute_here(&envelope).await {
                    Ok(executed) => Answer::Answer(wire::ControlAnswer {
                        reply: executed.reply.encode().into(),
                        index: executed.index,
                    }),
                    Err(not_here) => Answer::Retry(retry_elsewhere(not_here)),
                },
                Err(error) => {
                    tracing::error!(%error, "failed to decode a command from another node");
                    Answer::Retry(wire::Retry {
                        leader_node: 0,
                        no_effect: true,
                    })
                }
            };
            wire::ControlResponse {
                result: Some(result),
            }
        })
    }

    fn barrier(&self, _request: wire::BarrierRequest) -> BoxFuture<'_, wire::BarrierResponse> {
        use wire::barrier_response::Result as Answer;
        Box::pin(async move {
            let result = match self.view.control.barrier_here().await {
                Ok(index) => Answer::Index(index),
                Err(not_here) => Answer::Retry(retry_elsewhere(not_here)),
            };
            wire::BarrierResponse {
                result: Some(result),
            }
        })
    }

    fn watch(&self, request: wire::WatchRequest) -> BoxFuture<'_, wire::WatchResponse> {
        Box::pin(self.dissemination.answer(request))
    }

    fn inventory(&self, request: wire::InventoryRequest) -> BoxFuture<'_, wire::InventoryResponse> {
        Box::pin(self.view.inventory_here(request))
    }

    fn issuer_keys(
        &self,
        request: wire::IssuerKeysRequest,
    ) -> BoxFuture<'_, wire::IssuerKeysResponse> {
        Box::pin(self.issuers.respond(request))
    }

    fn own_issuer(&self, _: wire::OwnIssuerRequest) -> BoxFuture<'_, wire::OwnIssuerResponse> {
        Box::pin(self.issuers.own_issuer())
    }

    fn lost_queue(
        &self,
        request: wire::LostQueueRequest,
    ) -> BoxFuture<'_, wire::LostQueueResponse> {
        Box::pin(std::future::ready(self.view.lost_queue_here(request)))
    }

    fn newer_records(
        &self,
        request: wire::NewerRecordsRequest,
    ) -> BoxFuture<'_, wire::NewerRecordsResponse> {
        Box::pin(std::future::ready(self.view.newer_records_here(request)))
    }

    fn read_snapshot(
        &self,
        request: wire::BackupSnapshotRequest,
    ) -> BoxFuture<'_, wire::BackupSnapshotResponse> {
        Box::pin(self.view.snapshot_here(request))
    }

    fn read_bodies(
        &self,
        request: wire::BackupBodiesRequest,
    ) -> BoxFuture<'_, wire::BackupBodiesResponse> {
        Box::pin(self.view.bodies_here(request))
    }

    fn delivered(&self, request: wire::DeliveredRequest) -> BoxFuture<'_, wire::DeliveredResponse> {
        Box::pin(async move {
            let budget = Duration::from_millis(request.budget_ms).min(BUDGET_MAX);
            let queue = QueueId(request.queue);
            // Only the leader knows of every version that a client was told.
            let delivered = match self.view.control.barrier_here().await {
                Ok(_) => {
                    self.view
                        .control
                        .delivered_here(queue, request.version, budget)
                        .await
                }
                Err(_) => None,
            };
            wire::DeliveredResponse {
                delivered: delivered.unwrap_or(false),
            }
        })
    }

    fn set_voters(
        &self,
        request: wire::SetVotersRequest,
    ) -> BoxFuture<'_, wire::SetVotersResponse> {
        Box::pin(async move {
            let voters = request
                .voters
                .iter()
                .map(|it| (it.replica, it.node))
                .collect();
            let budget = Duration::from_millis(request.budget_ms).min(BUDGET_MAX);
            let set = self.view.set_voters_here(request.group, voters, budget);
            let reason = set.await.err();
            wire::SetVotersResponse {
                done: reason.is_none(),
                reason: reason.unwrap_or_default(),
            }
        })
    }

    fn transfer_leader(
        &self,
        request: wire::TransferLeaderRequest,
    ) -> BoxFuture<'_, wire::TransferLeaderResponse> {
        Box::pin(async move {
            let asked = self.view.transfer_here(request.group, request.node).await;
            wire::TransferLeaderResponse { asked }
        })
    }

    fn replace_replicas(
        &self,
        request: wire::ReplaceReplicasRequest,
    ) -> BoxFuture<'_, wire::ReplaceReplicasResponse> {
        Box::pin(self.view.replace_replicas_here(request))
    }

    fn allow_empty_replica(
        &self,
        request: wire::AllowEmptyReplicaRequest,
    ) -> BoxFuture<'_, wire::AllowEmptyReplicaResponse> {
        self.view.empty_replicas.allow(request);
        Box::pin(std::future::ready(wire::AllowEmptyReplicaResponse {}))
    }

    fn describe(&self, request: wire::DescribeRequest) -> BoxFuture<'_, wire::DescribeResponse> {
        use wire::describe_response::Result as Answer;
        Box::pin(async move {
            let result = match self
                .view
                .control
                .describe_here(QueueId(request.queue))
                .await
            {
                Ok(description) => Answer::Described(description.to_wire()),
                Err(not_here) => Answer::Retry(retry_elsewhere(not_here)),
            };
            wire::DescribeResponse {
                result: Some(result),
            }
        })
    }
}
