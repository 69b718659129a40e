//! The patterns of rules, and their index. The first line of an input is the pattern, and the rest the event.

use hikyaku_events::pattern::{self, EventPattern};
use hikyaku_pattern::{Event, PatternSet};

use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

#[rustfmt::skip] // a table
const WORDS: &[&str] = &[
    "\"$or\":[{\"a.b\":[1]},{\"b\":[2]}],", "\"$or\":", "{\"a\":", "\"a.b\":", "{\"prefix\":", "{\"suffix\":",
    "\"wildcard\"", "{\"equals-ignore-case\":\"x\"}", "{\"anything-but\":", "{\"exists\":false},", "\"cidr\"",
    "\"numeric\"", "null", "1e999", "\"\"", "{}", "[]", "{", "}", "[", "]", ",", ".", "*", "\\\\", "\u{130}", "é",
];

pub const PATTERNS: Target = Target {
    name: "event_patterns",
    seeds,
    words: WORDS,
    // A short pattern may test a thousand keys.
    memory: Bound {
        fixed: 256 << 10,
        per_byte: 256,
    },
    judge: || {
        Box::new(|input| {
            let text = String::from_utf8_lossy(input);
            let (pattern_text, event_text) = text.split_once('\n').unwrap_or((&text, ""));
            let set = match EventPattern::parse(pattern_text) {
                Ok(parsed) => PatternSet::new(vec![parsed.0]),
                Err(error) => {
                    return Seen::refused(
                        error
                            .message
                            .trim_start_matches("Event pattern is not valid. Reason: "),
                    );
                }
            };
            let outcome = Event::parse(event_text).map(|event| {
                (
                    set.patterns()[0].matches(&event),
                    set.candidates(&event).len(),
                )
            });
            assert_ne!(outcome, Some((true, 0)), "the index misses no match");
            if let Ok(result) = pattern::test(pattern_text, event_text) {
                assert_eq!(Some(result), outcome.map(|(matches, _)| matches));
            }
            Seen::accepted((
                outcome,
                magnitude(set.patterns()[0].conditions()),
                magnitude(input.len()),
            ))
        })
    },
};

fn seeds() -> Vec<Vec<u8>> {
    #[rustfmt::skip] // a table
    let pairs = [
        (r#"{"source":["s",1.5e3],"id":[{"exists":true}]}"#, r#"{"id":null,"account":1,"source":"s","time":1,"region":1,"detail-type":[]}"#),
        (r#"{"a":[{"prefix":{"equals-ignore-case":"É"}},{"suffix":{"equals-ignore-case":"x"}}]}"#, r#"{"a":["yX","é"]}"#),
        (r#"{"a":{"b":[{"wildcard":"é\\**y*"},{"prefix":"x"},3]}}"#, r#"{"a":[{"b":"é*zy"},{"b":3.0}]}"#),
        (r#"{"a":[{"anything-but":{"prefix":["x","y"]}},{"anything-but":{"equals-ignore-case":["x"]}}]}"#, r#"{"a":"x"}"#),
        (r#"{"a":[{"cidr":"10.0.0.0/8"},{"numeric":[">",0,"<=",5]}]}"#, r#"{"a":["11.1.2.3",4]}"#),
        (r#"{"$or":[{"a.e":[0]},{"b":[1]}],"a":{"c.b":[1],"$or":[{"c.d":[2]},{"e":[{"exists":false}]}]}}"#, r#"{"a":[{"e":0},{"e":0,"c":{"b":1,"d":2}}]}"#),
    ];
    pairs
        .map(|(pattern, event)| format!("{pattern}\n{event}").into_bytes())
        .into()
}
