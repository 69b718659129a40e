//! The index misses no pattern, and spares an event nearly all of them.

use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;

use super::reference;
use super::support::{RULES, list, seeded};
use crate::{Event, Pattern, PatternSet};

/// 300 patterns, each with its position in place of `#`.
fn numbered(template: &str) -> PatternSet {
    let texts = (0..300).map(|position| template.replace('#', &position.to_string()));
    PatternSet::new(
        texts
            .map(|text| Pattern::parse(&text, &RULES).unwrap())
            .collect(),
    )
}

#[test]
fn every_matching_pattern_is_a_candidate() {
    let mut runner = TestRunner::new(seeded(1));
    let (events, patterns) = (reference::event(), reference::pattern());
    let texts = (0..1_000).map(|_| {
        patterns
            .new_tree(&mut runner)
            .unwrap()
            .current()
            .to_string()
    });
    let set = PatternSet::new(
        texts
            .filter_map(|text| Pattern::parse(&text, &RULES).ok())
            .collect(),
    );
    let mut spared = 0;
    for _ in 0..200 {
        let text = events.new_tree(&mut runner).unwrap().current().to_string();
        let event = Event::parse(&text).unwrap();
        let candidates = set.candidates(&event);
        for (position, pattern) in set.patterns().iter().enumerate() {
            if candidates.binary_search(&position).is_err() {
                assert!(!pattern.matches(&event), "{pattern:?} on {text}");
                spared += 1;
            }
        }
    }
    assert!(spared > 2_000, "{spared}");
}

#[test]
fn an_event_for_one_of_300_patterns_is_matched_against_that_one() {
    let event =
        Event::parse(r#"{"a":"shop","b":[{"kind":"k217/é","code":217.0}],"c":"shop"}"#).unwrap();
    for distinct in [
        r#""kind":["k#/é","other#"]"#,
        r#""kind":[{"prefix":"k#/"}]"#,
        r#""kind":[{"wildcard":"k#/*"}]"#,
        r#""kind":[{"suffix":"k#/é"}]"#,
        r#""code":[#]"#,
        r#""code":[{"numeric":[">=",#,"<",#.5]}]"#,
        r#""$or":[{"kind":["other#"]},{"code":[#]}]"#,
    ] {
        let set = numbered(&format!(
            r#"{{"a":["shop"],"b":{{{distinct}}},"c":["shop"]}}"#
        ));
        assert_eq!(set.candidates(&event), [217], "{distinct}");
    }
}

#[test]
fn the_index_gives_up_on_an_event_that_needs_many_lookups() {
    let elements = list(1_000, |_| r#"{"b":1}"#.to_owned());
    let event = Event::parse(&format!(r#"{{"a":[{elements}]}}"#)).unwrap();
    assert_eq!(numbered(r#"{"a.key#":[1]}"#).candidates(&event).len(), 300);
}
