//! Tags in authorisation: every path to a queue sees the queue's tags, and tagging a new resource needs its own permission.

use serde_json::{Value, json};

use crate::contract::scheduler::{steps, wire};
use crate::harness::Answer;
use crate::signers::{ALICE, BOB, Signer, ask, send_signed};
use crate::tenant_isolation::arn_of;
use crate::topics::access::{RESTRICTED, restrict};
use crate::topics::fixture::{Fixture, open_to_all};

/// A server whose restricted key may send to the queues with the tag `access=open`, but not to those with `access=closed`.
/// `effect` is that of the statement with the condition.
async fn start_with_condition(effect: &str) -> Fixture {
    let fixture = Fixture::start().await;
    let (unconditional, value) = match effect {
        "Allow" => (json!(["sns:*", "events:*", "scheduler:*"]), "open"),
        _ => (json!("*"), "closed"),
    };
    let condition = json!({ "StringEquals": { "aws:ResourceTag/access": value } });
    let statements = json!([
        { "Effect": "Allow", "Action": unconditional, "Resource": "*" },
        { "Effect": effect, "Action": "sqs:SendMessage", "Resource": "*", "Condition": condition },
    ]);
    restrict(&fixture, statements).await;
    let rule = json!({ "Name": "r", "EventPattern": { "source": ["s"] } });
    fixture.events(BOB, "PutRule", rule).await;
    fixture
}

/// Creates a queue whose tag `access` has the queue's name as its value. Returns the queue's ARN.
async fn create_queue(fixture: &Fixture, owner: Signer, name: &str, attributes: Value) -> String {
    let members =
        json!({ "QueueName": name, "Attributes": attributes, "tags": { "access": name } });
    fixture.operate(owner, "CreateQueue", members).await;
    arn_of(owner, name)
}

async fn post_to_scheduler(fixture: &Fixture, path: &str, body: Value) -> Answer {
    let request = wire::request("POST", path, body.to_string());
    send_signed(
        &mut fixture.0.client().await,
        RESTRICTED,
        "scheduler",
        request,
    )
    .await
}

/// Whether the restricted key may subscribe a queue, and make it the dead-letter queue of a subscription that always fails.
async fn may_subscribe(fixture: &Fixture, topic: &str, queue: &str) -> [bool; 2] {
    let members = json!({ "TopicArn": topic, "Protocol": "sqs", "Endpoint": queue });
    let as_endpoint = fixture.try_sns(RESTRICTED, "Subscribe", members).await;
    let failing = fixture.subscribe(BOB, topic, &arn_of(BOB, "missing")).await;
    let members = json!({
        "SubscriptionArn": failing, "AttributeName": "RedrivePolicy", "AttributeValue": { "deadLetterTargetArn": queue },
    });
    let for_dead_letters = fixture
        .try_sns(RESTRICTED, "SetSubscriptionAttributes", members)
        .await;
    [as_endpoint.is_ok(), for_dead_letters.is_ok()]
}

/// Whether the restricted key may make a queue the target of a rule, and of a schedule.
async fn may_target(fixture: &Fixture, queue: &str) -> [bool; 2] {
    let members = json!({ "Rule": "r", "Targets": [{ "Id": "t", "Arn": queue }] });
    let by_rule = fixture.try_events(RESTRICTED, "PutTargets", members).await;
    let path = format!("/schedules/{}", queue.replace(':', "-"));
    let by_schedule = post_to_scheduler(fixture, &path, steps::definition(queue, json!({}))).await;
    [by_rule.is_ok(), by_schedule.status == 200]
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_condition_on_a_tag_applies_to_subscribed_queues_and_their_dead_letter_queues() {
    for effect in ["Allow", "Deny"] {
        let fixture = start_with_condition(effect).await;
        for (name, copies) in [("open", 2), ("closed", 0)] {
            let queue = create_queue(&fixture, BOB, name, json!({})).await;
            let topic = fixture.topic(BOB, name).await;
            let is_accepted = effect == "Allow" || name == "open";
            assert_eq!(
                may_subscribe(&fixture, &topic, &queue).await,
                [is_accepted; 2]
            );
            fixture.publish(BOB, &topic, "m").await.unwrap();
            assert_eq!(
                fixture.drain(BOB, name).await.len(),
                copies,
                "{effect} {name}"
            );
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_deny_on_a_tag_rejects_a_subscription_although_the_queue_accepts_the_topic() {
    let fixture = start_with_condition("Deny").await;
    let topic = fixture.topic(BOB, "t").await;
    for owner in [BOB, ALICE] {
        for (name, is_allowed) in [("open", true), ("closed", false)] {
            let queue = create_queue(&fixture, owner, name, open_to_all("sqs:SendMessage")).await;
            assert_eq!(
                may_subscribe(&fixture, &topic, &queue).await,
                [is_allowed; 2],
                "{queue}"
            );
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_key_needs_no_permission_to_send_to_a_queue_that_accepts_the_topic_but_must_not_be_denied()
 {
    let fixture = Fixture::start().await;
    let statements = json!([
        { "Effect": "Allow", "Action": ["sns:Subscribe", "sns:SetSubscriptionAttributes"], "Resource": "*" },
        { "Effect": "Deny", "Action": "sqs:*", "Resource": arn_of(BOB, "closed") },
    ]);
    restrict(&fixture, statements).await;
    for (name, copies) in [("open", 2), ("closed", 0)] {
        let topic = fixture.topic(BOB, name).await;
        let queue = fixture.queue(BOB, name, &topic).await;
        assert_eq!(
            may_subscribe(&fixture, &topic, &queue).await,
            [copies > 0; 2]
        );
        fixture.publish(BOB, &topic, "m").await.unwrap();
        assert_eq!(fixture.drain(BOB, name).await.len(), copies);
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_denied_key_may_repeat_only_a_confirmed_subscription() {
    let fixture = start_with_condition("Deny").await;
    let topic = fixture.topic(BOB, "t").await;
    for (owner, is_confirmed) in [(BOB, true), (ALICE, false)] {
        let queue = create_queue(&fixture, owner, "closed", open_to_all("sqs:SendMessage")).await;
        fixture.subscribe(BOB, &topic, &queue).await;
        let members = json!({ "TopicArn": topic, "Protocol": "sqs", "Endpoint": queue });
        let repeated = fixture.try_sns(RESTRICTED, "Subscribe", members).await;
        assert_eq!(repeated.is_ok(), is_confirmed, "{queue}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_condition_on_a_tag_applies_to_the_targets_of_any_tenant() {
    for effect in ["Allow", "Deny"] {
        let fixture = start_with_condition(effect).await;
        for (owner, attributes) in [(BOB, json!({})), (ALICE, open_to_all("sqs:SendMessage"))] {
            for (name, is_allowed) in [("open", true), ("closed", false)] {
                let queue = create_queue(&fixture, owner, name, attributes.clone()).await;
                assert_eq!(
                    may_target(&fixture, &queue).await,
                    [is_allowed; 2],
                    "{effect} {queue}"
                );
            }
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_condition_does_not_reveal_the_tags_of_a_private_queue() {
    let fixture = start_with_condition("Allow").await;
    let private = create_queue(&fixture, ALICE, "open", json!({})).await;
    for queue in [private, arn_of(ALICE, "missing")] {
        assert_eq!(may_target(&fixture, &queue).await, [false; 2], "{queue}");
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn creating_a_resource_with_tags_needs_the_permission_to_set_them() {
    let fixture = Fixture::start().await;
    let statements = json!([
        { "Effect": "Allow", "Action": "*", "Resource": "*" },
        {
            "Effect": "Deny", "Resource": "*",
            "Action": ["sqs:TagQueue", "sns:TagResource", "events:TagResource", "scheduler:TagResource"],
            "Condition": { "Null": { "aws:RequestTag/team": "true" } },
        },
    ]);
    restrict(&fixture, statements).await;
    for (tag, is_allowed) in [(None, true), (Some("team"), true), (Some("other"), false)] {
        let name = tag.unwrap_or("untagged");
        let mut members = json!({ "Name": name, "EventPattern": { "source": ["s"] } });
        let mut queue = json!({ "QueueName": name });
        let mut group = json!({});
        if let Some(key) = tag {
            members["Tags"] = json!([{ "Key": key, "Value": "v" }]);
            group["Tags"] = members["Tags"].clone();
            queue["tags"] = json!({ key: "v" });
        }
        let queue = ask(
            &mut fixture.0.client().await,
            RESTRICTED,
            "CreateQueue",
            queue,
        )
        .await;
        let group = post_to_scheduler(&fixture, &format!("/schedule-groups/{name}"), group).await;
        let topic = fixture
            .try_sns(RESTRICTED, "CreateTopic", members.clone())
            .await;
        let bus = fixture
            .try_events(RESTRICTED, "CreateEventBus", members.clone())
            .await;
        let rule = fixture.try_events(RESTRICTED, "PutRule", members).await;

        let mut errors = Vec::new();
        errors.extend(
            [queue, group].map(|response| (response.status != 200).then_some(response.body)),
        );
        errors.extend([topic, bus, rule].map(|result| result.err().map(|(_, message)| message)));
        for error in &errors {
            let names_tagging = error
                .as_ref()
                .map(|message| message.to_lowercase().contains(":tag"));
            assert_eq!(
                names_tagging,
                (!is_allowed).then_some(true),
                "{name}: {errors:?}"
            );
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_tag_that_a_restore_marked_as_unknown_gives_no_access() {
    for effect in ["Allow", "Deny"] {
        let fixture = start_with_condition(effect).await;
        for (name, value) in [
            ("open", "open"),
            ("marked", hikyaku_metadata::UNKNOWN_TAG_VALUE),
        ] {
            let members = json!({ "QueueName": name, "tags": { "access": value } });
            fixture.operate(BOB, "CreateQueue", members).await;
            assert_eq!(
                may_target(&fixture, &arn_of(BOB, name)).await,
                [name == "open"; 2],
                "{effect} {name}"
            );
        }
    }
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn no_tag_gives_access_if_a_restore_marked_all_tags_as_unknown() {
    for effect in ["Allow", "Deny"] {
        let fixture = start_with_condition(effect).await;
        let tags = json!({ "access": "open", "hikyaku:all-tags": "hikyaku:unknown" });
        let members = json!({ "QueueName": "marked", "tags": tags });
        fixture.operate(BOB, "CreateQueue", members).await;
        assert_eq!(
            may_target(&fixture, &arn_of(BOB, "marked")).await,
            [false; 2],
            "{effect}"
        );
    }
}
