//! The context of an SNS request, and the records that its authorisation found.

use std::sync::Arc;

use hikyaku_aws::error::AwsError;
use hikyaku_delivery::EnvelopeSigner;
use hikyaku_metadata::{QueueRecord, SubscriptionRecord};
use hikyaku_sns::action::Action;
use hikyaku_sns::error::SnsError;

use crate::context::RequestContext;

/// The context of an SNS request.
pub(crate) type Call<'a> = RequestContext<'a, Action, Resources>;

/// What a request is authorised for, as far as it exists.
#[derive(Clone, Debug, Default)]
pub(crate) struct Resources {
    pub(crate) topic: Option<Arc<QueueRecord>>,
    pub(crate) subscription: Option<Arc<SubscriptionRecord>>,
}

/// How often a change is tried while others change the same record.
pub(super) const ATTEMPTS: usize = 32;

impl Call<'_> {
    /// The topic of the request.
    pub(crate) fn topic(&self) -> Result<&Arc<QueueRecord>, SnsError> {
        let topic = self.granted.as_ref().and_then(|it| it.topic.as_ref());
        topic.ok_or_else(|| SnsError::no_topic(self.action))
    }

    /// The subscription of the request.
    pub(crate) fn subscription(&self) -> Result<&Arc<SubscriptionRecord>, SnsError> {
        let subscription = self
            .granted
            .as_ref()
            .and_then(|it| it.subscription.as_ref());
        subscription.ok_or_else(SnsError::no_subscription)
    }

    /// Whether the request has a signature, verified or not. A link has none.
    pub(super) fn is_signed(&self) -> bool {
        !self.tenant.principal.is_anonymous()
            && self.accepted_regions.is_none_or(|it| it.signed.is_some())
    }

    /// Whether it is an anonymous request for one of the two links. Anyone who has seen a link can repeat it, so it counts
    /// towards no tenant's usage or rate.
    pub(super) fn is_link(&self) -> bool {
        matches!(
            self.action,
            Action::ConfirmSubscription | Action::Unsubscribe
        ) && self.tenant.principal.is_anonymous()
    }

    /// Waits until this node's catalogue has every change that was acknowledged before.
    pub(crate) async fn refresh(&self) -> Result<(), SnsError> {
        let barrier = self.node.control().barrier().await;
        barrier
            .map(drop)
            .map_err(|_| AwsError::service_unavailable().into())
    }

    /// The signer for the envelopes of this request.
    pub(super) async fn signer(&self, uses_sha256: bool) -> Result<EnvelopeSigner, AwsError> {
        self.delivery.signer(self.base_url, uses_sha256).await
    }
}
