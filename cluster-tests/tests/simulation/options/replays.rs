//! A FIFO queue with a history and a FIFO topic with an archive, and the checks of their replays.
//!
//! Sends are repeated until they are acknowledged, so each message is stored exactly once, in the order of its number.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use anyhow::{Context, ensure};
use hikyaku_admin_api::replays::{DescribeReplay, Replay, ReplayStatus, StartReplay};
use hikyaku_chaos::client::Outgoing;
use hikyaku_client::query::{self, Form};
use hikyaku_cluster_tests::requests::{queue_arn, subscription};
use serde_json::json;
use tokio::time::sleep;

use super::client::{Client, Message, Received};
use crate::retry::{Retry, retry};

/// Enough that each partition has some.
const GROUPS: usize = 8;

/// Messages per send.
const BATCH: usize = 4;

/// Between two checks of a replay's progress, and two receives.
const POLL: Duration = Duration::from_millis(500);

/// Clocks that show a longer outage begin a hold.
const SHORT_OUTAGE_MS_MAX: u64 = 900_000;

/// How far the cluster's idea of a real time can be from the simulation's, by clock skew and rounding.
const REAL_TIME_ERROR: Duration = Duration::from_secs(1);

/// A FIFO queue with a history.
#[derive(Clone)]
pub struct History {
    url: String,
    /// What was consumed from it, by number.
    originals: BTreeMap<usize, Received>,
    /// The numbers of the messages that may have been stored while the cluster held an outage.
    sent_during_hold: BTreeSet<usize>,
    /// The latest real time at which each message was stored, by number.
    stored_by: BTreeMap<usize, Duration>,
}

/// A FIFO topic with an archive.
#[derive(Clone)]
pub struct Archive {
    arn: String,
}

impl History {
    pub async fn create(client: &mut Client) -> Self {
        let attributes = json!({ "Hikyaku.HistorySeconds": "86400" });
        Self {
            url: client.create_queue("history.fifo", attributes).await,
            originals: BTreeMap::new(),
            sent_during_hold: BTreeSet::new(),
            stored_by: BTreeMap::new(),
        }
    }

    /// Sends these messages with a pause after each batch, and then consumes them. Only the history has them afterwards.
    pub async fn append(&mut self, client: &mut Client, numbers: Range<usize>, pause: Duration) {
        let messages = messages(numbers.clone());
        let numbers: Vec<usize> = numbers.collect();
        for (batch, batch_numbers) in messages.chunks(BATCH).zip(numbers.chunks(BATCH)) {
            let began = client.now();
            client.send_deduplicated(&self.url, batch).await;
            if began < client.slept.counted_from() {
                self.sent_during_hold.extend(batch_numbers);
            }
            let now = turmoil::since_epoch().unwrap_or_default() + client.slept.total();
            for number in batch_numbers {
                self.stored_by.insert(*number, now + REAL_TIME_ERROR);
            }
            sleep(pause).await;
        }
        self.originals
            .extend(consume(client, &self.url, &numbers).await);
    }

    /// The shortest period that includes the timestamps from one message to another.
    fn period(&self, (first, last): (usize, usize)) -> RangeInclusive<u64> {
        let originals = self.originals.range(first..=last);
        let mut sent_ms: Vec<u64> = originals
            .map(|(_, original)| original.number("SentTimestamp"))
            .collect();
        sent_ms.sort_unstable();
        sent_ms[0]..=sent_ms[sent_ms.len() - 1]
    }

    /// The numbers of the messages that a hold has dated before a time. Their real time may be later.
    fn held_before(&self, time_ms: u64) -> Vec<usize> {
        let originals = self.originals.iter();
        originals
            .filter(|(_, original)| original.number("SentTimestamp") < time_ms)
            .map(|(number, _)| *number)
            .filter(|number| self.is_from_hold(*number))
            .collect()
    }

    /// Whether a message is from a hold, and its real time may be after `time_ms`.
    fn may_be_held_beyond(&self, number: usize, time_ms: u64) -> bool {
        self.is_from_hold(number) && self.stored_by[&number] > Duration::from_millis(time_ms)
    }

    fn is_from_hold(&self, number: usize) -> bool {
        self.sent_during_hold.contains(&number) || self.is_from_held_partition(number)
    }

    /// Whether a message is dated long before another message of its batch, or of an earlier batch.
    ///
    /// A new partition that has started from a wrong clock can hold the correction while the other partitions hold nothing.
    fn is_from_held_partition(&self, number: usize) -> bool {
        let sent_ms = self.originals[&number].number("SentTimestamp");
        let mut not_later = self.originals.range(..(number / BATCH + 1) * BATCH);
        not_later.any(|(_, other)| other.number("SentTimestamp") > sent_ms + SHORT_OUTAGE_MS_MAX)
    }

    /// Starts the replay of the period from one message to another. A queue is replayed only once.
    pub async fn start_replay(&self, client: &mut Client, bounds: (usize, usize), rate: u32) {
        let period = self.period(bounds);
        let mut retry = Retry::new("the start of a replay");
        // A start that seems to fail may take effect later, so each attempt has a destination of its own.
        for attempt in 0.. {
            let name = format!("copies-{attempt}.fifo");
            let start = StartReplay {
                queue_url: self.url.clone(),
                destination_queue_url: Some(client.create_queue(&name, json!({})).await),
                from_ms: Some(*period.start()),
                until_ms: Some(*period.end()),
                rate: NonZeroU32::new(rate),
            };
            let Err(error) = client.operator.call(&start).await else {
                return;
            };
            retry.after(error).await;
            if self.describe(client).await.is_some() {
                return;
            }
        }
    }

    /// The latest replay, if there is one.
    pub async fn describe(&self, client: &Client) -> Option<Replay> {
        let queue_url = self.url.clone();
        let describe = DescribeReplay { queue_url };
        let call = async || client.operator.call(&describe).await;
        retry("DescribeReplay", call).await.replay
    }

    /// Waits for the end of the replay. Its destination has to have each message of the period once. Returns their number.
    pub async fn expect_replayed(&self, client: &mut Client, bounds: (usize, usize)) -> usize {
        let mut retry = Retry::new("the end of a replay");
        let replay = loop {
            match self.describe(client).await {
                Some(replay) if replay.status != ReplayStatus::Running => break replay,
                running => retry.after(format!("{running:?}")).await,
            }
            sleep(POLL).await;
        };
        let period = self.period(bounds);
        // After a second outage, the messages of the hold may have left their timestamps' period.
        if client.slept.may_have_interrupted_hold() {
            assert_eq!(replay.status, ReplayStatus::Completed, "{replay:?}");
            return replay.copied as usize;
        }
        let originals = self.originals.iter();
        let originals = originals.filter(|(_, it)| period.contains(&it.number("SentTimestamp")));
        // A replay finds the messages of a hold at their real time, which may lie in the period or after it.
        // While the hold lasts, a replay also finds the messages at their timestamps.
        let may_have_ended = !client.slept.has_wrong_boot_clocks();
        let (mut optional, numbers): (Vec<usize>, Vec<usize>) = originals
            .map(|(number, _)| *number)
            .partition(|number| may_have_ended && self.may_be_held_beyond(*number, *period.end()));
        optional.extend(self.held_before(*period.start()));
        let sent_ms = self
            .originals
            .values()
            .map(|original| original.number("SentTimestamp"));
        let sent_ms: Vec<u64> = sent_ms.collect();
        let copied = replay.copied as usize;
        let expected = numbers.len()..=numbers.len() + optional.len();
        assert!(
            replay.status == ReplayStatus::Completed && expected.contains(&copied),
            "{replay:?} instead of {expected:?} of the messages sent at {sent_ms:?}"
        );
        let destination = replay.destination.expect("the destination exists");
        let url = client.create_queue(&destination, json!({})).await;
        let copies = consume_with_optional(client, &url, &optional, &numbers).await;
        assert_eq!(copies.len(), copied, "the copies in {url}");
        for (number, copy) in copies {
            let original = self.originals[&number].id.as_str();
            assert_eq!(copy.attribute("Hikyaku.ReplayOf"), Some(original));
            assert_ne!(copy.id, original);
        }
        copied
    }
}

impl Archive {
    pub async fn create(client: &mut Client, name: &str) -> Self {
        let attributes = [
            ("FifoThroughputScope", "MessageGroup"),
            ("ArchivePolicy", r#"{"MessageRetentionPeriod":1}"#),
        ];
        retry("CreateTopic", async || {
            let mut connection = client.connect().await?;
            let arn = connection.create_topic(name, &attributes).await?;
            anyhow::Ok(Self { arn })
        })
        .await
    }

    /// Reads the topic's `BeginningArchiveTime`.
    async fn beginning(&self, client: &mut Client) -> anyhow::Result<String> {
        let form = Form::new("GetTopicAttributes").with("TopicArn", &self.arn);
        let response = client.connect().await?.query(form).await?;
        let mut entries = query::elements(&response, "entry");
        let entry = entries.find(|entry| entry.contains("BeginningArchiveTime"));
        let beginning = entry.and_then(|entry| query::text(entry, "value"));
        Ok(beginning.context("no BeginningArchiveTime")?.into_owned())
    }

    /// Publishes these messages with a pause after each batch, and each batch through the next node.
    pub async fn append(&self, client: &mut Client, numbers: Range<usize>, pause: Duration) {
        let outgoing = messages(numbers).into_iter().map(|it| Outgoing {
            deduplication_id: Some(it.body.clone()),
            body: it.body,
            message_group: it.group,
            delay_seconds: None,
        });
        for batch in outgoing.collect::<Vec<_>>().chunks(BATCH) {
            retry("PublishBatch", async || self.publish(client, batch).await).await;
            sleep(pause).await;
        }
    }

    /// Subscribes a new queue, which is to get the whole archive and then what is published later. Returns its URL.
    pub async fn subscribe(&self, client: &mut Client, queue: &str) -> String {
        let url = client.create_queue(queue, json!({})).await;
        self.start_replay(client, queue).await;
        url
    }

    /// Subscribes a queue with a replay of the whole archive. Returns the subscription's ARN.
    pub async fn start_replay(&self, client: &mut Client, queue: &str) -> String {
        retry("Subscribe", async || {
            // A beginning that was read under wrong clocks is in the future after their correction.
            let beginning = self.beginning(client).await?;
            let policy = json!({ "PointType": "Timestamp", "StartingPoint": beginning });
            let policy = policy.to_string();
            let form = subscription(&self.arn, &queue_arn(queue))
                .with_attributes(&[("RawMessageDelivery", "true"), ("ReplayPolicy", &policy)]);
            let mut connection = client.connect().await?;
            let response = match connection.query(form).await {
                // An attempt that seemed to fail took effect, and the beginning has moved since.
                Err(error) if error.to_string().contains("Subscription already exists") => {
                    let form = subscription(&self.arn, &queue_arn(queue));
                    connection.query(form).await?
                }
                response => response?,
            };
            let arn = query::text(&response, "SubscriptionArn").context("no SubscriptionArn")?;
            anyhow::Ok(arn.into_owned())
        })
        .await
    }

    async fn publish(&self, client: &mut Client, batch: &[Outgoing]) -> anyhow::Result<()> {
        let results = client.connect().await?.publish(&self.arn, batch).await?;
        ensure!(results.iter().all(Result::is_ok), "{results:?}");
        Ok(())
    }
}

/// Removes the `ReplayPolicy` of a subscription.
pub async fn remove_replay(client: &mut Client, subscription_arn: &str) {
    retry("SetSubscriptionAttributes", async || {
        let form = Form::new("SetSubscriptionAttributes")
            .with("SubscriptionArn", subscription_arn)
            .with("AttributeName", "ReplayPolicy")
            .with("AttributeValue", "{}");
        anyhow::Ok(client.connect().await?.query(form).await?)
    })
    .await;
}

/// Empties a queue, which has to deliver exactly these messages, each under one id and in the order of its group.
pub async fn consume(
    client: &mut Client,
    url: &str,
    numbers: &[usize],
) -> BTreeMap<usize, Received> {
    consume_with_optional(client, url, &[], numbers).await
}

/// Like [`consume`], but any of the `optional` messages may arrive too, at its place in its group.
pub async fn consume_with_optional(
    client: &mut Client,
    url: &str,
    optional: &[usize],
    numbers: &[usize],
) -> BTreeMap<usize, Received> {
    let mut consumed = BTreeMap::<usize, Received>::new();
    let mut retry = Retry::new(url);
    loop {
        let batch = client.receive(url, 10).await.unwrap_or_default();
        for message in &batch {
            let number: usize = message.body.parse().expect("a body is a number");
            if let Some(first) = consumed.get(&number) {
                assert_eq!(first.id, message.id, "{url} has message {number} twice");
                continue;
            }
            let is_in_group = |other: &&usize| *other % GROUPS == number % GROUPS;
            let mut later = consumed.range(number..).map(|(other, _)| other);
            let overtaker = later.find(is_in_group);
            assert_eq!(overtaker, None, "before message {number} in {url}");
            if !optional.contains(&number) {
                let mut group = numbers.iter().filter(is_in_group);
                let next = group.find(|other| !consumed.contains_key(other));
                assert_eq!(Some(&number), next, "the next of its group in {url}");
            }
            consumed.insert(number, message.clone());
        }
        client.delete(url, &batch).await;
        if !batch.is_empty() {
            continue;
        }
        let missing = numbers.iter().find(|it| !consumed.contains_key(it));
        if missing.is_none() && client.is_empty(url).await {
            return consumed;
        }
        retry
            .after(format!("not drained; missing: {missing:?}"))
            .await;
        sleep(POLL).await;
    }
}

fn messages(numbers: Range<usize>) -> Vec<Message> {
    let message = |number: usize| Message {
        body: number.to_string(),
        group: Some(format!("g{}", number % GROUPS)),
        ..Message::default()
    };
    numbers.map(message).collect()
}
