//! Replaces a target that is a topic by its subscriptions.

use std::sync::Arc;

use crate::costs::ROUTE_BYTES;
use crate::records::skips_full_subscribers;
use crate::{BodyCharge, NoMemory};
use hikyaku_metadata::TenantId;
use hikyaku_queue::Overflow;
use hikyaku_queue::{EmitRoute, QueueId};
use hikyaku_sns::message::Message;
use hikyaku_sns::publication::{Occasion, Publication};
use hikyaku_sns::request::WireMessage;

use super::RoutingError;
use super::fault::Fault;
use super::resolution::{Delivery, DeliveryError, Resolution, TESTS_PER_ROUTE};
use super::routed::TopicLane;

use crate::costs::SIGNED_COST;
use crate::records::facts_of;
use crate::{FanOut, Plan};

/// A topic with more subscriptions is *wide*. On a bus that skips, its copies do not delay the targets of other tenants.
const ORDINARY_SUBSCRIPTIONS_MAX: usize = 100;

impl Resolution<'_> {
    /// The target counts as delivered at once. Its copies count for their subscriptions.
    pub(super) async fn publish(&mut self, delivery: &Delivery<'_>) -> Result<(), DeliveryError> {
        let topic = self
            .decide(|resolution| resolution.routing.reach(delivery.sender, delivery.target))
            .await?;
        if topic.is_restoring() {
            return Err(RoutingError::Unavailable.into());
        }
        if topic.is_fifo() && delivery.call.is_none() {
            return Err(Fault::rejected("a FIFO topic cannot be a target").into());
        }
        let given = WireMessage {
            message: delivery.payload,
            ..delivery
                .call
                .map(|call| call.publish_parameters(topic.is_fifo()))
                .unwrap_or_default()
        };
        let message = Message::check(&given, facts_of(&topic))
            .map_err(|error| Fault::rejected(&error.message))?;
        let plan = self
            .topic_plan(topic.descriptor.id)
            .await
            .ok_or(Fault::Missing)?;
        let sender = self.routing.source.tenant;
        let lane = TopicLane {
            owner: topic.tenant,
            is_skippable: self.overflow.may_skip
                && self.has_several_receivers
                && topic.tenant != sender
                && plan.subscriptions.len() > ORDINARY_SUBSCRIPTIONS_MAX,
        };
        let node = self.routing.node;
        if !lane.is_skippable {
            self.check_pace(lane.owner)?;
        } else if !node
            .background()
            .admits_skippable_copies(sender, lane.owner)
        {
            // Returning the fault would make every such event wait for a read barrier.
            let fault =
                Fault::rejected("the topic has too many subscriptions for this rate of events");
            self.fail(delivery, &fault).await?;
            return Ok(());
        }
        let topic_arn = self.routing.canonical_arn(delivery.sender, delivery.target);
        let mut memory = BodyCharge::default();
        let charged = memory.grow_to(
            self.routing.node,
            self.routing.source.tenant,
            plan.subscriptions.len() * ROUTE_BYTES,
        );
        charged.map_err(|NoMemory| RoutingError::NoMemory)?;
        let fan_out = self.fan_out(&plan, &topic_arn, &message).await?;
        self.routed.needs_current_catalogue |= fan_out.has_unresolved_queue;
        self.routed.emission.matched.push(delivery.id);
        if fan_out
            .subscribers
            .iter()
            .all(|subscriber| subscriber.routes.is_empty())
        {
            return Ok(());
        }
        let occasion = Occasion {
            topic_arn: &topic_arn,
            base_url: self.origin.base_url,
            timestamp_ms: self.now_ms,
            trace_header: self.origin.trace_header,
        };
        let mut publication = Publication::new(self.routing.draw_id(), &message, occasion);
        let (copies, bytes) = fan_out.copies_of(0, &publication, false);
        let size_bytes = (bytes / copies.max(1)).max(message.size_bytes as u64) as u32;
        if !topic.is_fifo() && fan_out.envelopes_of(0).next().is_some() {
            self.sign(&mut publication, &plan, &fan_out).await?;
        }
        let body = self
            .bodies
            .add_publication(publication.encode(), size_bytes)?;
        if topic.tenant != sender {
            self.routed.topic_lanes.insert(body, lane);
        }
        let overflow = Overflow {
            // Otherwise the owner of one topic could stop a bus that skips, for all its targets.
            may_skip: self.overflow.may_skip || skips_full_subscribers(self.routing.node, &topic),
            ..self.overflow
        };
        for subscriber in fan_out.subscribers {
            self.routed
                .emission
                .routes
                .extend(subscriber.routes.into_iter().map(|route| EmitRoute {
                    source: subscriber.id,
                    body,
                    target: route.target,
                    dead_letter: route.dead_letter,
                    overflow,
                }));
        }
        Ok(())
    }

    fn check_pace(&self, owner: TenantId) -> Result<(), RoutingError> {
        let sender = self.routing.source.tenant;
        let Some(delay_max) = self.routing.copy_delay_max.filter(|_| owner != sender) else {
            return Ok(());
        };
        let background = self.routing.node.background();
        let delay = background.delay_of_copies(sender, owner);
        if delay <= delay_max {
            return Ok(());
        }
        background.note_limited(sender);
        Err(RoutingError::Paced(delay))
    }

    async fn topic_plan(&self, topic: QueueId) -> Option<Arc<Plan>> {
        let (plans, catalogue) = (&self.routing.delivery.plans, self.routing.node.catalogue());
        match plans.cached(catalogue, topic) {
            Some(plan) => Some(plan),
            None => self
                .routing
                .in_slots(1, |_| plans.of(catalogue, topic))
                .await
                .pop()?,
        }
    }

    async fn fan_out(
        &mut self,
        plan: &Plan,
        topic_arn: &str,
        message: &Message<'_>,
    ) -> Result<FanOut, DeliveryError> {
        let delivery = self.routing.delivery;
        let tenant = self.routing.source.tenant;
        let (subscriptions, messages) = (&plan.subscriptions, [message]);
        let tests = plan.filter_tests(&messages) + subscriptions.len() as u64 * TESTS_PER_ROUTE;
        // Another tenant's subscriptions must not stop a bus that skips.
        if self.overflow.may_skip
            && plan.topic.tenant != tenant
            && !self.admit_foreign_topic(subscriptions.len(), tests)
        {
            return Err(Fault::rejected(
                "the topic's subscriptions exceed the limits of one event",
            )
            .into());
        }
        if self.spend(tests)? {
            return Ok(FanOut::with_cheap_filters(
                delivery,
                tenant,
                &self.decisions,
                subscriptions,
                topic_arn,
                &messages,
            )
            .await);
        }
        self.routing.give_up_turn();
        Ok(FanOut::in_slots(delivery, tenant, subscriptions, topic_arn, &messages).await)
    }

    async fn sign(
        &self,
        publication: &mut Publication<'_>,
        plan: &Plan,
        fan_out: &FanOut,
    ) -> Result<(), RoutingError> {
        let (node, delivery) = (self.routing.node, self.routing.delivery);
        let tenant = self.routing.source.tenant;
        let signer = delivery
            .signer(self.origin.base_url, plan.signs_with_sha256)
            .await;
        let signer = signer.map_err(|_| RoutingError::Unavailable)?;
        let sign_all = || {
            fan_out
                .envelopes_of(0)
                .for_each(|protocol| publication.sign(protocol, &signer))
        };
        delivery
            .signing_slots
            .run_once(node, tenant, sign_all)
            .await;
        self.routing.add_cost(SIGNED_COST);
        Ok(())
    }
}
