//! Compares the copies that wait for a full queue with that queue's length limit.

use super::Partition;
use crate::ids::PackedName;
use crate::length_limit::{Length, LengthLimit};
use crate::outbox::Item;
use crate::outbox::commands::Purpose;
use crate::outbox::flows::Flow;
use crate::outbox::statistics::Backlog;

/// The most items of an outbox that one comparison reads. It is more than a replay appends before it pauses.
const READ_ITEMS_MAX: usize = 20_000;

impl Partition {
    /// Whether as much waits in the flows of one subscription as their queue may hold.
    ///
    /// Each flow comes with the highest number that the queue has taken, because taken items stay until the next trim.
    /// Copies from an archive do not count: their replay bounds them, and they must not displace new messages.
    pub fn waiting_copies_reach(&self, flows: &[(Flow, u64)], limit: LengthLimit) -> bool {
        let reaches = |backlog_of: &dyn Fn(Flow, u64) -> Backlog| {
            let mut length = Length {
                messages: 0,
                bytes: 0,
            };
            for (flow, taken) in flows {
                let backlog = backlog_of(*flow, *taken);
                length.messages += backlog.messages;
                length.bytes += backlog.bytes;
            }
            limit.used_percent(length) >= 100
        };
        // The first comparison reads no items.
        reaches(&|flow, _| self.outboxes.backlog_of(flow))
            && reaches(&|flow, taken| self.waiting_publishes(flow, taken))
    }

    fn waiting_publishes(&self, flow: Flow, taken: u64) -> Backlog {
        let state = self.option_state(flow.source);
        let replay = state.and_then(|state| state.replays.get(&flow.subscription));
        // New messages do not enter the backlog of such a subscription.
        if replay.is_some_and(|replay| !replay.is_live()) {
            return Backlog::default();
        }
        let is_from_archive = |item: &Item| {
            item.purpose == Purpose::Replay
                || replay
                    .is_some_and(|replay| PackedName::from_name(item.body()) <= Some(replay.cursor))
        };
        let mut waiting = self.outboxes.backlog_of(flow);
        let items = self.outboxes.items_after(flow.destination, 0);
        let uncounted = items
            .take(READ_ITEMS_MAX)
            .filter(|item| item.flow(flow.destination) == flow)
            .take_while(|item| item.number <= taken || is_from_archive(item));
        for item in uncounted {
            waiting.remove(item.size_bytes);
        }
        waiting
    }
}
