//! What a receive over several partitions has gathered so far.

use super::ReceiveError;
use crate::partition::Delivered;
use crate::router::CallError;

/// What one partition answered.
pub enum PartitionAnswer {
    /// It handed these messages out.
    Messages(Vec<Delivered>),
    /// It has nothing to hand out now.
    Empty,
    /// As many messages are in flight there as may be.
    OverInFlightLimit,
    /// The receive attempt cannot be repeated.
    AttemptSpent,
}

/// The messages and other answers of a receive that is under way. Dropped before [`PendingReceive::finish`],
/// it returns its messages to their queue, uncounted.
#[derive(Default)]
pub struct PendingReceive {
    messages: Vec<Delivered>,
    empty: EmptyAnswers,
}

impl PendingReceive {
    /// Takes in a partition's answer.
    pub fn add(&mut self, answer: Result<PartitionAnswer, CallError>) {
        match self.empty.add(answer) {
            Some(batch) if self.messages.is_empty() => self.messages = batch,
            Some(batch) => self.messages.extend(batch),
            None => {}
        }
    }

    /// How many messages there are.
    pub fn len(&self) -> usize {
        self.messages.len()
    }

    /// The size of their stored bodies.
    pub fn bytes(&self) -> usize {
        self.messages.iter().map(|message| message.body.len()).sum()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Whether other partitions would fail too: the queue was deleted, or a key is unavailable.
    pub fn cannot_continue(&self) -> bool {
        self.empty.is_queue_gone() || self.empty.throttled == Some(CallError::KeyUnavailable)
    }

    /// The messages. When there are none, the result that the empty answers make together.
    pub fn finish(self) -> Result<Vec<Delivered>, ReceiveError> {
        if self.is_empty() {
            return self.empty.result();
        }
        Ok(self.messages)
    }
}

/// The answers that brought no messages.
#[derive(Default)]
struct EmptyAnswers {
    answered: bool,
    over_in_flight_limit: bool,
    attempt_spent: bool,
    failure: Option<CallError>,
    /// A failure for lack of resources or of a key, which an empty response of another partition must not hide.
    throttled: Option<CallError>,
}

impl EmptyAnswers {
    /// Notes an answer; messages pass through.
    fn add(&mut self, answer: Result<PartitionAnswer, CallError>) -> Option<Vec<Delivered>> {
        match answer {
            Ok(PartitionAnswer::Messages(batch)) => return Some(batch),
            Ok(PartitionAnswer::Empty) => self.answered = true,
            Ok(PartitionAnswer::OverInFlightLimit) => self.over_in_flight_limit = true,
            Ok(PartitionAnswer::AttemptSpent) => self.attempt_spent = true,
            Err(error) if self.is_queue_gone() => {
                tracing::debug!(%error, "receive failed because the queue was deleted");
            }
            Err(
                error @ (CallError::Overloaded
                | CallError::NoRoom { .. }
                | CallError::DiskFull
                | CallError::MemoryFull
                | CallError::KeyUnavailable),
            ) => {
                self.throttled = Some(error);
            }
            Err(error) => self.failure = Some(error),
        }
        None
    }

    fn is_queue_gone(&self) -> bool {
        self.failure == Some(CallError::QueueGone)
    }

    /// The result of a receive without messages. One partition that answered that it has none is enough: SQS
    /// asks a sample of its servers too.
    fn result(&self) -> Result<Vec<Delivered>, ReceiveError> {
        match self.throttled.or(self.failure) {
            _ if self.is_queue_gone() => Err(CallError::QueueGone.into()),
            _ if self.attempt_spent => Err(ReceiveError::AttemptSpent),
            _ if self.over_in_flight_limit => Err(ReceiveError::OverInFlightLimit),
            Some(error) if self.throttled.is_some() || !self.answered => Err(error.into()),
            Some(_) | None => Ok(Vec::new()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error that a receive ends with after these answers.
    fn error_after(
        answers: impl IntoIterator<Item = Result<PartitionAnswer, CallError>>,
    ) -> Option<ReceiveError> {
        let mut empty = EmptyAnswers::default();
        for answer in answers {
            assert!(empty.add(answer).is_none());
        }
        empty.result().err()
    }

    #[test]
    fn one_empty_answer_is_enough_and_a_deleted_queue_is_gone() {
        use PartitionAnswer::{AttemptSpent, Empty, OverInFlightLimit};
        let failed = CallError::Unavailable { no_effect: false };
        let gone = CallError::QueueGone;
        assert_eq!(error_after([Err(failed), Ok(Empty)]), None);
        assert_eq!(error_after([Err(failed)]), Some(failed.into()));
        let deleted = [Err(gone), Err(failed), Ok(Empty)];
        assert_eq!(error_after(deleted), Some(gone.into()));
        let full = ReceiveError::OverInFlightLimit;
        assert_eq!(error_after([Ok(OverInFlightLimit), Ok(Empty)]), Some(full));
        let spent = ReceiveError::AttemptSpent;
        assert_eq!(error_after([Ok(Empty), Ok(AttemptSpent)]), Some(spent));
        assert_eq!(error_after([]), None, "no partition was asked");
    }

    #[test]
    fn an_empty_partition_does_not_hide_a_throttled_one() {
        let failed = CallError::Unavailable { no_effect: false };
        for throttled in [CallError::Overloaded, CallError::NoRoom { bytes: 1 }] {
            let responses = [Err(throttled), Ok(PartitionAnswer::Empty), Err(failed)];
            assert_eq!(error_after(responses), Some(throttled.into()));
        }
    }
}
