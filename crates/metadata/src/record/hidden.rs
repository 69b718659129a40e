//! Hidden queues: topics, and the buffers of HTTP subscriptions.
//!
//! As queue records they get partitions, descriptors, tags, a policy and an owner whose limits they count towards. Their
//! names have a colon, so no SQS request can name one.

use hikyaku_queue::{ExtensionTag, Feature};

/// Precedes the name of a topic in its queue record.
pub const TOPIC_PREFIX: &str = "topic:";

/// Precedes the id of an HTTP subscription in the name of its buffer.
pub const BUFFER_PREFIX: &str = "webhook:";

/// In the descriptor of a hidden queue: for a topic, the revision of the last change of its subscriptions, so that each
/// such change raises the descriptor's version. The numbers from 16 on hold a topic's attributes.
pub(crate) const SUBSCRIPTIONS_REVISION: ExtensionTag = ExtensionTag::new(Feature::Topics, 1);

/// Whether a queue record of this name is hidden.
pub fn is_hidden_name(name: &str) -> bool {
    name.starts_with(TOPIC_PREFIX) || name.starts_with(BUFFER_PREFIX)
}
