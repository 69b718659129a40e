//! The producers and consumers of the cluster that is backed up. The consumers are slower, so that backlogs grow.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join;
use hikyaku_admin_api::topics::CreateTopic;
use hikyaku_chaos::client::Outgoing;
use hikyaku_cluster_tests::requests::{allow_everybody, queue_arn, queue_url, subscription};
use hikyaku_metadata::TenantId;
use serde_json::json;
use tokio::time::sleep;

use super::ledger::{GROUPS, Ledger, Request};
use crate::options::client::{Client, Received};
use crate::queues::VISIBILITY_TIMEOUT;
use crate::retry::{Retry, retry};
use crate::tenants::TENANT_B;

const PAUSE: Duration = Duration::from_millis(400);
const RECEIVE_MAX: usize = 2;

/// Sends fail while the tenant is at its storage limit, which lasts for two backups. A backup can take over a minute after a
/// node has left, because every connection to that node times out.
const SEND_LIMIT: Duration = Duration::from_secs(200);

/// The most batches of a producer. It bounds the work of the restores.
const BATCHES: usize = 60;

/// A message of the standard queue whose number is a multiple of this becomes a dead letter.
const DEAD_LETTER_EVERY: usize = 4;

/// Of the limited queue. It is below the number of groups.
const BURST: usize = 4;

/// A way in which messages reach a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// A standard queue on all partitions, with a dead-letter queue.
    Standard,
    /// A FIFO queue on all partitions.
    Fifo,
    /// Such a queue that subscribes to another tenant's FIFO topic.
    Topic,
    /// A standard queue with a rate, and with one message in flight per group.
    Limited,
}

impl Flow {
    pub const ALL: [Self; 4] = [Self::Standard, Self::Fifo, Self::Topic, Self::Limited];

    /// The queues that hold its messages, the consumer's first.
    pub fn queues(self) -> &'static [&'static str] {
        match self {
            Self::Standard => &["jobs", "dead"],
            Self::Fifo => &["orders.fifo"],
            Self::Topic => &["subscriber.fifo"],
            Self::Limited => &["limited"],
        }
    }

    fn is_fifo(self) -> bool {
        matches!(self, Self::Fifo | Self::Topic)
    }

    /// The number of one of its messages.
    pub fn number(self, message: &Received) -> usize {
        let number = message.body.strip_prefix(&format!("{self:?}-"));
        let number = number.and_then(|digits| digits.parse().ok());
        number.unwrap_or_else(|| panic!("{self:?} delivered {message:?}"))
    }

    /// Checks the messages of one receive against the queue's limits.
    pub fn check_limits(self, received: &[Received]) {
        let groups: BTreeSet<_> = received
            .iter()
            .map(|message| self.number(message) % GROUPS)
            .collect();
        assert!(
            self != Self::Limited || received.len() <= groups.len().min(BURST),
            "a receive exceeds a limit: {received:?}"
        );
    }

    pub async fn create(self, mut client: Client) {
        let mut attributes = json!({ "Policy": allow_everybody(["sqs:SendMessage"]) });
        if let Some(dead) = self.queues().get(1) {
            client.create_queue(dead, json!({})).await;
            let policy = json!({ "deadLetterTargetArn": queue_arn(dead), "maxReceiveCount": 2 });
            attributes = json!({ "RedrivePolicy": policy.to_string(), "Hikyaku.Spread": "3" });
        }
        if self == Self::Limited {
            attributes = json!({ "Hikyaku.MaxInFlightPerGroup": "1", "Hikyaku.Rate": format!("100/1:{BURST}") });
        }
        client.create_queue(self.queues()[0], attributes).await;
        if self == Self::Topic {
            retry("subscription", async || self.subscribe(&mut client).await).await;
        }
    }

    /// The topic has the name of its queue.
    async fn subscribe(self, client: &mut Client) -> anyhow::Result<()> {
        let (mut connection, name) = (client.connect().await?, self.queues()[0]);
        let policy = allow_everybody(["sns:Subscribe", "sns:Publish"]);
        let topic =
            json!({ "Name": name, "Attributes": { "FifoTopic": "true", "Policy": policy } });
        let topic: CreateTopic = serde_json::from_value(topic)?;
        let owner = TenantId::parse(TENANT_B).expect("twelve digits");
        client.operator.call_as(owner, &topic).await?;
        let subscribe = subscription(&topic_arn(name), &queue_arn(name))
            .with_attributes(&[("RawMessageDelivery", "true")]);
        connection.query(subscribe).await?;
        Ok(())
    }

    pub async fn run(self, client: &Client, is_over: &Cell<bool>) -> Ledger {
        let ledger = RefCell::new(Ledger {
            is_fifo: self.is_fifo(),
            ..Ledger::default()
        });
        let consumer = async {
            let mut client = client.clone();
            while !is_over.get() {
                // After a failure, the messages are delivered again.
                self.consume(&mut client, &ledger).await.ok();
                sleep(PAUSE).await;
            }
        };
        join(self.produce(client.clone(), &ledger, is_over), consumer).await;
        ledger.into_inner()
    }

    /// A batch has one message of each group. It is retried only if it is deduplicated.
    async fn produce(self, mut client: Client, ledger: &RefCell<Ledger>, is_over: &Cell<bool>) {
        for batch in (0..BATCHES).take_while(|_| !is_over.get()) {
            let numbers = batch * GROUPS..(batch + 1) * GROUPS;
            let messages: Vec<_> = numbers.clone().map(|number| self.message(number)).collect();
            let began = client.now();
            let mut retry = Retry::new("send").with_limit(SEND_LIMIT);
            let acknowledged = loop {
                match self.send(&mut client, &messages).await {
                    Ok(()) => break Some(client.now()),
                    Err(error) if self.is_fifo() => retry.after(error).await,
                    Err(_) => break None,
                }
            };
            let send = Request {
                began,
                acknowledged,
            };
            ledger
                .borrow_mut()
                .sends
                .extend(numbers.map(|number| (number, send)));
            sleep(PAUSE).await;
        }
    }

    fn message(self, number: usize) -> Outgoing {
        Outgoing {
            body: format!("{self:?}-{number}"),
            message_group: (self != Self::Standard).then(|| format!("g{}", number % GROUPS)),
            deduplication_id: self.is_fifo().then(|| number.to_string()),
            delay_seconds: None,
        }
    }

    async fn send(self, client: &mut Client, messages: &[Outgoing]) -> anyhow::Result<()> {
        let (mut connection, name) = (client.connect().await?, self.queues()[0]);
        let results = match self {
            Self::Topic => connection.publish(&topic_arn(name), messages).await?,
            Self::Standard | Self::Fifo | Self::Limited => {
                connection.send(&queue_url(name), messages).await?
            }
        };
        for result in results {
            result?;
        }
        client.keep(connection);
        Ok(())
    }

    async fn consume(self, client: &mut Client, ledger: &RefCell<Ledger>) -> anyhow::Result<()> {
        let url = queue_url(self.queues()[0]);
        // A delete with an outdated receipt handle can succeed without an effect.
        let surely_valid_until = client.now() + VISIBILITY_TIMEOUT / 2;
        let received = client.receive(&url, RECEIVE_MAX).await?.into_iter();
        let (failed, processed): (Vec<_>, Vec<_>) = received.partition(|message| {
            self == Self::Standard && self.number(message).is_multiple_of(DEAD_LETTER_EVERY)
        });
        client.release(&url, &failed).await;
        if processed.is_empty() {
            return Ok(());
        }
        let handles: Vec<_> = processed
            .iter()
            .map(|message| message.receipt_handle.clone())
            .collect();
        let (mut connection, began) = (client.connect().await?, client.now());
        let results = connection.delete(&url, &handles).await;
        let is_deleted = results.is_ok_and(|entries| entries.iter().all(Result::is_ok));
        let acknowledged = Some(client.now()).filter(|now| is_deleted && *now < surely_valid_until);
        let mut ledger = ledger.borrow_mut();
        for message in &processed {
            let delete = ledger.deletes.entry(self.number(message));
            let delete = delete.or_insert(Request {
                began,
                acknowledged,
            });
            delete.acknowledged = delete.acknowledged.or(acknowledged);
        }
        if is_deleted {
            client.keep(connection);
        }
        Ok(())
    }
}

fn topic_arn(name: &str) -> String {
    format!("arn:aws:sns:us-east-1:{TENANT_B}:{name}")
}
