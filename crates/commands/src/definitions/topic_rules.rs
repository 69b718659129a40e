//! The server's rules for topics and subscriptions, applied here to validate a file, to predict what it stores, and to
//! explain its errors.

use super::file_entry::{Strings, unknown_attribute};
use crate::connection::admin::RefusedAction;
use anyhow::ensure;
use hikyaku_admin_api::topics::TopicDescription;
use hikyaku_sns::archive::ARCHIVE_POLICY;
use hikyaku_sns::arn::{FIFO_SUFFIX, TopicArn};
use hikyaku_sns::endpoint::{self, Protocol};
use hikyaku_sns::error::SnsError;
use hikyaku_sns::policy::{self, ACTION_OUT_OF_SCOPE, ERROR_WITHOUT_CAUSE};
use hikyaku_sns::subscription_attributes::SubscriptionAttributes;
use hikyaku_sns::tags;
use hikyaku_sns::topic_attributes::{ON_FULL_SUBSCRIBER, STORED, TopicAttributes};

/// What most messages of SNS start with; some have it twice.
const INVALID: &str = "Invalid parameter: ";

/// The attribute that cannot return to its default.
pub const THROUGHPUT_SCOPE: &str = "FifoThroughputScope";

const FIFO_ATTRIBUTES: [&str; 3] = [
    "ContentBasedDeduplication",
    THROUGHPUT_SCOPE,
    ARCHIVE_POLICY,
];
const ONLY_FIFO: &str = "only FIFO topics have this attribute";
const EXPECTED_ENDPOINT: &str = "expected a queue's name or ARN, or an HTTP or HTTPS URL";

/// Parses an argument that names a topic. The server would report an ARN as a missing topic.
pub fn topic_name(text: &str) -> Result<String, &'static str> {
    match text.starts_with("arn:") {
        true => Err("expected a topic's name, not an ARN; --tenant selects the account"),
        false => Ok(text.to_owned()),
    }
}

/// The names of the attributes that can be set on a topic.
pub fn settable_attributes() -> impl Iterator<Item = &'static str> {
    STORED
        .into_iter()
        .chain(["Policy", ARCHIVE_POLICY, ON_FULL_SUBSCRIBER])
}

/// Fails for a topic whose deletion the server would reject.
pub fn check_deletable(topic: &TopicDescription) -> anyhow::Result<()> {
    let name = &topic.name;
    ensure!(
        !topic.attributes.contains_key(ARCHIVE_POLICY),
        "topic {name} cannot be deleted while it has an archive; delete that with `hikyaku topic set {name} {ARCHIVE_POLICY}=`"
    );
    Ok(())
}

pub fn check_tags(given: &Strings) -> Result<(), String> {
    let pairs = given.iter().map(|(tag, value)| (&**tag, &**value));
    tags::parse(pairs).map(drop).map_err(explain)
}

/// The non-default attributes of a topic after a change, in which an empty value restores the default.
pub fn updated_topic(topic: &TopicDescription, changes: &Strings) -> Result<Strings, String> {
    let arn = TopicArn::parse("TopicArn", &topic.arn, None).map_err(explain)?;
    let mut attributes = TopicAttributes(topic.attributes.clone());
    let changed = attributes.change(changes.clone(), topic.name.ends_with(FIFO_SUFFIX));
    let changed = changed
        .map_err(|error| policy_cause(&error.message, changes).unwrap_or_else(|| explain(error)));
    attributes.0.extend(changed?.0);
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

/// Rewrites the server's rejection of a command that sets the attributes `given`, where its message is unclear.
pub fn explain_rejection(
    mut error: anyhow::Error,
    given: &Strings,
    known: &[&str],
) -> anyhow::Error {
    if let Some(RefusedAction { message, .. }) = error.downcast_mut()
        && let Some(reason) = message.strip_prefix(INVALID)
    {
        let clearer = match reason.trim_start_matches("Attributes Reason: ") {
            "AttributeName" => rejected_attribute(given, known),
            bare if bare.starts_with("Unknown attribute ") => rejected_attribute(given, known),
            "SQS endpoint ARN" => Some(format!("invalid endpoint: {EXPECTED_ENDPOINT}")),
            bare if let Some(cause) = policy_cause(bare, given) => Some(format!("Policy: {cause}")),
            bare => clearer_cause(bare.trim_start_matches(INVALID))
                .map(|(key, cause)| format!("{key}: {cause}"))
                .or_else(|| reason.starts_with(INVALID).then(|| reason.to_owned())),
        };
        if let Some(clearer) = clearer {
            *message = clearer;
        }
    }
    error
}

/// What is wrong with the policy among the attributes, if the message of SNS does not say.
fn policy_cause(message: &str, given: &Strings) -> Option<String> {
    if !message.ends_with(ERROR_WITHOUT_CAUSE) && !message.ends_with(ACTION_OUT_OF_SCOPE) {
        return None;
    }
    Some(policy::fault_of(given.get("Policy")?)?.to_string())
}

/// The attribute that SNS rejects without naming it, with the cause.
fn rejected_attribute(given: &Strings, known: &[&str]) -> Option<String> {
    if let Some(key) = given.keys().find(|it| !known.contains(&it.as_str())) {
        return Some(format!(
            "{key}: {}",
            unknown_attribute(key, known.iter().copied())
        ));
    }
    let key = FIFO_ATTRIBUTES
        .into_iter()
        .find(|it| given.contains_key(*it))?;
    Some(format!("{key}: {ONLY_FIFO}"))
}

/// The message of SNS, or a clearer one where that only names a parameter.
fn explain(error: SnsError) -> String {
    match error.message.trim_start_matches(INVALID) {
        // Unknown names are rejected when the file is parsed.
        "AttributeName" => ONLY_FIFO,
        "SQS endpoint ARN" => EXPECTED_ENDPOINT,
        message => clearer_cause(message).map_or(message, |(_, cause)| cause),
    }
    .to_owned()
}

/// The attribute and the cause, for a message of SNS that gives no cause.
fn clearer_cause(message: &str) -> Option<(&'static str, &'static str)> {
    match message {
        "Invalid FifoThroughputScope: Topic" | "Invalid FifoThroughputScope: " => {
            Some((THROUGHPUT_SCOPE, "cannot be changed back from MessageGroup"))
        }
        ERROR_WITHOUT_CAUSE => Some(("Policy", "invalid policy document")),
        "DisplayName" => Some((
            "DisplayName",
            "expected at most 100 characters, without control characters",
        )),
        _ => None,
    }
}
