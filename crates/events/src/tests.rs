//! The stored forms, and the bounds of transformers. The gateway's contract tables have the rules of the API.

use hikyaku_aws::protocol::Input;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::action::Action;
use crate::bus::BusSettings;
use crate::json::is_json;
use crate::request::Request;
use crate::rule::Rule;
use crate::stored_target::StoredTarget;
use crate::target::Target;
use crate::transform::{Transform, TransformError, TransformInput};

fn transform(options: Value) -> Transform {
    serde_json::from_value::<Target>(options)
        .unwrap()
        .transform()
        .unwrap()
}

fn select(path: &str, event: &str) -> String {
    let (path, input) = (
        transform(json!({ "InputPath": path })),
        TransformInput::new(event, 0),
    );
    path.apply(&input, "", "").unwrap().into_owned()
}

#[test]
fn the_stored_forms_of_version_1_are_pinned() {
    let bus = r#"1:{"Description":"d","KmsKeyIdentifier":"k","DeadLetterConfig":{"Arn":"a"},"LogConfig":{"IncludeDetail":"FULL","Level":"OFF"}}"#;
    assert_eq!(BusSettings::decode(bus).unwrap().encode(), bus);
    let rule = r#"1:{"Region":"r","BaseUrl":"u","EventPattern":"p","Description":"d","RoleArn":"a","EnabledState":"s"}"#;
    assert_eq!(Rule::decode(rule).unwrap().encode(), rule);
    let target = concat!(
        r#"1:{"Id":"i","Arn":"a","RoleArn":"r","Input":"1","InputPath":"$","#,
        r#""InputTransformer":{"InputTemplate":"t","InputPathsMap":{"n":"$"}},"SqsParameters":{"MessageGroupId":"g"},"#,
        r#""DeadLetterConfig":{"Arn":"d"},"RetryPolicy":{"MaximumRetryAttempts":1,"MaximumEventAgeInSeconds":60}}"#,
    );
    assert_eq!(StoredTarget::decode(target).unwrap().encode(), target);
    assert_eq!(Rule::decode(&rule.replacen('1', "2", 1)), None);
}

#[test]
fn the_stored_form_of_an_encrypted_input_is_pinned() {
    let plain = StoredTarget::decode(r#"1:{"Id":"i","Arn":"a","Input":"7"}"#).unwrap();
    let input = plain.plaintext_input().unwrap();
    assert_eq!(input, br#"1:{"Id":"","Arn":"","Input":"7"}"#);
    let mut encrypted = plain.clone();
    encrypted.set_encrypted_input(b"cipher".to_vec());
    assert_eq!(encrypted.encode(), r#"2:Y2lwaGVy:1:{"Id":"i","Arn":"a"}"#);
    assert_eq!(encrypted.with_input(&input), Some(plain.target));
    assert_eq!(StoredTarget::decode(&encrypted.encode()), Some(encrypted));
}

#[test]
fn a_stored_target_decodes_although_a_parameter_has_a_private_key_of_the_json_library() {
    let parameters = r#""HttpParameters":{"a":1,"$serde_json::private::RawValue":"x"}"#;
    let target = StoredTarget::decode(&format!(r#"1:{{"Id":"i","Arn":"a",{parameters}}}"#));
    let stored = target.as_ref().unwrap().encode();
    assert_eq!(StoredTarget::decode(&stored), target);
}

#[test]
fn a_transformer_has_up_to_100_distinct_names() {
    let parse = |names: Vec<u32>| {
        let paths: Vec<_> = names
            .iter()
            .map(|name| format!(r#""{name}":"$""#))
            .collect();
        let body = r#"{"Rule":"r","Targets":[{"Id":"t","Arn":"arn:aws:sqs:r:000000000000:q",
            "InputTransformer":{"InputTemplate":"<0>","InputPathsMap":{PATHS}}}]}"#;
        let body = body.replace("PATHS", &paths.join(","));
        Request::parse(Action::PutTargets, Input::Json(body.as_bytes()), None)
            .map_err(|error| error.message)
    };
    assert!(parse((0..100).collect()).is_ok());
    assert!(
        parse((0..101).collect())
            .unwrap_err()
            .ends_with("equal to 100")
    );
    assert!(parse(vec![0, 0]).unwrap_err().contains("duplicate key"));
}

#[test]
fn keys_are_compared_without_their_escapes_and_the_last_counts() {
    assert_eq!(select("$.é", r#"{"é":1,"\u00e9":2}"#), "2");
}

#[test]
fn nesting_needs_no_stack() {
    let event = format!(
        r#"{{"a":{}{},"b":1}}"#,
        "[".repeat(100_000),
        "]".repeat(100_000)
    );
    assert!(is_json(&event));
    assert_eq!(select("$.b", &event), "1");
}

#[test]
fn an_oversized_payload_is_not_written_and_leaves_the_budget() {
    let event = json!({ "a": "x".repeat(100_000) }).to_string();
    let input = TransformInput::new(&event, 0);
    let template = format!("\"{}\"", "<a>".repeat(2_000));
    let repeated = transform(
        json!({ "InputTransformer": { "InputTemplate": template, "InputPathsMap": { "a": "$.a" } } }),
    );
    assert_eq!(
        repeated.apply(&input, "", ""),
        Err(TransformError::TooLarge)
    );
    assert!(input.work() < 2 * event.len());
}

#[test]
fn the_targets_of_an_event_share_one_budget() {
    let event = json!({ "k".repeat(1 << 20): 1 }).to_string();
    let (path, input) = (
        transform(json!({ "InputPath": "$.absent" })),
        TransformInput::new(&event, 0),
    );
    let succeeded = (0..1_500).filter(|_| path.apply(&input, "", "").is_ok());
    assert_eq!(succeeded.count(), 15);
    assert!(input.work() < 17 << 20);
}

fn values() -> impl Strategy<Value = Value> {
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<i32>().prop_map(Value::from),
        r#"[a"\\\[\]{},: é]{0,4}"#.prop_map(Value::from)
    ];
    scalar.prop_recursive(4, 32, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::vec(("[abc]", inner), 0..4).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #[test]
    fn every_value_is_found_at_its_path(event in values()) {
        let (text, mut pending) = (event.to_string(), vec![("$".to_owned(), &event)]);
        while let Some((path, value)) = pending.pop() {
            prop_assert_eq!(select(&path, &text), value.to_string());
            for (key, member) in value.as_object().into_iter().flatten() {
                pending.push((format!("{path}.{key}"), member));
            }
            for (index, element) in value.as_array().into_iter().flatten().enumerate() {
                pending.push((format!("{path}[{index}]"), element));
            }
        }
    }
}

#[test]
fn the_total_depth_of_a_pattern_is_limited() {
    let is_valid = |count: usize| {
        let keys: Vec<_> = (0..count).map(|key| format!(r#""{key}":[1]"#)).collect();
        let text = format!(r#"{{"{}":{{{}}}}}"#, ["a"; 63].join("."), keys.join(","));
        crate::pattern::EventPattern::parse(&text).is_ok()
    };
    assert_eq!([64, 65].map(is_valid), [true, false]);
}
