//! A producer that sends at a fixed rate, and retries until it is acknowledged.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::queues::{RETRY_PAUSE, is_rejection, is_throttling};
use crate::client::{Connection, Outgoing};
use crate::meter::Meter;
use crate::recorder::Target;
use crate::workload::MAX_BATCH;

/// The time between two batches that the pace aims for; a gap is measured this precisely.
const PERIOD: Duration = Duration::from_millis(50);

/// The message groups of each producer.
const GROUPS: u64 = 50;

/// Consecutive messages that share a group, so that a group has several in the queue.
const GROUP_RUN: u64 = 5;

/// Every so many batches, a FIFO producer repeats an earlier one, which must be deduplicated.
const REPEAT_EVERY: u64 = 10;

/// The age of the repeated batch, in batches: about three seconds, so that repeats span failovers.
const REPEAT_AGE: u64 = 60;

/// One message in so many is large.
const LARGE_EVERY: u64 = 499;
const LARGE_BYTES: u64 = 20_000;

/// How a queue's rate is divided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    pub producers: u64,
    pub batch: u64,
    pub period: Duration,
}

impl Pace {
    /// The pace for so many messages per second.
    pub fn of(rate: f64) -> Self {
        let per_period = rate * PERIOD.as_secs_f64();
        let producers = (per_period / MAX_BATCH as f64).ceil().max(1.0);
        let batch = (per_period / producers).round().max(1.0);
        Self {
            producers: producers as u64,
            batch: batch as u64,
            period: Duration::from_secs_f64(producers * batch / rate),
        }
    }
}

/// One producer of one queue.
pub struct Producer {
    /// Unique in its round.
    pub name: String,
    pub target: Target,
    pub connection: Connection,
    pub pace: Pace,
    pub meter: Arc<Meter>,
    /// It stops when one of these is true.
    pub stops: [watch::Receiver<bool>; 2],
}

impl Producer {
    /// Sends until it is stopped, or `batches_max` batches.
    pub async fn run(mut self, batches_max: u64) {
        let mut ticks = interval(self.pace.period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for number in 0..batches_max {
            ticks.tick().await;
            if self.is_stopped() {
                return;
            }
            let acknowledged = self.send(self.batch(number)).await;
            self.meter.count_acknowledged(acknowledged);
            if self.is_fifo() && number >= REPEAT_AGE && number % REPEAT_EVERY == 0 {
                self.send(self.batch(number - REPEAT_AGE)).await;
            }
        }
    }

    /// Sends until all messages are acknowledged or the producer is stopped. Returns how many were acknowledged.
    async fn send(&mut self, mut left: Vec<Outgoing>) -> usize {
        let (meter, all) = (Arc::clone(&self.meter), left.len());
        let _wait = meter.begin_wait();
        for attempt in 1_u64.. {
            match self.target.send(&mut self.connection, &left).await {
                Ok(entries) => {
                    if let Some(error) = entries.iter().find_map(|it| it.as_ref().err()) {
                        let is_rejection = error.sender_fault || is_throttling(&error.code);
                        meter.count_error(&error.code, error.to_string(), is_rejection);
                    }
                    let failed = left.into_iter().zip(entries).filter(|(_, it)| it.is_err());
                    left = failed.map(|(message, _)| message).collect();
                }
                Err(error) => {
                    let is_rejection = is_rejection(&error) || is_throttling(error.code());
                    meter.count_error(error.code(), error.to_string(), is_rejection);
                }
            }
            if left.is_empty() || self.is_stopped() {
                break;
            }
            // A standard queue does not deduplicate, so each attempt is a message of its own.
            for message in left.iter_mut().filter(|it| it.deduplication_id.is_none()) {
                let label = message.body.split([' ', '+']).next().unwrap_or_default();
                message.body = format!("{label}+{attempt} retried");
            }
            sleep(RETRY_PAUSE).await;
        }
        all - left.len()
    }

    fn batch(&self, number: u64) -> Vec<Outgoing> {
        let first = number * self.pace.batch;
        let numbers = first..first + self.pace.batch;
        numbers.map(|number| self.message(number)).collect()
    }

    fn message(&self, number: u64) -> Outgoing {
        let label = format!("{}-{number}", self.name);
        let bytes = match number % LARGE_EVERY {
            0 => LARGE_BYTES,
            rest => 100 + rest,
        };
        let group = format!("{}-g{}", self.name, number / GROUP_RUN % GROUPS);
        Outgoing {
            body: format!("{label} ").repeat(bytes as usize / (label.len() + 1)),
            message_group: self.is_fifo().then_some(group),
            deduplication_id: self.is_fifo().then_some(label),
            delay_seconds: None,
        }
    }

    fn is_fifo(&self) -> bool {
        self.target.queue.ends_with(".fifo")
    }

    fn is_stopped(&self) -> bool {
        self.stops.iter().any(|stop| *stop.borrow())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pace_gives_its_rate_in_valid_batches() {
        for rate in [1.5, 20.0, 166.7, 200.0, 201.0, 6_666.0] {
            let pace = Pace::of(rate);
            assert!((1..=MAX_BATCH as u64).contains(&pace.batch), "{pace:?}");
            let sent = (pace.producers * pace.batch) as f64 / pace.period.as_secs_f64();
            assert!((sent / rate - 1.0).abs() < 0.001, "{pace:?} for {rate}");
        }
    }
}
