//! The splitting of JSON objects and arrays into slices of their text.

use hikyaku_json_slices::{items, members};
use serde_json::Value;

use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

const SEEDS: [&str; 2] = [
    r#"{"Statement": [{"Effect": "Allow"}], "n": -1.5e3, "\u00e9": null, "n": true}"#,
    " [1,\"a\\\",]\" ,\r\n\t[[], {}], false] ",
];

#[rustfmt::skip] // a table
const WORDS: &[&str] = &[
    "{", "}", "[", "]", ",", ":", "\"", "\\", " ", "\n", "null", "0", "\u{e9}", "\\ud800", "\"\":", "\"$serde_json::private::RawValue\":",
];

/// The slices of a container must parse to the same values as the whole container.
pub const SLICES: Target = Target {
    name: "json_slices",
    seeds: || SEEDS.map(|seed| seed.as_bytes().to_vec()).to_vec(),
    words: WORDS,
    // The comparison builds the values twice, and the five bytes `{"":}` take a node of a B-tree.
    memory: Bound {
        fixed: 16 << 10,
        per_byte: 400,
    },
    judge: || Box::new(judge),
};

fn judge(input: &[u8]) -> Seen {
    let Ok(text) = std::str::from_utf8(input) else {
        return Seen::refused("not UTF-8");
    };
    match (serde_json::from_str(text), members(text), items(text)) {
        (Ok(Value::Object(expected)), Ok(members), Err(_)) => {
            assert!(members.keys().eq(expected.keys()));
            assert_same_values(members.into_values(), expected.values());
            Seen::accepted(("object", magnitude(expected.len())))
        }
        (Ok(Value::Array(expected)), Err(_), Ok(items)) => {
            assert_same_values(items.into_iter(), expected.iter());
            Seen::accepted(("array", magnitude(expected.len())))
        }
        (Ok(value), members, items) => {
            assert!(!value.is_object() && !value.is_array());
            assert!(members.is_err() && items.is_err());
            Seen::refused("not a container")
        }
        // A container may still be split, because the range of its numbers and its depth are not checked.
        (Err(error), ..) => Seen::refused(&error.to_string()),
    }
}

fn assert_same_values<'a>(
    slices: impl ExactSizeIterator<Item = &'a str>,
    expected: impl ExactSizeIterator<Item = &'a Value>,
) {
    assert_eq!(slices.len(), expected.len());
    for (slice, expected) in slices.zip(expected) {
        assert_eq!(slice, slice.trim_ascii());
        let value: Value = serde_json::from_str(slice).expect("a slice is valid JSON");
        assert_eq!(value, *expected);
    }
}
