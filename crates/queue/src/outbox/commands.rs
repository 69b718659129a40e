//! The commands of topics and of delivery between partitions.

use std::collections::BTreeMap;

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::Coded;

use crate::coded::{fields, variants};
use crate::format::{Feature, FormatLevel};
use crate::ids::{PartitionId, QueueId, SubscriptionId};
use crate::outbox::forwarded::Past;
use crate::send_message::SendMessage;

/// Stores messages of a topic for its subscribers, all or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publish {
    /// One to ten messages. In the masks below, bit `n` stands for message `n`.
    pub messages: Vec<SendMessage>,
    /// Every subscription of the topic, also those that get nothing.
    pub subscribers: Vec<Subscriber>,
    /// The most messages that may wait for one subscription.
    pub backlog_max: u32,
    /// Whether the subscriptions were read behind a barrier that began after the request. Otherwise a partition with a
    /// newer descriptor rejects the command.
    pub is_current: bool,
}

/// What one subscription gets of a publish.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subscriber {
    /// The subscription.
    pub id: SubscriptionId,
    /// The messages that its filter policy does not match.
    pub filtered: u32,
    /// Where the other messages go; none for a subscription that is not confirmed.
    pub routes: Vec<Route>,
}

/// Where some messages go for one subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// The messages.
    pub messages: u32,
    /// The subscriber's queue, or why it gets nothing.
    pub target: Result<Target, Failure>,
    /// Where they go instead, after a failure or while the backlog is full.
    pub dead_letter: Option<Target>,
    /// What else applies while the backlog is full.
    pub overflow: Overflow,
}

/// How a route treats a full subscriber. All but the default need [`Feature::FullSubscribers`](crate::Feature).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Overflow {
    /// Whether a copy without room is skipped. Otherwise its publish or event is rejected.
    pub may_skip: bool,
    /// Whether the receiving tenant has no memory left, so that a short backlog counts as full.
    pub is_memory_short: bool,
    /// Whether the owner of the dead-letter queue has no room for new copies. It still takes a deleted queue's backlog.
    pub is_dead_letter_queue_full: bool,
    /// Whether the queue is at its length limit, and as much again waits for it. The backlog then counts as full.
    /// It requires [`Feature::LengthLimits`](crate::Feature).
    pub is_at_length_limit: bool,
}

impl Overflow {
    /// The lowest level at which a partition may apply a route with it.
    pub(crate) fn required_level(self) -> FormatLevel {
        if self.is_at_length_limit {
            Feature::LengthLimits.level()
        } else if self != Self::default() {
            Feature::FullSubscribers.level()
        } else {
            FormatLevel::FIRST
        }
    }
}

/// A queue that gets published messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Target {
    /// The queue and its partition.
    pub destination: Destination,
    /// How a message is rendered for it; opaque to partitions.
    pub format: u8,
    /// Whether it is the buffer of an HTTP subscription.
    pub is_buffer: bool,
}

/// Identifies an outbox. Its items go to this partition, unless their FIFO queue has changed its spread.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Destination {
    /// The queue.
    pub queue: QueueId,
    /// One of its partitions.
    pub partition: PartitionId,
}

/// What an outbox item is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The subscribed queue.
    Queue,
    /// The buffer of an HTTP subscription, whose pusher reports the delivery.
    Buffer,
    /// The subscription's dead-letter queue.
    DeadLetter,
    /// The queue that a replay copies a message of a history to. The history has counted it as stored bytes.
    Replay,
    /// The queue that a message moves to, in another partition. See [`crate::Forwarded`].
    Forward,
}

/// Why a message was not delivered to a subscriber.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The subscribed queue does not exist.
    #[error("the queue does not exist")]
    NoQueue,
    /// The queue needs a policy that allows the topic, and has none.
    #[error("the queue has no policy that allows sqs:SendMessage from this topic")]
    Denied,
    /// Too many messages wait for the subscriber. A route with this failure and no dead-letter queue is skipped.
    #[error("the subscription's backlog is full")]
    BacklogFull,
    /// The dead-letter queue was deleted.
    #[error("the dead-letter queue does not exist")]
    NoDeadLetterQueue,
    /// Any other cause, as a short text.
    #[error("{0}")]
    Other(String),
}

/// Inserts items of another partition's outbox into a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deliver {
    /// The partition of the outbox.
    pub source: PartitionId,
    /// The items by their numbers, without a gap after the last one that the queue has taken. They bypass a FIFO queue's
    /// deduplication: after an outage, equal ids that were published hours apart arrive together.
    pub messages: Vec<(u64, SendMessage)>,
    /// The queue takes nothing while it holds this many messages.
    pub capacity: Option<u32>,
    /// The last item of a batch that was still in progress when this one was sent. The messages follow that item, and
    /// the queue takes none of them unless it has taken that item.
    pub after: Option<u64>,
    /// Set exactly if the queue has changed its spread. The messages are then this partition's part of a batch.
    pub split: Option<Split>,
    /// One for each forwarded message, by its number.
    pub pasts: BTreeMap<u64, Past>,
}

/// Describes a batch that is divided among the partitions of a FIFO queue. See [`crate::SplitMarks`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Split {
    /// The partition in the outbox's [`Destination`].
    pub address: PartitionId,
    /// All items of the outbox up to this number are taken.
    pub floor: u64,
}

impl Deliver {
    /// Whether it requires [`Feature::FifoHandover`](crate::Feature).
    pub(crate) fn follows_a_change(&self) -> bool {
        self.split.is_some() || !self.pasts.is_empty()
    }
}

/// Moves the first items for a deleted queue to the dead-letter queues of their subscriptions, and drops those without one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Redirect {
    /// The outbox.
    pub destination: Destination,
    /// The highest number that the queue had taken.
    pub taken: u64,
    /// The last item to move.
    pub through: u64,
    /// The outboxes for the items whose message group decides the partition, by item number.
    pub dead_letters: BTreeMap<u64, Destination>,
}

/// Adds what happened outside the topic's partitions to the statistics of a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The subscription.
    pub subscription: SubscriptionId,
    /// Messages that reached the endpoint.
    pub delivered: u32,
    /// Messages that failed permanently.
    pub failed: u32,
    /// Failed messages that reached the dead-letter queue.
    pub dead_lettered: u32,
    /// The latest failure or cause of a delay.
    pub error: Option<String>,
}

impl Publish {
    /// The lowest level at which a partition may apply it.
    pub(crate) fn required_level(&self) -> FormatLevel {
        let routes = self
            .subscribers
            .iter()
            .flat_map(|subscriber| &subscriber.routes);
        let levels = routes.map(|route| route.overflow.required_level());
        levels.fold(Feature::Topics.level(), FormatLevel::max)
    }
}

impl Report {
    /// A report of nothing.
    pub fn new(subscription: SubscriptionId) -> Self {
        Self {
            subscription,
            delivered: 0,
            failed: 0,
            dead_lettered: 0,
            error: None,
        }
    }
}

impl Subscriber {
    /// Whether the messages were tested against it. They are not while it is unconfirmed.
    pub(crate) fn was_matched(&self) -> bool {
        self.filtered != 0 || !self.routes.is_empty()
    }
}

fields! { Publish { messages, subscribers, backlog_max, is_current } }
fields! { Subscriber { id, filtered, routes } }
/// Precedes a flag, from whose 0 and 1 its byte differs. The default takes no byte.
impl Coded for Overflow {
    fn write(&self, writer: &mut Writer) {
        if *self != Self::default() {
            writer.byte(
                1 + u8::from(self.may_skip)
                    + 2 * u8::from(self.is_memory_short)
                    + 4 * u8::from(self.is_dead_letter_queue_full)
                    + 8 * u8::from(self.is_at_length_limit),
            );
        }
    }

    fn read(reader: &mut Reader<'_>, _: &'static str) -> Result<Self, DecodeError> {
        let bits = (1..=15).find(|bits| reader.skips(1 + bits)).unwrap_or(0);
        Ok(Self {
            may_skip: bits & 1 != 0,
            is_memory_short: bits & 2 != 0,
            is_dead_letter_queue_full: bits & 4 != 0,
            is_at_length_limit: bits & 8 != 0,
        })
    }
}

fields! { Route { messages, target, overflow, dead_letter } }
fields! { Target { destination, format, is_buffer } }
fields! { Destination { queue, partition } }
fields! { Deliver { source, messages, capacity; after, split, pasts } }
fields! { Split { address, floor } }
fields! { Redirect { destination, taken, through, dead_letters } }
fields! { Report { subscription, delivered, failed, dead_lettered, error } }

variants!(Purpose { 1 => Queue, 2 => Buffer, 3 => DeadLetter, 4 => Replay, 5 => Forward, });

variants!(Failure {
    1 => NoQueue,
    2 => Denied,
    3 => BacklogFull,
    4 => NoDeadLetterQueue,
    5 => Other(text),
});
