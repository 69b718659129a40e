//! How SQS uses the wire protocols, and what members are called in the Query protocol where that differs from JSON.
//!
//! A member that is not listed is a text of the same name in both protocols.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::protocol::query::{QueryName, Shape};

use crate::action::Action;

impl ApiAction for Action {
    const SERVICE: &'static str = "sqs";
    const TARGET_PREFIX: Option<&'static str> = Some("AmazonSQS.");
    const XML_NAMESPACE: &'static str = "http://queue.amazonaws.com/doc/2012-11-05/";
    const QUERY_JSON_RENAMED: &'static [(&'static str, &'static str)] = &RENAMED;
    const QUERY_JSON_NULLABLE: &'static [(Self, &'static str)] = &NULLABLE;

    fn query_name(self, member: &str) -> QueryName<'_> {
        query_name(self, member)
    }

    /// A queue's path does not serve the actions on the whole account. It does serve `GetQueueUrl`.
    fn is_served_at(self, path: &str) -> bool {
        !matches!(self, Self::CreateQueue | Self::ListQueues) || path.trim_matches('/').is_empty()
    }
}

/// Entries called by what they are.
const NAMED: Shape = Shape::Map {
    key: "Name",
    value: "Value",
};
/// Entries of tags.
const KEYED: Shape = Shape::Map {
    key: "Key",
    value: "Value",
};

/// The members that are flattened, in requests and answers.
#[rustfmt::skip] // a table: one line each
const FLATTENED: [(&str, &str, Shape); 18] = [
    ("AWSAccountIds", "AWSAccountId", Shape::List),
    ("Actions", "ActionName", Shape::List),
    ("AttributeNames", "AttributeName", Shape::List),
    ("Attributes", "Attribute", NAMED),
    ("BinaryListValues", "BinaryListValue", Shape::List),
    ("Failed", "BatchResultErrorEntry", Shape::List),
    ("MessageAttributeNames", "MessageAttributeName", Shape::List),
    ("MessageAttributes", "MessageAttribute", NAMED),
    // The model gives both lists of a receive the same name.
    ("MessageSystemAttributeNames", "AttributeName", Shape::List),
    ("MessageSystemAttributes", "MessageSystemAttribute", NAMED),
    ("Messages", "Message", Shape::List),
    ("QueueUrls", "QueueUrl", Shape::List),
    ("Results", "ListMessageMoveTasksResultEntry", Shape::List),
    ("StringListValues", "StringListValue", Shape::List),
    ("TagKeys", "TagKey", Shape::List),
    ("Tags", "Tag", KEYED),
    ("queueUrls", "QueueUrl", Shape::List),
    ("tags", "Tag", KEYED),
];

/// What the entries of batches are called, in requests and answers.
#[rustfmt::skip] // a table: one line each
const BATCHES: [(Action, &str, &str); 3] = [
    (Action::ChangeMessageVisibilityBatch, "ChangeMessageVisibilityBatchRequestEntry", "ChangeMessageVisibilityBatchResultEntry"),
    (Action::DeleteMessageBatch, "DeleteMessageBatchRequestEntry", "DeleteMessageBatchResultEntry"),
    (Action::SendMessageBatch, "SendMessageBatchRequestEntry", "SendMessageBatchResultEntry"),
];

/// Members that have another name in `Protocol::QueryJson` than in JSON.
const RENAMED: [(&str, &str); 2] = [("Messages", "messages"), ("QueueUrls", "queueUrls")];

/// Members that `Protocol::QueryJson` writes as null when they are absent.
const NULLABLE: [(Action, &str); 4] = [
    (Action::GetQueueAttributes, "Attributes"),
    (Action::ListQueues, "NextToken"),
    (Action::ListQueues, "queueUrls"),
    (Action::ReceiveMessage, "messages"),
];

/// The name of a member of an action's request or answer.
fn query_name(action: Action, member: &str) -> QueryName<'_> {
    if matches!(member, "Entries" | "Successful") {
        let batch = BATCHES.into_iter().find(|(batch, ..)| *batch == action);
        if let Some((_, request, result)) = batch {
            let name = if member == "Entries" { request } else { result };
            let shape = Shape::List;
            return QueryName { name, shape };
        }
    }
    let flattened = FLATTENED.into_iter().find(|(known, ..)| *known == member);
    match flattened {
        Some((_, name, shape)) => QueryName { name, shape },
        None => QueryName::single(member),
    }
}

#[cfg(test)]
mod tests {
    use super::{Action, FLATTENED, Shape, query_name};

    /// Every flattened member of the last model that AWS published for this protocol, and how its
    /// first value is written in a form.
    #[rustfmt::skip] // a table: one line each
    const MODEL: [(&str, &str, &str); 32] = [
        ("AddPermission", "AWSAccountIds", "AWSAccountId.1"),
        ("AddPermission", "Actions", "ActionName.1"),
        ("ChangeMessageVisibilityBatch", "Entries", "ChangeMessageVisibilityBatchRequestEntry.1"),
        ("ChangeMessageVisibilityBatch", "Failed", "BatchResultErrorEntry.1"),
        ("ChangeMessageVisibilityBatch", "Successful", "ChangeMessageVisibilityBatchResultEntry.1"),
        ("CreateQueue", "Attributes", "Attribute.1.Name .Value"),
        ("CreateQueue", "tags", "Tag.1.Key .Value"),
        ("DeleteMessageBatch", "Entries", "DeleteMessageBatchRequestEntry.1"),
        ("DeleteMessageBatch", "Failed", "BatchResultErrorEntry.1"),
        ("DeleteMessageBatch", "Successful", "DeleteMessageBatchResultEntry.1"),
        ("GetQueueAttributes", "AttributeNames", "AttributeName.1"),
        ("GetQueueAttributes", "Attributes", "Attribute.1.Name .Value"),
        ("ListDeadLetterSourceQueues", "queueUrls", "QueueUrl.1"),
        ("ListMessageMoveTasks", "Results", "ListMessageMoveTasksResultEntry.1"),
        ("ListQueueTags", "Tags", "Tag.1.Key .Value"),
        ("ListQueues", "QueueUrls", "QueueUrl.1"),
        ("ReceiveMessage", "AttributeNames", "AttributeName.1"),
        ("ReceiveMessage", "Attributes", "Attribute.1.Name .Value"),
        ("ReceiveMessage", "MessageAttributeNames", "MessageAttributeName.1"),
        ("ReceiveMessage", "MessageAttributes", "MessageAttribute.1.Name .Value"),
        ("ReceiveMessage", "MessageSystemAttributeNames", "AttributeName.1"),
        ("ReceiveMessage", "Messages", "Message.1"),
        ("SendMessage", "BinaryListValues", "BinaryListValue.1"),
        ("SendMessage", "MessageAttributes", "MessageAttribute.1.Name .Value"),
        ("SendMessage", "MessageSystemAttributes", "MessageSystemAttribute.1.Name .Value"),
        ("SendMessage", "StringListValues", "StringListValue.1"),
        ("SendMessageBatch", "Entries", "SendMessageBatchRequestEntry.1"),
        ("SendMessageBatch", "Failed", "BatchResultErrorEntry.1"),
        ("SendMessageBatch", "Successful", "SendMessageBatchResultEntry.1"),
        ("SetQueueAttributes", "Attributes", "Attribute.1.Name .Value"),
        ("TagQueue", "Tags", "Tag.1.Key .Value"),
        ("UntagQueue", "TagKeys", "TagKey.1"),
    ];

    #[test]
    fn members_are_called_as_the_model_calls_them() {
        for (action, member, written) in MODEL {
            let name = query_name(Action::from_name(action).unwrap(), member);
            let found = match name.shape {
                Shape::Single => name.name.to_owned(),
                Shape::List => format!("{}.1", name.name),
                Shape::Map { key, value } => format!("{}.1.{key} .{value}", name.name),
            };
            assert_eq!(found, written, "{action}.{member}");
        }
        for (member, ..) in FLATTENED {
            assert!(
                MODEL.iter().any(|(_, known, _)| *known == member),
                "{member}"
            );
        }
    }

    #[test]
    fn the_rest_is_called_as_in_json() {
        for member in ["QueueUrl", "MessageBody", "Entries", "Successful"] {
            let name = query_name(Action::SendMessage, member);
            assert_eq!((name.name, name.shape), (member, Shape::Single));
        }
    }
}
