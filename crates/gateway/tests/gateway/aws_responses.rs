//! Responses of SQS to unusual requests that the contract tables cannot express.

use serde_json::json;

use crate::harness::TestServer;
use crate::signers::{ALICE, act, code, form_request, json_request, now, send, server_with_keys};
use crate::tenant_isolation::create;
use crate::unsigned::server_for_everyone;

#[tokio::test(crate = "seeded")]
async fn a_form_with_a_target_header_is_a_query_request() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    create(&mut client, ALICE, "jobs").await;
    for (target, body, expected) in [
        (
            "AmazonSQSv20121105.ListQueues",
            "Action=ListQueues",
            "<QueueUrl>",
        ),
        ("AmazonSQS.ListQueues", "Action=ListQueues", "<QueueUrl>"),
        // As `curl -d` sends JSON.
        ("AmazonSQS.ListQueues", "{}", "\"QueueUrls\""),
    ] {
        let mut request = form_request(body);
        request
            .headers_mut()
            .insert("x-amz-target", target.parse().unwrap());
        ALICE.sign("sqs", now(), &mut request);
        let response = send(&mut client, request).await;
        assert!(response.body.contains(expected), "{target}: {response:?}");
    }
}

#[tokio::test(crate = "seeded")]
async fn a_queue_with_a_kms_key_needs_a_signature() {
    let server = server_for_everyone().await;
    let mut client = server.client().await;
    let url = create(&mut client, ALICE, "jobs").await;
    let set = |name: &str, value: &str| json!({ "QueueUrl": url, "Attributes": { name: value } });
    let members = json!({ "QueueUrl": url, "MessageBody": "m", "Entries": [{ "Id": "a", "MessageBody": "m" }] });
    act(
        &mut client,
        ALICE,
        "SetQueueAttributes",
        set("KmsMasterKeyId", "key"),
    )
    .await;
    let private = send(&mut client, json_request("SendMessage", &members)).await;
    assert_eq!(code(&private), (403, "MissingAuthenticationToken"));

    let open =
        r#"{"Statement":[{"Effect":"Allow","Principal":"*","Action":"sqs:*","Resource":"*"}]}"#;
    act(
        &mut client,
        ALICE,
        "SetQueueAttributes",
        set("Policy", open),
    )
    .await;
    for action in ["SendMessage", "SendMessageBatch", "ReceiveMessage"] {
        let response = send(&mut client, json_request(action, &members)).await;
        assert_eq!(code(&response), (403, "AccessDenied"));
        assert!(response.body.contains("access to it. is denied."));
        act(&mut client, ALICE, action, members.clone()).await;
    }
    act(
        &mut client,
        ALICE,
        "SetQueueAttributes",
        set("KmsMasterKeyId", ""),
    )
    .await;
    let response = send(&mut client, json_request("SendMessage", &members)).await;
    assert_eq!(response.status, 200);
}

#[tokio::test(crate = "seeded")]
async fn a_receipt_handle_that_is_not_base64_is_not_quoted() {
    let server = TestServer::start().await;
    let (mut client, url) = server.client_with_queue().await;
    let members = json!({ "QueueUrl": url, "ReceiptHandle": "not-a-handle" });
    let (_, _, message) = client.refused("DeleteMessage", members).await;
    assert_eq!(message, "The input receipt handle is invalid.");
}
