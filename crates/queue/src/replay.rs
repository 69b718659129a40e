//! Replays: the orders in a descriptor, the steps that carry them out, and their progress.
//!
//! Each partition replays its own history. Its leader reads the bodies, which have the exact times and the message groups,
//! and proposes steps. A step advances the cursor and fills outboxes in one entry, so each message is copied once.

use crate::codec::{DecodeError, Reader, Writer};
use crate::coded::{Coded, fields, variants};
use crate::extensions::Extensions;
use crate::ids::{Name, QueueId, SubscriptionId};
use crate::options::QueueOptions;
use crate::outbox::commands::{Failure, Target};

const VERSION: u8 = 1;

/// A replay, as every partition of a queue or topic gets it. It stays in the descriptor after it has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplayOrder {
    /// The subscription of a topic; for a queue, an id of the replay's own.
    pub id: SubscriptionId,
    /// When it was ordered, in ms since the epoch. Another value starts the replay again.
    pub started_ms: u64,
    /// The start of the period, inclusive, in ms since the epoch.
    pub from_ms: u64,
    /// Its end, inclusive. With one, a subscription gets no new messages; without, they follow the replayed ones.
    pub until_ms: Option<u64>,
    /// The queue that gets the copies; `None` for a subscription.
    pub target: Option<QueueId>,
    /// The most messages per second, over all partitions.
    pub rate: Option<u32>,
    /// Whether an operator has stopped it. A partition also sets it once the order of a subscription is removed, and then
    /// copies only the messages that the replay has withheld.
    pub is_cancelled: bool,
}

/// The next messages of a replay in one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplayPage {
    /// The replay.
    pub order: ReplayOrder,
    /// The cursor: the last name that earlier steps have passed.
    pub after: Name,
    /// Messages with higher names were withheld from the subscription, which gets them whatever the period is.
    pub last_before_order: Name,
    /// The bodies, in order.
    pub names: Vec<Name>,
    /// Empty unless the wall clocks have ever stepped: about when each was sent, by the present clocks.
    pub stepped_times_ms: Vec<u64>,
    /// When the oldest message of the history was sent, in ms since the epoch.
    pub oldest_ms: Option<u64>,
    /// Whether the history has no more for the replay now.
    pub is_last: bool,
}

/// Passes the first names of a [`ReplayPage`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplayStep {
    /// See [`ReplayOrder::id`].
    pub id: SubscriptionId,
    /// See [`ReplayOrder::started_ms`].
    pub started_ms: u64,
    /// The page's cursor. With another one the step is rejected, so a repeated step has no effect.
    pub after: Name,
    /// The new cursor.
    pub through: Name,
    /// The messages up to there that are to be copied, in order.
    pub items: Vec<ReplayItem>,
    /// Whether it passes all names of a last page.
    pub is_last: bool,
    /// Ends the replay as failed: its destination is gone.
    pub has_failed: bool,
}

/// One message to copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplayItem {
    /// Its body.
    pub name: Name,
    /// What it counts towards stored bytes while it waits.
    pub size_bytes: u32,
    /// Its queue, or why it cannot be delivered.
    pub target: Result<Target, Failure>,
    /// Where it goes after a failure.
    pub dead_letter: Option<Target>,
}

/// The progress of a replay in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplayProgress {
    /// See [`ReplayOrder::id`].
    pub id: SubscriptionId,
    /// See [`ReplayOrder::started_ms`].
    pub started_ms: u64,
    /// Its state.
    pub state: ReplayState,
    /// Messages that were appended to outboxes.
    pub copied: u64,
    /// Those of them that have not reached their queue.
    pub waiting: u64,
    /// About how many messages are still to be read.
    pub remaining: u64,
}

/// The state of a replay. Over several partitions it is the highest of theirs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplayState {
    /// Every message of the period was copied.
    Completed,
    /// An operator stopped it first.
    Cancelled,
    /// Its destination or the history was deleted, or its queue was purged, first.
    Failed,
    /// Messages are still to be copied.
    Running,
}

impl ReplayOrder {
    /// The orders in a descriptor's extension block.
    pub fn all_in(extensions: &Extensions) -> Vec<Self> {
        let read = |bytes| Vec::read(&mut Reader::versioned(bytes, VERSION)?, "replays");
        let orders: Option<Result<_, DecodeError>> =
            extensions.get(QueueOptions::REPLAYS).map(read);
        orders.and_then(Result::ok).unwrap_or_default()
    }

    /// The value for [`QueueOptions::REPLAYS`]; `None` without orders.
    pub fn encode_all(orders: Vec<Self>) -> Option<Vec<u8>> {
        let mut writer = Writer::versioned(VERSION);
        orders.write(&mut writer);
        (!orders.is_empty()).then(|| writer.finish())
    }
}

fields! { ReplayOrder { id, started_ms, from_ms, until_ms, target, rate, is_cancelled } }
fields! { ReplayStep { id, started_ms, after, through, items, is_last, has_failed } }
fields! { ReplayItem { name, size_bytes, target, dead_letter } }
fields! { ReplayProgress { id, started_ms, state, copied, waiting, remaining } }
variants!(ReplayState { 1 => Running, 2 => Completed, 3 => Cancelled, 4 => Failed, });
