//! Requests without a signature, if the node accepts them: they may do what a queue's policy allows everyone. And policies
//! that name users.

use hikyaku_gateway::GatewayConfig;
use hikyaku_sqs::action::Action;
use serde_json::json;

use crate::harness::TestServer;
use crate::signers::{
    ALICE, BOB, act, ask, code, form_request, json_request, keys_of, send, server_with_keys,
};
use crate::tenant_isolation::{arn_of, create, server_with_user};

const UNSIGNED: (u16, &str) = (403, "MissingAuthenticationToken");

/// The handle of a move task of this queue of Alice.
const TASK: &str = "eyJ0YXNrSWQiOiIwMTIzNDU2Ny04OWFiLWNkZWYtMDEyMy00NTY3ODlhYmNkZWYiLCJzb3VyY2VBcm4iOiJhcm46YXdzOnNxczp1cy1lYXN0LTE6MDAwMDAwMDAwMDAwOm9wZW4ifQ==";

/// A policy that allows everyone to send to this queue of Alice.
fn open(name: &str) -> String {
    let statement = json!({
        "Effect": "Allow", "Principal": "*", "Action": "sqs:SendMessage", "Resource": arn_of(ALICE, name),
    });
    json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string()
}

pub async fn server_for_everyone() -> TestServer {
    let access = keys_of(&[ALICE]).with_anonymous();
    let config = GatewayConfig {
        organisation_id: Some("o-1".to_owned()),
        ..GatewayConfig::default()
    };
    TestServer::start_guarded(access, config).await
}

#[tokio::test(crate = "seeded")]
async fn everyone_may_do_what_the_policy_allows_everyone() {
    let server = server_for_everyone().await;
    let mut client = server.client().await;
    let url = create(&mut client, ALICE, "open").await;
    let body = json!({ "QueueUrl": url, "MessageBody": "m" });
    let answer = send(&mut client, json_request("SendMessage", &body)).await;
    assert_eq!(code(&answer), UNSIGNED);

    let set = json!({ "QueueUrl": url, "Attributes": { "Policy": open("open") } });
    act(&mut client, ALICE, "SetQueueAttributes", set).await;
    let answer = send(&mut client, json_request("SendMessage", &body)).await;
    assert_eq!(answer.status, 200, "{answer:?}");

    // A condition on the organisation needs a signature.
    let ours = open("open").replace(
        "\"Effect\"",
        "\"Condition\":{\"StringEquals\":{\"aws:PrincipalOrgID\":\"o-1\"}},\"Effect\"",
    );
    let set = json!({ "QueueUrl": url, "Attributes": { "Policy": ours } });
    act(&mut client, ALICE, "SetQueueAttributes", set).await;
    let answer = send(&mut client, json_request("SendMessage", &body)).await;
    assert_eq!(code(&answer), UNSIGNED);
}

#[tokio::test(crate = "seeded")]
async fn nothing_else_is_open() {
    let server = server_for_everyone().await;
    let mut client = server.client().await;
    let url = create(&mut client, ALICE, "open").await;
    let set = json!({ "QueueUrl": url, "Attributes": { "Policy": open("open") } });
    act(&mut client, ALICE, "SetQueueAttributes", set).await;
    for action in Action::ALL {
        if action.permission() == "SendMessage" {
            continue;
        }
        for queue in [&*url, "open", "none"] {
            let members = json!({
                "QueueUrl": queue, "QueueName": "open", "ReceiptHandle": "h", "VisibilityTimeout": 1,
                "SourceArn": arn_of(ALICE, "open"), "TaskHandle": TASK,
            });
            let answer = send(&mut client, json_request(action.name(), &members)).await;
            assert_eq!(code(&answer), UNSIGNED, "{action:?} {answer:?}");
        }
    }
    let who = form_request("Action=GetCallerIdentity&Version=2011-06-15");
    let answer = send(&mut client, who).await;
    assert_eq!(answer.status, 403, "{answer:?}");
}

#[tokio::test(crate = "seeded")]
async fn without_the_setting_a_signature_is_needed() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    let url = create(&mut client, ALICE, "open").await;
    let set = json!({ "QueueUrl": url, "Attributes": { "Policy": open("open") } });
    act(&mut client, ALICE, "SetQueueAttributes", set).await;
    let body = json!({ "QueueUrl": url, "MessageBody": "m" });
    let answer = send(&mut client, json_request("SendMessage", &body)).await;
    assert_eq!(code(&answer), UNSIGNED);
}

#[tokio::test(crate = "seeded")]
async fn a_policy_with_an_unknown_user_is_refused() {
    let all = json!({ "Statement": { "Effect": "Allow", "Action": "sqs:*", "Resource": "*" } });
    let server = server_with_user(&all).await;
    let mut client = server.client().await;
    let url = create(&mut client, BOB, "q").await;
    for (account, user, known) in [
        (BOB.tenant, "bob", true),
        (BOB.tenant, "ann", false),
        // Users of other accounts are not checked.
        (ALICE.tenant, "ann", true),
    ] {
        let policy = json!({ "Statement": {
            "Effect": "Allow", "Action": "sqs:SendMessage", "Resource": "*",
            "Principal": { "AWS": format!("arn:aws:iam::{account}:user/{user}") },
        } });
        let set = json!({ "QueueUrl": url, "Attributes": { "Policy": policy.to_string() } });
        let answer = ask(&mut client, BOB, "SetQueueAttributes", set).await;
        assert_eq!(answer.status == 200, known, "{account} {user} {answer:?}");
        if !known {
            assert_eq!(code(&answer), (400, "InvalidAttributeValue"));
            let text = "\"Invalid value for the parameter Policy.\"";
            assert!(answer.body.contains(text), "{answer:?}");
        }
    }
}

#[tokio::test(crate = "seeded")]
async fn a_user_is_the_sender_of_its_messages() {
    let all = json!({ "Statement": { "Effect": "Allow", "Action": "sqs:*", "Resource": "*" } });
    let server = server_with_user(&all).await;
    let mut client = server.client().await;
    let url = create(&mut client, BOB, "q").await;
    let body = json!({ "QueueUrl": url, "MessageBody": "m" });
    act(&mut client, BOB, "SendMessage", body).await;
    let receive = json!({ "QueueUrl": url, "MessageSystemAttributeNames": ["SenderId"] });
    let output = act(&mut client, BOB, "ReceiveMessage", receive).await;
    assert_eq!(output["Messages"][0]["Attributes"]["SenderId"], "bob");
}
