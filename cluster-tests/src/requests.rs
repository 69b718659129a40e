//! Parts of requests that many tests need.

use hikyaku_chaos::recorder::TENANT;
use hikyaku_client::query::Form;
use serde::Serialize;
use serde_json::json;

/// The URL of a queue of the default tenant.
pub fn queue_url(name: &str) -> String {
    format!("http://localhost/{TENANT}/{name}")
}

/// The ARN of a queue of the default tenant.
pub fn queue_arn(name: &str) -> String {
    format!("arn:aws:sqs:us-east-1:{TENANT}:{name}")
}

/// A policy that allows an action, or a list of them, to every principal. It has no whitespace.
pub fn allow_everybody(actions: impl Serialize) -> String {
    json!({ "Statement": [{ "Effect": "Allow", "Principal": "*", "Action": actions }] }).to_string()
}

/// A `Subscribe` request. The endpoint is the ARN of a queue, or an HTTP URL.
pub fn subscription(topic_arn: &str, endpoint: &str) -> Form {
    let is_queue = endpoint.starts_with("arn:");
    Form::new("Subscribe")
        .with("TopicArn", topic_arn)
        .with("Protocol", if is_queue { "sqs" } else { "http" })
        .with("Endpoint", endpoint)
}
