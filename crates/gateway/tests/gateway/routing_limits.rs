//! Topics of other tenants that would take an event beyond its limits.

use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use hikyaku_cluster::LaneCopies;
use hikyaku_delivery::routing::{Origin, Routing, RoutingError};
use hikyaku_metadata::SourceKind;
use hikyaku_sqs::message::stored::MessageId;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::routing::{queue, rule, statistics_of};
use crate::signers::{ALICE, BOB};
use crate::tenant_isolation::arn_of;
use crate::topics::fixture::{Fixture, open_to_all, tenant};

#[tokio::test(crate = "seeded", start_paused = true)]
async fn expensive_filters_of_another_tenants_topic_do_not_stop_a_bus_that_skips() {
    let fixture = Fixture::start().await;
    let members = json!({ "Name": "inbound", "Attributes": open_to_all("sns:Publish") });
    let topic = fixture.sns(BOB, "CreateTopic", members).await["TopicArn"].take();
    let filter = json!({ "a": Vec::from_iter(0..150) }).to_string();
    for number in 0..50 {
        let members = json!({
            "TopicArn": topic, "Protocol": "sqs", "Endpoint": arn_of(BOB, &format!("q{number}")),
            "Attributes": { "FilterPolicyScope": "MessageBody", "FilterPolicy": filter },
        });
        fixture.sns(BOB, "Subscribe", members).await;
    }
    let free = queue(&fixture, ALICE, "free").await;
    let targets = json!([{ "Id": "a", "Arn": topic }, { "Id": "b", "Arn": free, "Input": "1" }]);
    rule(&fixture, "default", "r", targets).await;
    let detail = json!({ "a": vec![0; 100_000] }).to_string();

    for (value, failed) in [("Reject", 1), ("Skip", 0)] {
        let bus = json!({ "Name": "default", "Attributes": { "Hikyaku.OnFullSubscriber": value } });
        fixture.operate(ALICE, "UpdateBus", bus).await;
        let event = json!({ "Entries": [{ "Source": "r", "DetailType": "d", "Detail": detail }] });
        let output = fixture.events(ALICE, "PutEvents", event).await;
        assert_eq!(output["FailedEntryCount"], failed, "{output}");
    }

    assert_eq!(fixture.drain(ALICE, "free").await, ["1"]);
    let statistics = statistics_of(&fixture, "default").await;
    assert_eq!(statistics.rules["r"].targets["a"].counts.failed, 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn many_subscriptions_of_another_tenants_topic_do_not_stop_a_bus_that_skips() {
    let fixture = Fixture::start().await;
    let members = json!({ "Name": "large", "Attributes": open_to_all("sns:Publish") });
    let large = fixture.sns(BOB, "CreateTopic", members).await["TopicArn"].take();
    for number in 0..150 {
        let endpoint = arn_of(BOB, &format!("q{number}"));
        let members = json!({ "TopicArn": large, "Protocol": "sqs", "Endpoint": endpoint });
        fixture.sns(BOB, "Subscribe", members).await;
    }
    // 22 rules with 5 targets of 150 subscriptions need 16,500 copies.
    for number in 0..22 {
        let name = format!("large{number}");
        let members = json!({ "Name": name, "EventPattern": { "source": ["r"] } });
        fixture.events(ALICE, "PutRule", members).await;
        let targets = ["a", "b", "c", "d", "e"].map(|id| json!({ "Id": id, "Arn": large }));
        let members = json!({ "Rule": name, "Targets": targets });
        fixture.events(ALICE, "PutTargets", members).await;
    }
    let members = json!({ "Name": "small", "Attributes": open_to_all("sns:Publish") });
    let small = fixture.sns(BOB, "CreateTopic", members).await["TopicArn"].take();
    let small = small.as_str().unwrap();
    let subscriber = fixture.queue(BOB, "subscriber", small).await;
    fixture.subscribe(BOB, small, &subscriber).await;
    let free = queue(&fixture, ALICE, "free").await;
    let targets = json!([
        { "Id": "a", "Arn": small, "Input": "1" },
        { "Id": "b", "Arn": free, "Input": "1" },
    ]);
    rule(&fixture, "default", "r", targets).await;

    for (value, failed) in [("Reject", 1), ("Skip", 0)] {
        let bus = json!({ "Name": "default", "Attributes": { "Hikyaku.OnFullSubscriber": value } });
        fixture.operate(ALICE, "UpdateBus", bus).await;
        let event = json!({ "Entries": [{ "Source": "r", "DetailType": "d", "Detail": "{}" }] });
        let output = fixture.events(ALICE, "PutEvents", event).await;
        assert_eq!(output["FailedEntryCount"], failed, "{output}");
    }

    assert_eq!(fixture.drain(ALICE, "free").await, ["1"]);
    assert_eq!(fixture.drain(BOB, "subscriber").await, ["1"]);
    let statistics = statistics_of(&fixture, "default").await;
    let targets = statistics
        .rules
        .values()
        .flat_map(|rule| rule.targets.values());
    assert_eq!(targets.filter(|target| target.counts.failed > 0).count(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_bus_that_skips_rejects_an_event_whose_own_payloads_are_too_large() {
    let fixture = Fixture::start().await;
    let members = json!({ "Name": "small", "Attributes": open_to_all("sns:Publish") });
    let topic = fixture.sns(BOB, "CreateTopic", members).await["TopicArn"].take();
    let topic = topic.as_str().unwrap();
    let subscriber = fixture.queue(BOB, "subscriber", topic).await;
    fixture.subscribe(BOB, topic, &subscriber).await;
    // 4 rules with 5 targets need 20 payloads of 240 kB.
    for number in 0..4 {
        let name = format!("r{number}");
        let members = json!({ "Name": name, "EventPattern": { "source": ["r"] } });
        fixture.events(ALICE, "PutRule", members).await;
        let targets = ["a", "b", "c", "d", "e"].map(|id| json!({ "Id": id, "Arn": topic }));
        let members = json!({ "Rule": name, "Targets": targets });
        fixture.events(ALICE, "PutTargets", members).await;
    }
    let bus = json!({ "Name": "default", "Attributes": { "Hikyaku.OnFullSubscriber": "Skip" } });
    fixture.operate(ALICE, "UpdateBus", bus).await;

    let detail = json!({ "a": "x".repeat(240_000) }).to_string();
    let event = json!({ "Entries": [{ "Source": "r", "DetailType": "d", "Detail": detail }] });
    let output = fixture.events(ALICE, "PutEvents", event).await;

    assert_eq!(output["FailedEntryCount"], 1, "{output}");
    assert!(fixture.drain(BOB, "subscriber").await.is_empty());
    assert!(cost_of_rejected_event(&fixture, &detail).await > 0);
}

/// What the routing of an event that is too large for Alice's bus adds to her fair share.
async fn cost_of_rejected_event(fixture: &Fixture, detail: &str) -> usize {
    let catalogue = fixture.0.node.catalogue();
    let bus = catalogue
        .source(SourceKind::Bus, tenant(ALICE), "default")
        .unwrap();
    let origin = Origin {
        id: MessageId([0; 16]),
        base_url: "",
        trace_header: None,
    };
    let cost = AtomicUsize::new(0);
    let routing = Routing::new(&fixture.0.delivery, &bus).counting_cost(&cost);
    let event = format!(r#"{{"source":"r","detail":{detail}}}"#);
    let result = routing.event(&event, origin).await;
    assert_eq!(result.err(), Some(RoutingError::TooLarge));
    cost.into_inner()
}

/// Alice's bus skips. Its targets are her queue `free`, and a topic of Bob with the queues `q0`, `q1` and so on.
async fn start_with_topic_of_bob(subscriptions: usize) -> Fixture {
    let fixture = Fixture::start().await;
    let members = json!({ "Name": "inbound", "Attributes": open_to_all("sns:Publish") });
    let topic = fixture.sns(BOB, "CreateTopic", members).await["TopicArn"].take();
    let topic = topic.as_str().unwrap();
    for number in 0..subscriptions {
        let subscriber = fixture.queue(BOB, &format!("q{number}"), topic).await;
        fixture.subscribe(BOB, topic, &subscriber).await;
    }
    let free = queue(&fixture, ALICE, "free").await;
    let targets = json!([{ "Id": "a", "Arn": free, "Input": "1" }, { "Id": "b", "Arn": topic }]);
    rule(&fixture, "default", "r", targets).await;
    let bus = json!({ "Name": "default", "Attributes": { "Hikyaku.OnFullSubscriber": "Skip" } });
    fixture.operate(ALICE, "UpdateBus", bus).await;
    // The node learns that both tenants are active.
    sleep(Duration::from_secs(3)).await;
    fixture
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_bus_that_skips_delivers_to_the_topic_of_a_throttled_tenant() {
    let fixture = start_with_topic_of_bob(11).await;
    // These copies take 11 s.
    let copies = LaneCopies {
        owner: tenant(BOB),
        count: 55_000,
        is_skippable: false,
    };
    fixture.0.node.pace_copies(tenant(BOB), &[copies]).unwrap();

    let event = json!({ "Entries": [{ "Source": "r", "DetailType": "d", "Detail": "{}" }] });
    let output = fixture.events(ALICE, "PutEvents", event).await;

    assert_eq!(output["FailedEntryCount"], 0, "{output}");
    assert_eq!(fixture.drain(ALICE, "free").await, ["1"]);
    assert_eq!(fixture.drain(BOB, "q0").await.len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn copies_through_another_tenants_topic_delay_only_the_events_for_that_tenant() {
    let fixture = start_with_topic_of_bob(20).await;
    assert_only_events_for_bob_wait(&fixture, "default").await;
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn copies_of_a_forwarded_event_delay_only_the_events_for_the_topics_owner() {
    let fixture = start_with_topic_of_bob(20).await;
    fixture
        .events(ALICE, "CreateEventBus", json!({ "Name": "outer" }))
        .await;
    let default_bus = fixture.events(ALICE, "DescribeEventBus", json!({})).await;
    for source in ["r", "own"] {
        let targets = json!([{ "Id": "bus", "Arn": default_bus["Arn"] }]);
        rule(&fixture, "outer", source, targets).await;
    }
    assert_only_events_for_bob_wait(&fixture, "outer").await;
}

/// Puts a large event for Bob's topic on `bus`, and then measures how long small events wait.
async fn assert_only_events_for_bob_wait(fixture: &Fixture, bus: &str) {
    let own = queue(fixture, ALICE, "own").await;
    // The first copy of an event is free, so the rule needs two targets.
    let targets = json!([{ "Id": "a", "Arn": own }, { "Id": "b", "Arn": own }]);
    rule(fixture, "default", "own", targets).await;
    let time_to_put = async |source: &str, bytes: usize| {
        let detail = json!({ "a": "x".repeat(bytes) }).to_string();
        let entry =
            json!({ "EventBusName": bus, "Source": source, "DetailType": "d", "Detail": detail });
        let began = Instant::now();
        let output = fixture
            .events(ALICE, "PutEvents", json!({ "Entries": [entry] }))
            .await;
        assert_eq!(output["FailedEntryCount"], 0, "{output}");
        began.elapsed()
    };

    // These copies take 470 ms, which is 220 ms more than the burst.
    time_to_put("r", 120_000).await;
    let to_own_queue = time_to_put("own", 1).await;
    let to_topic = time_to_put("r", 1).await;

    let limit = Duration::from_millis(100);
    assert!(to_own_queue < limit, "{to_own_queue:?}, {to_topic:?}");
    assert!(to_topic > limit, "{to_own_queue:?}, {to_topic:?}");
}

/// The fewest subscriptions of a wide topic.
const WIDE: usize = 101;

/// Alice's copies for Bob that take 100 s.
fn many_copies_for_bob() -> LaneCopies {
    LaneCopies {
        owner: tenant(BOB),
        count: 500_000,
        is_skippable: false,
    }
}

async fn put_small_event(fixture: &Fixture) {
    let event = json!({ "Entries": [{ "Source": "r", "DetailType": "d", "Detail": "{}" }] });
    let output = fixture.events(ALICE, "PutEvents", event).await;
    assert_eq!(output["FailedEntryCount"], 0, "{output}");
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_wide_topic_does_not_throttle_the_other_targets_of_a_bus_that_skips() {
    let fixture = start_with_topic_of_bob(WIDE).await;
    let copies = [many_copies_for_bob()];
    fixture.0.node.pace_copies(tenant(ALICE), &copies).unwrap();

    put_small_event(&fixture).await;

    assert_eq!(fixture.drain(ALICE, "free").await, ["1"]);
    assert_eq!(fixture.drain(BOB, "q0").await.len(), 1);
}

#[tokio::test(crate = "seeded", start_paused = true)]
async fn a_wide_topic_that_is_far_behind_is_left_out_only_with_skip_and_other_receivers() {
    let fixture = start_with_topic_of_bob(WIDE).await;
    let copies = LaneCopies {
        is_skippable: true,
        ..many_copies_for_bob()
    };
    fixture
        .0
        .node
        .pace_copies(tenant(ALICE), &[copies])
        .unwrap();

    for value in ["Reject", "Skip"] {
        let bus = json!({ "Name": "default", "Attributes": { "Hikyaku.OnFullSubscriber": value } });
        fixture.operate(ALICE, "UpdateBus", bus).await;
        put_small_event(&fixture).await;
        let statistics = statistics_of(&fixture, "default").await;
        let failed = statistics.rules["r"].targets["b"].counts.failed;
        assert_eq!(failed > 0, value == "Skip", "{value}");
    }
    assert_eq!(fixture.drain(ALICE, "free").await, ["1", "1"]);
    assert_eq!(fixture.drain(BOB, "q0").await.len(), 1);

    let own_target = json!({ "Rule": "r", "Ids": ["a"] });
    fixture.events(ALICE, "RemoveTargets", own_target).await;
    put_small_event(&fixture).await;
    assert_eq!(fixture.drain(BOB, "q0").await.len(), 1);
}
