//! Adds the routes of one event, target by target, and bounds their size and their cost.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use crate::EMIT_BYTES_MAX;
use crate::NoMemory;
use crate::costs::ROUTE_BYTES;
use hikyaku_events::arn::{DEFAULT_BUS, TargetKind};
use hikyaku_metadata::QueueRecord;
use hikyaku_queue::Overflow;
use hikyaku_queue::{Destination, EmitRoute, SubscriptionId, Target};
use hikyaku_scheduler::target::is_message_group;
use hikyaku_sqs::message::attributes::MessageAttributes;
use hikyaku_sqs::message::body::first_forbidden;
use hikyaku_sqs::message::stored::StoredMessage;

use super::access::Sender;
use super::bodies::Bodies;
use super::fault::Fault;
use super::foreign_topics::ForeignTopics;
use super::message::{ERROR_CODE, ERROR_MESSAGE, OVERFLOW, ROUTED, Recipient};
use super::schedule_call::ScheduleCall;
use super::{Origin, Routed, Routing, RoutingError};
use crate::address::Address;
use crate::costs::{
    QUICK_POLICY_STEPS, QUICK_TESTS, SUBSCRIPTIONS_PER_COST, TESTS_MAX, TESTS_PER_COST,
};
use crate::policy_work::Decisions;

/// What a target or a subscription costs besides its payload, in condition tests.
pub(super) const TESTS_PER_ROUTE: u64 = 50;

/// Reading this many bytes of a payload costs about as much as a condition test.
pub(super) const BYTES_PER_TEST: usize = 16;

/// The most copies of an event: a topic with the most subscriptions, and a bus with the most targets.
const ROUTES_MAX: usize = 16_384;

/// How long a change to the subscriptions or rules of a target may take to apply. The source's partition does not know their
/// version, so only a read barrier bounds it.
const TARGET_LAG_MAX: Duration = Duration::from_secs(1);

/// An event whose routes are being resolved.
pub(super) struct Resolution<'a> {
    pub routing: Routing<'a>,
    pub origin: Origin<'a>,
    pub now_ms: u64,
    pub routed: Routed,
    pub bodies: Bodies,
    /// The buses that have accepted the event, and whose rules are still to be applied.
    pub forwarded: Vec<Arc<QueueRecord>>,
    /// Of the routes that are being added.
    pub overflow: Overflow,
    /// Whether the event has targets of several tenants, or a bus and another target.
    pub has_several_receivers: bool,
    pub decisions: Decisions,
    foreign_topics: ForeignTopics,
    tests: u64,
}

/// One payload for one target.
pub(super) struct Delivery<'a> {
    /// The key of its backlog and statistics.
    pub id: SubscriptionId,
    pub sender: Sender<'a>,
    pub target: &'a Address,
    pub dead_letter: Option<&'a Address>,
    pub payload: &'a str,
    pub message_group: Option<&'a str>,
    /// `None` for a rule.
    pub call: Option<ScheduleCall<'a>>,
}

/// Why a delivery has no route to its target.
#[derive(Debug, thiserror::Error)]
pub(super) enum DeliveryError {
    /// It fails alone.
    #[error(transparent)]
    Target(#[from] Fault),
    /// The whole event fails.
    #[error(transparent)]
    Event(#[from] RoutingError),
}

impl<'a> Resolution<'a> {
    pub fn new(routing: Routing<'a>, origin: Origin<'a>) -> Self {
        Self {
            routing,
            origin,
            now_ms: routing.node.clock().wall_ms(),
            routed: Routed {
                needs_current_catalogue: !routing.node.has_recent_catalogue(),
                ..Routed::default()
            },
            bodies: Bodies::default(),
            forwarded: Vec::new(),
            overflow: Overflow::default(),
            has_several_receivers: false,
            decisions: Decisions::default(),
            foreign_topics: ForeignTopics::default(),
            tests: 0,
        }
    }

    pub async fn finish(&mut self) -> Result<Routed, RoutingError> {
        self.charge_memory()?;
        // A request or a batch has many events.
        if self.tests > QUICK_TESTS / 10 || self.decisions.steps() > QUICK_POLICY_STEPS / 10 {
            tokio::task::yield_now().await;
        }
        let mut routed = std::mem::take(&mut self.routed);
        (routed.emission.body_sizes, routed.bodies) = std::mem::take(&mut self.bodies).finish();
        self.routing
            .add_cost(routed.emission.routes.len() / SUBSCRIPTIONS_PER_COST);
        match routed.command_bytes() > EMIT_BYTES_MAX {
            true => Err(RoutingError::TooLarge),
            false => Ok(routed),
        }
    }

    /// Counts work that is about to be done, and returns whether it may run on the runtime's own threads.
    pub fn spend(&mut self, tests: u64) -> Result<bool, RoutingError> {
        let emission = &self.routed.emission;
        if emission.routes.len().max(emission.matched.len()) > ROUTES_MAX {
            return Err(RoutingError::TooLarge);
        }
        self.charge_memory()?;
        if self.tests + tests > TESTS_MAX {
            return Err(RoutingError::TooExpensive);
        }
        // At once, so that an attempt that fails or is abandoned has paid too.
        let cost = (self.tests + tests) / TESTS_PER_COST - self.tests / TESTS_PER_COST;
        self.routing.add_cost(cost as usize);
        self.tests += tests;
        Ok(self.tests <= QUICK_TESTS)
    }

    /// Returns whether another tenant's topic gets the event. Its cost is its larger share of the two limits.
    pub fn admit_foreign_topic(&mut self, subscriptions: usize, tests: u64) -> bool {
        let routes_as_tests = subscriptions as u64 * (TESTS_MAX / ROUTES_MAX as u64);
        self.foreign_topics.admit(tests.max(routes_as_tests))
    }

    /// Starts again with fewer topics of other tenants, if those may have caused the error. Returns whether it did.
    pub fn restart_after(&mut self, error: RoutingError) -> bool {
        if !matches!(error, RoutingError::TooLarge | RoutingError::TooExpensive) {
            return false;
        }
        // A topic adds at most one body, so the sender's own event and targets are the cause.
        if self.bodies.has_overflowed() {
            return false;
        }
        let attempted = std::mem::take(&mut self.foreign_topics);
        let Some(foreign_topics) = attempted.without_most_expensive() else {
            return false;
        };
        *self = Self {
            foreign_topics,
            decisions: std::mem::take(&mut self.decisions),
            ..Self::new(self.routing, self.origin)
        };
        true
    }

    /// Counts the bodies and routes so far.
    fn charge_memory(&mut self) -> Result<(), RoutingError> {
        let bytes = self.bodies.bytes() + self.routed.emission.routes.len() * ROUTE_BYTES;
        let charged =
            self.routed
                .memory
                .grow_to(self.routing.node, self.routing.source.tenant, bytes);
        charged.map_err(|NoMemory| RoutingError::NoMemory)
    }

    /// Calls `step` with each index below `steps`, which together cost `tests`.
    pub async fn compute<T>(
        &mut self,
        tests: u64,
        steps: usize,
        step: impl FnMut(usize) -> T,
    ) -> Result<Vec<T>, RoutingError> {
        Ok(match self.spend(tests)? {
            true => (0..steps).map(step).collect(),
            false => self.routing.in_slots(steps, step).await,
        })
    }

    /// Runs a job that evaluates the policies of a target or of its dead-letter queue.
    pub async fn decide<T>(&mut self, mut job: impl FnMut(&mut Self) -> T) -> T {
        let delivery = self.routing.delivery;
        let tenant = self.routing.source.tenant;
        let decisions = std::mem::take(&mut self.decisions);
        let result = decisions.run_once(delivery, tenant, || job(self)).await;
        self.decisions = decisions;
        result
    }

    /// Adds the routes of a delivery, or of its dead letter. Returns its fault, if it has one.
    pub async fn deliver(
        &mut self,
        delivery: &Delivery<'_>,
    ) -> Result<Option<Fault>, RoutingError> {
        if delivery.target.kind != TargetKind::Queue {
            let catalogue = self.routing.node.catalogue();
            self.routed.needs_current_catalogue |= !catalogue.lags_at_most(TARGET_LAG_MAX);
        }
        let result = match delivery.target.kind {
            TargetKind::Queue => {
                self.decide(|resolution| resolution.send_to_queue(delivery))
                    .await
            }
            TargetKind::Topic => Box::pin(self.publish(delivery)).await,
            TargetKind::Bus => self.forward(delivery),
        };
        match result {
            Ok(()) => Ok(None),
            Err(DeliveryError::Event(error)) => Err(error),
            Err(DeliveryError::Target(fault)) => {
                self.routed.needs_current_catalogue = true;
                self.fail(delivery, &fault).await.map(|()| Some(fault))
            }
        }
    }

    /// Counts a failed delivery, and adds its dead letter.
    pub async fn fail(
        &mut self,
        delivery: &Delivery<'_>,
        fault: &Fault,
    ) -> Result<(), RoutingError> {
        let dead_letter = self
            .decide(|resolution| resolution.dead_letter_queue(delivery, ROUTED))
            .await;
        self.routed.needs_current_catalogue |=
            dead_letter.is_none() && delivery.dead_letter.is_some();
        let mut message = self.message(delivery);
        let mut recipient = Recipient::default();
        if dead_letter.is_some() {
            recipient = dead_letter_recipient(delivery);
            let code = delivery
                .call
                .map_or(fault.code(), |call| call.error_code(fault));
            let attributes = &mut recipient.dead_letter_attributes;
            attributes.insert(ERROR_CODE.into(), code.into());
            attributes.insert(ERROR_MESSAGE.into(), fault.to_string().into());
        }
        if dead_letter.is_none() || recipient.dead_letter_body.is_some() {
            message.body = recipient.dead_letter_body.take().unwrap_or_default().into();
        }
        self.routed.emission.routes.push(EmitRoute {
            source: delivery.id,
            body: self
                .bodies
                .add_payload(&message, recipient.encode(delivery.id))?,
            target: Err(fault.to_failure()),
            dead_letter,
            overflow: self.overflow,
        });
        Ok(())
    }

    fn send_to_queue(&mut self, delivery: &Delivery<'_>) -> Result<(), DeliveryError> {
        let queue = self.routing.reach(delivery.sender, delivery.target)?;
        let mut message = self.message(delivery);
        // The queue may be deleted, or its backlog be full, so the body has what a dead letter would need.
        let mut recipient = delivery
            .dead_letter
            .map(|_| dead_letter_recipient(delivery))
            .unwrap_or_default();
        recipient.message_group = delivery.message_group.map(Cow::Borrowed);
        if let Some(call) = delivery.call {
            message.attributes = call.queue_attributes()?;
            recipient.delay_seconds = call.delay_seconds(queue.is_fifo())?;
            recipient.deduplication_id = call.deduplication_id(&queue)?.map(Cow::Borrowed);
        }
        if let Some(reason) = rejection(&queue, delivery, &message) {
            return Err(Fault::rejected(reason).into());
        }
        let route = EmitRoute {
            source: delivery.id,
            body: self
                .bodies
                .add_payload(&message, recipient.encode(delivery.id))?,
            target: Ok(self.target(&queue, delivery.message_group, ROUTED)),
            dead_letter: self.dead_letter_queue(delivery, OVERFLOW),
            overflow: self.overflow,
        };
        self.routed.emission.routes.push(route);
        Ok(())
    }

    fn forward(&mut self, delivery: &Delivery<'_>) -> Result<(), DeliveryError> {
        match self.routing.reach(delivery.sender, delivery.target) {
            Ok(bus) if bus.is_restoring() => return Err(RoutingError::Unavailable.into()),
            Ok(bus) if bus.descriptor.id == self.routing.source.descriptor.id => {
                return Err(Fault::rejected("a bus cannot be its own target").into());
            }
            Ok(bus) => self.forwarded.push(bus),
            // It has no record before its first rule.
            Err(Fault::Missing) if delivery.target.name == DEFAULT_BUS => {
                self.routed.needs_current_catalogue = true
            }
            Err(fault) => return Err(fault.into()),
        }
        self.routed.emission.matched.push(delivery.id);
        Ok(())
    }

    fn dead_letter_queue(&self, delivery: &Delivery<'_>, format: u8) -> Option<Target> {
        let address = delivery
            .dead_letter
            .filter(|address| address.kind == TargetKind::Queue)?;
        let queue = self.routing.reach(delivery.sender, address).ok()?;
        (!queue.is_fifo()).then(|| self.target(&queue, None, format))
    }

    fn target(&self, queue: &QueueRecord, message_group: Option<&str>, format: u8) -> Target {
        let destination = Destination {
            queue: queue.descriptor.id,
            partition: self.routing.node.partition_for(queue, message_group),
        };
        Target {
            destination,
            format,
            is_buffer: false,
        }
    }

    fn message<'m>(&self, delivery: &Delivery<'m>) -> StoredMessage<'m>
    where
        'a: 'm,
    {
        StoredMessage {
            id: self.origin.id,
            replay_of: None,
            sender_id: delivery.sender.principal().into(),
            message_group: None,
            deduplication_id: None,
            trace_header: self.origin.trace_header.map(Cow::Borrowed),
            body: delivery.payload.into(),
            attributes: MessageAttributes::default(),
        }
    }
}

/// What the dead letter of a delivery needs if its queue is deleted.
fn dead_letter_recipient<'a>(delivery: &Delivery<'a>) -> Recipient<'a> {
    if let Some(call) = delivery.call {
        return call.dead_letter_recipient();
    }
    let attributes = [
        ("RULE_ARN", delivery.sender.arn),
        ("TARGET_ARN", delivery.target.arn.as_str()),
    ];
    Recipient {
        dead_letter_attributes: attributes
            .into_iter()
            .map(|(name, text)| (name.into(), text.into()))
            .collect(),
        ..Recipient::default()
    }
}

/// Why a queue does not take a message, if it does not.
fn rejection(
    queue: &QueueRecord,
    delivery: &Delivery<'_>,
    message: &StoredMessage<'_>,
) -> Option<&'static str> {
    if message.body.len() + message.attributes.size_bytes()
        > queue.settings.max_message_bytes as usize
    {
        Some("the message is larger than the queue's MaximumMessageSize")
    } else if message.body.is_empty() || first_forbidden(&message.body).is_some() {
        Some("the message is empty, or has characters that SQS does not allow")
    } else if delivery
        .message_group
        .map_or(queue.is_fifo(), |group| !is_message_group(group))
    {
        Some("the MessageGroupId is missing or invalid")
    } else if queue.is_fifo()
        && !delivery.sender.is_schedule
        && !queue.settings.content_based_deduplication
    {
        Some("the FIFO queue needs ContentBasedDeduplication")
    } else {
        None
    }
}
