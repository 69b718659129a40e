//! What became of the messages of a topic in one partition, by subscription.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::commands::{Failure, Purpose, Target};
use crate::coded::fields;
use crate::ids::SubscriptionId;
use crate::shared::Shared;

/// The subscriptions in one page, at most about 300 bytes each.
const PAGE: usize = 200;

/// A part of the statistics of a topic in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StatisticsPage {
    /// Messages published, without duplicates.
    pub published: u64,
    /// Some subscriptions, by id.
    pub subscriptions: Vec<SubscriptionStatus>,
    /// Whether more follow.
    pub has_more: bool,
}

/// What became of the messages for a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionStatus {
    /// The subscription.
    pub id: SubscriptionId,
    /// Its messages by outcome.
    pub counts: DeliveryCounts,
    /// How many wait in outboxes, dead letters included.
    pub waiting: u64,
    /// The latest failure, with its wall-clock time in ms since the epoch.
    pub last_failure: Option<(u64, Failure)>,
}

/// The statistics of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct TopicStatistics {
    /// Messages published, without duplicates.
    pub published: u64,
    /// By subscription. One that has ended stays until a later publish.
    pub subscriptions: Shared<BTreeMap<SubscriptionId, SubscriptionStatistics>>,
    pub(super) backlog: Backlog,
    pub(super) is_deleted: bool,
}

/// The statistics of a subscription.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct SubscriptionStatistics {
    /// Its messages by outcome.
    pub counts: DeliveryCounts,
    /// The latest failure, with its wall-clock time in ms since the epoch.
    pub last_failure: Option<(u64, Failure)>,
    /// The dead-letter queue of the latest publish, for items whose queue is deleted later.
    pub(super) dead_letter: Option<Target>,
    pub(super) backlog: Backlog,
    pub(super) dead_letters: Backlog,
}

/// Messages by outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DeliveryCounts {
    /// They reached the endpoint.
    pub delivered: u64,
    /// The filter policy did not match them.
    pub filtered: u64,
    /// The queue's policy did not allow them.
    pub denied: u64,
    /// They failed for another reason.
    pub failed: u64,
    /// Denied and failed ones that reached the dead-letter queue.
    pub dead_lettered: u64,
    /// The subscriber was full, and the message was accepted for the others.
    pub skipped: u64,
}

/// Items in outboxes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Backlog {
    pub messages: u64,
    pub bytes: u64,
}

impl TopicStatistics {
    pub fn page(&self, after: Option<SubscriptionId>) -> StatisticsPage {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = self.subscriptions.range((start, Bound::Unbounded));
        let page = rest.by_ref().take(PAGE).map(|(id, it)| SubscriptionStatus {
            id: *id,
            counts: it.counts,
            waiting: it.waiting(),
            last_failure: it.last_failure.clone(),
        });
        StatisticsPage {
            published: self.published,
            subscriptions: page.collect(),
            has_more: rest.next().is_some(),
        }
    }
}

impl SubscriptionStatus {
    /// Adds the status in another partition.
    pub fn add(&mut self, more: Self) {
        self.counts.add(more.counts);
        self.waiting += more.waiting;
        let failures = self
            .last_failure
            .take()
            .into_iter()
            .chain(more.last_failure);
        self.last_failure = failures.max_by_key(|(at_ms, _)| *at_ms);
    }
}

impl SubscriptionStatistics {
    /// How many items wait in outboxes, dead letters included.
    pub fn waiting(&self) -> u64 {
        self.backlog.messages + self.dead_letters.messages
    }

    pub(super) fn backlog_for(&mut self, purpose: Purpose) -> &mut Backlog {
        match purpose {
            Purpose::Queue | Purpose::Buffer | Purpose::Replay | Purpose::Forward => {
                &mut self.backlog
            }
            Purpose::DeadLetter => &mut self.dead_letters,
        }
    }
}

impl DeliveryCounts {
    /// Adds other counts.
    pub fn add(&mut self, more: Self) {
        self.delivered += more.delivered;
        self.filtered += more.filtered;
        self.denied += more.denied;
        self.failed += more.failed;
        self.dead_lettered += more.dead_lettered;
        self.skipped += more.skipped;
    }

    pub(super) fn highest(self) -> u64 {
        let undelivered = self
            .filtered
            .max(self.denied)
            .max(self.failed)
            .max(self.skipped);
        undelivered.max(self.delivered).max(self.dead_lettered)
    }
}

impl Backlog {
    pub fn add(&mut self, bytes: u32) {
        self.messages += 1;
        self.bytes += u64::from(bytes);
    }

    pub fn remove(&mut self, bytes: u32) {
        self.messages -= 1;
        self.bytes -= u64::from(bytes);
    }
}

fields! { StatisticsPage { published, subscriptions, has_more } }
fields! { SubscriptionStatus { id, counts, waiting, last_failure } }
