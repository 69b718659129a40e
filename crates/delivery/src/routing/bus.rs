//! Applies the rules of a bus to an event, and then those of the buses that it is forwarded to.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use crate::PARSED_BYTES;
use crate::records::skips_full_subscribers;
use hikyaku_events::arn::TargetKind;
use hikyaku_events::event::Event;
use hikyaku_events::transform::{TransformError, TransformInput};
use hikyaku_metadata::{Feature, QueueRecord};
use hikyaku_scheduler::target::is_message_group;
use sha2::{Digest as _, Sha256};

use super::access::Sender;
use super::fault::Fault;
use super::resolution::{BYTES_PER_TEST, Delivery, Resolution, TESTS_PER_ROUTE};
use super::{Origin, Routed, Routing, RoutingError};
use crate::bus_plan::{BusPlan, PlannedRule, PlannedTarget};

/// What a rule would do with an event.
#[derive(Clone, Debug)]
pub struct RulePreview {
    /// The rule's name.
    pub name: String,
    /// If not, it sends nothing although it matches.
    pub is_enabled: bool,
    /// Whether its pattern matches.
    pub matches: bool,
    /// Empty unless it matches.
    pub targets: Vec<TargetPreview>,
}

/// What a target would get.
#[derive(Clone, Debug)]
pub struct TargetPreview {
    /// Its `Id`.
    pub id: String,
    /// Its `Arn`.
    pub arn: String,
    /// The payload, or why the delivery would fail.
    pub payload: Result<String, String>,
}

/// An event, which is parsed once for all patterns and once for all transformers.
struct Input<'a> {
    json: &'a str,
    /// With its tests per condition.
    for_patterns: OnceLock<Option<(hikyaku_pattern::Event, usize)>>,
    for_transforms: TransformInput<'a>,
    /// Whether it has come from another bus.
    is_forwarded: bool,
    /// How late it is, if it is a tick for the targets of its own rule.
    late_ms: u64,
}

impl Routing<'_> {
    /// The routes of an event that was put on the bus, by rules that are at least as new as the bus's record.
    pub async fn event(&self, json: &str, origin: Origin<'_>) -> Result<Routed, RoutingError> {
        let mut resolution = Resolution::new(*self, origin);
        loop {
            let attempt = async {
                resolution.put_event(self.source, json).await?;
                resolution.finish().await
            };
            let result = attempt.await;
            match result {
                Err(error) if resolution.restart_after(error) => {}
                result => break result,
            }
        }
    }

    /// The routes of a scheduled rule's tick; none if the rule is disabled or deleted.
    pub async fn rule_tick(
        &self,
        name: &str,
        tick_ms: u64,
        late_ms: u64,
    ) -> Result<Routed, RoutingError> {
        let plan = self.bus_plan(self.source).await?;
        let rules = plan.as_ref().map_or(&[][..], |plan| &plan.rules);
        let Some(rule) = rules
            .iter()
            .find(|rule| rule.record.key.name == name && rule.record.is_enabled)
        else {
            return Ok(Routed::default());
        };
        let origin = self.new_origin(&rule.base_url);
        let json = Event::scheduled(&rule.arn, tick_ms).to_json(
            &origin.id.to_string(),
            &self.source.tenant.to_string(),
            &rule.region,
            tick_ms,
        );
        let mut resolution = Resolution::new(*self, origin);
        let routed = loop {
            let attempt = async {
                resolution.overflow.may_skip = skips_full_subscribers(self.node, self.source);
                let input = Input {
                    late_ms,
                    ..Input::new(&json, resolution.now_ms)
                };
                resolution.has_several_receivers = has_several_receivers(rule.targets.iter());
                resolution.apply_rule(rule, &input).await?;
                resolution.apply_forwarded(input).await?;
                resolution.finish().await
            };
            let result = attempt.await;
            match result {
                Err(error) if resolution.restart_after(error) => {}
                result => break result,
            }
        };
        match routed {
            Err(error @ (RoutingError::TooLarge | RoutingError::TooExpensive)) => {
                let mut resolution = Resolution::new(*self, origin);
                resolution.routed.needs_current_catalogue = true;
                resolution.routed.emission.matched.push(rule.record.id);
                for target in &rule.targets {
                    resolution
                        .fail(
                            &delivery(rule, target, &json),
                            &Fault::Rejected(error.to_string()),
                        )
                        .await?;
                }
                resolution.finish().await
            }
            result => result,
        }
    }

    /// What each rule of the bus would do with an event now. The event is not stored.
    pub async fn preview(&self, json: &str) -> Result<Vec<RulePreview>, RoutingError> {
        let Some(plan) = self.bus_plan(self.source).await? else {
            return Ok(Vec::new());
        };
        let _memory = self
            .delivery
            .event_memory
            .enter(self.source.tenant, json.len() * PARSED_BYTES)
            .await;
        let mut resolution = Resolution::new(*self, self.new_origin(""));
        let input = Input::new(json, resolution.now_ms);
        let matching = resolution.matching_rules(&plan, &input).await?;
        let (mut previews, mut bytes) = (Vec::new(), 0);
        for (position, rule) in plan.rules.iter().enumerate() {
            let (matches, mut targets) = (matching.contains(&position), Vec::new());
            let shown = if matches { rule.targets.len() } else { 0 };
            for (id, target) in rule.record.targets.keys().zip(&rule.targets[..shown]) {
                let payload = resolution.apply_target(rule, target, &input).await?;
                bytes += payload.as_ref().map_or(0, |payload| payload.len());
                if bytes > crate::EMIT_BYTES_MAX {
                    return Err(RoutingError::TooLarge);
                }
                targets.push(TargetPreview {
                    id: id.clone(),
                    arn: target.address.arn.clone(),
                    payload: payload
                        .map(Cow::into_owned)
                        .map_err(|fault| fault.to_string()),
                });
            }
            previews.push(RulePreview {
                name: rule.record.key.name.clone(),
                is_enabled: rule.record.is_enabled,
                matches,
                targets,
            });
        }
        Ok(previews)
    }

    /// `None` if the bus is deleted. A new plan parses every rule, which can take long.
    async fn bus_plan(&self, bus: &QueueRecord) -> Result<Option<Arc<BusPlan>>, RoutingError> {
        let (plans, catalogue, id) = (
            &self.delivery.bus_plans,
            self.node.catalogue(),
            bus.descriptor.id,
        );
        let plan = match plans.cached(catalogue, id) {
            Some(plan) => Some(plan),
            None => self
                .in_slots(1, |_| plans.of(catalogue, id))
                .await
                .remove(0),
        };
        match plan {
            Some(plan) if !plan.is_complete => Err(RoutingError::Unreadable),
            plan => Ok(plan),
        }
    }
}

impl<'a> Input<'a> {
    fn new(json: &'a str, now_ms: u64) -> Self {
        Self {
            json,
            for_patterns: OnceLock::new(),
            for_transforms: TransformInput::new(json, now_ms),
            is_forwarded: false,
            late_ms: 0,
        }
    }

    /// What reading it once costs, in condition tests.
    fn tests(&self) -> u64 {
        (self.json.len() / BYTES_PER_TEST) as u64
    }
}

impl Resolution<'_> {
    /// Adds the routes of an event that has not been on a bus before.
    pub(super) async fn put_event(
        &mut self,
        bus: &QueueRecord,
        json: &str,
    ) -> Result<(), RoutingError> {
        let (slots, tenant) = (
            &self.routing.delivery.event_memory,
            self.routing.source.tenant,
        );
        let _memory = slots.enter(tenant, json.len() * PARSED_BYTES).await;
        self.has_several_receivers = false;
        let input = Input::new(json, self.now_ms);
        self.apply_bus(bus, &input).await?;
        self.apply_forwarded(input).await
    }

    async fn apply_forwarded(&mut self, mut input: Input<'_>) -> Result<(), RoutingError> {
        (input.is_forwarded, input.late_ms) = (true, 0);
        for bus in std::mem::take(&mut self.forwarded) {
            self.apply_bus(&bus, &input).await?;
        }
        Ok(())
    }

    async fn apply_bus(
        &mut self,
        bus: &QueueRecord,
        input: &Input<'_>,
    ) -> Result<(), RoutingError> {
        let Some(plan) = self.routing.bus_plan(bus).await? else {
            return Ok(());
        };
        let node = self.routing.node;
        self.overflow.may_skip = [self.routing.source, bus]
            .iter()
            .any(|bus| skips_full_subscribers(node, bus));
        let mut positions = self.matching_rules(&plan, input).await?;
        positions.retain(|position| plan.rules[*position].record.is_enabled);
        self.has_several_receivers |= has_several_receivers(
            positions
                .iter()
                .flat_map(|position| &plan.rules[*position].targets),
        );
        for position in positions {
            self.apply_rule(&plan.rules[position], input).await?;
        }
        Ok(())
    }

    /// The positions of the rules whose patterns match.
    async fn matching_rules(
        &mut self,
        plan: &BusPlan,
        input: &Input<'_>,
    ) -> Result<Vec<usize>, RoutingError> {
        if input.for_patterns.get().is_none() {
            let parse = |_| {
                let event = hikyaku_pattern::Event::parse(input.json);
                input.for_patterns.get_or_init(|| {
                    event.map(|event| {
                        let tests_each = event.tests_per_condition();
                        (event, tests_each)
                    })
                });
            };
            // Parsing costs about a test for each byte.
            self.compute(input.json.len() as u64, 1, parse).await?;
        }
        let Some(&Some((ref event, tests_each))) = input.for_patterns.get() else {
            return Ok(Vec::new());
        };
        let steps = plan.patterns.steps_max(tests_each) as u64;
        let candidates = self
            .compute(steps, 1, |_| plan.patterns.candidates(event))
            .await?
            .remove(0);
        let patterns = plan.patterns.patterns();
        let conditions: usize = candidates
            .iter()
            .map(|position| patterns[*position].conditions())
            .sum();
        let test = |index: usize| {
            let position = candidates[index];
            patterns[position]
                .matches(event)
                .then_some(plan.rule_of_pattern[position])
        };
        let results = self
            .compute(
                conditions as u64 * tests_each as u64,
                candidates.len(),
                test,
            )
            .await?;
        Ok(results.into_iter().flatten().collect())
    }

    async fn apply_rule(
        &mut self,
        rule: &PlannedRule,
        input: &Input<'_>,
    ) -> Result<(), RoutingError> {
        self.routed.emission.matched.push(rule.record.id);
        for target in &rule.targets {
            self.apply_target(rule, target, input).await.map(drop)?;
        }
        Ok(())
    }

    /// Adds the routes of a target, and returns its payload or its fault.
    async fn apply_target<'p>(
        &mut self,
        rule: &'p PlannedRule,
        target: &'p PlannedTarget,
        input: &'p Input<'_>,
    ) -> Result<Result<Cow<'p, str>, Fault>, RoutingError> {
        let planned = match target.input(self.routing.node).await {
            Ok(planned) => planned,
            Err(error) if error.is_temporary() => return Err(RoutingError::Unavailable),
            Err(_) => {
                let fault =
                    Fault::rejected("the target's input cannot be decrypted; put the target again");
                self.fail(&delivery(rule, target, input.json), &fault)
                    .await?;
                return Ok(Err(fault));
            }
        };
        let transform = |_| {
            planned
                .transform
                .apply(&input.for_transforms, &rule.arn, &rule.record.key.name)
        };
        let tests = TESTS_PER_ROUTE + input.tests() * planned.passes as u64;
        let (payload, fault) = match self.compute(tests, 1, transform).await?.remove(0) {
            Ok(payload) if input.late_ms > target.tick_age_max_ms => (payload, Fault::Expired),
            Ok(payload) if input.is_forwarded && target.address.kind == TargetKind::Bus => {
                (payload, Fault::ThirdHop)
            }
            Ok(payload) => {
                let mut delivery = delivery(rule, target, &payload);
                let group;
                if let Some(path) = target.message_group_path.as_ref().filter(|_| {
                    self.routing
                        .node
                        .catalogue()
                        .formats()
                        .supports(Feature::ExtendedForms)
                }) {
                    group = self
                        .compute(input.tests(), 1, |_| {
                            path.text(&input.for_transforms)
                                .ok()
                                .flatten()
                                .map(message_group)
                        })
                        .await?
                        .remove(0);
                    delivery.message_group = group.as_deref();
                }
                let fault = self.deliver(&delivery).await?;
                return Ok(fault.map_or(Ok(payload), Err));
            }
            Err(TransformError::InvalidJson(payload)) => (payload.into(), Fault::InvalidJson),
            Err(TransformError::TooLarge) => (
                input.json.into(),
                Fault::rejected("the transformed input is too large"),
            ),
        };
        self.fail(&delivery(rule, target, &payload), &fault).await?;
        Ok(Err(fault))
    }
}

/// Each tenant is one receiver. So is each bus, because its rules are applied later.
fn has_several_receivers<'a>(mut targets: impl Iterator<Item = &'a PlannedTarget>) -> bool {
    let Some(first) = targets.next() else {
        return false;
    };
    targets.any(|target| {
        target.address.tenant != first.address.tenant || target.address.kind == TargetKind::Bus
    })
}

/// A value that is no valid `MessageGroupId` gets a group all the same.
fn message_group(value: String) -> String {
    match is_message_group(&value) {
        true => value,
        false => hex::encode(Sha256::digest(value)),
    }
}

fn delivery<'a>(
    rule: &'a PlannedRule,
    target: &'a PlannedTarget,
    payload: &'a str,
) -> Delivery<'a> {
    Delivery {
        id: target.id,
        sender: Sender {
            arn: &rule.arn,
            is_schedule: false,
        },
        target: &target.address,
        dead_letter: target.dead_letter.as_ref(),
        payload,
        message_group: target.message_group.as_deref(),
        call: None,
    }
}
