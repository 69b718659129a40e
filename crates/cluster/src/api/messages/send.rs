//! Sends messages to the partitions of a queue.
//!
//! On a FIFO queue the message group decides: see `send_fifo.rs`. On a standard queue a whole request
//! goes to one partition, drawn anew for each request. It stays the same on every attempt. Another one is
//! tried only after an answer that proves that the first attempt had no effect.

use std::sync::Arc;

use bytes::Bytes;
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::{Feature, Operation, Reply, SendError, SendMessage, Sent};

use super::{Outgoing, SendFailure, unexpected};
use crate::digest_prefix;
use crate::node::Node;
use crate::router::{CallError, Request};

/// How often one request follows a change of the queue's partitions. More changes at once are a mistake.
const MOVES_MAX: usize = 3;

/// The results of one partition for its messages.
type Answers = Vec<Result<Sent, SendError>>;

/// The messages of a request for one partition, in their order, and their places in the request.
#[derive(Default)]
pub(super) struct Part {
    pub places: Vec<usize>,
    pub messages: Vec<SendMessage>,
    pub bodies: Vec<Bytes>,
}

/// A message with its place and its body.
type Entry = (usize, SendMessage, Bytes);

impl Node {
    /// What to put before a message so that receives return the digest of its body. Empty if the body is short, or the
    /// format level too low.
    pub fn digest_prefix(&self, body_bytes: usize, digest: impl FnOnce() -> [u8; 16]) -> Vec<u8> {
        if body_bytes < digest_prefix::BODY_BYTES_MIN
            || !self.catalogue().formats().supports(Feature::StoredDigests)
        {
            return Vec::new();
        }
        digest_prefix::encode(&digest())
    }

    /// Sends messages to a queue: one result each, in their order. The messages for one partition are one
    /// command, and the partitions are asked at the same time.
    pub async fn send(
        &self,
        queue: &QueueRecord,
        messages: Vec<Outgoing>,
    ) -> Vec<Result<Sent, SendFailure>> {
        let count = messages.len();
        if messages.is_empty() {
            return Vec::new();
        }
        if queue.is_restoring() {
            return vec![Err(SendFailure::Call(CallError::Restoring)); count];
        }
        if !queue.is_fifo() {
            return match self.send_anywhere(queue, whole(messages)).await {
                Ok(answers) => answers.into_iter().map(|it| Ok(it?)).collect(),
                Err(error) => vec![Err(SendFailure::Call(error)); count],
            };
        }
        let mut part = whole(messages);
        if let Err(error) = self.seal_part(queue, &mut part).await {
            return vec![Err(SendFailure::Call(error)); count];
        }
        self.send_by_groups(queue, part).await
    }

    async fn send_anywhere(
        &self,
        queue: &QueueRecord,
        mut part: Part,
    ) -> Result<Answers, CallError> {
        self.seal_part(queue, &mut part).await?;
        let mut request = self.send_request(queue, part);
        let mut newer: Option<Arc<QueueRecord>> = None;
        for _ in 0..MOVES_MAX {
            let record = newer.as_deref().unwrap_or(queue);
            request.descriptor_version = record.descriptor.version;
            let (first, second) = self.router().choose(&record.descriptor.spread);
            request.partition = first;
            let mut sent = self.send_to(&request).await;
            // These errors mean that the attempt had no effect.
            if let (
                Err(CallError::Overloaded | CallError::DiskFull | CallError::MemoryFull),
                Some(second),
            ) = (&sent, second)
            {
                request.partition = second;
                sent = self.send_to(&request).await;
            }
            match sent? {
                Some(answers) => return Ok(answers),
                None => newer = Some(self.newer(record).await?),
            }
        }
        Err(CallError::Unavailable { no_effect: true })
    }

    async fn seal_part(&self, queue: &QueueRecord, part: &mut Part) -> Result<(), CallError> {
        let keys = &self.view().keys;
        Ok(keys
            .seal_messages(queue, &mut part.messages, &mut part.bodies)
            .await?)
    }

    /// `None` when the partition no longer belongs to the queue. The command had no effect then.
    async fn send_to(&self, request: &Request) -> Result<Option<Answers>, CallError> {
        answers_in(self.router().call(request).await?.reply)
    }

    /// The newest record of the queue.
    async fn newer(&self, known: &QueueRecord) -> Result<Arc<QueueRecord>, CallError> {
        let asked = self.control().barrier().await;
        asked.map_err(|_| CallError::Unavailable { no_effect: true })?;
        let newer = self.catalogue().get(known.descriptor.id);
        newer.ok_or(CallError::QueueGone)
    }

    fn send_request(&self, queue: &QueueRecord, part: Part) -> Request {
        let operation = Operation::Send {
            messages: part.messages,
        };
        let mut request = self.request(queue, queue.descriptor.spread[0], operation);
        request.bodies = part.bodies;
        request
    }
}

/// `None` when the partition no longer belongs to the queue.
fn answers_in(reply: Reply) -> Result<Option<Answers>, CallError> {
    match reply {
        Reply::Sent(answers) => Ok(Some(answers)),
        Reply::TakesNoSends => Ok(None),
        reply => Err(unexpected(&reply)),
    }
}

fn whole(messages: Vec<Outgoing>) -> Part {
    let mut part = Part {
        places: Vec::with_capacity(messages.len()),
        messages: Vec::with_capacity(messages.len()),
        bodies: Vec::with_capacity(messages.len()),
    };
    for (place, message) in messages.into_iter().enumerate() {
        let sent = SendMessage {
            id: message.id,
            size_bytes: message.size_bytes,
            delay_ms: message.delay_ms,
            message_group: message.message_group,
            deduplication_id: message.deduplication_id,
            options: message.options,
        };
        part.push((place, sent, message.body));
    }
    part
}

impl Part {
    pub fn push(&mut self, (place, message, body): Entry) {
        self.places.push(place);
        self.messages.push(message);
        self.bodies.push(body);
    }

    pub fn into_entries(self) -> impl Iterator<Item = Entry> {
        let entries = self.places.into_iter().zip(self.messages).zip(self.bodies);
        entries.map(|((place, message), body)| (place, message, body))
    }
}

impl FromIterator<Entry> for Part {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let mut part = Self::default();
        entries.into_iter().for_each(|entry| part.push(entry));
        part
    }
}
