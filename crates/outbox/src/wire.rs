//! `SendMessageBatch` and `PublishBatch`: their requests, and the outcome of each entry in their responses.

use hikyaku_client::query::Form;
use hikyaku_client::{BatchResult, CallError};
use serde_json::json;

use crate::message::Message;
use crate::row::Outcome;

/// Error codes that blame a message. Any other error is retried, so that an outage never marks rows as failed.
const INVALID_MESSAGE: [&str; 12] = [
    "BatchRequestTooLong",
    "EmptyValue",
    "InvalidAttributeName",
    "InvalidAttributeValue",
    "InvalidMessageContents",
    "InvalidParameter",
    "InvalidParameterValue",
    "MalformedQueryString",
    "MissingParameter",
    "ParameterValueInvalid",
    "SerializationException",
    "ValidationError",
];

/// HTTP's Content Too Large, which a proxy may send without an error code.
const TOO_LARGE: u16 = 413;

pub(crate) fn send_message_batch(queue_url: &str, entries: &[Message<'_>]) -> String {
    json!({ "QueueUrl": queue_url, "Entries": entries }).to_string()
}

pub(crate) fn publish_batch(topic_arn: &str, entries: &[Message<'_>]) -> Form {
    let mut form = Form::new("PublishBatch").with("TopicArn", topic_arn);
    for (number, message) in (1..).zip(entries) {
        let entry = format!("PublishBatchRequestEntries.member.{number}");
        let members = [
            ("Id", Some(&*message.id)),
            ("Message", Some(message.message_body)),
            ("MessageGroupId", message.message_group_id),
            ("MessageDeduplicationId", message.message_deduplication_id),
        ];
        form = form.with_members(&entry, &members);
        for (number, (name, attribute)) in (1..).zip(&message.message_attributes) {
            let members = [
                ("Name", Some(&**name)),
                ("Value.DataType", Some(&attribute.data_type)),
                ("Value.StringValue", attribute.string_value.as_deref()),
                ("Value.BinaryValue", attribute.binary_value.as_deref()),
            ];
            let prefix = format!("{entry}.MessageAttributes.entry.{number}");
            form = form.with_members(&prefix, &members);
        }
    }
    form
}

/// An entry counts as sent only if the response lists it as successful.
pub(crate) fn outcome(result: &BatchResult, id: &str) -> Outcome {
    if result.is_successful(id) {
        return Outcome::Sent;
    }
    match result.failure(id) {
        Some(entry) => rejected(&entry.code, entry.message.as_deref().unwrap_or_default()),
        None => Outcome::Retry("the response does not mention the message".to_owned()),
    }
}

/// The outcome of a request that failed as a whole. `Failed` blames at least one of its messages.
pub(crate) fn outcome_of_error(error: &CallError) -> Outcome {
    match error {
        CallError::Refused {
            status: TOO_LARGE, ..
        } => Outcome::Failed(error.to_string()),
        CallError::Refused { code, message, .. } if error.had_no_effect() => {
            rejected(code, message)
        }
        CallError::Refused { .. }
        | CallError::Connect(_)
        | CallError::NoSession(_)
        | CallError::Broken(_)
        | CallError::TooSlow(_)
        | CallError::NotUnderstood(_) => Outcome::Retry(error.to_string()),
    }
}

fn rejected(code: &str, message: &str) -> Outcome {
    let code = code.trim_start_matches("AWS.SimpleQueueService.");
    let reason = format!("{code}: {message}");
    match INVALID_MESSAGE.contains(&code) {
        true => Outcome::Failed(reason),
        false => Outcome::Retry(reason),
    }
}

#[cfg(test)]
mod tests {
    use hikyaku_client::CallError;

    use super::{BatchResult, outcome, outcome_of_error};
    use crate::row::Outcome;

    #[test]
    fn each_entry_has_its_own_outcome_in_both_protocols() {
        let json = br#"{"Successful": [{"Id": "0"}], "Failed": [
            {"Id": "1", "Code": "InvalidParameter", "Message": "a<"},
            {"Id": "2", "Code": "OverLimit", "Message": "full", "SenderFault": true}]}"#;
        let xml = b"<R><Successful><member><MessageId>3</MessageId><Id>0</Id></member></Successful><Failed>\
            <member><Id>1</Id><Code>InvalidParameter</Code><Message>a&lt;</Message></member>\
            <member><Id>2</Id><Code>OverLimit</Code><Message>full</Message></member></Failed></R>";
        for result in [
            BatchResult::from_json(json).unwrap(),
            BatchResult::from_xml(xml),
        ] {
            assert_eq!(outcome(&result, "0"), Outcome::Sent);
            let invalid = Outcome::Failed("InvalidParameter: a<".to_owned());
            assert_eq!(outcome(&result, "1"), invalid);
            let full = Outcome::Retry("OverLimit: full".to_owned());
            assert_eq!(outcome(&result, "2"), full);
            assert!(matches!(outcome(&result, "3"), Outcome::Retry(_)));
        }
    }

    #[test]
    fn only_errors_that_blame_a_message_are_permanent() {
        for (status, code, is_permanent) in [
            (400, "InvalidMessageContents", true),
            (400, "AWS.SimpleQueueService.BatchRequestTooLong", true),
            (413, "(status 413)", true),
            (400, "AWS.SimpleQueueService.NonExistentQueue", false),
            (404, "NotFound", false),
            (403, "AccessDenied", false),
            (403, "RequestThrottled", false),
            (400, "(status 400)", false),
            (500, "InvalidParameter", false),
        ] {
            let error = CallError::Refused {
                status,
                code: code.to_owned(),
                message: String::new(),
            };
            let is_failed = matches!(outcome_of_error(&error), Outcome::Failed(_));
            assert_eq!(is_failed, is_permanent, "{code}");
        }
    }
}
