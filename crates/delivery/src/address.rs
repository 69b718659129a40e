//! The target of a rule or a schedule, by name.

use std::sync::Arc;

use hikyaku_aws::arn::AccountId;
use hikyaku_aws::policy::PolicyAction;
use hikyaku_cluster::Catalogue;
use hikyaku_events::arn::{TargetArn, TargetKind};
use hikyaku_metadata::{QueueRecord, SourceKind, TenantId};

/// A queue, a topic or a bus, which need not exist.
#[derive(Clone, Debug)]
pub struct Address {
    pub(crate) arn: String,
    pub(crate) name: String,
    pub(crate) tenant: Option<TenantId>,
    /// What it is.
    pub kind: TargetKind,
    /// Its owner.
    pub account: AccountId,
}

impl Address {
    /// Reads the ARN of a target.
    pub fn parse(arn: &str) -> Option<Self> {
        let parts = TargetArn::parse(arn)?;
        Some(Self {
            arn: arn.to_owned(),
            name: parts.name.to_owned(),
            tenant: TenantId::parse_unreserved(parts.account).ok(),
            kind: parts.kind,
            account: AccountId::try_new(parts.account)?,
        })
    }

    /// Its record.
    pub fn find(&self, catalogue: &Catalogue) -> Option<Arc<QueueRecord>> {
        match self.kind {
            TargetKind::Queue => catalogue.find(self.tenant?, &self.name),
            TargetKind::Topic => catalogue.topic(self.tenant?, &self.name),
            TargetKind::Bus => catalogue.source(SourceKind::Bus, self.tenant?, &self.name),
        }
    }

    /// The action that sends to it.
    pub fn action(&self) -> PolicyAction {
        match self.kind {
            TargetKind::Queue => hikyaku_sqs::action::Action::SendMessage.in_policies(),
            TargetKind::Topic => hikyaku_sns::action::Action::Publish.in_policies(),
            TargetKind::Bus => hikyaku_events::action::Action::PutEvents.in_policies(),
        }
    }
}
