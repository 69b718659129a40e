//! The endpoint and the dead-letter queue of a subscription, in the short forms that commands and files use.
//!
//! A queue in the region and account of the topic is written by its name, so that a file applies to any cluster. The
//! password of a URL is never shown.

use super::file_entry::{DEAD_LETTER_QUEUE, Strings};
use anyhow::ensure;
use hikyaku_admin_api::topics::{SubscriptionDescription, TopicDescription};
use hikyaku_sns::arn::TopicArn;
use hikyaku_sns::redaction::{MASK, redacted};
use hikyaku_sqs::arn::QueueArn;
use hikyaku_sqs::queue_name::QueueName;
use serde_json::{Value, json};

/// The state of a subscription that gets messages.
pub const CONFIRMED: &str = "Confirmed";

/// The state of a subscription whose unsubscribe link was used.
pub const DELETED: &str = "Deleted";

pub const REDRIVE_POLICY: &str = "RedrivePolicy";

pub fn is_queue_name(endpoint: &str) -> bool {
    QueueName::try_new(endpoint).is_some()
}

/// A URL without its password; any other endpoint is unchanged.
pub fn masked(endpoint: &str) -> String {
    match around_password(endpoint) {
        Some((before, _, after)) => format!("{before}:{MASK}@{after}"),
        None => endpoint.to_owned(),
    }
}

/// Whether a URL has the mask as its password or path, as in an export.
pub fn is_masked(endpoint: &str) -> bool {
    around_password(endpoint).is_some_and(|(_, password, _)| password == MASK)
        || is_redacted(endpoint)
}

/// Whether the server has left only the host of a URL, because of the token's role.
pub fn is_redacted(endpoint: &str) -> bool {
    endpoint.starts_with(&format!("{}/{MASK}", redacted(endpoint)))
}

/// The scheme with the user, the password, and the rest of a URL.
fn around_password(url: &str) -> Option<(&str, &str, &str)> {
    let start = url.find("://").map_or(0, |at| at + "://".len());
    let authority = url[start..].split(['/', '?', '#']).next()?;
    let (credentials, _) = authority.rsplit_once('@')?;
    let (user, password) = credentials.split_once(':')?;
    let after = &url[start + credentials.len() + 1..];
    Some((&url[..start + user.len()], password, after))
}

/// What the ARNs of the queues beside a topic start with.
fn queue_prefix(topic_arn: &str) -> String {
    let prefix = topic_arn.trim_end_matches(|it| it != ':');
    prefix.replacen(":sns:", ":sqs:", 1)
}

/// An endpoint as it is shown and compared.
pub fn short_endpoint(topic_arn: &str, endpoint: &str) -> String {
    masked(
        endpoint
            .strip_prefix(&queue_prefix(topic_arn))
            .unwrap_or(endpoint),
    )
}

/// An endpoint as SNS takes it.
pub fn full_endpoint(topic_arn: &str, endpoint: &str) -> String {
    match is_queue_name(endpoint) {
        true => queue_prefix(topic_arn) + endpoint,
        false => endpoint.to_owned(),
    }
}

/// The ARN of the dead-letter queue in the attributes of a subscription.
pub fn dead_letter_arn(attributes: &Strings) -> Option<String> {
    let policy: Value = serde_json::from_str(attributes.get(REDRIVE_POLICY)?).ok()?;
    Some(policy["deadLetterTargetArn"].as_str()?.to_owned())
}

/// The names of the queues in the topic's account that a subscription delivers to or uses as its dead-letter queue.
pub fn used_queues(topic_arn: &str, endpoint: &str, attributes: &Strings) -> Vec<String> {
    let topic = TopicArn::parse("TopicArn", topic_arn, None).ok();
    let arns = dead_letter_arn(attributes)
        .into_iter()
        .chain([endpoint.to_owned()]);
    arns.filter_map(|arn| QueueArn::try_parse(&arn))
        .filter(|queue| topic.as_ref().is_none_or(|it| it.account == queue.account))
        .map(|queue| queue.name.to_string())
        .collect()
}

/// Replaces `RedrivePolicy` by `DeadLetterQueue` if that queue is beside the topic.
pub fn short_attributes(topic_arn: &str, attributes: &Strings) -> Strings {
    let mut short = attributes.clone();
    let target = dead_letter_arn(attributes).map(|arn| short_endpoint(topic_arn, &arn));
    if let Some(name) = target.filter(|it| is_queue_name(it)) {
        short.remove(REDRIVE_POLICY);
        short.insert(DEAD_LETTER_QUEUE.to_owned(), name);
    }
    short
}

/// Replaces `DeadLetterQueue` by `RedrivePolicy`. An empty value stays empty.
pub fn full_attributes(topic_arn: &str, mut attributes: Strings) -> anyhow::Result<Strings> {
    let Some(queue) = attributes.remove(DEAD_LETTER_QUEUE) else {
        return Ok(attributes);
    };
    let policy = match queue.is_empty() {
        true => queue,
        false => json!({ "deadLetterTargetArn": full_endpoint(topic_arn, &queue) }).to_string(),
    };
    let replaced = attributes.insert(REDRIVE_POLICY.to_owned(), policy);
    ensure!(
        replaced.is_none(),
        "{REDRIVE_POLICY} conflicts with {DEAD_LETTER_QUEUE}"
    );
    Ok(attributes)
}

/// The subscriptions with this endpoint or ARN, by precedence. Several of one tenant match if
/// URLs differ only in their passwords.
pub fn subscriptions_of<'a>(
    topic: &'a TopicDescription,
    endpoint: &str,
) -> Vec<&'a SubscriptionDescription> {
    let meant = masked(&full_endpoint(&topic.arn, endpoint));
    let all = topic.subscriptions.iter();
    let mut found: Vec<_> = all
        .filter(|it| it.endpoint == meant || it.arn == meant)
        .collect();
    found.sort_by_key(|it| precedence(it));
    found
}

/// Sorts the tenant's own subscriptions first, and then the confirmed ones.
pub fn precedence(subscription: &SubscriptionDescription) -> (bool, bool) {
    (
        subscription.other_owner.is_some(),
        subscription.state != CONFIRMED,
    )
}

#[cfg(test)]
mod tests {
    use super::{full_endpoint, short_endpoint};

    const TOPIC: &str = "arn:aws:sns:eu-west-1:111111111111:events";

    #[test]
    fn only_a_queue_beside_the_topic_is_written_by_name() {
        let own = "arn:aws:sqs:eu-west-1:111111111111:jobs";
        assert_eq!(short_endpoint(TOPIC, own), "jobs");
        assert_eq!(full_endpoint(TOPIC, "jobs"), own);
        let foreign = "arn:aws:sqs:eu-west-1:222222222222:jobs";
        assert_eq!(short_endpoint(TOPIC, foreign), foreign);
    }

    #[test]
    fn only_the_password_of_a_url_is_masked() {
        for (url, shown) in [
            (
                "https://me:a:b@c@a.example:8/",
                "https://me:****@a.example:8/",
            ),
            ("me:secret@a.example", "me:****@a.example"),
            ("https://a.example:8/a:b@c", "https://a.example:8/a:b@c"),
            ("https://me@a.example", "https://me@a.example"),
        ] {
            assert_eq!(short_endpoint(TOPIC, url), shown);
        }
    }
}
