//! A connection that sends.
//!
//! Its streams are its own: it waits for a send's outcome before it begins the next, so that the order
//! of each stream is known.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hikyaku_client::{Action, Api, CallError, SqsClient};
use tokio::time::sleep;

use crate::check::{MessageKey, SendOutcome};
use crate::meter::{Call, Deed};
use crate::pace::{Pace, Stop, Turn};
use crate::plan::Share;
use crate::shared::Shared;
use crate::stamp::{Stamp, put_hex};
use crate::topic::{self, Publication, Topic};
use crate::wire::{self, Entries, EntryOutcome};

/// After an error, for the service to get better.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);

/// Bytes of an entry besides its body, about.
const ENTRY_BYTES: usize = 128;

/// Appends the value of a parameter to a request.
type WriteValue<'a> = dyn Fn(&mut Vec<u8>) + 'a;

/// One producer.
pub(crate) struct Producer {
    shared: Arc<Shared>,
    client: SqsClient,
    shares: Vec<Share>,
    /// The share to send to next, and in each share the stream.
    next_share: usize,
    next_streams: Vec<usize>,
    /// The messages of the call.
    keys: Vec<MessageKey>,
}

impl Producer {
    pub(crate) fn new(shared: Arc<Shared>, shares: Vec<Share>) -> Self {
        Self {
            client: shared.connector.client(),
            shared,
            next_share: 0,
            next_streams: vec![0; shares.len()],
            shares,
            keys: Vec::new(),
        }
    }

    /// Sends up to `batch` messages a call until the stage is over, and comes back for the next stage.
    pub(crate) async fn run(mut self, pace: Pace, batch: usize, mut stop: Stop) -> Self {
        while let Some(turn) = pace.turn(batch, &mut stop).await {
            let sent = self.send(turn).await;
            pace.done(sent, turn.messages - sent);
            if sent < turn.messages && pace.has_time() {
                sleep(PAUSE).await;
            }
        }
        self
    }

    /// Makes one call; how many of the messages the service has, or may have.
    async fn send(&mut self, turn: Turn) -> usize {
        let begun = turn.due.unwrap_or_else(|| self.shared.clock.now());
        let (api, body) = self.write(turn.messages, begun);
        let answer = self.client.send(api, body).await;
        let ended = self.shared.clock.now();
        let outcomes = self.outcomes(api, answer.as_deref(), ended);
        let count = |wanted| {
            outcomes
                .iter()
                .filter(|outcome| **outcome == wanted)
                .count()
        };
        let call = Call {
            deed: Deed::Send,
            begun,
            ended,
            messages: count(SendOutcome::Acknowledged),
        };
        match &answer {
            Ok(_) => self.shared.meter.answered(call),
            Err(error) => self.shared.meter.failed(call, error),
        }
        let mut check = self.shared.check();
        for ((stream, sequence), outcome) in self.keys.iter().zip(&outcomes) {
            for copy in self.shared.copies_of(*stream) {
                check.end_send((copy, *sequence), *outcome);
            }
        }
        outcomes.len() - count(SendOutcome::Refused)
    }

    /// Begins messages in the next streams of the next share, and writes the call that sends them.
    fn write(&mut self, messages: usize, begun: u64) -> (Api, Bytes) {
        let share = &self.shares[self.next_share];
        let next_stream = &mut self.next_streams[self.next_share];
        self.next_share = (self.next_share + 1) % self.shares.len();

        self.keys.clear();
        let mut check = self.shared.check();
        for _ in 0..messages {
            let stream = share.streams[*next_stream];
            *next_stream = (*next_stream + 1) % share.streams.len();
            // The copies of a stream advance together, so they give the same number.
            let mut sequence = 0;
            for copy in self.shared.copies_of(stream) {
                sequence = check.begin_send(copy);
            }
            self.keys.push((stream, sequence));
        }
        drop(check);

        match &self.shared.topic {
            Some(topic) => (Api::Sns, self.write_publish(topic, begun)),
            None => self.write_send(share.queue, begun),
        }
    }

    fn write_send(&self, queue: u32, begun: u64) -> (Api, Bytes) {
        let is_batch = self.keys.len() > 1;
        let attributes = self.shared.attributes.json.as_deref();
        let message_bytes = self.shared.bodies.encoded_len() + attributes.map_or(0, str::len);
        let url = &self.shared.queues[queue as usize].url_json;
        let capacity = url.len() + self.keys.len() * (message_bytes + ENTRY_BYTES) + ENTRY_BYTES;
        let mut entries = Entries::new(url, is_batch, capacity);
        for key in &self.keys {
            entries.entry();
            self.write_message(*key, begun, "MessageBody", |name, write| {
                entries.plain(name, write);
            });
            if let Some(attributes) = attributes {
                entries.json("MessageAttributes", attributes);
            }
        }
        let action = if is_batch {
            Action::SendMessageBatch
        } else {
            Action::SendMessage
        };
        (action.into(), entries.finish().into())
    }

    fn write_publish(&self, topic: &Topic, begun: u64) -> Bytes {
        let mut publication = Publication::new(topic, self.keys.len() > 1);
        for key in &self.keys {
            publication.entry();
            self.write_message(*key, begun, "Message", |name, write| {
                publication.plain(name, write);
            });
            for (name, value) in &self.shared.attributes.parameters {
                publication.plain(name, |out| out.extend_from_slice(value.as_bytes()));
            }
        }
        publication.finish().into()
    }

    /// Passes each parameter of a message to `add`: its name, and a function that writes its value.
    fn write_message(
        &self,
        (stream, sequence): MessageKey,
        begun: u64,
        body_name: &str,
        mut add: impl FnMut(&str, &WriteValue<'_>),
    ) {
        let stamp = Stamp {
            stream,
            sequence,
            sent_at: begun,
        };
        add(body_name, &|out| self.shared.bodies.write(&stamp, out));
        if self.shared.groups > 0 {
            let group = stream % self.shared.groups;
            add("MessageGroupId", &|out| put_hex(out, group.into(), 8));
            add("MessageDeduplicationId", &|out| {
                put_hex(out, stream.into(), 8);
                put_hex(out, sequence, 12);
            });
        }
    }

    /// What became of each message; errors of entries are counted.
    fn outcomes(
        &self,
        api: Api,
        answer: Result<&[u8], &CallError>,
        ended: u64,
    ) -> Vec<SendOutcome> {
        let count = self.keys.len();
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) if error.had_no_effect() => return vec![SendOutcome::Refused; count],
            Err(_) => return vec![SendOutcome::Unknown; count],
        };
        if count == 1 {
            return vec![SendOutcome::Acknowledged; count];
        }
        let unanswered = || vec![EntryOutcome::Unanswered; count];
        let entries = match api {
            Api::Sns => topic::batch_outcomes(answer, count),
            Api::Sqs(_) | Api::Events(_) | Api::Scheduler => wire::batch_outcomes(answer, count),
        };
        let entries = entries.unwrap_or_else(unanswered);
        let outcome = |entry: &EntryOutcome| match entry {
            EntryOutcome::Done => SendOutcome::Acknowledged,
            EntryOutcome::Unanswered => SendOutcome::Unknown,
            EntryOutcome::Failed { sender_fault, .. } if *sender_fault => SendOutcome::Refused,
            EntryOutcome::Failed { .. } => SendOutcome::Unknown,
        };
        for code in entries.iter().filter_map(EntryOutcome::error) {
            self.shared.meter.error(Deed::Send, ended, code);
        }
        entries.iter().map(outcome).collect()
    }
}
