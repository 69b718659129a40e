//! `GetQueueUrl`: finds a queue's URL by its name.

use hikyaku_aws::arn::AccountId;
use hikyaku_aws::protocol::members::{Text, required};
use serde::{Deserialize, Serialize};

use crate::envelope::Envelope;
use crate::error::SqsError;
use crate::queue_name::QueueName;
use crate::queue_url::QueueRef;
use crate::target::{ActionRequest, Target};

#[derive(Debug, Deserialize)]
pub(crate) struct WireGetQueueUrl<'a> {
    #[serde(borrow, rename = "QueueName")]
    queue_name: Option<Text<'a>>,
    #[serde(borrow, rename = "QueueOwnerAWSAccountId")]
    owner: Option<Text<'a>>,
}

/// The request.
#[derive(Debug)]
pub struct GetQueueUrl {
    /// The queue asked for; its account is the owner given, if one was.
    pub queue: QueueRef,
}

impl<'a> ActionRequest<'a> for GetQueueUrl {
    type Members = WireGetQueueUrl<'a>;

    fn read(members: WireGetQueueUrl<'a>, _: Envelope<'a>) -> Result<Self, SqsError> {
        let name = required("QueueName", members.queue_name.as_ref())?;
        let account = match members.owner.as_deref().filter(|owner| !owner.is_empty()) {
            Some(owner) => {
                Some(AccountId::try_new(owner).ok_or_else(SqsError::queue_does_not_exist)?)
            }
            None => None,
        };
        // A name that no queue can have is one of a queue that does not exist.
        let name = QueueName::try_new(name).ok_or_else(SqsError::queue_does_not_exist)?;
        Ok(Self {
            queue: QueueRef { account, name },
        })
    }

    fn target(&self) -> Target<'_> {
        Target::Queue(&self.queue)
    }
}

/// The answer.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct GetQueueUrlResponse {
    /// The URL of the queue.
    pub queue_url: String,
}
