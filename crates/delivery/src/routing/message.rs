//! A payload as a bus or a schedule group stores it, once for all its targets, and what each queue gets of it.
//!
//! The bytes outlive the program that wrote them. Version 1, with lengths as little-endian `u32`: the byte 1, the length of
//! the header, the header, and a [`StoredMessage`]. For each target that needs more than the payload, the header has its id
//! in 16 bytes, a length, and its [`Recipient`] in JSON.

use std::borrow::Cow;
use std::collections::BTreeMap;

use hikyaku_queue::{self as queue, Item, Purpose, SubscriptionId};
use hikyaku_sqs::message::attributes::{AttributeValue, MessageAttribute, MessageAttributes};
use hikyaku_sqs::message::body::first_forbidden;
use hikyaku_sqs::message::stored::{MessageId, StoredMessage};
use serde::{Deserialize, Serialize};

use super::fault::{BACKLOG_FULL, Fault};

const VERSION: u8 = 1;

/// The format of an outbox item with such a body. No format of topics has this byte or the next.
pub(crate) const ROUTED: u8 = 0xf0;

/// The same for a dead letter that did not fit into its target's backlog.
pub(crate) const OVERFLOW: u8 = 0xf1;

/// What differs between the targets of a payload.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Recipient<'a> {
    #[serde(rename = "group", skip_serializing_if = "Option::is_none")]
    pub message_group: Option<Cow<'a, str>>,
    #[serde(rename = "delay", skip_serializing_if = "Option::is_none")]
    pub delay_seconds: Option<u32>,
    /// For a standard queue that deduplicates or debounces.
    #[serde(rename = "deduplication", skip_serializing_if = "Option::is_none")]
    pub deduplication_id: Option<Cow<'a, str>>,
    /// The attributes of its dead letter. Those for the error default to a rule's missing target.
    #[serde(rename = "attributes", skip_serializing_if = "BTreeMap::is_empty")]
    pub dead_letter_attributes: BTreeMap<Cow<'a, str>, Cow<'a, str>>,
    /// The body of its dead letter, if that is not the payload.
    #[serde(rename = "body", skip_serializing_if = "Option::is_none")]
    pub dead_letter_body: Option<String>,
}

/// The attribute of a dead letter that has its cause as a code.
pub(super) const ERROR_CODE: &str = "ERROR_CODE";
/// The attribute that has it as a text.
pub(super) const ERROR_MESSAGE: &str = "ERROR_MESSAGE";

impl Recipient<'_> {
    /// Its part of a header.
    pub fn encode(&self, target: SubscriptionId) -> Vec<u8> {
        if *self == Self::default() {
            return Vec::new();
        }
        let json = serde_json::to_vec(self).expect("a recipient has string keys");
        [&target.0[..], &length_of(&json), &json].concat()
    }

    fn find(mut header: &[u8], target: SubscriptionId) -> Option<Self> {
        while let Some((id, rest)) = header.split_first_chunk::<16>() {
            let (json, rest) = split_counted(rest)?;
            if *id == target.0 {
                return serde_json::from_slice(json).ok();
            }
            header = rest;
        }
        Some(Self::default())
    }
}

/// The bytes to store, given an encoded [`StoredMessage`].
pub(super) fn encode(header: &[u8], message: &[u8]) -> Vec<u8> {
    [&[VERSION][..], &length_of(header), header, message].concat()
}

/// The message that the queue of an item gets, and its delay in ms if it has one of its own.
pub(crate) fn for_queue<'a>(
    item: &Item,
    body: &'a [u8],
    is_fifo: bool,
) -> Option<(StoredMessage<'a>, Option<u64>)> {
    let (header, message) = split_counted(body.strip_prefix(&[VERSION])?)?;
    let recipient = Recipient::find(header, item.subscription)?;
    let mut message = StoredMessage::decode(message).ok()?;
    message.id = MessageId(queue::MessageId(message.id.0).delivered(item.number).0);
    if item.purpose == Purpose::DeadLetter {
        return Some((dead_letter(message, recipient, item.format)?, None));
    }
    message.message_group = recipient.message_group;
    message.deduplication_id = is_fifo
        .then(|| message.id.to_string().into())
        .or(recipient.deduplication_id);
    Some((
        message,
        recipient
            .delay_seconds
            .map(|seconds| u64::from(seconds) * 1_000),
    ))
}

fn dead_letter<'a>(
    message: StoredMessage<'a>,
    recipient: Recipient<'a>,
    format: u8,
) -> Option<StoredMessage<'a>> {
    let mut texts = recipient.dead_letter_attributes;
    if format == OVERFLOW {
        texts.insert(ERROR_CODE.into(), BACKLOG_FULL.0.into());
        texts.insert(ERROR_MESSAGE.into(), BACKLOG_FULL.1.into());
    }
    texts
        .entry(ERROR_CODE.into())
        .or_insert(Fault::Missing.code().into());
    texts
        .entry(ERROR_MESSAGE.into())
        .or_insert_with(|| Fault::Missing.to_string().into());
    let attributes = texts.into_iter().map(|(name, text)| MessageAttribute {
        name,
        data_type: "String".into(),
        value: AttributeValue::Text(without_forbidden(text)),
    });
    Some(StoredMessage {
        attributes: MessageAttributes::try_new(attributes.collect())?,
        body: without_forbidden(recipient.dead_letter_body.map_or(message.body, Cow::Owned)),
        ..message
    })
}

/// Replaces the characters that SQS does not allow, which may be why the delivery failed.
fn without_forbidden(mut text: Cow<'_, str>) -> Cow<'_, str> {
    while let Some(forbidden) = first_forbidden(&text) {
        text = text.replace(forbidden, "\u{fffd}").into();
    }
    text
}

fn length_of(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len())
        .expect("a header is far smaller than 4 GiB")
        .to_le_bytes()
}

/// The bytes that a leading length counts, and the rest.
fn split_counted(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length).try_into().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What 0.12.0 stores of a payload with one recipient.
    const STORED: &[u8] = b"\x01\x4d\0\0\0TTTTTTTTTTTTTTTT\x39\0\0\0{\"group\":\"g\",\"delay\":2,\"attributes\":{\"A\":\"a\"},\"body\":\"b\"}\
        \x01AAAAAAAAAAAAAAAA\0\0\0\0\0\0\x02\0\0\0hi";

    const TARGET: SubscriptionId = SubscriptionId([b'T'; 16]);

    #[test]
    fn a_stored_payload_of_the_first_version_is_read_and_rendered() {
        let (header, message) = split_counted(&STORED[1..]).unwrap();
        let header = Recipient::find(header, TARGET).unwrap().encode(TARGET);
        assert_eq!(encode(&header, message), STORED);

        let render = |target, format, purpose| {
            for_queue(&Item::detached(1, target, format, purpose), STORED, false).unwrap()
        };
        let (message, delay_ms) = render(TARGET, 0xf0, Purpose::Queue);
        assert_eq!(
            (&*message.body, message.message_group.as_deref(), delay_ms),
            ("hi", Some("g"), Some(2_000))
        );
        let (message, delay_ms) = render(SubscriptionId([0; 16]), 0xf0, Purpose::Queue);
        assert_eq!(
            (&*message.body, message.message_group.as_deref(), delay_ms),
            ("hi", None, None)
        );
        for (format, code) in [(0xf0, "NO_RESOURCE"), (0xf1, "THROTTLING")] {
            let (letter, _) = render(TARGET, format, Purpose::DeadLetter);
            let values: Vec<_> = letter
                .attributes
                .iter()
                .map(|attribute| attribute.value.as_bytes())
                .collect();
            assert_eq!(values[..2], ["a".as_bytes(), code.as_bytes()]);
            assert_eq!(letter.body, "b");
        }
    }

    #[test]
    fn a_truncated_payload_is_unreadable() {
        let item = Item::detached(1, TARGET, ROUTED, Purpose::Queue);
        assert!(
            (0..STORED.len()).all(|length| for_queue(&item, &STORED[..length], false).is_none())
        );
    }
}
