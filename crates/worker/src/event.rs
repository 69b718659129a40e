//! The event that Lambda's SQS trigger passes to a handler.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::message::Message;

/// The largest event, as on Lambda.
const EVENT_BYTES_MAX: usize = 6 << 20;

/// An event without records.
const EMPTY_EVENT: &str = r#"{"Records":[]}"#;

/// The queue that events come from.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) arn: String,
    pub(crate) region: String,
    pub(crate) account: String,
    pub(crate) name: String,
}

#[derive(Serialize)]
struct Event<'a> {
    #[serde(rename = "Records")]
    records: Vec<Record<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Record<'a> {
    message_id: &'a str,
    receipt_handle: &'a str,
    body: &'a str,
    attributes: &'a BTreeMap<String, String>,
    message_attributes: BTreeMap<&'a str, RecordAttribute<'a>>,
    md5_of_body: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    md5_of_message_attributes: Option<&'a str>,
    event_source: &'static str,
    #[serde(rename = "eventSourceARN")]
    event_source_arn: &'a str,
    aws_region: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RecordAttribute<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    string_value: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    binary_value: Option<&'a str>,
    string_list_values: [&'a str; 0],
    binary_list_values: [&'a str; 0],
    data_type: &'a str,
}

impl Source {
    /// Parses `arn:PARTITION:sqs:REGION:ACCOUNT:NAME`.
    pub(crate) fn parse(arn: &str) -> Option<Self> {
        let parts: Vec<&str> = arn.split(':').collect();
        let ["arn", _, "sqs", region, account, name] = parts[..] else {
            return None;
        };
        // The parts go into headers and environment variables.
        arn.bytes().all(|it| it.is_ascii_graphic()).then(|| Self {
            arn: arn.to_owned(),
            region: region.to_owned(),
            account: account.to_owned(),
            name: name.to_owned(),
        })
    }

    /// The event for a batch, as JSON.
    pub(crate) fn event(&self, messages: &[Message]) -> Vec<u8> {
        let records = messages.iter().map(|it| self.record(it)).collect();
        serde_json::to_vec(&Event { records }).expect("all keys are strings")
    }

    /// The value of [`Message::record_bytes`].
    pub(crate) fn record_bytes(&self, message: &Message) -> usize {
        let record = serde_json::to_vec(&self.record(message));
        record.expect("all keys are strings").len()
    }

    fn record<'a>(&'a self, message: &'a Message) -> Record<'a> {
        let attributes = message.message_attributes.iter().map(|(name, it)| {
            let attribute = RecordAttribute {
                string_value: it.string_value.as_deref(),
                binary_value: it.binary_value.as_deref(),
                string_list_values: [],
                binary_list_values: [],
                data_type: &it.data_type,
            };
            (name.as_str(), attribute)
        });
        Record {
            message_id: &message.id,
            receipt_handle: &message.receipt_handle,
            body: &message.body,
            attributes: &message.attributes,
            message_attributes: attributes.collect(),
            md5_of_body: &message.md5_of_body,
            md5_of_message_attributes: message.md5_of_message_attributes.as_deref(),
            event_source: "aws:sqs",
            event_source_arn: &self.arn,
            aws_region: &self.region,
        }
    }
}

/// The number of leading messages that fit into one event. The first one always does.
pub(crate) fn fitting(messages: &[Message]) -> usize {
    // Each record but the first has a comma.
    let mut bytes = EMPTY_EVENT.len() - 1;
    let fitting = messages.iter().take_while(|message| {
        bytes += message.record_bytes + 1;
        bytes <= EVENT_BYTES_MAX
    });
    fitting.count().max(1).min(messages.len())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{EVENT_BYTES_MAX, Source, fitting};
    use crate::message::Message;

    const ARN: &str = "arn:aws:sqs:eu-west-1:000000000000:orders";

    #[test]
    fn records_have_the_form_of_lambda() {
        let full = json!({
            "MessageId": "a", "ReceiptHandle": "h", "Body": "\"飛脚\"\n", "MD5OfBody": "1", "MD5OfMessageAttributes": "2",
            "Attributes": { "ApproximateReceiveCount": "1" },
            "MessageAttributes": {
                "s": { "DataType": "Number.int", "StringValue": "7" },
                "b": { "DataType": "Binary", "BinaryValue": "AP8=" },
            },
        });
        let messages = [
            serde_json::from_value(full).unwrap(),
            Message::sample("b", None),
        ];
        let event = Source::parse(ARN).unwrap().event(&messages);
        let expected = json!({ "Records": [
            {
                "messageId": "a", "receiptHandle": "h", "body": "\"飛脚\"\n", "md5OfBody": "1", "md5OfMessageAttributes": "2",
                "attributes": { "ApproximateReceiveCount": "1" },
                "messageAttributes": {
                    "s": { "dataType": "Number.int", "stringValue": "7", "stringListValues": [], "binaryListValues": [] },
                    "b": { "dataType": "Binary", "binaryValue": "AP8=", "stringListValues": [], "binaryListValues": [] },
                },
                "eventSource": "aws:sqs", "eventSourceARN": ARN, "awsRegion": "eu-west-1",
            },
            {
                "messageId": "b", "receiptHandle": "handle-b", "body": "body", "md5OfBody": "",
                "attributes": {}, "messageAttributes": {},
                "eventSource": "aws:sqs", "eventSourceARN": ARN, "awsRegion": "eu-west-1",
            },
        ] });
        assert_eq!(serde_json::from_slice::<Value>(&event).unwrap(), expected);
    }

    #[test]
    fn an_event_is_filled_to_its_last_byte() {
        let source = Source::parse(ARN).unwrap();
        let mut messages = vec![Message::sample("a", None); 2];
        let room = EVENT_BYTES_MAX - source.event(&messages).len();
        for (padding, expected) in [(room, 2), (room + 1, 1), (EVENT_BYTES_MAX, 1)] {
            messages[0].body = format!("body{}", "x".repeat(padding));
            for message in &mut messages {
                message.record_bytes = source.record_bytes(message);
            }
            assert_eq!(fitting(&messages), expected);
        }
    }

    #[test]
    fn only_the_arn_of_a_queue_is_a_source() {
        for arn in ["", "orders", "arn:aws:sns:r:1:t", "arn:aws:sqs:r:1:a\nb"] {
            assert!(Source::parse(arn).is_none(), "{arn}");
        }
    }
}
