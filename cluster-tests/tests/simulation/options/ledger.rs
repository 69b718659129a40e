//! What the clients of one queue with options have seen. Each delivery is checked when it is recorded.
//!
//! A call takes effect between its start and its end, so every check uses the bound that favours the server.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::client::{Message, Received};
use crate::queues::VISIBILITY_TIMEOUT;

/// The queue's backoff.
pub const BACKOFF_SECONDS: Range<u64> = 4..6;

/// A time to live up to this long may end before the message is received.
pub const SHORT_TTL_SECONDS: u64 = 120;

const DEFAULT_PRIORITY: u8 = 1;

/// See the module.
pub struct Ledger {
    /// How far the cluster's clocks may be from the true time.
    tolerance: Duration,
    /// Before this time, a time to live may have stood still.
    pub counted_from: Duration,
    /// Whether expired messages are deleted, and not moved.
    drops: bool,
    /// A time to live up to this long may end before the message is received.
    expiring_ttl_seconds_max: u64,
    messages: BTreeMap<String, Record>,
    /// By FIFO group: the position of the latest undelayed message that was delivered.
    groups: BTreeMap<String, usize>,
    /// The successful receives that returned something, with the lowest priority in each.
    receives: Vec<(Range<Duration>, u8)>,
    /// When receives failed.
    failures: Vec<Duration>,
}

#[derive(Debug)]
struct Record {
    message: Message,
    position: usize,
    sent_from: Duration,
    acknowledged_at: Option<Duration>,
    /// The latest delivery: its receive, and its receive count.
    delivered: Option<(Range<Duration>, u64)>,
    /// A consumer has tried to delete it.
    is_consumed: bool,
    is_dead_letter: bool,
}

impl Record {
    fn delay(&self) -> Duration {
        Duration::from_secs(self.message.delay_seconds)
    }

    /// From its send to its expiry.
    fn lifetime(&self) -> Option<Duration> {
        Some(self.delay() + Duration::from_secs(self.message.ttl_seconds?))
    }

    fn priority(&self) -> u8 {
        self.message.priority.unwrap_or(DEFAULT_PRIORITY)
    }
}

impl Ledger {
    pub fn new(tolerance: Duration, drops: bool) -> Self {
        Self {
            tolerance,
            counted_from: Duration::ZERO,
            drops,
            expiring_ttl_seconds_max: SHORT_TTL_SECONDS,
            messages: BTreeMap::new(),
            groups: BTreeMap::new(),
            receives: Vec::new(),
            failures: Vec::new(),
        }
    }

    /// For a consumer that was away for so long.
    pub fn allow_expiry_up_to(&mut self, ttl_seconds: u64) {
        self.expiring_ttl_seconds_max = ttl_seconds;
    }

    pub fn sending(&mut self, messages: &[Message], now: Duration) {
        for message in messages {
            let record = Record {
                message: message.clone(),
                position: self.messages.len(),
                sent_from: now,
                acknowledged_at: None,
                delivered: None,
                is_consumed: false,
                is_dead_letter: false,
            };
            self.messages.insert(message.body.clone(), record);
        }
    }

    pub fn acknowledged(&mut self, messages: &[Message], now: Duration) {
        for message in messages {
            self.record(&message.body).acknowledged_at = Some(now);
        }
    }

    pub fn receive_failed(&mut self, now: Duration) {
        self.failures.push(now);
    }

    /// Records a receive of the queue's only consumer.
    pub fn received(&mut self, messages: &[Received], call: &Range<Duration>) {
        for message in messages {
            let (body, count) = (&message.body, message.number("ApproximateReceiveCount"));
            self.check_times(&self.messages[body], count, call);
            self.check_priority(&self.messages[body], count);
            self.check_order(body);
            self.record(body).delivered = Some((call.clone(), count));
        }
        let priorities = messages.iter().map(|it| self.messages[&it.body].priority());
        if let Some(lowest) = priorities.min() {
            self.receives.push((call.clone(), lowest));
        }
    }

    pub fn consumed(&mut self, body: &str) {
        self.record(body).is_consumed = true;
    }

    pub fn dead_lettered(&mut self, letter: &Received, now: Duration) {
        let (tolerance, drops) = (self.tolerance, self.drops);
        let record = self.record(&letter.body);
        let expiry = record.lifetime().map(|it| record.sent_from + it);
        assert!(
            !drops && expiry.is_some_and(|at| at <= now + tolerance),
            "a dead letter at {now:?} has not expired: {record:?}"
        );
        let reason = letter.attribute("Hikyaku.DeadLetterReason");
        assert_eq!(reason, Some("Expired"), "{record:?}");
        record.is_dead_letter = true;
    }

    /// An acknowledged message with at most this delay that is neither consumed, nor a dead letter, nor may be dropped.
    pub fn outstanding(&self, delay_seconds_max: u64) -> Option<String> {
        let is_outstanding = |it: &&Record| {
            let is_short = |ttl| ttl <= self.expiring_ttl_seconds_max;
            let may_be_dropped = self.drops && it.message.ttl_seconds.is_some_and(is_short);
            let is_awaited =
                it.acknowledged_at.is_some() && it.message.delay_seconds <= delay_seconds_max;
            is_awaited && !(it.is_consumed || it.is_dead_letter || may_be_dropped)
        };
        let record = self.messages.values().find(is_outstanding)?;
        Some(format!("{record:?} is missing"))
    }

    /// When the latest delivery of a message was seen.
    pub fn delivered_at(&self, body: &str) -> Option<Duration> {
        Some(self.messages[body].delivered.as_ref()?.0.end)
    }

    /// How often each option had an effect.
    pub fn effects(&self) -> [(&'static str, usize); 4] {
        let count = |has: fn(&Record) -> bool| self.messages.values().filter(|it| has(it)).count();
        [
            (
                "Delayed",
                count(|it| it.is_consumed && !it.delay().is_zero()),
            ),
            (
                "Backoff",
                count(|it| matches!(it.delivered, Some((_, 2..)))),
            ),
            (
                "Expired",
                count(|it| it.acknowledged_at.is_some() && !it.is_consumed),
            ),
            ("ExpiredToDeadLetter", count(|it| it.is_dead_letter)),
        ]
    }

    fn check_times(&self, record: &Record, count: u64, call: &Range<Duration>) {
        let latest = call.end + self.tolerance;
        assert!(
            record.sent_from + record.delay() <= latest,
            "delivered before the end of its delay, in {call:?}: {record:?}"
        );
        if let Some((at, lifetime)) = record.acknowledged_at.zip(record.lifetime()) {
            assert!(
                call.start <= at.max(self.counted_from) + lifetime + self.tolerance,
                "delivered after its time to live, in {call:?}: {record:?}"
            );
        }
        if let Some((before, receives)) = &record.delivered {
            let longest = (BACKOFF_SECONDS.start << (receives - 1)).min(BACKOFF_SECONDS.end);
            assert!(
                count > *receives && before.start + Duration::from_secs(longest) / 2 <= latest,
                "receive {count} is before the end of its backoff, in {call:?}: {record:?}"
            );
        }
    }

    /// A message was visible from its send to its first receive, so no receive in between may have returned a lower priority.
    fn check_priority(&self, record: &Record, count: u64) {
        let is_first = count == 1 && record.delay().is_zero();
        let Some(visible_at) = record.acknowledged_at.filter(|_| is_first) else {
            return;
        };
        for (call, lowest) in self.receives.iter().filter(|it| it.0.start > visible_at) {
            // A failed receive hides messages until it is taken back, and then does not count.
            let may_be_hidden =
                |at: &Duration| *at < call.end && call.start < *at + VISIBILITY_TIMEOUT;
            assert!(
                *lowest >= record.priority() || self.failures.iter().any(may_be_hidden),
                "priority {lowest} was delivered in {call:?}, before {record:?}"
            );
        }
    }

    fn check_order(&mut self, body: &str) {
        let record = &self.messages[body];
        let is_first = record.delivered.is_none() && record.delay().is_zero();
        if let Some(group) = record.message.group.clone().filter(|_| is_first) {
            let before = self.groups.insert(group, record.position);
            assert!(before < Some(record.position), "overtaken: {record:?}");
        }
    }

    fn record(&mut self, body: &str) -> &mut Record {
        self.messages.get_mut(body).expect("the message was sent")
    }
}
