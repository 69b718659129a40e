//! Compares the copies that wait for a full queue with that queue's length limit.

use std::collections::BTreeMap;

use super::Partition;
use crate::ids::PackedName;
use crate::length_limit::{Length, LengthLimit};
use crate::outbox::Item;
use crate::outbox::commands::{Destination, Purpose};
use crate::outbox::flows::Flow;
use crate::outbox::statistics::Backlog;
use crate::slice::replay::Replay;

/// The most items that are read at the front of an outbox. It is more than a replay appends before it pauses.
const FRONT_ITEMS_MAX: usize = 20_000;

/// The comparisons for one publish or batch of events, which can have thousands of routes. It reads each outbox at most once.
///
/// Two kinds of items do not count. Items that the queue has taken stay only until the next trim. Copies from an archive are
/// bounded by their replay, and must not displace new messages.
#[derive(Default)]
pub struct WaitingCopies {
    /// The results of [`Partition::uncounted_front`].
    fronts: BTreeMap<Destination, BTreeMap<Flow, Backlog>>,
}

impl WaitingCopies {
    /// Whether as much waits in the flows of one subscription as their queue may hold. Each flow comes with the highest
    /// number that the queue has taken from its outbox.
    pub fn reach(
        &mut self,
        partition: &Partition,
        flows: &[(Flow, u64)],
        limit: LengthLimit,
    ) -> bool {
        let mut length = Length {
            messages: 0,
            bytes: 0,
        };
        for (flow, _) in flows {
            // New messages do not enter the backlog of such a subscription.
            if partition
                .replay_of(*flow)
                .is_some_and(|replay| !replay.is_live())
            {
                return false;
            }
            let backlog = partition.outboxes.backlog_without_replayed(*flow);
            length.messages += backlog.messages;
            length.bytes += backlog.bytes;
        }
        if limit.used_percent(length) < 100 {
            return false;
        }
        for (flow, taken) in flows {
            let front = self.fronts.entry(flow.destination);
            let front =
                front.or_insert_with(|| partition.uncounted_front(flow.destination, *taken));
            let uncounted = front.get(flow).copied().unwrap_or_default();
            // A trim may have removed these items since they were read.
            length.messages = length.messages.saturating_sub(uncounted.messages);
            length.bytes = length.bytes.saturating_sub(uncounted.bytes);
        }
        limit.used_percent(length) >= 100
    }
}

impl Partition {
    fn replay_of(&self, flow: Flow) -> Option<&Replay> {
        self.option_state(flow.source)?
            .replays
            .get(&flow.subscription)
    }

    /// The items at the front of an outbox that its queue has taken, or that a replay had withheld.
    fn uncounted_front(&self, destination: Destination, taken: u64) -> BTreeMap<Flow, Backlog> {
        let is_from_archive = |item: &Item| {
            item.purpose == Purpose::Replay
                || self
                    .replay_of(item.flow(destination))
                    .is_some_and(|replay| PackedName::from_name(item.body()) <= Some(replay.cursor))
        };
        let items = self
            .outboxes
            .items_after(destination, 0)
            .take(FRONT_ITEMS_MAX)
            .take_while(|item| item.number <= taken || is_from_archive(item))
            .filter(|item| item.purpose != Purpose::Replay);
        let mut front = BTreeMap::<Flow, Backlog>::new();
        for item in items {
            front
                .entry(item.flow(destination))
                .or_default()
                .add(item.size_bytes);
        }
        front
    }
}
