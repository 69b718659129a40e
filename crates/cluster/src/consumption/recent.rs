//! The recent past of one queue, and the form in which nodes exchange it.

use std::time::Duration;

use hikyaku_proto::node as wire;

use super::durations::Durations;
use super::outcomes::{LateReceive, Outcomes};
use crate::consumer::Consumer;

/// The most consumers that are reported for a queue.
pub const CONSUMERS_REPORTED: usize = 100;

/// The recent past of a queue.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueueConsumption {
    /// Those of the last 30 to 60 minutes.
    pub outcomes: Outcomes,
    /// Whether a client has tried to receive in the last five minutes, or a new leader cannot know yet.
    pub may_have_consumers: bool,
    /// The time since its oldest message was sent, however often that was received.
    pub oldest_ms: u64,
    /// Whether it holds dead letters of a queue, or has taken some of a subscription, rule or schedule.
    pub takes_dead_letters: bool,
    /// Up to 100 clients of the last five minutes, the fastest first, if they were requested.
    pub consumers: Vec<ConsumerActivity>,
}

/// A key or role at one address.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsumerActivity {
    /// One of its receives.
    pub consumer: Consumer,
    /// Its messages, averaged over up to a minute.
    pub received_per_second: f64,
    /// Its receives in progress.
    pub waiting_polls: u64,
    /// The time since its last receive ended.
    pub idle: Duration,
}

impl QueueConsumption {
    /// Adds the consumers of other partitions. Waiting polls are not summed, because a process before 0.23.0 parks
    /// each poll in all partitions. Later releases report their polls to the first partition.
    pub(super) fn add_consumers(&mut self, more: impl IntoIterator<Item = ConsumerActivity>) {
        let consumers = &mut self.consumers;
        consumers.extend(more);
        consumers.sort_by(|one, other| one.consumer.identity().cmp(&other.consumer.identity()));
        consumers.dedup_by(|other, kept| {
            let is_same = other.consumer.identity() == kept.consumer.identity();
            if is_same {
                kept.received_per_second += other.received_per_second;
                kept.waiting_polls = kept.waiting_polls.max(other.waiting_polls);
                kept.idle = kept.idle.min(other.idle);
            }
            is_same
        });
        consumers.sort_by(|one, other| {
            let by_rate = other
                .received_per_second
                .total_cmp(&one.received_per_second);
            by_rate.then(one.idle.cmp(&other.idle))
        });
        consumers.truncate(CONSUMERS_REPORTED);
    }

    pub(super) fn add(&mut self, more: wire::QueueConsumption) {
        let mut outcomes = Outcomes {
            redelivered: more.redelivered,
            late_deletes: more.late_deletes,
            dead_lettered: more.dead_lettered,
            expired: more.expired,
            late_receive: (more.late_received_at_ms > 0).then_some(LateReceive {
                received_at_ms: more.late_received_at_ms,
                timeout_ms: more.late_timeout_ms,
            }),
            processing: durations_from_wire(&more.processing),
            timeouts: durations_from_wire(&more.timeouts),
            missed_timeouts: durations_from_wire(&more.missed_timeouts),
            dead_letters_received: more.dead_letters_received,
        };
        outcomes.processing.max_ms = more.processing_max_ms;
        self.outcomes.add(&outcomes);
        self.may_have_consumers |= more.may_have_consumers;
        self.takes_dead_letters |= more.takes_dead_letters;
        self.oldest_ms = self.oldest_ms.max(more.oldest_ms);
        self.add_consumers(more.consumers.into_iter().filter_map(|activity| {
            Some(ConsumerActivity {
                consumer: Consumer::from_wire(&activity.consumer)?,
                received_per_second: activity.received_per_second,
                waiting_polls: activity.waiting_polls,
                idle: Duration::from_millis(activity.idle_ms),
            })
        }));
    }

    pub(super) fn into_wire(self, queue: u64) -> wire::QueueConsumption {
        let outcomes = self.outcomes;

        let consumers = self
            .consumers
            .iter()
            .map(|activity| wire::ConsumerActivity {
                consumer: activity.consumer.to_wire(),
                received_per_second: activity.received_per_second,
                waiting_polls: activity.waiting_polls,
                idle_ms: activity.idle.as_millis() as u64,
            });
        wire::QueueConsumption {
            queue,
            redelivered: outcomes.redelivered,
            late_deletes: outcomes.late_deletes,
            dead_lettered: outcomes.dead_lettered,
            dead_letters_received: outcomes.dead_letters_received,
            expired: outcomes.expired,
            processing: durations_to_wire(&outcomes.processing),
            timeouts: durations_to_wire(&outcomes.timeouts),
            missed_timeouts: durations_to_wire(&outcomes.missed_timeouts),
            processing_max_ms: outcomes.processing.max_ms,
            late_received_at_ms: outcomes.late_receive.map_or(0, |late| late.received_at_ms),
            late_timeout_ms: outcomes.late_receive.map_or(0, |late| late.timeout_ms),
            may_have_consumers: self.may_have_consumers,
            oldest_ms: self.oldest_ms,
            takes_dead_letters: self.takes_dead_letters,
            consumers: consumers.collect(),
        }
    }
}

fn durations_to_wire(durations: &Durations) -> Vec<wire::DurationBucket> {
    let buckets = durations.buckets.iter();
    buckets
        .map(|(&upper_ms, &count)| wire::DurationBucket { upper_ms, count })
        .collect()
}

fn durations_from_wire(buckets: &[wire::DurationBucket]) -> Durations {
    let mut durations = Durations::default();
    durations
        .buckets
        .extend(buckets.iter().map(|bucket| (bucket.upper_ms, bucket.count)));
    durations
}
