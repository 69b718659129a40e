//! `RemovePermission`: removes a statement from the queue's policy, and the policy with its last statement.

use hikyaku_delivery::policies;
use hikyaku_sqs::actions::remove_permission::RemovePermission;
use hikyaku_sqs::error::SqsError;

use crate::services::sqs::actions::queue_policy;
use crate::services::sqs::call::{Call, NO_OUTPUT};

pub(super) async fn run(
    request: RemovePermission<'_>,
    call: &Call<'_>,
) -> Result<Vec<u8>, SqsError> {
    let edited = queue_policy::edit(call, &request.queue, |queue| {
        let label = request.check()?;
        let left = label.remove_from(policies::of_record(queue))?;
        Ok(left.unwrap_or_default())
    });
    edited.await?;
    Ok(NO_OUTPUT)
}
