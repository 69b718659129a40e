//! Dead letters and redrives of two FIFO queues that widen and narrow.
//!
//! One client repeats a cycle. It sends two messages to each group, lets them become dead letters, redrives them, lets them
//! become dead letters again, and consumes them. One of the queues changes its spread between any two steps.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::json;
use tokio::time::sleep;

use super::context::{Context, PERIOD, Queue, body, parse, retry};
use crate::client::{CallError, Incoming, Wanted};
use crate::report::Tally;
use crate::spread_changes::fifo_change;

const GROUPS: u64 = 5;

/// The messages of one cycle.
const MESSAGES: u64 = 2 * GROUPS;

/// A step that is incomplete after so many successful polls has lost a message. They take at least two minutes.
const POLLS_MAX: u32 = 480;

/// A request without a response may take effect for so long.
const LATE_EFFECT: Duration = Duration::from_secs(60);

/// A repeated send is certainly a duplicate for so long: the deduplication window is five minutes.
const DEDUPLICATED_FOR: Duration = Duration::from_mins(4);

/// Leaves the messages visible, so that the next receive makes them dead letters.
const FAILING_RECEIVE: Wanted = Wanted {
    max: 10,
    visibility_timeout: Some(0),
    wait: None,
};

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Sends the messages from this position in the cycle, one to each group.
    Send(u64),
    Count,
    Fail,
    Redrive,
    Consume,
}

/// The third step repeats the first, so its messages are duplicates.
const CYCLE: [Step; 8] = [
    Step::Send(0),
    Step::Send(GROUPS),
    Step::Send(0),
    Step::Count,
    Step::Fail,
    Step::Redrive,
    Step::Fail,
    Step::Consume,
];

pub struct DeadLetters {
    source: Queue,
    dead: Queue,
    dead_arn: String,
    /// The number of the cycle's first message.
    first: u64,
    consumed: Consumed,
    /// When the cycle began.
    began_at: Duration,
    /// A receive or a redrive that takes effect late may reorder and repeat the messages of a cycle that begins before this time.
    late_effects_until: Duration,
    /// Whether this cycle is free of such effects.
    is_certain: bool,
    tally: Tally,
}

impl DeadLetters {
    pub async fn create(context: &Context<'_>) -> anyhow::Result<Self> {
        let attributes = [("VisibilityTimeout", "2")];
        let mut dead = create_fifo(context, "hikyaku-chaos-dead.fifo", &attributes).await?;
        let found = retry(async || Ok(dead.connection.attributes(&dead.url).await?)).await?;
        let dead_arn = found.get("QueueArn").and_then(|arn| arn.as_str());
        let dead_arn = dead_arn.context("the queue has no ARN")?.to_owned();
        let policy = json!({ "deadLetterTargetArn": dead_arn, "maxReceiveCount": 1 }).to_string();
        let attributes = [("RedrivePolicy", policy.as_str())];
        let source = create_fifo(context, "hikyaku-chaos-failing.fifo", &attributes).await?;
        Ok(Self {
            source,
            dead,
            dead_arn,
            first: 0,
            consumed: Consumed::default(),
            began_at: context.now(),
            late_effects_until: Duration::ZERO,
            is_certain: true,
            tally: Tally::new(
                "dead-letter",
                "a FIFO message becomes a dead letter and is redriven exactly once, in the order of its group",
            ),
        })
    }

    /// Runs until the run stops, or a message is missing.
    pub async fn run(mut self, context: &Context<'_>) -> Tally {
        let cycles = async {
            for (number, step) in CYCLE.into_iter().cycle().enumerate() {
                if !self.complete(context, step).await {
                    return;
                }
                let queue = match number % 3 {
                    2 => &mut self.dead,
                    _ => &mut self.source,
                };
                // A failure does not matter, and earlier releases reject the change.
                let change = fifo_change(number);
                queue
                    .connection
                    .set_attributes(&queue.url, &change)
                    .await
                    .ok();
            }
        };
        context.session.unless_stopped(cycles).await;
        self.tally
    }

    /// Repeats a step until it is complete. Returns `false` if it cannot be completed.
    async fn complete(&mut self, context: &Context<'_>, step: Step) -> bool {
        let mut polls = 0;
        while polls < POLLS_MAX {
            sleep(PERIOD).await;
            match self.attempt(context, step).await {
                Ok(true) => return true,
                Ok(false) => polls += 1,
                Err(_) => {}
            }
        }
        let first = self.first;
        self.tally.violate(format!(
            "one of the {MESSAGES} messages from number {first} is missing in the step {step:?}"
        ));
        false
    }

    /// Returns whether the step is complete.
    async fn attempt(&mut self, context: &Context<'_>, step: Step) -> anyhow::Result<bool> {
        match step {
            Step::Send(position) => {
                let numbers = (0..GROUPS).map(|group| self.first + position + group);
                let entries = numbers.map(|number| {
                    json!({
                        "MessageBody": body("dead-letter", number),
                        "MessageGroupId": (number % GROUPS).to_string(),
                        "MessageDeduplicationId": number.to_string(),
                    })
                });
                self.source.send(entries.collect()).await?;
                self.is_certain &= context.now() < self.began_at + DEDUPLICATED_FOR;
                Ok(true)
            }
            Step::Count => {
                let mut count = total(&mut self.source).await?;
                if !self.is_certain {
                    count += total(&mut self.dead).await?;
                }
                Ok(self.has_all(count))
            }
            Step::Fail => {
                self.fail(context).await?;
                let count = total(&mut self.dead).await?;
                Ok(self.has_all(count))
            }
            Step::Redrive => self.redrive(context).await,
            Step::Consume => self.consume(context).await,
        }
    }

    /// Whether a queue with `count` messages has all of the cycle.
    fn has_all(&mut self, count: u64) -> bool {
        if count < MESSAGES {
            return false;
        }
        self.tally.count_case();
        if count > MESSAGES && self.is_certain {
            let first = self.first;
            self.tally.violate(format!(
                "the {MESSAGES} messages from number {first} have become {count}"
            ));
        }
        true
    }

    async fn fail(&mut self, context: &Context<'_>) -> anyhow::Result<()> {
        let Queue { url, connection } = &mut self.source;
        let received = connection.receive(url, FAILING_RECEIVE).await;
        // A receive that failed in another way is in its partition's log before the next one, or never.
        if matches!(received, Err(CallError::TooSlow(_))) {
            self.expect_late_effect(context);
        }
        received?;
        Ok(())
    }

    fn expect_late_effect(&mut self, context: &Context<'_>) {
        self.is_certain = false;
        self.late_effects_until = context.now() + LATE_EFFECT;
    }

    async fn redrive(&mut self, context: &Context<'_>) -> anyhow::Result<bool> {
        let request = json!({ "SourceArn": self.dead_arn });
        let connection = &mut self.dead.connection;
        let tasks = connection.call("ListMessageMoveTasks", &request).await?;
        if tasks["Results"][0]["Status"] == "RUNNING" {
            return Ok(false);
        }
        if total(&mut self.dead).await? == 0 {
            let count = total(&mut self.source).await?;
            return Ok(self.has_all(count));
        }
        let connection = &mut self.dead.connection;
        let started = connection.call("StartMessageMoveTask", &request).await;
        if started.as_ref().is_err_and(|error| !error.had_no_effect()) {
            self.expect_late_effect(context);
        }
        started?;
        Ok(false)
    }

    async fn consume(&mut self, context: &Context<'_>) -> anyhow::Result<bool> {
        if !self.is_certain {
            self.fail(context).await?;
        }
        let messages = self.dead.receive(10).await?;
        for message in &messages {
            self.tally.count_case();
            if let Err(problem) = self.consumed.record(self.first, message)
                && self.is_certain
            {
                self.tally.violate(format!("{:?} {problem}", message.body));
            }
        }
        self.dead.delete(messages).await;
        if self.consumed.count() < MESSAGES
            || total(&mut self.dead).await? + total(&mut self.source).await? > 0
        {
            return Ok(false);
        }
        self.first += MESSAGES;
        self.consumed = Consumed::default();
        self.began_at = context.now();
        self.is_certain = self.began_at >= self.late_effects_until;
        Ok(true)
    }
}

async fn create_fifo(
    context: &Context<'_>,
    name: &str,
    attributes: &[(&str, &str)],
) -> anyhow::Result<Queue> {
    let attributes = [attributes, &[("FifoQueue", "true")]].concat();
    let mut connection = context.connection();
    let url = retry(async || Ok(connection.create_queue(name, &attributes).await?)).await;
    let url = url.with_context(|| format!("cannot create the queue {name}"))?;
    Ok(Queue { url, connection })
}

async fn total(queue: &mut Queue) -> anyhow::Result<u64> {
    Ok(queue.connection.counts(&queue.url).await?.total())
}

/// The message id of each consumed message of a cycle, by its position.
#[derive(Default)]
struct Consumed(BTreeMap<u64, String>);

impl Consumed {
    fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// Records a delivery in the cycle that begins with the number `first`. The error says what is wrong with the message.
    fn record(&mut self, first: u64, message: &Incoming) -> Result<(), &'static str> {
        let position = parse(&message.body).and_then(|(_, number)| number.checked_sub(first));
        let position = position.filter(|position| *position < MESSAGES);
        let position = position.ok_or("does not belong to this cycle")?;
        let earlier_id = self.0.insert(position, message.message_id.clone());
        if earlier_id.is_some_and(|id| id != message.message_id) {
            return Err("exists twice");
        }
        match position.checked_sub(GROUPS) {
            Some(previous) if !self.0.contains_key(&previous) => {
                Err("has overtaken an earlier message of its group")
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_redeliveries_and_other_groups_may_come_between_the_messages_of_a_group() {
        let first = 3 * MESSAGES;
        for (deliveries, violations) in [
            (
                vec![
                    (first, "a"),
                    (first + 1, "b"),
                    (first, "a"),
                    (first + GROUPS, "c"),
                ],
                0,
            ),
            (vec![(first + GROUPS, "c"), (first, "a")], 1),
            (vec![(first, "a"), (first, "b")], 1),
            (vec![(first - 1, "a"), (first + MESSAGES, "b")], 2),
        ] {
            let mut consumed = Consumed::default();
            let results = deliveries.iter().map(|(number, id)| {
                let message = Incoming {
                    message_id: (*id).to_owned(),
                    receipt_handle: String::new(),
                    body: body("dead-letter", *number),
                    receive_count: 1,
                    sent_ms: None,
                    message_group: None,
                    sequence: None,
                };
                consumed.record(first, &message)
            });
            assert_eq!(
                results.filter(Result::is_err).count(),
                violations,
                "{deliveries:?}"
            );
        }
    }
}
