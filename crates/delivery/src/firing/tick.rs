//! Interprets a due timer: what it sends, and when it fires next.

use crate::StoredTimer;
use hikyaku_cluster::Node;
use hikyaku_metadata::{QueueRecord, QueueRole, RuleRecord};
use hikyaku_queue::{AfterTick, Feature, Tick};
use hikyaku_scheduler::catch_up::CatchUp;
use hikyaku_scheduler::schedule::Schedule;
use hikyaku_scheduler::timetable;

use super::rule_timers;
use crate::routing::{Routed, Routing, RoutingError};

/// How long the first tick of a rule waits for the rule's first target, which takes another request, and how often it looks.
const FIRST_TARGET_WAIT_MS: u64 = 60_000;
const FIRST_TARGET_PAUSE_MS: u64 = 1_000;

/// A tick of a schedule or a rule.
pub(super) struct DueTick<'a> {
    name: &'a str,
    /// `None` if nothing is sent.
    pub fires: Option<CatchUp>,
    /// How late it is, beyond its flexible window.
    pub late_ms: u64,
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

/// The next step of a schedule's timer: its tick, or else the removal at its end, if that applies.
pub fn tick_or_removal(
    node: &Node,
    schedule: &Schedule,
    is_enabled: bool,
    tick: Option<timetable::Tick>,
) -> Option<Tick> {
    let removal = schedule
        .removed_at_ms()
        .filter(|_| (!is_enabled || tick.is_none()) && has_level(node));
    removal.map(Tick::removal).or(tick.map(|tick| Tick {
        at_ms: tick.tick_ms,
        due_ms: tick.due_ms,
    }))
}

fn has_level(node: &Node) -> bool {
    node.catalogue().formats().supports(Feature::TimerEndings)
}

impl<'a> DueTick<'a> {
    /// The following tick is computed from this one, so a delay shifts none. `now_ms` only skips those that are too late.
    pub fn of(
        node: &Node,
        source: &QueueRecord,
        stored: &'a StoredTimer,
        tick: Tick,
        now_ms: u64,
    ) -> Result<Self, TickError> {
        let name = &*stored.timer.key;
        if stored.timer.is_tombstone() {
            return Ok(Self::silent(name, AfterTick::Delete));
        }
        if source.role() == QueueRole::Bus {
            let rule = node.catalogue().rule(source.descriptor.id, name);
            let due = rule.and_then(|rule| Self::of_rule(node, &rule, stored, tick, now_ms));
            return due.ok_or(TickError::RuleChanged);
        }
        let schedule = Schedule::decode(&stored.definition).map_err(|_| TickError::Unreadable)?;
        let arn = schedule.arn(&source.tenant.to_string(), source.own_name(), name);
        let timetable = schedule
            .timetable(&arn)
            .map_err(|_| TickError::Unreadable)?;
        let next_after = |after_ms| {
            tick_or_removal(
                node,
                &schedule,
                stored.timer.is_enabled,
                timetable.after(after_ms),
            )
        };
        if tick.is_removal() && schedule.removed_at_ms() <= Some(now_ms) {
            return Ok(Self::silent(name, AfterTick::Delete));
        }
        if let Some(start_ms) = tick.corrected_start_ms(schedule.modified_ms) {
            let first = timetable.first(start_ms, stored.timer.last_tick_ms);
            let next = tick_or_removal(node, &schedule, true, first);
            return Ok(Self::silent(name, AfterTick::Reschedule { next }));
        }
        // The wall clocks were set back.
        if tick.at_ms > now_ms {
            return Ok(Self::silent(
                name,
                AfterTick::Reschedule {
                    next: next_after(now_ms),
                },
            ));
        }
        let fires = timetable.catch_up(tick.at_ms, now_ms);
        let retried_until_ms = schedule
            .retried_until_ms()
            .filter(|until_ms| now_ms < *until_ms && has_level(node));
        let then = match (timetable.after(fires.tick_ms), retried_until_ms) {
            (None, None) if schedule.deletes_after_completion => AfterTick::Delete,
            (None, Some(until_ms)) if schedule.deletes_after_completion => AfterTick::Bury {
                until_ms,
                digest: schedule.digest(),
            },
            (next, _) => advance(node, fires, tick_or_removal(node, &schedule, true, next)),
        };
        Ok(Self {
            name,
            fires: Some(fires),
            late_ms: (now_ms - fires.tick_ms).saturating_sub(schedule.window_ms()),
            schedule: Some(schedule),
            then,
        })
    }

    /// `None` if the timer is not that of this rule.
    fn of_rule(
        node: &Node,
        rule: &RuleRecord,
        stored: &'a StoredTimer,
        tick: Tick,
        now_ms: u64,
    ) -> Option<Self> {
        let tick_ms = tick.at_ms;
        let name = &*stored.timer.key;
        let schedule = rule_timers::active_schedule(rule)
            .filter(|schedule| rule_timers::definition(schedule) == stored.definition)?;
        let tick_after = rule_timers::ticks_of(schedule);
        // The wall clocks were set back.
        if tick_ms > now_ms {
            let start_ms = tick
                .corrected_start_ms(schedule.since_ms)
                .map_or(now_ms, |start_ms| {
                    start_ms.max(stored.timer.last_tick_ms.unwrap_or(0))
                });
            return Some(Self::silent(
                name,
                AfterTick::Reschedule {
                    next: tick_after(start_ms).map(Tick::at),
                },
            ));
        }
        if tick_ms <= schedule.since_ms
            && rule.targets.is_empty()
            && now_ms - tick_ms < FIRST_TARGET_WAIT_MS
        {
            return Some(Self::silent(
                name,
                AfterTick::Postpone {
                    due_ms: now_ms + FIRST_TARGET_PAUSE_MS,
                },
            ));
        }
        let fires = CatchUp::of(tick_ms, now_ms, 0, &tick_after);
        Some(Self {
            name,
            fires: Some(fires),
            late_ms: now_ms - fires.tick_ms,
            schedule: None,
            then: advance(node, fires, tick_after(fires.tick_ms).map(Tick::at)),
        })
    }

    fn silent(name: &'a str, then: AfterTick) -> Self {
        Self {
            name,
            fires: None,
            late_ms: 0,
            schedule: None,
            then,
        }
    }

    /// Its payloads and their destinations.
    pub async fn route(&self, routing: &Routing<'_>) -> Result<Routed, RoutingError> {
        let Some(CatchUp { tick_ms, .. }) = self.fires else {
            return Ok(Routed::default());
        };
        match &self.schedule {
            Some(schedule) => {
                routing
                    .schedule_tick(self.name, schedule, tick_ms, self.late_ms)
                    .await
            }
            None => routing.rule_tick(self.name, tick_ms, self.late_ms).await,
        }
    }
}

fn advance(node: &Node, fires: CatchUp, next: Option<Tick>) -> AfterTick {
    let CatchUp {
        tick_ms: fired_ms,
        skipped,
    } = fires;
    match skipped > 0 && has_level(node) {
        true => AfterTick::CatchUp {
            fired_ms,
            next,
            skipped,
        },
        false => AfterTick::Advance { fired_ms, next },
    }
}
