//! Whether a rule or a schedule may send to a target.
//!
//! Whoever wrote it was allowed to send there. For a schedule that takes the place of its role at AWS, so only a `Deny`
//! stops it within its tenant. A rule is treated like a topic. Buses have no policies, and accept only their own tenant.

use std::sync::Arc;

use hikyaku_aws::arn::AccountId;
use hikyaku_aws::policy::{Decision, PolicyAction};
use hikyaku_cluster::Catalogue;
use hikyaku_events::arn::{TargetArn, TargetKind};
use hikyaku_metadata::{QueueRecord, SourceKind, TenantId, TenantState};

use super::Routing;
use super::fault::Fault;
use crate::topics::queue_access::ServiceRequest;

/// A queue, a topic or a bus, which need not exist.
#[derive(Clone, Debug)]
pub struct Address {
    pub(super) arn: String,
    pub(super) name: String,
    pub(super) tenant: Option<TenantId>,
    /// What it is.
    pub kind: TargetKind,
    /// Its owner.
    pub account: AccountId,
}

/// A rule or a schedule.
#[derive(Clone, Copy)]
pub(super) struct Sender<'a> {
    pub arn: &'a str,
    pub is_schedule: bool,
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

impl Sender<'_> {
    pub fn principal(self) -> &'static str {
        match self.is_schedule {
            true => "scheduler.amazonaws.com",
            false => "events.amazonaws.com",
        }
    }
}

impl Routing<'_> {
    /// The record of a target that accepts the sender.
    pub(super) fn reach(
        &self,
        sender: Sender<'_>,
        target: &Address,
    ) -> Result<Arc<QueueRecord>, Fault> {
        let (catalogue, access) = (self.node.catalogue(), &self.topics.queues);
        let is_own = target.tenant == Some(self.source.tenant);
        // Whether the target of another tenant exists is not revealed.
        let record = target.find(catalogue).ok_or(if is_own {
            Fault::Missing
        } else {
            Fault::Denied
        })?;
        let needs_allow = !is_own || !(sender.is_schedule || target.kind == TargetKind::Bus);
        if is_own && record.settings.policy.is_empty() && !(needs_allow && access.requires_policy) {
            return Ok(record);
        }
        // As with a publish, the topic of a suspended tenant takes nothing, and its queues still do.
        let is_inactive = || {
            catalogue
                .tenant(record.tenant)
                .is_some_and(|owner| owner.state != TenantState::Active)
        };
        if !is_own && target.kind == TargetKind::Topic && is_inactive() {
            return Err(Fault::Denied);
        }
        let request = ServiceRequest {
            principal: sender.principal(),
            source_arn: sender.arn,
            action: target.action(),
            owner: &target.account,
            resource: &target.arn,
        };
        match access.decide(self.node, &record, &request) {
            Decision::Allowed => Ok(record),
            Decision::NotAllowed if !needs_allow => Ok(record),
            Decision::Denied(_) | Decision::NotAllowed => Err(Fault::Denied),
        }
    }
}
