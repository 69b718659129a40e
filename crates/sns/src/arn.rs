//! The names and ARNs of topics and subscriptions.

use std::fmt;

use hikyaku_aws::arn::{AccountId, Arn, Regions, is_region};
use hikyaku_aws::hex::HexText;

use crate::error::SnsError;

/// The longest name of a topic, with its suffix.
const NAME_MAX: usize = 256;

/// What the name of a FIFO topic ends with.
pub const FIFO_SUFFIX: &str = ".fifo";

/// The fields of a topic's ARN.
const TOPIC_FIELDS: usize = 6;

/// The ARN of a topic, which need not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicArn {
    /// The region.
    pub region: String,
    /// The owner.
    pub account: AccountId,
    /// The topic's name.
    pub name: String,
}

/// The ARN of a subscription, which need not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriptionArn {
    /// Its topic.
    pub topic: TopicArn,
    /// Its UUID.
    pub id: [u8; 16],
}

/// Whether a standard or a FIFO topic can have this name.
#[must_use]
pub fn is_topic_name(name: &str) -> bool {
    let stem = name.strip_suffix(FIFO_SUFFIX).unwrap_or(name);
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    !stem.is_empty() && name.len() <= NAME_MAX && stem.bytes().all(is_word)
}

impl TopicArn {
    /// Parses the value of `parameter`. Its region must be one of `regions`, if these are given.
    pub fn parse(
        parameter: &str,
        text: &str,
        regions: Option<Regions<'_>>,
    ) -> Result<Self, SnsError> {
        check_fields(parameter, text)?;
        Self::try_parse(text, regions).ok_or_else(|| SnsError::invalid(parameter))
    }

    pub(crate) fn try_parse(text: &str, regions: Option<Regions<'_>>) -> Option<Self> {
        let arn =
            Arn::parse(text).filter(|it| it.service == "sns" && is_topic_name(it.resource))?;
        let is_here = is_region(arn.region) && regions.is_none_or(|it| it.contains(arn.region));
        Some(Self {
            region: is_here.then(|| arn.region.to_owned())?,
            account: AccountId::try_new(arn.account)?,
            name: arn.resource.to_owned(),
        })
    }

    /// The ARN of one of its subscriptions.
    #[must_use]
    pub fn subscription(&self, id: [u8; 16]) -> SubscriptionArn {
        let topic = self.clone();
        SubscriptionArn { topic, id }
    }
}

impl SubscriptionArn {
    /// Parses the parameter `SubscriptionArn`.
    pub fn parse(text: &str, regions: Option<Regions<'_>>) -> Result<Self, SnsError> {
        check_fields("SubscriptionArn", text)?;
        let parts = text
            .rsplit_once(':')
            .and_then(|(topic, id)| Some((topic, parse_uuid(id)?)));
        let (topic, id) = parts.ok_or_else(|| SnsError::invalid("SubscriptionId"))?;
        let topic =
            TopicArn::try_parse(topic, regions).ok_or_else(|| SnsError::invalid("TopicArn"))?;
        Ok(Self { topic, id })
    }
}

fn check_fields(parameter: &str, text: &str) -> Result<(), SnsError> {
    match text.split(':').count() {
        TOPIC_FIELDS.. => Ok(()),
        count => Err(SnsError::invalid(format_args!(
            "{parameter} Reason: An ARN must have at least {TOPIC_FIELDS} elements, not {count}"
        ))),
    }
}

/// The id of a subscription, from its UUID.
#[must_use]
pub fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    let id = u128::from_str_radix(&text.replace('-', ""), 16)
        .ok()?
        .to_be_bytes();
    HexText::uuid(&id)
        .as_str()
        .eq_ignore_ascii_case(text)
        .then_some(id)
}

impl fmt::Display for TopicArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "arn:aws:sns:{}:{}:{}",
            self.region, self.account, self.name
        )
    }
}

impl fmt::Display for SubscriptionArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.topic, HexText::uuid(&self.id))
    }
}
