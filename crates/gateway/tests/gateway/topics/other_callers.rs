//! What other tenants and anonymous clients can do at an owner's expense.

use hikyaku_metadata::{Limit, SetTenantState, TenantState};
use serde_json::{Value, json};

use super::fixture::{Fixture, open_to_all, tenant};
use crate::signers::{ALICE, BOB, ask, keys_of};

/// Subscribes a queue of Alice to a topic of Bob. Returns the links that confirm and end the subscription.
async fn links(fixture: &Fixture, topic: &str) -> [String; 2] {
    let queue = fixture.queue(ALICE, "q", topic).await;
    let subscription = fixture.subscribe(BOB, topic, &queue).await;
    let confirmation: Value = serde_json::from_str(&fixture.drain(ALICE, "q").await[0]).unwrap();
    let token = confirmation["Token"].as_str().unwrap();
    [
        format!("/?Action=ConfirmSubscription&TopicArn={topic}&Token={token}"),
        format!("/?Action=Unsubscribe&SubscriptionArn={subscription}"),
    ]
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn nobody_but_an_operator_can_use_the_resources_of_a_suspended_tenant() {
    let fixture = Fixture::start().await;
    let access = keys_of(&[ALICE, BOB]);
    fixture.0.gateway.set_access(access.with_anonymous());
    let queue = json!({ "QueueName": "open", "Attributes": open_to_all("sqs:*") });
    let queue = fixture.operate(BOB, "CreateQueue", queue).await;
    let topic = json!({ "Name": "t", "Attributes": open_to_all("sns:*") });
    let topic = fixture.sns(BOB, "CreateTopic", topic).await;
    let topic = topic["TopicArn"].as_str().unwrap();
    let links = links(&fixture, topic).await;
    let message = json!({ "QueueUrl": queue["QueueUrl"], "MessageBody": "m" });
    let mut client = fixture.0.client().await;

    for (state, status) in [(TenantState::Suspended, 403), (TenantState::Active, 200)] {
        let change = SetTenantState {
            tenant: tenant(BOB),
            state,
        };
        fixture.0.node.set_tenant_state(change).await.unwrap();
        for action in ["SendMessage", "ReceiveMessage", "GetQueueAttributes"] {
            let signed = ask(&mut client, ALICE, action, message.clone()).await;
            let unsigned = client.ask(action, message.clone()).await;
            assert_eq!([signed.status, unsigned.status], [status; 2], "{action}");
        }
        let rejection = fixture.publish(ALICE, topic, "m").await.err();
        let code = rejection.as_ref().map(|(code, _)| code.as_str());
        assert_eq!(code, (status == 403).then_some("AuthorizationError"));
        for link in &links {
            assert_eq!(client.get(link).await.status, status, "{link}");
        }
        fixture.operate(BOB, "SendMessage", message.clone()).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn links_count_towards_neither_the_usage_nor_the_rate_of_the_owner() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(BOB, "t").await;
    let links = links(&fixture, &topic).await;
    fixture
        .set_limit(BOB, Limit::RequestsPerSecond, Some(1))
        .await;
    let billed = || fixture.0.records.meter().totals()[&tenant(BOB)].requests;
    let before = billed();

    let mut client = fixture.0.client().await;
    for link in &links {
        for _ in 0..10 {
            assert_eq!(client.get(link).await.status, 200, "{link}");
        }
    }
    assert_eq!(billed(), before);
    let listed = fixture.sns(BOB, "ListSubscriptions", json!({})).await;
    assert_eq!(listed["Subscriptions"][0]["SubscriptionArn"], "Deleted");
}
