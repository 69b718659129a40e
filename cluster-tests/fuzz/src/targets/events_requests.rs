//! EventBridge requests, and the paths and templates of targets.
//!
//! What is stored can be read again, and a path selects valid JSON from any event.

use hikyaku_aws::protocol::Input;
use hikyaku_events::action::Action;
use hikyaku_events::error::EventsError;
use hikyaku_events::request::{Operation, Request};
use hikyaku_events::rule::Rule;
use hikyaku_events::stored_target::StoredTarget;
use hikyaku_events::target::{InputTransformer, Target as RuleTarget};
use hikyaku_events::transform::TransformInput;
use serde::de::IgnoredAny;

use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

/// An input is the name of an action, a space and the body.
pub const REQUESTS: Target = Target {
    name: "events_json",
    seeds: || REQUEST_SEEDS.iter().map(|&seed| seed.into()).collect(),
    words: WORDS,
    // Lists of structs have at most 1,000 items.
    memory: Bound {
        fixed: 1 << 20,
        per_byte: 256,
    },
    judge: || Box::new(|input| handle(input).unwrap_or_else(rejected)),
};

/// An input is a line with a path, a line with an event, and a template in which `<v>` has that path.
pub const TRANSFORMERS: Target = Target {
    name: "input_transformers",
    seeds: || {
        TRANSFORMER_SEEDS
            .iter()
            .map(|lines| lines.join("\n").into())
            .collect()
    },
    words: WORDS,
    // Placeholders expand to at most 2 MiB, in a buffer that doubles.
    memory: Bound {
        fixed: 8 << 20,
        per_byte: 128,
    },
    judge: || Box::new(|input| transform(input).unwrap_or_else(rejected)),
};

const REQUEST_SEEDS: &[&str] = &[
    r#"CreateEventBus {"Name":"b","Description":"d","LogConfig":{"Level":"OFF"},"Tags":[{"Key":"k","Value":"v"}]}"#,
    r#"PutRule {"Name":"r","EventPattern":"{\"a\":[1]}","ScheduleExpression":"rate(1 day)","State":"DISABLED"}"#,
    r#"ListRules {"EventBusName":"arn:aws:events:r:000000000000:event-bus/b","NamePrefix":"a","Limit":5,"NextToken":"61667465723a61"}"#,
    r#"UntagResource {"ResourceARN":"arn:aws:events:r:000000000000:rule/b/r","TagKeys":["k"]}"#,
    r#"RemoveTargets {"Rule":"r","Ids":["a","b"]}"#,
    r#"PutTargets {"Rule":"r","Targets":[{"Id":"a","Arn":"arn:aws:sqs:r:000000000000:q.fifo","Input":"[1]",
        "SqsParameters":{"MessageGroupId":"g"},"RetryPolicy":{"MaximumRetryAttempts":3}}]}"#,
    r#"PutTargets {"Rule":"r","Targets":[{"Id":"a","Arn":"arn:aws:sns:r:000000000000:t",
        "DeadLetterConfig":{"Arn":"arn:aws:sqs:r:000000000000:d"},"InputTransformer":{"InputPathsMap":{"v":"$.id"},"InputTemplate":"<v>"}}]}"#,
    r#"PutEvents {"Entries":[{"Source":"s","DetailType":"d","Detail":"{\"a\": [1.0, \"b\"]}","Time":1.5e9,"Resources":["r"]},{}]}"#,
];

const TRANSFORMER_SEEDS: &[[&str; 3]] = &[
    [
        "$.a[*].b",
        r#"{"a":[{"b":"x\"y"},{"\u0062":[1e9,null]}]}"#,
        r#"{"a":<v>,"b":"\"<aws.events.rule-name>"}"#,
    ],
    [
        "$.detail[0]",
        r#"{"detail-type":"é","detail":["x\\"]}"#,
        "\"a <v>\"\n\"<aws.events.event>\"",
    ],
    [
        "$",
        "{}",
        "[<v>,<aws.events.event.json>,<aws.events.event.ingestion-time>]",
    ],
];

const WORDS: &[&str] = &[
    "$", ".a", "[0]", "[*]", "<v>", "<", ">", "\"", "\\", "\\\"", "\\ud800", "{}", "[]", ",", ":",
    "/", "null", "-1e308", "é", "\n",
];

fn rejected(error: EventsError) -> Seen {
    assert_eq!(error.code.shape().status, 400, "{error}");
    Seen::refused(&error.message)
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

fn handle(input: &[u8]) -> Result<Seen, EventsError> {
    let space = input.iter().position(|byte| *byte == b' ');
    let (name, body) = input.split_at(space.unwrap_or(0));
    let Some(action) = Action::from_name(&String::from_utf8_lossy(name)) else {
        return Ok(Seen::refused("no action"));
    };
    match Request::parse(action, Input::Json(body), None)?.operation {
        Operation::PutRule(put) => {
            assert_eq!(Rule::decode(&put.definition.encode()), Some(put.definition))
        }
        Operation::PutTargets(targets) => {
            for target in targets {
                let mut stored = StoredTarget::from(target.clone());
                assert_eq!(
                    StoredTarget::decode(&stored.encode()).as_ref(),
                    Some(&stored)
                );
                if let Some(input) = stored.plaintext_input() {
                    stored.set_encrypted_input(input.clone());
                    assert_eq!(
                        StoredTarget::decode(&stored.encode()).as_ref(),
                        Some(&stored)
                    );
                    assert_eq!(stored.with_input(&input), Some(target));
                }
            }
        }
        Operation::PutEvents(entries) => {
            for event in entries.into_iter().filter_map(|entry| entry.event.ok()) {
                assert!(is_json(&event.to_json("id", "account", "region", 0)));
            }
        }
        _ => {}
    }
    Ok(Seen::accepted((action, magnitude(body.len()))))
}

fn transform(input: &[u8]) -> Result<Seen, EventsError> {
    let text = String::from_utf8_lossy(input);
    let (path, event, template) = match text.splitn(3, '\n').collect::<Vec<_>>()[..] {
        [path, event, template] if is_json(event) => (path, event, template),
        _ => return Ok(Seen::refused("no event")),
    };
    let event = TransformInput::new(event, 0);
    let mut target = RuleTarget {
        input_path: Some(path.to_owned()),
        ..RuleTarget::default()
    };
    if let Ok(selected) = target.transform()?.apply(&event, "arn", "rule") {
        assert!(is_json(&selected), "{selected}");
    }
    target.input_transformer = Some(InputTransformer {
        input_template: template.to_owned(),
        input_paths_map: target
            .input_path
            .take()
            .map(|path| [("v".to_owned(), path)].into()),
    });
    let is_rendered = target.transform()?.apply(&event, "arn", "rule").is_ok();
    Ok(Seen::accepted((is_rendered, magnitude(event.work()))))
}
