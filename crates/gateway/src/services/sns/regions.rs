//! The region in a topic's ARN.
//!
//! With access keys it is always the configured one. Where any credentials are accepted, a client sees the region that it
//! signs for. Operators and links have no signature, and see the *home region*, in which the topic was created.

use hikyaku_delivery::records;
use hikyaku_metadata::{Attributes, Feature, QueueRecord};
use hikyaku_queue::ExtensionTag;
use hikyaku_sns::arn::TopicArn;

use super::call::Call;
use crate::auth::authenticate::Access;

/// The home region in a topic's descriptor; absent for the configured one.
const HOME_REGION: ExtensionTag = ExtensionTag::new(Feature::TopicRegion, 40);

/// The client chooses the name, and it is copied into every partition of the topic.
const REGION_BYTES_MAX: usize = 64;

/// The ARN of a topic in its home region.
pub(crate) fn home_arn(topic: &QueueRecord, access: &Access, configured_region: &str) -> TopicArn {
    let stored = topic.descriptor.extensions.text(HOME_REGION);
    let stored = stored.filter(|_| access.uses_signed_region());
    records::arn_of(topic, stored.unwrap_or(configured_region))
}

impl Call<'_> {
    /// The ARN of a topic of any tenant.
    pub(crate) fn topic_arn(&self, topic: &QueueRecord) -> TopicArn {
        match self.signed_region() {
            Some(_) => records::arn_of(topic, self.region),
            None => self.home_arn(topic),
        }
    }

    pub(super) fn home_arn(&self, topic: &QueueRecord) -> TopicArn {
        home_arn(topic, self.access, self.configured_region())
    }

    /// Whether a confirmation for this topic may name this region.
    pub(super) fn is_region_of(&self, topic: &QueueRecord, region: &str) -> bool {
        self.signed_region() == Some(region) || self.home_arn(topic).region == region
    }

    /// Makes the region of this request the home region of a new topic.
    pub(super) fn set_home_region(&self, attributes: &mut Attributes) {
        if self.region != self.configured_region()
            && self.region.len() <= REGION_BYTES_MAX
            && self
                .node
                .catalogue()
                .formats()
                .supports(Feature::TopicRegion)
        {
            attributes.tagged.set(HOME_REGION, Some(self.region.into()));
        }
    }

    fn signed_region(&self) -> Option<&str> {
        self.accepted_regions?.signed
    }

    fn configured_region(&self) -> &str {
        self.accepted_regions
            .map_or(self.region, |regions| regions.configured)
    }
}
