//! Appends the copies of an event to outboxes. Its bus or schedule group takes the place of a topic.

use super::backlog_limit::BacklogLimit;
use super::emit::EmitRoute;

use super::commands::{Purpose, Route};
use super::emit::{Emission, EmitError};
use super::{Item, Outboxes};
use crate::ids::{Name, PackedName, QueueId};

/// An event names only the sources that it matches, so a partition cannot tell which have ended. It forgets those without a
/// backlog whenever their number reaches a multiple of this, which keeps the cost per source constant.
const IDLE_SOURCES_MAX: usize = 10_000;

impl EmitRoute {
    fn of_one_message(&self) -> Route {
        Route {
            messages: 1,
            target: self.target.clone(),
            dead_letter: self.dead_letter,
            overflow: self.overflow,
        }
    }
}

impl Outboxes {
    /// Appends all copies of an event, or none. Its bodies have consecutive names from `first_body` on.
    pub(crate) fn emit(
        &mut self,
        queue: QueueId,
        event: &Emission,
        first_body: Name,
        limit: BacklogLimit,
        day_ms: u64,
    ) -> Result<(), EmitError> {
        self.topics.entry(queue).or_default();
        for route in &event.routes {
            if self.rejects((queue, route.source), &route.of_one_message(), limit) {
                return Err(EmitError::BacklogFull(route.source));
            }
        }
        let totals = self.topics.entry(queue).or_default();
        totals.published += 1;
        let sources_before = totals.subscriptions.len();
        for id in &event.matched {
            self.statistics(queue, *id).counts.delivered += 1;
        }
        for route in &event.routes {
            let Some(size_bytes) = event.body_sizes.get(usize::from(route.body)) else {
                continue;
            };
            let item = Item {
                number: 0,
                body: PackedName::new(first_body.index, first_body.ordinal + u32::from(route.body)),
                topic: queue,
                subscription: route.source,
                size_bytes: *size_bytes,
                format: 0,
                purpose: Purpose::Queue,
            };
            let route = route.of_one_message();
            let room = self.room((queue, item.subscription), &route, limit);
            self.route(item, &route, room, day_ms);
        }
        self.forget_idle_sources(queue, sources_before);
        Ok(())
    }

    fn forget_idle_sources(&mut self, queue: QueueId, count_before: usize) {
        let known = &mut self.topics.entry(queue).or_default().subscriptions;
        let count = known.len();
        if count / IDLE_SOURCES_MAX > count_before / IDLE_SOURCES_MAX {
            known.retain(|_, source| source.waiting() > 0);
            self.subscription_count -= count - known.len();
        }
    }
}
