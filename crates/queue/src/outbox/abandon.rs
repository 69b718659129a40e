//! Turns the items for a deleted queue into dead letters.
//!
//! New messages of a FIFO topic must not overtake them. So while a subscription without a queue has a backlog, its new
//! messages wait in the topic's *holding outbox*, which the leader empties like that of a deleted queue, oldest items first.

use super::commands::{Destination, Failure, Purpose, Redirect, Route, Target};
use super::statistics::SubscriptionStatistics;
use super::{Item, Outboxes};
use crate::ids::{PartitionId, QueueId, SubscriptionId};

impl Destination {
    /// The holding outbox of a topic in one of its partitions. No queue has its id.
    pub fn holding(topic: QueueId, partition: PartitionId) -> Self {
        let queue = QueueId(!topic.0);
        Self { queue, partition }
    }
}

impl Failure {
    /// Whether the queue may have been deleted. That of another tenant then seems to deny the topic.
    pub(crate) fn may_be_deletion(&self) -> bool {
        matches!(self, Self::NoQueue | Self::Denied)
    }
}

impl Outboxes {
    /// The most items that one command takes out of the outbox of a deleted queue.
    pub const ABANDONED_MAX: usize = 10_000;

    /// The dead-letter queue for an item that cannot be delivered: that of its subscription's latest publish.
    pub fn dead_letter_of(&self, item: &Item) -> Option<Target> {
        match item.purpose {
            Purpose::Buffer | Purpose::DeadLetter | Purpose::Forward => None,
            Purpose::Queue | Purpose::Replay => {
                self.subscription(item.topic, item.subscription)?
                    .dead_letter
            }
        }
    }

    /// Whether messages wait for the subscribed queue.
    pub(crate) fn has_backlog(&self, topic: QueueId, id: SubscriptionId) -> bool {
        let statistics = self.subscription(topic, id);
        statistics.is_some_and(|statistics| statistics.backlog.messages > 0)
    }

    pub(super) fn subscription(
        &self,
        topic: QueueId,
        id: SubscriptionId,
    ) -> Option<&SubscriptionStatistics> {
        self.topics.get(&topic)?.subscriptions.get(&id)
    }

    /// Counts the failure of a new item and puts it into the holding outbox, if it could overtake its subscription's
    /// backlog. Returns whether it did.
    pub(super) fn hold(
        &mut self,
        item: Item,
        route: &Route,
        holding: Destination,
        day_ms: u64,
    ) -> bool {
        let (Err(failure), Some(dead_letter)) = (&route.target, route.dead_letter) else {
            return false;
        };
        if !failure.may_be_deletion() || !self.has_backlog(item.topic, item.subscription) {
            return false;
        }
        self.statistics(item.topic, item.subscription).dead_letter = Some(dead_letter);
        self.fail(item, failure.clone(), None, day_ms);
        let target = Target {
            destination: holding,
            ..dead_letter
        };
        self.append(item, target, Purpose::Queue, day_ms);
        true
    }

    /// Applies a [`Redirect`]. Returns how many deliveries failed, and how many items were dropped.
    pub(crate) fn redirect(&mut self, redirect: &Redirect, day_ms: u64) -> (u32, u32) {
        self.trim(redirect.destination, redirect.taken);
        let choose = |item: &Item, latest: Target| {
            let of_group = redirect.dead_letters.get(&item.number).copied();
            Target {
                destination: of_group.unwrap_or(latest.destination),
                format: item.format,
                ..latest
            }
        };
        self.give_up(redirect.destination, redirect.through, choose, day_ms)
    }

    /// The same for any items, which all go to the partition of the latest publish.
    pub(crate) fn abandon(&mut self, to: Destination, day_ms: u64) -> (u32, u32) {
        self.give_up(to, u64::MAX, |_, latest| latest, day_ms)
    }

    fn give_up(
        &mut self,
        to: Destination,
        through: u64,
        choose: impl Fn(&Item, Target) -> Target,
        day_ms: u64,
    ) -> (u32, u32) {
        let (mut failed, mut dropped) = (0, 0);
        for _ in 0..Self::ABANDONED_MAX {
            let Some(item) = self.pop(to, through) else {
                break;
            };
            match item.purpose {
                // The endpoint has unsubscribed, or the message already belonged to the deleted queue.
                Purpose::Buffer | Purpose::Forward => {}
                Purpose::DeadLetter => {
                    let statistics = self.statistics(item.topic, item.subscription);
                    statistics.last_failure = Some((day_ms, Failure::NoDeadLetterQueue));
                    dropped += 1;
                }
                Purpose::Queue | Purpose::Replay => {
                    let dead_letter = self
                        .dead_letter_of(&item)
                        .map(|latest| choose(&item, latest))
                        .filter(|target| target.destination.queue != to.queue);
                    // The failure of a held item is counted already.
                    if to != Destination::holding(item.topic, to.partition) {
                        self.fail(item, Failure::NoQueue, dead_letter, day_ms);
                        failed += 1;
                    } else if let Some(target) = dead_letter {
                        self.append(item, target, Purpose::DeadLetter, day_ms);
                    }
                    dropped += u32::from(dead_letter.is_none());
                }
            }
            self.remove_if_drained(item.topic);
        }
        (failed, dropped)
    }
}
