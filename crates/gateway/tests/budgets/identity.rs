//! The most expensive identity policy, with the requests that evaluate it most often.

use hikyaku_aws::policy::IdentityPolicy;
use serde_json::json;

use crate::events::{put, targets};
use crate::meter;
use crate::requests::{
    ACCOUNT, arn, events, policy_with_patterns, scheduler, signed, sns, sqs, tag_list,
};
use crate::signers::{ALICE, keys_of};
use crate::sns::subscription;
use crate::stored::subscribe_costly_queues;
use crate::world::World;

const POLICY_BYTES_MAX: usize = 10_240;

/// With the policy of a subscribed queue, so many patterns take most of the budget of a decision.
const PATTERNS_WITHIN_BUDGET: usize = 44;

/// About as many patterns as fit into the policy.
const PATTERNS_MAX: usize = 390;

#[test]
fn an_identity_policy_keeps_the_budgets() {
    meter::run(async {
        let mut world = World::start().await;
        subscribe_costly_queues(&world).await;
        let bus = json!({ "Name": "bus", "Tags": tag_list() });
        let rule = json!({ "EventBusName": "bus", "Name": "0", "EventPattern": r#"{"source":["other"]}"#, "Tags": tag_list() });
        world.prepare(events("CreateEventBus", &bus)).await;
        world.prepare(events("PutRule", &rule)).await;
        world
            .prepare(sns("CreateTopic", &json!({ "Name": "plain" })))
            .await;
        let queue = |number: usize| arn("sqs", &format!("q{number}"));
        let target = |number: usize| json!({ "Arn": queue(number), "DeadLetterConfig": { "Arn": queue(number + 5) } });
        let entries = json!({ "Entries": vec![put("bus", "{}")["Entries"][0].take(); 10] });
        let mut schedule = json!({ "ScheduleExpression": "rate(1 day)", "FlexibleTimeWindow": { "Mode": "OFF" }, "Target": target(0) });
        schedule["Target"]["RoleArn"] = format!("arn:aws:iam::{ACCOUNT}:role/r").into();
        let redrive = json!({ "SourceArn": arn("sqs", "dead") });
        let send = sqs(
            "SendMessage",
            &json!({ "QueueUrl": "q0", "MessageBody": "m" }),
        );

        require_user(&world, PATTERNS_WITHIN_BUDGET);
        for (name, service, request) in [
            ("a send", "sqs", send.clone()),
            ("a redrive", "sqs", sqs("StartMessageMoveTask", &redrive)),
            (
                "a subscription",
                "sns",
                sns("Subscribe", &subscription("plain", 0, None)),
            ),
            (
                "targets",
                "events",
                events("PutTargets", &targets("bus", 0, target)),
            ),
            ("events", "events", events("PutEvents", &entries)),
            (
                "a schedule",
                "scheduler",
                scheduler("POST /schedules/s", &schedule),
            ),
        ] {
            world
                .measure(name, |_| signed(ALICE, service, &request))
                .await;
        }
        require_user(&world, PATTERNS_MAX);
        world
            .measure_status("over the budget", 403, |_| signed(ALICE, "sqs", &send))
            .await;
        world.finish();
    });
}

/// Accepts only a user whose policy has so many expensive patterns, and as many resources as fit.
fn require_user(world: &World, patterns: usize) {
    let mut policy = policy_with_patterns("*", patterns);
    for statement in policy["Statement"].as_array_mut().unwrap() {
        statement.as_object_mut().unwrap().remove("Principal");
        statement["Resource"] = "*".into();
    }
    let room = POLICY_BYTES_MAX - policy.to_string().len();
    policy["Statement"][0]["Resource"] = vec!["*"; room / 4].into();
    let policy = IdentityPolicy::parse(&policy.to_string()).unwrap();
    let access = keys_of(&[ALICE]).with_user(ALICE.id, "alice", policy);
    world.server.gateway.set_access(access.unwrap());
}
