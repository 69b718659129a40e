//! Combines two states of a resource's tags.
//!
//! A tag can give access or take it away, so the stored policies that mention the tag decide. Any other tag gets its
//! later value, because a policy in the nodes' configuration may depend on it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::policy::{Document, conditions, includes_pattern, is_denial, items};
use crate::record::queue::TAGS_MAX;

pub(crate) type Tags = BTreeMap<String, String>;

/// A tag with this prefix sets an option, and has to keep the option's value.
const OPTION_PREFIX: &str = "Hikyaku.";

/// A condition on a tag with this value never matches in an `Allow`, and always matches in a `Deny`. The evaluation of
/// policies in `hikyaku-aws` has the same constant.
pub const UNKNOWN_TAG_VALUE: &str = "hikyaku:unknown";

/// A tag with this key makes all tags of its resource unknown, including absent ones. `hikyaku-aws` has this constant too.
const ALL_UNKNOWN_KEY: &str = "hikyaku:all-tags";

/// Begins the condition key of a tag, in lower case.
const CONDITION_PREFIX: &str = "aws:resourcetag/";

/// The most characters in the key of a tag.
const KEY_LENGTH_MAX: usize = 128;

/// The tags that do not set options.
pub(super) fn without_options(tags: &Tags) -> Tags {
    let mut tags = tags.clone();
    tags.retain(|key, _| !key.starts_with(OPTION_PREFIX));
    tags
}

/// `later`, with the options of `own`.
pub(super) fn replaced(own: &Tags, later: &Tags) -> Tags {
    let mut tags = own.clone();
    tags.retain(|key, _| key.starts_with(OPTION_PREFIX));
    tags.extend(without_options(later));
    tags
}

/// The result of [`intersection`].
pub(super) struct CommonTags {
    pub tags: Tags,
    /// Whether a tag of either state was given [`UNKNOWN_TAG_VALUE`].
    pub has_conflict: bool,
}

/// Tags with which the policies allow no more than with `earlier` or with `later`, which is `None` if it is unknown.
/// If no value of a tag achieves that, the tag gets [`UNKNOWN_TAG_VALUE`].
pub(super) fn intersection<'a>(
    earlier: &Tags,
    later: Option<&Tags>,
    policies: impl Iterator<Item = &'a str>,
) -> CommonTags {
    let statements: Vec<_> = policies
        .filter(|policy| policy.to_ascii_lowercase().contains("resourcetag"))
        .flat_map(|policy| Document::parse(policy).statements)
        .collect();
    let last = later.unwrap_or(earlier);
    let no_tags = Tags::new();
    // Policies ignore the case of a tag's key.
    let keys: BTreeSet<_> = earlier
        .keys()
        .chain(last.keys())
        .map(|key| key.to_ascii_lowercase())
        .collect();
    let mut common = Tags::new();
    let mut has_conflict = false;
    for key in &keys {
        let is_within = |candidate: &Tags, other: Option<&Tags>| {
            let value = value_of(candidate, key);
            let own = openings(&statements, key, value);
            match other.map(|tags| value_of(tags, key)) {
                None => own.iter().all(|opens| *opens == Some(false)),
                Some(other) => {
                    let mut pairs = own.into_iter().zip(openings(&statements, key, other));
                    other == value
                        || pairs.all(|(own, other)| own == Some(false) || other == Some(true))
                }
            }
        };
        let source = [last, earlier, &no_tags]
            .into_iter()
            .find(|candidate| is_within(candidate, Some(earlier)) && is_within(candidate, later));
        if let Some(source) = source {
            let chosen = source
                .iter()
                .filter(|(name, _)| name.eq_ignore_ascii_case(key));
            common.extend(chosen.map(|(name, value)| (name.clone(), value.clone())));
        } else {
            let mut names = last.keys().chain(earlier.keys());
            let name = names
                .find(|name| name.eq_ignore_ascii_case(key))
                .unwrap_or(key);
            common.insert(name.clone(), UNKNOWN_TAG_VALUE.to_owned());
            has_conflict = true;
        }
    }
    if later.is_none() {
        // The unknown change may have added one of these tags.
        for key in statements.iter().flat_map(keys_that_open_if_absent) {
            if value_of(&common, key).is_none() {
                common.insert(key.to_owned(), UNKNOWN_TAG_VALUE.to_owned());
            }
        }
    }
    let mut tags = replaced(earlier, &common);
    if tags.len() > TAGS_MAX
        || earlier.contains_key(ALL_UNKNOWN_KEY)
        || last.contains_key(ALL_UNKNOWN_KEY)
    {
        has_conflict |= tags.len() > TAGS_MAX;
        tags = with_all_unknown(tags);
    }
    CommonTags { tags, has_conflict }
}

/// Adds the tag [`ALL_UNKNOWN_KEY`], and keeps the other tags that fit: options first, and unknown values last.
fn with_all_unknown(mut tags: Tags) -> Tags {
    tags.remove(ALL_UNKNOWN_KEY);
    let mut kept: Vec<_> = tags.into_iter().collect();
    kept.sort_by_key(|(key, value)| (!key.starts_with(OPTION_PREFIX), value == UNKNOWN_TAG_VALUE));
    kept.truncate(TAGS_MAX - 1);
    kept.push((ALL_UNKNOWN_KEY.to_owned(), UNKNOWN_TAG_VALUE.to_owned()));
    kept.into_iter().collect()
}

/// The keys of the tags whose absence lets an `Allow` apply, or keeps a `Deny` from applying.
fn keys_that_open_if_absent(statement: &Value) -> impl Iterator<Item = &str> {
    conditions(statement).filter_map(move |(operator, name, values)| {
        let (prefix, key) = name.split_at_checked(CONDITION_PREFIX.len())?;
        let is_tag = prefix.eq_ignore_ascii_case(CONDITION_PREFIX)
            && (1..=KEY_LENGTH_MAX).contains(&key.chars().count());
        (is_tag && holds(operator, items(values), None) != Some(is_denial(statement)))
            .then_some(key)
    })
}

fn value_of<'a>(tags: &'a Tags, key: &str) -> Option<&'a str> {
    let (_, value) = tags
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(key))?;
    Some(value)
}

/// For each mention of a tag, whether this value lets an `Allow` apply or keeps a `Deny` from applying. `None` stands
/// for an unknown outcome.
fn openings(statements: &[Value], key: &str, value: Option<&str>) -> Vec<Option<bool>> {
    let name = format!("{CONDITION_PREFIX}{key}");
    let variable = format!("${{{name}}}");
    let mut outcomes = Vec::new();
    for statement in statements {
        for (operator, _, values) in
            conditions(statement).filter(|(_, key, _)| key.eq_ignore_ascii_case(&name))
        {
            outcomes.push(
                holds(operator, items(values), value).map(|holds| holds != is_denial(statement)),
            );
        }
        // A variable without a value never allows, and always denies.
        if statement
            .to_string()
            .to_ascii_lowercase()
            .contains(&variable)
        {
            outcomes.push(value.is_none().then_some(false));
        }
    }
    if value == Some(UNKNOWN_TAG_VALUE) {
        outcomes.fill(Some(false));
    }
    outcomes
}

/// Whether a condition holds for the value of a tag; `None` if that is unknown.
fn holds(operator: &str, values: &[Value], value: Option<&str>) -> Option<bool> {
    if operator == "Null" {
        return Some(
            values.iter().any(|wanted| {
                (wanted == "true" || wanted == &Value::Bool(true)) == value.is_none()
            }),
        );
    }
    let is_negated = operator.contains("Not");
    let Some(value) = value else {
        return Some(
            operator.ends_with("IfExists")
                || operator.starts_with("ForAllValues")
                || (is_negated && !operator.starts_with("ForAnyValue")),
        );
    };
    let (_, comparison) = operator.trim_end_matches("IfExists").split_once("String")?;
    let mut matches = false;
    for wanted in values {
        let wanted = wanted.as_str().filter(|text| !text.contains(['$', '?']))?;
        matches |= match comparison.trim_start_matches("Not") {
            "Equals" => wanted == value,
            "Like" => includes_pattern(wanted, value),
            _ => wanted.to_lowercase() == value.to_lowercase(),
        };
    }
    Some(matches != is_negated)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// An empty value stands for no tag.
    fn tags(value: &str) -> Tags {
        Tags::from_iter((!value.is_empty()).then(|| ("Team".to_owned(), value.to_owned())))
    }

    #[test]
    fn all_tags_are_unknown_if_the_safe_tags_do_not_fit() {
        let policy = r#"{"Statement":{"Effect":"Deny","Condition":{"StringEquals":{"aws:ResourceTag/Team":"a"}}}}"#;
        let full: Tags = (0..TAGS_MAX)
            .map(|number| (number.to_string(), String::new()))
            .collect();
        let marked = Tags::from([(ALL_UNKNOWN_KEY.to_owned(), UNKNOWN_TAG_VALUE.to_owned())]);
        for (earlier, later) in [
            (&full, None),
            (&tags("a"), Some(&full)),
            (&marked, Some(&full)),
        ] {
            let common = intersection(earlier, later, [policy].into_iter()).tags;
            assert_eq!(common.len(), TAGS_MAX);
            assert_eq!(common["hikyaku:all-tags"], UNKNOWN_TAG_VALUE);
        }
    }

    #[test]
    fn a_tag_gets_the_value_that_allows_least() {
        for (effect, operator, wanted, earlier, later, expected) in [
            ("Allow", "StringEquals", "a", "a", Some(""), ""),
            ("Allow", "StringEquals", "a", "", Some("a"), ""),
            ("Allow", "StringLike", "a*", "a1", Some("a2"), "a2"),
            (
                "Allow",
                "StringEquals",
                "${aws:username}",
                "a",
                Some("b"),
                "",
            ),
            ("Allow", "StringNotEquals", "a", "a", Some(""), "a"),
            ("Allow", "Null", "true", "a", Some(""), "a"),
            ("Allow", "StringEquals", "a", "a", None, ""),
            ("Deny", "StringEquals", "a", "a", Some("b"), "a"),
            ("Deny", "StringEquals", "a", "", Some("a"), "a"),
            ("Deny", "StringLike", "?", "a", Some("b"), UNKNOWN_TAG_VALUE),
            ("Deny", "StringEquals", "a", "", None, UNKNOWN_TAG_VALUE),
            ("Deny", "StringEquals", "a", "b", None, UNKNOWN_TAG_VALUE),
            ("Allow", "StringEquals", "a", "", None, ""),
            ("Deny", "StringEquals", "a", "a", None, "a"),
        ] {
            let condition = json!({ operator: { "aws:ResourceTag/Team": wanted } });
            let policy =
                json!({ "Statement": { "Effect": effect, "Condition": condition } }).to_string();
            let common = intersection(
                &tags(earlier),
                later.map(tags).as_ref(),
                [&*policy].into_iter(),
            );
            assert_eq!(common.tags, tags(expected), "{policy} {earlier} {later:?}");
        }
    }
}
