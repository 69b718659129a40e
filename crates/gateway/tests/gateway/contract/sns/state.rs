//! What the tenants have, as an operator reads it.

use hikyaku_metadata::TenantId;
use serde_json::{Value, json};

use crate::contract::{events, scheduler};
use crate::harness::TestServer;
use crate::signers::{ALICE, BOB, Signer};

/// The most receives that empty a queue of these tests.
const RECEIVES_MAX: usize = 50;

/// Runs an SQS action or an admin operation that must succeed, as the root of a tenant.
pub async fn operate(server: &TestServer, owner: Signer, action: &str, members: Value) -> Value {
    let (tenant, input) = (TenantId::parse(owner.tenant).unwrap(), members.to_string());
    let output = server.gateway.operate(tenant, action, input.as_bytes());
    let output = output.await.unwrap_or_else(|it| panic!("{action}: {it:?}"));
    serde_json::from_slice(&output).unwrap_or(Value::Null)
}

/// Receives and deletes all messages of a queue, in the order of their delivery.
pub async fn drain(server: &TestServer, owner: Signer, url: &str) -> Vec<Value> {
    let receive = json!({
        "QueueUrl": url,
        "MaxNumberOfMessages": 10,
        "MessageSystemAttributeNames": ["All", "Hikyaku.ReplayOf", "Hikyaku.DeadLetterReason"],
        "MessageAttributeNames": ["All"],
    });
    let mut drained = Vec::new();
    for _ in 0..RECEIVES_MAX {
        let output = operate(server, owner, "ReceiveMessage", receive.clone()).await;
        let Some(messages) = output["Messages"].as_array() else {
            return drained;
        };
        for message in messages {
            let delete = json!({ "QueueUrl": url, "ReceiptHandle": message["ReceiptHandle"] });
            operate(server, owner, "DeleteMessage", delete).await;
            drained.push(message.clone());
        }
    }
    panic!("{url} is never empty");
}

/// All buses and schedules, all topics with their tags, subscriptions and numbers of publishes, and all queues with their attributes and counts.
pub async fn snapshot(server: &TestServer) -> Value {
    let mut resources = vec![
        events::state::snapshot(server),
        scheduler::state::snapshot(server).await,
    ];
    for owner in [ALICE, BOB] {
        for name in topics(server, owner).await {
            let mut topic = operate(server, owner, "DescribeTopic", json!({ "Name": name })).await;
            // The counts of earlier deliveries may still be changing.
            for it in topic["Subscriptions"].as_array_mut().unwrap() {
                *it = json!([it["Arn"], it["Endpoint"], it["State"], it["Attributes"]]);
            }
            resources.push(topic);
        }
        for url in queues(server, owner).await {
            let members = json!({ "QueueUrl": url, "AttributeNames": ["All"] });
            resources.push(operate(server, owner, "GetQueueAttributes", members).await);
        }
    }
    resources.into()
}

/// Deletes all schedules, buses, topics and queues.
pub async fn clear(server: &TestServer) {
    scheduler::state::clear(server).await;
    events::state::clear(server).await;
    for owner in [ALICE, BOB] {
        for name in topics(server, owner).await {
            if name.as_str().is_some_and(|it| it.ends_with(".fifo")) {
                let members = json!({ "Name": name, "Attributes": { "ArchivePolicy": "" } });
                operate(server, owner, "UpdateTopic", members).await;
            }
            operate(server, owner, "DeleteTopic", json!({ "Name": name })).await;
        }
        for url in queues(server, owner).await {
            operate(server, owner, "DeleteQueue", json!({ "QueueUrl": url })).await;
        }
    }
}

async fn topics(server: &TestServer, owner: Signer) -> Vec<Value> {
    let page = operate(server, owner, "ListTopics", json!({})).await;
    let topics = page["Topics"].as_array().unwrap();
    topics.iter().map(|topic| topic["Name"].clone()).collect()
}

async fn queues(server: &TestServer, owner: Signer) -> Vec<Value> {
    let page = operate(server, owner, "ListQueues", json!({})).await;
    page["QueueUrls"].as_array().cloned().unwrap_or_default()
}
