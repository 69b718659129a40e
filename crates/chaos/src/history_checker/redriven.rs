//! Messages that move tasks gave new ids: which ids may have been one message.

use super::actions::Sent;
use super::index::Index;
use super::message::Message;
use super::moves::{DEADLINE_US, Moves};

/// Deduplication ids are remembered this long.
const WINDOW_US: u64 = 300_000_000;

impl<'h> Index<'h> {
    /// The move tasks that may give messages of a queue other ids: those of its dead-letter queue, and
    /// its own if they move messages that are no dead letters.
    pub fn moves_to(&self, queue: usize) -> Option<&Moves<'h>> {
        let queue = &self.queues[queue];
        let redrive = queue.redrive.as_ref();
        let of_letters = redrive.map(|redrive| &self.queues[redrive.target].moves);
        let own = Some(&queue.moves).filter(|moves| moves.lead_elsewhere());
        own.or(of_letters).filter(|moves| moves.any())
    }

    /// Whether the message may be what a task made of another one.
    pub fn may_have_come_back(&self, message: &Message<'_>) -> bool {
        let seen = message.seen.iter().map(|seen| seen.span.returned).min();
        let moves = self.moves_to(message.queue);
        message.sends.is_empty()
            && moves.is_some_and(|moves| seen.is_some_and(|at| moves.begin() <= at))
    }

    /// The message under all the ids that it may have had.
    pub fn copies<'i>(&'i self, message: &'i Message<'h>) -> Vec<&'i Message<'h>> {
        match self.moves_to(message.queue) {
            Some(_) => {
                let places = self.messages_of[message.content].iter();
                places.map(|place| &self.messages[*place]).collect()
            }
            None => vec![message],
        }
    }

    /// Whether a content was one message at any time, however often it was sent.
    pub fn is_single(&self, content: usize) -> bool {
        let sends: Vec<&Sent<'_>> = self.effective_sends(content).collect();
        let [first, rest @ ..] = sends.as_slice() else {
            return false;
        };
        let queue = &self.queues[first.queue];
        let invoked = sends.iter().map(|send| send.span.invoked);
        let (from, until) = (invoked.clone().min(), invoked.max());
        let until = until.unwrap_or(0) + DEADLINE_US;
        let remembered = self.timers.is_early(from.unwrap_or(0), WINDOW_US, until);
        let id = &first.entry.deduplication_id;
        let same = |send: &&Sent<'_>| {
            send.queue == first.queue
                && send.entry.deduplication_id == *id
                && send.entry.group == first.entry.group
        };
        let deduplicated = queue.fifo && id.is_some() && queue.endings.is_empty() && remembered;
        rest.is_empty() || deduplicated && rest.iter().all(same)
    }
}
