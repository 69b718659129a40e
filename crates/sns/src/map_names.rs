//! The names of the parameters that make up a map.
//!
//! The Query protocol ignores unknown parameters, so a misspelt map would silently lose attributes, a filter or a policy.

use hikyaku_aws::protocol::query::KEY_NAMES;

use crate::error::SnsError;

/// A map whose parameters are `NAME.ITEM.N.FIELD`.
struct Map {
    name: &'static str,
    /// The usual spelling comes first.
    items: &'static [&'static str],
    /// The usual spellings: that of the key, and then those of the value.
    fields: &'static [&'static str],
}

const MAPS: [Map; 3] = [
    Map {
        name: "Attributes",
        items: &["entry", "member"],
        fields: &["key", "value"],
    },
    Map {
        name: "MessageAttributes",
        items: &["entry", "member"],
        fields: &[
            "Name",
            "Value.DataType",
            "Value.StringValue",
            "Value.BinaryValue",
        ],
    },
    Map {
        name: "Tags",
        items: &["member"],
        fields: &["Key", "Value"],
    },
];

/// Rejects a parameter that is meant for a map, but would not be read as a part of it.
pub(crate) fn check(parameter: &str, value: &str) -> Result<(), SnsError> {
    let in_batch = parameter
        .strip_prefix("PublishBatchRequestEntries.member.")
        .and_then(|numbered| numbered.split_once('.'));
    let path = in_batch.map_or(parameter, |(_, path)| path);
    let word = &path[..path.bytes().take_while(u8::is_ascii_alphabetic).count()];
    match MAPS.iter().find(|map| map.resembles(word)) {
        Some(map) if !map.reads(path, value) => Err(SnsError::invalid(format_args!(
            "{parameter} Reason: expected {}.{}.N.{}",
            map.name,
            map.items[0],
            map.fields.join("|")
        ))),
        Some(_) | None => Ok(()),
    }
}

impl Map {
    /// Whether a word is its name in any case, or the singular that SQS uses.
    fn resembles(&self, word: &str) -> bool {
        word.eq_ignore_ascii_case(self.name)
            || word.eq_ignore_ascii_case(self.name.trim_end_matches('s'))
    }

    /// Whether it is any name of the key, or a name of the value with its first letter in either case.
    fn has_field(&self, field: &str) -> bool {
        let is_value = |usual: &&str| field.strip_prefix(['v', 'V']) == Some(&usual[1..]);
        KEY_NAMES.contains(&field) || self.fields[1..].iter().any(is_value)
    }

    fn reads(&self, path: &str, value: &str) -> bool {
        let mut parts = path.splitn(4, '.');
        match (parts.next(), parts.next(), parts.next(), parts.next()) {
            (Some(name), Some(item), Some(_), Some(field)) => {
                name == self.name && self.items.contains(&item) && self.has_field(field)
            }
            // SDKs write an empty map as its name without a value.
            (_, _, None, _) => value.is_empty(),
            _ => false,
        }
    }
}
