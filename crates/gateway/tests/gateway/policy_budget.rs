//! Policies that exceed the budget of a decision: who is denied, who learns why, and who pays.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::future::join_all;
use hikyaku_aws::policy::steps_on_this_thread;
use serde_json::{Value, json};

use crate::harness::TestServer;
use crate::signers::{ALICE, BOB, act, ask, code, server_with_keys};
use crate::tenant_isolation::{arn_of, create, server_with_user, url_of};
use crate::topics::fixture::{Fixture, open_to_all};

const REASON: &str = "the policies take too much work to evaluate";

/// Numbers of patterns for [`policy`].
const WITHIN_DELIVERY_BUDGET: usize = 4;
const WITHIN_BUDGET: usize = 40;
const OVER_BUDGET: usize = 70;

/// Allows everything, after a Deny that does not apply. `key` is `RequestTag` or `ResourceTag`.
fn policy(key: &str, patterns: usize) -> Value {
    let patterns = vec![format!("*${{aws:{key}/half}}x"); patterns];
    let condition = json!({ "StringLike": { format!("aws:{key}/whole"): patterns } });
    json!({ "Version": "2012-10-17", "Statement": [
        { "Effect": "Allow", "Action": "*", "Resource": "*" },
        { "Effect": "Deny", "Action": "*", "Resource": "*", "Condition": condition },
    ] })
}

/// Creates a queue of Alice.
async fn costly_queue(server: &TestServer, name: &str, patterns: usize) {
    let mut policy = policy("ResourceTag", patterns);
    for statement in policy["Statement"].as_array_mut().unwrap() {
        statement["Principal"] = "*".into();
        statement["Action"] = "sqs:*".into();
    }
    let tags = json!({ "half": "v".repeat(128), "whole": "v".repeat(256) });
    let members =
        json!({ "QueueName": name, "Attributes": { "Policy": policy.to_string() }, "tags": tags });
    act(&mut server.client().await, ALICE, "CreateQueue", members).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_owner_learns_why_it_is_denied_and_repairs_the_policy() {
    let server = server_with_keys().await;
    costly_queue(&server, "q", OVER_BUDGET).await;
    let client = &mut server.client().await;
    let send = json!({ "QueueUrl": url_of(ALICE, "q"), "MessageBody": "m" });

    let own = ask(client, ALICE, "SendMessage", send.clone()).await;
    assert!(own.body.contains(REASON), "{}", own.body);
    assert_eq!(code(&own), (403, "AccessDenied"));
    let foreign = ask(client, BOB, "SendMessage", send.clone()).await;
    assert_eq!(code(&foreign).1, "AWS.SimpleQueueService.NonExistentQueue");

    let repair = json!({ "QueueUrl": "q", "Attributes": { "Policy": "" } });
    act(client, ALICE, "SetQueueAttributes", repair).await;
    act(client, ALICE, "SendMessage", send).await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_policy_of_a_user_has_the_budget_in_other_services_too() {
    let fixture = Fixture(server_with_user(&policy("RequestTag", OVER_BUDGET)).await);
    let tags = json!([{ "Key": "half", "Value": "v".repeat(128) }, { "Key": "whole", "Value": "v".repeat(256) }]);
    let members = json!({ "Name": "new", "Tags": tags });

    let topic = fixture.try_sns(BOB, "CreateTopic", members.clone()).await;
    let bus = fixture.try_events(BOB, "CreateEventBus", members).await;

    for result in [topic, bus] {
        assert!(format!("{result:?}").contains(REASON), "{result:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_exhausted_budget_denies_only_its_own_subscriber() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    for (name, patterns) in [
        ("a", WITHIN_DELIVERY_BUDGET),
        ("b", WITHIN_BUDGET),
        ("c", WITHIN_DELIVERY_BUDGET),
    ] {
        costly_queue(&fixture.0, name, patterns).await;
        fixture.subscribe(ALICE, &topic, &arn_of(ALICE, name)).await;
    }

    fixture.publish(ALICE, &topic, "m").await.unwrap();

    let described = fixture
        .operate(ALICE, "DescribeTopic", json!({ "Name": "t" }))
        .await;
    assert!(described.to_string().contains(REASON), "{described}");
    let repair = json!({ "QueueUrl": "b", "Attributes": { "Policy": "" } });
    act(
        &mut fixture.0.client().await,
        ALICE,
        "SetQueueAttributes",
        repair,
    )
    .await;
    for (name, messages) in [("a", 1), ("b", 0), ("c", 1)] {
        assert_eq!(fixture.drain(ALICE, name).await.len(), messages, "{name}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn deliveries_share_an_expensive_decision_until_the_second_ends_or_the_queue_changes() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    costly_queue(&fixture.0, "dead", OVER_BUDGET).await;
    for name in ["a", "b", "c", "d"] {
        let subscription = fixture.subscribe(ALICE, &topic, &arn_of(ALICE, name)).await;
        let redrive = json!({ "deadLetterTargetArn": arn_of(ALICE, "dead") });
        fixture
            .set(ALICE, &subscription, "RedrivePolicy", redrive)
            .await;
    }

    for _ in 0..2 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let before = steps_on_this_thread();
        fixture.publish(ALICE, &topic, "denied").await.unwrap();
        let decisions = (steps_on_this_thread() - before) / 100_000;
        // A publish may span two seconds.
        assert!((1..=2).contains(&decisions), "{decisions}");
    }

    let repair = json!({ "QueueUrl": "dead", "Attributes": open_to_all("sqs:SendMessage") });
    act(
        &mut fixture.0.client().await,
        ALICE,
        "SetQueueAttributes",
        repair,
    )
    .await;
    fixture.publish(ALICE, &topic, "allowed").await.unwrap();
    assert_eq!(fixture.drain(ALICE, "dead").await, ["allowed"; 4]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_a_rule_of_the_owner_shows_the_reason() {
    let fixture = Fixture::start().await;
    for caller in [ALICE, BOB] {
        let rule = json!({ "Name": "r", "EventPattern": r#"{"source":["s"]}"# });
        fixture.events(caller, "PutRule", rule).await;
        let targets =
            json!({ "Rule": "r", "Targets": [{ "Id": "t", "Arn": arn_of(ALICE, "later") }] });
        fixture.events(caller, "PutTargets", targets).await;
    }
    costly_queue(&fixture.0, "later", OVER_BUDGET).await;

    for (caller, reason) in [(ALICE, REASON), (BOB, "does not allow this rule")] {
        let bus = fixture
            .operate(caller, "DescribeBus", json!({ "Name": "default" }))
            .await;
        assert!(bus.to_string().contains(reason), "{bus}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn expensive_decisions_use_up_the_share_of_their_tenant() {
    let cheap = overtaken_sends(1).await;
    let expensive = overtaken_sends(WITHIN_BUDGET).await;
    assert!(expensive >= cheap + 20, "{expensive} and {cheap}");
}

/// Alice and Bob send equally often. Returns how many of her sends finish after his last one.
async fn overtaken_sends(patterns: usize) -> usize {
    const SENDS: usize = 72;
    let server = &server_with_keys().await;
    costly_queue(server, "q", patterns).await;
    create(&mut server.client().await, BOB, "q").await;
    // These writes make both tenants steady, so that the window is narrow.
    for sender in [ALICE, BOB] {
        let mut client = server.client().await;
        create(&mut client, sender, "warm-up").await;
        for _ in 0..10 {
            let members = json!({ "QueueUrl": "warm-up", "MessageBody": "m" });
            act(&mut client, sender, "SendMessage", members).await;
        }
    }
    let finished = &RefCell::new(Vec::new());

    let senders = [ALICE, BOB].into_iter().cycle().take(2 * SENDS);
    join_all(senders.map(|sender| async move {
        let members = json!({ "QueueUrl": "q", "MessageBody": "m" });
        act(&mut server.client().await, sender, "SendMessage", members).await;
        finished.borrow_mut().push(sender.tenant);
    }))
    .await;

    let latest_first = finished.take().into_iter().rev();
    latest_first
        .take_while(|tenant| *tenant == ALICE.tenant)
        .count()
}
