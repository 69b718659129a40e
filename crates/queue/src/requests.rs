//! Answers that were given, so that a retry gets the same one.
//!
//! An answer is kept until its command's `not_after`. A retry after that has no effect, so no
//! command is applied twice. Answers that changed nothing are not kept: a retry may find more.
//!
//! The answer to a send on a standard queue holds only the message ids that the command has too. It
//! is not kept but made again from the retry.
//!
//! An answer that was given twice is marked. It is unknown which of the two copies the client read,
//! so the messages in it are not taken back. Only the caller that made all retries knows that it passed on none.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::QueueId;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, variants};
use crate::command::{Command, Operation};
use crate::ids::RequestId;
use crate::reply::{Delivery, Reply, Sent};
use crate::send_message::SendMessage;
use crate::shared::SharedMap;

/// Who may have the messages of a response, from the fewest holders to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Given {
    /// One attempt of the request.
    Once,
    /// Several attempts of a receive with a byte limit.
    ToRetries,
    /// Another request, or several attempts of any other command.
    Again,
}

variants!(Given {
    0 => Once,
    1 => Again,
    2 => ToRetries,
});

#[derive(Debug, Clone)]
struct Answered {
    not_after: u64,
    /// Whose memory it is. It is not stored.
    queue: QueueId,
    given: Given,
    /// The encoded reply, much smaller than the value. Empty when it can be made from the command.
    reply: Box<[u8]>,
}

impl Answered {
    /// `None` when the reply can be made from the command.
    fn decode(&self) -> Option<Reply> {
        let kept = (!self.reply.is_empty()).then_some(&self.reply)?;
        Some(
            Reply::decode(kept)
                .expect("replies are encoded here, or checked when a checkpoint is read"),
        )
    }
}

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct Requests {
    by_id: SharedMap<RequestId, Answered>,
    /// Requests by their `not_after`.
    by_end: SharedMap<(u64, RequestId), ()>,
    reply_bytes: usize,
    bytes_by_queue: BTreeMap<QueueId, usize>,
    /// Where replies are encoded; empty between two commands.
    buffer: Writer,
}

/// Memory of one request besides its reply: 56 bytes in a map that is two thirds full, 32 in the order, and 16
/// for the allocation of the reply.
const REQUEST_BYTES: usize = 56 * 3 / 2 + 32 + 16;

/// What a standard queue answers to a send: each message under its own id. Empty for other commands.
fn sent_as_asked(command: &Command) -> impl Iterator<Item = Sent> {
    let messages: &[SendMessage] = match &command.operation {
        Operation::Send { messages } => messages,
        Operation::Publish(publish) => &publish.messages,
        _ => &[],
    };
    messages.iter().map(|message| Sent {
        id: message.id,
        sequence: None,
        duplicate: false,
    })
}

/// Whether the answer can be made from the command alone.
fn says_it_all(command: &Command, reply: &Reply) -> bool {
    match reply {
        Reply::Sent(results) => {
            let sent = results.iter().map(|result| result.ok());
            sent.eq(sent_as_asked(command).map(Some))
        }
        _ => false,
    }
}

impl Requests {
    /// The answer for a retry.
    pub fn answer_again(&mut self, retry: &Command) -> Option<Reply> {
        let answered = self.by_id.get_mut(&retry.request_id)?;
        let given = match retry.operation.byte_limit() {
            Some(_) => Given::ToRetries,
            None => Given::Again,
        };
        answered.given = answered.given.max(given);
        let kept = answered.decode();
        Some(kept.unwrap_or_else(|| Reply::Sent(sent_as_asked(retry).map(Ok).collect())))
    }

    /// Records that the messages of a receive were handed out again to another request.
    pub fn mark_given_again(&mut self, id: RequestId) {
        if let Some(answered) = self.by_id.get_mut(&id) {
            answered.given = Given::Again;
        }
    }

    /// What the receive `id` handed out, if it was given no further than `at_most`. `None` after its `not_after`:
    /// the mark may be forgotten by then.
    pub fn deliveries(&self, id: RequestId, at_most: Given, now: u64) -> Option<Vec<Delivery>> {
        let answered = self.by_id.get(&id)?;
        if answered.given > at_most || answered.not_after < now {
            return None;
        }
        match answered.decode() {
            Some(Reply::Received(deliveries)) => Some(deliveries),
            Some(_) | None => None,
        }
    }

    pub fn contains(&self, id: RequestId) -> bool {
        self.by_id.contains_key(&id)
    }

    /// Keeps the answer for retries of the command.
    pub fn remember(&mut self, command: &Command, reply: &Reply) {
        let reply = match says_it_all(command, reply) {
            true => Box::default(),
            false => reply.encode_exactly(&mut self.buffer),
        };
        self.insert(
            command.request_id,
            Answered {
                not_after: command.not_after,
                queue: command.queue,
                given: Given::Once,
                reply,
            },
        );
    }

    fn insert(&mut self, id: RequestId, answered: Answered) {
        self.reply_bytes += answered.reply.len();
        *self.bytes_by_queue.entry(answered.queue).or_default() +=
            REQUEST_BYTES + answered.reply.len();
        self.by_end.insert((answered.not_after, id), ());
        let before = self.by_id.insert(id, answered);
        assert!(before.is_none(), "a request is answered once");
    }

    /// Forgets one answer, so that a retry is applied as a new command.
    pub fn forget(&mut self, id: RequestId) {
        let Some(answered) = self.by_id.remove(&id) else {
            return;
        };
        self.reply_bytes -= answered.reply.len();
        if let Entry::Occupied(mut bytes) = self.bytes_by_queue.entry(answered.queue) {
            *bytes.get_mut() -= REQUEST_BYTES + answered.reply.len();
            if *bytes.get() == 0 {
                bytes.remove();
            }
        }
        self.by_end.remove(&(answered.not_after, id));
    }

    /// Forgets requests whose `not_after` has passed, at most `budget`.
    pub fn forget_expired(&mut self, now: u64, budget: &mut usize) {
        while *budget > 0
            && let Some(&((not_after, id), ())) = self.by_end.first()
            && not_after < now
        {
            self.forget(id);
            *budget -= 1;
        }
    }

    /// Log time from which the oldest request can be forgotten.
    pub fn next_end(&self) -> Option<u64> {
        let ((first, _), ()) = self.by_end.first()?;
        Some(first.saturating_add(1))
    }

    pub fn bytes(&self) -> usize {
        self.by_id.len() * REQUEST_BYTES + self.reply_bytes
    }

    pub fn bytes_by_queue(&self) -> impl Iterator<Item = (QueueId, usize)> {
        self.bytes_by_queue
            .iter()
            .map(|(queue, bytes)| (*queue, *bytes))
    }

    pub fn bytes_of(&self, queue: QueueId) -> usize {
        self.bytes_by_queue.get(&queue).copied().unwrap_or(0)
    }

    pub fn check(&self) -> Result<(), &'static str> {
        let mut ends = self
            .by_id
            .iter()
            .map(|(id, answer)| (answer.not_after, *id));
        let both =
            self.by_id.len() == self.by_end.len() && ends.all(|end| self.by_end.contains_key(&end));
        both.then_some(()).ok_or("every request is in both orders")
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.length(self.by_id.len());
        for (id, answered) in self.by_id.iter() {
            writer.request_id(*id);
            writer.number(answered.not_after);
            answered.given.write(writer);
            writer.blob(&answered.reply);
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut requests = Self::default();
        for _ in 0..reader.length("requests")? {
            let id = reader.request_id()?;
            let not_after = reader.number("not after")?;
            let given = Given::read(reader, "given again")?;
            let reply: Box<[u8]> = reader.blob("reply")?.into();
            if !reply.is_empty() {
                Reply::decode(&reply)?;
            }
            if requests.by_id.contains_key(&id) {
                return Err(DecodeError::Impossible("request answered twice"));
            }
            requests.insert(
                id,
                Answered {
                    not_after,
                    queue: QueueId(0),
                    given,
                    reply,
                },
            );
        }
        Ok(requests)
    }
}
