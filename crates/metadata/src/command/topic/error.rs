//! The errors that the commands of topics share.

use crate::coded::variants;
use crate::command::queue::create_queue::CreateQueueError;

/// Why a topic or a subscription was not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TopicError {
    /// The cluster's format level lacks topics.
    #[error(
        "topics require format level 8: upgrade all nodes, then run `hikyaku cluster finalize`"
    )]
    NotFinalized,
    /// The topic does not exist.
    #[error("the topic does not exist")]
    NoSuchTopic,
    /// The subscription does not exist.
    #[error("the subscription does not exist")]
    NoSuchSubscription,
    /// The record has changed since it was read.
    #[error("the record was changed concurrently")]
    Changed,
    /// The hidden queue of a topic or a subscription could not be created.
    #[error(transparent)]
    Queue(#[from] CreateQueueError),
    /// The tenant has as many topics as it may.
    #[error("the account has reached its limit of {limit} topics of this type")]
    TooManyTopics {
        /// The limit.
        limit: u32,
    },
    /// The topic or the tenant has as many subscriptions as it may.
    #[error("the limit of {limit} subscriptions is reached")]
    TooManySubscriptions {
        /// The limit.
        limit: u64,
    },
    /// The topic or the tenant has as many filter policies as it may.
    #[error("the limit of {limit} filter policies is reached")]
    TooManyFilters {
        /// The limit.
        limit: u32,
    },
    /// The attributes and endpoints of the tenant's subscriptions are too large.
    #[error("the account's subscriptions have reached their limit of {limit} bytes")]
    TooManyBytes {
        /// The limit.
        limit: u32,
    },
    /// A topic for large messages would have an HTTP subscription, or too many of any kind.
    #[error("a topic for messages above 256 KiB has at most 100 subscriptions, and none for HTTP")]
    LargeMessages,
}

variants!(TopicError, "error of a topic", {
    1 => NotFinalized,
    2 => NoSuchTopic,
    3 => NoSuchSubscription,
    4 => Changed,
    5 => Queue(error),
    6 => TooManyTopics { limit },
    7 => TooManySubscriptions { limit },
    8 => TooManyFilters { limit },
    9 => TooManyBytes { limit },
    10 => LargeMessages,
});
