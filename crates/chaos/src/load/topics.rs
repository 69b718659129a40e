//! Creates and deletes the topics of a run, and subscribes their queues.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use futures_util::future::join_all;
use hikyaku_client::{SqsConnector, queue_policy};
use tokio::time::{sleep, timeout};

use super::queues::{DELETE_LIMIT, Queue, Queues, RETRY_PAUSE, retry};
use crate::client::{CallError, Connection, Filter};
use crate::recorder::Recorder;

/// The topics of each tenant and their queues, by the ends of their names.
const KINDS: [(&str, [(&str, Filter); 2]); 2] = [
    (
        "topic",
        [("topic-all", Filter::All), ("topic-filtered", Filter::Half)],
    ),
    (
        "topic.fifo",
        [
            ("topic-ordered.fifo", Filter::All),
            ("topic-unordered", Filter::All),
        ],
    ),
];

/// The topics of a round, and the queues that they deliver to.
#[derive(Default)]
pub struct Fanout {
    pub topics: Vec<Queue>,
    pub queues: Vec<Queue>,
}

/// The topics of all rounds.
pub struct Topics {
    tenants: Vec<SqsConnector>,
    /// The topics that may exist, by name and tenant, with their ARN if it is known.
    existing: BTreeMap<(String, usize), Option<String>>,
}

impl Topics {
    pub fn new(tenants: Vec<SqsConnector>) -> Self {
        Self {
            tenants,
            existing: BTreeMap::new(),
        }
    }

    /// Creates the topics of a round with their queues, each within `limit`.
    pub async fn create(
        &mut self,
        queues: &mut Queues,
        round: u64,
        recorder: &Recorder,
        limit: Duration,
    ) -> anyhow::Result<Fanout> {
        let mut fanout = Fanout::default();
        for (suffix, subscribers) in KINDS {
            for (tenant, connector) in self.tenants.iter().enumerate() {
                let recorder = Queues::recorder_of(tenant, recorder);
                let name = queues.name(round, suffix);
                let mut connection = Connection::signed(connector.client());
                let key = (name.clone(), tenant);
                let created = retry(limit, async || {
                    let is_first = self.existing.insert(key.clone(), None).is_none();
                    let created = recorder.create_topic(&mut connection, &name, &[]).await;
                    if is_first && created.as_ref().is_err_and(made_no_topic) {
                        self.existing.remove(&key);
                    }
                    created
                });
                let mut target = created
                    .await
                    .with_context(|| format!("{} cannot create a topic", recorder.tenant()))?;
                self.existing.insert(key, Some(target.queue_url.clone()));
                for (suffix, filter) in subscribers {
                    let name = queues.name(round, suffix);
                    let policy = queue_policy(&target.queue_url);
                    let mut attributes = vec![("Policy", policy.as_str())];
                    attributes.extend(name.ends_with(".fifo").then_some(("FifoQueue", "true")));
                    let queue = queues.create_one(tenant, &recorder, (&name, &attributes), limit);
                    fanout.queues.push(queue.await?);
                    retry(limit, async || {
                        target.subscribe(&mut connection, &name, filter).await
                    })
                    .await
                    .with_context(|| format!("{} cannot subscribe {name}", recorder.tenant()))?;
                }
                let connector = connector.clone();
                fanout.topics.push(Queue { target, connector });
            }
        }
        Ok(fanout)
    }

    /// Deletes the topics whose names are selected, and returns the names of all that remain.
    pub async fn delete(&mut self, is_selected: impl Fn(&String) -> bool) -> Vec<String> {
        let doomed = self.existing.iter().filter(|(key, _)| is_selected(&key.0));
        let deletions = doomed.map(async |(key, arn)| {
            let mut connection = Connection::signed(self.tenants[key.1].client());
            let deleted = timeout(DELETE_LIMIT, async {
                while delete(&mut connection, &key.0, arn.as_deref())
                    .await
                    .is_err()
                {
                    sleep(4 * RETRY_PAUSE).await;
                }
            });
            deleted.await.ok().map(|()| key.clone())
        });
        for key in join_all(deletions).await.into_iter().flatten() {
            self.existing.remove(&key);
        }
        self.existing.keys().map(|(name, _)| name.clone()).collect()
    }
}

/// Whether CreateTopic was rejected, or the endpoint does not implement it.
fn made_no_topic(error: &CallError) -> bool {
    error.had_no_effect()
        || matches!(
            error,
            CallError::NotUnderstood(_) | CallError::Refused { status: 501, .. }
        )
}

async fn delete(
    connection: &mut Connection,
    name: &str,
    arn: Option<&str>,
) -> Result<(), CallError> {
    let arn = match arn {
        Some(arn) => arn.to_owned(),
        // SNS has no other action that finds a topic by its name.
        None => connection.create_topic(name, &[]).await?,
    };
    connection.delete_topic(&arn).await
}
