//! Audits the changes of groups and of recurring schedules. One-time schedules come by the million, like messages, and
//! would push all other records out of the log.

use hikyaku_records::{AuditRule, AuditTrail};
use hikyaku_scheduler::action::Action;
use hikyaku_scheduler::error::SchedulerError;
use hikyaku_scheduler::invocation::Invocation;
use hikyaku_scheduler::request::{Operation, Request};
use hikyaku_scheduler::schedule::Schedule;

use super::call::Call;
use super::schedules;
use crate::audit::{set_list, trail};

fn rule(action: Action) -> Option<AuditRule> {
    match action {
        Action::DeleteSchedule | Action::DeleteScheduleGroup => Some(AuditRule::Always),
        Action::CreateSchedule
        | Action::CreateScheduleGroup
        | Action::TagResource
        | Action::UntagResource
        | Action::UpdateSchedule => Some(AuditRule::Buffered),
        Action::GetSchedule
        | Action::GetScheduleGroup
        | Action::ListScheduleGroups
        | Action::ListSchedules
        | Action::ListTagsForResource => None,
    }
}

/// Records a request that could not be parsed.
pub(super) fn malformed(call: &Call<'_>, error: &SchedulerError) {
    if rule(call.action).is_some() {
        trail(call, call.action.label()).finish_now(error.code.shape().name);
    }
}

/// Records a request that was not authorised.
pub(super) async fn denied(request: &Request, call: &Call<'_>, error: &SchedulerError) {
    if rule(call.action).is_some() {
        described(request, call)
            .finish(error.code.shape().name)
            .await;
    }
}

/// The trail of an authorised request, if it is audited.
pub(super) async fn trail_of(
    request: &Request,
    call: &Call<'_>,
) -> Result<Option<(AuditTrail, AuditRule)>, SchedulerError> {
    let is_audited = match &request.operation {
        Operation::PutSchedule { schedule, .. } if !schedule.is_one_time() => true,
        Operation::PutSchedule { .. } if call.action == Action::CreateSchedule => false,
        Operation::PutSchedule { name, .. } | Operation::DeleteSchedule { name } => {
            schedules::find(call, name).await?.is_some_and(|stored| {
                !Schedule::decode(&stored.definition).is_ok_and(|schedule| schedule.is_one_time())
            })
        }
        _ => true,
    };
    let rule = rule(call.action).filter(|_| is_audited);
    Ok(rule.map(|rule| (described(request, call), rule)))
}

fn described(request: &Request, call: &Call<'_>) -> AuditTrail {
    let mut trail = trail(call, call.action.label());
    let record = &mut trail.record;
    set_list(
        record,
        "schedule_group",
        request.group.as_deref().into_iter(),
    );
    set_list(record, "schedule", request.schedule_name().into_iter());
    set_list(
        record,
        "tags",
        request.tags().into_iter().map(|(key, _)| key),
    );
    if let Operation::PutSchedule {
        name,
        schedule,
        is_enabled,
    } = &request.operation
    {
        record.set_detail("expression", &schedule.expression);
        // A universal target names its queue or topic in the input.
        let arn = call.schedule_arn(request.group.as_deref().unwrap_or_default(), name);
        let sample = Invocation::new(schedule, &arn, 0);
        let target = sample.as_ref().map(|sample| &sample.destination_arn);
        record.set_detail("target", target.unwrap_or(&schedule.target.arn));
        if let Some(queue) = &schedule.target.dead_letter_arn {
            record.set_detail("dead_letter_queue", queue);
        }
        record.set_detail("state", if *is_enabled { "ENABLED" } else { "DISABLED" });
    }
    trail
}
