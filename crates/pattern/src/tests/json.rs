//! The JSON parser, compared with `serde_json`.

use proptest::prelude::*;
use proptest::{collection, sample};
use serde_json::Value;

use super::support::seeded;
use crate::json::Document;
use crate::{Event, compact};

const TOKENS: &[&str] = &[
    "{", "}", "[", "]", "[", "]", ",", ":", " ", "\n", "\"", "\"a\"", "\"a\":", "\\", "\\n",
    "\\u00e9", "\\u+0e9", "é", "0", "1", "-", "+", ".", "e", "true", "null", "nul",
];

proptest! {
    #![proptest_config(seeded(10_000))]

    #[test]
    fn accepts_what_serde_json_accepts(
        tokens in collection::vec(sample::select(TOKENS), 0..5),
        (open, close) in sample::select(&[("", ""), ("[", "]"), ("{", "}"), ("\"", "\"")]),
    ) {
        let text = [open, &tokens.concat(), close].concat();
        let expected = serde_json::from_str::<Value>(&text).is_ok();
        prop_assert_eq!(Document::parse(&text).is_some(), expected, "{}", text);
    }
}

#[test]
fn decodes_escapes() {
    let text = r#""é\"\\\/\b\f\n\r\t\u00E9\ud83d\ude00 \ud83d\n\ude00""#;
    let document = Document::parse(text).unwrap();
    let expected = "é\"\\/\u{8}\u{c}\n\r\té😀 \u{fffd}\n\u{fffd}";
    assert_eq!(document.at(0).as_str(), Some(expected));
}

#[test]
fn only_an_object_is_an_event() {
    assert!(Event::parse(" {} ").is_some());
    for text in ["", "text", "1", "[{}]", "{}{}", "{", r#"{"a":1,}"#] {
        assert!(Event::parse(text).is_none(), "{text}");
    }
}

#[test]
fn compact_removes_only_white_space_between_tokens() {
    let text = "{ \"z z\" :\t[ 1.50 , \"\\\" \\\\\" ] ,\r\n \"a\": [1E2] }";
    assert_eq!(compact(text), r#"{"z z":[1.50,"\" \\"],"a":[1E2]}"#);
}
