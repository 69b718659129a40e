//! The circuit breaker, which keeps a handler that is down from turning the queue into dead letters.
//!
//! Each receive counts towards a message's `maxReceiveCount`. So while the circuit is open the worker holds the messages
//! that the handler did not take instead of returning them, and makes one invocation at a time, with backoff. The first
//! result closes the circuit, and the held messages are delivered again.
//!
//! A proxy responds to a poison message that crashes its service as it does in an outage. Such a message fails if that
//! happens again after the handler processed another one, and is released after [`REJECTED_HOLD_LIMIT`] at the latest.
//!
//! An overloaded handler processes some messages and rejects others, so that proves nothing about them. Its rejections
//! open the circuit only if no other invocation is running, and a message fails only after repeated strikes.

use std::collections::VecDeque;
use std::mem;
use std::time::{Duration, Instant};

use hikyaku_backoff::Backoff;
use hikyaku_client::retry::jittered;

use crate::handler::{BACKOFF, Fault};
use crate::message::{Message, Rejection, chains};

/// A rejected message fails with this many strikes, if no other rejected message has had a result since the first.
const STRIKES_MAX: u32 = 3;

/// After an overload this many probes use held messages. New ones would take all that a rate limit allows.
const HELD_PROBES: u32 = 4;

/// With this many held chains, probes receive no further messages.
const HELD_MAX: usize = 100;

/// After this time a held message is released, so that another worker can process it.
const HOLD_LIMIT: Duration = Duration::from_secs(60);

/// After this time a message that a service has rejected is released even if it becomes a dead letter: it may be the cause.
const REJECTED_HOLD_LIMIT: Duration = Duration::from_secs(900);

/// The health of the handler, and the messages that wait for it.
#[derive(Debug, Default)]
pub(crate) struct Circuit {
    open: Option<Open>,
    /// Chains of received messages that wait for an invocation, oldest first.
    held: VecDeque<Vec<Message>>,
    /// The number of invocations that have begun.
    begun: u64,
    /// The highest number of an invocation that had a result.
    last_result: u64,
    /// The number of invocations that had begun when a rejected message last had a result.
    last_recovery: u64,
    /// The number of invocations without an outcome.
    running: usize,
}

#[derive(Debug)]
struct Open {
    backoff: Backoff,
    probe_at: Instant,
    /// Invocations up to this number ran concurrently with the last failure, so they do not lengthen the pause.
    begun: u64,
    /// The number of probes that use a held message before one receives.
    held_probes: u32,
}

/// The state of the circuit when an invocation began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    number: u64,
    last_result: u64,
}

impl Circuit {
    /// When the next invocation is due; `None` if the circuit is closed.
    pub(crate) fn probe_at(&self) -> Option<Instant> {
        self.open.as_ref().map(|open| open.probe_at)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub(crate) fn held_messages(&self) -> usize {
        self.held.iter().map(Vec::len).sum()
    }

    pub(crate) fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    /// Whether a probe may receive a new message. It prefers one, because the held ones may all be poison.
    pub(crate) fn may_receive(&self) -> bool {
        let prefers_held = self.open.as_ref().is_some_and(|it| it.held_probes > 0);
        self.held.len() < HELD_MAX && !(prefers_held && self.has_held())
    }

    pub(crate) fn running(&self) -> usize {
        self.running
    }

    /// Registers the start of an invocation.
    pub(crate) fn begin(&mut self) -> Attempt {
        self.begun += 1;
        self.running += 1;
        Attempt {
            number: self.begun,
            last_result: self.last_result,
        }
    }

    /// Registers that the handler reported success or failure, which closes the circuit.
    pub(crate) fn record_result(&mut self, attempt: Attempt, messages: &[Message]) {
        self.running -= 1;
        if messages.iter().any(|it| it.rejection.is_some()) {
            self.last_recovery = self.begun;
        }
        self.last_result = self.last_result.max(attempt.number);
        self.open = None;
    }

    /// Registers a crash. The handler was reached, which closes the circuit, but proves nothing about other messages.
    pub(crate) fn record_crash(&mut self) {
        self.running -= 1;
        self.open = None;
    }

    /// Registers a fault. Returns the messages that count as failed, and holds the others.
    pub(crate) fn record_fault(
        &mut self,
        attempt: Attempt,
        fault: Fault,
        messages: Vec<Message>,
        now: Instant,
    ) -> Vec<Message> {
        self.running -= 1;
        if fault == Fault::Overloaded {
            return self.record_overload(attempt, messages, now);
        }
        self.postpone(attempt, now);
        let mut failed = Vec::new();
        for mut chain in chains(messages) {
            let is_poison = fault != Fault::Undelivered
                && attempt.last_result > *chain[0].failed_after.get_or_insert(self.begun);
            if is_poison {
                failed.extend(chain);
            } else {
                self.held.push_back(chain);
            }
        }
        failed
    }

    fn record_overload(
        &mut self,
        attempt: Attempt,
        mut messages: Vec<Message>,
        now: Instant,
    ) -> Vec<Message> {
        let (was_open, is_new) = (self.is_open(), messages[0].rejection.is_none());
        if was_open || self.running == 0 {
            self.postpone(attempt, now);
        }
        if let Some(open) = &mut self.open {
            open.held_probes = if was_open {
                open.held_probes.saturating_sub(1).max(u32::from(is_new))
            } else {
                HELD_PROBES
            };
        }
        let first = Rejection {
            begun: self.begun,
            strikes: 0,
        };
        let rejection = messages[0].rejection.get_or_insert(first);
        let was_only = self.running == 0 && attempt.number == self.begun;
        if self.last_recovery > rejection.begun {
            *rejection = first;
        } else if was_only && attempt.last_result > rejection.begun {
            rejection.begun = self.begun;
            rejection.strikes += 1;
        }
        if rejection.strikes == STRIKES_MAX {
            return messages;
        }
        self.hold(messages);
        Vec::new()
    }

    /// Opens the circuit, or lengthens its pause.
    fn postpone(&mut self, attempt: Attempt, now: Instant) {
        let open = self.open.get_or_insert(Open {
            backoff: BACKOFF,
            probe_at: now,
            begun: 0,
            held_probes: 0,
        });
        if attempt.number > open.begun {
            open.probe_at = now + jittered(open.backoff.next_pause());
            open.begun = self.begun;
        }
    }

    /// Holds messages that have not been delivered.
    pub(crate) fn hold(&mut self, messages: Vec<Message>) {
        self.held.extend(chains(messages));
    }

    /// Takes the chain that has waited longest. Chains are delivered separately, which isolates a poison message.
    pub(crate) fn take_next(&mut self) -> Option<Vec<Message>> {
        self.held.pop_front()
    }

    /// Takes the messages that have been held too long. Those that the next receive would dead-letter wait longer.
    pub(crate) fn take_overdue(
        &mut self,
        max_receive_count: Option<u32>,
        now: Instant,
    ) -> Vec<Message> {
        let is_overdue = |chain: &Vec<Message>| {
            let held_for = now.duration_since(chain[0].received_at);
            let was_rejected = chain[0].failed_after.is_some() || chain[0].rejection.is_some();
            if chain
                .iter()
                .any(|message| message.is_last_receive(max_receive_count))
            {
                was_rejected && held_for >= REJECTED_HOLD_LIMIT
            } else {
                held_for >= HOLD_LIMIT
            }
        };
        let held = mem::take(&mut self.held).into_iter();
        let (overdue, kept): (VecDeque<_>, _) = held.partition(is_overdue);
        self.held = kept;
        overdue.into_iter().flatten().collect()
    }

    /// Takes all held messages.
    pub(crate) fn take_all(&mut self) -> Vec<Message> {
        self.held.drain(..).flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::time::{Duration, Instant};

    use proptest::collection::vec;
    use proptest::prelude::{any, proptest};

    use super::{Circuit, HOLD_LIMIT, REJECTED_HOLD_LIMIT, STRIKES_MAX};
    use crate::handler::Fault::{self, Overloaded, Unavailable, Undelivered};
    use crate::message::Message;

    fn batch(ids: &str) -> Vec<Message> {
        ids.split(' ').map(|id| Message::sample(id, None)).collect()
    }

    fn ids(messages: &[Message]) -> String {
        let ids: Vec<&str> = messages.iter().map(|it| &*it.id).collect();
        ids.join(" ")
    }

    /// An invocation with a fault; returns the ids that count as failed.
    fn fail(circuit: &mut Circuit, fault: Fault, messages: Vec<Message>) -> String {
        let (attempt, now) = (circuit.begin(), messages[0].received_at);
        ids(&circuit.record_fault(attempt, fault, messages, now))
    }

    fn retry(circuit: &mut Circuit, fault: Fault) -> String {
        let held = circuit.take_next().unwrap();
        fail(circuit, fault, held)
    }

    fn succeed(circuit: &mut Circuit) {
        let attempt = circuit.begin();
        circuit.record_result(attempt, &[]);
    }

    #[test]
    fn a_handler_that_crashes_is_not_down() {
        let mut circuit = Circuit::default();
        assert_eq!(fail(&mut circuit, Unavailable, batch("a")), "");
        circuit.begin();
        circuit.record_crash();
        assert!(!circuit.is_open());
        assert_eq!(retry(&mut circuit, Unavailable), "");
    }

    #[test]
    fn a_rejected_message_is_not_held_indefinitely() {
        for (fault, released) in [(Unavailable, "a"), (Overloaded, "a"), (Undelivered, "")] {
            let (mut circuit, messages) = (Circuit::default(), batch("a"));
            let now = messages[0].received_at;
            fail(&mut circuit, fault, messages);
            assert_eq!(ids(&circuit.take_overdue(Some(1), now + HOLD_LIMIT)), "");
            let overdue = circuit.take_overdue(Some(1), now + REJECTED_HOLD_LIMIT);
            assert_eq!(ids(&overdue), released);
        }
    }

    #[test]
    fn a_message_is_poison_if_it_fails_again_after_another_succeeded() {
        for (fault, failed) in [(Unavailable, "a"), (Undelivered, "")] {
            let mut circuit = Circuit::default();
            assert_eq!(fail(&mut circuit, Unavailable, batch("a")), "");
            succeed(&mut circuit);
            assert!(!circuit.is_open());
            assert_eq!(retry(&mut circuit, fault), failed);
        }
    }

    #[test]
    fn a_result_that_began_before_the_outage_proves_nothing() {
        let mut circuit = Circuit::default();
        let (first, second) = (circuit.begin(), circuit.begin());
        let messages = batch("a");
        let now = messages[0].received_at;
        circuit.record_fault(first, Unavailable, messages, now);
        circuit.record_result(second, &[]);
        assert_eq!(retry(&mut circuit, Unavailable), "");
    }

    #[test]
    fn a_rejected_message_fails_only_without_signs_of_load() {
        for (is_concurrent, other_recovers, failed) in
            [(false, false, "a"), (true, false, ""), (false, true, "")]
        {
            let mut circuit = Circuit::default();
            if is_concurrent {
                circuit.begin();
            }
            let mut last = fail(&mut circuit, Overloaded, batch("a"));
            assert_eq!(circuit.is_open(), !is_concurrent);
            let mut other = batch("b");
            other[0].rejection = circuit.held[0][0].rejection.filter(|_| other_recovers);
            for _ in 0..STRIKES_MAX {
                let attempt = circuit.begin();
                circuit.record_result(attempt, &other);
                last = retry(&mut circuit, Overloaded);
            }
            assert_eq!(last, failed);
        }
    }

    #[test]
    fn only_probes_lengthen_the_pause() {
        let mut circuit = Circuit::default();
        let now = batch("a")[0].received_at;
        let pause = |circuit: &Circuit| circuit.probe_at().unwrap() - now;
        let concurrent: Vec<_> = (0..50).map(|_| circuit.begin()).collect();
        for attempt in concurrent {
            circuit.record_fault(attempt, Unavailable, batch("a"), now);
        }
        assert!(pause(&circuit) <= Duration::from_millis(200));
        for _ in 0..10 {
            retry(&mut circuit, Unavailable);
        }
        assert!(pause(&circuit) > Duration::from_secs(5));
    }

    #[test]
    fn a_held_message_is_released_unless_that_would_dead_letter_it() {
        let mut circuit = Circuit::default();
        let mut messages = batch("first last");
        messages[1]
            .attributes
            .insert("ApproximateReceiveCount".into(), "2".into());
        let now: Instant = messages[1].received_at;
        circuit.hold(messages);
        assert_eq!(ids(&circuit.take_overdue(Some(2), now)), "");
        assert_eq!(
            ids(&circuit.take_overdue(Some(2), now + HOLD_LIMIT)),
            "first"
        );
        assert_eq!(ids(&circuit.take_overdue(None, now + HOLD_LIMIT)), "last");
    }

    proptest! {
        /// A proxy is unavailable for everything for a while, and for poison messages permanently.
        #[test]
        fn an_outage_fails_no_good_message(
            is_poison in vec(any::<bool>(), 1..40),
            batch_size in 1..=10_usize,
            outage in 0..60_usize,
        ) {
            let mut queue: VecDeque<Message> = (0..is_poison.len()).map(|it| Message::sample(&it.to_string(), None)).collect();
            let crashes = |message: &Message| is_poison[message.id.parse::<usize>().unwrap()];
            let now = queue[0].received_at;
            let (mut circuit, mut failed, mut processed) = (Circuit::default(), Vec::new(), 0);
            for step in 0..300 {
                let prefers_new = circuit.is_open() && !queue.is_empty();
                let size = batch_size.min(queue.len());
                let held = if prefers_new { None } else { circuit.take_next() };
                let messages = held.unwrap_or_else(|| queue.drain(..size).collect());
                if messages.is_empty() {
                    break;
                }
                let attempt = circuit.begin();
                if step < outage || messages.iter().any(crashes) {
                    failed.extend(circuit.record_fault(attempt, Unavailable, messages, now));
                    assert!(failed.iter().all(crashes));
                } else {
                    circuit.record_result(attempt, &messages);
                    processed += messages.len();
                }
            }
            let held = circuit.take_all();
            assert!(held.iter().all(crashes), "a good message is still held");
            assert_eq!(processed + failed.len() + held.len(), is_poison.len());
        }
    }
}
