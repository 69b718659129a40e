//! Who can see and use a topic, and which addresses it can reach.

use std::net::TcpListener;

use hikyaku_metadata::{CreateAccessKey, CreateRestrictedKey, KeyRestrictions};
use serde_json::{Value, json};

use super::fixture::{Fixture, tenant};
use crate::contract::sns::state::snapshot;
use crate::contract::sns::wire;
use crate::signers::sealing;
use crate::signers::{ALICE, BOB, Signer, form_request, send};
use crate::tenant_isolation::arn_of;

const DENIED: &str = "AuthorizationError";

/// A restricted key of Bob.
pub const RESTRICTED: Signer = Signer {
    id: "HIKYRESTRICTED",
    token: None,
    ..BOB
};

/// A valid request of every action that names a topic or a subscription.
fn requests(topic: &str, subscription: &str) -> Vec<(&'static str, Value)> {
    let members = json!({
        "TopicArn": topic,
        "ResourceArn": topic,
        "SubscriptionArn": subscription,
        "Protocol": "sqs",
        "Endpoint": arn_of(BOB, "q"),
        "Message": "m",
        "PublishBatchRequestEntries": [{ "Id": "a", "Message": "m" }],
        "Label": "l",
        "AWSAccountId": [BOB.tenant],
        "ActionName": ["Publish"],
        "Tags": [{ "Key": "k", "Value": "v" }],
        "TagKeys": ["k"],
        "AttributeValue": "false",
    });
    let with = |action, attribute: &str| {
        let mut members = members.clone();
        members["AttributeName"] = json!(attribute);
        (action, members)
    };
    let plain = [
        "GetTopicAttributes",
        "Subscribe",
        "ListSubscriptionsByTopic",
        "Publish",
        "PublishBatch",
        "AddPermission",
        "RemovePermission",
        "TagResource",
        "UntagResource",
        "ListTagsForResource",
        "GetSubscriptionAttributes",
        "Unsubscribe",
        "DeleteTopic",
    ];
    let mut requests = vec![
        with("SetTopicAttributes", "DisplayName"),
        with("SetSubscriptionAttributes", "RawMessageDelivery"),
    ];
    requests.extend(plain.map(|action| (action, members.clone())));
    requests
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn another_tenant_cannot_find_out_whether_a_topic_exists() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    let queue = fixture.queue(ALICE, "q", &topic).await;
    let subscription = fixture.subscribe(ALICE, &topic, &queue).await;
    let attempt = async || {
        let mut results = Vec::new();
        for (action, members) in requests(&topic, &subscription) {
            results.push((action, fixture.try_sns(BOB, action, members).await));
        }
        results
    };
    let before = snapshot(&fixture.0).await;
    let present = attempt().await;
    assert_eq!(snapshot(&fixture.0).await, before);
    for (action, result) in &present {
        let is_denied = result.as_ref().is_err_and(|error| error.0 == DENIED);
        assert!(is_denied, "{action}: {result:?}");
    }
    let topics = fixture.sns(BOB, "ListTopics", json!({})).await;
    assert_eq!(topics, json!({ "Topics": [] }));
    let subscriptions = fixture.sns(BOB, "ListSubscriptions", json!({})).await;
    assert_eq!(subscriptions, json!({ "Subscriptions": [] }));

    let delete = json!({ "TopicArn": topic });
    fixture.sns(ALICE, "DeleteTopic", delete).await;
    // The id of a subscription is random, so its absence reveals nothing.
    for (absent, present) in attempt().await.iter().zip(&present) {
        let names_subscription =
            absent.0 == "Unsubscribe" || absent.0.ends_with("SubscriptionAttributes");
        assert!(names_subscription || absent == present, "{absent:?}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn only_the_links_need_no_signature() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    let subscription = fixture.subscribe(ALICE, &topic, &arn_of(ALICE, "q")).await;
    let everyone = json!({ "Statement": [{ "Effect": "Allow", "Principal": "*", "Action": "SNS:*", "Resource": topic }] });
    let members =
        json!({ "TopicArn": topic, "AttributeName": "Policy", "AttributeValue": everyone });
    fixture.sns(ALICE, "SetTopicAttributes", members).await;
    let before = snapshot(&fixture.0).await;
    for (action, members) in requests(&topic, &subscription) {
        let form = wire::form(action, &members);
        let posted = send(&mut fixture.0.client().await, form_request(&form)).await;
        let got = fixture.0.client().await.get(&format!("/?{form}")).await;
        assert_eq!((posted.status, got.status), (403, 403), "{action}");

        let mut client = fixture.0.client().await;
        let behind_link = client.get(&format!("/?{form}&Action=Unsubscribe")).await;
        let link = http::Request::get("/?Action=Unsubscribe");
        let link = link.header("Content-Type", "application/x-www-form-urlencoded");
        let in_link = fixture.0.client().await.send(link, form).await;
        assert_eq!(
            (behind_link.status / 100, in_link.status / 100),
            (4, 4),
            "{action}"
        );
    }
    assert_eq!(snapshot(&fixture.0).await, before);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn tenants_have_their_own_topics_of_one_name() {
    let fixture = Fixture::start().await;
    for owner in [ALICE, BOB] {
        let topic = fixture.topic(owner, "t").await;
        let queue = fixture.queue(owner, "q", &topic).await;
        fixture.subscribe(owner, &topic, &queue).await;
        fixture.publish(owner, &topic, owner.id).await.unwrap();
    }
    for owner in [ALICE, BOB] {
        assert_eq!(fixture.drain(owner, "q").await, [owner.id]);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_subscriber_manages_its_own_subscription_and_no_other() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    fixture.allow_bob(&topic, &["Subscribe"]).await;
    let (of_alice, of_bob) = (arn_of(ALICE, "q"), fixture.queue(BOB, "q", &topic).await);
    let other = json!({ "SubscriptionArn": fixture.subscribe(ALICE, &topic, &of_alice).await });
    let own = fixture.subscribe(BOB, &topic, &of_bob).await;
    fixture.publish(ALICE, &topic, "m").await.unwrap();
    assert_eq!(fixture.drain(BOB, "q").await, ["m"]);

    let listed = fixture.sns(BOB, "ListSubscriptions", json!({})).await;
    let expected = json!([{
        "SubscriptionArn": own, "Owner": BOB.tenant, "Protocol": "sqs", "Endpoint": of_bob, "TopicArn": topic,
    }]);
    assert_eq!(listed["Subscriptions"], expected);
    for action in ["GetSubscriptionAttributes", "Unsubscribe"] {
        let rejection = fixture.try_sns(BOB, action, other.clone()).await;
        assert_eq!(rejection.unwrap_err().0, DENIED, "{action}");
        let members = json!({ "SubscriptionArn": own });
        fixture.sns(BOB, action, members).await;
    }
    fixture.publish(ALICE, &topic, "m").await.unwrap();
    assert!(fixture.drain(BOB, "q").await.is_empty());
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_owner_of_a_queue_confirms_with_the_token_that_it_received() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    let queue = fixture.queue(BOB, "q", &topic).await;
    let subscription = fixture.subscribe(ALICE, &topic, &queue).await;
    fixture.publish(ALICE, &topic, "early").await.unwrap();
    let [confirmation] = &fixture.drain(BOB, "q").await[..] else {
        panic!("not exactly one message");
    };
    let confirmation: Value = serde_json::from_str(confirmation).unwrap();
    let members = json!({ "TopicArn": topic, "Token": confirmation["Token"] });
    let confirmed = fixture.sns(BOB, "ConfirmSubscription", members).await;
    assert_eq!(confirmed["SubscriptionArn"], subscription);
    fixture.publish(ALICE, &topic, "late").await.unwrap();
    assert_eq!(fixture.drain(BOB, "q").await, ["late"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_restricted_key_gains_nothing_from_the_default_policy() {
    let fixture = Fixture::start().await;
    let open = fixture.topic(BOB, "open").await;
    let topic = fixture.topic(BOB, "t").await;
    let subscription = fixture.subscribe(BOB, &topic, &arn_of(BOB, "q")).await;
    let statement = json!({ "Effect": "Allow", "Action": "sns:Publish", "Resource": open });
    restrict(&fixture, statement).await;
    fixture.publish(RESTRICTED, &open, "m").await.unwrap();

    let mut requests = requests(&topic, &subscription);
    let unbound = ["CreateTopic", "ListTopics", "ListSubscriptions"];
    requests.extend(unbound.map(|action| (action, json!({ "Name": "new" }))));
    // The second time, the default statement is part of a stored policy.
    for label in ["first", "second"] {
        let before = snapshot(&fixture.0).await;
        for (action, members) in requests.clone() {
            let result = fixture.try_sns(RESTRICTED, action, members).await;
            assert_eq!(result.expect_err(action).0, DENIED, "{action}");
        }
        assert_eq!(snapshot(&fixture.0).await, before);
        let members = json!({
            "TopicArn": topic, "Label": label, "AWSAccountId": [ALICE.tenant], "ActionName": ["Publish"],
        });
        fixture.sns(BOB, "AddPermission", members).await;
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_loopback_endpoint_is_rejected_by_default() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let before = snapshot(&fixture.0).await;
    let members = json!({ "TopicArn": topic, "Protocol": "http", "Endpoint": url });
    let result = fixture.try_sns(ALICE, "Subscribe", members).await;
    let message = "Not authorized to subscribe internal endpoints";
    assert_eq!(result, Err((DENIED.to_owned(), message.to_owned())));
    assert_eq!(snapshot(&fixture.0).await, before);
}

/// Gives Bob the key [`RESTRICTED`], with a policy of this statement.
pub async fn restrict(fixture: &Fixture, statement: serde_json::Value) {
    let key = CreateRestrictedKey {
        create: CreateAccessKey {
            tenant: tenant(BOB),
            key: RESTRICTED.id.to_owned(),
            sealed: sealing(1).seal(tenant(BOB), RESTRICTED.id, RESTRICTED.secret),
            description: String::new(),
        },
        restrictions: KeyRestrictions {
            policy: Some(json!({ "Statement": statement }).to_string().into()),
            expires_at_ms: None,
        },
    };
    fixture.0.node.create_restricted_key(key).await.unwrap();
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_key_reaches_no_queue_through_a_topic_until_one_that_may_send_subscribes_it_too() {
    let fixture = Fixture::start().await;
    restrict(
        &fixture,
        json!({ "Effect": "Allow", "Action": "sns:*", "Resource": "*" }),
    )
    .await;
    let topic = fixture.topic(BOB, "t").await;
    for name in ["q", "dead"] {
        fixture
            .operate(BOB, "CreateQueue", json!({ "QueueName": name }))
            .await;
    }
    let arn = fixture
        .subscribe(RESTRICTED, &topic, &arn_of(BOB, "q"))
        .await;
    let redrive = json!({ "deadLetterTargetArn": arn_of(BOB, "dead") });
    fixture
        .set(RESTRICTED, &arn, "RedrivePolicy", redrive)
        .await;
    fixture.publish(RESTRICTED, &topic, "denied").await.unwrap();
    let described = fixture
        .operate(BOB, "DescribeTopic", json!({ "Name": "t" }))
        .await;
    let error = described["Subscriptions"][0]["LastError"]["Message"]
        .as_str()
        .unwrap();
    assert!(
        error.contains("the dead-letter queue is unusable: the queue has no policy"),
        "{error}"
    );

    assert_eq!(fixture.subscribe(BOB, &topic, &arn_of(BOB, "q")).await, arn);
    fixture
        .publish(RESTRICTED, &topic, "allowed")
        .await
        .unwrap();
    assert_eq!(fixture.drain(BOB, "q").await, ["allowed"]);
    assert_eq!(fixture.drain(BOB, "dead").await, [""; 0]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_deny_counts_in_the_configured_and_in_the_subscribed_region() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    fixture.allow_bob(&topic, &["Subscribe"]).await;
    let signed = |arn: &str| arn.replace("us-east-1", "eu-north-1");
    let statement = |effect: &str, resource: &str| {
        json!({
            "Effect": effect, "Principal": "*", "Action": "sqs:SendMessage", "Resource": resource,
        })
    };
    for (name, denied, delivered) in [
        ("configured", arn_of(BOB, "configured"), 0),
        ("subscribed", signed(&arn_of(BOB, "subscribed")), 0),
        ("open", arn_of(BOB, "other"), 2),
    ] {
        let endpoint = signed(&arn_of(BOB, name));
        let policy =
            json!({ "Statement": [statement("Allow", &endpoint), statement("Deny", &denied)] });
        let members = json!({ "QueueName": name, "Attributes": { "Policy": policy.to_string() } });
        fixture.operate(BOB, "CreateQueue", members).await;
        fixture.subscribe(BOB, &topic, &endpoint).await;
        fixture.publish(ALICE, &topic, "configured").await.unwrap();
        fixture
            .publish(ALICE, &signed(&topic), "signed")
            .await
            .unwrap();
        assert_eq!(fixture.drain(BOB, name).await.len(), delivered, "{name}");
    }
}
