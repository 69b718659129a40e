//! `StartMessageMoveTask`: moves the messages of a dead-letter queue back.

use hikyaku_aws::protocol::members::{Integer, Text};
use serde::{Deserialize, Serialize};

use crate::envelope::Envelope;
use crate::error::SqsError;
use crate::move_task::{MoveRate, queue_of_arn};
use crate::queue_url::QueueRef;
use crate::target::{ActionRequest, Target};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct WireStartMessageMoveTask<'a> {
    #[serde(borrow)]
    source_arn: Option<Text<'a>>,
    #[serde(borrow)]
    destination_arn: Option<Text<'a>>,
    max_number_of_messages_per_second: Option<Integer>,
}

/// The request, checked as far as it does not depend on queues.
#[derive(Debug)]
pub struct StartMessageMoveTask {
    /// The dead-letter queue.
    pub source: QueueRef,
    /// The queue that all messages go to; `None`: each goes to the queue whose dead letter it is.
    pub destination: Option<QueueRef>,
    /// The rate; `None` leaves it to the service.
    pub rate: Option<MoveRate>,
}

impl<'a> ActionRequest<'a> for StartMessageMoveTask {
    type Members = WireStartMessageMoveTask<'a>;

    fn read(
        members: WireStartMessageMoveTask<'a>,
        envelope: Envelope<'a>,
    ) -> Result<Self, SqsError> {
        let destination = members.destination_arn.as_ref();
        let rate = members.max_number_of_messages_per_second;
        Ok(Self {
            source: queue_of_arn("SourceArn", members.source_arn.as_ref(), envelope)?,
            destination: destination
                .map(|arn| queue_of_arn("DestinationArn", Some(arn), envelope))
                .transpose()?,
            rate: rate.map(MoveRate::parse).transpose()?,
        })
    }

    fn target(&self) -> Target<'_> {
        Target::SourceArn(&self.source)
    }
}

/// The answer.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct StartMessageMoveTaskResponse {
    /// The handle that cancels the task: see [`crate::move_task::TaskHandle`].
    pub task_handle: String,
}
