//! What a topic or bus does about a subscriber that is full.

use hikyaku_queue::{ExtensionTag, Feature, FormatLevel};

use super::hidden::QueueRole;
use super::queue::QueueRecord;

/// Where the descriptor of a topic has its attribute `Hikyaku.OnFullSubscriber`.
pub const ON_FULL_SUBSCRIBER_TAG: ExtensionTag = ExtensionTag::new(Feature::FullSubscribers, 64);

impl QueueRecord {
    /// Whether a topic or bus accepts a message although a subscriber is full. A topic's attribute overrides its tag.
    pub fn skips_full_subscribers(&self, level: FormatLevel) -> bool {
        let attribute = self.descriptor.extensions.text(ON_FULL_SUBSCRIBER_TAG);
        let tag = || {
            self.tags
                .get("Hikyaku.OnFullSubscriber")
                .map(String::as_str)
        };
        attribute.or_else(tag) == Some("Skip")
            && self.role() != QueueRole::ScheduleGroup
            && level.supports(Feature::FullSubscribers)
    }
}
