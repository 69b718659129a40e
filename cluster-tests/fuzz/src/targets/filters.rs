//! Filter policies and the messages that they are matched against.
//!
//! The first line of an input is the policy. The rest is both the body and the value of attributes.

use hikyaku_pattern::Event;
use hikyaku_sns::filter::{FilterInput, FilterPolicy, FilterScope, compact};
use hikyaku_sqs::message::attributes::{AttributeValue, MessageAttribute, MessageAttributes};
use serde::de::IgnoredAny;

use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

/// Each dot in a key of the body is an object with one field. A short policy may have 150 alternatives.
const MEMORY: Bound = Bound {
    fixed: 64 << 10,
    per_byte: 128,
};

#[rustfmt::skip] // a table
const WORDS: &[&str] = &[
    "\"$or\":[{\"a\":[1]},{\"b\":[2]}],", "\"$or\":", "{\"a\":", "\"a.b\":", "\"prefix\"", "\"suffix\"",
    "\"wildcard\"", "\"equals-ignore-case\"", "{\"anything-but\":", "{\"exists\":false},", "\"cidr\"",
    "\"numeric\"", "\">=\",", "\"<\",", "\"=\"", "null", "true", "-0", "1e999", "{}", "[]", "{", "}", "[", "]",
    ",", "\"", ".", "*", "\\\\", "/", "::", "\\ud83d", "\\ude00", "\u{130}", " ",
];

pub const POLICIES: Target = Target {
    name: "sns_filters",
    seeds,
    words: WORDS,
    memory: MEMORY,
    judge: || {
        Box::new(|input| {
            let text = String::from_utf8_lossy(input);
            let (policy, body) = text.split_once('\n').unwrap_or((&text, ""));
            let is_event = assert_agrees_with_serde_json(body);
            let by_attributes = matches(policy, FilterScope::MessageAttributes, body);
            match matches(policy, FilterScope::MessageBody, body) {
                Ok(matched) => {
                    assert!(is_event || matched != Some(true), "only objects match");
                    let size = magnitude(input.len());
                    Seen::accepted((matched, by_attributes.ok(), is_event, size))
                }
                Err(error) => {
                    assert!(by_attributes.is_err(), "the body scope allows more");
                    Seen::refused(&error)
                }
            }
        })
    },
};

fn seeds() -> Vec<Vec<u8>> {
    #[rustfmt::skip] // a table
    let pairs = [
        (r#"{"a":["x",1.5e3,true,null],"b":[{"exists":true}]}"#, r#"{"a":[0,["x"]],"b":"\u00e9\n"}"#),
        (r#"{ "a": [{"prefix":"x"},{"suffix":"y"},{"equals-ignore-case":"É"}] }"#, r#"["é",1]"#),
        (r#"{"a":[{"wildcard":"*x\\**y*"},{"anything-but":{"wildcard":"x*"}}]}"#, r#"{"a":"x*zy"}"#),
        (r#"{"a":[{"anything-but":["x",2]}],"a.b":[{"numeric":[">",0,"<=",5]}]}"#, "3"),
        (r#"{"b":[{"cidr":"10.0.0.0/8"},{"cidr":"2001:db8::/32"}]}"#, r#"{"b":["2001:db9::","10.1.2.3"]}"#),
        (r#"{"a":{"b":[1],"$or":[{"c.d":[2]},{"e":[{"exists":false}]}]}}"#, r#"{"a":[{"b":1,"e":0},{"b":[1],"e":0,"c":{"d":2}}],"a.b":{}}"#),
    ];
    let inputs = pairs.map(|(policy, body)| format!("{policy}\n{body}").into_bytes());
    inputs.into()
}

/// Whether the body is an event. Exactly the objects that `serde_json` can skip are.
fn assert_agrees_with_serde_json(body: &str) -> bool {
    let is_event = Event::parse(body).is_some();
    // Skipping has no limits on nesting and numbers, and allows unpaired surrogates.
    let is_json = serde_json::from_str::<IgnoredAny>(body).is_ok();
    assert_eq!(is_event, is_json && body.trim_start().starts_with('{'));
    is_event
}

/// Whether the message matches, if there is a policy. The policy means the same as it reads back.
fn matches(policy: &str, scope: FilterScope, body: &str) -> Result<Option<bool>, String> {
    let attributes = [("a", "String.Array"), ("b", "String"), ("a.b", "Number")];
    let attributes = attributes.map(|(name, data_type)| MessageAttribute {
        name: name.into(),
        data_type: data_type.into(),
        value: AttributeValue::Text(body.into()),
    });
    let attributes = MessageAttributes::try_new(attributes.into()).expect("names are distinct");
    let input = FilterInput::new(body, &attributes);
    let outcome = |text: &str| {
        FilterPolicy::parse(text, scope).map(|parsed| parsed.map(|it| it.matches(&input)))
    };
    let matched = outcome(policy)?;
    assert_eq!(outcome(&compact(policy)), Ok(matched));
    Ok(matched)
}
