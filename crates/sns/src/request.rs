//! The requests of all actions, checked as far as that needs no stored state.

use std::collections::BTreeMap;

use hikyaku_aws::arn::Regions;
use hikyaku_aws::protocol::Input;

use crate::action::Action;
use crate::arn::{SubscriptionArn, TopicArn};
use crate::confirmation::Token;
use crate::endpoint::Protocol;
use crate::error::SnsError;
use crate::map_names;
use crate::response::page_start;
use crate::tags::{self, Tags};
use crate::wire::{Parameters, Publishing};
pub use crate::wire::{WireAttribute, WireMessage};

/// Attributes by name, as a client gives them.
pub type GivenAttributes = BTreeMap<String, String>;

/// A request. `after` is the last key of the previous page.
#[derive(Debug)]
#[expect(
    missing_docs,
    reason = "each is the action of its name, with its parameters"
)]
pub enum Request<'a> {
    AddPermission {
        topic: TopicArn,
        label: &'a str,
        accounts: Vec<&'a str>,
        actions: Vec<&'a str>,
    },
    ConfirmSubscription {
        region: String,
        token: Token,
        authenticate: bool,
    },
    CreateTopic {
        name: &'a str,
        attributes: GivenAttributes,
        tags: Tags,
    },
    DeleteTopic(TopicArn),
    GetSubscriptionAttributes(SubscriptionArn),
    GetTopicAttributes(TopicArn),
    ListSubscriptions {
        after: Option<String>,
    },
    ListSubscriptionsByTopic {
        topic: TopicArn,
        after: Option<String>,
    },
    ListTagsForResource(TopicArn),
    ListTopics {
        after: Option<String>,
    },
    Publish {
        topic: TopicArn,
        message: WireMessage<'a>,
    },
    PublishBatch {
        topic: TopicArn,
        entries: Vec<WireMessage<'a>>,
    },
    RemovePermission {
        topic: TopicArn,
        label: &'a str,
    },
    SetSubscriptionAttributes {
        subscription: SubscriptionArn,
        name: &'a str,
        value: Option<&'a str>,
    },
    SetTopicAttributes {
        topic: TopicArn,
        name: &'a str,
        value: &'a str,
    },
    Subscribe {
        topic: TopicArn,
        protocol: &'a str,
        endpoint: &'a str,
        attributes: GivenAttributes,
        returns_arn: bool,
    },
    TagResource {
        topic: TopicArn,
        tags: Tags,
    },
    Unsubscribe(SubscriptionArn),
    UntagResource {
        topic: TopicArn,
        keys: Vec<&'a str>,
    },
}

/// What a request is about.
#[derive(Clone, Copy, Debug)]
pub enum Target<'r> {
    /// A topic.
    Topic(&'r TopicArn),
    /// A subscription.
    Subscription(&'r SubscriptionArn),
    /// The caller's topic of this name, which may be new; `*` for all of them.
    Name(&'r str),
    /// The subscription of a token.
    Token,
}

impl<'a> Request<'a> {
    /// Parses the request of an action. Its ARNs must be of one of `regions`, if these are given.
    pub fn parse(
        action: Action,
        input: Input<'a>,
        regions: Option<Regions<'_>>,
    ) -> Result<Self, SnsError> {
        if let Input::Query(form) = input {
            form.pairs()
                .try_for_each(|(name, value)| map_names::check(name, value))?;
        }
        let topic_in = |parameter, text: Option<&str>| {
            TopicArn::parse(parameter, required(parameter, text)?, regions)
        };
        if action == Action::Publish {
            let given: Publishing<'a> = input.parse(action)?;
            let topic = match (given.topic_arn, given.target_arn) {
                (None, None) => return Err(SnsError::missing("TopicArn or TargetArn")),
                (None, target) => topic_in("TargetArn", target)?,
                (topic, _) => topic_in("TopicArn", topic)?,
            };
            let message = input.parse(action)?;
            return Ok(Self::Publish { topic, message });
        }
        if action == Action::PublishBatch {
            let Publishing {
                topic_arn, entries, ..
            } = input.parse(action)?;
            let topic = topic_in("TopicArn", topic_arn)?;
            return Ok(Self::PublishBatch { topic, entries });
        }
        let given: Parameters<'a> = input.parse(action)?;
        let topic = || topic_in("TopicArn", given.topic_arn);
        let resource = || topic_in("ResourceArn", given.resource_arn);
        let subscription = || {
            SubscriptionArn::parse(
                required("SubscriptionArn", given.subscription_arn)?,
                regions,
            )
        };
        // Some clients request the first page with an empty token.
        let next_token = given.next_token.filter(|it| !it.is_empty());
        let after = || next_token.map(page_start).transpose();
        let tags = || tags::parse(given.tags.iter().map(|it| (it.key, it.value)));
        let attributes = given.attributes.iter();
        let attributes = attributes
            .map(|it| (it.key.to_owned(), it.value.to_owned()))
            .collect();
        Ok(match action {
            Action::AddPermission => Self::AddPermission {
                topic: topic()?,
                label: required("Label", given.label)?,
                accounts: given.accounts,
                actions: given.actions,
            },
            Action::ConfirmSubscription => {
                let topic = required("TopicArn", given.topic_arn)?;
                let topic = TopicArn::try_parse(topic, regions)
                    .ok_or_else(|| SnsError::invalid("Topic"))?;
                Self::ConfirmSubscription {
                    region: topic.region,
                    token: Token::parse(required("Token", given.token)?)?,
                    authenticate: is_true(given.authenticate_on_unsubscribe),
                }
            }
            Action::CreateTopic => Self::CreateTopic {
                name: given.name.unwrap_or_default(),
                attributes,
                tags: tags()?,
            },
            Action::DeleteTopic => Self::DeleteTopic(topic()?),
            Action::GetSubscriptionAttributes => Self::GetSubscriptionAttributes(subscription()?),
            Action::GetTopicAttributes => Self::GetTopicAttributes(topic()?),
            Action::ListSubscriptions => Self::ListSubscriptions { after: after()? },
            Action::ListSubscriptionsByTopic => Self::ListSubscriptionsByTopic {
                topic: topic()?,
                after: after()?,
            },
            Action::ListTagsForResource => Self::ListTagsForResource(resource()?),
            Action::ListTopics => Self::ListTopics { after: after()? },
            Action::RemovePermission => Self::RemovePermission {
                topic: topic()?,
                label: required("Label", given.label)?,
            },
            Action::SetSubscriptionAttributes => Self::SetSubscriptionAttributes {
                subscription: subscription()?,
                name: given.attribute_name.unwrap_or_default(),
                value: given.attribute_value,
            },
            Action::SetTopicAttributes => Self::SetTopicAttributes {
                topic: topic()?,
                name: given.attribute_name.unwrap_or_default(),
                value: given.attribute_value.unwrap_or_default(),
            },
            Action::Subscribe => Self::Subscribe {
                topic: topic()?,
                protocol: canonical_protocol(required("Protocol", given.protocol)?),
                endpoint: given.endpoint.unwrap_or_default(),
                attributes,
                returns_arn: is_true(given.return_subscription_arn),
            },
            Action::TagResource => Self::TagResource {
                topic: resource()?,
                tags: tags()?,
            },
            Action::Unsubscribe => Self::Unsubscribe(subscription()?),
            Action::UntagResource => Self::UntagResource {
                topic: resource()?,
                keys: given.tag_keys,
            },
            Action::Publish | Action::PublishBatch => unreachable!("they are parsed above"),
        })
    }

    /// What it is about.
    #[must_use]
    pub fn target(&self) -> Target<'_> {
        match self {
            Self::AddPermission { topic, .. }
            | Self::DeleteTopic(topic)
            | Self::GetTopicAttributes(topic)
            | Self::ListSubscriptionsByTopic { topic, .. }
            | Self::ListTagsForResource(topic)
            | Self::Publish { topic, .. }
            | Self::PublishBatch { topic, .. }
            | Self::RemovePermission { topic, .. }
            | Self::SetTopicAttributes { topic, .. }
            | Self::Subscribe { topic, .. }
            | Self::TagResource { topic, .. }
            | Self::UntagResource { topic, .. } => Target::Topic(topic),
            Self::GetSubscriptionAttributes(subscription)
            | Self::SetSubscriptionAttributes { subscription, .. }
            | Self::Unsubscribe(subscription) => Target::Subscription(subscription),
            Self::CreateTopic { name, .. } => Target::Name(name),
            Self::ListSubscriptions { .. } | Self::ListTopics { .. } => Target::Name("*"),
            Self::ConfirmSubscription { .. } => Target::Token,
        }
    }

    /// The keys of the tags that it sets or removes, with the values that it sets.
    #[must_use]
    pub fn tags(&self) -> Vec<(&str, Option<&str>)> {
        match self {
            Self::CreateTopic { tags, .. } | Self::TagResource { tags, .. } => tags
                .iter()
                .map(|(key, value)| (&**key, Some(&**value)))
                .collect(),
            Self::UntagResource { keys, .. } => keys.iter().map(|key| (*key, None)).collect(),
            _ => Vec::new(),
        }
    }
}

fn required<'a>(parameter: &str, value: Option<&'a str>) -> Result<&'a str, SnsError> {
    value.ok_or_else(|| SnsError::missing(parameter))
}

/// In lower case if it is known, so that another spelling cannot evade a condition on `sns:Protocol`.
fn canonical_protocol(name: &str) -> &str {
    Protocol::from_name(name).map_or(name, |protocol| protocol.name())
}

fn is_true(value: Option<&str>) -> bool {
    value.is_some_and(|it| it.eq_ignore_ascii_case("true"))
}
