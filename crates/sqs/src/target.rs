//! What a request is about, and the form of all those about one queue.

use hikyaku_aws::protocol::members::Text;
use serde::Deserialize;

use crate::envelope::Envelope;
use crate::error::SqsError;
use crate::queue_name::QueueName;
use crate::queue_url::QueueRef;

/// The queue or queues that a request names.
#[derive(Clone, Copy, Debug)]
pub enum Target<'r> {
    /// A queue that has to exist.
    Queue(&'r QueueRef),
    /// A queue that has to exist, named by the ARN in the parameter `SourceArn`.
    SourceArn(&'r QueueRef),
    /// The name of a queue of the caller that may not exist yet.
    Name(&'r QueueName),
    /// All queues of the caller.
    All,
}

/// A request as its action takes it.
pub(crate) trait ActionRequest<'a>: Sized {
    /// The members that the client sends.
    type Members: Deserialize<'a>;

    /// Reads it from its members.
    fn read(members: Self::Members, envelope: Envelope<'a>) -> Result<Self, SqsError>;

    /// What it is about.
    fn target(&self) -> Target<'_>;
}

/// A request about one queue. What else it asks is checked once the queue is known.
#[derive(Debug)]
pub struct OnQueue<'a, M> {
    /// The queue.
    pub queue: QueueRef,
    pub(crate) members: M,
    pub(crate) trace_header: Option<&'a str>,
}

/// Members of which one is the URL of a queue.
pub(crate) trait HasQueueUrl<'a>: Deserialize<'a> {
    fn queue_url(&self) -> Option<&Text<'a>>;
}

/// Implements [`HasQueueUrl`] for members with a field `queue_url`.
macro_rules! has_queue_url {
    ($members:ident) => {
        impl<'a> crate::target::HasQueueUrl<'a> for $members<'a> {
            fn queue_url(&self) -> Option<&hikyaku_aws::protocol::members::Text<'a>> {
                self.queue_url.as_ref()
            }
        }
    };
}
pub(crate) use has_queue_url;

impl<'a, M: HasQueueUrl<'a>> ActionRequest<'a> for OnQueue<'a, M> {
    type Members = M;

    fn read(members: M, envelope: Envelope<'a>) -> Result<Self, SqsError> {
        Ok(Self {
            queue: QueueRef::of_request(members.queue_url(), envelope.path)?,
            members,
            trace_header: envelope.trace_header,
        })
    }

    fn target(&self) -> Target<'_> {
        Target::Queue(&self.queue)
    }
}
