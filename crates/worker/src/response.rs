//! What a Lambda handler returns for a batch: a partial batch response, or anything else for complete success.

use std::collections::HashSet;

use serde_json::Value;

/// Why a response fails the whole batch. The response is not quoted, because it may contain message bodies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidResponse {
    /// It cannot be parsed.
    #[error("the response is not JSON")]
    NotJson,
    /// The failures have the wrong type.
    #[error("batchItemFailures is not a list")]
    NotList,
    /// An entry has no identifier, or one that is not a string.
    #[error("batchItemFailures[{0}] has no itemIdentifier")]
    NoIdentifier(usize),
    /// An entry names another message.
    #[error("batchItemFailures[{0}].itemIdentifier is not the id of a message in the batch")]
    UnknownIdentifier(usize),
}

/// The ids in `batch` that the response reports as failed.
///
/// # Errors
/// When it is unclear which messages failed.
pub fn failed_ids(
    response: &[u8],
    batch: &HashSet<&str>,
) -> Result<HashSet<String>, InvalidResponse> {
    let mut failed = HashSet::new();
    if response.trim_ascii().is_empty() {
        return Ok(failed);
    }
    let response: Value = serde_json::from_slice(response).map_err(|_| InvalidResponse::NotJson)?;
    // Some serializers capitalize the name; to ignore it would delete the failed messages.
    let members = response.as_object().into_iter().flatten();
    let lists = members
        .filter(|(name, list)| name.eq_ignore_ascii_case("batchItemFailures") && !list.is_null());
    for (_, list) in lists {
        let entries = list.as_array().ok_or(InvalidResponse::NotList)?;
        for (index, entry) in entries.iter().enumerate() {
            let id = entry["itemIdentifier"].as_str();
            let id = id.ok_or(InvalidResponse::NoIdentifier(index))?;
            if !batch.contains(id) {
                return Err(InvalidResponse::UnknownIdentifier(index));
            }
            failed.insert(id.to_owned());
        }
    }
    Ok(failed)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use proptest::collection::hash_map;
    use proptest::prelude::{any, proptest};
    use serde_json::{Value, json};

    use super::InvalidResponse::{NoIdentifier, NotJson, NotList, UnknownIdentifier};
    use super::{InvalidResponse, failed_ids};

    fn failures(response: &str) -> Result<usize, InvalidResponse> {
        failed_ids(response.as_bytes(), &HashSet::from(["a", "b"])).map(|it| it.len())
    }

    #[test]
    fn a_response_without_failures_is_a_complete_success() {
        for response in [
            "",
            "\n",
            "null",
            "{}",
            "\"done\"",
            "[1]",
            r#"{"statusCode":200}"#,
            r#"{"batchItemFailures":null}"#,
            r#"{"batchItemFailures":[]}"#,
        ] {
            assert_eq!(failures(response), Ok(0), "{response}");
        }
    }

    #[test]
    fn an_unclear_response_fails_the_batch() {
        assert_eq!(failures("{"), Err(NotJson));
        for (list, error) in [
            (r#""a""#, NotList),
            (r#"["a"]"#, NoIdentifier(0)),
            (r#"[{"itemIdentifier":null}]"#, NoIdentifier(0)),
            (
                r#"[{"itemIdentifier":"a"},{"itemID":"b"}]"#,
                NoIdentifier(1),
            ),
            (r#"[{"itemIdentifier":""}]"#, UnknownIdentifier(0)),
            (r#"[{"itemIdentifier":"c"}]"#, UnknownIdentifier(0)),
        ] {
            assert_eq!(
                failures(&format!(r#"{{"batchItemFailures":{list}}}"#)),
                Err(error),
                "{list}"
            );
        }
    }

    #[test]
    fn a_capitalized_list_is_not_ignored() {
        assert_eq!(
            failures(r#"{"BatchItemFailures":[{"itemIdentifier":"a"}]}"#),
            Ok(1)
        );
    }

    proptest! {
        #[test]
        fn exactly_the_reported_messages_fail(batch in hash_map(any::<String>(), any::<bool>(), 0..10)) {
            let failed: HashSet<String> = batch.keys().filter(|id| batch[*id]).cloned().collect();
            let entries: Value = failed.iter().map(|id| json!({ "itemIdentifier": id })).collect();
            let response = json!({ "batchItemFailures": entries }).to_string();
            let ids = batch.keys().map(String::as_str).collect();
            assert_eq!(failed_ids(response.as_bytes(), &ids), Ok(failed));
        }
    }
}
