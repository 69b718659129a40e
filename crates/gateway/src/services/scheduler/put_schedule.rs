//! `CreateSchedule` and `UpdateSchedule`.

use hikyaku_aws::error::AwsError;
use hikyaku_events::event::condition_keys;
use hikyaku_queue::{Name, PutTimer, Tick, Timer, TimerCondition, TimerError};
use hikyaku_scheduler::action::Action;
use hikyaku_scheduler::arn::ScheduleArn;
use hikyaku_scheduler::error::{ErrorCode, SchedulerError};
use hikyaku_scheduler::schedule::Schedule;
use hikyaku_scheduler::timetable::Timetable;
use serde_json::{Value, json};

use super::call::Call;
use super::errors::{of_call, over_limit};
use crate::auth::targets::check_may_send;
use crate::limits::quotas::{self, QuotaExceeded};

/// How often an update is tried while others replace the same schedule.
const ATTEMPTS: usize = 8;

/// An update is a conflict unless it replaces the `expected` version, if one is given.
pub(super) async fn run(
    call: &Call<'_>,
    arn: &ScheduleArn,
    given: Schedule,
    is_enabled: bool,
    expected: Option<Name>,
) -> Result<Value, SchedulerError> {
    let mut schedule = Schedule {
        region: call.region.to_owned(),
        base_url: call.base_url.to_owned(),
        ..given
    };
    check(call, arn, &schedule)?;
    let is_new = call.action == Action::CreateSchedule;
    if !is_new && call.granted.is_none() {
        return Err(SchedulerError::no_schedule(&arn.name));
    }
    let group = call.group_for_write(&arn.group).await?;
    for _ in 0..ATTEMPTS {
        // By this node's own clock, if that is wrong, the schedule would skip ticks or fire past ones.
        let found = call.delivery.timer_with_time(&group, &arn.name).await;
        let (stored, now_ms) = found.map_err(of_call)?;
        (schedule.created_ms, schedule.modified_ms) = (now_ms, now_ms);
        schedule.check_dates()?;
        let mut _creation = None;
        let previous = match stored {
            None if is_new => {
                let admitted = call.node.admit_schedule(call.tenant.id).await;
                _creation = admitted.map_err(|limit| over_limit(limit, "schedules"))?;
                None
            }
            None => return Err(SchedulerError::no_schedule(&arn.name)),
            Some(stored) => {
                if is_new || expected.is_some_and(|version| version != stored.timer.version) {
                    return Err(exists(&arn.name));
                }
                schedule.created_ms =
                    Schedule::decode(&stored.definition).map_or(now_ms, |old| old.created_ms);
                Some(stored.timer)
            }
        };
        let (previous, definition) = (previous.as_ref(), schedule.encode());
        let put = PutTimer {
            key: arn.name.clone(),
            condition: previous.map_or(TimerCondition::Absent, |timer| {
                TimerCondition::Version(timer.version)
            }),
            size_bytes: (arn.name.len() + definition.len()) as u32,
            is_enabled,
            next: first_tick(&schedule.timetable(arn)?, previous, now_ms),
            last_tick_ms: None,
        };
        let previous_bytes = previous.map_or(0, |timer| timer.size_bytes);
        admit_growth(call, put.size_bytes.saturating_sub(previous_bytes)).await?;
        let stored = call
            .delivery
            .put_timer(&group, put, definition.into())
            .await;
        match stored.map_err(of_call)? {
            Ok(()) => return Ok(json!({"ScheduleArn": arn.to_string()})),
            Err(TimerError::Exists) => return Err(exists(&arn.name)),
            Err(TimerError::NotFound | TimerError::Changed | TimerError::TooMany) => {}
        }
    }
    Err(AwsError::throttled().into())
}

/// Rejects a schedule whose ticks the caller could not send itself.
fn check(call: &Call<'_>, arn: &ScheduleArn, schedule: &Schedule) -> Result<(), SchedulerError> {
    let sample = schedule.check_target(arn, call.accepted_regions)?;
    let event = schedule.target.event.as_ref();
    let keys = event.map(|event| condition_keys(&event.source, &event.detail_type));
    check_may_send(call, &sample.destination_arn, &keys.unwrap_or_default())?;
    if let Some(queue) = &schedule.target.dead_letter_arn {
        check_may_send(call, queue, &[])?;
    }
    Ok(())
}

/// An update keeps a tick that waits, for example in its flexible window, if the new definition has it too.
fn first_tick(timetable: &Timetable, previous: Option<&Timer>, now_ms: u64) -> Option<Tick> {
    let next = previous
        .filter(|timer| timer.is_enabled)
        .and_then(|timer| timer.next);
    let waiting = next
        .filter(|tick| tick.at_ms <= now_ms)
        .and_then(|tick| timetable.at(tick.at_ms));
    let last_fired_ms = previous.and_then(|timer| timer.last_tick_ms);
    let tick = waiting.or_else(|| timetable.first(now_ms, last_fired_ms))?;
    Some(Tick {
        at_ms: tick.tick_ms,
        due_ms: tick.due_ms,
    })
}

/// Only growth counts, so that a tenant at its storage limit can still disable a schedule.
async fn admit_growth(call: &Call<'_>, bytes: u32) -> Result<(), SchedulerError> {
    if bytes == 0 {
        return Ok(());
    }
    let sizes = std::iter::once(u64::from(bytes));
    match quotas::admit_messages(call, call.tenant.id, sizes)
        .await
        .pop()
    {
        Some(Err(QuotaExceeded::StoredBytes(quota) | QuotaExceeded::Queues(quota))) => {
            Err(over_limit(quota.value, "stored bytes"))
        }
        Some(Ok(())) | None => Ok(()),
    }
}

fn exists(name: &str) -> SchedulerError {
    SchedulerError::new(
        ErrorCode::Conflict,
        format!("Schedule {name} already exists."),
    )
}
