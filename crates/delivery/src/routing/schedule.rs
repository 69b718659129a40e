//! Routes the tick of a schedule.

use hikyaku_events::arn::TargetKind;
use hikyaku_events::event::Event;
use hikyaku_queue::SubscriptionId;
use hikyaku_scheduler::invocation::Invocation;
use hikyaku_scheduler::schedule::Schedule;
use hikyaku_sns::request::{WireAttribute, WireMessage};
use hikyaku_sqs::message::attributes::{MAX_ATTRIBUTES, MessageAttribute, MessageAttributes};
use sha2::{Digest as _, Sha256};

use super::access::{Address, Sender};
use super::fault::Fault;
use super::message::{ERROR_CODE, Recipient};
use super::resolution::{Delivery, Resolution};
use super::{Routed, Routing, RoutingError};

/// The request that a tick stands for.
#[derive(Clone, Copy)]
pub(super) struct ScheduleCall<'a> {
    pub invocation: &'a Invocation,
    schedule: &'a Schedule,
}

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
        match result.and_then(|()| resolution.finish()) {
            Err(error @ (RoutingError::TooLarge | RoutingError::TooExpensive)) => {
                let mut resolution = Resolution::new(*self, origin);
                resolution.fail(&delivery, &Fault::Rejected(error.to_string()))?;
                resolution.finish()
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

impl<'a> ScheduleCall<'a> {
    /// The `ERROR_CODE` of its dead letter, which is the target's own.
    pub fn error_code(self, fault: &Fault) -> &'static str {
        match fault {
            Fault::Missing => self.invocation.kind.missing_code(),
            Fault::Denied => self.invocation.kind.denied_code(),
            Fault::InvalidJson | Fault::ThirdHop | Fault::Rejected(_) => "InvalidParameterValue",
        }
    }

    /// What its dead letter needs if its queue is deleted.
    pub fn dead_letter_recipient(self) -> Recipient<'a> {
        let attributes = self
            .invocation
            .dead_letter_attributes
            .iter()
            .map(|(name, text)| (*name, text.as_str()));
        let attributes = attributes.chain([(ERROR_CODE, self.error_code(&Fault::Missing))]);
        Recipient {
            dead_letter_attributes: attributes
                .map(|(name, text)| (name.into(), text.into()))
                .collect(),
            dead_letter_body: Some(self.invocation.dead_letter_body(&self.schedule.base_url)),
            ..Recipient::default()
        }
    }

    /// Its own delay, if a queue accepts it.
    pub fn delay_seconds(self, is_fifo: bool) -> Result<Option<u32>, Fault> {
        match (self.invocation.delay_seconds, is_fifo) {
            (Some(1..), true) | (Some(901..), false) => Err(Fault::rejected(
                "DelaySeconds is over 900, or is set for a FIFO queue",
            )),
            (seconds, _) => Ok(seconds.filter(|_| !is_fifo)),
        }
    }

    /// Its attributes, if a queue accepts them.
    pub fn queue_attributes(self) -> Result<MessageAttributes<'a>, Fault> {
        let parsed = self.invocation.attributes.iter().map(|given| {
            MessageAttribute::parse(
                &given.name,
                &given.data_type,
                given.string_value.as_deref(),
                given.binary_value.as_deref(),
            )
        });
        let parsed = parsed
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| Fault::rejected(&error.message))?;
        let attributes =
            MessageAttributes::try_new(parsed).filter(|all| all.len() <= MAX_ATTRIBUTES);
        Ok(attributes
            .ok_or_else(|| Fault::rejected("the message has more than 10 attributes"))?
            .kept())
    }

    /// Its parameters for a topic, except for the text.
    pub fn publish_parameters(self) -> WireMessage<'a> {
        let attributes = self
            .invocation
            .attributes
            .iter()
            .map(|given| WireAttribute {
                name: &given.name,
                data_type: Some(&given.data_type),
                string_value: given.string_value.as_deref(),
                binary_value: given.binary_value.as_deref(),
            });
        WireMessage {
            subject: self.invocation.subject.as_deref(),
            message_structure: self.invocation.message_structure.as_deref(),
            message_group_id: self.invocation.message_group.as_deref(),
            attributes: attributes.collect(),
            ..WireMessage::default()
        }
    }
}
