//! The message attributes of a run. All messages have the same attributes, so they are encoded once.

use serde_json::{Map, Value, json};

/// AWS's limit on the attributes of a message.
pub(crate) const ATTRIBUTES_LIMIT: u32 = 10;

/// What the name, type and value of one attribute add to the size of a message, in bytes.
pub(crate) const ATTRIBUTE_BYTES: u32 = 49;

const DATA_TYPE: &str = "String";

/// As long as a trace id.
const VALUE: &str = "0123456789abcdef0123456789abcdef";

/// The attributes of each message, for SQS and for SNS.
#[derive(Debug)]
pub(crate) struct Attributes {
    /// The value of the member `MessageAttributes`; `None` without attributes.
    pub(crate) json: Option<String>,
    /// The names and values of form parameters. They need no encoding.
    pub(crate) parameters: Vec<(String, String)>,
}

impl Attributes {
    pub(crate) fn new(count: u32) -> Self {
        let mut members = Map::new();
        let mut parameters = Vec::new();
        for number in 0..count {
            let name = format!("attribute-{number}");
            let entry = format!("MessageAttributes.entry.{}", number + 1);
            parameters.push((format!("{entry}.Name"), name.clone()));
            parameters.push((format!("{entry}.Value.DataType"), DATA_TYPE.to_owned()));
            parameters.push((format!("{entry}.Value.StringValue"), VALUE.to_owned()));
            members.insert(name, json!({ "DataType": DATA_TYPE, "StringValue": VALUE }));
        }
        Self {
            json: (count > 0).then(|| Value::Object(members).to_string()),
            parameters,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_have_their_declared_size() {
        let parameters = Attributes::new(ATTRIBUTES_LIMIT).parameters;
        let bytes: usize = parameters.iter().map(|(_, value)| value.len()).sum();
        assert_eq!(bytes, (ATTRIBUTES_LIMIT * ATTRIBUTE_BYTES) as usize);
    }
}
