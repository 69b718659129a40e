//! The rules of a text search in messages.
//!
//! `crates/admin/console/text_search.js` has the same rules. Both are tested with `text_search_cases.json`.

use crate::message::Message;

/// The shortest prefix that matches a generated id. Shorter strings occur in ids by chance.
const ID_PREFIX_MIN: usize = 8;

/// The length from which a hexadecimal deduplication id counts as generated: a UUID or a digest.
const GENERATED_ID_MIN: usize = 32;

impl Message {
    /// Whether the message matches a case-sensitive search.
    ///
    /// Text that the sender wrote matches anywhere. A generated id matches whole or by a prefix of at least 8 characters.
    pub fn matches(&self, text: &str) -> bool {
        let contains = |value: Option<&str>| value.is_some_and(|it| it.contains(text));
        let matches_id =
            |id: &str| id == text || (text.len() >= ID_PREFIX_MIN && id.starts_with(text));
        let mut attributes = self.message_attributes.iter();
        self.body.contains(text)
            || contains(self.group())
            || matches_id(&self.message_id)
            || self.attribute("MessageDeduplicationId").is_some_and(|id| {
                if is_generated(id) {
                    matches_id(id)
                } else {
                    id.contains(text)
                }
            })
            || attributes
                .any(|(name, value)| name.contains(text) || contains(value.string_value.as_deref()))
    }
}

fn is_generated(id: &str) -> bool {
    id.len() >= GENERATED_ID_MIN && id.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-')
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn search_follows_the_cases_shared_with_the_console() {
        let cases: Vec<Value> =
            serde_json::from_str(include_str!("text_search_cases.json")).unwrap();
        for case in cases {
            let message: Message = serde_json::from_value(case["message"].clone()).unwrap();
            for (list, expected) in [("matches", true), ("misses", false)] {
                for text in case[list].as_array().unwrap() {
                    let actual = message.matches(text.as_str().unwrap());
                    assert_eq!(actual, expected, "{text}");
                }
            }
        }
    }

    #[test]
    fn search_covers_only_what_the_sender_gave() {
        let message = json!({
            "MessageId": "id-1",
            "Body": "an order",
            "Attributes": { "MessageGroupId": "customer 7" },
            "MessageAttributes": { "kind": { "StringValue": "urgent" } },
            "WaitsFor": "Receive",
        });
        let message: Message = serde_json::from_value(message).unwrap();
        for text in ["order", "id-1", "customer", "kind", "urgent"] {
            assert!(message.matches(text), "{text}");
        }
        assert!(!message.matches("Receive"));
    }
}
