//! The permissions for a move task: those for every action that it includes.

use serde_json::{Value, json};

use crate::harness::{Answer, Client};
use crate::signers::{ALICE, BOB, act, ask, code};
use crate::tenant_isolation::{arn_of, create, server_with_user};

const DENIED: (u16, &str) = (403, "AccessDenied");

/// The actions on the dead-letter queue that a move task includes.
const AT_DEAD: [&str; 4] = [
    "sqs:StartMessageMoveTask",
    "sqs:ReceiveMessage",
    "sqs:DeleteMessage",
    "sqs:GetQueueAttributes",
];

/// A policy that allows these actions on the dead-letter queue, and sending to these queues.
fn policy(at_dead: &[&str], sends_to: &[&str]) -> Value {
    let sends_to = sends_to.iter().map(|name| arn_of(BOB, name));
    json!({ "Statement": [
        { "Effect": "Allow", "Action": "sqs:CreateQueue", "Resource": "*" },
        { "Effect": "Allow", "Action": at_dead, "Resource": arn_of(BOB, "dead") },
        {
            "Effect": "Allow", "Action": "sqs:SendMessage",
            "Resource": sends_to.chain([arn_of(BOB, "none")]).collect::<Vec<_>>(),
        },
    ] })
}

/// Starts a move task as Bob's user. Its dead-letter queue has the sources `one` and `two`.
async fn start(policy: &Value, destination: Option<&str>) -> Answer {
    let server = server_with_user(policy).await;
    let mut client = server.client().await;
    create(&mut client, BOB, "dead").await;
    create(&mut client, BOB, "other").await;
    for name in ["one", "two"] {
        let redrive = json!({ "deadLetterTargetArn": arn_of(BOB, "dead"), "maxReceiveCount": 1 });
        let attributes = json!({ "RedrivePolicy": redrive.to_string() });
        let members = json!({ "QueueName": name, "Attributes": attributes });
        act(&mut client, BOB, "CreateQueue", members).await;
    }
    let mut members = json!({ "SourceArn": arn_of(BOB, "dead") });
    if let Some(name) = destination {
        members["DestinationArn"] = json!(arn_of(BOB, name));
    }
    ask(&mut client, BOB, "StartMessageMoveTask", members).await
}

fn assert_denied(answer: &Answer, action: &str, queue: &str) {
    assert_eq!(code(answer), DENIED);
    let told = format!(
        "is not authorized to perform: sqs:{action} on resource: {}",
        arn_of(BOB, queue)
    );
    assert!(answer.body.contains(&told), "{answer:?}");
}

#[tokio::test(crate = "seeded")]
async fn the_permissions_to_receive_and_to_send_allow_a_move() {
    let answer = start(&policy(&AT_DEAD, &["one", "two"]), None).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    let answer = start(&policy(&AT_DEAD, &["other"]), Some("other")).await;
    assert_eq!(answer.status, 200, "{answer:?}");
}

#[tokio::test(crate = "seeded")]
async fn sending_to_every_source_queue_has_to_be_allowed() {
    let answer = start(&policy(&AT_DEAD, &["one"]), None).await;
    assert_denied(&answer, "sendmessage", "two");
    let answer = start(&policy(&AT_DEAD, &["one", "two"]), Some("other")).await;
    assert_denied(&answer, "sendmessage", "other");
}

#[tokio::test(crate = "seeded")]
async fn every_action_on_the_dead_letter_queue_has_to_be_allowed() {
    for missing in AT_DEAD.into_iter().skip(1) {
        let allowed: Vec<&str> = AT_DEAD.into_iter().filter(|it| *it != missing).collect();
        let answer = start(&policy(&allowed, &["one", "two"]), None).await;
        let action = missing.trim_start_matches("sqs:").to_lowercase();
        assert_denied(&answer, &action, "dead");
    }
}

/// An owner may do everything, unless a queue's policy says otherwise.
#[tokio::test(crate = "seeded")]
async fn a_source_whose_policy_denies_its_owner_stops_a_move() {
    let server = server_with_user(&json!({ "Statement": [] })).await;
    let mut client: Client = server.client().await;
    create(&mut client, ALICE, "dead").await;
    let source = create(&mut client, ALICE, "source").await;
    let redrive = json!({ "deadLetterTargetArn": arn_of(ALICE, "dead"), "maxReceiveCount": 1 });
    let closed = json!({ "Statement": {
        "Effect": "Deny", "Principal": "*", "Action": "sqs:SendMessage",
        "Resource": arn_of(ALICE, "source"),
    } });
    let attributes = json!({ "RedrivePolicy": redrive.to_string(), "Policy": closed.to_string() });
    let set = json!({ "QueueUrl": source, "Attributes": attributes });
    act(&mut client, ALICE, "SetQueueAttributes", set).await;
    let start = json!({ "SourceArn": arn_of(ALICE, "dead") });
    let answer = ask(&mut client, ALICE, "StartMessageMoveTask", start).await;
    assert_eq!(code(&answer), DENIED);
}
