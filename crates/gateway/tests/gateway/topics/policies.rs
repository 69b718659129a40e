//! Condition keys in deliveries, and the condition that reports a mistake in a user's policy.

use hikyaku_gateway::GatewayConfig;
use hikyaku_metadata::{Attributes, ReplacePolicy, UpdateTopic};
use serde_json::json;

use super::fixture::{Fixture, tenant};
use crate::signers::{ALICE, keys_of};
use crate::tenant_isolation::arn_of;

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_deny_stops_a_delivery_only_if_its_condition_holds() {
    let config = GatewayConfig {
        organisation_id: Some("o-1".to_owned()),
        ..GatewayConfig::default()
    };
    let fixture = Fixture::start_with(config).await;
    let topic = fixture.topic(ALICE, "t").await;
    for (queue, operator, key, value, delivered) in [
        (
            "own",
            "StringNotEqualsIfExists",
            "aws:SourceOrgID",
            "o-1",
            1,
        ),
        (
            "other",
            "StringNotEqualsIfExists",
            "aws:SourceOrgID",
            "o-2",
            0,
        ),
        ("tagged", "StringEquals", "aws:PrincipalTag/team", "a", 1),
        ("untagged", "Null", "aws:PrincipalTag/team", "true", 0),
        (
            "service",
            "StringNotEquals",
            "aws:PrincipalServiceName",
            "sns.amazonaws.com",
            1,
        ),
        (
            "region",
            "ArnNotLike",
            "aws:SourceArn",
            "arn:aws:sns:eu-west-3:*:t",
            0,
        ),
    ] {
        let policy = json!({ "Statement": [
            { "Effect": "Allow", "Principal": "*", "Action": "sqs:SendMessage" },
            { "Effect": "Deny", "Principal": "*", "Action": "sqs:SendMessage", "Condition": { operator: { key: value } } },
        ] });
        let members = json!({ "QueueName": queue, "Attributes": { "Policy": policy.to_string() } });
        fixture.operate(ALICE, "CreateQueue", members).await;
        fixture
            .subscribe(ALICE, &topic, &arn_of(ALICE, queue))
            .await;
        fixture.publish(ALICE, &topic, "m").await.unwrap();
        assert_eq!(
            fixture.drain(ALICE, queue).await.len(),
            delivered,
            "{queue}"
        );
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_mistake_in_a_policy_file_is_a_condition_until_it_is_corrected() {
    let fixture = Fixture::start().await;
    let access = || keys_of(&[ALICE]);
    let mistaken = access().with_policy_mistake("unknown action".to_owned());
    for (access, raised) in [(mistaken, 1.0), (access(), 0.0)] {
        fixture.0.gateway.set_access(access);
        let series = r#"hikyaku_condition{kind="policy_mistake"}"#;
        assert_eq!(fixture.metric(series).await, raised);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_mistaken_policy_that_an_older_release_stored_can_be_set_again() {
    let fixture = Fixture::start().await;
    let node = &fixture.0.node;
    let deny = |action: &str| {
        let statement = json!({ "Effect": "Deny", "Principal": "*", "Action": action, "Resource": "arn:aws:q" });
        json!({ "Statement": [statement] }).to_string()
    };

    let created = fixture
        .operate(ALICE, "CreateQueue", json!({ "QueueName": "q" }))
        .await;
    let queue = node.catalogue().find(tenant(ALICE), "q").unwrap();
    let policy = deny("sqs:SendMessage");
    let members = json!({ "QueueName": "q", "QueueUrl": created["QueueUrl"], "Attributes": { "Policy": policy } });
    let store = ReplacePolicy {
        queue: queue.descriptor.id,
        current: String::new(),
        policy,
    };
    node.replace_policy(store).await.unwrap();
    assert_eq!(
        fixture.operate(ALICE, "CreateQueue", members.clone()).await,
        created
    );
    fixture.operate(ALICE, "SetQueueAttributes", members).await;

    let arn = fixture.topic(ALICE, "t").await;
    let topic = node.catalogue().topic(tenant(ALICE), "t").unwrap();
    let policy = deny("SNS:Publish");
    let attributes = Attributes {
        policy: Some(policy.clone()),
        ..Attributes::default()
    };
    let store = UpdateTopic {
        topic: topic.descriptor.id,
        revision: None,
        attributes,
    };
    fixture.0.delivery.update_topic(store).await.unwrap();
    let set = json!({ "TopicArn": arn, "AttributeName": "Policy", "AttributeValue": policy });
    fixture.sns(ALICE, "SetTopicAttributes", set).await;
    for (name, is_accepted) in [("t", true), ("new", false)] {
        let members = json!({ "Name": name, "Attributes": { "Policy": policy } });
        let response = fixture.try_sns(ALICE, "CreateTopic", members).await;
        assert_eq!(response.is_ok(), is_accepted, "{name}");
    }
}
