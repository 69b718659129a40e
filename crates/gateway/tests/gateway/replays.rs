//! `StartReplay`, `CancelReplay` and `DescribeReplay`, and the history that they read. The clock is paused.

use std::collections::BTreeSet;
use std::time::Duration;

use hikyaku_metadata::{Limit, TenantState};
use hikyaku_test_node::PausedClock;
use hikyaku_test_support::wait::{Wait, retry_unless};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use crate::contract::sns::state;
use crate::harness::bodies;
use crate::signers::{ALICE, BOB, Signer};
use crate::tenant_isolation::{arn_of, url_of};
use crate::topics::fixture::{Fixture, tenant};

/// Longer than the reports of stored bytes take.
const REPORTED: Duration = Duration::from_secs(5);

/// Alice's queues.
struct Queues(Fixture);

impl Queues {
    /// Creates a queue with a history of an hour and these attributes, and the queue `copies`.
    async fn start(source: &str, mut attributes: Value) -> Self {
        let queues = Self(Fixture::start().await);
        if attributes["Hikyaku.HistorySeconds"].is_null() {
            attributes["Hikyaku.HistorySeconds"] = json!("3600");
        }
        queues.create(source, attributes).await;
        queues.create("copies", json!({})).await;
        queues
    }

    async fn create(&self, name: &str, mut attributes: Value) {
        if name.ends_with(".fifo") {
            attributes["FifoQueue"] = json!("true");
            attributes["ContentBasedDeduplication"] = json!("true");
        }
        let members = json!({ "QueueName": name, "Attributes": attributes });
        self.0.operate(ALICE, "CreateQueue", members).await;
    }

    async fn on(&self, queue: &str, action: &str, mut members: Value) -> Value {
        members["QueueUrl"] = json!(queue);
        self.0.operate(ALICE, action, members).await
    }

    /// The code and the message of the error.
    async fn rejected(&self, caller: Signer, action: &str, members: Value) -> String {
        let (gateway, input) = (&self.0.0.gateway, members.to_string());
        let result = gateway.operate(tenant(caller), action, input.as_bytes());
        result.await.expect_err(&input).to_string()
    }

    async fn set_history(&self, seconds: &str) {
        let members = json!({ "Attributes": { "Hikyaku.HistorySeconds": seconds } });
        self.on("jobs", "SetQueueAttributes", members).await;
    }

    /// Sends a message to `jobs`, and returns its id.
    async fn send(&self, body: &str) -> Value {
        let members = json!({ "MessageBody": body });
        self.on("jobs", "SendMessage", members).await["MessageId"].take()
    }

    async fn send_numbers(&self, count: usize) {
        for number in 0..count {
            self.send(&number.to_string()).await;
        }
    }

    async fn drain(&self, queue: &str) -> Vec<Value> {
        state::drain(&self.0.0, ALICE, queue).await
    }

    async fn describe(&self, queue: &str) -> Value {
        self.on(queue, "DescribeReplay", json!({})).await
    }

    /// The replay of a queue, once it has ended.
    async fn ended(&self, queue: &str) -> Value {
        let ended = Wait::for_secs(60).every_ms(250).poll(async || {
            let mut described = self.describe(queue).await;
            retry_unless(described["Replay"]["Status"] != "Running", &described)?;
            Ok(described["Replay"].take())
        });
        ended.await.unwrap()
    }

    async fn start_to_copies(&self, mut members: Value) {
        members["DestinationQueueUrl"] = json!("copies");
        self.on("jobs", "StartReplay", members).await;
    }

    /// Replays `jobs` to `copies`, and takes the sorted bodies from there.
    async fn replay(&self, members: Value) -> Vec<String> {
        self.start_to_copies(members).await;
        let replay = self.ended("jobs").await;
        let copies = self.0.drain(ALICE, "copies").await;
        let expected = json!(["Completed", copies.len(), 0]);
        assert_eq!(progress(&replay), expected);
        copies
    }

    async fn stored_bytes(&self) -> Value {
        sleep(REPORTED).await;
        let prefix = json!({ "QueueNamePrefix": "jobs" });
        let mut page = self.0.operate(ALICE, "ListQueueNumbers", prefix).await;
        page["Queues"][0]["Bytes"].take()
    }

    /// A time at which nothing is sent.
    async fn pause(&self) -> u64 {
        sleep(Duration::from_millis(20)).await;
        let now_ms = self.0.0.node.clock().wall_ms();
        sleep(Duration::from_millis(20)).await;
        now_ms
    }
}

fn progress(replay: &Value) -> Value {
    json!([replay["Status"], replay["Copied"], replay["Remaining"]])
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_copy_has_a_new_id_and_time_and_does_not_enter_the_history() {
    let queues = Queues::start("jobs", json!({})).await;
    assert!(queues.describe("jobs").await["Replay"].is_null());
    let attributes = json!({ "k": { "DataType": "Binary", "BinaryValue": "AAH/" } });
    let members = json!({ "MessageBody": "飛脚", "MessageAttributes": attributes });
    queues.on("jobs", "SendMessage", members).await;
    let first = queues.drain("jobs").await.remove(0);
    assert!(first["Attributes"]["Hikyaku.ReplayOf"].is_null());
    let sent_at = |it: &Value| it["Attributes"]["SentTimestamp"].to_string();

    let mut ids = BTreeSet::from([first["MessageId"].to_string()]);
    for _ in 0..2 {
        queues.pause().await;
        queues.on("jobs", "StartReplay", json!({})).await;
        let replay = queues.ended("jobs").await;
        assert_eq!(progress(&replay), json!(["Completed", 1, 0]));
        assert_eq!(replay["Destination"], "jobs");
        let all = json!({ "MessageSystemAttributeNames": ["All"], "VisibilityTimeout": 0 });
        let plain = queues.on("jobs", "ReceiveMessage", all).await.to_string();
        assert!(plain.contains("SenderId") && !plain.contains("ReplayOf"));

        let copies = queues.drain("jobs").await;
        assert_eq!(bodies(&copies), ["飛脚"]);
        let copy = &copies[0];
        assert_eq!(copy["Attributes"]["Hikyaku.ReplayOf"], first["MessageId"]);
        assert_eq!(copy["MessageAttributes"], attributes);
        assert!(sent_at(copy) > sent_at(&first));
        assert!(ids.insert(copy["MessageId"].to_string()));
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replay_outlives_a_panic() {
    let queues = Queues::start("jobs", json!({})).await;
    queues.send("a").await;
    queues.pause().await;
    let replay = async {
        queues.on("jobs", "StartReplay", json!({})).await;
        queues.ended("jobs").await
    };
    let replay = queues.0.0.despite_panic("replay", replay).await;
    assert_eq!(progress(&replay), json!(["Completed", 1, 0]));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_the_period_is_copied_from_every_partition_and_nothing_is_deleted() {
    let queues = Queues::start("jobs", json!({ "Hikyaku.Spread": "2" })).await;
    let mut times = Vec::new();
    for pair in [["a", "b"], ["c", "d"], ["e", "f"]] {
        for body in pair {
            queues.send(body).await;
        }
        times.push(queues.pause().await);
    }
    for (period, expected) in [
        (json!({ "FromMs": times[0], "UntilMs": times[1] }), "cd"),
        (json!({ "FromMs": times[0] }), "cdef"),
        (json!({ "UntilMs": times[0] }), "ab"),
        (json!({ "FromMs": times[2] }), ""),
        (json!({ "UntilMs": u64::MAX }), "abcdef"),
    ] {
        assert_eq!(queues.replay(period).await.concat(), expected);
    }
    assert_eq!(queues.0.drain(ALICE, "jobs").await.concat(), "abcdef");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn copies_keep_the_order_of_their_group_and_are_not_deduplicated() {
    let wide = json!({ "DeduplicationScope": "messageGroup" });
    let queues = Queues::start("jobs.fifo", wide.clone()).await;
    queues.create("other.fifo", wide).await;
    for number in 0..40 {
        let members = json!({
            "MessageBody": format!("{number:02}"), "MessageGroupId": (number % 5).to_string(),
        });
        queues.on("jobs.fifo", "SendMessage", members).await;
    }
    let by_group = async |queue| {
        let mut messages = queues.drain(queue).await;
        messages.sort_by_key(|it| it["Attributes"]["MessageGroupId"].to_string());
        bodies(&messages).join(" ")
    };
    let sent = by_group("jobs.fifo").await;
    for destination in ["jobs.fifo", "other.fifo", "other.fifo"] {
        let members = json!({ "DestinationQueueUrl": destination });
        queues.on("jobs.fifo", "StartReplay", members).await;
        queues.ended("jobs.fifo").await;
        assert_eq!(by_group(destination).await, sent);
    }
    let members = json!({ "DestinationQueueUrl": "copies" });
    queues.on("jobs.fifo", "StartReplay", members).await;
    queues.ended("jobs.fifo").await;
    assert_eq!(queues.drain("copies").await.len(), 40);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_rate_holds_over_all_partitions_and_later_sends_are_not_copied() {
    let queues = Queues::start("jobs", json!({ "Hikyaku.Spread": "2" })).await;
    queues.send_numbers(100).await;
    queues.start_to_copies(json!({ "Rate": 10 })).await;
    queues.send("later").await;
    sleep(Duration::from_secs(5)).await;
    let replay = queues.describe("jobs").await["Replay"].take();
    let [copied, remaining] = ["Copied", "Remaining"].map(|it| replay[it].as_u64().unwrap());
    assert!((20..=55).contains(&copied), "{replay}");
    assert_eq!((copied + remaining, &replay["Rate"]), (100, &json!(10)));
    let replay = queues.ended("jobs").await;
    assert_eq!(progress(&replay), json!(["Completed", 100, 0]));
    let copies = queues.0.drain(ALICE, "copies").await;
    assert!(copies.len() == 100 && copies.is_sorted_by(|one, next| one < next));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_queue_has_one_replay_at_a_time_until_it_is_cancelled() {
    let queues = Queues::start("jobs", json!({})).await;
    let jobs = || json!({ "QueueUrl": "jobs" });
    let none = "UnsupportedOperation: No replay of this queue is running.";
    assert_eq!(queues.rejected(ALICE, "CancelReplay", jobs()).await, none);
    queues.send_numbers(20).await;
    queues.start_to_copies(json!({ "Rate": 1 })).await;
    sleep(Duration::from_secs(4)).await;
    let second = queues.rejected(ALICE, "StartReplay", jobs()).await;
    assert!(second.contains("A replay of this queue is running"));

    let cancelled = queues.on("jobs", "CancelReplay", json!({})).await;
    assert_eq!(cancelled["Replay"]["Status"], "Cancelled");
    sleep(Duration::from_secs(30)).await;
    let copies = queues.drain("copies").await.len();
    assert!((1..=6).contains(&copies), "{copies}");
    let counted = queues.ended("jobs").await["Copied"].as_u64().unwrap() as usize;
    assert!(
        (counted..=counted + 1).contains(&copies),
        "{counted} of {copies}"
    );
    assert_eq!(queues.rejected(ALICE, "CancelReplay", jobs()).await, none);
    assert_eq!(queues.replay(json!({})).await.len(), 20);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn of_two_replays_that_start_at_once_one_is_rejected() {
    let queues = Queues::start("jobs", json!({})).await;
    queues.send_numbers(3).await;
    let start = async |destination: &str| {
        let input = json!({ "QueueUrl": "jobs", "DestinationQueueUrl": destination, "Rate": 1 })
            .to_string();
        let gateway = &queues.0.0.gateway;
        gateway
            .operate(tenant(ALICE), "StartReplay", input.as_bytes())
            .await
    };
    let (winner, error) = match tokio::join!(start("jobs"), start("copies")) {
        (Ok(_), Err(error)) => ("jobs", error),
        (Err(error), Ok(_)) => ("copies", error),
        results => panic!("{results:?}"),
    };
    assert!(error.to_string().contains("has just started"), "{error}");
    let replay = queues.ended("jobs").await;
    assert_eq!(progress(&replay), json!(["Completed", 3, 0]));
    assert_eq!(replay["Destination"], winner);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_bad_request_names_its_cause_and_starts_nothing() {
    let queues = Queues::start("jobs", json!({})).await;
    queues.create("other.fifo", json!({})).await;
    let now = queues.pause().await;
    #[rustfmt::skip] // a table
    let requests = [
        (json!({ "QueueUrl": "missing" }), "QueueDoesNotExist"),
        (json!({ "QueueUrl": "copies" }), "The queue has no history. Set Hikyaku.HistorySeconds"),
        (json!({ "DestinationQueueUrl": "missing" }), "DestinationQueueUrl is invalid. Reason: The queue does not exist."),
        (json!({ "DestinationQueueUrl": "other.fifo" }), "cannot be copied to a FIFO queue"),
        (json!({ "FromMs": now + 60_000 }), "is in the future"),
        (json!({ "FromMs": u64::MAX }), "FromMs is invalid"),
        (json!({ "FromMs": now, "UntilMs": now - 1 }), "The period ends before it starts."),
        (json!({ "FromMs": now - 3_700_000 }), "FromMs is invalid. Reason: The history starts at 2025-"),
        (json!({ "UntilMs": now - 3_700_000 }), "UntilMs is invalid. Reason: The history starts at 2025-"),
        (json!({ "Rate": 0 }), "nonzero"),
        (json!({ "Speed": 1 }), "Speed"),
    ];
    for (mut members, cause) in requests {
        if members["QueueUrl"].is_null() {
            members["QueueUrl"] = json!("jobs");
        }
        let error = queues.rejected(ALICE, "StartReplay", members).await;
        assert!(error.contains(cause), "{error}");
    }
    assert!(queues.describe("jobs").await["Replay"].is_null());
    assert_eq!(queues.describe("copies").await, json!({}));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_queues_of_another_tenant_do_not_exist() {
    let open = json!({ "Statement": { "Effect": "Allow", "Principal": "*", "Action": "sqs:*" } });
    let attributes = json!({ "Policy": open.to_string() });
    let queues = Queues::start("jobs", attributes.clone()).await;
    let members = json!({ "QueueName": "his", "Attributes": attributes });
    queues.0.operate(BOB, "CreateQueue", members).await;
    for action in ["StartReplay", "CancelReplay", "DescribeReplay"] {
        for url in [url_of(ALICE, "jobs"), "jobs".to_owned()] {
            let error = queues.rejected(BOB, action, json!({ "QueueUrl": url }));
            assert!(error.await.starts_with("QueueDoesNotExist"));
        }
    }
    let members = json!({ "QueueUrl": "jobs", "DestinationQueueUrl": url_of(BOB, "his") });
    let error = queues.rejected(ALICE, "StartReplay", members).await;
    assert!(error.ends_with("The queue does not exist."), "{error}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replay_fails_without_its_destination_or_its_history() {
    let queues = Queues::start("jobs", json!({})).await;
    queues.send_numbers(20).await;
    queues.start_to_copies(json!({ "Rate": 1 })).await;
    sleep(Duration::from_secs(3)).await;
    queues.on("copies", "DeleteQueue", json!({})).await;
    let replay = queues.ended("jobs").await;
    assert_eq!(replay["Status"], "Failed");
    assert!(replay["Destination"].is_null());

    queues.on("jobs", "StartReplay", json!({ "Rate": 1 })).await;
    queues.set_history("").await;
    assert_eq!(queues.ended("jobs").await["Status"], "Failed");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_history_counts_as_stored_bytes_until_it_is_emptied() {
    let queues = Queues::start("jobs", json!({})).await;
    let body = "x".repeat(1_000);
    queues.send(&body).await;
    assert_eq!(queues.stored_bytes().await, 2_000);
    queues.drain("jobs").await;
    assert_eq!(queues.stored_bytes().await, 1_000);

    let limit = Some(1_000);
    queues.0.set_limit(ALICE, Limit::StoredBytes, limit).await;
    sleep(REPORTED).await;
    let members = json!({ "QueueUrl": "copies", "MessageBody": body });
    let error = queues.rejected(ALICE, "SendMessage", members).await;
    assert!(error.contains("stored_bytes"), "{error}");
    queues.0.set_limit(ALICE, Limit::StoredBytes, None).await;

    queues.on("jobs", "PurgeQueue", json!({})).await;
    assert_eq!(queues.stored_bytes().await, 0);
    assert!(queues.replay(json!({})).await.is_empty());

    queues.send(&body).await;
    queues.drain("jobs").await;
    queues.set_history("").await;
    assert_eq!(queues.stored_bytes().await, 0);
    queues.send("without a history").await;
    queues.set_history("3600").await;
    queues.send("with one").await;
    assert_eq!(queues.replay(json!({})).await, ["with one"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replay_waits_for_room_and_the_history_is_trimmed_afterwards() {
    let queues = Queues::start("jobs", json!({ "Hikyaku.HistorySeconds": "20" })).await;
    queues.send_numbers(10).await;
    queues.drain("jobs").await;
    let ballast = json!({ "QueueUrl": "copies", "MessageBody": "x".repeat(25) });
    queues.0.operate(ALICE, "SendMessage", ballast).await;
    queues
        .0
        .set_limit(ALICE, Limit::StoredBytes, Some(30))
        .await;
    sleep(REPORTED).await;
    queues.start_to_copies(json!({})).await;
    sleep(REPORTED).await;
    let replay = queues.describe("jobs").await["Replay"].take();
    assert_eq!(progress(&replay), json!(["Running", 5, 5]));
    // The history ages out, and the copies that wait outlive it.
    sleep(Duration::from_secs(25)).await;
    let replay = queues.describe("jobs").await["Replay"].take();
    assert_eq!(progress(&replay), json!(["Running", 5, 5]));

    queues.0.set_limit(ALICE, Limit::StoredBytes, None).await;
    assert_eq!(queues.ended("jobs").await["Status"], "Completed");
    assert_eq!(queues.drain("copies").await.len(), 1 + 10);
    assert_eq!(queues.stored_bytes().await, 0);
    let now_ms = queues.0.0.node.clock().wall_ms();
    let start_ms = queues.describe("jobs").await["HistoryStartMs"].as_u64();
    assert!(start_ms.unwrap().abs_diff(now_ms - 20_000) < 1_000);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replay_at_the_limit_of_stored_bytes_goes_on_as_its_copies_are_consumed() {
    let queues = Queues::start("jobs", json!({})).await;
    for _ in 0..6 {
        queues.send(&"x".repeat(1_000)).await;
    }
    queues.drain("jobs").await;
    queues
        .0
        .set_limit(ALICE, Limit::StoredBytes, Some(8_500))
        .await;
    sleep(REPORTED).await;
    queues.start_to_copies(json!({ "Rate": 1 })).await;
    sleep(Duration::from_secs(20)).await;

    let mut copies = 0;
    for _ in 0..6 {
        copies += queues.drain("copies").await.len();
        sleep(REPORTED).await;
    }
    assert_eq!(copies, 6);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn removed_and_scheduled_messages_are_not_copied() {
    let attributes = json!({ "Hikyaku.MaximumDelaySeconds": "86400" });
    let queues = Queues::start("jobs", attributes).await;
    queues.send("kept").await;
    let removed = json!({ "MessageIds": [queues.send("removed").await] });
    queues.on("jobs", "RemoveMessages", removed).await;
    for (body, seconds) in [("delayed", 900), ("scheduled", 901)] {
        let members = json!({ "MessageBody": body, "DelaySeconds": seconds });
        queues.on("jobs", "SendMessage", members).await;
    }
    queues.start_to_copies(json!({})).await;
    assert_eq!(
        progress(&queues.ended("jobs").await),
        json!(["Completed", 2, 0])
    );
    assert_eq!(queues.0.drain(ALICE, "copies").await, ["kept"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_copy_keeps_the_rest_of_a_delay_but_no_visibility_timeout() {
    let queues = Queues::start("jobs", json!({ "VisibilityTimeout": "600" })).await;
    queues.send("in flight").await;
    queues.on("jobs", "ReceiveMessage", json!({})).await;
    let sent_at = Instant::now();
    for (body, seconds) in [("due", 5), ("delayed", 40)] {
        let members = json!({ "MessageBody": body, "DelaySeconds": seconds });
        queues.on("jobs", "SendMessage", members).await;
    }
    sleep(Duration::from_secs(10)).await;
    queues.start_to_copies(json!({})).await;

    sleep_until(sent_at + Duration::from_secs(37)).await;
    assert_eq!(queues.0.drain(ALICE, "copies").await, ["due", "in flight"]);
    sleep_until(sent_at + Duration::from_secs(41)).await;
    assert_eq!(queues.0.drain(ALICE, "copies").await, ["delayed"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn deliveries_of_topics_enter_the_history_and_dead_letters_do_not() {
    let queues = Queues::start("jobs", json!({})).await;
    let (topic, jobs) = (queues.0.topic(ALICE, "t").await, arn_of(ALICE, "jobs"));
    queues.0.subscribe(ALICE, &topic, &jobs).await;
    queues.0.publish(ALICE, &topic, "published").await.unwrap();
    let redrive = json!({ "deadLetterTargetArn": jobs, "maxReceiveCount": 1 });
    let attributes = json!({ "RedrivePolicy": redrive.to_string(), "VisibilityTimeout": "0" });
    queues.create("source", attributes).await;
    let members = json!({ "MessageBody": "dead" });
    queues.on("source", "SendMessage", members).await;
    for _ in 0..2 {
        queues.on("source", "ReceiveMessage", json!({})).await;
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(queues.0.drain(ALICE, "jobs").await, ["dead", "published"]);
    assert_eq!(queues.replay(json!({})).await, ["published"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_history_that_fills_the_limit_is_replayed_and_a_delay_shows_its_reason() {
    let queues = Queues::start("jobs", json!({})).await;
    for _ in 0..6 {
        queues.send(&"x".repeat(1_000)).await;
    }
    queues.drain("jobs").await;
    queues
        .0
        .set_limit(ALICE, Limit::StoredBytes, Some(2_000))
        .await;
    sleep(REPORTED).await;
    queues.start_to_copies(json!({})).await;
    sleep(Duration::from_secs(50)).await;
    let replay = queues.describe("jobs").await["Replay"].take();
    assert_eq!(progress(&replay), json!(["Running", 1, 5]));
    assert!(
        replay["DelayReason"]
            .to_string()
            .contains("limit of stored bytes"),
        "{replay}"
    );

    for _ in 0..5 {
        assert_eq!(queues.drain("copies").await.len(), 1);
        sleep(Duration::from_secs(5)).await;
    }
    let replay = queues.ended("jobs").await;
    assert_eq!(progress(&replay), json!(["Completed", 6, 0]));
    assert!(replay["DelayReason"].is_null());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_suspension_holds_replays_and_move_tasks() {
    let fixture = Fixture::start().await;
    let bob = async |action: &str, members| fixture.operate(BOB, action, members).await;
    let (jobs, moved) = (arn_of(BOB, "jobs"), arn_of(BOB, "moved"));
    let redrive = json!({ "deadLetterTargetArn": jobs, "maxReceiveCount": 9 }).to_string();
    for (name, attributes) in [
        ("jobs", json!({ "Hikyaku.HistorySeconds": "3600" })),
        ("moved", json!({ "RedrivePolicy": redrive })),
        ("copies", json!({})),
    ] {
        bob(
            "CreateQueue",
            json!({ "QueueName": name, "Attributes": attributes }),
        )
        .await;
    }
    for _ in 0..8 {
        bob(
            "SendMessage",
            json!({ "QueueUrl": "jobs", "MessageBody": "m" }),
        )
        .await;
    }
    let members = json!({ "QueueUrl": "jobs", "DestinationQueueUrl": "copies", "Rate": 1 });
    bob("StartReplay", members).await;
    let members =
        json!({ "SourceArn": jobs, "DestinationArn": moved, "MaxNumberOfMessagesPerSecond": 1 });
    bob("StartMessageMoveTask", members).await;
    let arrived = async || {
        sleep(Duration::from_secs(20)).await;
        let copies = fixture.drain(BOB, "copies").await.len();
        (copies, fixture.drain(BOB, "moved").await.len())
    };

    fixture.set_state(BOB, TenantState::Suspended).await;
    let (copies, moves) = arrived().await;
    assert!(copies <= 1 && moves <= 1, "{copies} and {moves}");
    let described = bob("DescribeReplay", json!({ "QueueUrl": "jobs" })).await;
    assert_eq!(
        described["Replay"]["DelayReason"],
        "a tenant of the replay is suspended"
    );
    fixture.set_state(BOB, TenantState::Active).await;
    assert_eq!(arrived().await, (8 - copies, 8 - moves));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_replay_without_a_start_copies_the_whole_history_while_the_clocks_are_far_ahead() {
    let queues = Queues::start("jobs", json!({})).await;
    queues.send_numbers(2).await;
    queues.pause().await;
    PausedClock::set_ahead(Duration::from_hours(24));

    assert_eq!(queues.replay(json!({})).await, ["0", "1"]);
}
