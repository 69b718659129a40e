//! `CancelMessageMoveTask`: stops a running move of dead letters.

use hikyaku_aws::protocol::members::{Text, required};
use serde::{Deserialize, Serialize};

use crate::envelope::Envelope;
use crate::error::SqsError;
use crate::move_task::{TaskHandle, queue_here};
use crate::queue_url::QueueRef;
use crate::target::{ActionRequest, Target};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct WireCancelMessageMoveTask<'a> {
    #[serde(borrow)]
    task_handle: Option<Text<'a>>,
}

/// The request; the cluster checks whether there is such a task.
#[derive(Debug)]
pub struct CancelMessageMoveTask {
    /// The dead-letter queue.
    pub source: QueueRef,
    /// The id of its task.
    pub task: [u8; 16],
}

impl<'a> ActionRequest<'a> for CancelMessageMoveTask {
    type Members = WireCancelMessageMoveTask<'a>;

    fn read(
        members: WireCancelMessageMoveTask<'a>,
        envelope: Envelope<'a>,
    ) -> Result<Self, SqsError> {
        let handle = required("TaskHandle", members.task_handle.as_ref())?;
        let handle = TaskHandle::try_parse(handle).ok_or_else(SqsError::invalid_task_handle)?;
        Ok(Self {
            source: queue_here("SourceArn", handle.source, envelope)?,
            task: handle.task,
        })
    }

    fn target(&self) -> Target<'_> {
        Target::SourceArn(&self.source)
    }
}

/// The answer.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CancelMessageMoveTaskResponse {
    /// The messages that had been moved, about.
    pub approximate_number_of_messages_moved: u64,
}
