//! `CreateSchedule` and `UpdateSchedule`.

use hikyaku_aws::error::AwsError;
use hikyaku_delivery::address::Address;
use hikyaku_delivery::records::facts_of;
use hikyaku_delivery::routing::{Sender, check_invocation};
use hikyaku_delivery::tick_or_removal;
use hikyaku_events::event::condition_keys;
use hikyaku_queue::{Name, PutTimer, Timer, TimerCondition, TimerError};
use hikyaku_scheduler::action::Action;
use hikyaku_scheduler::arn::ScheduleArn;
use hikyaku_scheduler::error::{ErrorCode, SchedulerError};
use hikyaku_scheduler::invocation::Invocation;
use hikyaku_scheduler::schedule::Schedule;
use hikyaku_scheduler::target::TargetKind;
use hikyaku_scheduler::timetable::Timetable;
use serde_json::{Value, json};

use super::call::Call;
use super::errors::{of_call, over_limit};
use crate::auth::targets::{check_may_send, role_may_not_send};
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
    check(call, arn, &schedule).await?;
    let written = json!({"ScheduleArn": arn.to_string()});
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
        let old = stored
            .as_ref()
            .and_then(|stored| Schedule::decode(&stored.definition).ok());
        let timer = stored.map(|stored| stored.timer);
        let is_retry = timer.as_ref().is_some_and(|timer| {
            timer.is_enabled == is_enabled
                && (old.as_ref().is_some_and(|old| schedule.repeats(old))
                    || timer
                        .digest()
                        .is_some_and(|digest| digest == schedule.digest()))
        });
        if is_retry {
            return if is_new {
                Err(exists(&arn.name))
            } else {
                Ok(written)
            };
        }
        let condition = timer.as_ref().map_or(TimerCondition::Absent, |timer| {
            TimerCondition::Version(timer.version)
        });
        let previous = timer.as_ref().filter(|timer| !timer.is_tombstone());
        match previous {
            None if is_new => {
                let admitted = call.node.admit_schedule(call.tenant.id).await;
                _creation = admitted.map_err(|limit| over_limit(limit, "schedules"))?;
            }
            None => return Err(SchedulerError::no_schedule(&arn.name)),
            Some(timer) if is_new || expected.is_some_and(|version| version != timer.version) => {
                return Err(exists(&arn.name));
            }
            Some(timer) => {
                schedule.created_ms = old.as_ref().map_or(now_ms, |old| old.created_ms);
                // A schedule that is enabled again restarts its rate, like a rule.
                if let Some(old) = old.as_ref().filter(|_| timer.is_enabled) {
                    schedule.keep_phase_of(old);
                }
            }
        }
        let timetable = schedule.timetable(arn)?;
        let next_ms = previous.and_then(|timer| next_tick_ms(timer, old.as_ref(), arn));
        let waiting = next_ms.filter(|tick_ms| *tick_ms <= now_ms);
        let last_fired_ms = previous.and_then(|timer| timer.last_tick_ms);
        // An update keeps a tick that waits, for example in its flexible window, if the new definition has it too.
        let first = waiting
            .and_then(|tick_ms| timetable.at(tick_ms, now_ms))
            .or_else(|| timetable.first(now_ms, last_fired_ms));
        let definition = schedule.encode();
        let put = PutTimer {
            key: arn.name.clone(),
            condition,
            size_bytes: (arn.name.len() + definition.len()) as u32,
            is_enabled,
            next: tick_or_removal(call.node, &schedule, is_enabled, first),
            last_tick_ms: None,
        };
        let growth = old.map_or(put.size_bytes, |old| {
            schedule.own_bytes().saturating_sub(old.own_bytes()) as u32
        });
        admit_growth(call, growth).await?;
        let stored = call
            .delivery
            .put_timer(&group, put, definition.into())
            .await;
        match stored.map_err(of_call)? {
            Ok(()) => {
                warn_if_tick_is_omitted(call, arn, &timetable, now_ms);
                return Ok(written);
            }
            Err(TimerError::Exists) => return Err(exists(&arn.name)),
            Err(TimerError::NotFound | TimerError::Changed | TimerError::TooMany) => {}
        }
    }
    Err(AwsError::throttled().into())
}

/// Rejects a schedule whose ticks the caller could not send itself.
async fn check(
    call: &Call<'_>,
    arn: &ScheduleArn,
    schedule: &Schedule,
) -> Result<(), SchedulerError> {
    let samples = schedule.check_target(arn, call.accepted_regions)?;
    let sender = Sender {
        arn: &arn.to_string(),
        is_schedule: true,
    };
    for sample in &samples {
        check_invocation(schedule, sample).map_err(|cause| invalid_input(&cause))?;
        let keys = sample
            .event
            .as_ref()
            .map(|event| condition_keys(&event.source, &event.detail_type));
        let keys = keys.unwrap_or_default();
        call.decide(|| check_may_send(call, sender, &sample.destination_arn, &keys))
            .await?;
        check_own_topic(call, arn, sample)?;
        call.decide(|| warn_if_role_is_exceeded(call, arn, &schedule.target.role_arn, sample))
            .await;
    }
    if let Some(queue) = &schedule.target.dead_letter_arn {
        check_may_send(call, sender, queue, &[])?;
        call.warn_if_dead_letter_queue_is_missing(sender.arn, queue);
    }
    if schedule.is_extended(&samples) {
        call.require_extended_forms(
            "this expression, time zone or target",
            SchedulerError::validation,
        )
        .await?;
    }
    Ok(())
}

/// Checks a message against the settings of the caller's FIFO topic, if that exists already.
fn check_own_topic(
    call: &Call<'_>,
    arn: &ScheduleArn,
    sample: &Invocation,
) -> Result<(), SchedulerError> {
    let own = Address::parse(&sample.destination_arn)
        .filter(|topic| topic.kind == TargetKind::Topic && topic.account == call.tenant.account);
    let Some(topic) = own
        .and_then(|topic| topic.find(call.node.catalogue()))
        .filter(|topic| topic.is_fifo())
    else {
        return Ok(());
    };
    if sample.deduplication_id.is_none() && !facts_of(&topic).deduplicates_by_content {
        return Err(invalid_input(
            "the topic needs a MessageDeduplicationId or ContentBasedDeduplication",
        ));
    }
    if topic.options().history_seconds.is_some() && call.delivery.log_limit.allows(topic.tenant) {
        tracing::warn!(schedule = %arn, topic = sample.destination_arn, "the archive of a topic does not get the ticks of schedules");
    }
    Ok(())
}

fn warn_if_role_is_exceeded(call: &Call<'_>, arn: &ScheduleArn, role: &str, sample: &Invocation) {
    if role_may_not_send(call, role, &sample.destination_arn)
        && call.delivery.log_limit.allows(call.tenant.id)
    {
        tracing::warn!(schedule = %arn, role, destination = sample.destination_arn, "a schedule sends where its role may not, because RoleArn is only stored; restrict whoever writes it, or deny it in the target's policy");
    }
}

fn warn_if_tick_is_omitted(call: &Call<'_>, arn: &ScheduleArn, timetable: &Timetable, now_ms: u64) {
    if let Some(local_time) = timetable.first_omitted(now_ms)
        && call.delivery.log_limit.allows(call.tenant.id)
    {
        tracing::warn!(schedule = %arn, %local_time, "a schedule will skip a tick, because a clock change omits its time");
    }
}

fn invalid_input(cause: &str) -> SchedulerError {
    SchedulerError::validation(format!(
        "Invalid Input for the target: {}.",
        cause.trim_end_matches('.')
    ))
}

/// The next tick of a stored schedule. After a correction of the clocks, its leader may not have computed that tick yet.
fn next_tick_ms(timer: &Timer, schedule: Option<&Schedule>, arn: &ScheduleArn) -> Option<u64> {
    let next = timer.next.filter(|_| timer.is_enabled)?;
    if let Some(schedule) = schedule
        && let Some(start_ms) = next.corrected_start_ms(schedule.modified_ms)
    {
        let first = schedule
            .timetable(arn)
            .ok()?
            .first(start_ms, timer.last_tick_ms)?;
        return Some(first.tick_ms);
    }
    Some(next.at_ms)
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
