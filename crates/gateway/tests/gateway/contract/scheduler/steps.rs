//! The steps that the Scheduler tables add to those of SNS and EventBridge.
//!
//! ```text
//! GET /schedules/s {body}   a request, also with POST, PUT and DELETE; the body is optional
//! schedule s {members}      CreateSchedule; by default it sends `m` to «q.arn» in 2199
//! update s {members}        UpdateSchedule, with the same defaults
//! fire s {target}           creates a schedule that is due since 2020-01-02T03:04:05Z
//! clock 57                  waits for this second of a minute, or without one for the next second;
//!                           «+3» is then three seconds later since the epoch, and «T+3» as `2026-01-02T03:04:05`
//! ```
//!
//! A member that is null is left unset. «scheduler» begins the ARNs of Alice, and «tags» the paths of her groups' tags.

use std::time::Duration;

use hikyaku_scheduler::expression::utc_text;
use serde_json::{Value, json};

use super::wire;
use crate::contract::sns::steps::{object, words};
use crate::contract::text::Known;
use crate::harness::TestServer;

/// The request of a step, if it is one of these.
pub fn request(word: &str, rest: &str, known: &Known) -> Option<http::Request<String>> {
    let [name, given] = words(rest);
    let (method, given) = match word {
        "GET" | "POST" | "PUT" | "DELETE" => {
            return Some(wire::request(word, &known.fill(name), known.fill(given)));
        }
        "schedule" => ("POST", object(given)),
        "update" => ("PUT", object(given)),
        "fire" => (
            "POST",
            json!({ "ScheduleExpression": "at(2020-01-02T03:04:05)", "Target": object(given) }),
        ),
        _ => return None,
    };
    let mut body = known.fill_value(&definition("«q.arn»", given));
    for name in ["StartDate", "EndDate"] {
        if let Some(seconds) = body[name].as_str() {
            body[name] = seconds.parse().unwrap();
        }
    }
    if let Some(input) = body
        .pointer_mut("/Target/Input")
        .filter(|input| input.is_object())
    {
        *input = input.to_string().into();
    }
    let path = format!("/schedules/{}", known.fill(name));
    Some(wire::request(method, &path, body.to_string()))
}

/// The body of a schedule: the defaults, changed by `given`.
pub fn definition(queue: &str, given: Value) -> Value {
    let mut body = json!({
        "ScheduleExpression": "at(2199-01-01T00:00:00)",
        "FlexibleTimeWindow": { "Mode": "OFF" },
        "Target": { "Arn": queue, "RoleArn": "arn:aws:iam::000000000000:role/r", "Input": "m" },
    });
    patch(&mut body, given);
    body
}

fn patch(value: &mut Value, changes: Value) {
    match (value, changes) {
        (Value::Object(members), Value::Object(changes)) => {
            for (name, change) in changes {
                patch(members.entry(name).or_insert(Value::Null), change);
            }
            members.retain(|_, member| !member.is_null());
        }
        (value, replacement) => *value = replacement,
    }
}

/// The step `clock`.
pub async fn clock(server: &TestServer, second: &str, known: &mut Known) {
    let now_ms = server.node.clock().wall_ms();
    let next = now_ms / 1_000 + 1;
    let start = next
        + second
            .parse()
            .map_or(0, |second: u64| (60 + second - next % 60) % 60);
    tokio::time::sleep(Duration::from_millis(start * 1_000 - now_ms)).await;
    for offset in -120..=240 {
        let seconds = start.saturating_add_signed(offset);
        known.name(format!("{offset:+}"), seconds.to_string());
        known.name(
            format!("T{offset:+}"),
            utc_text(seconds * 1_000).replace('Z', ""),
        );
    }
}
