//! Finds well-formed ARNs that keep a Deny from applying to the resource of its policy.
//!
//! AWS accepts them, and one policy may be shared by several resources, so they are not rejected.

use serde_json::Value;

use super::document::ResourcePolicy;
use super::pattern;
use super::wire::{WireDocument, WireStatement, texts};
use crate::arn::Arn;

impl ResourcePolicy {
    /// An ARN in a Deny that names only other resources than `resource`, or only sources in other regions.
    #[must_use]
    pub fn mismatch_in_deny(text: &str, resource: &str) -> Option<String> {
        let document: WireDocument = serde_json::from_str(text).ok()?;
        let region = Arn::parse(resource)?.region;
        document
            .statement
            .iter()
            .filter(|statement| statement.effect == "Deny")
            .find_map(|deny| other_resource(deny, resource).or_else(|| other_source(deny, region)))
    }
}

fn other_resource(deny: &WireStatement, resource: &str) -> Option<String> {
    let arn = Arn::parse(resource)?;
    let path = format!("/{}/{}", arn.account, arn.resource);
    first_unless_any_matches(deny.resource.as_ref()?, |text| {
        // A restriction may also give the name or the path.
        [resource, arn.resource, path.as_str()]
            .iter()
            .any(|form| pattern::matches(text, form))
    })
}

fn other_source(deny: &WireStatement, region: &str) -> Option<String> {
    let operators = deny.condition.as_ref()?.as_object()?;
    operators
        .iter()
        .filter(|(operator, _)| !operator.contains("Not"))
        .filter_map(|(_, keys)| keys.as_object())
        .flatten()
        .filter(|(key, _)| key.eq_ignore_ascii_case("aws:SourceArn"))
        .find_map(|(_, values)| {
            first_unless_any_matches(values, |text| {
                Arn::parse(text).is_none_or(|arn| pattern::matches(arn.region, region))
            })
        })
}

/// A text with a variable may match.
fn first_unless_any_matches(values: &Value, matches: impl Fn(&str) -> bool) -> Option<String> {
    let values = texts("Resource", values).ok()?;
    if values
        .iter()
        .any(|text| text.contains("${") || matches(text))
    {
        return None;
    }
    values.into_iter().next()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::ResourcePolicy;

    const QUEUE: &str = "arn:aws:sqs:us-east-1:000000000000:jobs";

    fn mismatch(effect: &str, resource: &Value, source: &str) -> Option<String> {
        let condition = json!({ "ArnLike": { "aws:SourceArn": source } });
        let statement = json!({ "Effect": effect, "Resource": resource, "Condition": condition });
        ResourcePolicy::mismatch_in_deny(&json!({ "Statement": statement }).to_string(), QUEUE)
    }

    #[test]
    fn only_a_deny_that_cannot_apply_has_a_mismatch() {
        let other = "arn:aws:sqs:eu-west-1:000000000000:jobs";
        let (near, far) = ("arn:aws:sns:us-*:*:news", "arn:aws:sns:eu-*:*:news");
        for resource in [json!("*"), json!("jobs"), json!([other, QUEUE])] {
            assert_eq!(mismatch("Deny", &resource, near), None);
            assert_eq!(mismatch("Deny", &resource, far).as_deref(), Some(far));
        }
        assert_eq!(
            mismatch("Deny", &json!(other), near).as_deref(),
            Some(other)
        );
        assert_eq!(mismatch("Allow", &json!(other), far), None);
    }
}
