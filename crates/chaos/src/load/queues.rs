//! Creates and deletes the queues of a run. Their names are random, so that no other queue is ever touched.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures_util::future::join_all;
use hikyaku_client::SqsConnector;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use crate::client::{CallError, Connection};
use crate::recorder::{Recorder, Target};

/// How long a client waits for one response.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Longer than a failover, so that a lease that is lost in one shows as an early redelivery.
pub const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause before a failed request is repeated.
pub const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// How long the deletion of a queue or topic is attempted.
pub const DELETE_LIMIT: Duration = Duration::from_secs(10);

/// The queues of each tenant: the end of the name, and the attributes.
const KINDS: [(&str, &[(&str, &str)]); 3] = [
    ("standard", &[]),
    ("ordered.fifo", &[("FifoQueue", "true")]),
    (
        "high-throughput.fifo",
        &[
            ("FifoQueue", "true"),
            ("DeduplicationScope", "messageGroup"),
            ("FifoThroughputLimit", "perMessageGroupId"),
        ],
    ),
];

/// A queue or topic, and the way to it.
pub struct Queue {
    pub target: Target,
    pub connector: SqsConnector,
}

/// The queues of all rounds.
pub struct Queues {
    tenants: Vec<SqsConnector>,
    prefix: String,
    /// The queues that may exist, by name and tenant.
    existing: BTreeSet<(String, usize)>,
}

impl Queue {
    pub fn connection(&self) -> Connection {
        Connection::signed(self.connector.client())
    }
}

impl Queues {
    pub fn new(tenants: Vec<SqsConnector>) -> Self {
        Self {
            tenants,
            prefix: format!("hikyaku-chaos-{:012x}", fastrand::u64(..1 << 48)),
            existing: BTreeSet::new(),
        }
    }

    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// The name of a queue or topic of a round.
    pub fn name(&self, round: u64, suffix: &str) -> String {
        format!("{}-{round}-{suffix}", self.prefix)
    }

    /// The recorder for the tenant at this place.
    pub fn recorder_of(tenant: usize, recorder: &Recorder) -> Recorder {
        recorder.for_tenant(&format!("tenant {}", tenant + 1))
    }

    /// Creates the queues of a round, each within `limit`. All tenants use the same names.
    pub async fn create(
        &mut self,
        round: u64,
        recorder: &Recorder,
        limit: Duration,
    ) -> anyhow::Result<Vec<Queue>> {
        let mut queues: Vec<Queue> = Vec::new();
        for (suffix, attributes) in KINDS {
            let name = self.name(round, suffix);
            for tenant in 0..self.tenants.len() {
                let recorder = Self::recorder_of(tenant, recorder);
                let queue = self
                    .create_one(tenant, &recorder, (&name, attributes), limit)
                    .await?;
                ensure!(
                    queues
                        .iter()
                        .all(|it| it.target.queue_url != queue.target.queue_url),
                    "both access keys belong to the same tenant"
                );
                queues.push(queue);
            }
        }
        Ok(queues)
    }

    pub async fn create_one(
        &mut self,
        tenant: usize,
        recorder: &Recorder,
        (name, attributes): (&str, &[(&str, &str)]),
        limit: Duration,
    ) -> anyhow::Result<Queue> {
        let visibility_timeout = VISIBILITY_TIMEOUT.as_secs().to_string();
        let attributes = [attributes, &[("VisibilityTimeout", &visibility_timeout)]].concat();
        let mut connection = Connection::signed(self.tenants[tenant].client());
        let key = (name.to_owned(), tenant);
        let created = retry(limit, async || {
            let is_first = self.existing.insert(key.clone());
            let created = recorder
                .create_queue(&mut connection, name, &attributes)
                .await;
            if is_first && created.as_ref().is_err_and(CallError::had_no_effect) {
                self.existing.remove(&key);
            }
            created
        });
        let target = created
            .await
            .with_context(|| format!("{} cannot create the queue {name}", recorder.tenant()))?;
        let connector = self.tenants[tenant].clone();
        Ok(Queue { target, connector })
    }

    /// Deletes the queues with these names. Those that remain are left to [`Self::delete_all`].
    pub async fn delete(&mut self, names: &BTreeSet<String>) {
        let doomed = self
            .existing
            .iter()
            .filter(|(name, _)| names.contains(name));
        let deletions = doomed.map(async |key| {
            let mut connection = Connection::signed(self.tenants[key.1].client());
            let deleted = timeout(DELETE_LIMIT, async {
                while delete(&mut connection, &key.0).await.is_err() {
                    sleep(4 * RETRY_PAUSE).await;
                }
            });
            deleted.await.ok().map(|()| key.clone())
        });
        for key in join_all(deletions).await.into_iter().flatten() {
            self.existing.remove(&key);
        }
    }

    /// Deletes all queues, and returns the names of those that remain.
    pub async fn delete_all(&mut self) -> Vec<String> {
        self.delete(&self.names()).await;
        self.names().into_iter().collect()
    }

    fn names(&self) -> BTreeSet<String> {
        self.existing.iter().map(|(name, _)| name.clone()).collect()
    }
}

/// Repeats a request until it succeeds, is rejected or `limit` has passed.
pub async fn retry<T>(
    limit: Duration,
    mut request: impl AsyncFnMut() -> Result<T, CallError>,
) -> Result<T, CallError> {
    let deadline = Instant::now() + limit;
    loop {
        let error = match request().await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        if (is_rejection(&error) && !is_throttling(error.code())) || Instant::now() >= deadline {
            return Err(error);
        }
        sleep(4 * RETRY_PAUSE).await;
    }
}

/// Whether the endpoint blames the client.
pub fn is_rejection(error: &CallError) -> bool {
    matches!(error, CallError::Refused { status: ..500, .. })
}

/// Whether an error code is `ThrottlingException`, `RequestThrottled` or the like.
pub fn is_throttling(code: &str) -> bool {
    code.contains("Throttl")
}

async fn delete(connection: &mut Connection, name: &str) -> Result<(), CallError> {
    let deleted = async {
        let found = connection
            .call("GetQueueUrl", &json!({ "QueueName": name }))
            .await?;
        connection
            .delete_queue(found["QueueUrl"].as_str().unwrap_or_default())
            .await
    };
    match deleted.await {
        Err(error)
            if ["NonExistentQueue", "QueueDoesNotExist"]
                .iter()
                .any(|it| error.code().ends_with(it)) =>
        {
            Ok(())
        }
        result => result,
    }
}
