//! `ResumeSubscription`. An HTTP subscription is paused while its buffer is.

use hikyaku_admin_api::topics::ResumeSubscription;
use hikyaku_metadata::PauseQueue;
use hikyaku_sns::action::Action;
use hikyaku_sqs::error::{ErrorCode, SqsError};

use super::error::of_operation;
use super::topics::{select_subscription, to_admin_error};
use crate::services::sns::call::Call;

pub(super) async fn resume(
    request: ResumeSubscription,
    mut call: Call<'_>,
) -> Result<(), SqsError> {
    let selected = select_subscription(&mut call, Action::SetSubscriptionAttributes, &request.arn);
    selected.await.map_err(to_admin_error)?;
    let subscription = call.subscription().map_err(to_admin_error)?;
    let Some(buffer) = call.node.catalogue().buffer_of(subscription) else {
        return Ok(());
    };
    if buffer.is_restoring() {
        return Err(SqsError::new(
            ErrorCode::UnsupportedOperation,
            "The subscription cannot be resumed until its restore ends.",
        ));
    }
    let change = PauseQueue {
        queue: buffer.descriptor.id,
        message_group: None,
        paused: false,
    };
    call.node.pause_queue(change).await.map_err(of_operation)
}
