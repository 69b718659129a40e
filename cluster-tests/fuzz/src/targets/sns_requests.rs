//! SNS requests, from their forms to what is stored: attributes, delivery policies and publications.
//!
//! What is stored can be read again, and an error is well-formed XML whatever it repeats of a request.

use std::collections::BTreeMap;
use std::time::Duration;

use hikyaku_aws::protocol::query::Form;
use hikyaku_aws::protocol::{Input, Protocol, Reply};
use hikyaku_sns::action::Action;
use hikyaku_sns::archive::{ARCHIVE_POLICY, retention_seconds};
use hikyaku_sns::arn::{FIFO_SUFFIX, TopicArn};
use hikyaku_sns::delivery_policy::{self, DeliveryPolicy};
use hikyaku_sns::error::SnsError;
use hikyaku_sns::message::Message;
use hikyaku_sns::request::Request;
use hikyaku_sns::subscription_attributes::SubscriptionAttributes;
use hikyaku_sns::topic_attributes::TopicAttributes;
use hikyaku_sns::{endpoint, policy};

use super::{answers, publications, sns_corpus};
use crate::memory::Bound;
use crate::target::{Seen, Target, magnitude};

pub const QUERY: Target = Target {
    name: "sns_query",
    seeds: sns_corpus::requests,
    words: sns_corpus::WORDS,
    // Lists are bounded as in SQS. An envelope writes a control character as six bytes.
    memory: Bound {
        fixed: 1 << 20,
        per_byte: 128,
    },
    judge: || {
        Box::new(|input| {
            handle(input).unwrap_or_else(|error| {
                let reply = Reply::error(Protocol::Query, "id-1", &error);
                assert!((400..500).contains(&reply.status), "{error}");
                answers::assert_sound(&reply);
                Seen::refused(&error.message)
            })
        })
    },
};

/// Checks a request as the gateway does, as far as that needs no stored state.
fn handle(body: &[u8]) -> Result<Seen, SnsError> {
    let form = Form::parse("", body)?;
    let action: Action = form.action("/")?;
    let is_fifo = |topic: &TopicArn| topic.name.ends_with(FIFO_SUFFIX);
    let size = match Request::parse(action, Input::Query(&form), None)? {
        Request::Publish { topic, message } => {
            publish(&Message::check(&message, publications::facts(&topic))?)
        }
        Request::PublishBatch { topic, entries } => {
            let messages = Message::check_batch(&entries, publications::facts(&topic))?;
            messages.iter().flatten().map(publish).sum()
        }
        Request::CreateTopic {
            name, attributes, ..
        } => check_topic(&TopicAttributes::of_new(name, attributes)?),
        Request::SetTopicAttributes { topic, name, value } => {
            let given = BTreeMap::from([(name.to_owned(), value.to_owned())]);
            check_topic(&TopicAttributes::default().change(given, is_fifo(&topic))?)
        }
        Request::Subscribe {
            topic,
            protocol,
            endpoint,
            attributes,
            ..
        } => {
            endpoint::check(protocol, endpoint, is_fifo(&topic))?;
            check_subscription(&SubscriptionAttributes::of_new(&attributes, false)?)
        }
        Request::SetSubscriptionAttributes { name, value, .. } => {
            let changes = BTreeMap::from([(name.to_owned(), value.map(str::to_owned))]);
            check_subscription(&SubscriptionAttributes(&BTreeMap::new()).changed(&changes, false)?)
        }
        Request::AddPermission {
            topic,
            label,
            accounts,
            actions,
        } => {
            let before = policy::default_for(&topic);
            let added = policy::add_permission(&before, &topic, label, &accounts, &actions)?;
            let removed = policy::remove_permission(&added, label);
            assert!(matches!(removed, Ok(Some(_))), "{removed:?}");
            added.len()
        }
        other => other.tags().len(),
    };
    Ok(Seen::accepted((action.name(), magnitude(size))))
}

fn publish(message: &Message<'_>) -> usize {
    publications::assert_sound(&publications::signed(message), Some(message))
}

/// Stored attributes are valid, and setting them again changes nothing.
fn check_topic(attributes: &TopicAttributes) -> usize {
    let again = TopicAttributes::default().change(attributes.0.clone(), true);
    assert_eq!(again.as_ref(), Ok(attributes));
    let archive = retention_seconds(attributes.get(ARCHIVE_POLICY).unwrap_or_default());
    let days = archive
        .expect("a stored archive policy is valid")
        .map(|it| it / 86_400);
    assert!(days.is_none_or(|it| (1..=365).contains(&it)));
    check_delivery_policy(attributes.get("DeliveryPolicy"), None)
}

fn check_subscription(stored: &BTreeMap<String, String>) -> usize {
    let again = SubscriptionAttributes::of_new(stored, false);
    assert_eq!(again.as_ref(), Ok(stored));
    let attributes = SubscriptionAttributes(stored);
    attributes
        .filter()
        .expect("a stored filter policy is valid");
    if let Some((from_ms, Some(until_ms))) = attributes.replay_period() {
        assert!(from_ms <= until_ms);
    }
    check_delivery_policy(None, attributes.delivery_policy())
}

/// The policy in effect is valid, and its retries end within an hour. Returns their number.
fn check_delivery_policy(topic: Option<&str>, subscription: Option<&str>) -> usize {
    let policy = DeliveryPolicy::effective(topic, subscription);
    let text = policy.to_json();
    assert_eq!(delivery_policy::of_subscription(&text, true), Ok(text));
    let delays: Vec<_> = (1..=101).map_while(|it| policy.retry_delay(it)).collect();
    assert!(delays.len() <= 100 && delays.is_sorted(), "{delays:?}");
    assert!(delays.iter().sum::<Duration>().as_secs() <= 3_600);
    delays.len()
}
