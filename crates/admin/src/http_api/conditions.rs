//! Parses the headers that make a request conditional, and writes entity tags.

use axum::http::HeaderMap;
use hikyaku_metadata::Precondition;
use tonic::Status;

use crate::operations::change::{IDEMPOTENCY_KEY, IDEMPOTENCY_KEY_CHARACTERS_MAX};
use crate::operations::request::invalid;

pub(super) const IF_MATCH: &str = "If-Match";
pub(super) const IF_NONE_MATCH: &str = "If-None-Match";

/// The most entity tags in a header, which become part of a log entry.
const TAGS_MAX: usize = 32;

/// The conditions of a request.
#[derive(Default)]
pub(super) struct Conditions {
    pub(super) preconditions: Vec<Precondition>,
    pub(super) idempotency_key: Option<String>,
}

impl Conditions {
    /// A read is idempotent and never cached, so only its `If-Match` has a meaning.
    pub(super) fn parse(is_read: bool, headers: &HeaderMap) -> Result<Self, Status> {
        let mut parsed = Self::default();
        parsed
            .preconditions
            .extend(precondition(headers, IF_MATCH)?);
        if !is_read {
            parsed
                .preconditions
                .extend(precondition(headers, IF_NONE_MATCH)?);
            parsed.idempotency_key = idempotency_key(headers)?;
        }
        Ok(parsed)
    }
}

pub(super) fn entity_tag(version: u64) -> String {
    format!("\"{version:016x}\"")
}

fn values<'a>(headers: &'a HeaderMap, name: &str) -> Result<Vec<&'a str>, Status> {
    let values = headers
        .get_all(name)
        .into_iter()
        .map(|value| value.to_str());
    let values: Result<_, _> = values.collect();
    values.map_err(|_| invalid(name, "must be printable ASCII"))
}

fn idempotency_key(headers: &HeaderMap) -> Result<Option<String>, Status> {
    match values(headers, IDEMPOTENCY_KEY)?[..] {
        [] => Ok(None),
        [key] if (1..=IDEMPOTENCY_KEY_CHARACTERS_MAX).contains(&key.len()) => {
            Ok(Some(key.to_owned()))
        }
        _ => Err(invalid(
            IDEMPOTENCY_KEY,
            format_args!("expected one value of 1 to {IDEMPOTENCY_KEY_CHARACTERS_MAX} characters"),
        )),
    }
}

fn precondition(headers: &HeaderMap, name: &str) -> Result<Option<Precondition>, Status> {
    let must_match = name == IF_MATCH;
    let malformed = || {
        invalid(
            name,
            format_args!("expected * or up to {TAGS_MAX} entity tags in quotes"),
        )
    };
    let versions = match &values(headers, name)?[..] {
        [] => return Ok(None),
        ["*"] => None,
        lists => Some(versions(&lists.join(","), !must_match).ok_or_else(malformed)?),
    };
    Ok(Some(Precondition {
        versions,
        must_match,
    }))
}

/// The versions in a list of entity tags. A tag that this API has not issued is valid, and matches nothing.
fn versions(mut list: &str, accepts_weak: bool) -> Option<Vec<u64>> {
    let mut versions = Vec::new();
    for _ in 0..TAGS_MAX {
        let weak = list.strip_prefix("W/");
        let tag = weak.unwrap_or(list);
        let (digits, rest) = tag.strip_prefix('"')?.split_once('"')?;
        if let Ok(version) = u64::from_str_radix(digits, 16)
            && tag.starts_with(&entity_tag(version))
            && (accepts_weak || weak.is_none())
        {
            versions.push(version);
        }
        if rest.is_empty() {
            return Some(versions);
        }
        list = rest.trim_start().strip_prefix(',')?.trim_start();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::{entity_tag, versions};

    #[test]
    fn weak_and_foreign_tags_match_nothing() {
        let list = format!("\"a,b\" , W/{},\"3\", {}", entity_tag(1), entity_tag(2));
        assert_eq!(versions(&list, false), Some(vec![2]));
        assert_eq!(versions(&list, true), Some(vec![1, 2]));
        for malformed in ["", "1", "\"1", "\"1\"\"2\"", "*,\"1\""] {
            assert_eq!(versions(malformed, true), None, "{malformed}");
        }
    }

    #[test]
    fn no_sequence_of_tokens_yields_a_version_without_its_strong_tag() {
        let tag = entity_tag(7);
        let tokens = ["", "\"", "W/", ",", " ", "7", "é", &tag];
        for number in 0..1_usize << 15 {
            let list: String = (0..5)
                .map(|place| tokens[(number >> (3 * place)) % 8])
                .collect();
            let strong = list.matches(&tag).count() - list.matches(&format!("W/{tag}")).count();
            let found = versions(&list, false);
            assert!(found.is_none_or(|found| found == vec![7; strong]), "{list}");
        }
    }
}
