//! What subscriptions, rules and schedules share about the queues, topics and buses that they name.

use hikyaku_aws::error::AwsError;
use hikyaku_delivery::address::Address;
use hikyaku_delivery::records::require_feature;
use hikyaku_metadata::Feature;

use crate::context::RequestContext;

impl<A, G> RequestContext<'_, A, G> {
    /// Rejects a form that earlier releases cannot read, while a node may still run one.
    pub(crate) async fn require_extended_forms<E: From<AwsError>>(
        &self,
        what: &str,
        invalid: fn(String) -> E,
    ) -> Result<(), E> {
        require_feature(self.node, Feature::ExtendedForms, what, invalid).await
    }

    /// AWS accepts such a queue, and it may be created later. Whether that of another tenant exists is not revealed.
    pub(crate) fn warn_if_dead_letter_queue_is_missing(&self, owner: &str, arn: &str) {
        let tenant = self.tenant.id;
        let is_missing = Address::parse(arn).is_some_and(|queue| {
            queue.account == self.tenant.account && queue.find(self.node.catalogue()).is_none()
        });
        if is_missing && self.delivery.log_limit.allows(tenant) {
            tracing::warn!(%tenant, owner, queue = arn, "the dead-letter queue does not exist, so failed deliveries are dropped");
        }
    }
}
