//! Replays of a FIFO topic's archive that depend on times or on concurrent publishes. The other rules are in
//! `contract/sns/archive.txt`.

use std::ops::Range;
use std::time::Duration;

use hikyaku_metadata::{
    Attributes, ChangeSubscription, Limit, SetAttributes, SubscriptionChange, TenantState,
};
use hikyaku_queue::{QueueOptions, SubscriptionId};
use hikyaku_sns::archive::timestamp;
use hikyaku_test_node::PausedClock;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::fixture::{Fixture, tenant};
use crate::signers::{ALICE, BOB};
use crate::tenant_isolation::arn_of;

const QUEUE: &str = "q.fifo";
const GROUPS: usize = 7;

/// Alice's topic with an archive, and Bob's FIFO queue.
struct Archive {
    fixture: Fixture,
    topic: String,
}

impl Archive {
    async fn start() -> Self {
        let fixture = Fixture::start().await;
        let attributes = json!({
            "FifoTopic": "true",
            "ContentBasedDeduplication": "true",
            "ArchivePolicy": r#"{"MessageRetentionPeriod":"1"}"#,
        });
        let members = json!({ "Name": "t.fifo", "Attributes": attributes });
        let created = fixture.sns(ALICE, "CreateTopic", members).await;
        let topic = created["TopicArn"].as_str().unwrap().to_owned();
        fixture.allow_bob(&topic, &["Subscribe"]).await;
        let open =
            json!({ "Statement": { "Effect": "Allow", "Principal": "*", "Action": "sqs:*" } });
        let attributes = json!({ "FifoQueue": "true", "Policy": open.to_string() });
        let members = json!({ "QueueName": QUEUE, "Attributes": attributes });
        fixture.operate(BOB, "CreateQueue", members).await;
        Self { fixture, topic }
    }

    /// Publishes numbers in batches, each of one of the groups.
    async fn publish(&self, numbers: Range<usize>) {
        for batch in numbers.collect::<Vec<_>>().chunks(10) {
            let entry =
                |it: &usize| json!({ "Id": it, "Message": it, "MessageGroupId": it / 10 % GROUPS });
            let entries: Vec<Value> = batch.iter().map(entry).collect();
            let members = json!({ "TopicArn": self.topic, "PublishBatchRequestEntries": entries });
            let output = self.fixture.sns(ALICE, "PublishBatch", members).await;
            assert_eq!(output["Failed"], json!([]));
        }
    }

    /// A time between two publishes.
    async fn pause(&self) -> String {
        sleep(Duration::from_millis(10)).await;
        let time = timestamp(self.fixture.0.node.clock().wall_ms());
        sleep(Duration::from_millis(10)).await;
        time
    }

    async fn subscribe(&self) -> String {
        let queue = arn_of(BOB, QUEUE);
        self.fixture.subscribe(BOB, &self.topic, &queue).await
    }

    async fn replay(&self, subscription: &str, mut policy: Value) {
        policy["PointType"] = json!("Timestamp");
        let set = self.fixture.set(BOB, subscription, "ReplayPolicy", policy);
        set.await;
    }

    async fn status(&self, subscription: &str) -> Value {
        let members = json!({ "SubscriptionArn": subscription });
        let found = self.fixture.sns(BOB, "GetSubscriptionAttributes", members);
        found.await["Attributes"]["ReplayStatus"].take()
    }

    /// The sorted bodies in the queue, once a replay has had time to end.
    async fn arrived(&self) -> String {
        sleep(Duration::from_secs(3)).await;
        self.fixture.drain(BOB, QUEUE).await.concat()
    }

    /// Receives and deletes a batch: the numbers, each with whether it was replayed.
    async fn take(&self) -> Vec<(usize, bool)> {
        let members = json!({
            "QueueUrl": QUEUE,
            "MaxNumberOfMessages": 10,
            "WaitTimeSeconds": 20,
            "MessageSystemAttributeNames": ["Hikyaku.ReplayOf"],
        });
        let output = self.fixture.operate(BOB, "ReceiveMessage", members).await;
        let Some(messages) = output["Messages"].as_array() else {
            let members = json!({ "Name": "t.fifo" });
            let topic = self.fixture.operate(ALICE, "DescribeTopic", members).await;
            panic!("no more messages: {topic}");
        };
        let entry = |it: &Value| json!({ "Id": it["Body"], "ReceiptHandle": it["ReceiptHandle"] });
        let entries: Vec<Value> = messages.iter().map(entry).collect();
        let members = json!({ "QueueUrl": QUEUE, "Entries": entries });
        let deleted = self.fixture.operate(BOB, "DeleteMessageBatch", members);
        deleted.await;
        let number = |it: &Value| it["Body"].as_str().unwrap().parse().unwrap();
        let numbers = messages.iter();
        numbers
            .map(|it| (number(it), it["Attributes"]["Hikyaku.ReplayOf"].is_string()))
            .collect()
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replay_from_the_beginning_has_messages_that_a_slow_clock_dated_earlier() {
    let archive = Archive::start().await;
    let members = json!({ "TopicArn": archive.topic });
    let topic = archive.fixture.sns(ALICE, "GetTopicAttributes", members);
    let beginning = topic.await["Attributes"]["BeginningArchiveTime"].take();
    PausedClock::set_back(Duration::from_secs(10));
    archive.publish(0..2).await;
    let subscription = archive.subscribe().await;
    let period = json!({ "StartingPoint": beginning });
    archive.replay(&subscription, period).await;
    assert_eq!(archive.arrived().await, "01");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_beginning_selects_the_whole_archive_while_the_clocks_are_far_ahead() {
    let archive = Archive::start().await;
    archive.publish(0..2).await;
    let subscription = archive.subscribe().await;
    PausedClock::set_ahead(Duration::from_hours(30 * 24));
    let members = json!({ "TopicArn": archive.topic });
    let topic = archive.fixture.sns(ALICE, "GetTopicAttributes", members);
    let beginning = topic.await["Attributes"]["BeginningArchiveTime"].take();

    let period = json!({ "StartingPoint": beginning });
    archive.replay(&subscription, period).await;

    assert_eq!(archive.arrived().await, "01");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_later_starting_point_holds_while_the_clocks_are_far_ahead() {
    let archive = Archive::start().await;
    archive.publish(0..1).await;
    let start = archive.pause().await;
    archive.publish(1..2).await;
    let subscription = archive.subscribe().await;
    PausedClock::set_ahead(Duration::from_hours(30 * 24));

    let period = json!({ "StartingPoint": start });
    archive.replay(&subscription, period).await;

    assert_eq!(archive.arrived().await, "1");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_beginning_in_the_future_does_not_extend_a_replay() {
    let archive = Archive::start().await;
    PausedClock::set_back(Duration::from_secs(3600));
    // A leader accepts the jump after ten minutes.
    sleep(Duration::from_secs(660)).await;
    archive.publish(0..1).await;
    let start = archive.pause().await;
    archive.publish(1..2).await;
    let subscription = archive.subscribe().await;
    let period = json!({ "StartingPoint": start });
    archive.replay(&subscription, period).await;
    assert_eq!(archive.arrived().await, "1");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn after_an_ending_point_nothing_follows_until_a_replay_without_one() {
    let archive = Archive::start().await;
    archive.publish(0..1).await;
    let start = archive.pause().await;
    archive.publish(1..3).await;
    let end = archive.pause().await;
    archive.publish(3..4).await;
    let subscription = archive.subscribe().await;
    let period = json!({ "StartingPoint": start, "EndingPoint": end });
    archive.replay(&subscription, period).await;
    archive.publish(4..5).await;
    assert_eq!(archive.arrived().await, "12");
    assert_eq!(archive.status(&subscription).await, "Completed");
    archive.publish(5..6).await;
    assert_eq!(archive.arrived().await, "");

    let rest = json!({ "StartingPoint": end });
    archive.replay(&subscription, rest).await;
    assert_eq!(archive.arrived().await, "345");
    archive.publish(6..7).await;
    assert_eq!(archive.arrived().await, "6");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn new_messages_follow_in_order_and_each_once_while_publishing_continues() {
    /// More than a replay takes from the archive while its queue has no room.
    const ARCHIVED: usize = 10_100;
    const ALL: usize = 10_900;
    let archive = Archive::start().await;
    let (fixture, start) = (&archive.fixture, archive.pause().await);
    archive.publish(0..ARCHIVED).await;
    let subscription = archive.subscribe().await;
    let members = json!({ "QueueName": "ballast" });
    fixture.operate(BOB, "CreateQueue", members).await;
    let members = json!({ "QueueUrl": "ballast", "MessageBody": "x".repeat(1 << 20) });
    for _ in 0..2 {
        fixture.operate(BOB, "SendMessage", members.clone()).await;
    }
    fixture
        .set_limit(BOB, Limit::StoredBytes, Some(2 << 20))
        .await;
    sleep(Duration::from_secs(3)).await;

    let period = json!({ "StartingPoint": start });
    archive.replay(&subscription, period).await;
    archive.publish(ARCHIVED..ARCHIVED + 100).await;
    assert_eq!(archive.status(&subscription).await, "In progress");
    fixture.set_limit(BOB, Limit::StoredBytes, None).await;
    archive.publish(ARCHIVED + 100..ALL).await;

    let mut found = Vec::new();
    while found.len() < ALL {
        found.extend(archive.take().await);
    }
    assert_eq!(archive.status(&subscription).await, "Completed");
    assert_eq!(archive.arrived().await, "");
    let mut expected: Vec<_> = (0..ALL).map(|it| (it, it < ARCHIVED)).collect();
    for numbers in [&mut found, &mut expected] {
        numbers.sort_by_key(|(number, _)| number / 10 % GROUPS);
    }
    assert_eq!(found.iter().zip(&expected).find(|it| it.0 != it.1), None);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn messages_that_a_replay_has_withheld_arrive_after_it_is_removed_or_replaced() {
    // The points of the later policies are indexes of the messages that they precede.
    let removed: &[usize] = &[];
    for (changes, expected) in [
        (vec![removed], vec![2, 3, 4]),
        (vec![&[1]], vec![1, 2, 3, 4]),
        (vec![&[4]], vec![2, 3, 4]),
        (vec![&[0, 1]], vec![0, 2, 3]),
        (vec![&[0, 1], removed], vec![2, 3, 4]),
        (vec![removed, &[1]], vec![1, 2, 3, 4]),
    ] {
        let archive = Archive::start().await;
        let fixture = &archive.fixture;
        let mut times = Vec::new();
        let mut publish = async |number: usize| {
            times.push(archive.pause().await);
            archive.publish(number..number + 1).await;
            times.clone()
        };
        publish(0).await;
        let start = publish(1).await.remove(0);
        let subscription = archive.subscribe().await;
        // Keeps the replays from taking steps.
        fixture.set_state(BOB, TenantState::Suspended).await;
        let set_policy = async |points: Vec<&String>| {
            let mut policy = json!({});
            for (name, time) in ["StartingPoint", "EndingPoint"].into_iter().zip(points) {
                policy["PointType"] = json!("Timestamp");
                policy[name] = json!(time);
            }
            let attributes = json!({ "ReplayPolicy": policy.to_string() });
            let members = json!({ "Arn": subscription, "Attributes": attributes });
            fixture.operate(BOB, "UpdateSubscription", members).await;
            sleep(Duration::from_secs(2)).await;
        };
        set_policy(vec![&start]).await;
        publish(2).await;
        let mut times = publish(3).await;
        times.push(archive.pause().await);
        for points in &changes {
            set_policy(points.iter().map(|point| &times[*point]).collect()).await;
        }
        archive.publish(4..5).await;
        fixture.set_state(BOB, TenantState::Active).await;

        let mut found = Vec::new();
        while found.len() < expected.len() {
            found.extend(archive.take().await);
        }
        let marked = expected.iter().map(|number| (*number, *number < 2));
        assert_eq!(found, Vec::from_iter(marked), "{changes:?}");
        assert_eq!(archive.arrived().await, "", "{changes:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_archive_cannot_be_deleted_while_a_removed_replay_needs_it() {
    let archive = Archive::start().await;
    let fixture = &archive.fixture;
    let start = archive.pause().await;
    archive.publish(0..1).await;
    let subscription = archive.subscribe().await;
    // Keeps the replay from taking steps.
    fixture.set_state(BOB, TenantState::Suspended).await;
    let set_policy = async |policy: Value| {
        let members =
            json!({ "Arn": subscription, "Attributes": { "ReplayPolicy": policy.to_string() } });
        fixture.operate(BOB, "UpdateSubscription", members).await;
    };
    set_policy(json!({ "PointType": "Timestamp", "StartingPoint": start })).await;
    archive.publish(1..2).await;
    set_policy(json!({})).await;
    let deletion = json!({ "TopicArn": archive.topic, "AttributeName": "ArchivePolicy", "AttributeValue": "{}" });

    let rejected = fixture
        .try_sns(ALICE, "SetTopicAttributes", deletion.clone())
        .await;
    assert_eq!(rejected.unwrap_err().0, "InvalidState");

    fixture.set_state(BOB, TenantState::Active).await;
    assert_eq!(archive.arrived().await, "1");
    fixture.sns(ALICE, "SetTopicAttributes", deletion).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replay_that_waits_for_a_full_queue_causes_no_log_entries() {
    let archive = Archive::start().await;
    let fixture = &archive.fixture;
    let start = archive.pause().await;
    // More than a replay puts into its outboxes at once.
    archive.publish(0..10_100).await;
    let limit = json!({ "QueueUrl": QUEUE, "Attributes": { "Hikyaku.MaxMessages": "1" } });
    fixture.operate(BOB, "SetQueueAttributes", limit).await;
    let skip = json!({ "TopicArn": archive.topic, "AttributeName": "Hikyaku.OnFullSubscriber", "AttributeValue": "Skip" });
    fixture.sns(ALICE, "SetTopicAttributes", skip).await;
    let subscription = archive.subscribe().await;
    archive
        .replay(&subscription, json!({ "StartingPoint": start }))
        .await;
    sleep(Duration::from_secs(10)).await;

    assert!(fixture.log_entries_during(Duration::from_secs(15)).await < 10);
    assert_eq!(archive.status(&subscription).await, "In progress");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn replayed_copies_that_wait_for_a_full_queue_do_not_displace_new_messages() {
    let archive = Archive::start().await;
    let fixture = &archive.fixture;
    let start = archive.pause().await;
    archive.publish(0..100).await;
    let limit = json!({ "QueueUrl": QUEUE, "Attributes": { "Hikyaku.MaxMessages": "20" } });
    fixture.operate(BOB, "SetQueueAttributes", limit).await;
    let skip = json!({ "TopicArn": archive.topic, "AttributeName": "Hikyaku.OnFullSubscriber", "AttributeValue": "Skip" });
    fixture.sns(ALICE, "SetTopicAttributes", skip).await;
    let subscription = archive.subscribe().await;
    archive
        .replay(&subscription, json!({ "StartingPoint": start }))
        .await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(archive.status(&subscription).await, "Completed");
    fixture
        .set(BOB, &subscription, "ReplayPolicy", json!({}))
        .await;

    archive.publish(100..110).await;

    let mut found = Vec::new();
    while found.len() < 110 {
        found.extend(archive.take().await);
    }
    found.sort();
    assert_eq!(
        found,
        Vec::from_iter((0..110).map(|number| (number, number < 100)))
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn of_two_replays_that_start_at_once_one_is_rejected() {
    let archive = Archive::start().await;
    let fixture = &archive.fixture;
    let attributes =
        json!({ "FifoTopic": "true", "ArchivePolicy": r#"{"MessageRetentionPeriod":"1"}"# });
    let members = json!({ "Name": "own.fifo", "Attributes": attributes });
    let created = fixture.sns(BOB, "CreateTopic", members).await;
    let topic = created["TopicArn"].as_str().unwrap();
    let mut times = Vec::new();
    for body in ["0", "1"] {
        times.push(archive.pause().await);
        let members = json!({ "TopicArn": topic, "Message": body, "MessageGroupId": "g", "MessageDeduplicationId": body });
        fixture.sns(BOB, "Publish", members).await;
    }
    let subscription = fixture.subscribe(BOB, topic, &arn_of(BOB, QUEUE)).await;
    // Keeps the first replay from completing before the second request.
    fixture.set_state(BOB, TenantState::Suspended).await;
    let start = async |from: &str| {
        let policy = json!({ "PointType": "Timestamp", "StartingPoint": from }).to_string();
        let input =
            json!({ "Arn": subscription, "Attributes": { "ReplayPolicy": policy } }).to_string();
        fixture
            .0
            .gateway
            .operate(tenant(BOB), "UpdateSubscription", input.as_bytes())
            .await
    };

    let (loser, error) = match tokio::join!(start(&times[0]), start(&times[1])) {
        (Ok(_), Err(error)) => (1, error),
        (Err(error), Ok(_)) => (0, error),
        results => panic!("{results:?}"),
    };
    assert!(error.to_string().contains("has just started"), "{error}");
    sleep(Duration::from_secs(2)).await;
    start(&times[loser]).await.unwrap();
    fixture.set_state(BOB, TenantState::Active).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(archive.arrived().await, ["01", "1"][loser]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_held_replay_of_another_tenant_does_not_keep_the_archive_for_ever() {
    let archive = Archive::start().await;
    let (fixture, node) = (&archive.fixture, &archive.fixture.0.node);
    let queue = node
        .catalogue()
        .topic(tenant(ALICE), "t.fifo")
        .unwrap()
        .descriptor
        .id;
    // SNS allows no retention period below a day.
    let mut attributes = Attributes::default();
    attributes
        .tagged
        .set(QueueOptions::HISTORY, Some("20".into()));
    node.set_attributes(SetAttributes { queue, attributes })
        .await
        .unwrap();
    archive.publish(0..5).await;
    let subscription = archive.subscribe().await;
    fixture.set_state(BOB, TenantState::Suspended).await;
    // Ordered through the metadata, so that no step precedes the suspension.
    let id = hikyaku_sns::arn::parse_uuid(subscription.rsplit(':').next().unwrap()).unwrap();
    let record = node.catalogue().subscription(SubscriptionId(id)).unwrap();
    let mut attributes = record.attributes.clone();
    record.set_replay(&mut attributes, Some((0, None)), node.clock().wall_ms());
    let change = ChangeSubscription {
        key: record.key,
        revision: record.revision,
        change: SubscriptionChange::Attributes(attributes),
    };
    fixture
        .0
        .delivery
        .change_topic(queue, change)
        .await
        .unwrap();
    let later = async || {
        sleep(Duration::from_secs(30)).await;
        let members = json!({ "Name": "t.fifo" });
        let mut topic = fixture.operate(ALICE, "DescribeTopic", members).await;
        let archived: u64 = node
            .partitions()
            .iter()
            .filter_map(|partition| Some(partition.charges(node.catalogue()).get(&queue)?.history))
            .sum();
        (topic["Subscriptions"][0].take().to_string(), archived)
    };

    let (shown, archived) = later().await;
    assert!(
        shown.contains("In progress") && shown.contains("is suspended") && archived > 0,
        "{shown}"
    );
    let (shown, archived) = later().await;
    assert!(
        shown.contains("beyond its retention period") && archived == 0,
        "{shown}"
    );
    fixture.set_state(BOB, TenantState::Active).await;
    assert_eq!(archive.status(&subscription).await, "Failed");
}
