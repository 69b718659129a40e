//! Two tenants on the router of a run with random faults. One keeps idle long polls, and the other cancels receives.
//!
//! A cancelled receive must not count, unless a process on its path crashed or was cut off. The history checker cannot
//! verify that, because a client that disconnects does not know whether its response was written. These consumers run
//! inside the router, so they know.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::time::Duration;

use futures_util::future::{join, join_all};
use hikyaku_cluster::{Node, Outgoing, ReceiveRequest};
use hikyaku_metadata::{FormatLevel, QueueRecord};
use hikyaku_queue::{MessageId, MessageOptions};
use tokio::time::{sleep, timeout};

use super::tenants::{self, Load, Queue, TENANT_A, TENANT_B, Tenants};

const CANCELLED_QUEUE: Queue<'static> = (TENANT_A, "cancelled");
const IDLE_QUEUE: Queue<'static> = (TENANT_B, "idle");

const IDLE_POLLS: usize = 8;
const IDLE_WAIT: Duration = Duration::from_secs(20);

/// Between two messages, and between two attempts to receive one.
const PAUSE: Duration = Duration::from_millis(400);

/// A receive is cancelled within this time, which covers the usual path of a message from its send to its response.
const CANCEL_WITHIN_MS: u64 = 41;

/// A slower call shows that the router is cut off from the leader, or the leader from its majority.
const CALL_LIMIT: Duration = Duration::from_millis(500);

/// How long a disruption may affect later receives. A cancelled receive lives for its wait and the request budget.
const AFTERMATH_MS: u64 = 6_000;

/// The workload, and the disruptions that may keep a cancelled receive from returning its message.
#[derive(Default)]
pub struct RouterPolls {
    lasting_disruptions: AtomicU32,
    disrupted_until_ms: AtomicU64,
    checked: AtomicU32,
}

impl RouterPolls {
    /// Records a crash, or another event that may interrupt a receive.
    pub fn note_disruption(&self, now: Duration) {
        self.disrupted_until_ms
            .fetch_max(now.as_millis() as u64 + AFTERMATH_MS, Relaxed);
    }

    pub fn begin_disruption(&self) {
        self.lasting_disruptions.fetch_add(1, Relaxed);
    }

    pub fn end_disruption(&self, now: Duration) {
        self.lasting_disruptions.fetch_sub(1, Relaxed);
        self.note_disruption(now);
    }

    /// How many cancelled receives were shown not to count.
    pub fn checked(&self) -> u32 {
        self.checked.load(Relaxed)
    }

    /// Makes requests while the tenants send; never ends.
    pub async fn run(&self, router: &Node, tenants: &Tenants) {
        let idle = async {
            let queue = open_under_load(router, tenants, IDLE_QUEUE).await;
            join_all((0..IDLE_POLLS).map(|_| poll_idly(router, &queue))).await;
        };
        let cancelling = async {
            loop {
                let queue = open_under_load(router, tenants, CANCELLED_QUEUE).await;
                if self.cancel_and_receive(router, &queue).await.is_none() {
                    self.note_disruption(now());
                }
            }
        };
        join(idle, cancelling).await;
    }

    /// Sends a message to a receive that is soon cancelled, and checks its first delivery. `None` if a call fails or is slow.
    async fn cancel_and_receive(&self, router: &Node, queue: &QueueRecord) -> Option<()> {
        // Earlier levels cannot undo a receive that was retried at a new leader.
        let is_finalized = router.catalogue().formats() == FormatLevel::LATEST;
        let began_ms = now().as_millis() as u64;
        let message = message(began_ms);
        let body = message.body.clone();
        let patience = Duration::from_millis(began_ms % CANCEL_WITHIN_MS);
        let receive = timeout(
            patience,
            router.receive(queue, request(Duration::from_secs(1))),
        );
        let send = timeout(CALL_LIMIT, router.send(queue, vec![message]));
        let (response, sent) = join(receive, send).await;
        sent.ok()?.pop()?.ok()?;
        let is_cancelled = response.is_err();
        let mut received = response.unwrap_or_else(|_| Ok(Vec::new())).ok()?;
        loop {
            let handles: Vec<&str> = received
                .iter()
                .map(|message| message.receipt_handle.as_str())
                .collect();
            timeout(CALL_LIMIT, router.delete(queue, &handles))
                .await
                .ok()?;
            if let Some(delivery) = received.iter().find(|message| message.body == body) {
                if is_finalized && !self.is_disrupted_since(began_ms) {
                    assert_eq!(
                        delivery.receive_count, 1,
                        "a receive without a response has counted; it began at {began_ms} ms with a limit of {patience:?}"
                    );
                    self.checked.fetch_add(u32::from(is_cancelled), Relaxed);
                }
                return Some(());
            }
            sleep(PAUSE).await;
            let receive = router.receive(queue, request(Duration::ZERO));
            received = timeout(CALL_LIMIT, receive).await.ok()?.ok()?;
        }
    }

    fn is_disrupted_since(&self, since_ms: u64) -> bool {
        self.lasting_disruptions.load(Relaxed) > 0
            || since_ms < self.disrupted_until_ms.load(Relaxed)
    }
}

/// Pauses, waits until the tenants send, and finds or creates a queue.
async fn open_under_load(router: &Node, tenants: &Tenants, queue: Queue<'_>) -> Arc<QueueRecord> {
    loop {
        sleep(PAUSE).await;
        if tenants.load() != Load::SendAndReceive {
            continue;
        }
        if let Some(record) = tenants::find(router, queue).await {
            return record;
        }
        tenants::create(router, queue, BTreeMap::new()).await;
    }
}

async fn poll_idly(router: &Node, queue: &QueueRecord) {
    loop {
        if let Ok(received) = router.receive(queue, request(IDLE_WAIT)).await {
            assert!(received.is_empty(), "a queue without sends has delivered");
        }
        sleep(PAUSE).await;
    }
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
