//! The command that stores the events of a bus and the ticks of timers for their targets.

use super::commands::Overflow;

use super::commands::{Failure, Target};
use crate::coded::{fields, variants};
use crate::format::{Feature, FormatLevel};
use crate::ids::SubscriptionId;
use crate::timer::TickGuard;

/// Appends events to outboxes. Each succeeds or fails alone, with all its routes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Emit {
    /// Their bodies travel with the command, in order.
    pub events: Vec<Emission>,
    /// The most messages that may wait for one [`EmitRoute::source`].
    pub backlog_max: u32,
    /// Whether the routes hold under any descriptor. Otherwise a partition with a newer one rejects the command.
    pub is_current: bool,
}

/// An event or a tick, with its resolved routes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Emission {
    /// For a tick.
    pub guard: Option<TickGuard>,
    /// For each of its bodies, what one copy counts towards stored bytes.
    pub body_sizes: Vec<u32>,
    /// One for each copy.
    pub routes: Vec<EmitRoute>,
    /// Ids whose statistics count one delivery without a copy, such as those of the matching rules.
    pub matched: Vec<SubscriptionId>,
}

/// Where one copy of an event goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EmitRoute {
    /// Takes the place of a subscription: copies with the same source share their backlog limit, their statistics, and the
    /// dead-letter queue that applies if their queue is deleted later.
    pub source: SubscriptionId,
    /// An index into [`Emission::body_sizes`]. A route without a body is ignored.
    pub body: u16,
    /// The queue, or why it gets nothing.
    pub target: Result<Target, Failure>,
    /// Where the copy goes instead, after a failure or while the backlog is full.
    pub dead_letter: Option<Target>,
    /// What else applies while the backlog is full.
    pub overflow: Overflow,
}

/// Why an event was not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EmitError {
    /// This source has no room, not even among its dead letters. A tick is postponed.
    #[error("the backlog of a target is full")]
    BacklogFull(SubscriptionId),
    /// The timer was advanced, replaced or deleted.
    #[error("the timer has changed")]
    Stale,
    /// The tick is not due at the entry's wall-clock time.
    #[error("the tick is not due")]
    Early,
    /// The timer has fired this tick or a later one before it was replaced. It advances all the same.
    #[error("the tick has already fired")]
    Repeated,
}

impl Emit {
    /// The lowest level at which a partition may apply it.
    pub(crate) fn required_level(&self) -> FormatLevel {
        let routes = self.events.iter().flat_map(|event| &event.routes);
        let mut guards = self.events.iter().flat_map(|event| &event.guard);
        let feature = match guards.any(|guard| guard.then.has_ending()) {
            true => Feature::TimerEndings,
            false => Feature::Events,
        };
        let levels = routes.map(|route| route.overflow.required_level());
        levels.fold(feature.level(), FormatLevel::max)
    }

    /// How many bodies travel with it.
    pub fn body_count(&self) -> usize {
        self.events.iter().map(|event| event.body_sizes.len()).sum()
    }
}

impl Emission {
    /// An upper bound for its encoded size, in bytes.
    pub fn encoded_bytes(&self) -> usize {
        let routes = self.routes.iter().map(|route| match &route.target {
            Err(Failure::Other(text)) => 64 + text.len(),
            Ok(_) | Err(_) => 64,
        });
        let guard = self.guard.as_ref().map_or(0, |guard| 64 + guard.key.len());
        16 + guard + 5 * self.body_sizes.len() + routes.sum::<usize>() + 16 * self.matched.len()
    }
}

fields! { Emit { events, backlog_max, is_current } }
fields! { Emission { guard, body_sizes, routes, matched } }
fields! { EmitRoute { source, body, target, overflow, dead_letter } }

variants!(EmitError { 1 => BacklogFull(source), 2 => Stale, 3 => Early, 4 => Repeated, });
