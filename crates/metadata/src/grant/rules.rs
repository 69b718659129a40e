//! Recognises the edits of rules and targets that change neither which events are sent nor where they go.

use serde_json::{Map, Value};

use crate::record::rule::RuleRecord;

/// The members of a stored rule or target that give no access. Any other member is assumed to give access.
const NEUTRAL_MEMBERS: [&str; 5] = [
    "BaseUrl",
    "Description",
    "EnabledState",
    "RetryPolicy",
    "RoleArn",
];

/// Whether two states of a rule select the same events while they are enabled.
pub(super) fn has_same_events(earlier: &RuleRecord, later: &RuleRecord) -> bool {
    let expression = |rule: &RuleRecord| {
        rule.schedule
            .as_ref()
            .map(|schedule| schedule.expression.clone())
    };
    expression(earlier) == expression(later)
        && gives_same_access(&earlier.definition, &later.definition)
}

/// Whether two stored definitions of a rule or target differ only in [`NEUTRAL_MEMBERS`].
pub(super) fn gives_same_access(earlier: &str, later: &str) -> bool {
    without_neutral_members(earlier)
        .is_some_and(|parts| Some(parts) == without_neutral_members(later))
}

/// The URL for the links in a rule's notifications. The rule's writer chooses it, so a later one is not trusted.
pub(super) fn base_url(rule: &RuleRecord) -> Option<Value> {
    let (_, json) = rule.definition.split_once(':')?;
    serde_json::from_str::<Map<String, Value>>(json)
        .ok()?
        .remove("BaseUrl")
}

/// Splits a definition into its prefix, which has the version and any encrypted input, and the members of its JSON.
fn without_neutral_members(definition: &str) -> Option<(&str, Map<String, Value>)> {
    let (prefix, json) = definition.split_at(definition.find('{')?);
    let mut members: Map<String, Value> = serde_json::from_str(json).ok()?;
    members.retain(|name, _| !NEUTRAL_MEMBERS.contains(&name.as_str()));
    Some((prefix, members))
}

#[cfg(test)]
mod tests {
    use super::gives_same_access;

    #[test]
    fn a_target_may_differ_only_in_neutral_members() {
        for (later, expected) in [
            (r#"2:AA:1:{"Arn":"a","RetryPolicy":{}}"#, true),
            (r#"2:AA:1:{"Arn":"a","DeadLetterConfig":{}}"#, false),
            (r#"2:AA:1:{"Arn":"b"}"#, false),
            (r#"2:BB:1:{"Arn":"a"}"#, false),
        ] {
            assert_eq!(
                gives_same_access(r#"2:AA:1:{"Arn":"a"}"#, later),
                expected,
                "{later}"
            );
        }
        assert!(!gives_same_access("3:a", "3:b"));
    }
}
