//! Access policies that clients set.

use serde_json::json;

/// A queue policy that allows a topic's deliveries, for endpoints that require one.
pub fn queue_policy(topic_arn: &str) -> String {
    let statement = json!({
        "Effect": "Allow",
        "Principal": { "Service": "sns.amazonaws.com" },
        "Action": "sqs:SendMessage",
        "Resource": "*",
        "Condition": { "ArnEquals": { "aws:SourceArn": topic_arn } },
    });
    json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string()
}
