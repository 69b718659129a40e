//! `PauseQueue` and `ResumeQueue`.

use hikyaku_admin_api::operations::{PauseQueue, PauseTarget, ResumeQueue};
use hikyaku_sqs::error::{ErrorCode, SqsError};

use super::call::Call;
use super::{Handler, of_operation};

impl Handler for PauseQueue {
    async fn handle(self, call: &Call<'_>) -> Result<(), SqsError> {
        set_paused(self.0, true, call).await
    }
}

impl Handler for ResumeQueue {
    async fn handle(self, call: &Call<'_>) -> Result<(), SqsError> {
        set_paused(self.0, false, call).await
    }
}

async fn set_paused(target: PauseTarget, paused: bool, call: &Call<'_>) -> Result<(), SqsError> {
    let queue = call.read_queue(&target.queue_url).await?;
    if let Some(backup) = queue.restoring_from()
        && target.message_group_id.is_none()
    {
        return Err(SqsError::new(
            ErrorCode::UnsupportedOperation,
            format!(
                "The queue cannot be paused or resumed until its restore ends. If that was interrupted, run it again with \
                 `--backup {backup}`, or delete the queue."
            ),
        ));
    }
    let change = hikyaku_metadata::PauseQueue {
        queue: queue.descriptor.id,
        message_group: target.message_group_id,
        paused,
    };
    call.node.pause_queue(change).await.map_err(of_operation)
}
