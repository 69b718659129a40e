//! When a message was hidden, and when it may have left its queue.
//!
//! Earliest and latest possible times, so that a rule reports only what no order of effects explains.

use super::actions::{Seen, Span};
use super::index::Index;
use super::message::Message;
use super::moves::Moves;

impl<'h> Message<'h> {
    /// When a client or its owner may have ended it at the earliest: a delete, a purge, the queue's
    /// delete.
    pub fn may_be_ended(&self, index: &Index<'_>) -> u64 {
        let deleted = self.deletes.first().map(|delete| delete.span.invoked);
        let endings = &index.queues[self.queue].endings;
        let ended = endings
            .first_possible(self.born)
            .map(|ending| ending.invoked);
        deleted.into_iter().chain(ended).min().unwrap_or(u64::MAX)
    }

    /// When it may have left its queue at the earliest, its retention and dead letters included.
    pub fn may_have_left(&self, index: &Index<'_>) -> u64 {
        let queue = &index.queues[self.queue];
        let expired = index.timers.not_before(self.born, queue.least_retention);
        let ended = self.may_be_ended(index).min(expired);
        let moves = Some(&queue.moves).filter(|moves| moves.lead_elsewhere());
        let moved = moves.map_or(u64::MAX, Moves::begin);
        ended.min(moved).min(self.may_be_dead(index))
    }

    /// When it may have become a dead letter at the earliest.
    pub fn may_be_dead(&self, index: &Index<'_>) -> u64 {
        let queue = &index.queues[self.queue];
        let Some(redrive) = &queue.redrive else {
            return u64::MAX;
        };
        let mut receives = self.deliveries().filter(|seen| seen.queue == self.queue);
        match receives.nth(redrive.least_count.saturating_sub(1)) {
            Some(last) => last.span.invoked,
            // Receives without an answer may have counted too.
            None if !queue.uncertain_receives.is_empty() => self.born,
            None => u64::MAX,
        }
    }

    /// Until when a delivery certainly kept the message for itself.
    pub fn certainly_held_until(&self, seen: &Seen<'h>, index: &Index<'_>) -> u64 {
        let unrepeated = self.held_until_repeated(seen, index);
        unrepeated.min(self.may_be_repeated(seen, index))
    }

    /// The same, as long as the client does not repeat the attempt.
    pub fn held_until_repeated(&self, seen: &Seen<'h>, index: &Index<'_>) -> u64 {
        let timed = index.timers.not_before(seen.span.invoked, seen.timeout);
        // Where a change has no answer, the first of them all says enough.
        let changed = self.changes_between(seen, timed).first();
        let changed = changed.map_or(u64::MAX, |change| change.span.invoked);
        timed.min(changed).min(self.may_be_ended(index))
    }

    /// When the same attempt may have set the delivery's timeout anew.
    fn may_be_repeated(&self, seen: &Seen<'h>, index: &Index<'_>) -> u64 {
        let Some(attempt) = seen.attempt else {
            return u64::MAX;
        };
        if index.queues[seen.queue]
            .uncertain_attempts
            .contains(attempt)
        {
            return 0;
        }
        let others = self.seen.iter().filter(|other| {
            let is_other = other.operation != seen.operation;
            is_other && other.attempt == seen.attempt && !other.span.before(seen.span)
        });
        others
            .map(|other| other.span.invoked)
            .min()
            .unwrap_or(u64::MAX)
    }
}

impl Message<'_> {
    /// Until when a certain change of visibility, by its place, certainly hid the message: nothing
    /// when an earlier change may have come after it.
    pub fn certainly_changed_until(&self, place: usize, index: &Index<'_>) -> u64 {
        let change = &self.changes[place];
        let before = place
            .checked_sub(1)
            .map_or(0, |before| self.changes_returned[before]);
        if !change.is_certain() || before >= change.span.invoked {
            return 0;
        }
        let timed = index
            .timers
            .not_before(change.span.invoked, change.timeout());
        let next = self.changes.get(place + 1);
        let next = next.map_or(u64::MAX, |next| next.span.invoked);
        timed.min(next).min(self.may_be_ended(index))
    }
}

/// What hides a message for a while.
#[derive(Debug, Clone, Copy)]
pub(super) struct Hold {
    /// The operation's place in the history.
    pub operation: usize,
    pub span: Span,
    pub timeout: u64,
    /// It took effect within its span; otherwise at any time after it was invoked, or never.
    pub certain: bool,
}

impl<'h> Message<'h> {
    /// What may have hidden the message last when `next` received it, having been handed out by
    /// `held`: the receive itself, repeats of its attempt or changes of visibility. Nothing when that
    /// is not known.
    pub fn last_holds(&self, held: &Seen<'h>, next: Span, index: &Index<'_>) -> Vec<Hold> {
        let attempts = &index.queues[held.queue].uncertain_attempts;
        if held
            .attempt
            .is_some_and(|attempt| attempts.contains(attempt))
        {
            return Vec::new();
        }
        let receive = |seen: &Seen<'_>| Hold {
            operation: seen.operation,
            span: seen.span,
            timeout: seen.timeout,
            certain: true,
        };
        let repeats = self.seen.iter().filter(|seen| {
            let is_other = seen.operation != held.operation;
            is_other && seen.attempt == held.attempt && !seen.span.before(held.span)
        });
        let repeats = repeats.filter(|_| held.attempt.is_some());
        let repeats = repeats.filter(|seen| seen.span.invoked < next.returned);
        let changes = self.changes_between(held, next.returned).iter();
        let changes = changes
            .filter(|change| !change.is_certain() || change.span.returned >= held.span.invoked)
            .map(|change| Hold {
                operation: change.operation,
                span: change.span,
                timeout: change.timeout(),
                certain: change.is_certain(),
            });
        let receives = std::iter::once(held).chain(repeats).map(receive);
        let mut holds: Vec<Hold> = receives.chain(changes).collect();
        let replacing = holds
            .iter()
            .filter(|hold| hold.certain && hold.span.before(next));
        let last = replacing.map(|hold| hold.span.invoked).max().unwrap_or(0);
        holds.retain(|hold| !hold.certain || hold.span.returned >= last);
        holds
    }
}
