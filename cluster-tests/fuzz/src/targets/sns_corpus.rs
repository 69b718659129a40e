//! Requests of every SNS action, as forms.

use hikyaku_sns::confirmation::Token;

/// Parameters, values and pieces of syntax that requests are made of.
#[rustfmt::skip] // a table
pub const WORDS: &[&str] = &[
    "&TopicArn=", "&TargetArn=", "&Message=", "&Subject=", "&MessageStructure=json", "&MessageGroupId=g",
    "&MessageDeduplicationId=d", "&Attributes.entry.9.key=", "&Attributes.entry.9.value=", "&AttributeValue=",
    "&Tags.member.2.Key=", "&MessageAttributes.entry.9.Name=", "&PublishBatchRequestEntries.member.3.Id=",
    ".member", ".entry", ".1", ".0", ".1001", ".fifo", "String.Array", "Number", "Binary", "AWS.", "aws:", "..",
    "RawMessageDelivery", "FifoTopic", "true", "null", "{}", "\"", "\\u0000", "\\ud800", "1e99", "-", ":", "=",
    "&", "<", "%", "%00", "%0D", "%ff", "%EF%BF%BF", "\u{e9}", "\u{1f600}",
    "\"sicklyRetryPolicy\":null,", "\"numMinDelayRetries\":1,", "arithmetic", "geometric", "linear", "3600",
    "ArchivePolicy", "ReplayPolicy", "365", "+09:00", ".999999999", "-262143-01-01", "23:59:60",
];

pub const TOPIC: &str = "arn:aws:sns:local:000000000000:events";

const RETRIES: &str = r#"{"minDelayTarget":1,"maxDelayTarget":60,"numRetries":9,"numNoDelayRetries":1,"numMaxDelayRetries":2,"backoffFunction":"exponential"}"#;

const POLICY: &str = r#"{"Statement":[{"Sid":"l","Effect":"Allow","Principal":"*","Action":"SNS:Publish","Resource":"*"}]}"#;

/// The parameters of a list or a map, numbered from 1.
fn numbered<const N: usize>(prefix: &str, names: [&str; N], items: &[[&str; N]]) -> String {
    let items = (1..).zip(items).flat_map(|(number, values)| {
        let pairs = names.iter().zip(values);
        pairs.map(move |(name, value)| format!("&{prefix}.{number}.{name}={value}"))
    });
    items.collect()
}

/// Requests of `Publish`.
pub fn publishes() -> [String; 3] {
    let attributes = numbered(
        "MessageAttributes.entry",
        ["Name", "Value.DataType", "Value.StringValue"],
        &[
            ["n", "Number.int", "-1.50e3"],
            ["a.b", "String.Array", "[1]"],
        ],
    );
    let binary = "MessageAttributes.entry.3";
    [
        format!(
            "TopicArn={TOPIC}&Message=h%C3%A9llo%0D%0A%3C\"&Subject=s{attributes}&{binary}.Name=b\
             &{binary}.Value.DataType=Binary&{binary}.Value.BinaryValue=AA%3D%3D"
        ),
        format!(r#"TargetArn={TOPIC}&MessageStructure=json&Message={{"default":"d","sqs":1,"http":"\n"}}"#),
        format!("TopicArn={TOPIC}.fifo&Message=m&MessageGroupId=g&MessageDeduplicationId=d"),
    ]
    .map(|form| format!("Action=Publish&{form}"))
}

/// Requests of all actions.
pub fn requests() -> Vec<Vec<u8>> {
    let attributes = |all: &[_]| numbered("Attributes.entry", ["key", "value"], all);
    let tags = numbered("Tags.member", ["Key", "Value"], &[["k", "v"], ["l", ""]]);
    let entries = [["a", "1", "s"], ["b", "2", ""]];
    let entries = numbered(
        "PublishBatchRequestEntries.member",
        ["Id", "Message", "Subject"],
        &entries,
    );
    let subscription = format!("SubscriptionArn={TOPIC}:01234567-89ab-cdef-0123-456789abcdef");
    let token = Token {
        id: [1; 16],
        secret: 2,
    };
    let of_topic = format!(
        r#"{{"http":{{"defaultHealthyRetryPolicy":{RETRIES},"disableSubscriptionOverrides":false}}}}"#
    );
    let of_subscription = format!(
        r#"{{"healthyRetryPolicy":{RETRIES},"throttlePolicy":{{"maxReceivesPerSecond":5}},"requestPolicy":{{"headerContentType":"application/json"}}}}"#
    );
    let redrive = r#"{"deadLetterTargetArn":"arn:aws:sqs:local:000000000000:dead"}"#;
    #[rustfmt::skip] // a table
    let forms = [
        format!("AddPermission&TopicArn={TOPIC}&Label=m&AWSAccountId.member.1=111111111111&ActionName.member.1=Publish"),
        format!("ConfirmSubscription&TopicArn={TOPIC}&Token={}&AuthenticateOnUnsubscribe=true", token.text()),
        format!("CreateTopic&Name=events{tags}{}", attributes(&[["DisplayName", "d"], ["MaximumMessageSize", "1024"], ["Policy", POLICY]])),
        format!("CreateTopic&Name=e.fifo{}", attributes(&[["FifoTopic", "true"], ["ContentBasedDeduplication", "True"], ["FifoThroughputScope", "Topic"]])),
        format!("DeleteTopic&TopicArn={TOPIC}&Version=2010-03-31"),
        format!("GetSubscriptionAttributes&{subscription}"),
        format!("GetTopicAttributes&TopicArn={TOPIC}"),
        "ListSubscriptions".to_owned(),
        format!("ListSubscriptionsByTopic&TopicArn={TOPIC}"),
        format!("ListTagsForResource&ResourceArn={TOPIC}"),
        "ListTopics".to_owned(),
        format!("PublishBatch&TopicArn={TOPIC}{entries}"),
        format!("RemovePermission&TopicArn={TOPIC}&Label=l"),
        format!("SetSubscriptionAttributes&{subscription}&AttributeName=DeliveryPolicy&AttributeValue={of_subscription}"),
        format!("SetSubscriptionAttributes&{subscription}&AttributeName=RedrivePolicy&AttributeValue={redrive}"),
        format!(r#"SetSubscriptionAttributes&{subscription}&AttributeName=ReplayPolicy&AttributeValue={{"PointType":"Timestamp","StartingPoint":"2026-01-31T12:00:00.5Z","EndingPoint":"2026-02-01T00:00:00"}}"#),
        format!(r#"SetTopicAttributes&TopicArn={TOPIC}.fifo&AttributeName=ArchivePolicy&AttributeValue={{"MessageRetentionPeriod":"30"}}"#),
        format!("SetTopicAttributes&TopicArn={TOPIC}&AttributeName=DeliveryPolicy&AttributeValue={of_topic}"),
        format!("Subscribe&TopicArn={TOPIC}&Protocol=sqs&Endpoint=arn:aws:sqs:local:000000000000:q{}", attributes(&[["RawMessageDelivery", "TRUE"], ["FilterPolicyScope", "MessageBody"], ["FilterPolicy", r#"{"a": {"b":[1]}}"#]])),
        format!("Subscribe&TopicArn={TOPIC}&Protocol=https&Endpoint=https://u:p@127.0.0.1/a&ReturnSubscriptionArn=true"),
        format!("TagResource&ResourceArn={TOPIC}{tags}"),
        format!("Unsubscribe&{subscription}"),
        format!("UntagResource&ResourceArn={TOPIC}&TagKeys.member.1=k"),
    ];
    let forms = forms.into_iter().map(|form| format!("Action={form}"));
    forms.chain(publishes()).map(String::into_bytes).collect()
}
