//! Validates a schedule without storing it.

use hikyaku_aws::protocol::Input;

use crate::action::Action;
use crate::error::SchedulerError;
use crate::request::{Operation, Request};

/// Checks the members of `CreateSchedule`, given as one JSON object, as far as they depend on no stored state.
pub fn check_schedule(
    json: &str,
    region: &str,
    account: &str,
    now_ms: u64,
) -> Result<(), SchedulerError> {
    let request = Request::parse(Action::CreateSchedule, Input::Json(json.as_bytes()), None)?;
    let Operation::PutSchedule {
        name, mut schedule, ..
    } = request.operation
    else {
        unreachable!("the action determines the operation");
    };
    schedule.region = region.to_owned();
    (schedule.created_ms, schedule.modified_ms) = (now_ms, now_ms);
    let arn = schedule.arn(account, &request.group.unwrap_or_default(), &name);
    schedule.check(&arn, None).map(drop)
}
