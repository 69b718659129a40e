//! The server's rules for topics and subscriptions, applied here to validate a file and to predict what it stores.

use super::file_entry::Strings;
use hikyaku_admin_api::topics::TopicDescription;
use hikyaku_sns::arn::{FIFO_SUFFIX, TopicArn};
use hikyaku_sns::endpoint::{self, Protocol};
use hikyaku_sns::error::SnsError;
use hikyaku_sns::subscription_attributes::SubscriptionAttributes;
use hikyaku_sns::tags;
use hikyaku_sns::topic_attributes::TopicAttributes;

pub fn check_tags(given: &Strings) -> Result<(), String> {
    let pairs = given.iter().map(|(tag, value)| (&**tag, &**value));
    tags::parse(pairs).map(drop).map_err(explain)
}

/// The non-default attributes of a topic after a change, in which an empty value restores the default.
pub fn updated_topic(topic: &TopicDescription, changes: &Strings) -> Result<Strings, String> {
    let arn = TopicArn::parse("TopicArn", &topic.arn, None).map_err(explain)?;
    let mut attributes = TopicAttributes(topic.attributes.clone());
    let changed = attributes.change(changes.clone(), topic.name.ends_with(FIFO_SUFFIX));
    attributes.0.extend(changed.map_err(explain)?.0);
    attributes.0.retain(|_, value| !value.is_empty());
    Ok(attributes.without_defaults(&arn))
}

/// The same for a subscription, whose endpoint is an ARN or a URL.
pub fn updated_subscription(
    topic: &TopicDescription,
    endpoint: &str,
    current: &Strings,
    changes: &Strings,
) -> Result<Strings, String> {
    let protocol = Protocol::of_endpoint(endpoint).name();
    let queue =
        endpoint::check(protocol, endpoint, topic.name.ends_with(FIFO_SUFFIX)).map_err(explain)?;
    let changes = changes.clone().into_iter();
    let changes = changes.map(|(name, value)| (name, Some(value).filter(|it| !it.is_empty())));
    let is_fifo_queue = queue.is_some_and(|it| it.name.is_fifo());
    SubscriptionAttributes(current)
        .changed(&changes.collect(), is_fifo_queue)
        .map_err(explain)
}

/// The message of SNS, or a clearer one where that only names a parameter.
fn explain(error: SnsError) -> String {
    match error.message.trim_start_matches("Invalid parameter: ") {
        // Unknown names are rejected when the file is parsed.
        "AttributeName" => "only FIFO topics have this attribute",
        "SQS endpoint ARN" => "expected a queue's name or ARN, or an HTTP or HTTPS URL",
        "Policy Error: null" => "invalid policy document",
        "DisplayName" => "expected at most 100 characters, without control characters",
        message => message,
    }
    .to_owned()
}
