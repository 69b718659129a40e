//! Tenants that use queues of the same names through every node and router, and the ledger of what they saw.
//!
//! Each body names its tenant and queue, and every receive checks both. The ledger also shows through which machines
//! requests currently succeed, and which acknowledged messages have not been delivered.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_cluster::{Node, Outgoing, ReceiveRequest};
use hikyaku_metadata::{Attributes, CreateQueue, QueueRecord, TagQueue, TenantId};
use hikyaku_queue::MessageId;
use tokio::time::sleep;

pub const TENANT_A: &str = "111111111111";
pub const TENANT_B: &str = "222222222222";

/// The queues that are probed: enough for one on each partition.
pub const PROBED: [Queue<'static>; 4] = [
    (TENANT_A, "orders"),
    (TENANT_B, "orders"),
    (TENANT_A, "events"),
    (TENANT_B, "events"),
];

/// The queue of each tenant after the first two.
const FURTHER_QUEUES: [Queue<'static>; 4] = [
    ("333333333333", "orders"),
    ("444444444444", "orders.fifo"),
    ("555555555555", "orders.fifo"),
    ("666666666666", "orders"),
];

/// Between two probes of a queue through one machine.
const PAUSE: Duration = Duration::from_secs(1);

/// The same for [`FURTHER_QUEUES`]. It is longer, to save CPU time.
const FURTHER_PAUSE: Duration = Duration::from_secs(3);

/// Between two attempts to open a queue.
const OPEN_PAUSE: Duration = Duration::from_millis(400);

const VISIBILITY_TIMEOUT_MS: u64 = 5_000;

/// A tenant and the name of its queue.
pub type Queue<'a> = (&'a str, &'a str);

/// The workload and its ledger. Clones share them.
#[derive(Clone, Default)]
pub struct Tenants(Arc<Mutex<Ledger>>);

/// What the probes do.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Load {
    #[default]
    Idle,
    SendAndReceive,
    ReceiveOnly,
}

#[derive(Default, Hash)]
struct Ledger {
    load: Load,
    attempted: u128,
    acknowledged: BTreeSet<String>,
    delivered: BTreeSet<String>,
    /// By machine and queue: when the last successful probe began.
    succeeded: BTreeMap<(u64, Queue<'static>), Duration>,
}

impl Tenants {
    pub fn set_load(&self, load: Load) {
        self.ledger().load = load;
    }

    pub fn load(&self) -> Load {
        self.ledger().load
    }

    /// How many messages a queue has delivered; `None` if it has no message left and the probes send none.
    pub fn deliveries_while_busy(&self, (tenant, name): Queue<'_>) -> Option<usize> {
        let ledger = self.ledger();
        // A label ends with a number, and the colon follows the digits.
        let labels = format!("{tenant}/{name}/0")..format!("{tenant}/{name}/:");
        let mut acknowledged = ledger.acknowledged.range(labels.clone());
        let is_busy = ledger.load == Load::SendAndReceive
            || acknowledged.any(|label| !ledger.delivered.contains(label));
        is_busy.then(|| ledger.delivered.range(labels).count())
    }

    /// How many messages the tenants after the first two have received.
    pub fn further_deliveries(&self) -> usize {
        let (first_tenant, _) = FURTHER_QUEUES[0];
        let ledger = self.ledger();
        ledger.delivered.range(first_tenant.to_owned()..).count()
    }

    /// Checks that on each queue, through each of these machines, a probe has succeeded that began after `since`.
    pub fn progressed(&self, machines: &[u64], since: Duration) -> Result<(), String> {
        let ledger = self.ledger();
        let probes = machines
            .iter()
            .flat_map(|machine| PROBED.map(|queue| (*machine, queue)));
        let stuck: Vec<_> = probes
            .filter(|probe| ledger.succeeded.get(probe).is_none_or(|at| *at < since))
            .collect();
        if stuck.is_empty() {
            Ok(())
        } else {
            Err(format!("no probe succeeded for {stuck:?}"))
        }
    }

    /// Checks that every acknowledged message has been delivered.
    pub fn all_delivered(&self) -> Result<(), String> {
        let ledger = self.ledger();
        match ledger.acknowledged.difference(&ledger.delivered).next() {
            Some(lost) => Err(format!("{lost} was acknowledged and not delivered")),
            None => Ok(()),
        }
    }

    /// Allows the loss of what was acknowledged so far, as a forced recovery does.
    pub fn accept_loss(&self) {
        self.ledger().acknowledged.clear();
    }

    /// Equal for equal runs.
    pub fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.ledger().hash(&mut hasher);
        hasher.finish()
    }

    /// Pauses, waits until the tenants send, and finds or creates a queue.
    pub async fn open_under_load(&self, node: &Node, queue: Queue<'_>) -> Arc<QueueRecord> {
        loop {
            sleep(OPEN_PAUSE).await;
            if self.load() != Load::SendAndReceive {
                continue;
            }
            if let Some(record) = find(node, queue).await {
                return record;
            }
            create(node, queue, BTreeMap::new()).await;
        }
    }

    /// Probes the queues of so many tenants through a node, and always those of the first two; never ends.
    pub async fn run(&self, node: &Node, tenants: usize) {
        let further = FURTHER_QUEUES[..tenants.saturating_sub(2)].iter();
        let further = further.map(|queue| (*queue, FURTHER_PAUSE));
        let queues = PROBED.map(|queue| (queue, PAUSE)).into_iter();
        join_all(queues.chain(further).map(|(queue, pause)| async move {
            loop {
                sleep(pause).await;
                let began = turmoil::sim_elapsed().unwrap_or_default();
                let load = self.ledger().load;
                if load == Load::ReceiveOnly {
                    self.receive(node, queue).await;
                } else if load == Load::SendAndReceive && self.probe(node, queue).await.is_some() {
                    self.ledger().succeeded.insert((node.id(), queue), began);
                }
            }
        }))
        .await;
    }

    /// Writes to the queue's partition and, for the first queue, to the metadata.
    async fn probe(&self, node: &Node, queue: Queue<'_>) -> Option<()> {
        let record = match find(node, queue).await {
            Some(record) => record,
            None => create(node, queue, BTreeMap::new()).await?,
        };
        self.send(node, queue, 1, 0).await?;
        self.receive(node, queue).await?;
        if queue == PROBED[0] {
            let tags = BTreeMap::from([("probed-by".to_owned(), node.id().to_string())]);
            let queue = record.descriptor.id;
            node.tag_queue(TagQueue { queue, tags }).await.ok()?;
        }
        Some(())
    }

    /// Sends a batch with bodies of at least `body_bytes`; `None` unless all of it was acknowledged.
    pub async fn send(
        &self,
        node: &Node,
        queue: Queue<'_>,
        messages: usize,
        body_bytes: usize,
    ) -> Option<()> {
        let record = find(node, queue).await?;
        let batch = (0..messages).map(|_| self.next_message(queue, body_bytes));
        let (labels, batch): (Vec<_>, Vec<_>) = batch.unzip();
        let results = node.send(&record, batch).await;
        let sent = labels
            .into_iter()
            .zip(&results)
            .filter(|(_, it)| it.is_ok());
        self.ledger()
            .acknowledged
            .extend(sent.map(|(label, _)| label));
        results.iter().all(Result::is_ok).then_some(())
    }

    fn next_message(&self, (tenant, name): Queue<'_>, body_bytes: usize) -> (String, Outgoing) {
        let mut ledger = self.ledger();
        ledger.attempted += 1;
        let number = ledger.attempted;
        let label = format!("{tenant}/{name}/{number}");
        let body = label.clone() + &" ".repeat(body_bytes.saturating_sub(label.len()));
        // The longest ids that SQS allows, so that few messages make a large state.
        let id = name.ends_with(".fifo").then(|| format!("{number:0128}"));
        let message = Outgoing {
            options: hikyaku_queue::MessageOptions::default(),
            id: MessageId(number.to_be_bytes()),
            size_bytes: body.len() as u32,
            body: body.into(),
            delay_ms: None,
            message_group: id.clone(),
            deduplication_id: id,
        };
        (label, message)
    }

    /// Receives and deletes a batch. Returns its size.
    ///
    /// # Panics
    /// When a message was sent by another tenant or to another queue.
    pub async fn receive(&self, node: &Node, queue: Queue<'_>) -> Option<usize> {
        self.receive_up_to(node, queue, 10).await
    }

    /// The same with a batch of at most `max` messages.
    pub async fn receive_up_to(&self, node: &Node, queue: Queue<'_>, max: u16) -> Option<usize> {
        let record = find(node, queue).await?;
        let request = ReceiveRequest {
            max,
            visibility_timeout_ms: Some(VISIBILITY_TIMEOUT_MS),
            attempt_id: None,
            wait: Duration::ZERO,
            consumer: None,
        };
        let received = node.receive(&record, request).await.ok()?;
        let own = format!("{}/{}/", queue.0, queue.1);
        for message in &received {
            let body = String::from_utf8_lossy(&message.body);
            let label = body.split(' ').next().unwrap_or_default();
            assert!(
                label.starts_with(&own),
                "tenant isolation is broken: {own} delivered {label}"
            );
            self.ledger().delivered.insert(label.to_owned());
        }
        let handles: Vec<&str> = received
            .iter()
            .map(|it| it.receipt_handle.as_str())
            .collect();
        let deleted = node.delete(&record, &handles).await;
        deleted.iter().all(Result::is_ok).then_some(received.len())
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Creates a queue; a FIFO queue if its name says so.
pub async fn create(
    node: &Node,
    queue: Queue<'_>,
    tags: BTreeMap<String, String>,
) -> Option<Arc<QueueRecord>> {
    let (tenant, name) = queue;
    let create = CreateQueue {
        tenant: TenantId::parse(tenant).expect("twelve digits"),
        name: name.to_owned(),
        fifo: name.ends_with(".fifo"),
        attributes: Attributes::default(),
        tags,
    };
    node.create_queue(create).await.ok()?;
    find(node, queue).await
}

pub async fn find(node: &Node, (tenant, name): Queue<'_>) -> Option<Arc<QueueRecord>> {
    let tenant = TenantId::parse(tenant).expect("twelve digits");
    node.find_queue(tenant, name).await.ok()?
}
