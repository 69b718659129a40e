//! Decides whether a subscriber has room for a copy, in its backlog or among its dead letters.

use super::Outboxes;
use super::backlog_limit::{BacklogLimit, Room};
use super::commands::{Publish, Route, Target};
use super::statistics::Backlog;
use crate::{QueueId, SubscriptionId};

/// The most bytes that may wait for one subscription in one partition.
const BACKLOG_BYTES_MAX: u64 = 1 << 30;

/// The most messages that may wait for it while its tenant has no memory left.
const SHORT_BACKLOG_MESSAGES: u32 = 1_000;

impl Outboxes {
    /// The first subscription that rejects a publish.
    pub(crate) fn first_full(
        &self,
        topic: QueueId,
        publish: &Publish,
        limit: BacklogLimit,
    ) -> Option<SubscriptionId> {
        let full = publish.subscribers.iter().find(|subscriber| {
            let mut routes = subscriber.routes.iter();
            routes.any(|route| self.rejects((topic, subscriber.id), route, limit))
        });
        full.map(|subscriber| subscriber.id)
    }

    pub(super) fn rejects(
        &self,
        source: (QueueId, SubscriptionId),
        route: &Route,
        limit: BacklogLimit,
    ) -> bool {
        !route.overflow.may_skip && self.room(source, route, limit) == Room::None
    }

    pub(super) fn room(
        &self,
        source: (QueueId, SubscriptionId),
        route: &Route,
        limit: BacklogLimit,
    ) -> Room {
        let messages_max = match route.overflow.is_memory_short {
            true => limit.messages.min(SHORT_BACKLOG_MESSAGES),
            false => limit.messages,
        };
        let Some(known) = self.subscription(source.0, source.1) else {
            return Room::Backlog;
        };
        let reaches_limit = |backlog: Backlog| {
            backlog.messages >= u64::from(messages_max) || backlog.bytes >= BACKLOG_BYTES_MAX
        };
        let is_full = |backlog: Backlog, target: Option<Target>| {
            let own = |target: Target| self.flows.to_queue(source, target.destination.queue);
            reaches_limit(backlog)
                && target
                    .filter(|_| limit.is_per_queue)
                    .map(own)
                    .is_none_or(reaches_limit)
        };
        let target = route.target.as_ref().ok().copied();
        let is_backlog_full = route.overflow.is_at_length_limit || is_full(known.backlog, target);
        let has_no_room = match route.dead_letter {
            None => target.is_some() && is_backlog_full,
            Some(_) => {
                (target.is_none() || is_backlog_full)
                    && (route.overflow.is_dead_letter_queue_full
                        || is_full(known.dead_letters, route.dead_letter))
            }
        };
        match (has_no_room, is_backlog_full) {
            (true, _) => Room::None,
            (false, true) => Room::OutsideBacklog,
            (false, false) => Room::Backlog,
        }
    }
}
