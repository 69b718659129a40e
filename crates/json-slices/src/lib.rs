//! Splits a JSON object or array into slices of its text, for callers that need a value's exact bytes or position.
//!
//! `serde_json` offers the same with its feature `raw_value`, which must stay off. With that feature, every
//! `serde_json::Value` in the binary gives a special meaning to the key `$serde_json::private::RawValue`, and users can
//! put that key into policies, tags and parameters.
//!
//! The state machine of the metadata uses this crate, so a change of any result needs a format level.

use std::collections::BTreeMap;
use std::iter;

use serde::de::IgnoredAny;
use serde_json::{Deserializer, Error};

/// The white space and punctuation that can precede a key or a value inside a container.
const SEPARATORS: [char; 6] = [' ', '\t', '\n', '\r', ',', ':'];

/// The text of each member's value, by the member's unescaped name. If a name repeats, the last member counts.
///
/// # Errors
/// If the text is not a valid JSON object.
pub fn members(object: &str) -> Result<BTreeMap<String, &str>, Error> {
    serde_json::from_str::<BTreeMap<String, IgnoredAny>>(object)?;
    let mut members = BTreeMap::new();
    let mut parts = children(object);
    while let (Some(name), Some(value)) = (parts.next(), parts.next()) {
        members.insert(serde_json::from_str(name)?, value);
    }
    Ok(members)
}

/// The text of each item, in order.
///
/// # Errors
/// If the text is not a valid JSON array.
pub fn items(array: &str) -> Result<Vec<&str>, Error> {
    serde_json::from_str::<Vec<IgnoredAny>>(array)?;
    Ok(children(array).collect())
}

/// The items of a valid array, or the alternating names and values of a valid object.
fn children(container: &str) -> impl Iterator<Item = &str> {
    let mut rest = &container.trim_ascii_start()[1..];
    iter::from_fn(move || {
        let start = rest.trim_start_matches(SEPARATORS);
        let mut values = Deserializer::from_str(start).into_iter::<IgnoredAny>();
        // The container is valid, so only its closing bracket is an error.
        values.next()?.ok()?;
        let (child, after_child) = start.split_at(values.byte_offset());
        rest = after_child;
        Some(child)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};

    use super::{items, members};

    #[test]
    fn an_item_keeps_its_text_without_the_surrounding_white_space() {
        let expected = ["1.50", r#""a\",]""#, "[ [], {} ]", "null", "-1e400"];
        for separator in [",", " ,\r\n\t"] {
            let array = format!("\n[ {} ] ", expected.join(separator));
            assert_eq!(items(&array).unwrap(), expected);
        }
        assert!(items("[ ]").unwrap().is_empty());
    }

    #[test]
    fn names_are_unescaped_and_the_last_member_of_a_name_counts() {
        let object = r#" {"é": 1, ":": {"a" : true}, "\u00e9" :2}"#;
        let expected = [("é".to_owned(), "2"), (":".to_owned(), r#"{"a" : true}"#)];
        assert_eq!(members(object).unwrap(), BTreeMap::from(expected));
        assert!(members("{}").unwrap().is_empty());
    }

    #[test]
    fn invalid_json_and_other_types_are_rejected() {
        for text in ["", "null", "1", r#""[]""#, "[1,]", "[1] 2", r#"{"a"}"#, "{"] {
            assert!(items(text).is_err(), "{text}");
            assert!(members(text).is_err(), "{text}");
        }
        assert!(items("{}").is_err());
        assert!(members("[]").is_err());
    }

    #[test]
    fn nesting_needs_no_stack() {
        let item = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
        assert_eq!(items(&format!("[{item}]")).unwrap(), [&item]);
    }

    /// Cargo unifies features, so any library can turn these on. `cargo tree -e features -i serde_json` shows which.
    #[test]
    fn the_features_raw_value_and_arbitrary_precision_are_off() {
        for name in ["RawValue", "Number"] {
            let object = json!({ format!("$serde_json::private::{name}"): "1" });
            let parsed: Value = serde_json::from_str(&object.to_string()).unwrap();
            assert_eq!(parsed, object);
        }
    }
}
