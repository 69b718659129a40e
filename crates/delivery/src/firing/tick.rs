//! Interprets a due timer: what it sends, and when it fires next.

use crate::StoredTimer;
use hikyaku_cluster::Node;
use hikyaku_metadata::{QueueRecord, QueueRole};
use hikyaku_queue::{AfterTick, Tick};
use hikyaku_scheduler::expression::resume_after;
use hikyaku_scheduler::schedule::Schedule;

use super::rule_timers;
use crate::routing::{Routed, Routing, RoutingError};

/// A tick of a schedule or a rule.
pub(super) struct DueTick<'a> {
    name: &'a str,
    tick_ms: u64,
    /// `None` for a rule.
    schedule: Option<Schedule>,
    pub then: AfterTick,
}

/// Why a due timer yields no tick.
pub(super) enum TickError {
    /// It is not the timer of the rule in this node's catalogue.
    RuleChanged,
    /// Its definition is corrupt, or has a time zone that this release lacks.
    Unreadable,
}

impl<'a> DueTick<'a> {
    /// The following tick is computed from this one, so a delay shifts none. `now_ms` only skips those that are too late.
    pub fn of(
        node: &Node,
        source: &QueueRecord,
        stored: &'a StoredTimer,
        tick_ms: u64,
        now_ms: u64,
    ) -> Result<Self, TickError> {
        let name = &*stored.timer.key;
        let fired_ms = tick_ms.min(now_ms);
        let (schedule, next) = if source.role() == QueueRole::Bus {
            let rule = node.catalogue().rule(source.descriptor.id, name);
            let schedule = rule.as_deref().and_then(rule_timers::active_schedule);
            let schedule =
                schedule.filter(|schedule| rule_timers::definition(schedule) == stored.definition);
            let schedule = schedule.ok_or(TickError::RuleChanged)?;
            (
                None,
                rule_timers::tick_after(schedule, resume_after(fired_ms, now_ms)),
            )
        } else {
            let schedule =
                Schedule::decode(&stored.definition).map_err(|_| TickError::Unreadable)?;
            let arn = schedule.arn(&source.tenant.to_string(), source.own_name(), name);
            let next = schedule
                .timetable(&arn)
                .map_err(|_| TickError::Unreadable)?
                .after(fired_ms, now_ms);
            (
                Some(schedule),
                next.map(|next| Tick {
                    at_ms: next.tick_ms,
                    due_ms: next.due_ms,
                }),
            )
        };
        let then = match (&schedule, next) {
            // The wall clocks were set back.
            _ if tick_ms > now_ms => AfterTick::Reschedule { next },
            (Some(schedule), None) if schedule.deletes_after_completion => AfterTick::Delete,
            _ => AfterTick::Advance {
                fired_ms: tick_ms,
                next,
            },
        };
        Ok(Self {
            name,
            tick_ms,
            schedule,
            then,
        })
    }

    /// Its payloads and their destinations.
    pub async fn route(&self, routing: &Routing<'_>) -> Result<Routed, RoutingError> {
        match &self.schedule {
            _ if matches!(self.then, AfterTick::Reschedule { .. }) => Ok(Routed::default()),
            Some(schedule) => {
                routing
                    .schedule_tick(self.name, schedule, self.tick_ms)
                    .await
            }
            None => routing.rule_tick(self.name, self.tick_ms).await,
        }
    }
}
