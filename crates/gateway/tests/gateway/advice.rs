//! The advice about queues. The clock is paused.

use std::time::Duration;

use hikyaku_aws::policy::steps_on_this_thread;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::signers::{ALICE, BOB};
use crate::topics::fixture::Fixture;

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_a_backlog_that_nobody_works_on_or_holds_back_lacks_consumers() {
    let fixture = Fixture::start().await;
    let run = async |action: &str, members: Value| fixture.operate(ALICE, action, members).await;
    for name in ["abandoned", "busy", "failed", "paused", "polled"] {
        run("CreateQueue", json!({ "QueueName": name })).await;
        for body in ["1", "2"] {
            run(
                "SendMessage",
                json!({ "QueueUrl": name, "MessageBody": body }),
            )
            .await;
        }
    }
    let target = format!("arn:aws:sqs:us-east-1:{}:failed", ALICE.tenant);
    let policy = json!({ "deadLetterTargetArn": target, "maxReceiveCount": 5 }).to_string();
    run(
        "SetQueueAttributes",
        json!({ "QueueUrl": "busy", "Attributes": { "RedrivePolicy": policy } }),
    )
    .await;
    run("PauseQueue", json!({ "QueueUrl": "paused" })).await;
    // After three receives, messages no longer count for the age of their queue.
    for (name, timeout, max) in [
        ("busy", 3_600, 1),
        ("polled", 0, 2),
        ("polled", 0, 2),
        ("polled", 0, 2),
    ] {
        run(
            "ReceiveMessage",
            json!({ "QueueUrl": name, "VisibilityTimeout": timeout, "MaxNumberOfMessages": max }),
        )
        .await;
    }

    for (seconds, expected) in [
        (30, &[][..]),
        (40, &["abandoned"]),
        (240, &["abandoned", "polled"]),
    ] {
        sleep(Duration::from_secs(seconds)).await;
        let page = run("ListAdvice", json!({})).await;
        let advice = page["Advice"].as_array().unwrap();
        assert!(advice.iter().all(|advice| advice["Code"] == "NoConsumers"));
        assert_eq!(
            advice
                .iter()
                .map(|advice| &advice["Queue"])
                .collect::<Vec<_>>(),
            expected
        );
    }
    let page = run("ListAdvice", json!({ "Prefix": "po" })).await;
    assert_eq!(page["Advice"][0]["Queue"], "polled");
    assert_eq!(
        fixture.operate(BOB, "ListAdvice", json!({})).await["Advice"],
        json!([])
    );
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn dead_letters_are_recognised_after_their_queue_and_topic_are_deleted() {
    let fixture = Fixture::start().await;
    let run = async |action: &str, members: Value| fixture.operate(ALICE, action, members).await;
    let topic = fixture.topic(ALICE, "events").await;
    let (of_queue, of_topic) = (
        fixture.queue(ALICE, "of-queue", &topic).await,
        fixture.queue(ALICE, "of-topic", &topic).await,
    );

    let policy = json!({ "deadLetterTargetArn": of_queue, "maxReceiveCount": 1 }).to_string();
    run("CreateQueue", json!({ "QueueName": "jobs", "Attributes": { "RedrivePolicy": policy, "VisibilityTimeout": "0" } })).await;
    run(
        "SendMessage",
        json!({ "QueueUrl": "jobs", "MessageBody": "poison" }),
    )
    .await;
    for _ in 0..2 {
        run("ReceiveMessage", json!({ "QueueUrl": "jobs" })).await;
    }
    let policy = json!({ "deadLetterTargetArn": of_topic }).to_string();
    let endpoint = of_topic.replace("of-topic", "missing");
    let members = json!({ "TopicArn": topic, "Protocol": "sqs", "Endpoint": endpoint, "Attributes": { "RedrivePolicy": policy } });
    fixture.sns(ALICE, "Subscribe", members).await;
    fixture
        .sns(
            ALICE,
            "Publish",
            json!({ "TopicArn": topic, "Message": "lost" }),
        )
        .await;
    sleep(Duration::from_secs(10)).await;
    run("DeleteQueue", json!({ "QueueUrl": "jobs" })).await;
    fixture
        .sns(ALICE, "DeleteTopic", json!({ "TopicArn": topic }))
        .await;

    sleep(Duration::from_secs(600)).await;
    let queues = run("ListQueueNumbers", json!({})).await;
    let visible = queues["Queues"]
        .as_array()
        .unwrap()
        .iter()
        .map(|queue| &queue["Visible"]);
    assert_eq!(visible.collect::<Vec<_>>(), [1, 1]);
    let page = run("ListAdvice", json!({})).await;
    let advice = page["Advice"].as_array().unwrap();
    let codes: Vec<_> = advice.iter().map(|advice| &advice["Code"]).collect();
    assert_eq!(codes, ["NewDeadLetters", "NewDeadLetters"]);
    let totals = fixture.0.node.outcome_totals(10, |queue| {
        Some(fixture.0.node.catalogue().get(queue)?.tenant)
    });
    assert_eq!(
        totals
            .iter()
            .filter(|totals| totals.dead_letter_age.is_some())
            .count(),
        2
    );

    sleep(Duration::from_hours(1)).await;
    assert_eq!(run("ListAdvice", json!({})).await["Advice"], json!([]));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_policy_is_checked_once_for_each_change() {
    let fixture = Fixture::start().await;
    let run = async |action: &str, members: Value| fixture.operate(ALICE, action, members).await;
    let checks_policy = async || {
        let before = steps_on_this_thread();
        run("ListAdvice", json!({})).await;
        steps_on_this_thread() > before
    };
    run("CreateQueue", json!({ "QueueName": "jobs" })).await;
    for action in ["sqs:PurgeQueue", "sqs:DeleteQueue"] {
        let statement = json!({ "Effect": "Deny", "Principal": "*", "Action": action });
        let policy = json!({ "Statement": statement }).to_string();
        let members = json!({ "QueueUrl": "jobs", "Attributes": { "Policy": policy } });
        run("SetQueueAttributes", members).await;
        assert!(checks_policy().await);
        assert!(!checks_policy().await);
    }
}
