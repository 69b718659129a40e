//! A queue with caps, rates and deduplication, whose consumers check each delivery against them.
//!
//! A call takes effect between its start and its end, so every check uses the bound that favours the server. The
//! reference model checks the same entries exactly, in log time.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::client::{Client, Message, Received};
use crate::queues::VISIBILITY_TIMEOUT;
use crate::retry::retry;

/// The limits of a queue, or of each of its groups.
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    pub in_flight: Option<usize>,
    /// Also the burst.
    pub per_second: Option<u32>,
}

/// The queue, and what its consumers have seen.
pub struct LimitedQueue {
    pub url: String,
    /// How often the consumers release a body before they delete it.
    pub failures: BTreeMap<&'static str, usize>,
    deduplicates: bool,
    of_queue: Limits,
    of_group: Limits,
    /// How far the cluster's clocks may be from the true time.
    tolerance: Duration,
    deliveries: RefCell<Vec<Delivery>>,
    /// The bodies that a consumer has begun to delete.
    consumed: RefCell<BTreeSet<String>>,
    /// Message ids by body, which is the deduplication id.
    ids: RefCell<BTreeMap<String, String>>,
}

#[derive(Debug)]
struct Delivery {
    body: String,
    group: Option<String>,
    call: Range<Duration>,
    is_released: bool,
}

/// Messages with these numbers as their bodies, which take turns among `groups` groups.
pub fn numbered(numbers: Range<usize>, groups: usize) -> Vec<Message> {
    let message = |number: usize| Message {
        body: number.to_string(),
        group: Some(format!("g{}", number % groups)),
        ..Message::default()
    };
    numbers.map(message).collect()
}

fn attributes_of(of_queue: Limits, of_group: Limits) -> Value {
    let mut attributes = json!({});
    for (scope, limits) in [("", of_queue), ("PerGroup", of_group)] {
        if let Some(cap) = limits.in_flight {
            attributes[format!("Hikyaku.MaxInFlight{scope}")] = json!(cap.to_string());
        }
        if let Some(count) = limits.per_second {
            attributes[format!("Hikyaku.Rate{scope}")] = json!(format!("{count}/1"));
        }
    }
    attributes
}

impl LimitedQueue {
    pub async fn create(
        client: &mut Client,
        name: &str,
        of_queue: Limits,
        of_group: Limits,
        tolerance: Duration,
    ) -> Self {
        let mut attributes = attributes_of(of_queue, of_group);
        attributes["Hikyaku.DeduplicationSeconds"] = json!("3600");
        let url = client.create_queue(name, attributes).await;
        Self {
            deduplicates: true,
            ..Self::at(url, of_queue, of_group, tolerance)
        }
    }

    /// Sets the limits on an existing queue, which narrows a standard one.
    pub async fn limit(
        client: &mut Client,
        url: String,
        of_queue: Limits,
        of_group: Limits,
        tolerance: Duration,
    ) -> Self {
        let mut attributes = attributes_of(of_queue, of_group);
        if !url.ends_with(".fifo") {
            attributes["Hikyaku.Spread"] = json!("");
        }
        let request = json!({ "QueueUrl": url, "Attributes": attributes });
        retry(&url, async || {
            client.call("SetQueueAttributes", &request).await
        })
        .await;
        Self::at(url, of_queue, of_group, tolerance)
    }

    fn at(url: String, of_queue: Limits, of_group: Limits, tolerance: Duration) -> Self {
        Self {
            url,
            deduplicates: false,
            failures: BTreeMap::new(),
            of_queue,
            of_group,
            tolerance,
            deliveries: RefCell::default(),
            consumed: RefCell::default(),
            ids: RefCell::default(),
        }
    }

    pub async fn send(&self, client: &mut Client, messages: &[Message]) {
        for batch in messages.chunks(10) {
            client.send_deduplicated(&self.url, batch).await;
        }
    }

    /// Makes one long poll, keeps its messages for `hold`, and deletes or releases them.
    pub async fn consume(&self, client: &mut Client, max: usize, hold: Duration) {
        let start = client.now();
        let Ok(messages) = client.long_poll(&self.url, max).await else {
            return;
        };
        for message in &messages {
            self.record(message, start..client.now());
        }
        sleep(hold).await;
        let (failed, messages): (Vec<_>, Vec<_>) = messages
            .into_iter()
            .partition(|message| self.try_fail(&message.body));
        client.release(&self.url, &failed).await;
        let bodies = messages.iter().map(|message| message.body.clone());
        self.consumed.borrow_mut().extend(bodies);
        client.delete(&self.url, &messages).await;
    }

    /// Counts messages as consumed, because they can vanish at any time.
    pub fn expect_removal(&self, messages: &[Message]) {
        let bodies = messages.iter().map(|message| message.body.clone());
        self.consumed.borrow_mut().extend(bodies);
    }

    /// Whether the body has failures left. If so, it no longer counts as in flight.
    fn try_fail(&self, body: &str) -> bool {
        let mut deliveries = self.deliveries.borrow_mut();
        let of_body: Vec<_> = deliveries
            .iter_mut()
            .filter(|delivery| delivery.body == body)
            .collect();
        let fails = self
            .failures
            .get(body)
            .is_some_and(|failures| of_body.len() <= *failures);
        for delivery in of_body {
            delivery.is_released |= fails;
        }
        fails
    }

    /// The number of different messages that were consumed.
    pub fn consumed(&self) -> usize {
        self.consumed.borrow().len()
    }

    /// The number of deliveries that arrived in a period.
    pub fn delivered_in(&self, period: &Range<Duration>) -> usize {
        let deliveries = self.deliveries.borrow();
        deliveries
            .iter()
            .filter(|delivery| period.contains(&delivery.call.end))
            .count()
    }

    fn record(&self, message: &Received, call: Range<Duration>) {
        let (body, now) = (message.body.clone(), call.end);
        let earlier = self
            .ids
            .borrow_mut()
            .insert(body.clone(), message.id.clone());
        // Failed messages are redriven, which gives them a new id.
        assert!(
            !self.deduplicates
                || !self.failures.is_empty()
                || earlier.is_none_or(|id| id == message.id),
            "{message:?} entered {} twice",
            self.url
        );

        let group = message.attribute("MessageGroupId");
        let mut deliveries = self.deliveries.borrow_mut();
        deliveries.push(Delivery {
            body,
            group: group.map(str::to_owned),
            call,
            is_released: false,
        });
        self.check(self.of_queue, deliveries.iter().collect(), now);
        let of_group = deliveries
            .iter()
            .filter(|delivery| delivery.group.as_deref() == group);
        self.check(self.of_group, of_group.collect(), now);
    }

    fn check(&self, limits: Limits, mut deliveries: Vec<&Delivery>, now: Duration) {
        let (url, latest) = (&self.url, now + self.tolerance);
        if let Some(cap) = limits.in_flight {
            let consumed = self.consumed.borrow();
            let in_flight = deliveries.iter().filter(|delivery| {
                latest < delivery.call.start + VISIBILITY_TIMEOUT
                    && !delivery.is_released
                    && !consumed.contains(&delivery.body)
            });
            let in_flight: Vec<_> = in_flight.collect();
            assert!(
                in_flight.len() <= cap,
                "{url} exceeds {limits:?} at {now:?}: {in_flight:?}"
            );
        }
        if let Some(per_second) = limits.per_second {
            deliveries.sort_by_key(|delivery| delivery.call.start);
            for (count, first) in (1_u32..).zip(deliveries.iter().rev()) {
                let shortest =
                    Duration::from_secs(count.saturating_sub(per_second).into()) / per_second;
                assert!(
                    first.call.start + shortest <= latest,
                    "{url} exceeds {limits:?}: {count} deliveries from {first:?} to {now:?}"
                );
            }
        }
    }
}
