//! Hidden queues: topics, and the buffers of HTTP subscriptions.
//!
//! As queue records they get partitions, descriptors, tags, a policy and an owner whose limits they count towards. Their
//! names have a colon, so no SQS request can name one.

use std::fmt::Display;

use hikyaku_queue::{ExtensionTag, Feature};

/// What a queue record is used for. Code that treats roles differently matches all of them, so that a new role does not
/// compile until it is listed, authorised, counted, backed up and restored on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueRole {
    /// An SQS queue. Journals are such queues, of a tenant that no request can name.
    Queue,
    /// An SNS topic.
    Topic,
    /// The buffer of an HTTP subscription.
    Buffer,
}

/// Precedes the name of a topic in its queue record.
const TOPIC_PREFIX: &str = "topic:";

/// Precedes the id of an HTTP subscription in the name of its buffer.
const BUFFER_PREFIX: &str = "webhook:";

/// In the descriptor of a hidden queue: for a topic, the revision of the last change of its subscriptions, so that each
/// such change raises the descriptor's version. The numbers from 16 on hold a topic's attributes.
pub(crate) const SUBSCRIPTIONS_REVISION: ExtensionTag = ExtensionTag::new(Feature::Topics, 1);

impl QueueRole {
    /// Splits the name of a record into its role and its name within that role.
    pub(crate) fn split(record_name: &str) -> (Self, &str) {
        let strip = |role, prefix| Some((role, record_name.strip_prefix(prefix)?));
        strip(Self::Topic, TOPIC_PREFIX)
            .or_else(|| strip(Self::Buffer, BUFFER_PREFIX))
            .unwrap_or((Self::Queue, record_name))
    }

    /// The name of the record with this role and name. A buffer's name is the id of its subscription.
    pub fn record_name(self, name: impl Display) -> String {
        let prefix = match self {
            Self::Queue => "",
            Self::Topic => TOPIC_PREFIX,
            Self::Buffer => BUFFER_PREFIX,
        };
        let record_name = format!("{prefix}{name}");
        debug_assert_eq!(
            Self::split(&record_name).0,
            self,
            "`split` knows every role"
        );
        record_name
    }

    /// Whether SQS requests, listings of queues and the metrics of queues leave it out.
    pub const fn is_hidden(self) -> bool {
        match self {
            Self::Queue => false,
            Self::Topic | Self::Buffer => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::QueueRole;

    #[test]
    fn stored_names_keep_their_roles() {
        for (role, stored) in [
            (QueueRole::Queue, "topic"),
            (QueueRole::Topic, "topic:topic"),
            (QueueRole::Buffer, "webhook:topic"),
        ] {
            assert_eq!(role.record_name("topic"), stored);
            assert_eq!(QueueRole::split(stored), (role, "topic"));
        }
    }
}
