//! The most expensive stored policies, tags, filters and templates, with the requests that multiply their cost.

use serde_json::{Value, json};

use crate::events::{add_rules, costly_transformer, put};
use crate::meter;
use crate::requests::{
    ACCOUNT, arn, events, policy_denying, policy_with_patterns, scheduler, sns, sqs,
};
use crate::sns::{costly_topic, filter, subscription};
use crate::sqs::create;
use crate::world::World;

/// One task may not make so many expensive decisions in a row.
const QUEUES: usize = 60;

/// So many patterns of [`policy_with_patterns`] take most of the budget of a delivery.
const PATTERNS_WITHIN_DELIVERY_BUDGET: usize = 5;

/// So many subscriptions have the largest filter.
const FILTERS: usize = 6;

#[test]
fn one_decision_keeps_the_budgets() {
    meter::run(async {
        let mut world = World::start().await;
        let denying = |element, value| policy_denying("sqs:*", element, value);
        let long_tag = json!({ "Tags": { "a": "é".repeat(50_000) } });
        let many_keys =
            json!({ "TagKeys": (0..1_000).map(|number| number.to_string()).collect::<Value>() });
        let cases = [
            (
                "many-variables",
                denying("Resource", json!(vec!["*${aws:RequestTag/a}x"; 300])),
                "TagQueue",
                long_tag.clone(),
            ),
            (
                "one-long-text",
                denying("Resource", json!("${aws:RequestTag/a}".repeat(400))),
                "TagQueue",
                long_tag.clone(),
            ),
            (
                "any-case",
                denying(
                    "Condition",
                    json!({ "StringEqualsIgnoreCase": { "aws:RequestTag/a": vec!["x"; 10] } }),
                ),
                "TagQueue",
                long_tag,
            ),
            (
                "many-keys",
                denying(
                    "Condition",
                    json!({ "ForAnyValue:StringLike": { "aws:TagKeys": vec!["x"; 1_900] } }),
                ),
                "UntagQueue",
                many_keys,
            ),
            (
                "stored-tags",
                policy_with_patterns("sqs:*", 310),
                "SendMessage",
                json!({ "MessageBody": "m" }),
            ),
        ];
        for (name, policy, action, mut members) in cases {
            create(&world, name, json!({ "Policy": policy.to_string() })).await;
            members["QueueUrl"] = name.into();
            world
                .measure_status(name, 403, |_| sqs(action, &members))
                .await;
        }
        // Validation compares this resource with every form of ARN.
        let policy = policy_denying("*", "Resource", json!(format!("*{}:!", "?".repeat(30_000))));
        let topic = json!({ "Name": "t", "Attributes.entry.1.key": "Policy", "Attributes.entry.1.value": policy.to_string() });
        world
            .measure_status("validation", 400, |_| sns("CreateTopic", &topic))
            .await;
        world.finish();
    });
}

#[test]
fn many_decisions_keep_the_budgets() {
    meter::run(async {
        let mut world = World::start().await;
        subscribe_costly_queues(&world).await;
        let topic = arn("sns", "topic");
        let queue = arn("sqs", "q0");
        let message = r#"{"k":"0149"}"#;

        let publish = json!({ "TopicArn": topic, "Message": message });
        world
            .measure("filters and policies", |_| sns("Publish", &publish))
            .await;

        let target = |_| json!({ "Arn": queue, "DeadLetterConfig": { "Arn": queue }, "InputTransformer": costly_transformer() });
        add_rules(&world, "bus", 1, r#"{"source":["s"]}"#, target).await;
        world
            .measure("templates and policies", |_| {
                events("PutEvents", &put("bus", message))
            })
            .await;

        let target = json!({ "Arn": topic, "RoleArn": format!("arn:aws:iam::{ACCOUNT}:role/r"), "Input": message });
        let schedule = json!({ "ScheduleExpression": "rate(1 day)", "FlexibleTimeWindow": { "Mode": "OFF" }, "Target": target });
        world
            .measure("ticks and policies", |call| {
                scheduler(&format!("POST /schedules/{call}"), &schedule)
            })
            .await;

        let redrive = json!({ "SourceArn": arn("sqs", "dead") });
        world
            .measure("a redrive and policies", |_| {
                sqs("StartMessageMoveTask", &redrive)
            })
            .await;
        world.finish();
    });
}

/// Subscribes the queues `q0`, `q1` and so on to `topic`. Their dead-letter queue is `dead`.
pub async fn subscribe_costly_queues(world: &World) {
    create(world, "dead", json!({})).await;
    world
        .prepare(sns("CreateTopic", &costly_topic("topic")))
        .await;
    let policy = policy_with_patterns("sqs:*", PATTERNS_WITHIN_DELIVERY_BUDGET);
    let redrive = json!({ "deadLetterTargetArn": arn("sqs", "dead"), "maxReceiveCount": 1 });
    let attributes = json!({ "Policy": policy.to_string(), "RedrivePolicy": redrive.to_string() });
    for number in 0..QUEUES {
        create(world, &format!("q{number}"), attributes.clone()).await;
        let members = match number < FILTERS {
            true => subscription("topic", number, Some(&filter(150, 4))),
            false => subscription("topic", number, None),
        };
        world.prepare(sns("Subscribe", &members)).await;
    }
}
