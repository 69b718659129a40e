//! A message as a client publishes it, and everything that is rejected about it.

use std::borrow::Cow;
use std::collections::BTreeSet;

use hikyaku_sqs::message::attributes::{MAX_ATTRIBUTES, MessageAttributes};
use hikyaku_sqs::message::body::first_forbidden;
use hikyaku_sqs::message::ids::DeduplicationId;
use serde_json::{Map, Value};

use crate::endpoint::Protocol;
use crate::error::{ErrorCode, SnsError};
use crate::message_attributes;
use crate::wire::WireMessage;

const SUBJECT_MAX: usize = 100;
const ID_MAX: usize = 128;
const ENTRIES_MAX: usize = 10;
const ENTRY_ID_MAX: usize = 80;

/// The most control characters in a message. An envelope writes each as six bytes, and has to fit into a log entry.
const CONTROL_CHARACTERS_MAX: usize = 256 << 10;

/// What a topic requires of a message.
#[derive(Clone, Copy, Debug)]
pub struct TopicFacts {
    /// The largest message or batch, in bytes.
    pub message_bytes_max: u32,
    /// Whether it is a FIFO topic.
    pub is_fifo: bool,
    /// Whether a message without a deduplication id gets the hash of its text.
    pub deduplicates_by_content: bool,
}

/// A message that its topic accepts.
#[derive(Clone, Debug)]
pub struct Message<'a> {
    /// The text for protocols without one of their own.
    pub(crate) default_text: Cow<'a, str>,
    /// By the number of the protocol.
    pub(crate) texts: [Option<String>; 3],
    /// Its subject.
    pub subject: Option<&'a str>,
    /// Its attributes, as published.
    pub attributes: MessageAttributes<'a>,
    /// Its message group; always there on a FIFO topic.
    pub message_group: Option<&'a str>,
    /// Its deduplication id, given or derived; there exactly on a FIFO topic.
    pub deduplication_id: Option<String>,
    /// The size that counts against limits: the message and its attributes.
    pub size_bytes: usize,
}

impl<'a> Message<'a> {
    /// Checks the message of `Publish`.
    pub fn check(given: &WireMessage<'a>, topic: TopicFacts) -> Result<Self, SnsError> {
        check_subject(given.subject)?;
        let message = Self::check_content(given, topic, "")?;
        match message.size_bytes > topic.message_bytes_max as usize {
            true => Err(SnsError::invalid("Message too long")),
            false => Ok(message),
        }
    }

    /// Checks the entries of `PublishBatch`. Only a bad subject fails an entry without the others.
    pub fn check_batch(
        entries: &[WireMessage<'a>],
        topic: TopicFacts,
    ) -> Result<Vec<Result<Self, SnsError>>, SnsError> {
        check_entry_ids(entries)?;
        let mut messages: Vec<Result<Self, SnsError>> = Vec::with_capacity(entries.len());
        let total_bytes: usize = entries.iter().map(given_bytes).sum();
        if total_bytes > topic.message_bytes_max as usize {
            let message = "The length of all the messages put together is more than the limit.";
            return Err(SnsError::new(ErrorCode::BatchRequestTooLong, message));
        }
        for (number, entry) in (1..).zip(entries) {
            let path = format!("publishBatchRequestEntries.{number}.member.");
            let message = Self::check_content(entry, topic, &path)?;
            let mut earlier = entries.iter().zip(&messages);
            let overtakes = topic.is_fifo
                && earlier.any(|(other, result)| {
                    result.is_err() && other.message_group_id == entry.message_group_id
                });
            messages.push(check_subject(entry.subject).and_then(|()| match overtakes {
                true => Err(SnsError::invalid(
                    "An earlier entry of this message group failed",
                )),
                false => Ok(message),
            }));
        }
        Ok(messages)
    }

    fn check_content(
        given: &WireMessage<'a>,
        topic: TopicFacts,
        path: &str,
    ) -> Result<Self, SnsError> {
        let attributes = message_attributes::parse(&given.attributes, path)?;
        let text = given.message;
        if text.is_empty() {
            return Err(SnsError::invalid("Empty message"));
        }
        let is_control = |byte: &u8| *byte < b' ' && !b"\t\n\r".contains(byte);
        if text.len() > CONTROL_CHARACTERS_MAX
            && text.bytes().filter(is_control).count() > CONTROL_CHARACTERS_MAX
        {
            return Err(SnsError::invalid("Message too long"));
        }
        let (default_text, texts) = match given.message_structure {
            Some("json") => parse_structure(text)?,
            _ => (Cow::Borrowed(text), Default::default()),
        };
        Ok(Self {
            default_text,
            texts,
            subject: given.subject,
            size_bytes: text.len() + attributes.size_bytes(),
            attributes,
            deduplication_id: check_ids(given, topic)?,
            message_group: given.message_group_id,
        })
    }

    /// The text that subscribers of a protocol get.
    #[must_use]
    pub fn text(&self, protocol: Protocol) -> &str {
        self.texts[protocol as usize]
            .as_deref()
            .unwrap_or(&self.default_text)
    }

    /// Why a queue cannot hold the text of a protocol without an envelope, if it cannot.
    #[must_use]
    pub fn raw_fault(&self, protocol: Protocol) -> Option<&'static str> {
        let text = self.text(protocol);
        if self.attributes.len() > MAX_ATTRIBUTES {
            Some("a raw message has more than 10 attributes")
        } else if text.is_empty() || first_forbidden(text).is_some() {
            Some("a raw message is empty, or has characters that SQS does not allow")
        } else {
            None
        }
    }
}

/// The size of a message that is not checked yet.
fn given_bytes(given: &WireMessage<'_>) -> usize {
    let attributes = given.attributes.iter().map(|it| {
        let binary = it
            .binary_value
            .unwrap_or_default()
            .trim_end_matches('=')
            .len()
            * 3
            / 4;
        let texts = [Some(it.name), it.data_type, it.string_value]
            .into_iter()
            .flatten();
        binary + texts.map(str::len).sum::<usize>()
    });
    given.message.len() + attributes.sum::<usize>()
}

fn check_subject(subject: Option<&str>) -> Result<(), SnsError> {
    let is_valid = |it: &str| {
        (1..=SUBJECT_MAX).contains(&it.chars().count()) && !it.contains(char::is_control)
    };
    subject
        .is_none_or(is_valid)
        .then_some(())
        .ok_or_else(|| SnsError::invalid("Subject"))
}

fn parse_structure<'a>(text: &str) -> Result<(Cow<'a, str>, [Option<String>; 3]), SnsError> {
    let fault = |text: &str| SnsError::invalid(format_args!("Message Structure - {text}"));
    let members: Result<Map<String, Value>, _> = serde_json::from_str(text);
    let mut members = members.map_err(|_| fault("JSON message body failed to parse"))?;
    let mut text_of = |name: &str| match members.remove(name)? {
        Value::String(text) => Some(text),
        scalar @ (Value::Bool(_) | Value::Number(_)) => Some(scalar.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    let default =
        text_of("default").ok_or_else(|| fault("No default entry in JSON message body"))?;
    Ok((
        Cow::Owned(default),
        Protocol::ALL.map(|it| text_of(it.name())),
    ))
}

/// Returns the deduplication id.
fn check_ids(given: &WireMessage<'_>, topic: TopicFacts) -> Result<Option<String>, SnsError> {
    let (group, id) = (given.message_group_id, given.message_deduplication_id);
    let fault = match (topic.is_fifo, group, id) {
        (true, None, _) => Some("The MessageGroupId parameter is required for FIFO topics"),
        (true, _, None) if !topic.deduplicates_by_content => Some(
            "The topic should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly",
        ),
        (false, _, Some(_)) => Some(
            "MessageDeduplicationId Reason: The request includes MessageDeduplicationId parameter that is not valid for \
             this topic type",
        ),
        _ => None,
    };
    if let Some(fault) = fault {
        return Err(SnsError::invalid(fault));
    }
    let is_valid = |it: &str| {
        (1..=ID_MAX).contains(&it.len()) && it.bytes().all(|byte| byte.is_ascii_graphic())
    };
    for (name, value) in [("MessageGroupId", group), ("MessageDeduplicationId", id)] {
        if !value.is_none_or(is_valid) {
            return Err(SnsError::invalid(format_args!(
                "The {name} parameter can only include alphanumeric and punctuation characters. 1 to {ID_MAX} in length"
            )));
        }
    }
    let by_content = || DeduplicationId::of_body(given.message).as_str().to_owned();
    Ok(topic
        .is_fifo
        .then(|| id.map_or_else(by_content, str::to_owned)))
}

fn check_entry_ids(entries: &[WireMessage<'_>]) -> Result<(), SnsError> {
    let ids: BTreeSet<&str> = entries.iter().map(|it| it.id).collect();
    let (code, message) = if entries.is_empty() {
        (
            ErrorCode::EmptyBatchRequest,
            "The batch request doesn't contain any entries.",
        )
    } else if entries.len() > ENTRIES_MAX {
        (
            ErrorCode::TooManyEntriesInBatchRequest,
            "The batch request contains more entries than permissible.",
        )
    } else if ids.len() < entries.len() {
        (
            ErrorCode::BatchEntryIdsNotDistinct,
            "Two or more batch entries in the request have the same Id.",
        )
    } else {
        return entries.iter().try_for_each(|it| check_entry_id(it.id));
    };
    Err(SnsError::new(code, message))
}

fn check_entry_id(id: &str) -> Result<(), SnsError> {
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let fault = if id.len() > ENTRY_ID_MAX {
        "is too long"
    } else if id.is_empty() || !id.bytes().all(is_word) {
        "contains an impermissible character"
    } else {
        return Ok(());
    };
    let message = format!("The Id of a batch entry in the batch request {fault}: {id}");
    Err(SnsError::new(ErrorCode::InvalidBatchEntryId, message))
}
