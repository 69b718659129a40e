//! A tenant that cancels receives on the first router of a run with random faults.
//!
//! A cancelled receive must not count, unless a process on its path crashed or was cut off. The history checker cannot
//! verify that, because a client that disconnects does not know whether its response was written. This consumer runs
//! inside the router, so it knows.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join;
use hikyaku_cluster::{Node, Outgoing, ReceiveRequest, Received};
use hikyaku_metadata::{Feature, GroupKey, QueueRecord};
use hikyaku_queue::{MessageId, MessageOptions, PartitionId};
use tokio::time::{sleep, timeout};

use super::ports::Slept;
use super::receive_path::ReceivePath;
use super::tenants::{Load, Queue, TENANT_A, Tenants};

const CANCELLED_QUEUE: Queue<'static> = (TENANT_A, "cancelled");

/// Between two messages, and between a cancelled receive and the next receive.
const PAUSE: Duration = Duration::from_millis(400);

/// A receive is cancelled within this time, which covers the usual path of a message from its send to its response.
const CANCEL_WITHIN_MS: u64 = 41;

/// A slower call is cancelled. A slower send shows that the partition has stalled.
const CALL_LIMIT: Duration = Duration::from_millis(500);

/// The workload, and the faults that may keep a cancelled receive from returning its message.
#[derive(Default)]
pub struct RouterPolls {
    path: Mutex<ReceivePath>,
    checked: AtomicU32,
}

/// The only producer and consumer of [`CANCELLED_QUEUE`].
struct CancellingClient<'a> {
    polls: &'a RouterPolls,
    router: &'a Node,
    queue: &'a QueueRecord,
    slept: &'a Slept,
    /// By body.
    undelivered: BTreeMap<Vec<u8>, SentMessage>,
}

#[derive(Debug)]
struct SentMessage {
    began: Duration,
    /// How long the machines had slept before. A later sleep may outlast the time in which a receive can be undone.
    slept_before: Duration,
    /// Earlier format levels cannot undo a receive that was retried at a new leader.
    can_undo: bool,
    is_acknowledged: bool,
    is_receive_cancelled: bool,
}

impl RouterPolls {
    pub fn path(&self) -> MutexGuard<'_, ReceivePath> {
        self.path.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How many cancelled receives were shown not to count.
    pub fn checked(&self) -> u32 {
        self.checked.load(Relaxed)
    }

    /// Makes requests while the tenants send; never ends.
    pub async fn run(&self, router: &Node, tenants: &Tenants, slept: &Slept) {
        let queue = tenants.open_under_load(router, CANCELLED_QUEUE).await;
        let client = CancellingClient {
            polls: self,
            router,
            queue: &queue,
            slept,
            undelivered: BTreeMap::new(),
        };
        let leaders = self.follow_leader(router, partition_of(&queue));
        join(leaders, client.run(tenants)).await;
    }

    async fn follow_leader(&self, router: &Node, partition: PartitionId) {
        let route = router.router().route(partition).expect("it has a queue");
        let mut leaders = route.watch();
        loop {
            let leader = leaders.borrow_and_update().node;
            self.path().note_leader(leader, now());
            leaders.changed().await.expect("the route has the sender");
        }
    }
}

impl CancellingClient<'_> {
    /// Keeps sending while a message is hidden, because only a write shows whether the partition has a quorum.
    async fn run(mut self, tenants: &Tenants) {
        loop {
            sleep(PAUSE).await;
            if tenants.load() == Load::SendAndReceive || self.awaits_message() {
                self.send_and_cancel().await;
            }
            if self.awaits_message() {
                sleep(PAUSE).await;
                let receive = self.router.receive(self.queue, request(Duration::ZERO));
                if let Ok(Ok(received)) = timeout(CALL_LIMIT, receive).await {
                    self.consume(&received).await;
                }
            }
        }
    }

    fn awaits_message(&self) -> bool {
        self.undelivered.values().any(|sent| sent.is_acknowledged)
    }

    /// Sends a message to a receive that is soon cancelled.
    async fn send_and_cancel(&mut self) {
        let can_undo = self
            .router
            .catalogue()
            .formats()
            .supports(Feature::UndoReceive);
        let began = now();
        let slept_before = self.slept.total();
        let began_ms = began.as_millis() as u64;
        let message = message(began_ms);
        let body = message.body.to_vec();
        let patience = Duration::from_millis(began_ms % CANCEL_WITHIN_MS);
        let receive = self
            .router
            .receive(self.queue, request(Duration::from_secs(1)));
        let send = self.router.send(self.queue, vec![message]);
        let (response, outcome) = join(timeout(patience, receive), timeout(CALL_LIMIT, send)).await;
        let is_acknowledged = outcome.is_ok_and(|results| results.iter().all(Result::is_ok));
        if !is_acknowledged {
            self.polls.path().note_stall(&self.replica_nodes(), now());
        }
        let is_receive_cancelled = response.is_err();
        self.undelivered.insert(
            body,
            SentMessage {
                began,
                slept_before,
                can_undo,
                is_acknowledged,
                is_receive_cancelled,
            },
        );
        if let Ok(Ok(received)) = response {
            self.consume(&received).await;
        }
    }

    async fn consume(&mut self, received: &[Received]) {
        let mut handles = Vec::new();
        for delivery in received {
            handles.push(delivery.receipt_handle.as_str());
            if let Some(sent) = self.undelivered.remove(&delivery.body[..]) {
                self.check_first_delivery(&sent, delivery);
            }
        }
        // After a failure, a later receive gets the messages again.
        timeout(CALL_LIMIT, self.router.delete(self.queue, &handles))
            .await
            .ok();
    }

    fn check_first_delivery(&self, sent: &SentMessage, delivery: &Received) {
        let path = self.polls.path();
        let has_slept = self.slept.total() > sent.slept_before;
        if !sent.can_undo || has_slept || path.was_broken_since(self.router.id(), sent.began) {
            return;
        }
        assert_eq!(
            delivery.receive_count,
            1,
            "a receive without a response has counted before {:?}: {sent:?}, replicas on {:?}, {path:?}",
            now(),
            self.replica_nodes()
        );
        self.polls
            .checked
            .fetch_add(u32::from(sent.is_receive_cancelled), Relaxed);
    }

    fn replica_nodes(&self) -> Vec<u64> {
        let groups = self.router.catalogue().groups();
        let Some(replicas) = groups.get(&GroupKey::Partition(partition_of(self.queue))) else {
            return Vec::new();
        };
        replicas
            .members
            .values()
            .map(|member| member.node)
            .collect()
    }
}

/// A new queue has one partition, and this load is too light to widen it.
fn partition_of(queue: &QueueRecord) -> PartitionId {
    queue.descriptor.spread[0]
}

fn request(wait: Duration) -> ReceiveRequest {
    ReceiveRequest {
        max: 10,
        visibility_timeout_ms: Some(5_000),
        attempt_id: None,
        wait,
        consumer: None,
    }
}

fn message(number: u64) -> Outgoing {
    let body = format!("cancelled/{number}");
    Outgoing {
        options: MessageOptions::default(),
        id: MessageId((u128::from(number) << 64).to_be_bytes()),
        size_bytes: body.len() as u32,
        body: body.into(),
        delay_ms: None,
        message_group: None,
        deduplication_id: None,
    }
}

fn now() -> Duration {
    turmoil::sim_elapsed().unwrap_or_default()
}
