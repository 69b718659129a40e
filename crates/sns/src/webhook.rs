//! An HTTP request that waits in the buffer of its subscription.
//!
//! It is stored as a [`StoredMessage`]: the id is the notification's, the body is the request's, and the attributes are
//! its `x-amz-sns-*` headers, by the rest of their names, its delivery policy and its publication. Every release ignores
//! attributes that it does not know.

use std::borrow::Cow;

use hikyaku_sqs::message::attributes::{AttributeValue, MessageAttribute, MessageAttributes};
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};

use crate::policy::SERVICE_PRINCIPAL;

/// The `Type` of a published message.
pub(crate) const NOTIFICATION: &str = "Notification";

/// A request to an HTTP endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookRequest<'a> {
    /// The member `Type`.
    pub message_type: Cow<'a, str>,
    /// The member `MessageId`.
    pub id: MessageId,
    /// The topic.
    pub topic_arn: Cow<'a, str>,
    /// Whether the body has no envelope.
    pub is_raw: bool,
    /// The message group and the trace header, for the dead-letter queue.
    pub message_group: Option<Cow<'a, str>>,
    /// See `message_group`.
    pub trace_header: Option<Cow<'a, str>>,
    /// For a confirmation, the delivery policy at the time of its request. Notifications follow the current one.
    pub delivery_policy: Option<Cow<'a, str>>,
    /// The encoded publication without its text, if the request is raw and its dead letter needs more than the body.
    pub publication: Option<Cow<'a, [u8]>>,
    /// The body.
    pub body: Cow<'a, str>,
}

impl<'a> WebhookRequest<'a> {
    /// Whether it carries a published message rather than a token.
    #[must_use]
    pub fn is_notification(&self) -> bool {
        self.message_type == NOTIFICATION
    }

    /// Its `x-amz-sns-*` headers, for the subscription with this UUID.
    #[must_use]
    pub fn headers(&self, subscription: [u8; 16]) -> Vec<(&'static str, String)> {
        let mut headers = vec![
            ("x-amz-sns-message-type", self.message_type.to_string()),
            ("x-amz-sns-message-id", self.id.to_string()),
            ("x-amz-sns-topic-arn", self.topic_arn.to_string()),
        ];
        if self.message_type != "SubscriptionConfirmation" {
            headers.push((
                "x-amz-sns-subscription-arn",
                format!("{}:{}", self.topic_arn, MessageId(subscription)),
            ));
        }
        if self.is_raw {
            headers.push(("x-amz-sns-rawdelivery", "true".to_owned()));
        }
        headers
    }

    /// Its body as a message of a queue, with this id.
    #[must_use]
    pub fn into_message(self, id: MessageId) -> StoredMessage<'a> {
        StoredMessage {
            replay_of: None,
            id,
            sender_id: SERVICE_PRINCIPAL.into(),
            message_group: self.message_group,
            deduplication_id: None,
            trace_header: self.trace_header,
            body: self.body,
            attributes: MessageAttributes::default(),
        }
    }

    /// The message to store in a buffer.
    #[must_use]
    pub fn into_stored(mut self) -> StoredMessage<'a> {
        let headers = [
            ("message-type", self.message_type.clone()),
            ("rawdelivery", self.is_raw.to_string().into()),
            ("topic-arn", self.topic_arn.clone()),
        ];
        let policy = self
            .delivery_policy
            .clone()
            .map(|it| ("delivery-policy", it));
        let attributes = headers
            .into_iter()
            .chain(policy)
            .map(|(name, value)| MessageAttribute {
                name: name.into(),
                data_type: "String".into(),
                value: AttributeValue::Text(value),
            });
        let publication = self.publication.take().map(|bytes| MessageAttribute {
            name: "publication".into(),
            data_type: "Binary".into(),
            value: AttributeValue::Binary(bytes),
        });
        let id = self.id;
        StoredMessage {
            replay_of: None,
            attributes: MessageAttributes::try_new(attributes.chain(publication).collect())
                .expect("the names are distinct"),
            ..self.into_message(id)
        }
    }

    /// Reads the bytes of [`Self::into_stored`].
    #[must_use]
    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        let stored = StoredMessage::decode(bytes).ok()?;
        let header = |name: &str| match &stored.attributes.iter().find(|it| it.name == name)?.value
        {
            AttributeValue::Text(text) => Some(text.clone()),
            AttributeValue::Binary(_) => None,
        };
        let publication = stored
            .attributes
            .iter()
            .find_map(|attribute| match &attribute.value {
                AttributeValue::Binary(bytes) if attribute.name == "publication" => {
                    Some(bytes.clone())
                }
                AttributeValue::Binary(_) | AttributeValue::Text(_) => None,
            });
        Some(Self {
            publication,
            message_type: header("message-type")?,
            topic_arn: header("topic-arn")?,
            is_raw: header("rawdelivery")? == "true",
            delivery_policy: header("delivery-policy"),
            id: stored.id,
            message_group: stored.message_group,
            trace_header: stored.trace_header,
            body: stored.body,
        })
    }
}

/// The value of a message's attribute, unless it is binary.
#[must_use]
pub fn text_attribute<'a>(message: &'a StoredMessage<'_>, name: &str) -> Option<&'a str> {
    let mut attributes = message.attributes.iter();
    match &attributes.find(|attribute| attribute.name == name)?.value {
        AttributeValue::Text(text) => Some(text),
        AttributeValue::Binary(_) => None,
    }
}
