//! The tokens that confirm subscriptions, and the messages that carry them.

use std::fmt;

use hikyaku_sqs::message::attributes::MessageAttributes;
use hikyaku_sqs::message::stored::MessageId;
use sha2::{Digest, Sha256};

use crate::arn::{SubscriptionArn, TopicArn};
use crate::envelope::{self, Signer};
use crate::error::{ErrorCode, SnsError};

/// A token: the id of a subscription and its secret, followed by a checksum. The checksum distinguishes the token of an
/// ended subscription from one that was never issued.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Token {
    /// The subscription.
    pub id: [u8; 16],
    /// Proves that its bearer can read what the endpoint receives.
    pub secret: u128,
}

/// A message that requests the confirmation of a subscription, or offers to restore one.
#[derive(Clone, Debug)]
pub struct Confirmation<'a> {
    /// Whether the endpoint has just unsubscribed.
    pub is_for_unsubscribe: bool,
    /// The message's id.
    pub id: MessageId,
    /// The subscription.
    pub subscription: &'a SubscriptionArn,
    /// The topic as the link names it, which may be in another region than the subscriber's.
    pub linked_topic: TopicArn,
    /// Its token.
    pub token: Token,
    /// The base of `SubscribeURL`.
    pub base_url: &'a str,
    /// The time, in ms since the epoch.
    pub timestamp_ms: u64,
}

impl Token {
    /// Parses the parameter `Token`.
    pub fn parse(text: &str) -> Result<Self, SnsError> {
        if !text.bytes().all(|it| it.is_ascii_hexdigit()) {
            return Err(SnsError::new(ErrorCode::InvalidParameter, "Invalid token"));
        }
        let number = |from: usize| u128::from_str_radix(text.get(from..from + 32)?, 16).ok();
        let token = number(0).zip(number(32)).map(|(id, secret)| Self {
            id: id.to_be_bytes(),
            secret,
        });
        token
            .filter(|it| it.text().eq_ignore_ascii_case(text))
            .ok_or_else(|| SnsError::invalid("Token"))
    }

    /// The token in hex.
    #[must_use]
    pub fn text(self) -> String {
        let content = format!("{:032x}{:032x}", u128::from_be_bytes(self.id), self.secret);
        let digest = Sha256::digest(&content);
        format!(
            "{content}{:08x}",
            u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]])
        )
    }
}

/// Omits the secret.
impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Token({})", MessageId(self.id))
    }
}

impl Confirmation<'_> {
    /// The member `Type`.
    #[must_use]
    pub const fn message_type(&self) -> &'static str {
        match self.is_for_unsubscribe {
            true => "UnsubscribeConfirmation",
            false => "SubscriptionConfirmation",
        }
    }

    /// The signed envelope.
    pub fn envelope(&self, signer: &dyn Signer) -> String {
        const VISIT: &str = "visit the SubscribeURL included in this message.";
        let (subscription, topic, token) = (
            self.subscription,
            self.subscription.topic.to_string(),
            self.token.text(),
        );
        let message = match self.is_for_unsubscribe {
            true => format!(
                "You have chosen to deactivate subscription {subscription}.\nTo cancel this operation and restore the \
                 subscription, {VISIT}"
            ),
            false => format!(
                "You have chosen to subscribe to the topic {topic}.\nTo confirm the subscription, {VISIT}"
            ),
        };
        let url = format!(
            "{}/?Action=ConfirmSubscription&TopicArn={}&Token={token}",
            self.base_url, self.linked_topic
        );
        let (id, timestamp) = (self.id.to_string(), envelope::timestamp(self.timestamp_ms));
        let members = [
            ("Type", self.message_type()),
            ("MessageId", &id),
            ("Token", &token),
            ("TopicArn", &topic),
            ("Message", &message),
            ("SubscribeURL", &url),
            ("Timestamp", &timestamp),
        ];
        let members = members.map(|(name, value)| (name, Some(value)));
        let signature = envelope::sign(&members, signer);
        envelope::write(
            &members,
            Some(&signature),
            None,
            &MessageAttributes::default(),
        )
    }
}
