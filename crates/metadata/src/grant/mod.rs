//! A *grant* is anything in the catalogue that lets someone in or sends data out.
//!
//! Changing or removing one leaves a record. From those, [`decide::decide`] tells what a restore or a rollback of the
//! metadata may bring back.

pub(crate) mod decide;
mod disabled;
mod policy;
mod queue_policy;
mod renamed;
pub(crate) mod restricted;
mod rules;
pub(crate) mod tags;

use std::fmt;
use std::sync::Arc;

use hikyaku_queue::{Feature, QueueId};

use crate::record::grant::{GrantKey, digest_of, digest_of_text};
use crate::record::hidden::QueueRole;
use crate::record::iam_role::IamRoleRecord;
use crate::record::issuer::IssuerRecord;
use crate::record::queue::QueueRecord;
use crate::record::rule::RuleRecord;
use crate::record::subscription::{SubscriptionRecord, SubscriptionState};
use crate::record::tenant::{AccessKeyState, TenantRecord, TenantState};
use crate::record::tenant_id::TenantId;
use crate::record::token::{TokenRecord, TokenRole};

/// Declares [`Grant`] and [`GrantKind`] from one table.
macro_rules! grants {
    ($($(#[$doc:meta])+ $kind:ident($($field:ty),+),)+) => {
        /// One grant, with the record that has it.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Grant {
            $($(#[$doc])+ $kind($($field),+),)+
        }

        /// A variant of [`Grant`].
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum GrantKind {
            $($(#[$doc])+ $kind,)+
        }

        impl GrantKind {
            /// Every kind.
            pub const ALL: &[Self] = &[$(Self::$kind),+];
        }

        impl Grant {
            /// Its kind.
            pub fn kind(&self) -> GrantKind {
                match self {
                    $(Self::$kind(..) => GrantKind::$kind,)+
                }
            }
        }
    };
}

grants! {
    /// That a tenant is not deleted.
    Tenant(Arc<TenantRecord>),
    /// That a tenant is not suspended.
    TenantState(Arc<TenantRecord>),
    /// The access key with this id, with its policy and expiry.
    AccessKey(Arc<TenantRecord>, String),
    /// That this key is not disabled.
    KeyState(Arc<TenantRecord>, String),
    /// A token of the admin port.
    Token(Arc<TokenRecord>),
    /// An issuer.
    Issuer(Arc<IssuerRecord>),
    /// An IAM role, with its sessions.
    IamRole(Arc<IamRoleRecord>),
    /// The policy of a queue or topic, which may be empty.
    Policy(Arc<QueueRecord>),
    /// A subscription, with its filter.
    Subscription(Arc<SubscriptionRecord>),
    /// A rule, with its pattern or schedule, and whether it is enabled.
    Rule(Arc<RuleRecord>),
    /// The target with this id.
    RuleTarget(Arc<RuleRecord>, String),
    /// The tags of a queue, topic, bus or schedule group, on which the conditions of policies depend.
    Tags(Arc<QueueRecord>),
    /// The tags of a rule.
    RuleTags(Arc<RuleRecord>),
}

/// What a grant is deleted with. That revokes nothing: the grant returns if its parent is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parent {
    /// A tenant; [`TenantId::SYSTEM`] stands for the cluster.
    Tenant(TenantId),
    /// A queue, topic or bus.
    Queue(QueueId),
}

impl GrantKind {
    /// Whether such a grant is only on or off. Its terms are 0 while it is on.
    pub fn is_switch(self) -> bool {
        matches!(self, Self::Tenant | Self::TenantState | Self::KeyState)
    }

    /// Whether such a grant is a part of another grant, whose record tells of the removal of both.
    pub fn is_part(self) -> bool {
        matches!(self, Self::KeyState | Self::RuleTags)
    }

    /// The feature from which on changes of such a grant are recorded.
    pub fn recorded_since(self) -> Feature {
        match self {
            Self::Tags | Self::RuleTags => Feature::TagRecords,
            _ => Feature::GrantRecords,
        }
    }
}

impl Grant {
    /// The terms of a switch. Lineages store them.
    pub fn switch_terms(is_off: bool) -> u64 {
        digest_of_text(if is_off { "set" } else { "" })
    }

    /// Its tenant, or [`TenantId::SYSTEM`].
    pub fn owner(&self) -> TenantId {
        match self {
            Self::Tenant(record) | Self::TenantState(record) => record.tenant,
            Self::AccessKey(record, _) | Self::KeyState(record, _) => record.tenant,
            Self::Token(token) => match token.role {
                TokenRole::Tenant(tenant) => tenant,
                _ => TenantId::SYSTEM,
            },
            Self::Issuer(issuer) => issuer.settings.tenant.unwrap_or(TenantId::SYSTEM),
            Self::IamRole(role) => role.key.tenant,
            Self::Policy(queue) | Self::Tags(queue) => queue.tenant,
            Self::Subscription(subscription) => subscription.owner,
            Self::Rule(rule) | Self::RuleTarget(rule, _) | Self::RuleTags(rule) => rule.tenant,
        }
    }

    /// What it is deleted with.
    pub fn parent(&self) -> Parent {
        match self {
            Self::Policy(queue) | Self::Tags(queue) => Parent::Queue(queue.descriptor.id),
            Self::Subscription(subscription) => Parent::Queue(subscription.key.topic),
            Self::Rule(rule) | Self::RuleTarget(rule, _) | Self::RuleTags(rule) => {
                Parent::Queue(rule.key.bus)
            }
            _ => Parent::Tenant(self.owner()),
        }
    }

    /// Identifies it in every cluster, and tells it from a later namesake. The texts are a stored format.
    pub fn key(&self) -> GrantKey {
        let text = match self {
            Self::Tenant(_) => "deletion".to_owned(),
            Self::TenantState(_) => "suspension".to_owned(),
            Self::AccessKey(record, id) => format!("key {id} {}", record.keys[id].created_at_ms),
            Self::KeyState(record, id) => {
                format!("key state {id} {}", record.keys[id].created_at_ms)
            }
            Self::Token(token) => format!("token {} {}", token.name, token.version()),
            Self::Issuer(issuer) => format!("issuer {} {}", issuer.name, issuer.created_at_ms),
            Self::IamRole(role) => format!("role {} {}", role.key.name, role.created_at_ms),
            Self::Policy(queue) => format!("policy {} {}", queue.created_at_ms, queue.name),
            Self::Subscription(subscription) => format!("subscription {}", subscription.key.id),
            Self::Rule(rule) => format!("rule {}", rule.id),
            Self::RuleTarget(rule, id) => format!("target {} {id}", rule.id),
            Self::Tags(queue) => format!("tags {} {}", queue.created_at_ms, queue.name),
            Self::RuleTags(rule) => format!("rule tags {}", rule.id),
        };
        GrantKey::new(self.owner(), &text)
    }

    /// For the policy or the tags of a queue, a key that all queues of that name share. Its record has the last terms
    /// of the queue that was last deleted, and as `base` the time of that queue's creation. A name whose queues never had
    /// a policy or tags has no record.
    pub fn name_key(&self) -> Option<GrantKey> {
        let text = match self {
            Self::Policy(queue) => format!("last policy {}", queue.name),
            Self::Tags(queue) => format!("last tags {}", queue.name),
            _ => return None,
        };
        Some(GrantKey::new(self.owner(), &text))
    }

    /// The tags, if the grant consists of tags.
    pub fn tags(&self) -> Option<&tags::Tags> {
        match self {
            Self::Tags(queue) => Some(&queue.tags),
            Self::RuleTags(rule) => Some(&rule.tags),
            _ => None,
        }
    }

    /// The same grant with other tags. The tags that set options stay as they are.
    #[must_use]
    pub fn with_tags(&self, new: &tags::Tags) -> Self {
        let mut grant = self.clone();
        match &mut grant {
            Self::Tags(queue) => Arc::make_mut(queue).tags = tags::replaced(&queue.tags, new),
            Self::RuleTags(rule) => Arc::make_mut(rule).tags = tags::replaced(&rule.tags, new),
            _ => {}
        }
        grant
    }

    /// A digest of what it allows; 0 for the default. Replicas and lineages compare these, so they must never change.
    pub fn terms(&self) -> u64 {
        match self {
            Self::Tenant(record) => Self::switch_terms(record.state.is_gone()),
            Self::TenantState(record) => Self::switch_terms(record.state == TenantState::Suspended),
            Self::KeyState(record, id) => {
                Self::switch_terms(record.keys[id].state == AccessKeyState::Disabled)
            }
            Self::AccessKey(record, id) => {
                let restrictions = &record.keys[id].restrictions;
                let expiry = restrictions.expires_at_ms.map(|at_ms| format!("{at_ms} "));
                digest_of_text(
                    &(expiry.unwrap_or_default()
                        + restrictions.policy.as_deref().unwrap_or_default()),
                )
            }
            Self::Token(_) => 0,
            Self::Issuer(issuer) => digest_of(&issuer.settings),
            Self::IamRole(role) => digest_of(&(role.generation, role.settings.clone())),
            Self::Policy(queue) => digest_of_text(&queue.settings.policy),
            Self::Subscription(subscription) => {
                let mut attributes = subscription.attributes.clone();
                subscription.set_replay(&mut attributes, None, 0);
                digest_of(&(
                    subscription.state == SubscriptionState::Confirmed,
                    attributes,
                ))
            }
            Self::Rule(rule) => {
                let expression = rule
                    .schedule
                    .as_ref()
                    .map(|schedule| schedule.expression.clone());
                digest_of(&(rule.is_enabled, (rule.definition.clone(), expression)))
            }
            Self::RuleTarget(rule, id) => digest_of_text(&rule.targets[id]),
            Self::Tags(_) | Self::RuleTags(_) => {
                let tags = self.tags().map(tags::without_options);
                tags.filter(|tags| !tags.is_empty())
                    .map_or(0, |tags| digest_of(&tags))
            }
        }
    }

    /// The revision of the record that has it.
    pub fn revision(&self) -> u64 {
        match self {
            Self::Tenant(record) | Self::TenantState(record) => record.revision,
            Self::AccessKey(record, _) | Self::KeyState(record, _) => record.revision,
            Self::Token(token) => token.revision,
            Self::Issuer(issuer) => issuer.revision,
            Self::IamRole(role) => role.revision,
            Self::Policy(queue) | Self::Tags(queue) => queue.revision,
            Self::Subscription(subscription) => subscription.revision,
            Self::Rule(rule) | Self::RuleTarget(rule, _) | Self::RuleTags(rule) => rule.revision,
        }
    }

    /// The grants in the record of a tenant.
    pub fn of_tenant(record: &Arc<TenantRecord>) -> Vec<Self> {
        let mut grants = vec![Self::Tenant(record.clone())];
        grants.extend((!record.state.is_gone()).then(|| Self::TenantState(record.clone())));
        for id in record.keys.keys() {
            grants.extend(
                [Self::AccessKey, Self::KeyState].map(|kind| kind(record.clone(), id.clone())),
            );
        }
        grants
    }

    /// The grants in the record of a queue, topic, bus or schedule group.
    pub fn of_queue(record: &Arc<QueueRecord>) -> Vec<Self> {
        match record.role() {
            _ if record.tenant == TenantId::SYSTEM => Vec::new(),
            QueueRole::Queue | QueueRole::Topic => {
                vec![Self::Policy(record.clone()), Self::Tags(record.clone())]
            }
            QueueRole::Bus | QueueRole::ScheduleGroup => vec![Self::Tags(record.clone())],
            QueueRole::Buffer => Vec::new(),
        }
    }

    pub(crate) fn of_rule(record: &Arc<RuleRecord>) -> Vec<Self> {
        let targets = record
            .targets
            .keys()
            .map(|id| Self::RuleTarget(record.clone(), id.clone()));
        std::iter::once(Self::Rule(record.clone()))
            .chain(targets)
            .chain([Self::RuleTags(record.clone())])
            .collect()
    }
}

impl SubscriptionRecord {
    /// The key of the record for [`crate::Records::repeated_at_ms`]. That record is removed with the subscription.
    pub(crate) fn repetition_key(&self) -> GrantKey {
        GrantKey::new(
            self.owner,
            &format!("repeated subscription {}", self.key.id),
        )
    }

    /// A key that it shares with the subscriptions of its endpoint to all topics of this name. Its record stands for the
    /// last removal of one, and has as `base` the time of that topic's creation.
    pub fn name_key(&self, topic: &QueueRecord) -> GrantKey {
        let text = format!(
            "last subscription {} {} {}",
            topic.tenant,
            topic.name,
            self.endpoint.as_str()
        );
        GrantKey::new(self.owner, &text)
    }
}

/// Names it for an operator, without secrets.
impl fmt::Display for Grant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tenant(record) | Self::TenantState(record) => {
                return write!(formatter, "tenant {}", record.name);
            }
            Self::AccessKey(record, id) | Self::KeyState(record, id) => {
                return write!(formatter, "access key {id} of tenant {}", record.name);
            }
            Self::Token(token) => write!(formatter, "token {}", token.name),
            Self::Issuer(issuer) => write!(formatter, "issuer {}", issuer.name),
            Self::IamRole(role) => write!(formatter, "IAM role {}", role.key.name),
            Self::Policy(queue) => write!(formatter, "the policy of {}", queue.own_name()),
            Self::Subscription(subscription) => {
                write!(formatter, "subscription {}", subscription.key.id)
            }
            Self::Rule(rule) => write!(formatter, "rule {}", rule.key.name),
            Self::RuleTarget(rule, id) => {
                write!(formatter, "target {id} of rule {}", rule.key.name)
            }
            Self::Tags(queue) => write!(formatter, "the tag set of {}", queue.own_name()),
            Self::RuleTags(rule) => write!(formatter, "the tag set of rule {}", rule.key.name),
        }?;
        match self.owner() {
            TenantId::SYSTEM => Ok(()),
            owner => write!(formatter, " of tenant {owner}"),
        }
    }
}
