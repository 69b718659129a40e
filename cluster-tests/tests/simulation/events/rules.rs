//! Rules with every kind of target, and a producer of events that also changes the rules.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::api::{arn, call_events, configure, timestamp};
use super::inbox::{FIFO, STANDARD, TOPIC};
use super::ledger::{Count, Expectation};
use crate::options::client::Client;

/// The default bus passes the details of events from this source to the inbox.
pub const TICK_SOURCE: &str = "ticks";

const BUS: &str = "orders";

/// The requests of the producer, their entries, and the pause after each.
const BATCHES: usize = 24;
const BATCH: usize = 2;
const PAUSE: Duration = Duration::from_millis(600);

/// A target whose label is `PREFIX VALUE ID`, with the value at `path`.
fn target(id: &str, prefix: &str, path: &str) -> Value {
    let mut target = match id {
        "bus" => return json!({ "Id": id, "Arn": arn("events", "event-bus/default") }),
        "detail" => {
            return json!({ "Id": id, "Arn": arn("sqs", STANDARD), "InputPath": "$.detail" });
        }
        "fifo" => {
            json!({ "Arn": arn("sqs", FIFO), "SqsParameters": { "MessageGroupId": "rules" } })
        }
        "topic" => json!({ "Arn": arn("sns", TOPIC) }),
        "missing" => {
            json!({ "Arn": arn("sqs", "missing"), "DeadLetterConfig": { "Arn": arn("sqs", STANDARD) } })
        }
        _ => json!({ "Arn": arn("sqs", STANDARD) }),
    };
    target["Id"] = json!(id);
    target["InputTransformer"] = json!({ "InputPathsMap": { "value": path }, "InputTemplate": format!("\"|{prefix} <value> {id}|\"") });
    target
}

fn put_targets(bus: &str, rule: &str, ids: &[&str]) -> Value {
    let targets: Vec<_> = ids
        .iter()
        .map(|id| target(id, "event", "$.detail.number"))
        .collect();
    json!({ "EventBusName": bus, "Rule": rule, "Targets": targets })
}

/// Creates the bus and the rules with patterns.
pub async fn create(mut client: Client) {
    configure(&mut client, "CreateEventBus", json!({ "Name": BUS })).await;
    let shop = json!({ "source": ["shop"] });
    let rules = [
        (BUS, "all", shop.clone(), vec!["fifo", "removed"]),
        (
            BUS,
            "even",
            json!({ "detail": { "is_even": [true] } }),
            vec!["topic", "bus"],
        ),
        (
            BUS,
            "odd",
            json!({ "detail": { "is_even": [false] } }),
            vec!["missing"],
        ),
        (BUS, "disabled", shop.clone(), vec!["disabled"]),
        ("default", "forwarded", shop, vec!["forwarded"]),
        (
            "default",
            "ticks",
            json!({ "source": [TICK_SOURCE] }),
            vec!["detail"],
        ),
    ];
    join_all(rules.map(async |(bus, name, pattern, targets)| {
        let mut client = client.clone();
        let rule =
            json!({ "EventBusName": bus, "Name": name, "EventPattern": pattern.to_string() });
        configure(&mut client, "PutRule", rule).await;
        configure(&mut client, "PutTargets", put_targets(bus, name, &targets)).await;
    }))
    .await;
}

/// The targets of the scheduled rule.
const SCHEDULED_TARGETS: [&str; 2] = ["queue", "fifo"];

pub async fn create_scheduled(mut client: Client, expression: &str) {
    configure(
        &mut client,
        "PutRule",
        json!({ "Name": "scheduled", "ScheduleExpression": expression }),
    )
    .await;
    let targets = SCHEDULED_TARGETS.map(|id| target(id, "rule", "$.time"));
    configure(
        &mut client,
        "PutTargets",
        json!({ "Rule": "scheduled", "Targets": targets }),
    )
    .await;
}

/// The labels of one tick of the scheduled rule.
pub fn tick_labels(tick: Duration) -> Vec<String> {
    SCHEDULED_TARGETS
        .map(|id| format!("rule {} {id}", timestamp(tick)))
        .into()
}

/// Puts each event once, and changes a rule after each quarter of them, usually through another node.
pub async fn produce(mut client: Client) -> Vec<Expectation> {
    let changes = [
        ("PutTargets", put_targets(BUS, "all", &["added"])),
        (
            "DisableRule",
            json!({ "EventBusName": BUS, "Name": "disabled" }),
        ),
        (
            "RemoveTargets",
            json!({ "EventBusName": BUS, "Rule": "all", "Ids": ["removed"] }),
        ),
    ];
    let mut expected: Vec<Expectation> = Vec::new();
    for batch in 0..BATCHES {
        let quarter = batch / (BATCHES / 4);
        if quarter > 0 && batch.is_multiple_of(BATCHES / 4) {
            let (action, request) = changes[quarter - 1].clone();
            configure(&mut client.clone(), action, request).await;
        }
        let numbers = batch * BATCH..(batch + 1) * BATCH;
        let entries: Vec<_> = numbers.clone().map(entry).collect();
        let response = call_events(&mut client, "PutEvents", &json!({ "Entries": entries })).await;
        let acknowledged = response.ok().map(|()| client.now());
        expected.extend(numbers.flat_map(|number| expectations(number, quarter, acknowledged)));
        sleep(PAUSE).await;
    }
    expected
}

fn entry(number: usize) -> Value {
    let detail = json!({ "number": number, "is_even": number.is_multiple_of(2) });
    json!({ "EventBusName": BUS, "Source": "shop", "DetailType": "order", "Detail": detail.to_string() })
}

/// An event without a response can be stored after any later change.
fn expectations(number: usize, quarter: usize, acknowledged: Option<Duration>) -> Vec<Expectation> {
    let expect = |targets: &[&str], count| Expectation {
        labels: targets
            .iter()
            .map(|id| format!("event {number} {id}"))
            .collect(),
        count: acknowledged.map_or(Count::AllOrNone, |_| count),
        due: Duration::ZERO,
        acknowledged,
    };
    let mut expected = vec![match number.is_multiple_of(2) {
        true => expect(&["fifo", "topic", "forwarded"], Count::All),
        false => expect(&["fifo", "missing"], Count::All),
    }];
    for (id, is_active) in [
        ("added", quarter >= 1),
        ("disabled", quarter < 2),
        ("removed", quarter < 3),
    ] {
        expected.push(expect(
            &[id],
            if is_active { Count::All } else { Count::None },
        ));
    }
    expected
}
