//! Clients that sign for other regions than the configured one, `us-east-1`.

use hikyaku_metadata::TenantId;
use serde_json::{Value, json};

use crate::harness::TestServer;
use crate::signers::{ALICE, act, ask, code, json_request, send, server_with_keys};
use crate::tenant_isolation::create;

const LONDON: &str = "eu-west-2";
const MUMBAI: &str = "ap-south-1";
const CONFIGURED: &str = "us-east-1";

/// A client of a region, at a server that accepts any credentials.
struct Regional<'a>(&'a TestServer, &'a str);

impl Regional<'_> {
    /// The output of an action, or its error message.
    async fn call(&self, action: &str, members: Value) -> Result<Value, String> {
        let mut request = json_request(action, &members);
        let scope = format!("any/20260101/{}/sqs/aws4_request", self.1);
        let header = format!("AWS4-HMAC-SHA256 Credential={scope}, Signature=0");
        request
            .headers_mut()
            .insert("authorization", header.parse().unwrap());
        let response = send(&mut self.0.client().await, request).await;
        let body: Value = serde_json::from_str(&response.body).unwrap_or_default();
        match response.status {
            200 => Ok(body),
            _ => Err(body["message"].as_str().unwrap().to_owned()),
        }
    }

    async fn create(&self, name: &str, attributes: Value) -> Result<Value, String> {
        let members = json!({ "QueueName": name, "Attributes": attributes });
        self.call("CreateQueue", members).await
    }
}

fn arn(region: &str, name: &str) -> String {
    format!("arn:aws:sqs:{region}:000000000000:{name}")
}

fn redrive(region: &str) -> Value {
    let arn = arn(region, "dead");
    json!({ "RedrivePolicy": format!(r#"{{"maxReceiveCount": "1", "deadLetterTargetArn": "{arn}"}}"#) })
}

fn allow(region: &str) -> Value {
    let policy =
        json!({ "redrivePermission": "byQueue", "sourceQueueArns": [arn(region, "jobs")] });
    json!({ "RedriveAllowPolicy": policy.to_string() })
}

fn deny_sends(arn: &Value) -> Value {
    let deny =
        json!({ "Effect": "Deny", "Principal": "*", "Action": "sqs:SendMessage", "Resource": arn });
    json!({ "Policy": json!({ "Statement": [deny] }).to_string() })
}

#[tokio::test(crate = "seeded")]
async fn dead_letters_and_move_tasks_use_the_signed_region() {
    let server = TestServer::start().await;
    let london = Regional(&server, LONDON);
    london.create("dead", allow(LONDON)).await.unwrap();
    london.create("jobs", redrive(LONDON)).await.unwrap();
    let message = json!({ "QueueUrl": "jobs", "MessageBody": "m" });
    london.call("SendMessage", message).await.unwrap();
    let all =
        |queue| json!({ "QueueUrl": queue, "VisibilityTimeout": 0, "AttributeNames": ["All"] });
    for _ in 0..2 {
        london.call("ReceiveMessage", all("jobs")).await.unwrap();
    }
    let start = json!({ "SourceArn": arn(LONDON, "dead"), "DestinationArn": arn(LONDON, "jobs") });
    for region in [LONDON, MUMBAI] {
        let client = Regional(&server, region);
        let queue = client
            .call("GetQueueAttributes", all("jobs"))
            .await
            .unwrap();
        assert_eq!(queue["Attributes"]["QueueArn"], arn(region, "jobs"));
        let dead = client.call("ReceiveMessage", all("dead")).await.unwrap();
        let attributes = &dead["Messages"][0]["Attributes"];
        assert_eq!(attributes["DeadLetterQueueSourceArn"], arn(region, "jobs"));
    }
    let mumbai = Regional(&server, MUMBAI);
    let rejected = mumbai.call("StartMessageMoveTask", start.clone()).await;
    assert!(rejected.unwrap_err().contains("SourceArn"));
    london.call("StartMessageMoveTask", start).await.unwrap();
    let source = json!({ "SourceArn": arn(MUMBAI, "dead") });
    let tasks = mumbai.call("ListMessageMoveTasks", source).await.unwrap();
    assert_eq!(tasks["Results"][0]["DestinationArn"], arn(MUMBAI, "jobs"));
}

#[tokio::test(crate = "seeded")]
async fn clients_of_two_regions_share_queues() {
    let server = TestServer::start().await;
    let (london, mumbai) = (Regional(&server, LONDON), Regional(&server, MUMBAI));
    london.create("dead", allow(LONDON)).await.unwrap();
    mumbai.create("dead", allow(MUMBAI)).await.unwrap();
    mumbai.create("jobs", redrive(MUMBAI)).await.unwrap();
    london.create("jobs", redrive(LONDON)).await.unwrap();
    let set = |region| json!({ "QueueUrl": "jobs", "Attributes": redrive(region) });
    for region in [MUMBAI, CONFIGURED] {
        london
            .call("SetQueueAttributes", set(region))
            .await
            .unwrap();
    }
    let input = set(LONDON).to_string();
    let by_admin =
        server
            .gateway
            .operate(TenantId::DEFAULT, "SetQueueAttributes", input.as_bytes());
    by_admin.await.unwrap();
}

#[tokio::test(crate = "seeded")]
async fn a_third_region_is_rejected_with_the_policy_as_it_was_sent() {
    let server = TestServer::start().await;
    let london = Regional(&server, LONDON);
    london.create("dead", json!({})).await.unwrap();
    london.create("jobs", redrive(LONDON)).await.unwrap();
    let expected = format!(
        "Value {} for parameter RedrivePolicy is invalid. Reason: Dead-letter target must be in same region as the source.",
        redrive(MUMBAI)["RedrivePolicy"].as_str().unwrap()
    );
    for name in ["jobs", "new"] {
        assert_eq!(
            london.create(name, redrive(MUMBAI)).await.unwrap_err(),
            expected
        );
    }
}

#[tokio::test(crate = "seeded")]
async fn a_deny_holds_for_clients_of_every_region() {
    let server = TestServer::start().await;
    for written in [LONDON, CONFIGURED] {
        let policy = deny_sends(&arn(written, written).into());
        Regional(&server, LONDON)
            .create(written, policy)
            .await
            .unwrap();
        for signed in [LONDON, MUMBAI, CONFIGURED] {
            let message = json!({ "QueueUrl": written, "MessageBody": "m" });
            let sent = Regional(&server, signed).call("SendMessage", message).await;
            assert!(sent.unwrap_err().contains("explicit deny"));
        }
    }
}

#[tokio::test(crate = "seeded")]
async fn with_access_keys_the_signed_region_is_accepted_but_does_not_affect_policies() {
    let server = server_with_keys().await;
    let mut client = server.client().await;
    create(&mut client, ALICE, "dead").await;
    let jobs = json!({ "QueueName": "jobs", "Attributes": redrive("eu-north-1") });
    act(&mut client, ALICE, "CreateQueue", jobs).await;
    let get = json!({ "QueueUrl": "jobs", "AttributeNames": ["QueueArn"] });
    let queue = act(&mut client, ALICE, "GetQueueAttributes", get).await;
    let set =
        json!({ "QueueUrl": "jobs", "Attributes": deny_sends(&queue["Attributes"]["QueueArn"]) });
    act(&mut client, ALICE, "SetQueueAttributes", set).await;
    let message = json!({ "QueueUrl": "jobs", "MessageBody": "m" });
    let response = ask(&mut client, ALICE, "SendMessage", message).await;
    assert_eq!(code(&response), (403, "AccessDenied"));
}
