//! The worst cases of EventBridge.

use hikyaku_events::action::Action;
use serde_json::{Value, json};

use crate::meter;
use crate::requests::{arn, costly_objects, events, sqs, tag_keys, tag_list};
use crate::world::World;

#[test]
fn every_action_keeps_its_budgets() {
    meter::run(async {
        let mut world = World::start().await;
        world
            .prepare(sqs("CreateQueue", &json!({ "QueueName": "q" })))
            .await;
        // This build checks the whole metadata after each change, so the large buses come last.
        let (lists, others): (Vec<_>, Vec<_>) = Action::ALL
            .into_iter()
            .partition(|action| action.name().starts_with("List"));
        for action in others {
            measure(&mut world, action).await;
        }
        add_rules(
            &world,
            "listed",
            100,
            &pattern(200),
            |_| json!({ "Arn": arn("sqs", "q") }),
        )
        .await;
        for action in lists {
            measure(&mut world, action).await;
        }

        // 3,800 conditions, which the index has to test in turn.
        add_rules(&world, "conditions", 19, &pattern(200), |_| Value::Null).await;
        let everything = &json!({ "source": ["s"] }).to_string();
        add_rules(
            &world,
            "forwarding",
            20,
            everything,
            |_| json!({ "Arn": arn("events", "event-bus/conditions") }),
        )
        .await;
        world
            .measure("forwarding to many conditions", |_| {
                events("PutEvents", &put("forwarding", r#"{"k":"v"}"#))
            })
            .await;
        add_rules(&world, "transforming", 20, everything, |number| {
            let template = format!("[{number}{}]", ",<k>".repeat(19));
            json!({ "Arn": arn("sqs", "q"), "InputTransformer": { "InputPathsMap": { "k": "$.detail.k" }, "InputTemplate": template } })
        })
        .await;
        world
            .measure("a test of many values", |_| {
                events("TestEventPattern", &pattern_test(1, 900_000))
            })
            .await;
        let detail = json!({ "k": "x".repeat(2_000) }).to_string();
        world
            .measure("many transformers", |_| {
                events("PutEvents", &put("transforming", &detail))
            })
            .await;
        world.finish();
    });
}

/// So many conditions that match nothing.
fn pattern(conditions: usize) -> String {
    let conditions = (0..conditions).map(|number| json!({ "suffix": number.to_string() }));
    json!({ "detail": { "k": conditions.collect::<Value>() } }).to_string()
}

/// Creates a bus with the rules `0`, `1` and so on. Each has five targets, unless `target` is null.
pub async fn add_rules(
    world: &World,
    bus: &str,
    count: usize,
    pattern: &str,
    target: impl Fn(usize) -> Value,
) {
    world
        .prepare(events(
            "CreateEventBus",
            &json!({ "Name": bus, "Tags": tag_list() }),
        ))
        .await;
    for rule in 0..count {
        let members =
            json!({ "EventBusName": bus, "Name": rule.to_string(), "EventPattern": pattern });
        world.prepare(events("PutRule", &members)).await;
        if !target(0).is_null() {
            world
                .prepare(events("PutTargets", &targets(bus, rule, &target)))
                .await;
        }
    }
}

pub fn targets(bus: &str, rule: usize, target: impl Fn(usize) -> Value) -> Value {
    let targets = (0..5).map(|position| {
        let mut target = target(5 * rule + position);
        target["Id"] = position.to_string().into();
        target
    });
    json!({ "EventBusName": bus, "Rule": rule.to_string(), "Targets": targets.collect::<Value>() })
}

pub fn put(bus: &str, detail: &str) -> Value {
    json!({ "Entries": [{ "EventBusName": bus, "Source": "s", "DetailType": "d", "Detail": detail }] })
}

/// The most paths, and the template with the most placeholders. Those stand for `$.detail.k`.
pub fn costly_transformer() -> Value {
    let mut paths: Value = (1..100)
        .map(|number| (format!("p{number}"), format!("${}", ".k".repeat(127))))
        .collect();
    paths["p0"] = "$.detail.k".into();
    json!({ "InputPathsMap": paths, "InputTemplate": format!("[0{}]", ",<p0>".repeat(1_600)) })
}

fn pattern_test(conditions: usize, bytes: usize) -> Value {
    let [_, values] = costly_objects(bytes);
    let event = format!(
        r#"{{"id":"","account":"","source":"","time":"","region":"","detail-type":"","detail":{values}}}"#
    );
    json!({ "EventPattern": pattern(conditions), "Event": event })
}

async fn measure(world: &mut World, action: Action) {
    let bus = action.name();
    let rules = if action == Action::DeleteEventBus {
        0
    } else {
        1
    };
    let target = |_| match action {
        Action::RemoveTargets | Action::ListTargetsByRule => {
            json!({ "Arn": arn("sqs", "q"), "Input": format!("{:?}", "x".repeat(8_000)) })
        }
        _ => Value::Null,
    };
    add_rules(world, bus, rules, &pattern(200), target).await;
    let bus_arn = &arn("events", &format!("event-bus/{bus}"));
    let members: Box<dyn Fn(usize) -> Value> = match action {
        Action::CreateEventBus => Box::new(
            |call| json!({ "Name": format!("new{call}"), "Description": "d".repeat(512), "Tags": tag_list() }),
        ),
        Action::DeleteEventBus | Action::DescribeEventBus | Action::UpdateEventBus => {
            Box::new(|_| json!({ "Name": bus, "Description": "d".repeat(512) }))
        }
        Action::DeleteRule | Action::DescribeRule | Action::DisableRule | Action::EnableRule => {
            Box::new(|_| json!({ "EventBusName": bus, "Name": "0" }))
        }
        Action::ListEventBuses | Action::ListRuleNamesByTarget | Action::ListRules => {
            Box::new(|_| json!({ "EventBusName": "listed", "TargetArn": arn("sqs", "other") }))
        }
        Action::ListTagsForResource | Action::TagResource | Action::UntagResource => Box::new(
            |_| json!({ "ResourceARN": bus_arn, "Tags": tag_list(), "TagKeys": tag_keys() }),
        ),
        Action::PutEvents => {
            // With so many targets, an event waits for its turn while it is parsed.
            let target = |_| json!({ "Arn": arn("sqs", "q"), "Input": "0" });
            add_rules(world, "wide", 20, r#"{"source":["s"]}"#, target).await;
            let [dots, _] = costly_objects(1_000_000);
            Box::new(move |_| put("wide", &dots))
        }
        Action::PutRule => Box::new(
            |call| json!({ "EventBusName": bus, "Name": format!("new{call}"), "EventPattern": pattern(200), "Tags": tag_list() }),
        ),
        Action::PutTargets => Box::new(|_| {
            targets(
                bus,
                0,
                |_| json!({ "Arn": arn("sqs", "q"), "InputTransformer": costly_transformer() }),
            )
        }),
        Action::RemoveTargets | Action::ListTargetsByRule => Box::new(
            |_| json!({ "EventBusName": bus, "Rule": "0", "Ids": ["0", "1", "2", "3", "4"] }),
        ),
        Action::TestEventPattern => Box::new(|_| pattern_test(200, 4_000)),
    };
    world.measure(bus, |call| events(bus, &members(call))).await;
}
