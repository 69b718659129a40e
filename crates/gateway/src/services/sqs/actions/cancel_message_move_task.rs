//! `CancelMessageMoveTask`: stops a running move task. Messages that were moved stay where they are.

use hikyaku_cluster::ControlError;
use hikyaku_metadata::{CancelMoveTask, CancelMoveTaskError};
use hikyaku_queue::MoveTaskId;
use hikyaku_sqs::actions::cancel_message_move_task::{
    CancelMessageMoveTask, CancelMessageMoveTaskResponse,
};
use hikyaku_sqs::error::SqsError;

use crate::services::sqs::call::{Call, of_resource};
use crate::services::sqs::errors;

pub(super) async fn run(
    request: CancelMessageMoveTask,
    call: &Call<'_>,
) -> Result<Vec<u8>, SqsError> {
    let source = call.find_queue(&request.source).await;
    let source = source.map_err(|error| of_resource("SourceArn", error))?;
    let cancel = CancelMoveTask {
        queue: source.descriptor.id,
        task: MoveTaskId(u128::from_be_bytes(request.task)),
    };
    let moved = match call.node.cancel_move_task(cancel).await {
        Ok(moved) => moved,
        Err(ControlError::Refused(CancelMoveTaskError::NoSuchTask(_))) => {
            return Err(SqsError::task_does_not_exist());
        }
        Err(ControlError::Refused(CancelMoveTaskError::NotRunning(_))) => {
            return Err(SqsError::task_does_not_run());
        }
        Err(ControlError::Unavailable(unavailable)) => {
            return Err(errors::of_control(unavailable));
        }
    };
    Ok(call.answer(&CancelMessageMoveTaskResponse {
        approximate_number_of_messages_moved: moved,
    }))
}
