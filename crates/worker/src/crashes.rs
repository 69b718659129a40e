//! Limits the damage of crashes and timeouts.
//!
//! A crash fails its whole batch, although one message may have caused it. So the messages of that batch are suspects,
//! which are delivered one at a time when they return. Consecutive crashes slow the worker down, but never stop it.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use crate::message::Message;

/// Each consecutive crash lengthens the pause of its slot by this time.
const PAUSE_STEP: Duration = Duration::from_millis(10);

/// The longest pause, which bounds how long each poison message delays those behind it.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How long suspects are expected after they have become visible. Another worker may have received them.
const RETURN_LIMIT: Duration = Duration::from_secs(60);

/// Beyond this many suspects, which is the largest batch, the earlier ones are forgotten.
const SUSPECTS_MAX: usize = 10_000;

/// The recent crashes of the handler.
#[derive(Debug, Default)]
pub(crate) struct Crashes {
    /// The number of crashes since the last result.
    consecutive: u32,
    /// Message ids.
    suspects: HashSet<String>,
    expected_until: Option<Instant>,
}

impl Crashes {
    /// Registers a crash on a batch that becomes visible by `visible_at`. Returns how long the slot pauses.
    pub(crate) fn record_crash(
        &mut self,
        batch: &[Message],
        max_receive_count: Option<u32>,
        visible_at: Instant,
    ) -> Duration {
        if self.suspects.len() > SUSPECTS_MAX {
            self.suspects.clear();
        }
        for message in batch {
            if message.is_last_receive(max_receive_count) {
                self.suspects.remove(&message.id);
            } else {
                self.suspects.insert(message.id.clone());
            }
        }
        self.expected_until = Some(visible_at + RETURN_LIMIT);
        self.consecutive = self.consecutive.saturating_add(1);
        (PAUSE_STEP * self.consecutive).min(PAUSE_MAX)
    }

    /// Registers that the handler reported success or failure for a batch.
    pub(crate) fn record_result(&mut self, batch: &[Message]) {
        self.consecutive = 0;
        for message in batch {
            self.suspects.remove(&message.id);
        }
    }

    pub(crate) fn has_crashed_since_result(&self) -> bool {
        self.consecutive > 0
    }

    pub(crate) fn is_suspect(&self, message: &Message) -> bool {
        self.suspects.contains(&message.id)
    }

    /// Whether a receive is likely to return suspects.
    pub(crate) fn expects_suspects(&self, now: Instant) -> bool {
        !self.suspects.is_empty() && self.expected_until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::{Crashes, PAUSE_MAX, PAUSE_STEP, RETURN_LIMIT};
    use crate::message::Message;

    #[test]
    fn a_message_is_a_suspect_until_its_result_or_its_last_receive() {
        let batch = ["good", "poison"].map(|id| Message::sample(id, None));
        let (mut crashes, now) = (Crashes::default(), batch[0].received_at);
        crashes.record_crash(&batch, Some(2), now);
        crashes.record_result(&batch[..1]);
        assert!(!crashes.is_suspect(&batch[0]) && crashes.is_suspect(&batch[1]));
        assert!(crashes.expects_suspects(now) && !crashes.expects_suspects(now + RETURN_LIMIT));
        crashes.record_crash(&batch[1..], Some(1), now);
        assert!(!crashes.expects_suspects(now));
    }

    #[test]
    fn the_pause_is_bounded_and_a_result_resets_it() {
        let batch = [Message::sample("a", None)];
        let (mut crashes, now) = (Crashes::default(), batch[0].received_at);
        let pauses = (0..1_000).map(|_| crashes.record_crash(&batch, None, now));
        assert_eq!(pauses.max(), Some(PAUSE_MAX));
        crashes.record_result(&batch);
        assert_eq!(crashes.record_crash(&batch, None, now), PAUSE_STEP);
    }
}
