//! Converts a row to a message. Only what the endpoint cannot check, or reports unclearly, is checked here.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::row::{Outcome, Row};

/// The largest message that SQS and SNS accept, in bytes.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// The most attributes that SQS accepts.
const ATTRIBUTES_MAX: usize = 10;

/// An entry of a batch, which serializes as in `SendMessageBatch`.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Message<'a> {
    /// The position of the row in its batch.
    #[serde(skip)]
    pub(crate) position: usize,
    pub(crate) id: String,
    pub(crate) message_body: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message_group_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) message_deduplication_id: Option<&'a str>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) message_attributes: BTreeMap<String, Attribute>,
}

/// A message attribute, as in the JSON protocol of SQS.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(crate) struct Attribute {
    pub(crate) data_type: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) string_value: Option<String>,
    /// Base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) binary_value: Option<String>,
}

/// Why a row is not a message.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidRow {
    #[error("the message has {0} bytes, and the maximum is {MESSAGE_BYTES_MAX}")]
    TooLarge(usize),
    #[error("{0} is not valid UTF-8 at byte {1}")]
    Encoding(&'static str, usize),
    #[error("body is null")]
    NoBody,
    #[error("body is empty, but a message needs at least one character")]
    EmptyBody,
    #[error("group_id is null, but a FIFO destination requires one")]
    NoGroup,
    #[error("attributes is not a JSON object")]
    Attributes,
    #[error(
        "attribute {0:?} is not a string, a number, or an object with DataType and either StringValue or a base64 \
         BinaryValue, each a JSON string"
    )]
    Attribute(String),
}

impl<'a> Message<'a> {
    /// Adds the row's id as the attribute `id_attribute`, unless the row has an attribute of that name.
    pub(crate) fn new(
        position: usize,
        row: &'a Row,
        is_fifo: bool,
        id_attribute: Option<&str>,
    ) -> Result<Self, InvalidRow> {
        if let Some((column, offset)) = row.invalid_text {
            return Err(InvalidRow::Encoding(column, offset));
        }
        let body = match &row.body {
            Some(body) if body.is_empty() => return Err(InvalidRow::EmptyBody),
            Some(body) => body,
            None if row.bytes > MESSAGE_BYTES_MAX => return Err(InvalidRow::TooLarge(row.bytes)),
            None => return Err(InvalidRow::NoBody),
        };
        if is_fifo && row.group.is_none() {
            return Err(InvalidRow::NoGroup);
        }
        let given = row.attributes.as_deref();
        let mut attributes = given.map(attributes).transpose()?.unwrap_or_default();
        if let Some(name) = id_attribute.filter(|_| !row.id.is_empty()) {
            let id = Attribute::text("String", row.id.clone());
            attributes.entry(name.to_owned()).or_insert(id);
        }
        let message = Self {
            position,
            id: position.to_string(),
            message_body: body,
            message_group_id: row.group.as_deref(),
            message_deduplication_id: is_fifo.then_some(&row.deduplication_id),
            message_attributes: attributes,
        };
        match message.bytes() {
            bytes if bytes > MESSAGE_BYTES_MAX => Err(InvalidRow::TooLarge(bytes)),
            _ => Ok(message),
        }
    }

    /// Completes the endpoint's reason for a rejection, which cannot know that the relay added an attribute.
    pub(crate) fn explain(&self, outcome: Outcome, id_attribute: Option<&str>) -> Outcome {
        match (outcome, id_attribute) {
            (Outcome::Failed(reason), Some(name))
                if self.message_attributes.len() > ATTRIBUTES_MAX =>
            {
                Outcome::Failed(format!(
                    "{reason} (the attribute {name} counts too; --id-attribute '' omits it)"
                ))
            }
            (outcome, _) => outcome,
        }
    }

    /// The size as SQS counts it.
    fn bytes(&self) -> usize {
        let attributes = self.message_attributes.iter();
        let attributes = attributes.map(|(name, attribute)| name.len() + attribute.bytes());
        self.message_body.len() + attributes.sum::<usize>()
    }
}

impl Attribute {
    fn text(data_type: &str, value: String) -> Self {
        Self {
            data_type: data_type.to_owned(),
            string_value: Some(value),
            binary_value: None,
        }
    }

    /// Takes JSON text, so that a number keeps all its digits.
    fn parse(json: &str) -> Option<Self> {
        use base64::Engine;
        match json.bytes().next()? {
            b'"' => Some(Self::text("String", serde_json::from_str(json).ok()?)),
            b'-' | b'0'..=b'9' => Some(Self::text("Number", json.to_owned())),
            b'{' => serde_json::from_str(json).ok().filter(|it: &Self| {
                match (&it.string_value, &it.binary_value) {
                    (Some(_), None) => true,
                    (None, Some(text)) => base64::prelude::BASE64_STANDARD.decode(text).is_ok(),
                    (Some(_), Some(_)) | (None, None) => false,
                }
            }),
            _ => None,
        }
    }

    fn bytes(&self) -> usize {
        let text = self.string_value.as_deref().unwrap_or_default();
        let base64 = self.binary_value.as_deref().unwrap_or_default();
        self.data_type.len() + text.len() + base64.trim_end_matches('=').len() * 3 / 4
    }
}

fn attributes(json: &str) -> Result<BTreeMap<String, Attribute>, InvalidRow> {
    if json.trim_ascii() == "null" {
        return Ok(BTreeMap::new());
    }
    let members = hikyaku_json_slices::members(json).map_err(|_| InvalidRow::Attributes)?;
    let parse = |(name, value): (String, &str)| match Attribute::parse(value) {
        Some(attribute) => Ok((name, attribute)),
        None => Err(InvalidRow::Attribute(name)),
    };
    members.into_iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{InvalidRow, MESSAGE_BYTES_MAX, Message};
    use crate::row::Row;

    fn row(attributes: &str) -> Row {
        Row {
            id: "id-1".to_owned(),
            deduplication_id: "digest".to_owned(),
            group: Some("g".to_owned()),
            body: Some("b".to_owned()),
            attributes: Some(attributes.to_owned()),
            ..Row::default()
        }
    }

    fn entry(row: &Row, is_fifo: bool, id_attribute: Option<&str>) -> Result<Value, InvalidRow> {
        Message::new(3, row, is_fifo, id_attribute).map(|message| json!(message))
    }

    #[test]
    fn only_a_fifo_message_has_a_deduplication_id_and_needs_a_group() {
        let mut row = row("null");
        let mut expected = json!({"Id": "3", "MessageBody": "b", "MessageGroupId": "g"});
        assert_eq!(entry(&row, false, None).unwrap(), expected);
        expected["MessageDeduplicationId"] = json!("digest");
        assert_eq!(entry(&row, true, None).unwrap(), expected);
        row.group = None;
        assert_eq!(entry(&row, true, None), Err(InvalidRow::NoGroup));
        assert!(entry(&row, false, None).is_ok());
    }

    #[test]
    fn attributes_keep_their_types_and_digits() {
        let row = row(r#"{"s": "a\"", "n": -12345678901234567890.10,
            "b": {"DataType": "Binary", "BinaryValue": "AAE="}}"#);
        let expected = json!({
            "s": {"DataType": "String", "StringValue": "a\""},
            "n": {"DataType": "Number", "StringValue": "-12345678901234567890.10"},
            "b": {"DataType": "Binary", "BinaryValue": "AAE="},
            "Row": {"DataType": "String", "StringValue": "id-1"},
        });
        let attributes = |name| entry(&row, false, Some(name)).unwrap()["MessageAttributes"].take();
        assert_eq!(attributes("Row"), expected);
        assert_eq!(attributes("s")["s"], expected["s"]);
    }

    #[test]
    fn a_mistyped_attribute_is_named() {
        for value in [
            "true",
            "null",
            r#"["String", "a", null]"#,
            r#"{"DataType": "String"}"#,
            r#"{"DataType": "Number", "StringValue": 1}"#,
            r#"{"DataType": "Binary", "BinaryValue": "?"}"#,
            r#"{"DataType": "String", "StringValue": "a", "Other": 1}"#,
        ] {
            let error = entry(&row(&format!(r#"{{"k": {value}}}"#)), false, None);
            assert_eq!(error, Err(InvalidRow::Attribute("k".to_owned())), "{value}");
        }
        for json in ["[]", "1", r#""{}""#, "{"] {
            assert_eq!(entry(&row(json), false, None), Err(InvalidRow::Attributes));
        }
    }

    #[test]
    fn the_size_limit_includes_the_attributes() {
        let mut row = row(r#"{"k": {"DataType": "Binary", "BinaryValue": "AAE="}}"#);
        let too_large = Err(InvalidRow::TooLarge(MESSAGE_BYTES_MAX + 1));
        row.body = Some("x".repeat(MESSAGE_BYTES_MAX - 9));
        assert!(entry(&row, false, None).is_ok());
        row.body = Some("x".repeat(MESSAGE_BYTES_MAX - 8));
        assert_eq!(entry(&row, false, None), too_large);
        (row.body, row.bytes) = (None, MESSAGE_BYTES_MAX + 1);
        assert_eq!(entry(&row, false, None), too_large);
    }
}
