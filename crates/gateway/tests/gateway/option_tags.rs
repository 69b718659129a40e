//! Tags that set options.

use hikyaku_metadata::{TagQueue, TenantId};
use hikyaku_sqs::queue_attributes::table::QueueAttributeName;
use serde_json::{Value, json};

use crate::flow_control::{CAP, GROUP_CAP, RATE, read, start};
use crate::harness::Client;
use crate::signers::{BOB, act, ask, code};
use crate::tenant_isolation::server_with_user;

const SET: &str = "SetQueueAttributes";

/// Each option, a tag for it, and the resulting attribute.
const OPTIONS: [(&str, &str, &str); 15] = [
    ("Hikyaku.Spread", "2", "2"),
    ("Hikyaku.Priorities", "True", "true"),
    ("Hikyaku.OnExpiry", "Drop", "Drop"),
    ("Hikyaku.MaximumDelaySeconds", "3600", "3600"),
    (
        "Hikyaku.Backoff",
        r#"{"maxSeconds": 9, "minSeconds": 1}"#,
        r#"{"minSeconds":1,"maxSeconds":9}"#,
    ),
    ("Hikyaku.HistorySeconds", "60", "60"),
    ("Hikyaku.MaximumBatchSize", "100", "100"),
    (CAP, "5", "5"),
    (GROUP_CAP, "05", "5"),
    (RATE, "010/01:020", "10/1:20"),
    ("Hikyaku.RatePerGroup", "1/60", "1/60"),
    ("Hikyaku.DeduplicationSeconds", "60", "60"),
    ("Hikyaku.DebounceSeconds", "05:60", "5:60"),
    ("Hikyaku.MaxMessages", "0100", "100"),
    ("Hikyaku.MaxBytes", "08589934592", "8589934592"),
];

fn tag(url: &str, name: &str, value: &str) -> Value {
    json!({ "QueueUrl": url, "Tags": { name: value } })
}

fn untag(url: &str, name: &str) -> Value {
    json!({ "QueueUrl": url, "TagKeys": [name] })
}

fn set(url: &str, name: &str, value: &str) -> Value {
    json!({ "QueueUrl": url, "Attributes": { name: value } })
}

/// The tag and the attribute of this name.
async fn both(client: &mut Client, url: &str, name: &str) -> Value {
    let tags = client
        .act("ListQueueTags", json!({ "QueueUrl": url }))
        .await;
    let attributes = read(client, url, "All").await;
    json!([tags["Tags"][name], attributes[name]])
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn every_option_follows_its_tag_which_reads_back_as_written() {
    assert_eq!(QueueAttributeName::options().count(), OPTIONS.len());
    let (_server, mut client, existing) = start(json!({})).await;
    for (name, written, value) in OPTIONS {
        let create = json!({ "QueueName": name.replace('.', "-"), "tags": { name: written } });
        let created = client.act("CreateQueue", create.clone()).await;
        assert_eq!(client.act("CreateQueue", create).await, created);
        client.act("TagQueue", tag(&existing, name, written)).await;
        for url in [created["QueueUrl"].as_str().unwrap(), &existing] {
            assert_eq!(both(&mut client, url, name).await, json!([written, value]));
            client.act("UntagQueue", untag(url, name)).await;
            assert_eq!(both(&mut client, url, name).await, json!([null, null]));
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn an_attribute_cannot_contradict_a_tag() {
    let (_server, mut client, url) = start(json!({ CAP: "1" })).await;
    client.act("TagQueue", tag(&url, CAP, "5")).await;
    client.act(SET, set(&url, CAP, "5")).await;
    let create = json!({ "QueueName": "new", "Attributes": { CAP: "6" }, "tags": { CAP: "5" } });
    for (action, request) in [
        (SET, set(&url, CAP, "6")),
        (SET, set(&url, CAP, "")),
        ("CreateQueue", create),
    ] {
        let (_, _, message) = client.refused(action, request).await;
        assert!(
            message.contains("MaxInFlight. Reason: the queue's tag"),
            "{message}"
        );
    }
    assert_eq!(both(&mut client, &url, CAP).await, json!(["5", "5"]));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_misspelt_name_or_one_tag_too_many_sets_nothing() {
    let (_server, mut client, url) = start(json!({})).await;
    for (key, option) in [
        ("Hikyaku.MaxInflight", CAP),
        ("Hikyaku.MaxInFlightPerGrup", GROUP_CAP),
        ("hikyaku/max_in_flight", CAP),
        ("Hikyaku.Rtae", RATE),
        ("Hikyaku.RateLimit", RATE),
    ] {
        for (action, request) in [
            ("TagQueue", tag(&url, key, "5")),
            (
                "CreateQueue",
                json!({ "QueueName": "new", "tags": { key: "5" } }),
            ),
        ] {
            let (_, _, message) = client.refused(action, request).await;
            assert_eq!(
                message,
                format!("Unknown Attribute {key}. Did you mean {option}?")
            );
        }
    }
    for key in [
        "MaxInFlight",
        "hikyaku.name",
        "hikyaku-date",
        "Hikyaku.Role",
    ] {
        client.act("TagQueue", tag(&url, key, "5")).await;
        client.act("UntagQueue", untag(&url, key)).await;
    }
    let others: Value = (0..50)
        .map(|number| (format!("Hikyaku.{number}"), ""))
        .collect();
    client
        .act("TagQueue", json!({ "QueueUrl": url, "Tags": others }))
        .await;
    let (_, _, message) = client.refused("TagQueue", tag(&url, CAP, "5")).await;
    assert!(message.starts_with("Too many tags"), "{message}");
    assert_eq!(both(&mut client, &url, CAP).await, json!([null, null]));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tag_of_an_earlier_release_has_no_effect_until_it_is_written_again() {
    let (server, mut client, url) = start(json!({})).await;
    let record = server.node.catalogue().find(TenantId::DEFAULT, "q");
    let queue = record.unwrap().descriptor.id;
    let tags = [(CAP.into(), "5".into()), (RATE.into(), "fast".into())].into();
    server
        .node
        .tag_queue(TagQueue { queue, tags })
        .await
        .unwrap();

    client
        .act(
            "CreateQueue",
            json!({ "QueueName": "q", "tags": { RATE: "fast" } }),
        )
        .await;
    client.act(SET, set(&url, RATE, "1/1")).await;
    client.act("UntagQueue", untag(&url, RATE)).await;
    assert_eq!(both(&mut client, &url, RATE).await, json!([null, "1/1"]));
    assert_eq!(both(&mut client, &url, CAP).await, json!(["5", null]));
    client.act("TagQueue", tag(&url, CAP, "5")).await;
    assert_eq!(both(&mut client, &url, CAP).await, json!(["5", "5"]));
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn concurrent_changes_lose_no_tag_and_leave_each_equal_to_its_option() {
    let (server, mut client, url) = start(json!({})).await;
    let (mut second, mut third) = (server.client().await, server.client().await);
    tokio::join!(
        client.act("TagQueue", tag(&url, CAP, "5")),
        second.act("TagQueue", tag(&url, GROUP_CAP, "2")),
        third.ask(SET, set(&url, CAP, "6")),
    );
    assert_eq!(both(&mut client, &url, CAP).await, json!(["5", "5"]));
    assert_eq!(both(&mut client, &url, GROUP_CAP).await, json!(["2", "2"]));
}

#[tokio::test(crate = "seeded")]
async fn changing_an_option_by_its_tag_needs_the_permission_to_set_attributes() {
    let actions = ["sqs:CreateQueue", "sqs:TagQueue", "sqs:UntagQueue"];
    let policy =
        json!({ "Statement": [{ "Effect": "Allow", "Action": actions, "Resource": "*" }] });
    let server = server_with_user(&policy).await;
    server.node.finalize(false).await.unwrap();
    let mut client = server.client().await;
    let create = json!({ "QueueName": "q", "tags": { CAP: "5" } });
    let created = act(&mut client, BOB, "CreateQueue", create).await;
    let url = created["QueueUrl"].as_str().unwrap();
    act(&mut client, BOB, "TagQueue", tag(url, "team", "mail")).await;
    for (action, request) in [
        ("TagQueue", tag(url, CAP, "6")),
        ("UntagQueue", untag(url, CAP)),
    ] {
        let response = ask(&mut client, BOB, action, request).await;
        assert_eq!(code(&response), (403, "AccessDenied"));
        assert!(response.body.contains("sqs:setqueueattributes"));
    }
}
