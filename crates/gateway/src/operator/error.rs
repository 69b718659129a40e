//! The errors of an operator's changes, as the admin port returns them.

use hikyaku_cluster::{ControlError, OperateError};
use hikyaku_metadata::PauseQueueError;
use hikyaku_sqs::error::{ErrorCode, SqsError};

use crate::services::sqs::errors;

/// The error for a change that the cluster rejected or did not confirm.
pub(super) fn of_operation(error: OperateError) -> SqsError {
    match error {
        OperateError::EarlierMember => SqsError::new(
            ErrorCode::UnsupportedOperation,
            "A cluster member runs an older release that does not support this operation. Upgrade it, or \
             decommission it if it is lost; `hikyaku cluster finalize --dry-run` lists such members.",
        ),
        OperateError::OlderLeader(partition) => SqsError::new(
            ErrorCode::UnsupportedOperation,
            format!(
                "The leader of partition {partition} runs a release that does not support this operation. Upgrade \
                 all nodes."
            ),
        ),
        OperateError::Control(ControlError::Refused(refusal)) => match refusal {
            PauseQueueError::NoSuchQueue(_) => SqsError::queue_does_not_exist(),
            PauseQueueError::NoFifoQueue | PauseQueueError::TooManyGroups => {
                SqsError::invalid_value_for("MessageGroupId", &refusal.to_string())
            }
        },
        OperateError::Control(ControlError::Unavailable(error)) => errors::of_control(error),
        OperateError::Call(error) => errors::of_call(error),
    }
}
