//! What operators see of topics: listings, metrics, usage, the audit log and delivery counts.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::time::Duration;

use hikyaku_gateway::{GatewayConfig, ShownQueue};
use hikyaku_records::AuditRecord;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::fixture::{Fixture, tenant};
use crate::harness::TestServer;
use crate::signers::{ALICE, BOB, ask, code, form_request, send};
use crate::tenant_isolation::arn_of;

/// Longer than counts take to be reported, on the paused clock.
const REPORTED: Duration = Duration::from_secs(5);

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_queues_behind_topics_and_endpoints_are_hidden_from_sqs() {
    let mut config = GatewayConfig::default();
    config.topics.allowed_networks = vec!["127.0.0.1/32".parse().unwrap()];
    config.shown_queues = vec![ShownQueue {
        tenant: tenant(ALICE),
        name: "t".to_owned(),
    }];
    let fixture = Fixture::start_with(config).await;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let topic = fixture.topic(ALICE, "t").await;
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let subscription = fixture.subscribe(ALICE, &topic, &url).await;
    fixture.publish(ALICE, &topic, "m").await.unwrap();
    sleep(REPORTED).await;

    let listed = fixture.operate(ALICE, "ListQueues", json!({})).await;
    assert_eq!(listed, json!({}));
    let numbers = fixture.operate(ALICE, "ListQueueNumbers", json!({})).await;
    assert_eq!(numbers["Queues"], json!([]));
    assert_eq!(fixture.metric("hikyaku_queues").await, 0.0);
    assert_eq!(fixture.metric("hikyaku_topics").await, 1.0);
    assert_eq!(fixture.metric("hikyaku_subscriptions").await, 1.0);
    let page = fixture.metrics().await;
    for line in page.lines().filter(|line| line.contains("queue=\"")) {
        let (_, value) = line.rsplit_once(' ').unwrap();
        assert_eq!(value.parse(), Ok(0.0), "{line}");
    }

    let mut client = fixture.0.client().await;
    let id = subscription.rsplit(':').next().unwrap();
    for name in [
        "t",
        "topic:t",
        "topic%3At",
        &format!("webhook:{id}"),
        &format!("webhook:{}", id.replace('-', "")),
    ] {
        for action in [
            "GetQueueUrl",
            "SendMessage",
            "ReceiveMessage",
            "DeleteQueue",
        ] {
            let members = json!({ "QueueName": name, "QueueUrl": name, "MessageBody": "m" });
            let answer = ask(&mut client, ALICE, action, members).await;
            assert_eq!(code(&answer).0 / 100, 4, "{action} {name}");
        }
    }
    fixture.publish(ALICE, &topic, "m").await.unwrap();
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn publishes_are_metered_for_the_owner() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    fixture.allow_bob(&topic, &["Publish"]).await;
    let entries = json!([
        { "Id": "a", "Message": "12", "MessageAttributes": { "k": "v" } },
        { "Id": "b", "Message": "345" },
        { "Id": "c", "Message": "failed", "Subject": "" },
    ]);
    let batch = json!({ "TopicArn": topic, "PublishBatchRequestEntries": entries });
    fixture.sns(ALICE, "PublishBatch", batch).await;
    fixture.publish(BOB, &topic, "6789").await.unwrap();

    let totals = fixture.0.records.meter().totals();
    let (requests, used) = (
        totals[&tenant(ALICE)].requests,
        totals[&tenant(ALICE)].quantities,
    );
    assert_eq!((requests, used.messages_sent), (4, 3));
    assert_eq!(used.bytes_in, "12kStringv3456789".len() as u64);
    assert!(!totals.contains_key(&tenant(BOB)));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn changes_are_audited_but_not_reads_or_publishes() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    fixture.topic(ALICE, "t").await;
    let subscription = fixture.subscribe(ALICE, &topic, &arn_of(ALICE, "q")).await;
    fixture
        .set(ALICE, &subscription, "FilterPolicy", json!({ "k": [1] }))
        .await;
    fixture.allow_bob(&topic, &["Publish"]).await;
    let members = json!({
        "TopicArn": topic, "ResourceArn": topic, "SubscriptionArn": subscription, "Message": "m", "Label": "bob",
        "AttributeName": "DisplayName", "Tags": [{ "Key": "k", "Value": "v" }], "TagKeys": ["k"],
    });
    for action in ["Publish", "GetTopicAttributes", "ListSubscriptionsByTopic"] {
        fixture.sns(ALICE, action, members.clone()).await;
    }
    fixture
        .try_sns(BOB, "DeleteTopic", members.clone())
        .await
        .unwrap_err();
    let last = [
        "SetTopicAttributes",
        "TagResource",
        "UntagResource",
        "RemovePermission",
        "Unsubscribe",
        "DeleteTopic",
    ];
    for action in last {
        fixture.sns(ALICE, action, members.clone()).await;
    }
    sleep(REPORTED).await;

    let audited = fixture.audited(|_| true).await;
    let by = |key: &str| {
        let records = audited
            .iter()
            .filter(|it| it.actor.name.as_deref() == Some(key));
        let show = |it: &AuditRecord| {
            assert_eq!(it.details["topic"], "t", "{it:?}");
            format!("{} {}", it.action, it.outcome.as_deref().unwrap())
        };
        records.map(show).collect::<Vec<_>>()
    };
    let first = [
        "CreateTopic",
        "Subscribe",
        "SetSubscriptionAttributes",
        "AddPermission",
    ];
    let expected = first.iter().chain(&last).map(|it| format!("{it} Ok"));
    let expected = expected.map(|it| it.replace("Permission", "TopicPermission"));
    assert_eq!(by(ALICE.id), expected.collect::<Vec<_>>());
    assert_eq!(by(BOB.id), ["DeleteTopic AuthorizationError"]);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_version_selects_the_service_of_an_unsigned_add_permission() {
    let server = TestServer::start().await;
    server.node.finalize(false).await.unwrap();
    let (mut client, _) = server.client_with_queue().await;
    let topic = "TopicArn=arn:aws:sns:us-east-1:000000000000:orders&Version=2010-03-31";
    let queue = "QueueUrl=orders&Version=2012-11-05";
    let account = BOB.tenant;
    for (form, namespace) in [
        (format!("CreateTopic&Name=orders&{topic}"), "sns"),
        (
            format!(
                "AddPermission&{topic}&AWSAccountId.member.1={account}&ActionName.member.1=Publish"
            ),
            "sns",
        ),
        (
            format!("AddPermission&{queue}&AWSAccountId.1={account}&ActionName.1=SendMessage"),
            "queue",
        ),
        (format!("RemovePermission&{topic}"), "sns"),
        (format!("RemovePermission&{queue}"), "queue"),
    ] {
        let answer = send(&mut client, form_request(&format!("Label=l&Action={form}"))).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        let xmlns = format!("xmlns=\"http://{namespace}.amazonaws.com/");
        assert!(answer.body.contains(&xmlns), "{answer:?}");
    }

    let page = client.get("/metrics").await.body;
    let (mut series, mut added) = (BTreeSet::new(), 0);
    for line in page.lines().filter(|line| !line.starts_with('#')) {
        let (name, value) = line.rsplit_once(' ').unwrap();
        assert!(series.insert(name), "{name} occurs twice");
        if name.starts_with("hikyaku_requests_total") && name.contains("action=\"Add") {
            added += value.parse::<u32>().unwrap();
        }
    }
    assert_eq!(added, 2);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn describe_topic_explains_why_nothing_arrived() {
    let fixture = Fixture::start().await;
    let topic = fixture.topic(ALICE, "t").await;
    let dead = fixture.queue(ALICE, "dead", &topic).await;
    let filtered = fixture.queue(ALICE, "a-filtered", &topic).await;
    let denied = fixture
        .queue(ALICE, "b-denied", &format!("{topic}-other"))
        .await;
    let filtered = fixture.subscribe(ALICE, &topic, &filtered).await;
    fixture
        .set(ALICE, &filtered, "FilterPolicy", json!({ "k": [0] }))
        .await;
    let denied = fixture.subscribe(ALICE, &topic, &denied).await;
    let redrive = json!({ "deadLetterTargetArn": dead });
    fixture.set(ALICE, &denied, "RedrivePolicy", redrive).await;
    fixture
        .subscribe(ALICE, &topic, &arn_of(ALICE, "c-missing"))
        .await;
    for number in 0..3 {
        let members =
            json!({ "TopicArn": topic, "Message": "m", "MessageAttributes": { "k": number } });
        fixture.sns(ALICE, "Publish", members).await;
    }
    sleep(REPORTED).await;

    let described = fixture
        .operate(ALICE, "DescribeTopic", json!({ "Name": "t" }))
        .await;
    assert_eq!(described["Published"], 3);
    assert_eq!(described["Complete"], true);
    let counts = |it: &Value| {
        let names = [
            "Delivered",
            "Filtered",
            "Denied",
            "Failed",
            "DeadLettered",
            "Backlog",
        ];
        let has_error = it["LastError"]["Message"].is_string();
        (names.map(|name| it[name].as_u64().unwrap()), has_error)
    };
    let found: Vec<_> = described["Subscriptions"]
        .as_array()
        .unwrap()
        .iter()
        .map(counts)
        .collect();
    let expected = [
        ([1, 2, 0, 0, 0, 0], false),
        ([0, 0, 3, 0, 3, 0], true),
        ([0, 0, 0, 3, 0, 0], true),
    ];
    assert_eq!(found, expected);
    for (series, value) in [
        ("published_total", 3.0),
        ("deliveries_total{outcome=\"delivered\"}", 1.0),
        ("deliveries_total{outcome=\"filtered\"}", 2.0),
        ("deliveries_total{outcome=\"denied\"}", 3.0),
        ("deliveries_total{outcome=\"failed\"}", 3.0),
        ("deliveries_total{outcome=\"dead_lettered\"}", 3.0),
        ("dropped_total", 3.0),
    ] {
        let found = fixture.metric(&format!("hikyaku_topic_{series}")).await;
        assert_eq!(found, value, "{series}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn the_audit_log_stores_only_the_host_of_a_url() {
    let mut config = GatewayConfig::default();
    config.topics.allowed_networks = vec!["127.0.0.1/32".parse().unwrap()];
    let fixture = Fixture::start_with(config).await;
    let topic = fixture.topic(ALICE, "t").await;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/private?private", listener.local_addr().unwrap());
    fixture.subscribe(ALICE, &topic, &url).await;
    let mistyped = url.replace("http://", "htp://me:private@");
    let members = json!({ "TopicArn": topic, "Protocol": "http", "Endpoint": mistyped });
    fixture
        .try_sns(ALICE, "Subscribe", members)
        .await
        .unwrap_err();
    sleep(REPORTED).await;

    let records = fixture.audited(|record| record.action == "Subscribe").await;
    let stored: BTreeSet<_> = records
        .iter()
        .map(|record| &*record.details["endpoint"])
        .collect();
    assert_eq!(
        stored,
        BTreeSet::from(["http://127.0.0.1", "htp://127.0.0.1"])
    );
}
