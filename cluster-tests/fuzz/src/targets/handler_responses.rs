//! What a Lambda handler returns to `hikyaku worker`.

use std::collections::HashSet;

use hikyaku_worker::response::failed_ids;
use serde_json::Value;

use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

/// The ids of the batch.
const BATCH: [&str; 3] = ["a", "b", "é"];

const SEEDS: [&str; 4] = [
    "null",
    r#"{"statusCode":200,"batchItemFailures":null}"#,
    r#"{"batchItemFailures":[{"itemIdentifier":"a"}]}"#,
    r#"{"batchItemFailures":[{"itemIdentifier":"b","x":[1.5]},{"itemIdentifier":"\u00e9"}]}"#,
];

#[rustfmt::skip] // a table
const WORDS: &[&str] = &[
    "\"batchItemFailures\":", "\"BatchItemFailures\":[],", "{\"itemIdentifier\":\"a\"},", "\"itemIdentifier\":",
    "null", "\"\"", "1e999", "\\ud83d", "{", "}", "[", "]", ",", "\"", " ",
];

/// Partial batch responses. No message that a response names may be deleted.
pub const RESPONSES: Target = Target {
    name: "handler_responses",
    seeds: || SEEDS.map(|it| it.as_bytes().to_vec()).to_vec(),
    words: WORDS,
    // An object of five bytes takes a node of a B-tree.
    memory: Bound {
        fixed: 64 << 10,
        per_byte: 256,
    },
    judge: || {
        let batch = HashSet::from(BATCH);
        Box::new(move |input| match failed_ids(input, &batch) {
            Ok(failed) => {
                assert!(failed.iter().all(|id| batch.contains(id.as_str())));
                if !input.trim_ascii().is_empty() {
                    let response: Value =
                        serde_json::from_slice(input).expect("only JSON deletes messages");
                    for entry in response["batchItemFailures"]
                        .as_array()
                        .into_iter()
                        .flatten()
                    {
                        let id = entry["itemIdentifier"].as_str();
                        assert!(id.is_some_and(|id| failed.contains(id)));
                    }
                }
                Seen::accepted((failed.len(), magnitude(input.len())))
            }
            Err(error) => Seen::refused(&error.to_string()),
        })
    },
};
