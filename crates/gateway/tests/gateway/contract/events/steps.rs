//! The steps that the EventBridge tables add to those of SNS. Each is one request, and may have an expectation.
//!
//! ```text
//! > events:Action {members}   a request
//! bus b {members}             CreateEventBus: «b» is its name, which is b, and «b.arn» its ARN
//! rule r {members}            PutRule, likewise; unless it has a schedule, the pattern defaults to the source `s`
//! target r {target}           PutTargets; the id defaults to `t`, and the ARN to «q.arn»
//! template text               the same for r with this template, in which <v> is $.detail.v
//! event {entry}               PutEvents; by default with the source `s`, the type `d` and an empty detail
//! pattern text                PutRule with this pattern, as it is written
//! matches {members}           TestEventPattern of that pattern, whose result is true; `misses` if it is false
//! invalid reason              short for the error of an invalid pattern
//! ✗ text                      short for `! ValidationException text`
//! violates member value text  the same for a constraint: `Member must text`
//! ```
//!
//! A member that is null is left unset. «events» begins the ARNs of Alice.

use serde_json::{Value, json};

use crate::contract::sns::steps::{object, words};
use crate::contract::text::Known;

/// The action and the members of a step, if it is one of these. `prefix` begins the caller's ARNs.
pub fn expand(word: &str, rest: &str, prefix: &str, known: &mut Known) -> Option<(String, Value)> {
    let [name, given] = words(rest);
    let (action, members) = match word {
        "bus" => {
            let name = known.fill(name);
            known.name(&name, &name);
            known.name(format!("{name}.arn"), format!("{prefix}:event-bus/{name}"));
            ("CreateEventBus", merged(json!({ "Name": name }), given))
        }
        "rule" => {
            let name = known.fill(name);
            let pattern = object(given)["ScheduleExpression"]
                .is_null()
                .then_some(r#"{"source":["s"]}"#);
            let members = merged(json!({ "Name": name, "EventPattern": pattern }), given);
            let bus = known.fill(members["EventBusName"].as_str().unwrap_or("default"));
            let arn = format!("{prefix}:rule/{}/{name}", bus.rsplit('/').next().unwrap());
            known.name(&name, &name);
            known.name(format!("{name}.arn"), arn.replace("/default/", "/"));
            known.name(format!("{name}.bus"), bus);
            ("PutRule", members)
        }
        "target" => {
            let name = known.fill(name);
            let target = merged(json!({ "Id": "t", "Arn": "«q.arn»" }), given);
            let bus = format!("«{name}.bus»");
            (
                "PutTargets",
                json!({ "Rule": name, "EventBusName": bus, "Targets": [target] }),
            )
        }
        "template" => {
            let transformer =
                json!({ "InputPathsMap": { "v": "$.detail.v" }, "InputTemplate": rest });
            let rest = format!("r {}", json!({ "InputTransformer": transformer }));
            return expand("target", &rest, prefix, known);
        }
        "event" => {
            let entry = json!({ "Source": "s", "DetailType": "d", "Detail": "{}" });
            ("PutEvents", json!({ "Entries": [merged(entry, rest)] }))
        }
        "pattern" => {
            known.name("pattern", known.fill(rest));
            (
                "PutRule",
                json!({ "Name": "pattern", "EventPattern": "«pattern»" }),
            )
        }
        "matches" | "misses" => {
            let required = r#"{"id":"i","account":"a","source":"s","time":"t","region":"r","detail-type":"d","#;
            let event = known.fill(rest).replacen('{', required, 1);
            (
                "TestEventPattern",
                json!({ "EventPattern": "«pattern»", "Event": event }),
            )
        }
        _ => return None,
    };
    Some((format!("events:{action}"), members))
}

fn merged(mut defaults: Value, given: &str) -> Value {
    let members = defaults.as_object_mut().unwrap();
    members.append(object(given).as_object_mut().unwrap());
    members.retain(|_, value| !value.is_null());
    defaults
}
