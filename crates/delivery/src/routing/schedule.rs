//! Routes the tick of a schedule.

use hikyaku_events::arn::TargetKind;
use hikyaku_events::event::Event;
use hikyaku_queue::SubscriptionId;
use hikyaku_scheduler::invocation::Invocation;
use hikyaku_scheduler::schedule::Schedule;
use sha2::{Digest as _, Sha256};

use super::access::Sender;
use super::fault::Fault;
use super::resolution::{Delivery, Resolution};
use super::schedule_call::ScheduleCall;
use super::{Routed, Routing, RoutingError};
use crate::address::Address;

/// The id of a schedule's backlog and statistics. It is stored. A million schedules have few targets, and so few ids.
pub(super) fn target_id(schedule: &Schedule, invocation: &Invocation) -> SubscriptionId {
    let dead_letter = schedule
        .target
        .dead_letter_arn
        .as_deref()
        .unwrap_or_default();
    let hash = Sha256::digest(format!("{} {dead_letter}", invocation.destination_arn));
    SubscriptionId(std::array::from_fn(|index| hash[index]))
}

impl Routing<'_> {
    /// The routes of a tick of the group's schedule `name`.
    pub async fn schedule_tick(
        &self,
        name: &str,
        schedule: &Schedule,
        tick_ms: u64,
    ) -> Result<Routed, RoutingError> {
        let arn = schedule.arn(
            &self.source.tenant.to_string(),
            self.source.own_name(),
            name,
        );
        let invocation =
            Invocation::new(schedule, &arn, tick_ms).map_err(|_| RoutingError::Unreadable)?;
        let target = Address::parse(&invocation.destination_arn).ok_or(RoutingError::Unreadable)?;
        let dead_letter = schedule
            .target
            .dead_letter_arn
            .as_deref()
            .and_then(Address::parse);
        let (arn, origin) = (arn.to_string(), self.new_origin(&schedule.base_url));
        let delivery = Delivery {
            id: target_id(schedule, &invocation),
            sender: Sender {
                arn: &arn,
                is_schedule: true,
            },
            target: &target,
            dead_letter: dead_letter.as_ref(),
            payload: &invocation.payload,
            message_group: invocation.message_group.as_deref(),
            call: Some(ScheduleCall {
                invocation: &invocation,
                schedule,
            }),
        };
        let mut resolution = Resolution::new(*self, origin);
        let result = match target.kind {
            TargetKind::Bus => Box::pin(resolution.put_tick(&delivery, schedule, tick_ms)).await,
            TargetKind::Queue | TargetKind::Topic => resolution.deliver(&delivery).await.map(drop),
        };
        let routed = match result {
            Ok(()) => resolution.finish().await,
            Err(error) => Err(error),
        };
        match routed {
            Err(error @ (RoutingError::TooLarge | RoutingError::TooExpensive)) => {
                let mut resolution = Resolution::new(*self, origin);
                resolution.fail(&delivery, &Fault::Rejected(error.to_string()))?;
                resolution.finish().await
            }
            result => result,
        }
    }
}

impl Resolution<'_> {
    /// Puts a tick on a bus, as a client would. So a rule may still forward it.
    async fn put_tick(
        &mut self,
        delivery: &Delivery<'_>,
        schedule: &Schedule,
        tick_ms: u64,
    ) -> Result<(), RoutingError> {
        let parameters = schedule
            .target
            .event
            .as_ref()
            .ok_or(RoutingError::Unreadable)?;
        let compact = |_| {
            hikyaku_pattern::Event::parse(delivery.payload)
                .map(|_| hikyaku_pattern::compact(delivery.payload))
        };
        let Some(detail) = self
            .compute(delivery.payload.len() as u64, 1, compact)
            .await?
            .remove(0)
        else {
            return self.fail(delivery, &Fault::rejected("the input is not a JSON object"));
        };
        self.deliver(delivery).await?;
        let Some(bus) = self.forwarded.pop() else {
            return Ok(());
        };
        let event = Event {
            source: parameters.source.clone(),
            detail_type: parameters.detail_type.clone(),
            detail,
            resources: vec![delivery.sender.arn.to_owned()],
            time_seconds: None,
        };
        let json = event.to_json(
            &self.origin.id.to_string(),
            delivery.target.account.as_str(),
            &schedule.region,
            tick_ms,
        );
        self.put_event(&bus, &json).await
    }
}
