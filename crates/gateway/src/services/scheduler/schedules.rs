//! Reads and deletes one schedule, which is the timer with its name in its group.

use hikyaku_delivery::StoredTimer;
use hikyaku_queue::TimerCondition;
use hikyaku_scheduler::arn::ScheduleArn;
use hikyaku_scheduler::error::SchedulerError;
use hikyaku_scheduler::response;
use hikyaku_scheduler::schedule::Schedule;
use serde_json::{Value, json};

use super::call::Call;
use super::errors::of_call;

pub(super) async fn find(
    call: &Call<'_>,
    name: &str,
) -> Result<Option<StoredTimer>, SchedulerError> {
    match &call.granted {
        Some(group) => call.delivery.timer(group, name).await.map_err(of_call),
        None => Ok(None),
    }
}

pub(super) async fn get(call: &Call<'_>, arn: &ScheduleArn) -> Result<Value, SchedulerError> {
    let stored = find(call, &arn.name).await?;
    let stored = stored.ok_or_else(|| SchedulerError::no_schedule(&arn.name))?;
    let schedule = in_shown_region(call, Schedule::decode(&stored.definition)?);
    Ok(response::description(
        arn,
        &schedule,
        stored.timer.is_enabled,
    ))
}

/// A schedule with its destinations as the caller sees them.
pub(super) fn in_shown_region(call: &Call<'_>, mut schedule: Schedule) -> Schedule {
    let target = &mut schedule.target;
    for arn in target.dead_letter_arn.iter_mut().chain([&mut target.arn]) {
        *arn = call.in_shown_region(arn);
    }
    schedule
}

pub(super) async fn delete(call: &Call<'_>, name: &str) -> Result<Value, SchedulerError> {
    let missing = || SchedulerError::no_schedule(name);
    let group = call.granted.as_ref().ok_or_else(missing)?;
    let deleted = call
        .delivery
        .delete_timer(group, name, TimerCondition::Present);
    deleted.await.map_err(of_call)?.map_err(|_| missing())?;
    Ok(json!({}))
}
