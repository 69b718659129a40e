//! `AddPermission`: adds a statement to the queue's policy.

use hikyaku_delivery::policies;
use hikyaku_sqs::actions::add_permission::AddPermission;
use hikyaku_sqs::error::SqsError;

use crate::services::sqs::actions::queue_policy;
use crate::services::sqs::call::{Call, NO_OUTPUT};

pub(super) async fn run(request: AddPermission<'_>, call: &Call<'_>) -> Result<Vec<u8>, SqsError> {
    let edited = queue_policy::edit(call, &request.queue, |queue| {
        let permission = request.check()?;
        permission.add_to(policies::of_record(queue), &call.arn_of(queue))
    });
    edited.await?;
    Ok(NO_OUTPUT)
}
