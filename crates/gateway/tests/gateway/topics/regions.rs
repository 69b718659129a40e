//! Topics on a server that accepts any credentials. It is configured for `us-east-1`; the client signs for `eu-north-1`.

use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::CreateTenant;
use serde_json::{Value, json};

use super::fixture::{Fixture, tenant};
use crate::harness::TestServer;
use crate::signers::{ALICE, BOB};

const TOPIC: &str = "arn:aws:sns:eu-north-1:000000000000:t";

async fn start() -> Fixture {
    let mut config = GatewayConfig::default();
    config.topics.await_delivery = true;
    let server = TestServer::start_with(config).await;
    server.node.finalize(false).await.unwrap();
    Fixture(server)
}

/// Publishes as an operator to a queue that allows only [`TOPIC`], and returns the envelope.
async fn publish_as_operator(fixture: &Fixture) -> Value {
    fixture.queue(ALICE, "q", TOPIC).await;
    let subscription = json!({ "Topic": "t", "Endpoint": "q" });
    fixture.operate(ALICE, "Subscribe", subscription).await;
    let message = json!({ "Topic": "t", "Message": "m" });
    fixture.operate(ALICE, "Publish", message).await;
    serde_json::from_str(&fixture.drain(ALICE, "q").await[0]).unwrap()
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn operators_see_the_region_in_which_a_topic_was_created() {
    let fixture = start().await;
    assert_eq!(fixture.topic(ALICE, "t").await, TOPIC);
    let listed = fixture.operate(ALICE, "ListTopics", json!({})).await;
    assert_eq!(listed["Topics"][0]["Arn"], TOPIC);
    let envelope = publish_as_operator(&fixture).await;
    assert_eq!(envelope["TopicArn"], TOPIC);
    assert!(envelope["UnsubscribeURL"].as_str().unwrap().contains(TOPIC));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_condition_on_the_source_ignores_its_region() {
    let fixture = start().await;
    fixture
        .operate(ALICE, "CreateTopic", json!({ "Name": "t" }))
        .await;
    let envelope = publish_as_operator(&fixture).await;
    assert_eq!(envelope["TopicArn"], "arn:aws:sns:us-east-1:000000000000:t");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_confirmation_link_works_only_with_the_region_of_its_topic() {
    let fixture = start().await;
    let bob = CreateTenant {
        tenant: tenant(BOB),
        name: "bob".to_owned(),
    };
    fixture.0.node.create_tenant(bob).await.unwrap();
    fixture
        .operate(ALICE, "CreateTopic", json!({ "Name": "by-operator" }))
        .await;
    let mut client = fixture.0.client().await;
    for (name, home, other) in [
        ("by-client", "eu-north-1", "us-east-1"),
        ("by-operator", "us-east-1", "eu-north-1"),
    ] {
        let topic = fixture.topic(ALICE, name).await;
        let queue = fixture.queue(BOB, name, &topic).await;
        fixture.subscribe(ALICE, &topic, &queue).await;
        let confirmation: Value = serde_json::from_str(&fixture.drain(BOB, name).await[0]).unwrap();
        let url = confirmation["SubscribeURL"].as_str().unwrap();
        let link = &url[url.find("/?").unwrap()..];

        let rejected = client.get(&link.replace(home, other)).await;
        assert!(
            rejected.body.contains(">Invalid parameter: Topic<"),
            "{rejected:?}"
        );
        let confirmed = client.get(link).await;
        assert!(
            confirmed
                .body
                .contains(&format!("<SubscriptionArn>arn:aws:sns:{home}:")),
            "{confirmed:?}"
        );
    }
}
