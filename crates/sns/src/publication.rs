//! A published message as its topic stores it, once for all subscribers, and what each of them gets of it.
//!
//! The bytes outlive the program that wrote them. Version 1 is the byte 1, the length of the header as a little-endian
//! `u32`, the header in JSON, and a [`StoredMessage`] with the id, the default text and the attributes as published.

use std::borrow::Cow;

use hikyaku_sqs::message::attributes::MessageAttributes;
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};
use serde::{Deserialize, Serialize};

use crate::endpoint::Protocol;
use crate::envelope::{self, Members, Signature, Signer};
use crate::message::Message;
use crate::policy::SERVICE_PRINCIPAL;
use crate::webhook::{NOTIFICATION, WebhookRequest, text_attribute};

const VERSION: u8 = 1;

/// How a subscription gets a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    /// Selects the text.
    pub protocol: Protocol,
    /// Whether it comes without an envelope.
    pub is_raw: bool,
}

/// Where and when a message is published.
#[derive(Clone, Copy, Debug)]
pub struct Occasion<'a> {
    /// The topic.
    pub topic_arn: &'a str,
    /// The base of `UnsubscribeURL`.
    pub base_url: &'a str,
    /// The time, in ms since the epoch.
    pub timestamp_ms: u64,
    /// The request's `X-Amzn-Trace-Id`.
    pub trace_header: Option<&'a str>,
}

/// Who gets a message.
#[derive(Clone, Copy, Debug)]
pub struct Recipient {
    /// The UUID of the subscription.
    pub subscription: [u8; 16],
    /// How it gets the message.
    pub format: Format,
    /// The `SequenceNumber` of the publish; used only if the topic is FIFO.
    pub sequence: u64,
    /// Whether it comes from the topic's archive.
    pub is_replayed: bool,
}

/// A published message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publication<'a> {
    header: Header<'a>,
    message: StoredMessage<'a>,
}

/// The arrays are by the number of the protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Header<'a> {
    #[serde(borrow, rename = "topic")]
    topic_arn: Cow<'a, str>,
    #[serde(borrow, rename = "base")]
    base_url: Cow<'a, str>,
    #[serde(rename = "time")]
    timestamp_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(default, skip_serializing_if = "is_unused")]
    texts: [Option<String>; 3],
    #[serde(default, skip_serializing_if = "is_unused")]
    signatures: [Option<Signature>; 3],
}

fn is_unused<T>(by_protocol: &[Option<T>; 3]) -> bool {
    by_protocol.iter().all(Option::is_none)
}

impl Format {
    /// The format in one byte, which is stored.
    #[must_use]
    pub const fn to_byte(self) -> u8 {
        (self.protocol as u8) << 1 | self.is_raw as u8
    }

    /// Reads [`Self::to_byte`].
    #[must_use]
    pub fn from_byte(byte: u8) -> Option<Self> {
        Some(Self {
            protocol: *Protocol::ALL.get(usize::from(byte >> 1))?,
            is_raw: byte & 1 == 1,
        })
    }
}

impl<'a> Publication<'a> {
    /// A message with this id, not yet signed.
    #[must_use]
    pub fn new(id: MessageId, message: &'a Message<'a>, occasion: Occasion<'a>) -> Self {
        Self {
            header: Header {
                topic_arn: occasion.topic_arn.into(),
                base_url: occasion.base_url.into(),
                timestamp_ms: occasion.timestamp_ms,
                subject: message.subject.map(str::to_owned),
                texts: message.texts.clone(),
                signatures: Default::default(),
            },
            message: StoredMessage {
                id,
                replay_of: None,
                sender_id: "".into(),
                message_group: message.message_group.map(Cow::Borrowed),
                deduplication_id: message.deduplication_id.as_deref().map(Cow::Borrowed),
                trace_header: occasion.trace_header.map(Cow::Borrowed),
                body: Cow::Borrowed(&message.default_text),
                attributes: message.attributes.clone(),
            },
        }
    }

    /// Signs the envelope of a protocol, unless that of another protocol with the same text is signed.
    pub fn sign(&mut self, protocol: Protocol, signer: &dyn Signer) {
        if self.signature(protocol).is_none() {
            let signature =
                self.with_members(protocol, None, |members| envelope::sign(members, signer));
            self.header.signatures[protocol as usize] = Some(signature);
        }
    }

    fn signature(&self, protocol: Protocol) -> Option<&Signature> {
        let Header {
            texts, signatures, ..
        } = &self.header;
        let mut all = texts.iter().zip(signatures);
        all.find_map(|(text, signature)| {
            signature
                .as_ref()
                .filter(|_| *text == texts[protocol as usize])
        })
    }

    /// The bytes to store.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let header = serde_json::to_vec(&self.header).expect("the header has string keys");
        let length = u32::try_from(header.len()).expect("a request is far smaller than 4 GiB");
        [
            &[VERSION][..],
            &length.to_le_bytes(),
            &header,
            &self.message.encode(),
        ]
        .concat()
    }

    /// Reads what [`Self::encode`] wrote.
    #[must_use]
    pub fn decode(bytes: &'a [u8]) -> Option<Self> {
        let (length, rest) = bytes.strip_prefix(&[VERSION])?.split_first_chunk()?;
        let (header, message) =
            rest.split_at_checked(u32::from_le_bytes(*length).try_into().ok()?)?;
        Some(Self {
            header: serde_json::from_slice(header).ok()?,
            message: StoredMessage::decode(message).ok()?,
        })
    }

    /// The `MessageId` of the publish.
    #[must_use]
    pub const fn id(&self) -> MessageId {
        self.message.id
    }

    /// The `Timestamp` of the publish, in ms since the epoch.
    #[must_use]
    pub const fn timestamp_ms(&self) -> u64 {
        self.header.timestamp_ms
    }

    /// The ARN under which it was published.
    #[must_use]
    pub fn topic_arn(&self) -> &str {
        &self.header.topic_arn
    }

    /// The message with its attributes and its trace header, whichever of them a subscriber gets.
    #[must_use]
    pub const fn stored_message(&self) -> &StoredMessage<'a> {
        &self.message
    }

    /// The message as it was published, to be matched again.
    #[must_use]
    pub fn message(&self) -> Message<'_> {
        let stored = &self.message;
        let texts = self.header.texts.iter().flatten().map(String::len);
        Message {
            default_text: Cow::Borrowed(&stored.body),
            texts: self.header.texts.clone(),
            subject: self.header.subject.as_deref(),
            attributes: stored.attributes.clone(),
            message_group: stored.message_group.as_deref(),
            deduplication_id: stored.deduplication_id.as_deref().map(str::to_owned),
            size_bytes: stored.body.len() + texts.sum::<usize>() + stored.attributes.size_bytes(),
        }
    }

    /// The message that a queue gets, with this id.
    #[must_use]
    pub fn for_queue(
        &self,
        recipient: Recipient,
        id: MessageId,
        is_fifo_queue: bool,
    ) -> StoredMessage<'_> {
        // A standard queue needs those of a FIFO topic for its options, and shows them only if it has such options.
        let passes_ids = self.is_fifo() || !is_fifo_queue;
        StoredMessage {
            id,
            replay_of: recipient.is_replayed.then_some(self.message.id),
            sender_id: SERVICE_PRINCIPAL.into(),
            message_group: self.message.message_group.clone().filter(|_| passes_ids),
            deduplication_id: self.message.deduplication_id.clone().filter(|_| passes_ids),
            trace_header: self.message.trace_header.clone(),
            body: self.body(recipient),
            attributes: match recipient.format.is_raw {
                true => self.message.attributes.kept(),
                false => MessageAttributes::default(),
            },
        }
    }

    /// Like [`Self::for_queue`], but in an envelope if a queue cannot hold the message raw.
    #[must_use]
    pub fn for_dead_letter_queue(
        &self,
        mut recipient: Recipient,
        id: MessageId,
        is_fifo_queue: bool,
    ) -> StoredMessage<'_> {
        recipient.format.is_raw =
            recipient.format.is_raw && self.fits_raw(recipient.format.protocol);
        self.for_queue(recipient, id, is_fifo_queue)
    }

    /// The request that an HTTP endpoint gets.
    #[must_use]
    pub fn for_webhook(&self, recipient: Recipient) -> WebhookRequest<'_> {
        WebhookRequest {
            message_type: NOTIFICATION.into(),
            id: self.message.id,
            topic_arn: self.header.topic_arn.clone(),
            is_raw: recipient.format.is_raw,
            delivery_policy: None,
            publication: self.without_text(recipient.format).map(Cow::Owned),
            message_group: self.message.message_group.clone(),
            trace_header: self.message.trace_header.clone(),
            body: self.body(recipient),
        }
    }

    /// The publication of a raw request, with the same text for all protocols. If the request has not stored it, it has no
    /// attributes and no signature, and the time at which the request was buffered.
    fn of_raw_request(request: &'a WebhookRequest<'a>, buffered_at_ms: u64) -> Self {
        let stored = request.publication.as_deref().and_then(Self::decode);
        let mut message = request.clone().into_message(request.id);
        let header = match stored {
            Some(stored) => {
                message.attributes = stored.message.attributes;
                stored.header
            }
            None => Header {
                topic_arn: request.topic_arn.clone(),
                base_url: "".into(),
                timestamp_ms: buffered_at_ms,
                subject: None,
                texts: Default::default(),
                signatures: Default::default(),
            },
        };
        Self { header, message }
    }

    /// The bytes of [`WebhookRequest::publication`].
    fn without_text(&self, Format { protocol, is_raw }: Format) -> Option<Vec<u8>> {
        if !is_raw || (self.message.attributes.is_empty() && self.fits_raw(protocol)) {
            return None;
        }
        let signature = self
            .signature(protocol)
            .filter(|_| !self.fits_raw(protocol));
        let mut rest = self.clone();
        rest.header.texts = Default::default();
        rest.header.signatures = [signature.cloned(), None, None];
        rest.message.body = "".into();
        Some(rest.encode())
    }

    fn fits_raw(&self, protocol: Protocol) -> bool {
        self.message().raw_fault(protocol).is_none()
    }

    fn is_fifo(&self) -> bool {
        self.message.deduplication_id.is_some()
    }

    fn text(&self, protocol: Protocol) -> &str {
        self.header.texts[protocol as usize]
            .as_deref()
            .unwrap_or(&self.message.body)
    }

    fn body(&self, recipient: Recipient) -> Cow<'_, str> {
        let Format { protocol, is_raw } = recipient.format;
        if is_raw {
            return Cow::Borrowed(self.text(protocol));
        }
        let Header {
            base_url,
            topic_arn,
            ..
        } = &self.header;
        let subscription = MessageId(recipient.subscription);
        let unsubscribe =
            format!("{base_url}/?Action=Unsubscribe&SubscriptionArn={topic_arn}:{subscription}");
        Cow::Owned(self.with_members(protocol, Some(recipient), |members| {
            envelope::write(
                members,
                self.signature(protocol),
                (!base_url.is_empty()).then_some(unsubscribe.as_str()),
                &self.message.attributes,
            )
        }))
    }

    fn with_members<T>(
        &self,
        protocol: Protocol,
        recipient: Option<Recipient>,
        using: impl FnOnce(&Members<'_>) -> T,
    ) -> T {
        let sequence = recipient
            .filter(|_| self.is_fifo())
            .map(|it| it.sequence.to_string());
        using(&[
            ("Type", Some(NOTIFICATION)),
            ("MessageId", Some(&self.message.id.to_string())),
            ("SequenceNumber", sequence.as_deref()),
            ("TopicArn", Some(&self.header.topic_arn)),
            ("Subject", self.header.subject.as_deref()),
            ("Message", Some(self.text(protocol))),
            (
                "Timestamp",
                Some(&envelope::timestamp(self.header.timestamp_ms)),
            ),
            (
                "Replayed",
                recipient.filter(|it| it.is_replayed).map(|_| "true"),
            ),
        ])
    }
}

impl WebhookRequest<'_> {
    /// Passes its dead letter, with this id, to `using`. That of a raw request has the published attributes, and is in an
    /// envelope if a queue cannot hold it raw.
    pub fn with_dead_letter<T>(
        &self,
        subscription: [u8; 16],
        id: MessageId,
        buffered_at_ms: u64,
        using: impl FnOnce(&StoredMessage<'_>) -> T,
    ) -> T {
        if !self.is_raw {
            return using(&self.clone().into_message(id));
        }
        let recipient = Recipient {
            subscription,
            format: Format {
                protocol: Protocol::Http,
                is_raw: true,
            },
            sequence: 0,
            is_replayed: false,
        };
        let publication = Publication::of_raw_request(self, buffered_at_ms);
        using(&publication.for_dead_letter_queue(recipient, id, false))
    }
}

impl WebhookRequest<'_> {
    /// Passes the value of a published message attribute to `read`. Characters that JSON escapes may be escaped.
    pub fn read_attribute<T>(&self, name: &str, read: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        if !self.is_raw {
            return read(envelope::escaped_attribute(&self.body, name)?);
        }
        let publication = Publication::decode(self.publication.as_deref()?)?;
        read(text_attribute(publication.stored_message(), name)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What 0.7.0 stores of a signed message with a subject and a text for HTTPS.
    const STORED: &[u8] = b"\x01\x9c\0\0\0{\"topic\":\"T\",\"base\":\"B\",\"time\":1500,\"subject\":\"s\",\"texts\":[null,null,\"web\"],\
        \"signatures\":[{\"uses_sha256\":true,\"value\":\"V\",\"certificate_url\":\"C\"},null,null]}\
        \x01AAAAAAAAAAAAAAAA\0\0\0\0\0\0\x02\0\0\0hi";

    #[test]
    fn a_stored_publication_of_the_first_version_is_read_and_rendered() {
        let publication = Publication::decode(STORED).unwrap();
        assert_eq!(publication.encode(), STORED);
        let body = |format| {
            let recipient = Recipient {
                subscription: [0; 16],
                format: Format::from_byte(format).unwrap(),
                sequence: 0,
                is_replayed: false,
            };
            publication.for_webhook(recipient).body.into_owned()
        };
        assert_eq!([body(1), body(3), body(5)], ["hi", "hi", "web"]);
        let envelope: serde_json::Value = serde_json::from_str(&body(2)).unwrap();
        let members = ["Subject", "Timestamp", "SignatureVersion", "Signature"]
            .map(|it| envelope[it].as_str().unwrap());
        assert_eq!(members, ["s", "1970-01-01T00:00:01.500Z", "2", "V"]);
    }

    const RAW: Recipient = Recipient {
        subscription: [0; 16],
        format: Format {
            protocol: Protocol::Http,
            is_raw: true,
        },
        sequence: 0,
        is_replayed: false,
    };

    #[test]
    fn a_dead_letter_that_cannot_be_raw_is_the_same_envelope_with_or_without_a_buffer() {
        for text in ["a\u{1b}b", ""] {
            let mut publication = Publication::decode(STORED).unwrap();
            publication.message.body = text.into();
            let direct = publication.for_dead_letter_queue(RAW, publication.id(), false);
            let envelope: serde_json::Value = serde_json::from_str(&direct.body).unwrap();
            assert_eq!([&envelope["Message"], &envelope["Signature"]], [text, "V"]);

            let buffered = publication.for_webhook(RAW).into_stored().encode();
            let request = WebhookRequest::decode(&buffered).unwrap();
            request.with_dead_letter(RAW.subscription, direct.id, 0, |message| {
                assert_eq!(message.encode(), direct.encode())
            });
        }
    }

    #[test]
    fn a_request_that_an_older_release_buffered_gets_an_unsigned_envelope() {
        let publication = Publication::decode(STORED).unwrap();
        let request = WebhookRequest {
            body: "\u{1b}".into(),
            publication: None,
            ..publication.for_webhook(RAW)
        };
        let body = request.with_dead_letter(RAW.subscription, request.id, 0, |message| {
            message.body.to_string()
        });
        let expected = serde_json::json!({
            "Type": "Notification", "MessageId": request.id, "TopicArn": "T", "Message": "\u{1b}",
            "Timestamp": "1970-01-01T00:00:00.000Z",
        });
        assert_eq!(
            serde_json::from_str::<serde_json::Value>(&body).unwrap(),
            expected
        );
    }
}
