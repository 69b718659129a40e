//! Resolves an event or a tick into the bodies and routes of an `Emit`, by this node's copy of the catalogue.
//!
//! The whole route is resolved before anything is stored: a target that is a topic or a bus is replaced by its own
//! subscribers or targets. So every outbox ends at a queue or at the buffer of an HTTP subscription, as for a publish.

mod access;
mod bodies;
mod bus;
pub mod failing;
mod fault;
mod foreign_topics;
pub(crate) mod message;
mod resolution;
mod routed;
mod schedule;
mod schedule_call;
pub mod skipped;
pub mod statistics;
mod topic;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hikyaku_cluster::{Node, Turn, draw_uuids};
use hikyaku_metadata::QueueRecord;
use hikyaku_sqs::message::stored::MessageId;

use crate::Delivery;
pub use access::Sender;
pub use bus::{RulePreview, TargetPreview};
pub use routed::{Command, Routed};
pub use schedule_call::check_invocation;

/// Routes the events or ticks of one bus or schedule group.
#[derive(Clone, Copy)]
pub struct Routing<'a> {
    node: &'a Node,
    delivery: &'a Delivery,
    source: &'a QueueRecord,
    turn: Option<&'a Turn>,
    cost: Option<&'a AtomicUsize>,
    copy_delay_max: Option<Duration>,
}

/// What the copies of an event take from the request that sent it, or that wrote its schedule.
#[derive(Clone, Copy)]
pub struct Origin<'a> {
    /// The event's id.
    pub id: MessageId,
    /// The base of the links in a topic's envelopes.
    pub base_url: &'a str,
    /// Becomes the `AWSTraceHeader` of messages.
    pub trace_header: Option<&'a str>,
}

/// Why an event has no routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RoutingError {
    /// A later attempt can succeed.
    #[error(
        "a target is being restored, or its signing certificate or encryption key is unavailable"
    )]
    Unavailable,
    /// A later release wrote it.
    #[error("the definition cannot be read")]
    Unreadable,
    /// It does not fit into a command. For a tick this is a failed delivery instead.
    #[error("the event needs more than 128 distinct payloads, or more than 4 MiB for all targets")]
    TooLarge,
    /// It would take seconds. For a tick this is a failed delivery instead.
    #[error("the event is too large for the patterns and input transformers that apply to it")]
    TooExpensive,
    /// A later attempt can succeed.
    #[error("the tenant's share of limits.bodies_bytes is in use")]
    NoMemory,
    /// An attempt after this time can succeed. See [`Routing::with_copy_delay_max`].
    #[error("the copies through another tenant's topic exceed their rate")]
    Paced(Duration),
}

impl<'a> Routing<'a> {
    /// For a bus or a schedule group.
    pub fn new(delivery: &'a Delivery, source: &'a QueueRecord) -> Self {
        Self {
            node: &delivery.node,
            delivery,
            source,
            turn: None,
            cost: None,
            copy_delay_max: None,
        }
    }

    /// For a request, which gives up this turn before a long computation.
    pub fn in_turn(self, turn: &'a Turn) -> Self {
        Self {
            turn: Some(turn),
            ..self
        }
    }

    /// Adds the cost of all routing to this counter, in the units of fair shares, whether or not the routing succeeds.
    pub fn counting_cost(self, cost: &'a AtomicUsize) -> Self {
        Self {
            cost: Some(cost),
            ..self
        }
    }

    /// Makes the routing fail early if copies through another tenant's topic would have to wait longer than this.
    pub fn with_copy_delay_max(self, copy_delay_max: Option<Duration>) -> Self {
        Self {
            copy_delay_max,
            ..self
        }
    }

    fn add_cost(&self, cost: usize) {
        if cost > 0
            && let Some(counter) = self.cost
        {
            counter.fetch_add(cost, Ordering::Relaxed);
        }
    }

    fn draw_id(&self) -> MessageId {
        MessageId(
            draw_uuids(self.node.entropy(), 1)
                .next()
                .expect("one id was drawn"),
        )
    }

    fn new_origin<'u>(&self, base_url: &'u str) -> Origin<'u> {
        Origin {
            id: self.draw_id(),
            base_url,
            trace_header: None,
        }
    }

    fn give_up_turn(&self) {
        if let Some(turn) = self.turn {
            turn.lapse();
        }
    }

    /// Calls `step` with each index below `steps`, in the tenant's share of the filter slots.
    async fn in_slots<T>(&self, steps: usize, step: impl FnMut(usize) -> T) -> Vec<T> {
        self.give_up_turn();
        Box::pin(
            self.delivery
                .filter_slots
                .run(self.node, self.source.tenant, steps, step),
        )
        .await
    }
}
