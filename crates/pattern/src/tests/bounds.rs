//! Extreme inputs. Recursion would overflow the stack on them, and quadratic time would take hours.

use super::support::{list, matches, verdict};

const MIB: usize = 1 << 20;

fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    [&open.repeat(depth), inner, &close.repeat(depth)].concat()
}

#[test]
fn an_event_may_be_nested_to_any_depth() {
    let arrays = format!(r#"{{"a":{}}}"#, nested("[", "1", "]", MIB / 4));
    assert!(matches(r#"{"a":[1]}"#, &arrays));
    let objects = nested(r#"{"b":1,"a":"#, "1", "}", MIB / 16);
    assert!(matches(r#"{"a.a.b":[1]}"#, &objects));
    let dots = format!(r#"{{"{}":1,"b":1}}"#, ".".repeat(MIB / 4));
    assert!(matches(r#"{"b":[1]}"#, &dots));
}

#[test]
fn the_deepest_patterns_match() {
    let event = nested(r#"{"a":"#, "1", "}", 150);
    assert!(matches(&nested(r#"{"a":"#, "[1]", "}", 150), &event));
    let branches = nested(r#"{"$or":[{"b":[1]},"#, r#"{"a":[1]}"#, "]}", 149);
    assert!(matches(&branches, r#"{"a":1}"#));
}

#[test]
fn deeper_patterns_are_too_complex() {
    for pattern in [
        nested(r#"{"a":"#, "[1]", "}", 40_000),
        nested(r#"{"$or":[{"b":[1]},"#, r#"{"a":[1]}"#, "]}", 10_000),
        format!(r#"{{"{}":[1]}}"#, ".".repeat(200_000)),
    ] {
        assert_eq!(verdict(&pattern), "Filter policy is too complex");
    }
}

#[test]
fn limits_are_checked_before_or_is_expanded() {
    let branches = list(1_000, |_| r#"{"a":[1]}"#.to_owned());
    let factors = list(5, |key| format!(r#""{key}":{{"$or":[{branches}]}}"#));
    let pattern = format!("{{{factors}}}");
    assert_eq!(verdict(&pattern), "Filter policy is too complex");
}

#[test]
fn wildcards_do_not_backtrack() {
    let run = "a".repeat(50_000);
    let pattern = format!(r#"{{"k":[{{"wildcard":"*{run}*{run}b*"}}]}}"#);
    let event = format!(r#"{{"k":"{}"}}"#, "a".repeat(MIB));
    assert!(!matches(&pattern, &event));
}

#[test]
fn long_operands_and_keys_are_not_read_for_each_element() {
    let long = "a".repeat(60_000);
    let excluded = list(10_000, |index| index.to_string());
    let event = list(40_000, |_| r#"{"a":"a","b":9999}"#.to_owned());
    let pattern = format!(
        r#"{{"k":{{"$or":[{{"a":[{{"wildcard":"*{long}*"}},{{"equals-ignore-case":"{long}"}}]}},
        {{"{long}":[1]}},{{"b":[{{"anything-but":[{excluded}]}}]}}]}}}}"#
    );
    assert!(!matches(&pattern, &format!(r#"{{"k":[{event}]}}"#)));
}

#[test]
fn sibling_keys_do_not_multiply_elements() {
    let elements = list(40_000, |index| format!(r#"{{"{}":1}}"#, index % 3));
    let pattern = r#"{"k":{"0":[1],"1":[1],"2":[1]}}"#;
    assert!(!matches(pattern, &format!(r#"{{"k":[{elements}]}}"#)));
}
