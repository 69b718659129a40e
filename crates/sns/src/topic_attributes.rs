//! The attributes of a topic: their values, defaults and checks.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::archive::{self, ARCHIVE_POLICY};
use crate::arn::{FIFO_SUFFIX, TopicArn, is_topic_name};
use crate::error::SnsError;
use crate::{delivery_policy, policy};

/// The attributes that can be set, other than `Policy`, `ArchivePolicy`, [`SPREAD`] and [`ON_FULL_SUBSCRIBER`]. Positions are stored, so a new one goes last.
pub const STORED: [&str; 23] = [
    "DisplayName",
    "SignatureVersion",
    "MaximumMessageSize",
    "ContentBasedDeduplication",
    "FifoThroughputScope",
    "DeliveryPolicy",
    "KmsMasterKeyId",
    "TracingConfig",
    "HTTPSuccessFeedbackRoleArn",
    "HTTPFailureFeedbackRoleArn",
    "HTTPSuccessFeedbackSampleRate",
    "SQSSuccessFeedbackRoleArn",
    "SQSFailureFeedbackRoleArn",
    "SQSSuccessFeedbackSampleRate",
    "LambdaSuccessFeedbackRoleArn",
    "LambdaFailureFeedbackRoleArn",
    "LambdaSuccessFeedbackSampleRate",
    "FirehoseSuccessFeedbackRoleArn",
    "FirehoseFailureFeedbackRoleArn",
    "FirehoseSuccessFeedbackSampleRate",
    "ApplicationSuccessFeedbackRoleArn",
    "ApplicationFailureFeedbackRoleArn",
    "ApplicationSuccessFeedbackSampleRate",
];

/// The attribute, and the tag, that says whether a full subscriber rejects a publish or is skipped.
pub const ON_FULL_SUBSCRIBER: &str = "Hikyaku.OnFullSubscriber";

/// The number of partitions of a FIFO topic. Only its creation can set it.
pub const SPREAD: &str = "Hikyaku.Spread";

const SPREAD_MAX: u32 = 32;

/// The value of [`ON_FULL_SUBSCRIBER`] that skips.
pub const SKIP: &str = "Skip";
const REJECT: &str = "Reject";

const DEFAULT_MESSAGE_BYTES: u32 = 262_144;
const DISPLAY_NAME_MAX: usize = 100;

/// The longest ARN or key id, in bytes.
const ARN_MAX: usize = 2_048;

/// The attributes that were set, or are to be set. In a change, an empty value removes one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicAttributes(pub BTreeMap<String, String>);

impl TopicAttributes {
    /// Checks the name and the attributes of a new topic.
    pub fn of_new(name: &str, mut given: BTreeMap<String, String>) -> Result<Self, SnsError> {
        let is_fifo = match given.remove("FifoTopic") {
            Some(value) => boolean("FifoTopic", &value).map_err(SnsError::invalid_attribute)?,
            None => false,
        };
        if !is_topic_name(name) || name.ends_with(FIFO_SUFFIX) != is_fifo {
            return Err(SnsError::invalid("Topic Name"));
        }
        let checked = given
            .into_iter()
            .map(|(name, value)| match check(&name, &value, is_fifo) {
                Ok(value) => Ok((name, value)),
                Err(fault) if name == "Policy" => Err(SnsError::invalid(fault)),
                Err(fault) => Err(SnsError::invalid_attribute(fault)),
            });
        let attributes = checked.collect::<Result<_, _>>().map(Self)?;
        if attributes.spread().is_some() && attributes.is_per_group() != Some(true) {
            return Err(SnsError::invalid_attribute(format!(
                "{SPREAD}: it requires the FifoThroughputScope MessageGroup"
            )));
        }
        Ok(attributes)
    }

    /// Checks a change of these attributes.
    pub fn change(&self, given: BTreeMap<String, String>, is_fifo: bool) -> Result<Self, SnsError> {
        let checked = given.into_iter().map(|(name, value)| {
            let value = check(&name, &value, is_fifo)?;
            if name == SPREAD {
                return Err(format!("{SPREAD}: only CreateTopic can set it"));
            }
            if name == "FifoThroughputScope"
                && self.is_per_group() == Some(true)
                && value != "MessageGroup"
            {
                return Err(format!("Invalid FifoThroughputScope: {value}"));
            }
            Ok((name, value))
        });
        checked
            .collect::<Result<_, String>>()
            .map(Self)
            .map_err(SnsError::invalid)
    }

    /// The value that was set.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Whether every given attribute has the value in effect.
    #[must_use]
    pub fn agree_with(&self, given: &Self, topic: &TopicArn) -> bool {
        given.0.iter().all(|(name, value)| {
            let effective = |value: &str| match value {
                "" => default_of(name, topic),
                value => value.to_owned(),
            };
            is_same(
                &effective(value),
                &effective(self.get(name).unwrap_or_default()),
            )
        })
    }

    /// Those that differ from their defaults.
    #[must_use]
    pub fn without_defaults(mut self, topic: &TopicArn) -> BTreeMap<String, String> {
        self.0
            .retain(|name, value| *value != default_of(name, topic));
        self.0
    }

    /// The policy in effect.
    #[must_use]
    pub fn policy(&self, topic: &TopicArn) -> String {
        self.get("Policy")
            .map_or_else(|| policy::default_for(topic), str::to_owned)
    }

    /// `MaximumMessageSize`, if it is among them.
    #[must_use]
    pub fn message_bytes_max(&self) -> Option<u32> {
        Some(
            self.get("MaximumMessageSize")?
                .parse()
                .unwrap_or(DEFAULT_MESSAGE_BYTES),
        )
    }

    /// `MaximumMessageSize`, or its default.
    #[must_use]
    pub fn message_bytes_max_or_default(&self) -> u32 {
        self.message_bytes_max().unwrap_or(DEFAULT_MESSAGE_BYTES)
    }

    /// `ContentBasedDeduplication`, if it is among them.
    #[must_use]
    pub fn deduplicates_by_content(&self) -> Option<bool> {
        Some(self.get("ContentBasedDeduplication")? == "true")
    }

    /// Whether `FifoThroughputScope` is `MessageGroup`, if it is among them.
    #[must_use]
    pub fn is_per_group(&self) -> Option<bool> {
        Some(self.get("FifoThroughputScope")? == "MessageGroup")
    }

    /// [`SPREAD`], if it is among them.
    #[must_use]
    pub fn spread(&self) -> Option<u32> {
        self.get(SPREAD)?.parse().ok()
    }

    /// Whether signatures use SHA-256 rather than SHA-1.
    #[must_use]
    pub fn signs_with_sha256(&self) -> bool {
        self.get("SignatureVersion") == Some("2")
    }

    /// The response of `GetTopicAttributes`, for so many confirmed, pending and deleted subscriptions.
    #[must_use]
    pub fn describe(
        self,
        topic: &TopicArn,
        [confirmed, pending, deleted]: [usize; 3],
    ) -> BTreeMap<String, String> {
        let always = [
            ("TopicArn", topic.to_string()),
            ("Owner", topic.account.to_string()),
            ("Policy", self.policy(topic)),
            ("DisplayName", String::new()),
            (
                "EffectiveDeliveryPolicy",
                delivery_policy::effective_of_topic(self.get("DeliveryPolicy")),
            ),
            ("SubscriptionsConfirmed", confirmed.to_string()),
            ("SubscriptionsPending", pending.to_string()),
            ("SubscriptionsDeleted", deleted.to_string()),
        ];
        let fifo = [
            ("FifoTopic", "true".to_owned()),
            ("ContentBasedDeduplication", "false".to_owned()),
        ];
        let fifo = fifo
            .into_iter()
            .filter(|_| topic.name.ends_with(FIFO_SUFFIX));
        let defaults = always.into_iter().chain(fifo);
        let mut all: BTreeMap<_, _> = defaults
            .map(|(name, value)| (name.to_owned(), value))
            .collect();
        all.extend(self.0);
        all
    }
}

/// Whether two values are equal, as texts or as JSON documents.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    let document = |text: &str| serde_json::from_str(text).ok().filter(Value::is_object);
    one == other || document(one).is_some_and(|one| Some(one) == document(other))
}

fn default_of(name: &str, topic: &TopicArn) -> String {
    match name {
        "Policy" => policy::default_for(topic),
        ON_FULL_SUBSCRIBER => REJECT.to_owned(),
        "SignatureVersion" => "1".to_owned(),
        "MaximumMessageSize" => DEFAULT_MESSAGE_BYTES.to_string(),
        "ContentBasedDeduplication" => "false".to_owned(),
        "FifoThroughputScope" => "Topic".to_owned(),
        _ => String::new(),
    }
}

/// The value to store. The error follows `Invalid parameter: `.
fn check(name: &str, value: &str, is_fifo: bool) -> Result<String, String> {
    let is_for_fifo = matches!(
        name,
        "ContentBasedDeduplication" | "FifoThroughputScope" | ARCHIVE_POLICY | SPREAD
    );
    if (!matches!(
        name,
        "Policy" | ARCHIVE_POLICY | ON_FULL_SUBSCRIBER | SPREAD
    ) && !STORED.contains(&name))
        || (is_for_fifo && !is_fifo)
    {
        return Err("AttributeName".to_owned());
    }
    let integer = value.parse::<u32>().ok();
    let valid_if = |is_valid: bool, fault: String| is_valid.then(|| value.to_owned()).ok_or(fault);
    match name {
        _ if value.is_empty() => Ok(String::new()),
        "Policy" => policy::submitted(value),
        ARCHIVE_POLICY => Ok(archive::retention_seconds(value)?
            .map_or("", |_| value)
            .to_owned()),
        ON_FULL_SUBSCRIBER => check_on_full_subscriber(value).map(|()| value.to_owned()),
        SPREAD => {
            let width = integer.filter(|width| (1..=SPREAD_MAX).contains(width));
            let fault =
                || format!("{SPREAD}: {value} is not an integer between 1 and {SPREAD_MAX}");
            width.map(|width| width.to_string()).ok_or_else(fault)
        }
        "DeliveryPolicy" => delivery_policy::of_topic(value),
        "ContentBasedDeduplication" => boolean(name, value).map(|it| it.to_string()),
        "DisplayName" => {
            let is_valid =
                value.chars().count() <= DISPLAY_NAME_MAX && !value.contains(char::is_control);
            valid_if(is_valid, "DisplayName".to_owned())
        }
        "SignatureVersion" => valid_if(
            matches!(value, "1" | "2"),
            format!("SignatureVersion: Invalid value [{value}]. Must be 1 or 2."),
        ),
        "FifoThroughputScope" => valid_if(
            matches!(value, "Topic" | "MessageGroup"),
            format!("Invalid FifoThroughputScope: {value}"),
        ),
        "TracingConfig" => valid_if(
            matches!(value, "PassThrough" | "Active"),
            format!("TracingConfig: Invalid value [{value}]. Must be PassThrough or Active."),
        ),
        "MaximumMessageSize" => {
            let bytes = integer
                .filter(|it| (1_024..=1_048_576).contains(it))
                .map(|it| it.to_string());
            bytes.ok_or_else(|| {
                format!(
                    "MaximumMessageSize: {value} is not an integer between 1024 and 1048576 bytes"
                )
            })
        }
        _ if name.ends_with("SampleRate") => valid_if(
            integer.is_some_and(|it| it <= 100),
            format!("{name}: {value} is not an integer between 0 and 100"),
        ),
        _ => valid_if(
            value.len() <= ARN_MAX && !value.contains(char::is_control),
            name.to_owned(),
        ),
    }
}

/// Checks a value of [`ON_FULL_SUBSCRIBER`].
pub fn check_on_full_subscriber(value: &str) -> Result<(), String> {
    match value {
        REJECT | SKIP => Ok(()),
        _ => Err(format!(
            "{ON_FULL_SUBSCRIBER}: Invalid value [{value}]. Must be {REJECT} or {SKIP}."
        )),
    }
}

/// `true` or `false`, in any case.
pub(crate) fn boolean(name: &str, value: &str) -> Result<bool, String> {
    let parsed = value.to_ascii_lowercase().parse();
    parsed.map_err(|_| format!("{name}: Invalid value [{value}]. Must be true or false."))
}
